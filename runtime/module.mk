# runtime: errors, bytes, memory, loops, the actor scheduler, the calendar, TLS. Uses nothing else of ours.
runtime_PREFIX := rt
runtime_SRCS := $(call sources_in,runtime)

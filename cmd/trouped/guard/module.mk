# cmd/trouped/guard: who calls, and whether they may.
cmd_SRCS += \
	cmd/trouped/guard/admit.c \
	cmd/trouped/guard/errand.c \
	cmd/trouped/guard/guard.c \
	cmd/trouped/guard/holders.c \
	cmd/trouped/guard/need.c \
	cmd/trouped/guard/notes.c \
	cmd/trouped/guard/pass.c \
	cmd/trouped/guard/redact.c \
	cmd/trouped/guard/share.c \
	cmd/trouped/guard/sieve.c

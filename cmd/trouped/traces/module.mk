# cmd/trouped/traces: spans, and their way to a collector.
cmd_SRCS += \
	cmd/trouped/traces/collector.c \
	cmd/trouped/traces/export.c \
	cmd/trouped/traces/otlp.c \
	cmd/trouped/traces/spans.c

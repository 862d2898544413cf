# cmd/trouped/metrics: what a node counts, for scrapers and for the charts of the console.
cmd_SRCS += \
	cmd/trouped/metrics/charts.c \
	cmd/trouped/metrics/exposition.c \
	cmd/trouped/metrics/families.c \
	cmd/trouped/metrics/metrics.c \
	cmd/trouped/metrics/tally.c \
	cmd/trouped/metrics/usage.c

# cmd/trouped/consumers: the process managers and projections of workers, for operators.
cmd_SRCS += \
	cmd/trouped/consumers/consumers.c \
	cmd/trouped/consumers/listing.c \
	cmd/trouped/consumers/verbs.c

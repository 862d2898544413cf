# cmd/trouped/effects: takes effects from the leaders of shards, and makes their requests.
cmd_SRCS += \
	cmd/trouped/effects/allow.c \
	cmd/trouped/effects/board.c \
	cmd/trouped/effects/breaker.c \
	cmd/trouped/effects/charset.c \
	cmd/trouped/effects/destinations.c \
	cmd/trouped/effects/effects.c \
	cmd/trouped/effects/headers.c \
	cmd/trouped/effects/ip.c \
	cmd/trouped/effects/paths.c \
	cmd/trouped/effects/secret_value.c \
	cmd/trouped/effects/secrets.c \
	cmd/trouped/effects/shares.c \
	cmd/trouped/effects/takes.c \
	cmd/trouped/effects/target.c \
	cmd/trouped/effects/transfers.c \
	cmd/trouped/effects/try.c \
	cmd/trouped/effects/url.c \
	cmd/trouped/effects/way_far.c \
	cmd/trouped/effects/way_near.c

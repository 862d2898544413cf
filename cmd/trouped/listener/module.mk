# cmd/trouped/listener: the door for clients of nng.
cmd_SRCS += \
	cmd/trouped/listener/callpool.c \
	cmd/trouped/listener/connection.c \
	cmd/trouped/listener/door.c \
	cmd/trouped/listener/listener.c \
	cmd/trouped/listener/peers.c \
	cmd/trouped/listener/socket.c \
	cmd/trouped/listener/url.c

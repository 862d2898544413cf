# cmd/trouped/listener: the door for clients of nng.
cmd_SRCS += \
	cmd/trouped/listener/admission.c \
	cmd/trouped/listener/channel.c \
	cmd/trouped/listener/connection.c \
	cmd/trouped/listener/door.c \
	cmd/trouped/listener/entrance.c \
	cmd/trouped/listener/frames.c \
	cmd/trouped/listener/listener.c \
	cmd/trouped/listener/origins.c \
	cmd/trouped/listener/ports.c \
	cmd/trouped/listener/strangers.c \
	cmd/trouped/listener/url.c \
	cmd/trouped/listener/ws.c

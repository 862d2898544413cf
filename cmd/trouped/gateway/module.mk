# cmd/trouped/gateway: HTTP.
cmd_SRCS += \
	cmd/trouped/gateway/answer.c \
	cmd/trouped/gateway/body.c \
	cmd/trouped/gateway/caller.c \
	cmd/trouped/gateway/client.c \
	cmd/trouped/gateway/cors.c \
	cmd/trouped/gateway/elsewhere.c \
	cmd/trouped/gateway/entities.c \
	cmd/trouped/gateway/figures.c \
	cmd/trouped/gateway/form.c \
	cmd/trouped/gateway/front.c \
	cmd/trouped/gateway/gateway.c \
	cmd/trouped/gateway/groups.c \
	cmd/trouped/gateway/health.c \
	cmd/trouped/gateway/keys.c \
	cmd/trouped/gateway/limits.c \
	cmd/trouped/gateway/lookup.c \
	cmd/trouped/gateway/message.c \
	cmd/trouped/gateway/models.c \
	cmd/trouped/gateway/natives.c \
	cmd/trouped/gateway/openapi.c \
	cmd/trouped/gateway/pages.c \
	cmd/trouped/gateway/parameters.c \
	cmd/trouped/gateway/position.c \
	cmd/trouped/gateway/processes.c \
	cmd/trouped/gateway/request.c \
	cmd/trouped/gateway/response.c \
	cmd/trouped/gateway/router.c \
	cmd/trouped/gateway/schemas.c \
	cmd/trouped/gateway/seats.c \
	cmd/trouped/gateway/span.c \
	cmd/trouped/gateway/stream.c \
	cmd/trouped/gateway/terms.c \
	cmd/trouped/gateway/timers.c \
	cmd/trouped/gateway/typed.c \
	cmd/trouped/gateway/upload.c \
	cmd/trouped/gateway/v1.c
cmd_LIBS += -lhttp_parser -lz

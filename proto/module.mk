# proto: the wire, its guard, JSON by descriptor, the client library.
proto_PREFIX := pr|troupe
proto_SRCS := \
	proto/call_kinds.c \
	proto/client/attach.c \
	proto/client/blocking.c \
	proto/client/client.c \
	proto/client/credentials.c \
	proto/client/flights.c \
	proto/client/lines.c \
	proto/client/link.c \
	proto/client/nodes.c \
	proto/client/pending.c \
	proto/client/url.c \
	proto/event_page.c \
	proto/guard.c \
	proto/json_bits.c \
	proto/json_load.c \
	proto/json_parse.c \
	proto/json_print.c \
	proto/json_text.c \
	proto/json_value.c \
	proto/places.c \
	proto/position.c \
	proto/queue/bookmark.c \
	proto/queue/copy.c \
	proto/queue/cursor.c \
	proto/queue/delivery.c \
	proto/queue/fetch.c \
	proto/queue/heads.c \
	proto/queue/lost.c \
	proto/queue/push.c \
	proto/queue/receiver.c \
	proto/queue/sender.c \
	proto/queue/sequence.c \
	proto/token.c \
	proto/token_hash.c \
	proto/trace.c \
	proto/utf8.c \
	proto/wire.c
proto_PROTOS := proto/consumers.proto proto/queue/queue.proto proto/timers.proto proto/troupe.proto proto/work.proto

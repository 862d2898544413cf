/* feed_request.c - packs a read of the feed as a ReadFeed message. */
#include "actors/consumer/feed/feed_request.h"

#include "proto/pack.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"

/* Returns the position after which to read as malloc'd text. */
static char *feed_request_position(const struct ac_projection_feed_request *ask)
{
	char *text = RT_MUST(malloc(PR_POSITION_MAX(ask->shard_count)));
	if (ask->only != NULL) {
		uint64_t *offsets = RT_MUST(calloc(ask->shard_count, sizeof(*offsets)));
		offsets[ask->only->shard] = ask->only->offset;
		pr_position_print(offsets, ask->shard_count, text);
		free(offsets);
	} else if (ask->position != NULL) {
		pr_position_print_marked(ask->position, ask->marks, ask->shard_count, text);
	} else {
		memcpy(text, "end", sizeof("end"));
	}
	return text;
}

struct rt_bytes ac_projection_feed_request_pack(const struct ac_projection_feed_request *ask)
{
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	request.position = feed_request_position(ask);
	request.shards = RT_MUST(calloc(ask->shard_count, sizeof(*request.shards)));
	if (ask->only != NULL) {
		request.shards[request.n_shards++] = ask->only->shard;
	}
	for (uint32_t i = 0; ask->shards != NULL && i < ask->shard_count; i++) {
		if (ask->shards[i]) {
			request.shards[request.n_shards++] = i;
		}
	}
	if (request.n_shards == ask->shard_count) {
		request.n_shards = 0; /* An empty list means all shards. */
	}
	request.type = ask->type != NULL ? (char *)(uintptr_t)ask->type : request.type;
	request.tag = ask->tag != NULL ? (char *)(uintptr_t)ask->tag : request.tag;
	request.types = (char **)(uintptr_t)ask->types;
	while (ask->types != NULL && ask->types[request.n_types] != NULL) {
		request.n_types++;
	}
	request.notices = ask->notices;
	request.changes = ask->changes;
	request.since_ms = ask->since_ms;
	request.limit = ask->limit;
	request.wait_ms = ask->wait_ms;
	request.max_bytes = ask->max_bytes;
	request.marked = ask->marks != NULL;
	struct rt_bytes packed = pr_pack(&request.base);
	free(request.shards);
	free(request.position);
	return packed;
}

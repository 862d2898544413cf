#include "actors/process/job_queue.h"

#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

void ac_agenda_init(struct ac_agenda *agenda, uint32_t shard_count)
{
	*agenda = (struct ac_agenda){0};
	agenda->shards = RT_MUST(calloc(shard_count, sizeof(*agenda->shards)));
	for (uint32_t i = 0; i < shard_count; i++) {
		TAILQ_INIT(&agenda->shards[i].list);
	}
}

void ac_agenda_done(struct ac_agenda *agenda)
{
	free(agenda->shards);
	agenda->shards = NULL;
}

static uint64_t agenda_hash_of(const struct ac_projection_event *event)
{
	return rt_hash(event->id, strlen(event->id)) ^ rt_hash(event->type, strlen(event->type));
}

/* Where the newest deed of the entity is, or would be. */
static struct ac_deed **agenda_find(
	struct ac_agenda *agenda, const struct ac_projection_event *event, uint64_t hash)
{
	struct ac_deed **slot = &agenda->newest[hash % AC_AGENDA_BUCKETS];
	while (*slot != NULL &&
		((*slot)->hash != hash || strcmp((*slot)->event.id, event->id) != 0 ||
			strcmp((*slot)->event.type, event->type) != 0)) {
		slot = &(*slot)->bucket;
	}
	return slot;
}

struct ac_deed *ac_agenda_newest(struct ac_agenda *agenda, const struct ac_projection_event *event)
{
	return *agenda_find(agenda, event, agenda_hash_of(event));
}

static size_t size_of(const struct ac_deed *deed)
{
	return sizeof(*deed) + deed->event.payload.size;
}

void ac_agenda_add(struct ac_agenda *agenda, struct ac_deed *deed)
{
	struct ac_agenda_shard *shard = &agenda->shards[deed->event.shard];
	deed->hash = agenda_hash_of(&deed->event);
	struct ac_deed **newest = agenda_find(agenda, &deed->event, deed->hash);
	if (*newest != NULL) {
		(*newest)->after = deed;
		deed->bucket = (*newest)->bucket;
	}
	*newest = deed;
	TAILQ_INSERT_TAIL(&shard->list, deed, place);
	shard->count++;
	shard->bytes += size_of(deed);
	agenda->count++;
}

void ac_agenda_remove(struct ac_agenda *agenda, struct ac_deed *deed)
{
	struct ac_agenda_shard *shard = &agenda->shards[deed->event.shard];
	TAILQ_REMOVE(&shard->list, deed, place);
	shard->count--;
	shard->bytes -= size_of(deed);
	agenda->count--;
	struct ac_deed **newest = agenda_find(agenda, &deed->event, deed->hash);
	if (*newest == deed) {
		*newest = deed->bucket;
	}
}

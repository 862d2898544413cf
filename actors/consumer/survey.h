/*
 * survey.h - gathers the state of one process manager: the Status of each engine (runs.proto), and
 * what the entity process/NAME stores.
 *
 * One Status call covers all shards of a thread, so the survey remembers which shard stands for which
 * others, and asks only those. A caller takes a serial number from ac_survey_serial, and waits until
 * the survey has responses to calls that were sent after that. Shards that fail are asked again.
 *
 * Threads: the thread of the consumer service.
 */
#ifndef ACTORS_CONSUMER_SURVEY_H
#define ACTORS_CONSUMER_SURVEY_H

#include "actors/consumer/consumers_core.h"
#include "proto/runs.pb-c.h"

/* A shard, or the entity process/NAME. */
struct ac_survey_source {
	struct ac_survey *survey;
	struct ac_request *request;
	uint64_t asked, heard; /* serial numbers of `request`, and of the last response */
	uint64_t failing_ms;   /* since when calls have failed; 0 if the last one succeeded */
	uint64_t retry_ms;

	uint32_t via;                 /* the shard whose Status has last covered this one */
	Troupe__Runs__Status *status; /* NULL unless `via` is this shard */
	uint64_t reached, checkpoint; /* these four are the last known fields of ShardStatus */
	bool handled, needs_start;
};

struct ac_survey {
	struct ac_consumers *host;
	struct ac_consumer
		*owner; /* is woken after each response; with NULL, the host's calls are */
	char name[PR_ID_MAX + 1];
	uint64_t wanted;  /* the highest serial number that somebody waits for */
	uint64_t reload;  /* engines that were heard before this number read the registry first */
	bool stored_only; /* no shard is asked, because the name is not registered yet */
	char *error;      /* why a shard last failed */

	struct ac_survey_source stored;
	Troupe__Process__Progress *progress; /* NULL until it was read */
	uint64_t seq;                        /* of process/NAME; 0 if that does not exist */

	uint32_t shard_count;
	struct ac_survey_source shards[];
};

struct ac_survey *ac_survey_new(
	struct ac_consumers *host, struct ac_consumer *owner, const char *name);
void ac_survey_free(struct ac_survey **survey); /* sets *survey to NULL; it may already be NULL */

/* Returns a serial number that is above those of all calls so far. */
static inline uint64_t ac_survey_serial(struct ac_consumers *host)
{
	return ++host->surveys;
}

/* Sends the calls that are due. */
void ac_survey_run(struct ac_survey *survey);
/* Returns true if all sources have responded since `serial`, and otherwise asks them. */
bool ac_survey_is_complete(struct ac_survey *survey, uint64_t serial);
/* Like ac_survey_is_complete, but does not wait for sources whose last call has failed. */
bool ac_survey_is_current(struct ac_survey *survey, uint64_t serial);

/* Returns the offset that process/NAME stores for the shard. */
uint64_t ac_survey_stored(const struct ac_survey *survey, uint32_t shard);
/* Returns the higher one of the stored offset and the shard's own checkpoint. */
uint64_t ac_survey_checkpoint(const struct ac_survey *survey, uint32_t shard);

/* Iterates over the workers of all engines, so a worker may come several times. `cursor` starts
 * zeroed. Returns NULL at the end. */
struct ac_survey_cursor {
	uint32_t shard, index;
};
const Troupe__Runs__WorkerStatus *ac_survey_next_worker(
	const struct ac_survey *survey, struct ac_survey_cursor *cursor);
/* Returns any worker, or NULL. */
const Troupe__Runs__WorkerStatus *ac_survey_any_worker(const struct ac_survey *survey);

/* Sends `in`, of which the caller has set the kind, the name and the payload, to the engine that
 * leads the shard. */
void ac_engine_call(const struct ac_request_port *port, struct ac_request **slot, uint32_t shard,
	struct pr_call in, ac_request_done *done, void *owner);

#endif

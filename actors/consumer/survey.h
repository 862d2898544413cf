/*
 * survey.h - gathers the state of one process manager: the Status of each run engine (runs.proto),
 * and the progress that the entity process/NAME stores.
 *
 * One Status call covers all shards of a thread, so the survey remembers which shards share a
 * response, and queries only one of them. A caller takes a serial number from ac_survey_serial, and
 * waits for responses to calls that were sent after that. Failed calls are retried.
 *
 * Threads: the thread of the consumer service.
 */
#ifndef ACTORS_CONSUMER_SURVEY_H
#define ACTORS_CONSUMER_SURVEY_H

#include "actors/consumer/consumers_core.h"
#include "proto/runs.pb-c.h"

/* One place that is asked about a process manager's progress: a shard, or the entity
 * process/NAME. */
struct ac_survey_source {
	struct ac_survey *survey;
	struct ac_request *request;
	uint64_t asked, heard; /* serial numbers of the last request and the last response */
	uint64_t failing_ms;   /* when calls began to fail; 0 if the last one succeeded */
	uint64_t retry_ms;

	/* One Status response covers all shards of a thread. This is the shard whose last response
	 * covered this shard. */
	uint32_t via;
	/* The last response, which covers all shards of a thread. NULL unless `via` is this
	 * shard. */
	Troupe__Runs__Status *status;
	/* when the last request was sent, and when `status` was requested and received */
	uint64_t asked_ms, status_asked_ms, status_heard_ms;
	/* These two offsets and the next two flags are copied from the shard's last ShardStatus
	 * message; proto/runs.proto explains them. */
	uint64_t reached, checkpoint;
	bool handled, needs_start;
};

struct ac_survey {
	struct ac_consumers *host;
	/* the consumer to wake after each response; if NULL, the consumer service is woken */
	struct ac_consumer *owner;
	char name[PR_ID_MAX + 1];
	/* the highest serial number (ac_survey_serial) for which a caller awaits responses */
	uint64_t wanted;
	/* A run engine whose last response is older than this serial number (ac_survey_serial) is
	 * told to reload the registry of consumers. */
	uint64_t reload;
	/* the process manager is not registered yet, so query only the entity process/NAME, and not
	 * the shards */
	bool stored_only;
	char *error; /* the last error from a shard */

	struct ac_survey_source stored;
	Troupe__Process__Progress *progress; /* the state of process/NAME; NULL until read */
	/* Sequence number of the entity process/NAME; 0 if it has no events. */
	uint64_t seq;

	uint32_t shard_count;
	struct ac_survey_source shards[];
};

struct ac_survey *ac_survey_new(
	struct ac_consumers *host, struct ac_consumer *owner, const char *name);
void ac_survey_free(struct ac_survey **survey); /* sets *survey to NULL; it may already be NULL */

/* Returns a new serial number, higher than that of every status request that a survey has sent to
 * the run engines so far. */
static inline uint64_t ac_survey_serial(struct ac_consumers *host)
{
	return ++host->surveys;
}

/* Sends the queries that are due. */
void ac_survey_run(struct ac_survey *survey);
/* Returns true if every run engine, and the entity process/NAME, has responded to a query sent
 * after `serial` (from ac_survey_serial). Otherwise queries those that have not. */
bool ac_survey_is_complete(struct ac_survey *survey, uint64_t serial);
/* Like ac_survey_is_complete, but does not wait for a source, such as a run engine, whose last call
 * has failed. */
bool ac_survey_is_current(struct ac_survey *survey, uint64_t serial);

/* Returns the process manager's checkpoint offset in the shard, as stored in the entity
 * process/NAME. */
uint64_t ac_survey_stored(const struct ac_survey *survey, uint32_t shard);
/* Returns a process manager's progress in the shard: the result of ac_survey_stored or the
 * checkpoint that the shard has reported, whichever is higher. */
uint64_t ac_survey_checkpoint(const struct ac_survey *survey, uint32_t shard);

/* Iterates over the workers of all engines, so a worker may appear several times. Start with a
 * zeroed `cursor`. Returns NULL at the end. */
struct ac_survey_cursor {
	uint32_t shard, index;
};
const Troupe__Runs__WorkerStatus *ac_survey_next_worker(
	const struct ac_survey *survey, struct ac_survey_cursor *cursor);
/* A period on the consumer service's clock. */
struct ac_period {
	uint64_t from_ms, to_ms;
};
/* Returns the period in which the worker that `cursor` has just yielded was certainly alive: from
 * its first call to its last. An older node does not report that, so its workers count as alive
 * until the request for its status. */
struct ac_period ac_survey_alive(
	const struct ac_survey *survey, const struct ac_survey_cursor *cursor);
/* Returns any one of the workers, or NULL if there is none. */
const Troupe__Runs__WorkerStatus *ac_survey_any_worker(const struct ac_survey *survey);

/* Sends the call `in` to the run engine on the shard's leader. The caller sets the call's kind,
 * name and payload. */
void ac_engine_call(const struct ac_request_port *port, struct ac_request **slot, uint32_t shard,
	struct pr_call in, ac_request_done *done, void *owner);

#endif

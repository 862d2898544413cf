/*
 * front.h - the consumer service as the front of the engines, which drive process managers once the
 * feature `runs` is on (proto/runs.proto).
 *
 *   front.c             the kind of consumer; keeps the survey going, and notices workers that read
 *                       the feed themselves
 *   front_start.c       where a new name starts, names that copy another's code, and the call Start
 *   front_listing.c     the state of a process manager, merged from all engines
 *   front_calls.c       the calls Wait, Skip, Continue, Remove and Offsets
 *   survey.c            gathers the engines' Status
 *   relay.c             acts as a worker toward the engines, for a worker of consumers.proto
 *   relay_deliveries.c  translates between that worker's deliveries and the engines' runs
 *
 * The front reads no events, and writes process/NAME only for a first position and on Remove.
 *
 * Threads: the thread of the consumer service.
 */
#ifndef ACTORS_CONSUMER_FRONT_H
#define ACTORS_CONSUMER_FRONT_H

#include "actors/consumer/survey.h"

#define AC_CONSUMER_IN_USE "cannot remove %s: the worker %s runs it; stop its workers first"

struct ac_front {
	struct ac_survey *survey;
	uint64_t survey_ms;  /* when the survey is next refreshed without a caller */
	uint64_t periodic;   /* the serial number of the last such refresh; or 0 */
	uint64_t entry_hash; /* of the Registration that the engines were last told to read */
	/* The sum of the offsets in process/NAME that the front knows, if `sum_known`. */
	uint64_t stored_sum;
	bool sum_known;
	uint64_t foreign_ms; /* when a worker that reads the feed itself last saved progress */

	/* Used by front_start.c. */
	bool decided; /* a new name has its first position, or is known to be a copy */
	bool placing; /* each shard's `origin` is being found, or saved in process/NAME */
	struct ac_request *request;
	uint64_t retry_ms;
	struct ac_survey *original; /* of the process manager whose code this one has */
	uint64_t original_serial, original_ms;
	struct ac_survey *after; /* of the process manager that a Start names */
};

/* Returns the serial number for the surveys that a call waits for. It stays the same until the
 * handler sets waiter->serial to 0. */
static inline uint64_t ac_front_serial(struct ac_consumer_waiter *waiter)
{
	if (waiter->serial == 0) {
		waiter->serial = ac_survey_serial(waiter->host);
	}
	return waiter->serial;
}

/* ---- front.c ---- */
/* Returns the consumer's survey, which tells the engines if the registration has changed. */
struct ac_survey *ac_front_survey(struct ac_consumer *consumer);
/* Saves each shard's `origin` in process/NAME. */
void ac_front_save_origin(
	struct ac_consumer *consumer, struct ac_request **slot, ac_request_done *done, void *owner);

/* ---- front_start.c ---- */
/* Goes on with a first position, and lets a copy start if its worker runs the original too. */
void ac_front_start_run(struct ac_consumer *consumer);
/* Returns false until a new name has its first position, or is known to be a copy. */
bool ac_front_is_positioned(struct ac_consumer *consumer, struct ac_consumer_waiter *waiter);
#define AC_FRONT_TEXT 640u
/* Says why a copy gets no events, and what to do. Returns `out`. */
char *ac_front_explain_copy(const struct ac_consumer *consumer, char out[AC_FRONT_TEXT]);

/* ---- front_listing.c ---- */
/* Returns the oldest halted run or, without one, the oldest retrying one; or NULL. */
const Troupe__Runs__Run *ac_front_stopped_run(const struct ac_consumer *consumer);

/* ---- wait.c ---- */
/* Returns true if the call names a process manager of the node's modules that the engines drive. Such a
 * one has no consumer. */
bool ac_front_is_module(const struct ac_consumer_waiter *waiter);

/* ---- front_calls.c ---- */
/* These handle a call whose places, or place, the handler of wait.c or operator.c has parsed.
 * ac_front_wait takes NULL for a module. */
bool ac_front_wait(struct ac_consumer_waiter *waiter, struct ac_consumer *consumer, bool before);
/* Makes waiter->survey one of this name, and returns true once all shards have responded. Fails the
 * call, and sets waiter->finished, if one does not. */
bool ac_front_survey_name(struct ac_consumer_waiter *waiter, const char *name);
/* Passes Skip, Continue or Start on to the place's engine, whose response goes to `done`. */
void ac_front_pass_on(struct ac_consumer_waiter *waiter, const char *verb,
	struct pr_shard_offset place, ac_request_done *done);
/* Returns false while the process manager is not ready to be removed. Afterwards the call has either
 * failed, with waiter->finished set, or process/NAME has the progress. */
bool ac_front_prepare_removal(struct ac_consumer_waiter *waiter, struct ac_consumer *consumer);

#endif

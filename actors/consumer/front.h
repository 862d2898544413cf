/*
 * front.h - the *front*: the part of the consumer service that handles calls for process managers
 * in workers. The run engines drive the runs (proto/runs.proto), once the feature `runs` is on.
 *
 *   front.c             the consumer kind; polls the engines' status, and detects workers that
 *                       read the feed themselves
 *   front_start.c       where a new name starts, names that copy another's code, and the call Start
 *   front_listing.c     the state of a process manager, merged from all engines
 *   front_calls.c       the calls Wait, Skip, Continue, Remove and Offsets
 *   survey.c            gathers the Status of all engines, which is called a *survey*
 *   relay.c             acts as a worker toward the engines, for a worker of consumers.proto
 *   relay_deliveries.c  translates between that worker's deliveries and the engines' runs
 *
 * The front reads no events, and writes process/NAME only for a first position and on Remove.
 *
 * Threads: the thread of the consumer service.
 */
#ifndef ACTORS_CONSUMER_FRONT_H
#define ACTORS_CONSUMER_FRONT_H

#include "actors/catalog/features.h"
#include "actors/consumer/process/gate.h"
#include "actors/consumer/survey.h"

#define AC_CONSUMER_IN_USE "cannot remove %s: the worker %s runs it; stop its workers first"

struct ac_front {
	struct ac_survey *survey;
	uint64_t survey_ms; /* when the run engines are next asked for their status */
	uint64_t gate_ms;   /* see ac_gate_open */
	/* serial number of the last status request that survey_ms triggered, or 0 */
	uint64_t periodic;
	/* hash of the process manager's registry entry (Registration) when the run engines were
	 * last told to reread it */
	uint64_t entry_hash;
	/* The last known sum of the offsets that the entity process/NAME stores as the process
	 * manager's position; valid only if `sum_known` is set. */
	uint64_t stored_sum;
	bool sum_known;
	/* When progress was last seen from a worker that reads the feed itself instead of getting
	 * runs from the engines; 0 if never. */
	uint64_t foreign_ms;

	/* Used by front_start.c. */
	/* The process manager's name is new, and has either got a start position or is suspected of
	 * being another one's new name. */
	bool decided;
	/* the process manager's first position is being looked up, or saved in the entity
	 * process/NAME */
	bool placing;
	struct ac_request *request;
	uint64_t retry_ms;
	/* If this name may be a rename: gathers the status of the process manager that has the same
	 * code under another name. */
	struct ac_survey *original;
	uint64_t original_serial, original_ms;
	/* gathers the status of the process manager that `start --after` names */
	struct ac_survey *after;
};

/* Returns true while process managers cannot run because the cluster has not enabled the feature
 * `runs`. */
static inline bool ac_front_is_gated(const struct ac_consumers *host)
{
	return !ac_feature_is_on(host->options.registry, AC_FEATURE_RUNS);
}

/* Returns true if the process manager gets no events because another name has started after it. */
static inline bool ac_front_is_replaced(const struct ac_consumer *consumer)
{
	return consumer->entry->copy_of[0] != '\0' && consumer->entry->renames > 0 &&
	       !consumer->front->placing;
}

/* Returns the serial number to pass to a survey (a status request to all run engines), so that this
 * call accepts only responses to requests sent from now on. Later calls of this function return the
 * same number, until the call's handler sets waiter->serial to 0. */
static inline uint64_t ac_front_serial(struct ac_consumer_waiter *waiter)
{
	if (waiter->serial == 0) {
		waiter->serial = ac_survey_serial(waiter->host);
	}
	return waiter->serial;
}

/* ---- front.c ---- */
/* Returns the status that is gathered from the run engines for this consumer. If the consumer's
 * registry entry has changed, makes the engines reload that entry. */
struct ac_survey *ac_front_survey(struct ac_consumer *consumer);
/* Saves a process manager's start position (`origin`, the start offset in each shard) in the entity
 * process/NAME. */
void ac_front_save_origin(
	struct ac_consumer *consumer, struct ac_request **slot, ac_request_done *done, void *owner);

/* ---- front_start.c ---- */
/* Advances the work of finding and saving a new process manager's start position. A process manager
 * that has another one's code is held back as a suspected rename (see front_start.c); this also
 * starts it if its worker turns out to run the other one too. */
void ac_front_start_run(struct ac_consumer *consumer);
/* For a process manager with a new name: returns true once it has a start position, or is suspected
 * of being an existing process manager that was renamed. */
bool ac_front_is_positioned(struct ac_consumer *consumer, struct ac_consumer_waiter *waiter);
#define AC_FRONT_TEXT 2200u
/* Explains that a process manager gets no events because it looks like a renamed one, and the fix.
 * Returns `out`. */
char *ac_front_explain_copy(const struct ac_consumer *consumer, char out[AC_FRONT_TEXT]);

/* ---- front_listing.c ---- */
/* Returns the oldest halted run or, if none has halted, the oldest retrying run, or NULL. */
const Troupe__Runs__Run *ac_front_stopped_run(const struct ac_consumer *consumer);

/* ---- wait.c ---- */
/* Returns true if the call names a process manager in one of the node's C modules, and the engines
 * drive it. Such a process manager has no struct ac_consumer. */
bool ac_front_is_module(const struct ac_consumer_waiter *waiter);

/* ---- front_calls.c ---- */
/* The functions below handle calls about a process manager, after wait.c or operator.c has parsed
 * the SHARD:OFFSET values in the call. For a process manager in a C module, pass NULL as the
 * `consumer` of ac_front_wait. */
bool ac_front_wait(struct ac_consumer_waiter *waiter, struct ac_consumer *consumer, bool before);
/* Gathers the named process manager's status from all engines in waiter->survey, and returns true
 * once all shards have responded. Fails the call, and sets waiter->finished, if a shard does not
 * respond. */
bool ac_front_survey_name(struct ac_consumer_waiter *waiter, const char *name);
/* Forwards Skip, Continue or Start to the engine of place.shard. `done` gets the response.
 * `after` is the field Ask.after. */
void ac_front_pass_on(struct ac_consumer_waiter *waiter, const char *verb,
	struct pr_shard_offset place, const char *after, ac_request_done *done);
/* Prepares to remove a process manager, by saving its progress in the entity process/NAME. Returns
 * false while that is in progress. Returns true when the progress is saved, or when the call has
 * failed, in which case waiter->finished is set. */
bool ac_front_prepare_removal(struct ac_consumer_waiter *waiter, struct ac_consumer *consumer);

/* ---- succession.c ---- */
/* Notes in the consumer's entry that it starts after the process manager `name`, and so after all
 * predecessors of that. The caller has the entry saved. */
void ac_succession_record(struct ac_consumer *consumer, const char *name);
/* Returns the entry of the last process manager that has started after the consumer. Returns NULL
 * if there is none, or if the consumer's `renames` already counts that start. */
const Troupe__Consumer__Registration *ac_succession_find(const struct ac_consumer *consumer);

#endif

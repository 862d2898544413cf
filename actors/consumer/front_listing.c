/* front_listing.c - merges the status reports that the engines give for one process manager. The
 * result determines the process manager's state, and fills its entry in the response to a List
 * call. */
#include <stdio.h>

#include "actors/consumer/front.h"
#include "proto/position.h"

#define SURVEY_MS  1500u /* longest time that a List waits for the shards' status */
#define PLACE_TEXT 32u
#define ERROR_TEXT 1200u

/* A process manager's status, summed over the run engines of all shard threads. */
struct totals {
	Troupe__Consumers__Consumer sums;
	/* any one engine's latest run error, and its reason for making no progress; or NULL */
	char *error, *problem;
	uint32_t missed, first_missed; /* count of unreachable shards, and the first one */
	uint64_t missed_ms;            /* the longest time for which a shard has been unreachable */
};

static void totals_add(struct totals *totals, const Troupe__Runs__Status *status)
{
	Troupe__Consumers__Consumer *sums = &totals->sums;
	sums->done += status->done;
	sums->commands += status->commands;
	sums->lag_events += status->lag_events;
	sums->in_flight += status->in_flight;
	sums->waiting += status->waiting;
	sums->halted += status->halted;
	sums->retrying += status->retrying;
	sums->busy += status->busy;
	sums->lag_ms = status->lag_ms > sums->lag_ms ? status->lag_ms : sums->lag_ms;
	if (status->next_due_ms != 0 &&
		(sums->next_due_ms == 0 || status->next_due_ms < sums->next_due_ms)) {
		sums->next_due_ms = status->next_due_ms;
	}
	totals->error = status->error[0] != '\0' ? status->error : totals->error;
	totals->problem = status->problem[0] != '\0' ? status->problem : totals->problem;
}

static struct totals totals_of(const struct ac_consumer *consumer)
{
	const struct ac_survey *survey = consumer->front->survey;
	uint64_t now = ac_consumers_now_ms(consumer->host);
	struct totals totals = {0};
	for (uint32_t i = 0; i < survey->shard_count; i++) {
		const struct ac_survey_source *shard = &survey->shards[i];
		if (shard->status != NULL) {
			totals_add(&totals, shard->status);
		}
		if (shard->failing_ms != 0) {
			uint64_t missed_ms = now - shard->failing_ms;
			totals.first_missed = totals.missed++ == 0 ? i : totals.first_missed;
			totals.missed_ms =
				missed_ms > totals.missed_ms ? missed_ms : totals.missed_ms;
		}
	}
	return totals;
}

const Troupe__Runs__Run *ac_front_stopped_run(const struct ac_consumer *consumer)
{
	const struct ac_survey *survey = consumer->front->survey;
	const Troupe__Runs__Status *best = NULL;
	for (uint32_t i = 0; i < survey->shard_count; i++) {
		const Troupe__Runs__Status *status = survey->shards[i].status;
		if (status == NULL || status->stopped == NULL) {
			continue;
		}
		if (best == NULL ||
			((status->halted > 0) != (best->halted > 0)
					? status->halted > 0
					: status->stopped->time_ms < best->stopped->time_ms)) {
			best = status;
		}
	}
	return best != NULL ? best->stopped : NULL;
}

const char *ac_front_state(const struct ac_consumer *consumer)
{
	const struct ac_front *front = consumer->front;
	const struct totals totals = totals_of(consumer);
	if (consumer->entry->paused) {
		return "paused";
	}
	if (consumer->entry->copy_of[0] != '\0') {
		const bool is_retired = ac_front_is_replaced(consumer) &&
					consumer->session_count == 0 &&
					ac_survey_any_worker(front->survey) == NULL;
		return is_retired ? "no worker" : "needs start";
	}
	if (ac_front_is_gated(consumer->host)) {
		return "stalled";
	}
	if (consumer->session_count == 0 && ac_survey_any_worker(front->survey) == NULL &&
		totals.missed < front->survey->shard_count) {
		/* No worker is connected, but one that reads the feed itself may be running the
		 * process manager. It counts if it has saved progress recently, or the lag is
		 * small. */
		bool elsewhere = front->foreign_ms > consumer->heard_ms &&
				 (ac_consumers_now_ms(consumer->host) - front->foreign_ms <
						 AC_CONSUMER_STALL_MS ||
					 totals.sums.lag_ms < AC_CONSUMER_STALL_MS);
		return elsewhere ? "running" : "no worker";
	}
	if (totals.sums.halted > 0) {
		return "stopped";
	}
	return totals.sums.retrying > 0 || totals.problem != NULL ||
			       totals.missed_ms >= AC_CONSUMER_STALL_MS
		       ? "stalled"
		       : "running";
}

/* ---- List ---- */

/* Returns true once the engines' status of each listed process manager is known, or the wait has
 * timed out. Every node lists the consumers once a second. Such calls (verb "recent") reuse the
 * status that is polled periodically, because asking all engines each time would make a node's work
 * grow with the cluster. */
bool ac_front_are_surveyed(struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Ask *ask = waiter->message;
	const bool takes_recent = strcmp(ask->verb, "recent") == 0;
	struct ac_consumer *consumer;
	bool surveyed = true;
	TAILQ_FOREACH (consumer, &waiter->host->consumers, in_host) {
		if (consumer->front != NULL && ac_consumer_is_asked(consumer, waiter)) {
			struct ac_survey *survey = ac_front_survey(consumer);
			uint64_t serial = takes_recent && consumer->front->periodic != 0
						  ? consumer->front->periodic
						  : ac_front_serial(waiter);
			serial = survey->reload > serial ? survey->reload : serial;
			surveyed = ac_survey_is_current(survey, serial) && surveyed;
		}
	}
	uint64_t patience_ms = waiter->deadline_ms > waiter->began_ms
				       ? (waiter->deadline_ms - waiter->began_ms) * 3 / 4
				       : 0;
	return surveyed || ac_consumers_now_ms(waiter->host) - waiter->began_ms >=
				   (patience_ms < SURVEY_MS ? patience_ms : SURVEY_MS);
}

/* Adds the workers that the saga engines report to out->owners. That list already has the older
 * workers that the consumer service relays for. The engines report those by session id, so none is
 * added twice. */
static void front_add_workers(const struct ac_consumer *consumer, Troupe__Consumers__Consumer *out,
	struct rt_arena *arena)
{
	struct ac_survey_cursor cursor = {0};
	const Troupe__Runs__WorkerStatus *worker;
	const struct ac_consumer_session *session;
	size_t most = out->n_owners, count = 0;
	while (ac_survey_next_worker(consumer->front->survey, &cursor) != NULL) {
		most++;
	}
	Troupe__Consumers__Owner **owners =
		ac_listing_alloc(arena, most * sizeof(Troupe__Consumers__Owner *));
	uint64_t *ids = ac_listing_alloc(arena, most * sizeof(*ids));
	TAILQ_FOREACH (session, &consumer->sessions, in_consumer) {
		owners[count] = out->owners[count];
		ids[count++] = session->id;
	}
	cursor = (struct ac_survey_cursor){0};
	while ((worker = ac_survey_next_worker(consumer->front->survey, &cursor)) != NULL) {
		size_t at = 0;
		while (at < count && ids[at] != worker->worker) {
			at++;
		}
		if (at == count) {
			ids[count] = worker->worker;
			owners[count++] = ac_listing_alloc(arena, sizeof(**owners));
			troupe__consumers__owner__init(owners[at]);
			owners[at]->worker = worker->name;
			owners[at]->code = worker->code;
			owners[at]->label = worker->label;
			owners[at]->version = worker->version;
			owners[at]->lease_ms = worker->lease_ms;
		}
		owners[at]->shards += worker->shards;
	}
	out->owners = owners;
	out->n_owners = count;
}

/* Shows the release whose workers get the events, if there is one. */
static void front_add_release(const struct ac_consumer *consumer, Troupe__Consumers__Consumer *out)
{
	struct ac_survey_cursor cursor = {0};
	const Troupe__Runs__WorkerStatus *worker;
	do {
		worker = ac_survey_next_worker(consumer->front->survey, &cursor);
	} while (worker != NULL && worker->shards == 0);
	for (size_t i = 0; worker != NULL && i < consumer->entry->n_releases; i++) {
		const Troupe__Consumer__Release *release = consumer->entry->releases[i];
		if (release->number == worker->release) {
			ac_registration_describe(consumer->entry, release, out);
		}
	}
}

static char *front_position(const struct ac_survey *survey, struct rt_arena *arena)
{
	uint64_t *offsets = ac_listing_alloc(arena, survey->shard_count * sizeof(*offsets));
	char *text = ac_listing_alloc(arena, PR_POSITION_MAX(survey->shard_count));
	for (uint32_t i = 0; i < survey->shard_count; i++) {
		uint64_t stored = ac_survey_stored(survey, i);
		offsets[i] =
			survey->shards[i].reached > stored ? survey->shards[i].reached : stored;
	}
	pr_position_print(offsets, survey->shard_count, text);
	return text;
}

/* Sets the error that the list of consumers shows for this consumer. The reason why a run has
 * stopped takes precedence over the problems of threads and shards. */
static void front_add_error(const struct ac_consumer *consumer, const struct totals *totals,
	Troupe__Consumers__Consumer *out, struct rt_arena *arena)
{
	const Troupe__Runs__Run *run = ac_front_stopped_run(consumer);
	if (consumer->entry->copy_of[0] != '\0') {
		out->error =
			ac_front_explain_copy(consumer, ac_listing_alloc(arena, AC_FRONT_TEXT));
	} else if (ac_front_is_gated(consumer->host)) {
		out->error = (char *)(uintptr_t)AC_GATE_WAITS;
	} else if (run != NULL) {
		out->stopped_at = ac_listing_alloc(arena, PLACE_TEXT);
		(void)snprintf(out->stopped_at, PLACE_TEXT, "%u:%llu", run->shard,
			(unsigned long long)run->offset);
		out->stopped_event = ac_listing_alloc(arena, AC_EVENT_LABEL);
		(void)snprintf(out->stopped_event, AC_EVENT_LABEL, "%s/%s event %llu (%s)",
			run->type, run->id, (unsigned long long)run->seq, run->event);
		out->differs = run->differs;
		out->error = run->reason;
	} else if (totals->missed > 0) {
		out->error = ac_listing_alloc(arena, ERROR_TEXT);
		(void)snprintf(out->error, ERROR_TEXT,
			"%u of %u shards cannot be asked, and are not counted; the first is shard "
			"%u: "
			"%s",
			totals->missed, out->shard_count, totals->first_missed,
			consumer->front->survey->error);
	} else if (totals->problem != NULL || totals->error != NULL) {
		out->error = totals->problem != NULL ? totals->problem : totals->error;
	}
}

void ac_front_describe(const struct ac_consumer *consumer, Troupe__Consumers__Consumer *out,
	struct rt_arena *arena)
{
	const struct totals totals = totals_of(consumer);
	out->position = front_position(consumer->front->survey, arena);
	out->done = totals.sums.done;
	out->commands = totals.sums.commands;
	out->lag_events = totals.sums.lag_events;
	out->lag_ms = totals.sums.lag_ms;
	out->in_flight = totals.sums.in_flight;
	out->waiting = totals.sums.waiting;
	out->halted = totals.sums.halted;
	out->retrying = totals.sums.retrying;
	out->busy = totals.sums.busy;
	out->next_due_ms = totals.sums.next_due_ms;
	out->copy_of = consumer->entry->copy_of;
	front_add_workers(consumer, out, arena);
	front_add_release(consumer, out);
	front_add_error(consumer, &totals, out, arena);
}

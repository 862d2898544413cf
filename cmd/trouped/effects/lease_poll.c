/* lease_poll.c - leases effects from each shard's leader (the call Take) and reports their results
 * (Report), with backoff. Also decides how many effects to ask for. */
#include "cmd/trouped/effects/lease_poll.h"

#include <stdlib.h>
#include <string.h>
#include <troupe/client.h>

#include "actors/call/timer_calls.h"
#include "cmd/trouped/effects/effects.h"
#include "cmd/trouped/effects/memory_shares.h"
#include "proto/pack.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/backoff.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"
#include "runtime/base/queue.h"

#define IDLE_WAIT_MS     20000u
#define HOLD_WAIT_MS     2000u
/* A long poll's timeout is its wait plus this margin. While the node holds leases, the sum stays
 * below their duration of 10 s. */
#define ANSWER_MS        5000u
#define STALE_MS         10000u
#define PAUSE_MIN_MS     50u
#define PAUSE_MAX_MS     2000u
/* the backoff if the leader runs a Troupe version without effects */
#define PAUSE_OLDER_MS   30000u
#define FAILURES_QUIET   5u /* failed calls before a warning; an election may cause this many */
#define TASK_BYTES_MIN   4096u
#define REFUSALS_QUICK   3u
#define REFUSAL_PAUSE_MS 200u
#define SHARDS_MAX       4096u
#define REPORT_TRIES     256u
#define REPORT_BYTES     ((size_t)192 * 1024)
#define TRY_FIXED_BYTES  (TD_ATTEMPT_ERROR_BYTES + 64u)

struct held {
	struct td_task task;
	TAILQ_ENTRY(held) list;
	struct td_polled_shard *shard;
	/* The task is part of the Report call in flight, under the ticket of its current lease. */
	bool reported;
};

/* The retry state of a shard's Take or Report call. */
struct call_state {
	uint32_t in_flight;
	uint32_t failures; /* consecutive */
	uint64_t not_before_ms;
};

struct td_polled_shard {
	struct td_lease_poll *poller;
	uint32_t index;
	uint32_t most; /* tasks to ask for per destination; 0 means the minimum */
	TAILQ_HEAD(, held) held;
	uint32_t ended;    /* how many tasks in `held` have ended */
	uint32_t refusals; /* consecutive polls in which this node refused every offered effect */
	struct call_state take, report;
	uv_timer_t timer;
};

static void lease_poll_on_time(uv_timer_t *timer);

static uint64_t lease_poll_now_ms(const struct td_lease_poll *poller)
{
	return uv_now(poller->destinations.loop);
}

/* Schedules the shard for this or the next loop iteration, so that changes until then are
 * batched. */
static void lease_poll_wake(struct td_polled_shard *shard)
{
	(void)uv_timer_start(&shard->timer, lease_poll_on_time, 0, 0);
}

static void lease_poll_add_shards(struct td_lease_poll *poller, uint32_t count)
{
	while (poller->shard_count < count && poller->shard_count < SHARDS_MAX) {
		struct td_polled_shard *shard = RT_MUST(calloc(1, sizeof(*shard)));
		shard->poller = poller;
		shard->index = poller->shard_count;
		TAILQ_INIT(&shard->held);
		(void)uv_timer_init(poller->destinations.loop, &shard->timer);
		shard->timer.data = shard;
		RT_ARRAY_GROW(poller->shards, poller->shard_cap, poller->shard_count + 1);
		poller->shards[poller->shard_count++] = shard;
		lease_poll_wake(shard);
	}
}

/* ---- tasks ---- */

/* Returns true if the leased effects use less than `quarters`/4 of their memory budget. Polling for
 * more stops at 3/4, but effects are accepted until the budget is full, because polls in flight may
 * still bring some. */
static bool lease_poll_has_space(const struct td_lease_poll *poller, uint32_t quarters)
{
	return poller->destinations.bytes < TD_EFFECTS_BYTES / 4 * quarters;
}

static void lease_poll_drop(struct held *held)
{
	struct td_polled_shard *shard = held->shard;
	struct td_lease_poll *poller = shard->poller;
	shard->ended -= held->task.state == TD_TASK_ENDED;
	td_destinations_remove(&held->task);
	TAILQ_REMOVE(&shard->held, held, list);
	poller->tasks--;
	protobuf_c_message_free_unpacked(&held->task.given->base, NULL);
	free(held->task.result.body);
	free(held);
	if (poller->starved && lease_poll_has_space(poller, 3)) {
		poller->starved = false;
		for (uint32_t i = 0; i < poller->shard_count; i++) {
			lease_poll_wake(poller->shards[i]);
		}
	}
}

static void lease_poll_drop_all(struct td_polled_shard *shard)
{
	struct held *held, *next;
	TAILQ_FOREACH_SAFE (held, &shard->held, list, next) {
		lease_poll_drop(held);
	}
	RT_ASSERT(TAILQ_EMPTY(&shard->held));
}

static void lease_poll_ended(struct td_task *task)
{
	struct held *held = RT_CONTAINER(task, struct held, task);
	held->shard->ended++;
	lease_poll_wake(held->shard);
}

/* Finds a leased effect (a task) that this node already holds, as happens when a new leader leases
 * out the old leader's tasks again. An ended task does not match if its attempt count differs:
 * `given` is then the effect's next attempt, which arrived before the leader acknowledged the
 * previous result. */
static struct held *lease_poll_find(
	const struct td_polled_shard *shard, const Troupe__Timers__Task *given)
{
	struct held *held = TAILQ_FIRST(&shard->held);
	while (held != NULL && (strcmp(held->task.given->key, given->key) != 0 ||
				       (held->task.state == TD_TASK_ENDED &&
					       held->task.given->tries != given->tries))) {
		held = TAILQ_NEXT(held, list);
	}
	return held;
}

/* Accepts an effect that a leader offers. Takes ownership of *place if the effect is new and there
 * is memory for it. Returns the node's entry for it, or NULL if the node refuses it. */
static struct held *lease_poll_hold(struct td_polled_shard *shard, Troupe__Timers__Task **place)
{
	struct td_lease_poll *poller = shard->poller;
	Troupe__Timers__Task *given = *place;
	struct held *held = lease_poll_find(shard, given);
	if (held != NULL) {
		held->reported = held->reported && held->task.given->ticket == given->ticket;
		held->task.given->ticket = given->ticket;
		return held;
	}
	if (given->effect == NULL || poller->destinations.stopping ||
		!lease_poll_has_space(poller, 4) ||
		!td_shares_accept(&poller->destinations, given)) {
		return NULL;
	}
	*place = NULL;
	size_t bytes = sizeof(*held) + protobuf_c_message_get_packed_size(&given->base);
	held = RT_MUST(malloc(sizeof(*held)));
	*held = (struct held){.task = {.given = given,
				      .came_ms = lease_poll_now_ms(poller),
				      .shard = shard->index,
				      .bytes = bytes > TASK_BYTES_MIN ? bytes : TASK_BYTES_MIN},
		.shard = shard};
	TAILQ_INSERT_TAIL(&shard->held, held, list);
	poller->tasks++;
	td_destinations_add(&poller->destinations, &held->task);
	return held;
}

/* ---- how many tasks to ask for ---- */

static uint32_t lease_poll_fewest(const struct td_lease_poll *poller)
{
	uint32_t share = 2 * poller->destinations.limit / poller->shard_count;
	return share > 2 ? share : 2;
}

static uint32_t lease_poll_most(const struct td_polled_shard *shard)
{
	uint32_t fewest = lease_poll_fewest(shard->poller);
	return shard->most > fewest ? shard->most : fewest;
}

static void lease_poll_clear_counts(const struct td_polled_shard *shard)
{
	struct held *held;
	TAILQ_FOREACH (held, &shard->held, list) {
		/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it cannot follow TAILQ_REMOVE */
		held->task.destination->counted = 0;
	}
}

/* Returns true if the node should raise its limit of leased effects per destination for this shard:
 * some destination has reached that limit, and could take more effects. */
static bool lease_poll_wants_more(const struct td_polled_shard *shard)
{
	bool few = false;
	struct held *held;
	TAILQ_FOREACH (held, &shard->held, list) {
		struct td_destination *destination = held->task.destination;
		few = few || (++destination->counted >= lease_poll_most(shard) &&
				     destination->held < 2 * shard->poller->destinations.limit &&
				     !td_breaker_is_open(&destination->root.breaker));
	}
	lease_poll_clear_counts(shard);
	return few;
}

static void lease_poll_accept_tasks(struct td_polled_shard *shard, Troupe__Timers__Tasks *tasks)
{
	uint32_t limit = shard->poller->destinations.limit, most = lease_poll_most(shard);
	bool plenty = true, progress = tasks->n_tasks == 0;
	for (size_t i = 0; i < tasks->n_tasks; i++) {
		const struct held *held = lease_poll_hold(shard, &tasks->tasks[i]);
		plenty = plenty && (held == NULL || held->task.destination->held > 4 * limit);
		progress = progress || held != NULL;
	}
	/* Back off if this node refuses every effect: an older leader ignores the list of URLs to
	 * skip, and offers the same effects again at once. */
	shard->refusals = progress ? 0 : shard->refusals + 1;
	if (shard->refusals >= REFUSALS_QUICK) {
		shard->take.not_before_ms = lease_poll_now_ms(shard->poller) + REFUSAL_PAUSE_MS;
	}
	if (tasks->n_tasks == 0) {
		shard->most = 0;
	} else if (lease_poll_wants_more(shard)) {
		shard->most = most < limit ? 2 * most : 2 * limit;
	} else if (plenty) {
		shard->most = most / 2;
	}
}

/* Drops the leased effects that have not started, if there are too many or they have waited too
 * long. Their leases end when the next poll (Take) does not renew them. */
static void lease_poll_release(struct td_polled_shard *shard)
{
	const struct td_lease_poll *poller = shard->poller;
	for (struct held *held = TAILQ_FIRST(&shard->held), *next; held != NULL; held = next) {
		struct td_destination *destination = held->task.destination;
		bool surplus = destination->counted >= lease_poll_most(shard) &&
			       destination->held > 4 * poller->destinations.limit;
		next = TAILQ_NEXT(held, list);
		if (held->task.state == TD_TASK_WAITS &&
			(surplus || lease_poll_now_ms(poller) - held->task.came_ms >= STALE_MS ||
				td_shares_is_surplus(&held->task))) {
			lease_poll_drop(held);
		} else {
			destination->counted++;
		}
	}
	lease_poll_clear_counts(shard);
}

/* ---- calls ---- */

static void lease_poll_send(struct td_polled_shard *shard, const ProtobufCMessage *message,
	uint32_t wait_ms, void (*answered)(void *arg, const struct pr_answer *answer))
{
	bool take = message->descriptor == &troupe__timers__take__descriptor;
	char id[12];
	snprintf(id, sizeof(id), "%u", shard->index);
	const struct td_leader_call leader_call = {.shard = shard->index,
		.call = {.kind = take ? TROUPE_QUERY : TROUPE_COMMAND,
			.type = rt_bytes_str(AC_TIMERS_TYPE),
			.id = rt_bytes_str(id),
			.name = rt_bytes_str(take ? "Take" : "Report"),
			.payload = pr_pack(message),
			.timeout_ms = wait_ms + ANSWER_MS},
		.answered = answered,
		.arg = shard};
	(take ? &shard->take : &shard->report)->in_flight++;
	shard->poller->transport->ask(shard->poller->transport, &leader_call);
	rt_bytes_free(leader_call.call.payload);
}

/* Records the error of a call to a shard's leader that keeps failing. Logs it only if no other such
 * call is failing already. */
static void lease_poll_complain(struct td_lease_poll *poller, const struct pr_answer *answer)
{
	struct td_effect_stats *stats = poller->destinations.stats;
	char text[RT_ERRINFO_TEXT];
	snprintf(text, sizeof(text), "%s: %.*s", troupe_code_name((int)answer->code),
		RT_BYTES_ARG(answer->error));
	td_effect_stats_note_leaders(stats, text);
	if (poller->failing++ == 0) {
		rt_log(RT_LOG_WARN, "effects",
			"effects are delayed: cannot lease them from a shard's leader: %s", text);
	}
}

static void lease_poll_note(struct td_polled_shard *shard, struct call_state *call_state,
	const struct pr_answer *answer)
{
	struct td_lease_poll *poller = shard->poller;
	bool older = answer->code == TROUPE_NOT_FOUND;
	call_state->in_flight--;
	lease_poll_wake(shard);
	if (answer->code != TROUPE_OK && !older) {
		uint32_t ms = rt_backoff_ms(call_state->failures, PAUSE_MIN_MS, PAUSE_MAX_MS);
		call_state->not_before_ms = lease_poll_now_ms(poller) + ms;
		if (++call_state->failures == FAILURES_QUIET) {
			lease_poll_complain(poller, answer);
		}
		return;
	}
	if (call_state->failures >= FAILURES_QUIET && --poller->failing == 0) {
		td_effect_stats_note_leaders(poller->destinations.stats, "");
		rt_log(RT_LOG_INFO, "effects",
			"effects can be leased from all shards' leaders again");
	}
	call_state->failures = 0;
	call_state->not_before_ms = older ? lease_poll_now_ms(poller) + PAUSE_OLDER_MS : 0;
}

static void lease_poll_on_tasks(void *arg, const struct pr_answer *answer)
{
	static const char garbled[] = "cannot decode the leader's list of effects";
	struct td_polled_shard *shard = arg;
	Troupe__Timers__Tasks *tasks =
		answer->code == TROUPE_OK
			? pr_validate_unpack_large(
				  &troupe__timers__tasks__descriptor, NULL, answer->payload)
			: NULL;
	const struct pr_answer unread = {.code = TROUPE_INTERNAL, .error = rt_bytes_str(garbled)};
	lease_poll_note(
		shard, &shard->take, answer->code == TROUPE_OK && tasks == NULL ? &unread : answer);
	if (tasks != NULL) {
		lease_poll_add_shards(shard->poller, tasks->shards);
		shard->poller->counted = true;
		lease_poll_accept_tasks(shard, tasks);
		protobuf_c_message_free_unpacked(&tasks->base, NULL);
	}
}

static void lease_poll_send_take(struct td_polled_shard *shard)
{
	struct td_lease_poll *poller = shard->poller;
	Troupe__Timers__Take take = TROUPE__TIMERS__TAKE__INIT;
	lease_poll_release(shard);
	bool has_space = lease_poll_has_space(poller, 3) && !poller->destinations.stopping;
	poller->starved = poller->starved || !has_space;
	td_effect_stats_note_memory(poller->destinations.stats,
		!lease_poll_has_space(poller, 3) || td_shares_probes_wait(&poller->destinations));
	if (!has_space && TAILQ_EMPTY(&shard->held) && !poller->leaving) {
		return;
	}
	size_t cap = 0;
	struct held *held;
	TAILQ_FOREACH (held, &shard->held, list) {
		RT_ARRAY_GROW(take.holds, cap, take.n_holds + 1);
		take.holds[take.n_holds++] = held->task.given->ticket;
	}
	take.taker = poller->taker;
	take.most = !has_space ? 0 : poller->counted ? lease_poll_most(shard) : 2;
	take.wait_ms = poller->leaving || !poller->counted ? 0
		       : take.n_holds > 0                  ? HOLD_WAIT_MS
							   : IDLE_WAIT_MS;
	struct td_skips skips;
	td_skips_init(&skips, &poller->destinations, shard->index, take.n_holds);
	take.skips = skips.pointers;
	take.n_skips = skips.count;
	take.wait_ms = take.wait_ms < skips.valid_ms ? take.wait_ms : skips.valid_ms;
	lease_poll_send(shard, &take.base, take.wait_ms, lease_poll_on_tasks);
	td_skips_done(&skips);
	free(take.holds);
}

static void lease_poll_reported(void *arg, const struct pr_answer *answer)
{
	struct td_polled_shard *shard = arg;
	lease_poll_note(shard, &shard->report, answer);
	struct held *held, *next;
	TAILQ_FOREACH_SAFE (held, &shard->held, list, next) {
		if (held->reported && answer->code == TROUPE_OK) {
			lease_poll_drop(held);
		} else {
			held->reported = false;
		}
	}
}

static void lease_poll_report(struct td_polled_shard *shard)
{
	Troupe__Timers__Try tries[REPORT_TRIES], *list[REPORT_TRIES];
	Troupe__Timers__Report report = TROUPE__TIMERS__REPORT__INIT;
	size_t bytes = 0;
	report.tries = list;
	for (struct held *held = TAILQ_FIRST(&shard->held);
		held != NULL && report.n_tries < REPORT_TRIES && bytes < REPORT_BYTES;
		held = TAILQ_NEXT(held, list)) {
		struct td_attempt_result *result = &held->task.result;
		if (held->task.state != TD_TASK_ENDED) {
			continue;
		}
		Troupe__Timers__Try *one = list[report.n_tries] = &tries[report.n_tries];
		troupe__timers__try__init(one);
		one->ticket = held->task.given->ticket;
		one->verdict = result->verdict;
		one->status = result->status;
		one->body = result->body != NULL ? result->body : one->body;
		one->error = result->error;
		one->retry_after_ms = result->retry_after_ms;
		one->not_sent = result->not_sent;
		bytes += strlen(one->body) + TRY_FIXED_BYTES;
		report.n_tries++;
		held->reported = true;
	}
	lease_poll_send(shard, &report.base, 0, lease_poll_reported);
}

/* Returns true if the call may be sent now. If it is in backoff, lowers *next_ms to the backoff's
 * end. */
static bool lease_poll_is_due(
	const struct call_state *call_state, uint64_t now_ms, uint64_t *next_ms)
{
	if (call_state->in_flight == 0 && call_state->not_before_ms > now_ms &&
		call_state->not_before_ms < *next_ms) {
		*next_ms = call_state->not_before_ms;
	}
	return call_state->in_flight == 0 && call_state->not_before_ms <= now_ms;
}

static void lease_poll_on_time(uv_timer_t *timer)
{
	struct td_polled_shard *shard = timer->data;
	uint64_t now_ms = lease_poll_now_ms(shard->poller), next_ms = UINT64_MAX;
	if (shard->poller->leaving) {
		return;
	}
	if (shard->ended > 0 && lease_poll_is_due(&shard->report, now_ms, &next_ms)) {
		lease_poll_report(shard);
	}
	if (lease_poll_is_due(&shard->take, now_ms, &next_ms)) {
		lease_poll_send_take(shard);
	}
	if (next_ms != UINT64_MAX && !uv_is_active((uv_handle_t *)timer)) {
		(void)uv_timer_start(timer, lease_poll_on_time, next_ms - now_ms, 0);
	}
}

/* ---- life cycle ---- */

void td_lease_poll_open(struct td_lease_poll *poller, uint32_t shard_count)
{
	int failed = uv_random(NULL, NULL, &poller->taker, sizeof(poller->taker), 0, NULL);
	RT_ASSERT(failed == 0);
	poller->taker |= 1;
	poller->counted = shard_count > 0;
	poller->destinations.ended = lease_poll_ended;
	td_destinations_init(&poller->destinations);
	lease_poll_add_shards(poller, shard_count > 0 ? shard_count : 1);
}

void td_lease_poll_stop(struct td_lease_poll *poller)
{
	poller->destinations.stopping = true;
}

/* Prepares for shutdown: sends each shard a last poll (Take) that renews no lease. That ends the
 * previous poll, and releases the effects leased by this node for other nodes to send. */
void td_lease_poll_leave(struct td_lease_poll *poller)
{
	poller->leaving = true;
	for (uint32_t i = 0; i < poller->shard_count; i++) {
		lease_poll_drop_all(poller->shards[i]);
		if (poller->shards[i]->take.failures == 0) {
			lease_poll_send_take(poller->shards[i]);
		}
	}
}

bool td_lease_poll_is_idle(const struct td_lease_poll *poller)
{
	for (uint32_t i = 0; i < poller->shard_count; i++) {
		const struct td_polled_shard *shard = poller->shards[i];
		if (poller->leaving ? shard->take.in_flight > 0 && shard->take.failures == 0
				    : shard->ended > 0) {
			return false;
		}
	}
	return poller->destinations.in_flight == 0;
}

void td_lease_poll_close(struct td_lease_poll *poller)
{
	RT_ASSERT(poller->leaving && poller->tasks == 0);
	for (uint32_t i = 0; i < poller->shard_count; i++) {
		td_handle_close_and_free(&poller->shards[i]->timer);
	}
	free(poller->shards);
	td_destinations_done(&poller->destinations);
}

#include "cmd/trouped/effects/lease_poll.h"

#include <stdlib.h>
#include <string.h>
#include <troupe/client.h>

#include "actors/contract/timer_calls.h"
#include "cmd/trouped/effects/effects.h"
#include "cmd/trouped/effects/memory_shares.h"
#include "proto/guard.h"
#include "runtime/base/array.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define IDLE_WAIT_MS     20000u
#define HOLD_WAIT_MS     2000u
#define ANSWER_MS        5000u /* beyond the wait; both stay within the 10 s of a lease */
#define STALE_MS         10000u
#define PAUSE_MIN_MS     50u
#define PAUSE_MAX_MS     2000u
#define PAUSE_OLDER_MS   30000u /* the leader is of a release without effects */
#define FAILURES_QUIET   5u     /* as many as an election may cause */
#define TASK_BYTES_MIN   4096u
#define REFUSALS_QUICK   3u
#define REFUSAL_PAUSE_MS 200u
#define SHARDS_MAX       4096u
#define REPORT_TRIES     256u
#define REPORT_BYTES     ((size_t)192 * 1024)
#define TRY_FIXED_BYTES  (TD_TRIED_ERROR + 64u)

struct held {
	struct td_task task;
	TAILQ_ENTRY(held) list;
	struct td_taken_shard *shard;
	bool reported; /* with its ticket of now, in the Report that is under way */
};

/* Take or Report. */
struct errand {
	uint32_t asking;
	uint32_t failures; /* in a row */
	uint64_t not_before_ms;
};

struct td_taken_shard {
	struct td_takes *takes;
	uint32_t index;
	uint32_t most; /* 0: as few as all shards give */
	TAILQ_HEAD(, held) held;
	uint32_t ended;    /* of these */
	uint32_t refusals; /* Takes in a row that brought only tasks which were refused */
	struct errand take, report;
	uv_timer_t timer;
};

static void takes_on_time(uv_timer_t *timer);

static uint64_t takes_now_ms(const struct td_takes *takes)
{
	return uv_now(takes->destinations.loop);
}

/* It is tended in this turn of the loop or the next, with all else that happens until then. */
static void takes_wake(struct td_taken_shard *shard)
{
	(void)uv_timer_start(&shard->timer, takes_on_time, 0, 0);
}

static void takes_add_shards(struct td_takes *takes, uint32_t count)
{
	while (takes->shard_count < count && takes->shard_count < SHARDS_MAX) {
		struct td_taken_shard *shard = RT_MUST(calloc(1, sizeof(*shard)));
		shard->takes = takes;
		shard->index = takes->shard_count;
		TAILQ_INIT(&shard->held);
		(void)uv_timer_init(takes->destinations.loop, &shard->timer);
		shard->timer.data = shard;
		RT_ARRAY_GROW(takes->shards, takes->shard_cap, takes->shard_count + 1);
		takes->shards[takes->shard_count++] = shard;
		takes_wake(shard);
	}
}

/* ---- tasks ---- */

/* Takes that are under way may still bring some, so asking ends before taking does. */
static bool takes_have_room(const struct td_takes *takes, uint32_t quarters)
{
	return takes->destinations.bytes < TD_EFFECTS_BYTES / 4 * quarters;
}

static void takes_drop(struct held *held)
{
	struct td_taken_shard *shard = held->shard;
	struct td_takes *takes = shard->takes;
	shard->ended -= held->task.state == TD_TASK_ENDED;
	td_destinations_remove(&held->task);
	TAILQ_REMOVE(&shard->held, held, list);
	takes->tasks--;
	protobuf_c_message_free_unpacked(&held->task.given->base, NULL);
	free(held->task.tried.body);
	free(held);
	if (takes->starved && takes_have_room(takes, 3)) {
		takes->starved = false;
		for (uint32_t i = 0; i < takes->shard_count; i++) {
			takes_wake(takes->shards[i]);
		}
	}
}

static void takes_drop_all(struct td_taken_shard *shard)
{
	for (struct held *held = TAILQ_FIRST(&shard->held), *next; held != NULL; held = next) {
		next = TAILQ_NEXT(held, list);
		takes_drop(held);
	}
	RT_ASSERT(TAILQ_EMPTY(&shard->held));
}

static void takes_ended(struct td_task *task)
{
	struct held *held = RT_CONTAINER(task, struct held, task);
	held->shard->ended++;
	takes_wake(held->shard);
}

/* A new leader hands out again what its forerunner has. With more tries behind it, it is the next
 * try, which has overtaken the answer to the Report. */
static struct held *takes_find(
	const struct td_taken_shard *shard, const Troupe__Timers__Task *given)
{
	struct held *held = TAILQ_FIRST(&shard->held);
	while (held != NULL && (strcmp(held->task.given->key, given->key) != 0 ||
				       (held->task.state == TD_TASK_ENDED &&
					       held->task.given->tries != given->tries))) {
		held = TAILQ_NEXT(held, list);
	}
	return held;
}

/* Moves the task in if it is new, and there is room. NULL: it is not held. */
static struct held *takes_hold(struct td_taken_shard *shard, Troupe__Timers__Task **place)
{
	struct td_takes *takes = shard->takes;
	Troupe__Timers__Task *given = *place;
	struct held *held = takes_find(shard, given);
	if (held != NULL) {
		held->reported = held->reported && held->task.given->ticket == given->ticket;
		held->task.given->ticket = given->ticket;
		return held;
	}
	if (given->effect == NULL || takes->destinations.stopping || !takes_have_room(takes, 4) ||
		!td_shares_accept(&takes->destinations, given)) {
		return NULL;
	}
	*place = NULL;
	size_t bytes = sizeof(*held) + protobuf_c_message_get_packed_size(&given->base);
	held = RT_MUST(malloc(sizeof(*held)));
	*held = (struct held){.task = {.given = given,
				      .came_ms = takes_now_ms(takes),
				      .shard = shard->index,
				      .bytes = bytes > TASK_BYTES_MIN ? bytes : TASK_BYTES_MIN},
		.shard = shard};
	TAILQ_INSERT_TAIL(&shard->held, held, list);
	takes->tasks++;
	td_destinations_add(&takes->destinations, &held->task);
	return held;
}

/* ---- how many ---- */

static uint32_t takes_fewest(const struct td_takes *takes)
{
	uint32_t share = 2 * takes->destinations.limit / takes->shard_count;
	return share > 2 ? share : 2;
}

static uint32_t takes_most(const struct td_taken_shard *shard)
{
	uint32_t fewest = takes_fewest(shard->takes);
	return shard->most > fewest ? shard->most : fewest;
}

static void takes_clear_counts(const struct td_taken_shard *shard)
{
	for (struct held *held = TAILQ_FIRST(&shard->held); held != NULL;
		held = TAILQ_NEXT(held, list)) {
		/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it cannot follow TAILQ_REMOVE */
		held->task.destination->counted = 0;
	}
}

/* Has a destination all that the shard may give, and could do with more? */
static bool takes_are_too_few(const struct td_taken_shard *shard)
{
	bool few = false;
	for (struct held *held = TAILQ_FIRST(&shard->held); held != NULL;
		held = TAILQ_NEXT(held, list)) {
		struct td_destination *destination = held->task.destination;
		few = few || (++destination->counted >= takes_most(shard) &&
				     destination->held < 2 * shard->takes->destinations.limit &&
				     !td_breaker_is_open(&destination->root.breaker));
	}
	takes_clear_counts(shard);
	return few;
}

static void takes_take_in(struct td_taken_shard *shard, Troupe__Timers__Tasks *tasks)
{
	uint32_t limit = shard->takes->destinations.limit, most = takes_most(shard);
	bool plenty = true, progress = tasks->n_tasks == 0;
	for (size_t i = 0; i < tasks->n_tasks; i++) {
		const struct held *held = takes_hold(shard, &tasks->tasks[i]);
		plenty = plenty && (held == NULL || held->task.destination->held > 4 * limit);
		progress = progress || held != NULL;
	}
	/* A leader of an earlier release ignores skips, and offers the same tasks again at once. */
	shard->refusals = progress ? 0 : shard->refusals + 1;
	if (shard->refusals >= REFUSALS_QUICK) {
		shard->take.not_before_ms = takes_now_ms(shard->takes) + REFUSAL_PAUSE_MS;
	}
	if (tasks->n_tasks == 0) {
		shard->most = 0;
	} else if (takes_are_too_few(shard)) {
		shard->most = most < limit ? 2 * most : 2 * limit;
	} else if (plenty) {
		shard->most = most / 2;
	}
}

/* What is not named in a Take is the leader's again. */
static void takes_give_back(struct td_taken_shard *shard)
{
	const struct td_takes *takes = shard->takes;
	for (struct held *held = TAILQ_FIRST(&shard->held), *next; held != NULL; held = next) {
		struct td_destination *destination = held->task.destination;
		bool surplus = destination->counted >= takes_most(shard) &&
			       destination->held > 4 * takes->destinations.limit;
		next = TAILQ_NEXT(held, list);
		if (held->task.state == TD_TASK_WAITS &&
			(surplus || takes_now_ms(takes) - held->task.came_ms >= STALE_MS ||
				td_shares_is_surplus(&held->task))) {
			takes_drop(held);
		} else {
			destination->counted++;
		}
	}
	takes_clear_counts(shard);
}

/* ---- calls ---- */

static void takes_ask(struct td_taken_shard *shard, const ProtobufCMessage *message,
	uint32_t wait_ms, void (*answered)(void *arg, const struct pr_answer *answer))
{
	bool take = message->descriptor == &troupe__timers__take__descriptor;
	char id[12];
	snprintf(id, sizeof(id), "%u", shard->index);
	uint8_t *payload = RT_MUST(malloc(protobuf_c_message_get_packed_size(message) + 1));
	const struct td_question question = {.shard = shard->index,
		.call = {.kind = take ? TROUPE_QUERY : TROUPE_COMMAND,
			.type = rt_bytes_str(AC_TIMERS_TYPE),
			.id = rt_bytes_str(id),
			.name = rt_bytes_str(take ? "Take" : "Report"),
			.payload = rt_bytes_of(payload, protobuf_c_message_pack(message, payload)),
			.timeout_ms = wait_ms + ANSWER_MS},
		.answered = answered,
		.arg = shard};
	(take ? &shard->take : &shard->report)->asking++;
	shard->takes->way->ask(shard->takes->way, &question);
	free(payload);
}

/* Said once, however many shards it is true of. */
static void takes_complain(struct td_takes *takes, const struct pr_answer *answer)
{
	struct td_board *board = takes->destinations.board;
	char text[RT_ERRINFO_TEXT];
	snprintf(text, sizeof(text), "%s: %.*s", troupe_code_name((int)answer->code),
		(int)answer->error.size,
		answer->error.size > 0 ? (const char *)answer->error.data : "");
	td_board_note_leaders(board, text);
	if (takes->failing++ == 0) {
		rt_log(RT_LOG_WARN, "effects", "effects wait, since a leader cannot be asked: %s",
			text);
	}
}

static void takes_note(
	struct td_taken_shard *shard, struct errand *errand, const struct pr_answer *answer)
{
	struct td_takes *takes = shard->takes;
	bool older = answer->code == TROUPE_NOT_FOUND;
	errand->asking--;
	takes_wake(shard);
	if (answer->code != TROUPE_OK && !older) {
		uint32_t ms = PAUSE_MIN_MS << (errand->failures < 8 ? errand->failures : 8);
		errand->not_before_ms =
			takes_now_ms(takes) + (ms < PAUSE_MAX_MS ? ms : PAUSE_MAX_MS);
		if (++errand->failures == FAILURES_QUIET) {
			takes_complain(takes, answer);
		}
		return;
	}
	if (errand->failures >= FAILURES_QUIET && --takes->failing == 0) {
		td_board_note_leaders(takes->destinations.board, "");
		rt_log(RT_LOG_INFO, "effects", "all leaders can be asked again");
	}
	errand->failures = 0;
	errand->not_before_ms = older ? takes_now_ms(takes) + PAUSE_OLDER_MS : 0;
}

static void takes_taken(void *arg, const struct pr_answer *answer)
{
	static const char garbled[] = "the answer to Take cannot be read";
	struct td_taken_shard *shard = arg;
	Troupe__Timers__Tasks *tasks =
		answer->code == TROUPE_OK ? pr_guard_unpack_own(&troupe__timers__tasks__descriptor,
						    NULL, answer->payload)
					  : NULL;
	const struct pr_answer unread = {.code = TROUPE_INTERNAL, .error = rt_bytes_str(garbled)};
	takes_note(
		shard, &shard->take, answer->code == TROUPE_OK && tasks == NULL ? &unread : answer);
	if (tasks != NULL) {
		takes_add_shards(shard->takes, tasks->shards);
		shard->takes->counted = true;
		takes_take_in(shard, tasks);
		protobuf_c_message_free_unpacked(&tasks->base, NULL);
	}
}

static void takes_take(struct td_taken_shard *shard)
{
	struct td_takes *takes = shard->takes;
	Troupe__Timers__Take take = TROUPE__TIMERS__TAKE__INIT;
	takes_give_back(shard);
	bool room = takes_have_room(takes, 3) && !takes->destinations.stopping;
	takes->starved = takes->starved || !room;
	td_board_note_memory(takes->destinations.board,
		!takes_have_room(takes, 3) || td_shares_probes_wait(&takes->destinations));
	if (!room && TAILQ_EMPTY(&shard->held) && !takes->leaving) {
		return;
	}
	size_t cap = 0;
	for (struct held *held = TAILQ_FIRST(&shard->held); held != NULL;
		held = TAILQ_NEXT(held, list)) {
		RT_ARRAY_GROW(take.holds, cap, take.n_holds + 1);
		take.holds[take.n_holds++] = held->task.given->ticket;
	}
	take.taker = takes->taker;
	take.most = !room ? 0 : takes->counted ? takes_most(shard) : 2;
	take.wait_ms = takes->leaving || !takes->counted ? 0
		       : take.n_holds > 0                ? HOLD_WAIT_MS
							 : IDLE_WAIT_MS;
	struct td_skips skips;
	td_skips_init(&skips, &takes->destinations, shard->index, take.n_holds);
	take.skips = skips.pointers;
	take.n_skips = skips.count;
	take.wait_ms = take.wait_ms < skips.valid_ms ? take.wait_ms : skips.valid_ms;
	takes_ask(shard, &take.base, take.wait_ms, takes_taken);
	td_skips_done(&skips);
	free(take.holds);
}

static void takes_reported(void *arg, const struct pr_answer *answer)
{
	struct td_taken_shard *shard = arg;
	takes_note(shard, &shard->report, answer);
	for (struct held *held = TAILQ_FIRST(&shard->held), *next; held != NULL; held = next) {
		next = TAILQ_NEXT(held, list);
		if (held->reported && answer->code == TROUPE_OK) {
			takes_drop(held);
		} else {
			held->reported = false;
		}
	}
}

static void takes_report(struct td_taken_shard *shard)
{
	Troupe__Timers__Try tries[REPORT_TRIES], *list[REPORT_TRIES];
	Troupe__Timers__Report report = TROUPE__TIMERS__REPORT__INIT;
	size_t bytes = 0;
	report.tries = list;
	for (struct held *held = TAILQ_FIRST(&shard->held);
		held != NULL && report.n_tries < REPORT_TRIES && bytes < REPORT_BYTES;
		held = TAILQ_NEXT(held, list)) {
		struct td_tried *tried = &held->task.tried;
		if (held->task.state != TD_TASK_ENDED) {
			continue;
		}
		Troupe__Timers__Try *one = list[report.n_tries] = &tries[report.n_tries];
		troupe__timers__try__init(one);
		one->ticket = held->task.given->ticket;
		one->verdict = tried->verdict;
		one->status = tried->status;
		one->body = tried->body != NULL ? tried->body : one->body;
		one->error = tried->error;
		one->retry_after_ms = tried->retry_after_ms;
		one->not_sent = tried->not_sent;
		bytes += strlen(one->body) + TRY_FIXED_BYTES;
		report.n_tries++;
		held->reported = true;
	}
	takes_ask(shard, &report.base, 0, takes_reported);
}

/* True: it may be asked now. Else *next_ms is brought forward, if only a pause is in the way. */
static bool takes_is_due(const struct errand *errand, uint64_t now_ms, uint64_t *next_ms)
{
	if (errand->asking == 0 && errand->not_before_ms > now_ms &&
		errand->not_before_ms < *next_ms) {
		*next_ms = errand->not_before_ms;
	}
	return errand->asking == 0 && errand->not_before_ms <= now_ms;
}

static void takes_on_time(uv_timer_t *timer)
{
	struct td_taken_shard *shard = timer->data;
	uint64_t now_ms = takes_now_ms(shard->takes), next_ms = UINT64_MAX;
	if (shard->takes->leaving) {
		return;
	}
	if (shard->ended > 0 && takes_is_due(&shard->report, now_ms, &next_ms)) {
		takes_report(shard);
	}
	if (takes_is_due(&shard->take, now_ms, &next_ms)) {
		takes_take(shard);
	}
	if (next_ms != UINT64_MAX && !uv_is_active((uv_handle_t *)timer)) {
		(void)uv_timer_start(timer, takes_on_time, next_ms - now_ms, 0);
	}
}

/* ---- life ---- */

void td_takes_open(struct td_takes *takes, uint32_t shard_count)
{
	int failed = uv_random(NULL, NULL, &takes->taker, sizeof(takes->taker), 0, NULL);
	RT_ASSERT(failed == 0);
	takes->taker |= 1;
	takes->counted = shard_count > 0;
	takes->destinations.ended = takes_ended;
	td_destinations_init(&takes->destinations);
	takes_add_shards(takes, shard_count > 0 ? shard_count : 1);
}

void td_takes_stop(struct td_takes *takes)
{
	takes->destinations.stopping = true;
}

/* A Take without tickets ends the one before, and frees the tasks for other nodes. */
void td_takes_leave(struct td_takes *takes)
{
	takes->leaving = true;
	for (uint32_t i = 0; i < takes->shard_count; i++) {
		takes_drop_all(takes->shards[i]);
		if (takes->shards[i]->take.failures == 0) {
			takes_take(takes->shards[i]);
		}
	}
}

bool td_takes_rest(const struct td_takes *takes)
{
	for (uint32_t i = 0; i < takes->shard_count; i++) {
		const struct td_taken_shard *shard = takes->shards[i];
		if (takes->leaving ? shard->take.asking > 0 && shard->take.failures == 0
				   : shard->ended > 0) {
			return false;
		}
	}
	return takes->destinations.under_way == 0;
}

static void takes_free_shard(uv_handle_t *timer)
{
	free(timer->data);
}

void td_takes_close(struct td_takes *takes)
{
	RT_ASSERT(takes->leaving && takes->tasks == 0);
	for (uint32_t i = 0; i < takes->shard_count; i++) {
		uv_close((uv_handle_t *)&takes->shards[i]->timer, takes_free_shard);
	}
	free(takes->shards);
	td_destinations_done(&takes->destinations);
}

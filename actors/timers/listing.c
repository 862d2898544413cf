/* listing.c - the queries Timers, Effects and Schedules for one shard. A reader thread builds the
 * items from stored rows, and the shard's thread then adds the state that exists only in memory. An
 * item's `place` is a string that serves as its sort key across all shards. */
#include <inttypes.h>
#include <stdio.h>

#include "actors/catalog/declared.h"
#include "actors/entity/reply.h"
#include "actors/timers/timers_core.h"
#include "runtime/base/assert.h"
#include "runtime/calendar/rule.h"

#define PAYLOAD_SHOWN 4096u
#define ANSWER_BYTES  (512u * 1024u)
#define ANSWER_FIELDS 30000u /* stays below the limit of protobuf validation, PR_FIELDS_MAX */
#define ITEM_FIELDS   20u
/* Most warnings for one listed item: those about a schedule's rule, and one that the command Add
 * may append. */
#define WARNINGS_MAX  (RT_RULE_WARNINGS + 1)
/* length of an item's sort key: its due time, tie-breaking ticket and shard, in hex */
#define PLACE_CHARS   36u
#define NOBODY_SENDS  "no node sends effects: start one with --effects-allow HOST"

struct gathering {
	struct ac_scan *scan;
	const struct ps_timer_walk *walk;
	/* has capacity for 2 * limit + 2 items; when full, it is sorted and trimmed */
	Troupe__Timers__Item **items;
	uint32_t count;
	/* Items whose sort key (`place`) is at or after this key are not needed for the listing.
	 * May be NULL. */
	const char *beyond;
	struct ps_due from;
	uint32_t of_queue; /* number of items taken from the current queue */
	struct rt_arena scratch;
	rt_err err;
};

static char *listing_text(struct ac_scan *scan, struct rt_bytes text)
{
	text = ac_timers_truncate(text, PAYLOAD_SHOWN);
	return RT_MUST(rt_arena_copy(&scan->arena, text.data, text.size));
}

static char *listing_word(struct ac_scan *scan, const char *word)
{
	return listing_text(scan, rt_bytes_str(word));
}

/* ---- building one item ---- */
static char *listing_payload(
	struct ac_scan *scan, const struct ps_timer *timer, struct rt_bytes pid)
{
	struct rt_bytes name, id;
	struct pr_buffer text = {0};
	if (timer->json) {
		return timer->payload.size > 0 ? listing_text(scan, timer->payload)
					       : listing_word(scan, "{}");
	}
	ac_pid_split(pid, &name, &id);
	const struct ac_type *type = ac_registry_known(scan->registry, name);
	int index = type == NULL ? -1 : ac_type_command(type, timer->command);
	const ProtobufCMessageDescriptor *message =
		index < 0 ? NULL : ac_type_aggregate(type)->commands[index].message;
	bool good = message != NULL && pr_json_print(message, timer->payload, &text, NULL) == RT_OK;
	char *shown = listing_text(scan, rt_bytes_of(text.data, good ? text.size : 0));
	pr_buffer_clear(&text);
	return shown;
}

static void listing_fill_effect(
	struct ac_scan *scan, const struct ps_timer *effect, Troupe__Timers__Item *item)
{
	struct rt_arena arena;
	struct ps_timer read = {0};
	rt_arena_init(&arena, 0, 0);
	const Troupe__Work__Effect *request = ac_leases_unpack_effect(effect, &arena);
	if (request != NULL &&
		ac_effect_read(effect->what, &arena, &read, &(struct rt_errinfo){0}) == RT_OK) {
		item->method = listing_word(scan, request->method);
		item->url = listing_word(scan, request->url);
		item->destination = listing_text(scan, read.queue);
	}
	rt_arena_done(&arena);
	item->asked_ms = effect->since_ms;
	if (ac_queue_kind_of(effect->queue) == AC_OF_INACTIVE) {
		item->state = listing_word(scan, "parked");
	}
}

void ac_listing_warn(struct ac_scan *scan, Troupe__Timers__Item *item, const char *sentence)
{
	if (item->warnings == NULL) {
		item->warnings =
			RT_MUST(rt_arena_alloc(&scan->arena, WARNINGS_MAX * sizeof(char *)));
	}
	if (item->n_warnings < WARNINGS_MAX) {
		item->warnings[item->n_warnings++] = listing_word(scan, sentence);
	}
}

static void listing_fill_schedule(
	struct ac_scan *scan, const struct ps_timer *schedule, Troupe__Timers__Item *item)
{
	struct rt_errinfo info = {0};
	struct rt_rule *rule = NULL;
	item->rule = listing_text(scan, schedule->what);
	item->missed = listing_word(scan, schedule->skips ? "skip" : "once");
	item->last_ms = schedule->since_ms;
	if (ac_schedule_rule(schedule, &rule, &info) != RT_OK) {
		item->error = listing_word(scan, info.text);
		return;
	}
	bool paused = ac_queue_kind_of(schedule->queue) == AC_OF_INACTIVE;
	uint64_t next_ms = paused ? rt_rule_next(rule, scan->now_ms) : schedule->due_ms;
	item->next_ms = RT_MUST(rt_arena_alloc(&scan->arena, scan->ask->times * sizeof(next_ms)));
	item->next_local = RT_MUST(rt_arena_alloc(&scan->arena, scan->ask->times * sizeof(char *)));
	while (next_ms != 0 && item->n_next_ms < scan->ask->times) {
		char local[RT_RULE_LOCAL_CHARS];
		if (rt_rule_local(rule, next_ms, local)) {
			item->next_local[item->n_next_local++] = listing_word(scan, local);
		}
		item->next_ms[item->n_next_ms++] = next_ms;
		next_ms = rt_rule_next(rule, next_ms > scan->now_ms ? next_ms : scan->now_ms);
	}
	for (uint32_t i = 0; i < RT_RULE_WARNINGS; i++) {
		const char *warning = rt_rule_warning(rule, i);
		if (warning != NULL) {
			ac_listing_warn(scan, item, warning);
		}
	}
	rt_rule_free(rule);
}

void ac_listing_pause(struct ac_scan *scan, Troupe__Timers__Item *item)
{
	item->state = listing_word(scan, "paused");
	item->due_ms = 0;
}

Troupe__Timers__Item *ac_listing_item(struct ac_scan *scan, const struct ps_timer *timer)
{
	Troupe__Timers__Item *item = RT_MUST(rt_arena_alloc(&scan->arena, sizeof(*item)));
	struct rt_bytes pid = timer->to.size > 0 ? timer->to : timer->pid;
	troupe__timers__item__init(item);
	item->entity = ac_timers_entity(pid, &scan->arena);
	item->place = item->name = listing_text(scan, timer->name);
	item->due_ms = timer->due_ms;
	item->state = listing_word(scan, "waiting");
	item->command = listing_text(scan, timer->command);
	item->tries = timer->tries;
	item->error = listing_text(scan, timer->error);
	item->by = listing_text(scan, timer->by);
	if (rt_bytes_is(timer->pid, AC_EFFECTS_PID)) {
		listing_fill_effect(scan, timer, item);
		if (scan->ask->type[0] != '\0') {
			item->payload = listing_payload(scan, timer, pid);
		}
		return item;
	}
	item->payload = listing_payload(scan, timer, pid);
	if (timer->to.size > 0) {
		listing_fill_schedule(scan, timer, item);
	}
	if (ac_queue_kind_of(timer->queue) == AC_OF_INACTIVE) {
		ac_listing_pause(scan, item);
	}
	return item;
}

/* ---- on the reader's thread ---- */
static int listing_compare(const void *left, const void *right)
{
	const Troupe__Timers__Item *const *a = left, *const *b = right;
	return strcmp((*a)->place, (*b)->place);
}

/* Sorts the items and keeps the first limit + 1. The extra item shows that another page follows. */
static void gathering_trim(struct gathering *gathering)
{
	uint32_t most = gathering->scan->ask->limit + 1;
	qsort(gathering->items, gathering->count, sizeof(Troupe__Timers__Item *), listing_compare);
	if (gathering->count >= most) {
		gathering->count = most;
		gathering->beyond = gathering->items[most - 1]->place;
	}
}

static Troupe__Timers__Item *gathering_add(
	struct gathering *gathering, const struct ps_timer *timer)
{
	struct ac_scan *scan = gathering->scan;
	Troupe__Timers__Item *item = ac_listing_item(scan, timer);
	if (scan->failures != NULL) {
		/* Only failing timers are listed. Set the state here, because a timer that has left
		 * the cache no longer has its error. */
		item->state = listing_word(scan, "failing");
	}
	gathering->items[gathering->count++] = item;
	return item;
}

static bool gathering_visit_named(void *arg, const struct ps_timer_row *row)
{
	struct gathering *gathering = arg;
	struct ac_scan *scan = gathering->scan;
	const Troupe__Timers__Ask *ask = scan->ask;
	struct rt_bytes name = row->timer.name;
	const char *only = ask->key[0] != '\0' ? ask->key : ask->name;
	if (only[0] != '\0' && !rt_bytes_is(name, only)) {
		return false;
	}
	if (!rt_bytes_is(name, ask->after) && memchr(name.data, AC_RUN_MARK, name.size) == NULL &&
		ac_selection_judge(scan, row) == AC_SELECTED_YES) {
		(void)gathering_add(gathering, &row->timer);
	}
	return gathering->count <= ask->limit;
}

static bool gathering_visit_due(void *arg, const struct ps_timer_row *row)
{
	struct gathering *gathering = arg;
	struct ac_scan *scan = gathering->scan;
	const Troupe__Timers__Ask *ask = scan->ask;
	uint64_t due_ms = row->timer.due_ms;
	char place[PLACE_CHARS + 1];
	const enum ac_selected selected = ac_selection_judge(scan, row);
	if (selected != AC_SELECTED_YES) {
		return selected != AC_SELECTED_TOO_LATE;
	}
	snprintf(place, sizeof(place), "%016" PRIx64 "%016" PRIx64 "%04x", due_ms, row->ticket,
		(uint16_t)scan->shard);
	if (gathering->beyond != NULL && strcmp(place, gathering->beyond) >= 0) {
		return false;
	}
	rt_arena_reset(&gathering->scratch);
	if (strcmp(place, ask->after) <= 0 ||
		(row->timer.to.size > 0 && !ac_ask_covers(ask, &row->timer, &gathering->scratch))) {
		return true;
	}
	if (gathering->count == 2 * ask->limit + 2) {
		gathering_trim(gathering);
	}
	gathering_add(gathering, &row->timer)->place = listing_word(scan, place);
	return ++gathering->of_queue <= ask->limit;
}

static bool gathering_visit_front(void *arg, const struct ps_timer_row *row)
{
	struct gathering *gathering = arg;
	const Troupe__Timers__Ask *ask = gathering->scan->ask;
	struct rt_bytes queue = row->timer.queue;
	Troupe__Timers__Ask destination = TROUPE__TIMERS__ASK__INIT;
	destination.destination = ask->destination;
	bool wanted =
		rt_bytes_is(queue, AC_QUEUE_PARKED)
			? strcmp(ask->state, "waiting") != 0
			: ac_queue_kind_of(queue) == AC_OF_EFFECTS &&
				  strcmp(ask->state, "parked") != 0 &&
				  ac_ask_covers(&destination, &row->timer, &gathering->scratch);
	if (wanted) {
		struct ps_timer_walk walk = *gathering->walk;
		walk.visit = gathering_visit_due;
		gathering->of_queue = 0;
		gathering->err = ps_timers_due(&walk, queue, gathering->from);
	}
	return gathering->err == RT_OK;
}

static rt_err gathering_read_from(struct gathering *gathering)
{
	const char *after = gathering->scan->ask->after;
	char digits[17] = "";
	if (after[0] == '\0') {
		return RT_OK;
	}
	if (strlen(after) != PLACE_CHARS || strspn(after, "0123456789abcdef") != PLACE_CHARS) {
		return rt_errinfo_set(&gathering->scan->info, RT_E_INVAL,
			"field after: expected `next` of this listing");
	}
	gathering->from.ms = strtoull(memcpy(digits, after, 16), NULL, 16);
	gathering->from.ticket = strtoull(memcpy(digits, after + 16, 16), NULL, 16);
	return RT_OK;
}

static rt_err gathering_walk(struct gathering *gathering, struct ps_timer_walk *walk)
{
	const Troupe__Timers__Ask *ask = gathering->scan->ask;
	enum ac_operation_id verb = gathering->scan->call->operation;
	struct rt_bytes from = rt_bytes_str(ask->name[0] != '\0' ? ask->name : ask->after);
	uint8_t pid[PS_PID_MAX];
	walk->visit = gathering_visit_named;
	if (verb == AC_OP_TIMERS_SCHEDULES) {
		return ps_timers_named(walk, rt_bytes_str(AC_SCHEDULES_PID), from);
	}
	if (verb == AC_OP_TIMERS_LIST && ask->entity[0] != '\0') {
		return ps_timers_named(walk, ac_ask_pid(ask, pid), from);
	}
	if (verb == AC_OP_TIMERS_EFFECTS && ask->key[0] != '\0') {
		return ps_timers_named(walk, rt_bytes_str(AC_EFFECTS_PID), rt_bytes_str(ask->key));
	}
	RT_TRY(gathering_read_from(gathering));
	if (verb == AC_OP_TIMERS_LIST) {
		walk->visit = gathering_visit_due;
		return ps_timers_due(walk, (struct rt_bytes){0}, gathering->from);
	}
	walk->visit = gathering_visit_front;
	RT_TRY(ps_timers_fronts(walk));
	return gathering->err;
}

static rt_err listing_read(struct ac_scan *scan, struct ps_timer_walk *walk)
{
	size_t size = (2 * (size_t)scan->ask->limit + 2) * sizeof(Troupe__Timers__Item *);
	struct gathering gathering = {
		.scan = scan, .walk = walk, .items = RT_MUST(rt_arena_alloc(&scan->arena, size))};
	rt_arena_init(&gathering.scratch, 0, 0);
	walk->arg = &gathering;
	rt_err err = gathering_walk(&gathering, walk);
	walk->arg = scan;
	rt_arena_done(&gathering.scratch);
	gathering_trim(&gathering);
	scan->result = gathering.items;
	scan->count = gathering.count;
	return err;
}

/* ---- on the shard's thread ---- */
static void listing_tell_state(struct ac_scan *scan, Troupe__Timers__Item *item)
{
	uint8_t at[PS_PID_MAX];
	Troupe__Timers__Ask of = {.entity = item->entity};
	enum ac_operation_id verb = scan->call->operation;
	struct rt_bytes pid = verb == AC_OP_TIMERS_LIST      ? ac_ask_pid(&of, at)
			      : verb == AC_OP_TIMERS_EFFECTS ? rt_bytes_str(AC_EFFECTS_PID)
							     : rt_bytes_str(AC_SCHEDULES_PID);
	const struct ac_timer *timer =
		ac_timer_cache_find(&scan->timers->cache, pid, rt_bytes_str(item->name));
	if (timer != NULL && timer->error != NULL) {
		item->state = listing_word(scan, "failing");
		item->error = listing_word(scan, timer->error);
		item->tries = timer->failures;
	} else if (verb != AC_OP_TIMERS_EFFECTS || strcmp(item->state, "waiting") != 0) {
		return;
	} else if (timer != NULL && timer->state == AC_TIMER_IN_FLIGHT) {
		item->state = listing_word(scan, "sending");
	} else if (!ac_leases_have_sender(scan->timers)) {
		item->error = listing_word(scan, NOBODY_SENDS);
	}
}

void ac_timers_answer(struct ac_call *call, Troupe__Timers__Listing *listing, uint32_t limit)
{
	size_t count = 0, size = 0, fields = 3 * listing->n_missed;
	for (; count < listing->n_items && count < limit; count++) {
		size += troupe__timers__item__get_packed_size(listing->items[count]);
		fields += ITEM_FIELDS + WARNINGS_MAX + listing->items[count]->n_next_ms +
			  listing->items[count]->n_next_local;
		if (size > ANSWER_BYTES || fields > ANSWER_FIELDS) {
			break;
		}
	}
	listing->more = listing->more || count < listing->n_items;
	listing->n_items = count;
	if (listing->more && count > 0) {
		listing->next = listing->items[count - 1]->place;
	}
	ac_reply_message(call, &listing->base);
}

static void listing_done(struct ac_scan *scan)
{
	Troupe__Timers__Listing listing = TROUPE__TIMERS__LISTING__INIT;
	listing.items = scan->result;
	listing.n_items = scan->count;
	listing.now_ms = scan->now_ms;
	for (size_t i = 0; i < listing.n_items; i++) {
		listing_tell_state(scan, listing.items[i]);
	}
	ac_timers_answer(scan->call, &listing, scan->ask->limit);
	ac_shard_answer(scan->timers->shard, scan->call);
}

void ac_listing_begin(struct ac_scan *scan)
{
	ac_selection_begin(scan);
	scan->read = listing_read;
	scan->done = listing_done;
}

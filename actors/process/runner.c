#include "actors/process/runner.h"

#include <stdlib.h>
#include <string.h>

#include "actors/contract/progress.h"
#include "actors/process/runner_core.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define PAGE_BYTES   (64u * 1024u)
#define ASK_MS       5000u
#define ASK_AGAIN_MS 100u
#define AGAIN_MS     20u
#define AGAIN_MAX_MS 1000u
#define KEEP_MS      1000u
#define HEAR_MS      1000u  /* while a shard is halted: asks whether the event is to be skipped */
#define PASSED_MAX   10000u /* offsets of other events after which the place is kept */

/* ---- time ---- */
uint64_t ac_process_now_ms(const struct ac_process_runner *runner)
{
	return rt_thread_now_ms(runner->options.thread);
}

void ac_process_soon(struct ac_process_runner *runner)
{
	if (!runner->posted && !runner->stopped) {
		runner->posted = true;
		runner->post.next = NULL;
		rt_thread_post(runner->options.thread, &runner->post);
	}
}

static void wake_at(struct ac_process_runner *runner, uint64_t at_ms)
{
	if (at_ms < runner->beat_ms) {
		uint64_t now = ac_process_now_ms(runner);
		runner->beat_ms = at_ms;
		rt_timer_start(
			runner->options.thread, &runner->beat, at_ms > now ? at_ms - now : 0);
	}
}

/* ---- calls ---- */
static void errand_back(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_errand *errand = (struct ac_errand *)RT_CONTAINER(post, struct ac_call, post);
	(void)thread;
	if (!errand->runner->stopped) {
		errand->done(errand->runner, errand);
	}
	ac_call_clear(&errand->call);
	free(errand->payload);
	free(errand);
}

void ac_process_post_back(struct ac_process_runner *runner, struct ac_call *call,
	void (*run)(struct rt_thread *, struct rt_post *))
{
	call->post = (struct rt_post){.run = run};
	rt_thread_post(runner->options.thread, &call->post);
}

static void errand_answered(struct ac_call *call)
{
	ac_process_post_back(((struct ac_errand *)call)->runner, call, errand_back);
}

/* Sends errand->call with the message as its payload; NULL: without one. */
static void errand_send(
	struct ac_process_runner *runner, struct ac_errand *errand, const ProtobufCMessage *message)
{
	if (message != NULL) {
		errand->payload = RT_MUST(malloc(protobuf_c_message_get_packed_size(message) + 1));
		size_t size = protobuf_c_message_pack(message, errand->payload);
		errand->call.in.payload = rt_bytes_of(errand->payload, size);
	}
	errand->runner = runner;
	errand->call.done = errand_answered;
	runner->options.submit(runner->options.arg, &errand->call);
}

/* Sends a command or query to the entity that keeps this process manager's progress. */
static void ask_progress(struct ac_process_runner *runner, struct ac_errand *errand, uint32_t kind,
	const char *name, const ProtobufCMessage *message)
{
	errand->call.in = (struct pr_call){.kind = kind,
		.type = rt_bytes_str(AC_PROGRESS_TYPE),
		.id = rt_bytes_str(runner->deeds.process->name),
		.name = rt_bytes_str(name)};
	errand->call.deadline_ms = ac_process_now_ms(runner) + ASK_MS;
	errand_send(runner, errand, message);
}

/* ---- how far it is ---- */
void ac_process_moved(struct ac_process_runner *runner)
{
	if (!runner->moved) {
		runner->moved = true;
		runner->keep_ms = ac_process_now_ms(runner) + KEEP_MS;
	}
}

/* All events up to this offset were seen to. */
static uint64_t process_reached(const struct ac_place *place)
{
	const struct ac_deed *first = TAILQ_FIRST(&place->deeds->list);
	return first != NULL ? first->event.offset - 1 : place->read;
}

static void process_kept(struct ac_process_runner *runner, struct ac_errand *errand)
{
	const struct ac_keeping *keeping = (const struct ac_keeping *)errand;
	bool kept = errand->call.out.code == TROUPE__CODE__CODE_OK;
	runner->keeping = false;
	if (!kept) {
		ac_process_moved(runner); /* Again, later. */
	}
	for (size_t i = 0; kept && i < keeping->reach.n_shards; i++) {
		struct ac_place *place = &runner->places[keeping->reach.shards[i]];
		place->kept = keeping->offsets[i] > place->kept ? keeping->offsets[i] : place->kept;
	}
	ac_process_soon(runner);
}

static void process_keep(struct ac_process_runner *runner)
{
	uint32_t shards = runner->options.shard_count;
	struct ac_keeping *keeping = RT_MUST(
		calloc(1, sizeof(*keeping) + shards * (sizeof(uint64_t) + sizeof(uint32_t))));
	Troupe__Process__Reach *reach = &keeping->reach;
	troupe__process__reach__init(reach);
	reach->offsets = keeping->offsets;
	reach->shards = (uint32_t *)(void *)(keeping->offsets + shards);
	for (uint32_t i = 0; i < shards; i++) {
		const struct ac_place *place = &runner->places[i];
		if (place->standing >= AC_PLACE_HERE && process_reached(place) > place->kept) {
			reach->shards[reach->n_shards++] = i;
			reach->offsets[reach->n_offsets++] = process_reached(place);
		}
	}
	runner->moved = false;
	if (reach->n_shards == 0) {
		free(keeping);
		return;
	}
	keeping->errand.done = process_kept;
	runner->keeping = true;
	ask_progress(runner, &keeping->errand, TROUPE__KIND__KIND_COMMAND, "Reach", &reach->base);
}

/* ---- the feed ---- */
static void process_take_event(
	struct ac_process_runner *runner, const struct ac_projection_event *event)
{
	const struct troupe_process *process = runner->deeds.process;
	struct ac_place *place = &runner->places[event->shard];
	struct rt_errinfo info = {0};
	struct ac_deed *deed = NULL;
	if (!ac_projection_event_is(event, process->types, process->tag)) {
		return;
	}
	if (ac_agenda_newest(&runner->agenda, event) != NULL) {
		ac_process_own(runner, ac_deed_new(event));
		return;
	}
	runner->events++;
	ac_process_moved(runner);
	if (ac_deed_react(&runner->deeds, event, &deed, &info) != RT_OK) {
		if (!ac_process_is_skipped(runner, event, &info)) {
			place->read = event->offset - 1;
			ac_process_halt(runner, event, &info);
		}
		if (deed != NULL) {
			ac_deed_free(deed);
		}
	} else if (deed != NULL) {
		ac_process_own(runner, deed);
	}
}

/* The events of a record are taken together: there is room for all or for none. */
static bool begins_record(const struct ac_projection_page *page, size_t index)
{
	const struct ac_projection_event *event = &page->events[index];
	return index == 0 || event[-1].shard != event->shard || event[-1].offset != event->offset;
}

/* False: the page cannot be read. */
static bool process_take_page(struct ac_process_runner *runner, struct ac_projection_page *page,
	struct ac_poll *poll, bool *out_moved)
{
	uint32_t shards = runner->options.shard_count;
	struct rt_bytes payload = poll->errand.call.out.payload;
	uint8_t *bytes = RT_MUST(malloc(payload.size + 1));
	RT_ASSERT(shards > 0);
	memcpy(bytes, payload.data, payload.size);
	uint64_t *upto = page->upto = RT_MUST(calloc(shards, sizeof(*upto)));
	if (ac_projection_page_read(page, bytes, payload.size) != RT_OK ||
		!pr_position_parse(page->position, upto, shards)) {
		return false;
	}
	bool moved = false;
	for (size_t i = 0; i < page->count; i++) {
		const struct ac_projection_event *event = &page->events[i];
		if (event->shard >= shards || poll->from[event->shard] == UINT64_MAX ||
			runner->places[event->shard].standing != AC_PLACE_HERE) {
			continue;
		}
		if (runner->deeds.open >= AC_PROCESS_ORDERS && begins_record(page, i)) {
			/* There is no room: the rest of the shard is read again later. */
			runner->places[event->shard].read = event->offset - 1;
			poll->from[event->shard] = UINT64_MAX;
			moved = true;
		} else {
			process_take_event(runner, event);
		}
	}
	for (uint32_t i = 0; i < shards; i++) {
		struct ac_place *place = &runner->places[i];
		if (poll->from[i] != UINT64_MAX && place->standing == AC_PLACE_HERE) {
			moved = moved || upto[i] > place->read;
			place->read = upto[i];
		}
	}
	*out_moved = moved;
	return true;
}

static void process_polled(struct ac_process_runner *runner, struct ac_errand *errand)
{
	struct ac_poll *poll = (struct ac_poll *)errand;
	struct ac_projection_page page = {0};
	bool moved = false;
	for (uint32_t i = 0; i < runner->options.shard_count; i++) {
		struct ac_place *place = &runner->places[i];
		bool asked = place->poll == poll;
		place->poll = asked ? NULL : place->poll;
		if (!asked || place->standing != AC_PLACE_HERE || place->read != poll->from[i]) {
			poll->from[i] = UINT64_MAX;
		}
	}
	if (errand->call.out.code != TROUPE__CODE__CODE_OK) {
		runner->poll_ms = ac_process_now_ms(runner) + ASK_AGAIN_MS;
	} else if (!process_take_page(runner, &page, poll, &moved)) {
		rt_log(RT_LOG_ERROR, "process", "%s: a page of the feed cannot be read",
			runner->deeds.process->name);
		runner->poll_ms = ac_process_now_ms(runner) + AGAIN_MAX_MS;
	} else if (moved) {
		ac_process_moved(runner);
	} else {
		runner->poll_ms = ac_process_now_ms(runner) + AGAIN_MS;
	}
	ac_projection_page_done(&page);
	ac_process_soon(runner);
}

static bool process_is_free(const struct ac_process_runner *runner, const struct ac_place *place)
{
	return runner->agenda.count < AC_PROCESS_ALL && runner->deeds.open < AC_PROCESS_ORDERS &&
	       place->standing == AC_PLACE_HERE && place->poll == NULL &&
	       place->deeds->count < AC_PROCESS_WINDOW && place->deeds->bytes < AC_PROCESS_BYTES;
}

static bool wants_more(const struct ac_process_runner *runner, const struct ac_place *place)
{
	return process_is_free(runner, place) && place->read < place->head;
}

/* Asks for all shards that have more events and room for them. */
static void poll_feed(struct ac_process_runner *runner)
{
	const struct troupe_process *process = runner->deeds.process;
	uint32_t shards = runner->options.shard_count;
	struct ac_poll *poll = RT_MUST(calloc(1, sizeof(*poll) + shards * sizeof(uint64_t)));
	uint32_t *wanted = RT_MUST(calloc(shards, sizeof(*wanted)));
	char *position = RT_MUST(malloc(PR_POSITION_MAX(shards)));
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	for (uint32_t i = 0; i < shards; i++) {
		if (wants_more(runner, &runner->places[i])) {
			runner->places[i].poll = poll;
			poll->from[i] = runner->places[i].read;
			wanted[request.n_shards++] = i;
		}
	}
	pr_position_print(poll->from, shards, position);
	request.position = position;
	request.shards = wanted;
	request.max_bytes = PAGE_BYTES;
	if (process->types[1] == NULL) {
		request.type = (char *)(uintptr_t)process->types[0];
	}
	if (process->tag != NULL) {
		request.tag = (char *)(uintptr_t)process->tag;
	}
	poll->errand.done = process_polled;
	poll->errand.call.in.kind = TROUPE__KIND__KIND_FEED;
	errand_send(runner, &poll->errand, &request.base);
	free(wanted);
	free(position);
}

/* ---- what is committed now ---- */
void ac_process_runner_record(struct ac_process_runner *runner, uint32_t shard, uint64_t offset,
	const struct ps_record *record)
{
	struct ac_place *place = &runner->places[shard];
	if (place->read + 1 != offset || !process_is_free(runner, place) || runner->stopped) {
		return; /* The record is read from the feed later. */
	}
	ac_committed_begin(&runner->committed, shard, offset, record);
	while (place->standing == AC_PLACE_HERE && ac_committed_next(&runner->committed)) {
		process_take_event(runner, &runner->committed.event);
		ac_process_soon(runner);
	}
	if (place->standing == AC_PLACE_HERE) {
		place->read = offset;
	}
}

void ac_process_runner_committed(struct ac_process_runner *runner, uint32_t shard, uint64_t upto)
{
	struct ac_place *place = &runner->places[shard];
	place->head = upto;
	if (wants_more(runner, place)) {
		ac_process_soon(runner);
	} else if (place->standing == AC_PLACE_HERE && TAILQ_EMPTY(&place->deeds->list) &&
		   !runner->moved && place->read > place->kept + PASSED_MAX) {
		ac_process_moved(runner); /* Else all of it is read again after a restart. */
		ac_process_soon(runner);
	}
}

/* ---- where to begin ---- */
static void learn_partings(
	struct ac_process_runner *runner, const Troupe__Process__Progress *progress)
{
	struct ac_deeds *deeds = &runner->deeds;
	uint32_t shards = runner->options.shard_count;
	if (deeds->parting_count == progress->n_parted) {
		return;
	}
	free(deeds->partings);
	deeds->partings =
		RT_MUST(calloc(progress->n_parted * shards + 1, sizeof(*deeds->partings)));
	deeds->shard_count = shards;
	deeds->parting_count = (uint32_t)progress->n_parted;
	for (size_t i = 0; i < progress->n_parted; i++) {
		const Troupe__Process__Parted *parted = progress->parted[i];
		for (size_t k = 0; k < shards && k < parted->n_offsets; k++) {
			deeds->partings[i * shards + k] = parted->offsets[k];
		}
	}
}

static void process_learnt(struct ac_process_runner *runner, struct ac_errand *errand)
{
	const struct ac_call *call = &errand->call;
	Troupe__Process__Progress *progress = NULL;
	struct rt_bytes payload = call->out.payload;
	runner->asking = runner->stalled = false;
	if (call->out.code == TROUPE__CODE__CODE_OK) {
		progress =
			pr_validate_unpack(&troupe__process__progress__descriptor, NULL, payload);
	}
	if (progress != NULL) {
		learn_partings(runner, progress);
		ac_process_learn_skips(runner, progress);
	}
	/* NOT_FOUND: it has kept no progress yet, and begins with the first event. */
	bool known = progress != NULL || call->out.code == TROUPE__CODE__CODE_NOT_FOUND;
	for (uint32_t i = 0; known && i < runner->options.shard_count; i++) {
		struct ac_place *place = &runner->places[i];
		if (place->standing == AC_PLACE_ASKING) {
			place->standing = AC_PLACE_HERE;
			place->read = place->kept = progress != NULL && i < progress->n_offsets
							    ? progress->offsets[i]
							    : 0;
		}
	}
	runner->ask_ms = known ? 0 : ac_process_now_ms(runner) + ASK_AGAIN_MS;
	runner->hear_ms = ac_process_now_ms(runner) + HEAR_MS;
	ac_process_soon(runner);
}

static void process_learn(struct ac_process_runner *runner)
{
	struct ac_errand *errand = RT_MUST(calloc(1, sizeof(*errand)));
	errand->done = process_learnt;
	runner->asking = true;
	ask_progress(runner, errand, TROUPE__KIND__KIND_QUERY, "Offsets", NULL);
}

/* ---- turns ---- */
static void process_work(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_process_runner *runner = (struct ac_process_runner *)post;
	uint64_t now = rt_thread_now_ms(thread);
	bool ask = false;
	bool poll = false;
	runner->posted = false;
	if (runner->stopped) {
		return;
	}
	for (uint32_t i = 0; i < runner->options.shard_count; i++) {
		ask = ask || runner->places[i].standing == AC_PLACE_ASKING;
		poll = poll || wants_more(runner, &runner->places[i]);
	}
	if (runner->late_ms <= now) {
		ac_process_take_late(runner);
	}
	if (runner->halted > 0 && !ask && runner->hear_ms > now) {
		wake_at(runner, runner->hear_ms);
	}
	ask = ask || ((runner->halted > 0 || runner->stalled) && runner->hear_ms <= now);
	ac_process_send_out(runner);
	if (ask && !runner->asking && runner->ask_ms <= now) {
		process_learn(runner);
	} else if (ask && !runner->asking) {
		wake_at(runner, runner->ask_ms);
	}
	if (poll && runner->poll_ms <= now) {
		poll_feed(runner);
	} else if (poll) {
		wake_at(runner, runner->poll_ms);
	}
	if (runner->moved && !runner->keeping && runner->keep_ms <= now) {
		process_keep(runner);
	} else if (runner->moved && !runner->keeping) {
		wake_at(runner, runner->keep_ms);
	}
	wake_at(runner, runner->late_ms);
}

static void process_beat(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_process_runner *runner = RT_CONTAINER(timer, struct ac_process_runner, beat);
	(void)thread;
	runner->beat_ms = UINT64_MAX;
	ac_process_soon(runner);
}

/* ---- life ---- */
struct ac_process_runner *ac_process_runner_new(
	const struct ac_processes_options *options, const struct troupe_process *process)
{
	struct ac_process_runner *runner = RT_MUST(calloc(1, sizeof(*runner)));
	runner->post.run = process_work;
	runner->options = *options;
	runner->beat_ms = runner->late_ms = UINT64_MAX;
	rt_timer_init(&runner->beat, process_beat);
	ac_committed_init(&runner->committed, process);
	ac_deeds_init(&runner->deeds, process, options->registry, ac_process_order_answered);
	ac_agenda_init(&runner->agenda, options->shard_count);
	runner->places = RT_MUST(calloc(options->shard_count, sizeof(*runner->places)));
	for (uint32_t i = 0; i < options->shard_count; i++) {
		runner->places[i].deeds = &runner->agenda.shards[i];
	}
	return runner;
}

void ac_process_runner_free(struct ac_process_runner *runner)
{
	for (uint32_t i = 0; i < runner->options.shard_count; i++) {
		ac_process_go_on(runner, &runner->places[i]);
		ac_process_drop_all(runner, &runner->places[i]);
	}
	troupe__process__progress__free_unpacked(runner->heard, NULL);
	for (struct ac_order *order = runner->late, *next; order != NULL; order = next) {
		next = order->next_late;
		ac_process_let_go(order->deed);
	}
	struct ac_call *call;
	while ((call = ac_calls_take(&runner->deeds.fresh)) != NULL) {
		ac_process_let_go(((struct ac_order *)call)->deed);
	}
	ac_deeds_done(&runner->deeds);
	ac_committed_done(&runner->committed);
	ac_agenda_done(&runner->agenda);
	free(runner->places);
	free(runner);
}

void ac_process_runner_lead(struct ac_process_runner *runner, uint32_t shard, uint64_t upto)
{
	struct ac_place *place = &runner->places[shard];
	RT_ASSERT(place->standing == AC_PLACE_AWAY && TAILQ_EMPTY(&place->deeds->list));
	place->standing = AC_PLACE_ASKING;
	place->head = upto;
	place->poll = NULL; /* The answer to a poll from before is of no use. */
	ac_process_soon(runner);
}

void ac_process_runner_leave(struct ac_process_runner *runner, uint32_t shard)
{
	ac_process_go_on(runner, &runner->places[shard]);
	runner->places[shard].standing = AC_PLACE_AWAY;
	ac_process_drop_all(runner, &runner->places[shard]);
}

void ac_process_runner_stop(struct ac_process_runner *runner)
{
	runner->stopped = true;
	rt_timer_stop(runner->options.thread, &runner->beat);
}

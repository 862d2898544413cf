/* runs.c - the engine that drives one thread's sagas: its life cycle, call dispatch and loop. */
#include <stdio.h>

#include "actors/call/operations.h"
#include "actors/catalog/features.h"
#include "actors/consumer/runs/runs_core.h"
#include "actors/entity/reply.h"
#include "proto/utf8.h"

#define TICK_MS    25u
#define REQUEST_MS 10000u
#define STEP_MS    20 /* a larger jump of the cluster's clock wakes all runs */
#define RETRY_MS   100u

/* ---- texts and permissions ---- */

struct rt_bytes ac_runs_valid_text(struct rt_bytes value, size_t most)
{
	size_t size = 0;
	for (size_t length; size < value.size; size += length) {
		length = pr_utf8_length(rt_bytes_of(value.data + size, value.size - size));
		if (length == 0 || size + length > most) {
			break;
		}
	}
	return rt_bytes_of(value.data, size);
}

struct rt_bytes ac_runs_text(struct rt_bytes value)
{
	return ac_runs_valid_text(value, AC_RUN_TEXT);
}

void ac_runs_keep_text(char **text, struct rt_bytes value)
{
	ac_runs_keep_string(text, ac_runs_text(value));
}

void ac_runs_keep_string(char **text, struct rt_bytes value)
{
	char *old = *text;
	*text = (char *)(uintptr_t)(value.size > 0 ? (const char *)rt_bytes_dup(value).data
						   : protobuf_c_empty_string);
	if (old != protobuf_c_empty_string) {
		free(old);
	}
}

void ac_runs_keep_bytes(ProtobufCBinaryData *data, struct rt_bytes value)
{
	uint8_t *old = data->data;
	*data = ac_binary(value.size > 0 ? rt_bytes_dup(value) : (struct rt_bytes){0});
	free(old);
}

bool ac_runs_may(struct rt_bytes permissions, enum ac_verb verb, struct rt_bytes entity)
{
	struct rt_bytes type, id;
	bool may = permissions.size == 0;
	ac_pid_split(entity, &type, &id);
	for (size_t at = 0, size; !may && at < permissions.size; at += size + 1) {
		const uint8_t *end = memchr(permissions.data + at, '\n', permissions.size - at);
		struct ac_permission all[AC_VERBS];
		char line[AC_PERMISSION_TEXT];
		size = (end != NULL ? (size_t)(end - permissions.data) : permissions.size) - at;
		snprintf(
			line, sizeof(line), "%.*s", (int)size, (const char *)permissions.data + at);
		for (uint32_t i = ac_permission_expand(line, all); !may && i-- > 0;) {
			may = all[i].verb == verb && ac_pattern_covers(&all[i].parts[0], type) &&
			      ac_pattern_covers(&all[i].parts[1], id) &&
			      (verb != AC_MAY_COMMAND || ac_pattern_is_all(&all[i].parts[2]));
		}
	}
	return may;
}

/* ---- calls that the engine sends ---- */

static void runs_queue_call(void *arg, struct ac_call *call)
{
	struct ac_runs *runs = arg;
	ac_calls_add(&runs->outgoing, call);
	ac_runs_wake(runs);
}

static void runs_submit(struct ac_runs *runs)
{
	struct ac_call *chain = runs->outgoing.first;
	runs->outgoing = (struct ac_calls){0};
	if (chain != NULL) {
		runs->options.submit(runs->options.arg, chain);
	}
}

/* NOLINTNEXTLINE(readability-function-size): a call and its callback */
void ac_runs_request(struct ac_runs *runs, struct ac_request **slot, uint32_t shard,
	const ProtobufCMessage *message, ac_request_done *done, void *owner)
{
	char id[20];
	const bool reads = message->descriptor == &troupe__runs__borrow__descriptor ||
			   message->descriptor == &troupe__runs__remembers__descriptor;
	const struct pr_call in = {
		.kind = reads ? TROUPE__KIND__KIND_QUERY : TROUPE__KIND__KIND_COMMAND,
		.type = rt_bytes_str(AC_RUNS_TYPE),
		.id = rt_bytes_of(id, (size_t)(rt_put_decimal(id, shard) - id)),
		.name = rt_bytes_str(message->descriptor->short_name),
		.payload = pr_pack(message)};
	ac_request_send(&runs->requests, slot, &in, done, owner);
	rt_bytes_free(in.payload);
}

/* ---- the loop ---- */

void ac_runs_wake(struct ac_runs *runs)
{
	if (!runs->is_posted && !runs->is_stopped) {
		runs->is_posted = true;
		runs->post.next = NULL;
		rt_thread_post(runs->options.thread, &runs->post);
	}
}

void ac_run_shard_wake(struct ac_run_shard *shard)
{
	if (shard->is_led && !shard->is_awake) {
		shard->is_awake = true;
		TAILQ_INSERT_TAIL(&shard->runs->awake, shard, in_awake);
		ac_runs_wake(shard->runs);
	}
}

static void runs_advance_due(struct ac_runs *runs)
{
	for (struct ac_run *run; (run = TAILQ_FIRST(&runs->due)) != NULL;) {
		TAILQ_REMOVE(&runs->due, run, in_due);
		run->is_due = false;
		ac_run_advance(run);
	}
}

static void runs_run_shard(struct ac_run_shard *shard)
{
	struct ac_partition *partition;
	TAILQ_FOREACH (partition, &shard->partitions, in_shard) {
		ac_partition_run(partition);
	}
	ac_watches_run(shard);
	ac_asks_run(shard);
	ac_loads_run(shard);
}

/* The timers of runs count monotonic time, so they are set again when the cluster's clock jumps. */
static void runs_check_clock(struct ac_runs *runs)
{
	const uint64_t time_ms = ac_runs_time(runs)->earliest_ms;
	const int64_t lead_ms = (int64_t)time_ms - (int64_t)ac_runs_now_ms(runs);
	struct ac_manager *manager;
	if (time_ms != 0 && llabs(lead_ms - runs->lead_ms) > STEP_MS) {
		runs->lead_ms = lead_ms;
		TAILQ_FOREACH (manager, &runs->managers, in_runs) {
			ac_manager_wake_runs(manager, false);
		}
	}
}

static bool runs_need_tick(const struct ac_runs *runs)
{
	const struct ac_run_shard *shard;
	bool needs = runs->manager_count + runs->ask_count + runs->module_count > 0;
	for (shard = TAILQ_FIRST(&runs->led); !needs && shard != NULL;
		shard = TAILQ_NEXT(shard, in_led)) {
		needs = shard->watches.front.ms != UINT64_MAX || ac_watches_are_busy(shard);
	}
	return needs;
}

static void runs_loop(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_runs *runs = RT_CONTAINER(post, struct ac_runs, post);
	struct ac_manager *manager;
	struct ac_run_shard *shard;
	if (runs->is_stopped) {
		runs->is_posted = false;
		return;
	}
	ac_modules_run(runs);
	TAILQ_FOREACH (manager, &runs->managers, in_runs) {
		ac_manager_run(manager);
	}
	runs_advance_due(runs);
	while ((shard = TAILQ_FIRST(&runs->awake)) != NULL) {
		TAILQ_REMOVE(&runs->awake, shard, in_awake);
		shard->is_awake = false;
		runs_run_shard(shard);
		runs_advance_due(runs);
	}
	runs->is_posted = false;
	TAILQ_FOREACH (manager, &runs->managers, in_runs) {
		ac_run_sessions_serve(manager);
	}
	runs_submit(runs);
	if (!runs->is_ticking && runs_need_tick(runs)) {
		runs->is_ticking = true;
		rt_timer_start(thread, &runs->tick, TICK_MS);
	}
}

static void runs_tick(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_runs *runs = RT_CONTAINER(timer, struct ac_runs, tick);
	struct ac_manager *manager, *next;
	struct ac_run_shard *shard;
	(void)thread;
	runs->is_ticking = false;
	runs_check_clock(runs);
	TAILQ_FOREACH_SAFE (manager, &runs->managers, in_runs, next) {
		ac_manager_tick(manager);
	}
	TAILQ_FOREACH (shard, &runs->led, in_led) {
		ac_asks_wake(shard);
		ac_run_shard_wake(shard);
	}
	ac_runs_wake(runs);
}

/* ---- calls ---- */

static const struct runs_verb {
	void (*serve)(struct ac_run_shard *shard, struct ac_call *call);
	const ProtobufCMessageDescriptor *payload;
	bool (*handle)(struct ac_ask *ask);
} verbs[AC_OPERATIONS] = {[AC_OP_RUNS_SEND] = {ac_run_session_send, NULL, NULL},
	[AC_OP_RUNS_POLL] = {ac_run_session_poll, NULL, NULL},
	[AC_OP_RUNS_BORROW] = {ac_lender_borrow, NULL, NULL},
	[AC_OP_RUNS_WATCH] = {NULL, &troupe__runs__watch__descriptor, ac_watches_store},
	[AC_OP_RUNS_WAKE] = {NULL, &troupe__runs__wake__descriptor, ac_wait_wake},
	[AC_OP_RUNS_REMEMBERS] = {NULL, &troupe__runs__remembers__descriptor, ac_ask_remembers},
	[AC_OP_RUNS_OPEN] = {NULL, &troupe__runs__open__descriptor, ac_run_session_open},
	[AC_OP_RUNS_WAIT] = {NULL, &troupe__runs__ask__descriptor, ac_ask_wait},
	[AC_OP_RUNS_RESULT] = {NULL, &troupe__runs__ask__descriptor, ac_ask_result},
	[AC_OP_RUNS_LIST] = {NULL, &troupe__runs__ask__descriptor, ac_ask_list},
	[AC_OP_RUNS_STATUS] = {NULL, &troupe__runs__ask__descriptor, ac_ask_status},
	[AC_OP_RUNS_START] = {NULL, &troupe__runs__ask__descriptor, ac_ask_start},
	[AC_OP_RUNS_CANCEL] = {NULL, &troupe__runs__ask__descriptor, ac_ask_change},
	[AC_OP_RUNS_SKIP] = {NULL, &troupe__runs__ask__descriptor, ac_ask_change},
	[AC_OP_RUNS_CONTINUE] = {NULL, &troupe__runs__ask__descriptor, ac_ask_change}};

/* Returns false if the call has failed, in which case the caller must send its response. */
static bool runs_dispatch(struct ac_run_shard *shard, struct ac_call *call)
{
	const struct runs_verb *verb = &verbs[call->operation];
	if (verb->serve != NULL) {
		verb->serve(shard, call);
		return true;
	}
	void *message = ac_payload_unpack(call, verb->payload);
	if (message != NULL) {
		runs_check_clock(shard->runs);
		ac_ask_add(shard, call, message, verb->handle);
	}
	return message != NULL;
}

void ac_runs_call(struct ac_runs *runs, struct ac_shard *shard, struct ac_call *call)
{
	call->out.shard = shard->index;
	if (shard->index >= runs->options.shard_count) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			AC_RUNS_TYPE ": the id must be a shard from 0 to %u",
			runs->options.shard_count - 1);
	} else if (runs->is_stopped) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, RETRY_MS,
			"the node is shutting down");
	} else if (runs_dispatch(runs->shards[shard->index], call)) {
		return;
	}
	ac_answer(shard->host, call);
}

/* ---- shards ---- */

void ac_runs_record(
	struct ac_runs *runs, uint32_t shard, uint64_t offset, const struct ps_record *record)
{
	struct ac_run_shard *own = runs->shards[shard];
	struct ac_partition *partition;
	if (own != NULL && own->is_led) {
		TAILQ_FOREACH (partition, &own->partitions, in_shard) {
			ac_partition_record(partition, offset, record);
		}
		ac_watches_record(own, offset, record);
	}
}

void ac_runs_committed(struct ac_runs *runs, uint32_t shard)
{
	struct ac_run_shard *own = runs->shards[shard];
	const struct ac_partition *partition;
	if (own == NULL || !own->is_led) {
		return;
	}
	bool has_work = !TAILQ_EMPTY(&own->asks) || own->load != NULL;
	TAILQ_FOREACH (partition, &own->partitions, in_shard) {
		has_work = has_work || !TAILQ_EMPTY(&partition->committing) ||
			   partition->read < own->shard->committed;
	}
	if (has_work) {
		ac_run_shard_wake(own);
	}
}

static void runs_shards_changed(struct ac_runs *runs)
{
	struct ac_manager *manager;
	struct ac_run_session *session;
	struct ac_run_shard *shard;
	runs->led_count = 0;
	TAILQ_FOREACH (shard, &runs->led, in_led) {
		shard->rank = runs->led_count++;
	}
	TAILQ_FOREACH (manager, &runs->managers, in_runs) {
		TAILQ_FOREACH (session, &manager->sessions, in_manager) {
			session->has_new_shards = true;
		}
	}
	ac_runs_wake(runs);
}

void ac_runs_lead(struct ac_runs *runs, struct ac_shard *shard, const struct ac_runs_port *port)
{
	struct ac_run_shard *own = runs->shards[shard->index];
	struct ac_manager *manager;
	if (runs->is_stopped) {
		return;
	}
	if (own == NULL) {
		own = runs->shards[shard->index] = RT_MUST(calloc(1, sizeof(*own)));
		own->runs = runs;
		own->shard = shard;
		own->index = shard->index;
		TAILQ_INIT(&own->partitions);
		TAILQ_INIT(&own->asks);
		TAILQ_INIT(&own->loading_asks);
		TAILQ_INIT(&own->due_asks);
	}
	RT_ASSERT(!own->is_led);
	runs->host = shard->host;
	runs->port = port;
	own->is_led = true;
	own->led_ms = ac_runs_now_ms(runs);
	own->freed = shard->timers_offset;
	own->watches = (struct ac_watches){.front = AC_QUEUE_END, .written = shard->timers_offset};
	TAILQ_INSERT_TAIL(&runs->led, own, in_led);
	TAILQ_FOREACH (manager, &runs->managers, in_runs) {
		ac_partition_new(manager, own);
		ac_manager_refresh(manager);
	}
	runs_shards_changed(runs);
	ac_run_shard_wake(own);
}

void ac_runs_leave(struct ac_runs *runs, struct ac_shard *shard)
{
	struct ac_run_shard *own =
		shard->index < runs->options.shard_count ? runs->shards[shard->index] : NULL;
	if (own == NULL || !own->is_led) {
		return;
	}
	own->is_led = false;
	ac_asks_leave(own);
	while (!TAILQ_EMPTY(&own->partitions)) {
		ac_partition_free(TAILQ_FIRST(&own->partitions));
	}
	ac_watches_leave(own);
	ac_lenders_leave(own);
	ac_loads_leave(own);
	if (own->is_awake) {
		own->is_awake = false;
		TAILQ_REMOVE(&runs->awake, own, in_awake);
	}
	TAILQ_REMOVE(&runs->led, own, in_led);
	runs_shards_changed(runs);
}

/* ---- life cycle ---- */

struct ac_runs *ac_runs_new(const struct ac_runs_options *options)
{
	struct ac_runs *runs = RT_MUST(calloc(1, sizeof(*runs)));
	runs->options = *options;
	rt_random_seed(&runs->random, options->seed);
	runs->id = rt_random_next(&runs->random) >> 11 | 1;
	runs->post.run = runs_loop;
	rt_timer_init(&runs->tick, runs_tick);
	runs->requests = (struct ac_request_port){.thread = options->thread,
		.submit = runs_queue_call,
		.arg = runs,
		.timeout_ms = REQUEST_MS};
	runs->shards = RT_MUST(calloc(options->shard_count, sizeof(*runs->shards)));
	TAILQ_INIT(&runs->led);
	TAILQ_INIT(&runs->awake);
	TAILQ_INIT(&runs->managers);
	TAILQ_INIT(&runs->due);
	ac_codec_init(&runs->codec, options->registry);
	rt_arena_init(&runs->arena, 64 * 1024, 0);
	ac_modules_init(runs);
	return runs;
}

void ac_runs_stop(struct ac_runs *runs)
{
	if (runs->is_stopped) {
		return;
	}
	runs->is_stopped = true;
	for (struct ac_run_shard *shard; (shard = TAILQ_FIRST(&runs->led)) != NULL;) {
		struct ac_partition *partition;
		TAILQ_FOREACH (partition, &shard->partitions, in_shard) {
			(void)ac_partition_flush(partition);
		}
		ac_runs_leave(runs, shard->shard);
	}
	while (!TAILQ_EMPTY(&runs->managers)) {
		ac_manager_free(TAILQ_FIRST(&runs->managers));
	}
	for (uint32_t i = 0; i < runs->module_count; i++) {
		ac_request_cancel(&runs->modules[i].request);
	}
	ac_permits_stop(runs);
	rt_timer_stop(runs->options.thread, &runs->tick);
	for (struct ac_call *call; (call = ac_calls_take(&runs->outgoing)) != NULL;) {
		call->out.code = TROUPE__CODE__CODE_UNAVAILABLE;
		call->done(call);
	}
}

void ac_runs_free(struct ac_runs *runs)
{
	if (runs == NULL) {
		return;
	}
	RT_ASSERT(TAILQ_EMPTY(&runs->led) && TAILQ_EMPTY(&runs->managers));
	for (uint32_t i = 0; i < runs->options.shard_count; i++) {
		free(runs->shards[i]);
	}
	struct ac_table *const tables[] = {&runs->by_offset, &runs->by_ticket, &runs->entities,
		&runs->asks, &runs->permits, &runs->lenders};
	for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++) {
		ac_table_done(tables[i]);
	}
	ac_modules_done(runs);
	pr_buffer_clear(&runs->record);
	pr_buffer_clear(&runs->scratch);
	ac_codec_done(&runs->codec);
	rt_arena_done(&runs->arena);
	free(runs->shards);
	free(runs);
}

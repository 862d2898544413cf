/* state_checks.c - queues sampled entities, compares each one's state in the worker with a replay
 * of its events, and invalidates a release's snapshots if they are wrong. */
#include "actors/checks/state_checks.h"

#include <inttypes.h>
#include <stdio.h>

#include "actors/catalog/releases.h"
#include "actors/consumer/feed/request.h"
#include "actors/entity/proxy.h"
#include "proto/json_load.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define QUEUED_MAX   64u /* most queued samples for one release */
/* The delay before a check, so that the worker first loads the entities that have calls. */
#define DELAY_MS     3000u
/* The pause before the next queued check, as a multiple of the last check's duration. */
#define PAUSE_FACTOR 3u
/* At first, every snapshot that a release's workers load is checked. Once the workers have used up
 * their budget for that, the release's samples are at least this far apart. */
#define EVERY_MS     10000u
/* The interval EVERY_MS is extended by this multiple of the last check's duration. */
#define REST_FACTOR  20u
#define REST_MAX_MS  600000u
#define CALL_MS      60000u
/* first backoff before a thread invalidates a release's snapshots again; it doubles */
#define RETIRE_MS    10000u
#define TEXT_BYTES   400u

enum check_stage {
	CHECK_HELD,   /* reads the state that the worker has in memory */
	CHECK_STORED, /* the state that results from the stored snapshot plus the later events */
	CHECK_REPLAY,
	CHECK_SECOND_REPLAY
};

struct sample {
	STAILQ_ENTRY(sample) place;
	/* the worker that held the entity's state; the entity may be sampled again for another
	 * worker */
	uint64_t worker;
	char id[PR_ID_MAX + 1];
};

/* The samples of one release. Separate queues keep one type from starving the others. */
struct sample_queue {
	TAILQ_ENTRY(sample_queue) place;
	const struct ac_type *type;
	STAILQ_HEAD(, sample) samples;
	uint32_t count;
	/* After a failed check: the value that the release's count of snapshot invalidations
	 * (ac_release_retirements) must reach. */
	uint32_t retired_to;
	uint64_t sample_at_ms, retire_at_ms, retire_every_ms;
};

struct ac_state_checks {
	struct ac_host *host;
	struct ac_request_port port;
	ac_retire_snapshots *retire;
	struct rt_timer timer;
	/* Served round robin. The check in flight is for the first sample of the first queue. */
	TAILQ_HEAD(, sample_queue) queues;
	uint32_t count; /* number of samples in all queues */
	uint64_t began_ms;

	struct ac_request *request;
	enum check_stage stage;
	/* How often the type's snapshots had been invalidated when the check began
	 * (ac_release_retirements). */
	uint32_t retirements;
	/* True if the first round of reads differed. An erasure or a deletion between two reads can
	 * cause that, so the reads are repeated. */
	bool has_differed;
	uint64_t seq;
	json_t *held, *stored, *replayed;
};

static void checks_answered(void *owner, const struct ac_call *call);

static uint64_t checks_now_ms(const struct ac_state_checks *checks)
{
	return rt_thread_now_ms(checks->port.thread);
}

static const struct ac_type *checks_type(const struct ac_state_checks *checks)
{
	return TAILQ_FIRST(&checks->queues)->type;
}

static const struct sample *checks_current(const struct ac_state_checks *checks)
{
	return STAILQ_FIRST(&TAILQ_FIRST(&checks->queues)->samples);
}

static void checks_read(struct ac_state_checks *checks, enum check_stage stage)
{
	Troupe__ReadState read = TROUPE__READ_STATE__INIT;
	uint8_t packed[32];
	read.at_seq = stage == CHECK_HELD ? 0 : checks->seq;
	read.from_seq = stage >= CHECK_REPLAY;
	checks->stage = stage;
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_STATE,
		.type = rt_bytes_str(ac_type_aggregate(checks_type(checks))->name),
		.id = rt_bytes_str(checks_current(checks)->id),
		.payload = rt_bytes_of(packed, troupe__read_state__pack(&read, packed)),
		.by = rt_bytes_str(stage == CHECK_HELD ? AC_HELD_STATE_BY : ""),
		.trace.maker = PR_TRACE_NODE};
	ac_request_send(&checks->port, &checks->request, &in, checks_answered, checks);
}

static void checks_forget_states(struct ac_state_checks *checks)
{
	json_decref(checks->held);
	json_decref(checks->stored);
	json_decref(checks->replayed);
	checks->held = checks->stored = checks->replayed = NULL;
}

/* Frees the queue's oldest samples until `keep` are left. */
static void checks_shorten(
	struct ac_state_checks *checks, struct sample_queue *queue, uint32_t keep)
{
	for (; queue->count > keep; queue->count--, checks->count--) {
		struct sample *sample = STAILQ_FIRST(&queue->samples);
		STAILQ_REMOVE_HEAD(&queue->samples, place);
		free(sample);
	}
}

static void checks_rotate(struct ac_state_checks *checks)
{
	struct sample_queue *queue = TAILQ_FIRST(&checks->queues);
	TAILQ_REMOVE(&checks->queues, queue, place);
	TAILQ_INSERT_TAIL(&checks->queues, queue, place);
}

/* Ends the check of one sampled state, and schedules the next check. If this check has reported a
 * difference from the replay, drops the release's other samples, which would only repeat the
 * alert. */
static void checks_end(struct ac_state_checks *checks, bool has_reported)
{
	struct sample_queue *queue = TAILQ_FIRST(&checks->queues);
	const uint64_t took_ms = checks_now_ms(checks) - checks->began_ms;
	const uint64_t rest_ms = REST_FACTOR * took_ms, pause_ms = PAUSE_FACTOR * took_ms;
	checks_forget_states(checks);
	checks_shorten(checks, queue, has_reported ? 0 : queue->count - 1);
	checks_rotate(checks);
	queue->sample_at_ms =
		checks_now_ms(checks) + EVERY_MS + (rest_ms < REST_MAX_MS ? rest_ms : REST_MAX_MS);
	if (checks->count > 0) {
		rt_timer_start(checks->port.thread, &checks->timer,
			pause_ms < DELAY_MS ? pause_ms : DELAY_MS);
	}
}

/* Returns false if the reads are not comparable: the snapshots were retired meanwhile, or workers
 * of several releases serve the type, so that the reads may have run different code. */
static bool checks_are_meaningful(const struct ac_state_checks *checks)
{
	const struct ac_type *type = checks_type(checks);
	return ac_release_retirements(type) == checks->retirements &&
	       ac_sessions_run_only(
		       checks->host->proxies.sessions, type, checks_current(checks)->worker);
}

/* Asks for the type's snapshots to be retired (no longer used), if that is still pending. A backoff
 * or a meta group without a leader may have delayed the request. The backoff grows only if workers
 * of one release keep writing snapshots that disagree with replays. */
static void checks_retire(struct ac_state_checks *checks, struct sample_queue *queue)
{
	const uint64_t now_ms = checks_now_ms(checks);
	if (now_ms >= queue->retire_at_ms &&
		ac_release_retirements(queue->type) < queue->retired_to) {
		const bool is_soon = now_ms < queue->retire_at_ms + 2 * queue->retire_every_ms;
		queue->retire_every_ms = is_soon ? 2 * queue->retire_every_ms : RETIRE_MS;
		queue->retire_at_ms = now_ms + queue->retire_every_ms;
		checks->retire(checks->port.arg, queue->type, queue->retired_to);
	}
}

static void checks_begin(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_state_checks *checks = RT_CONTAINER(timer, struct ac_state_checks, timer);
	struct sample_queue *queue;
	(void)thread;
	TAILQ_FOREACH (queue, &checks->queues, place) {
		checks_retire(checks, queue);
	}
	while (TAILQ_FIRST(&checks->queues)->count == 0) {
		checks_rotate(checks);
	}
	checks->began_ms = checks_now_ms(checks);
	checks->retirements = ac_release_retirements(checks_type(checks));
	checks->has_differed = false;
	if (checks_are_meaningful(checks)) {
		checks_read(checks, CHECK_HELD);
	} else {
		checks_end(checks, false);
	}
}

/* ---- reporting a difference ---- */

/* Returns the first top-level key whose value differs between the two JSON objects, or "". Nested
 * keys are never returned, because they may be user data. */
static const char *checks_find_field(json_t *one, json_t *other)
{
	json_t *const sides[] = {one, other};
	const char *key;
	json_t *value;
	for (size_t i = 0; i < 2; i++) {
		json_object_foreach(sides[i], key, value)
		{
			if (!json_equal(value, json_object_get(sides[1 - i], key))) {
				return key;
			}
		}
	}
	return "";
}

/* Logs a difference, records it in the status, and ends the check. */
static void checks_report(struct ac_state_checks *checks, const char *what, const char *fault)
{
	const struct ac_type *type = checks_type(checks);
	char why[TEXT_BYTES];
	snprintf(why, sizeof(why), "%.72s of %s/%.100s after event %" PRIu64 " %s", what,
		ac_type_aggregate(type)->name, checks_current(checks)->id, checks->seq, fault);
	rt_log(RT_LOG_WARN, "workers", "%s", why);
	ac_sessions_note_difference(checks->host->proxies.sessions, type, why);
	checks_end(checks, true);
}

static void checks_conclude(struct ac_state_checks *checks, json_t *second)
{
	const bool is_repeatable = json_equal(checks->replayed, second);
	json_t *wrong = json_equal(checks->held, second) ? checks->stored : checks->held;
	char field[72];
	snprintf(field, sizeof(field), "field %.64s",
		checks_find_field(checks->replayed, is_repeatable ? wrong : second));
	if (is_repeatable) {
		struct sample_queue *queue = TAILQ_FIRST(&checks->queues);
		queue->retired_to = checks->retirements + 1;
		checks_retire(checks, queue);
	}
	checks_report(checks, field,
		is_repeatable
			? "differs from a replay: evolve computes something else than when the "
			  "state was built"
			: "differs between two replays: evolve reads a clock or draws random "
			  "numbers, or the workers differ");
}

static void checks_take_state(struct ac_state_checks *checks, json_t *state, uint64_t seq)
{
	if (checks->stage == CHECK_HELD) {
		checks->held = json_incref(state);
		checks->seq = seq;
		checks_read(checks, CHECK_STORED);
	} else if (checks->stage == CHECK_STORED) {
		checks->stored = json_incref(state);
		checks_read(checks, CHECK_REPLAY);
	} else if (checks->stage == CHECK_SECOND_REPLAY) {
		checks_conclude(checks, state);
	} else if (json_equal(state, checks->held) && json_equal(state, checks->stored)) {
		checks_end(checks, false);
	} else if (checks->has_differed) {
		checks->replayed = json_incref(state);
		checks_read(checks, CHECK_SECOND_REPLAY);
	} else {
		checks->has_differed = true;
		checks_forget_states(checks);
		checks_read(checks, CHECK_HELD);
	}
}

static void checks_answered(void *owner, const struct ac_call *call)
{
	struct ac_state_checks *checks = owner;
	struct rt_errinfo info = {0};
	json_t *answer = NULL;
	/* If replaying the history fails, report that but keep the snapshots: the entity can be
	 * loaded only from them. */
	if (call->out.code == TROUPE__CODE__CODE_QUARANTINED && checks->stage != CHECK_HELD &&
		checks_are_meaningful(checks)) {
		checks_report(checks, "the state",
			"cannot be replayed: evolve fails on one of its events");
	} else if (call->out.code != TROUPE__CODE__CODE_OK || !checks_are_meaningful(checks) ||
		   pr_json_load_wide(call->out.payload, &answer, &info) != RT_OK) {
		checks_end(checks, false);
	} else {
		checks_take_state(checks, json_object_get(answer, "state"), call->out.seq);
	}
	json_decref(answer);
}

/* ---- samples ---- */

static struct sample_queue *checks_queue_of(
	struct ac_state_checks *checks, const struct ac_type *type)
{
	struct sample_queue *queue;
	TAILQ_FOREACH (queue, &checks->queues, place) {
		if (queue->type == type) {
			return queue;
		}
	}
	queue = RT_MUST(calloc(1, sizeof(*queue)));
	queue->type = type;
	STAILQ_INIT(&queue->samples);
	TAILQ_INSERT_TAIL(&checks->queues, queue, place);
	return queue;
}

static bool checks_has_queued(const struct sample_queue *queue, uint64_t worker, struct rt_bytes id)
{
	const struct sample *sample;
	STAILQ_FOREACH (sample, &queue->samples, place) {
		if (sample->worker == worker && rt_bytes_is(id, sample->id)) {
			return true;
		}
	}
	return false;
}

/* Queues an entity's state for a check if one is due. A state that is passed over now is offered
 * again after the entity's next turn. */
static void checks_sample(void *arg, struct ac_proxy *proxy, const struct ac_call *read)
{
	struct ac_state_checks *checks = arg;
	const struct ac_assignment *assignment = &proxy->assignment;
	const uint64_t now_ms = checks_now_ms(checks);
	/* Ignore a read whose state was not loaded from a snapshot. Also ignore the reads that the
	 * node itself makes, because these state checks send them. */
	if (read != NULL && (!proxy->had_snapshot || read->in.trace.maker == PR_TRACE_NODE)) {
		return;
	}
	/* Each release has its own time for its next sample. With a shared time, the type that is
	 * always called first would get all samples. */
	struct sample_queue *queue = checks_queue_of(checks, assignment->type);
	const bool is_due = queue->count == 0 && now_ms >= queue->sample_at_ms;
	const bool is_wanted = !proxy->is_sampled &&
			       ac_assignment_wants_sample(assignment, proxy->had_snapshot, now_ms);
	if (!is_due && !is_wanted) {
		return;
	}
	const uint64_t worker = ac_assignment_worker(assignment);
	struct rt_bytes type, id;
	if (read != NULL) {
		id = read->in.id;
	} else {
		ac_pid_split(ac_entity_pid(proxy->entity), &type, &id);
	}
	if (queue->count == QUEUED_MAX || (read != NULL && checks_has_queued(queue, worker, id))) {
		return;
	}
	if (is_wanted &&
		ac_assignment_pay_sample(assignment, proxy->had_snapshot, proxy->seq, now_ms)) {
		proxy->is_sampled = true;
	} else if (!is_due) {
		return;
	}
	struct sample *sample = RT_MUST(calloc(1, sizeof(*sample)));
	sample->worker = worker;
	snprintf(sample->id, sizeof(sample->id), "%.*s", RT_BYTES_ARG(id));
	STAILQ_INSERT_TAIL(&queue->samples, sample, place);
	queue->count++;
	if (++checks->count == 1) {
		rt_timer_start(checks->port.thread, &checks->timer, DELAY_MS);
	}
}

struct ac_state_checks *ac_state_checks_new(struct ac_host *host,
	void (*submit)(void *arg, struct ac_call *chain), ac_retire_snapshots *retire, void *arg)
{
	struct ac_state_checks *checks = RT_MUST(calloc(1, sizeof(*checks)));
	checks->host = host;
	checks->retire = retire;
	checks->port = (struct ac_request_port){host->thread, submit, arg, CALL_MS, false};
	TAILQ_INIT(&checks->queues);
	rt_timer_init(&checks->timer, checks_begin);
	host->proxies.sample = checks_sample;
	host->proxies.sample_arg = checks;
	return checks;
}

void ac_state_checks_stop(struct ac_state_checks *checks)
{
	checks->host->proxies.sample = NULL;
	rt_timer_stop(checks->port.thread, &checks->timer);
	ac_request_cancel(&checks->request);
	checks_forget_states(checks);
}

void ac_state_checks_free(struct ac_state_checks *checks)
{
	struct sample_queue *next = checks != NULL ? TAILQ_FIRST(&checks->queues) : NULL;
	while (next != NULL) {
		struct sample_queue *queue = next;
		next = TAILQ_NEXT(queue, place);
		checks_shorten(checks, queue, 0);
		free(queue);
	}
	free(checks);
}

/* state_checks.c - queues samples, reads their states, and retires snapshots. */
#include "actors/checks/state_checks.h"

#include <inttypes.h>
#include <stdio.h>

#include "actors/contract/releases.h"
#include "actors/entity/proxy.h"
#include "actors/process/request.h"
#include "proto/json_load.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define SAMPLES_MAX 16u
#define DELAY_MS    3000u /* from a sample to its check, so that a worker first loads what is called */
#define EVERY_MS    10000u /* between the later samples */
#define REST_FACTOR 20u    /* times the duration of a check, before the next */
#define REST_MAX_MS 600000u
#define CALL_MS     60000u
#define RETIRE_MS   10000u /* before a thread retires the same release again. It doubles */
#define TEXT_BYTES  400u

enum check_stage {
	CHECK_STATE,
	CHECK_REPLAY,
	CHECK_SECOND_REPLAY
};

struct ac_state_checks {
	struct ac_host *host;
	struct ac_request_port port;
	ac_retire_snapshots *retire;
	struct rt_timer timer;
	struct sample {
		const struct ac_type *type;
		uint64_t worker; /* Its successor takes samples of its own. */
		char id[PR_ID_MAX + 1];
	} samples[SAMPLES_MAX]; /* the first one is being checked */
	uint32_t count;
	uint64_t sample_at_ms, began_ms, retire_at_ms, retire_every_ms;
	const struct ac_type *retired; /* most recently */
	uint32_t retired_to;           /* the number of its retirements that was asked for */

	struct ac_request *request;
	enum check_stage stage;
	uint32_t retirements; /* of the release, when the check began */
	/* The first pair has differed. An erasure or a deletion between two reads can cause that. */
	bool has_differed;
	uint64_t seq;
	json_t *state, *replayed;
};

static void checks_answered(void *owner, const struct ac_call *call);

static uint64_t checks_now_ms(const struct ac_state_checks *checks)
{
	return rt_thread_now_ms(checks->port.thread);
}

static void checks_read(struct ac_state_checks *checks, enum check_stage stage)
{
	const struct sample *sample = &checks->samples[0];
	Troupe__ReadState read = TROUPE__READ_STATE__INIT;
	uint8_t packed[32];
	read.at_seq = stage == CHECK_STATE ? 0 : checks->seq;
	read.from_seq = stage != CHECK_STATE;
	checks->stage = stage;
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_STATE,
		.type = rt_bytes_str(ac_type_aggregate(sample->type)->name),
		.id = rt_bytes_str(sample->id),
		.payload = rt_bytes_of(packed, troupe__read_state__pack(&read, packed)),
		.trace.maker = PR_TRACE_NODE};
	ac_request_send(&checks->port, &checks->request, &in, checks_answered, checks);
}

static void checks_forget_states(struct ac_state_checks *checks)
{
	json_decref(checks->state);
	json_decref(checks->replayed);
	checks->state = checks->replayed = NULL;
}

static void checks_end(struct ac_state_checks *checks)
{
	const uint64_t rest_ms = REST_FACTOR * (checks_now_ms(checks) - checks->began_ms);
	checks_forget_states(checks);
	memmove(checks->samples, checks->samples + 1, --checks->count * sizeof(checks->samples[0]));
	checks->sample_at_ms =
		checks_now_ms(checks) + EVERY_MS + (rest_ms < REST_MAX_MS ? rest_ms : REST_MAX_MS);
	if (checks->count > 0) {
		rt_timer_start(checks->port.thread, &checks->timer, 0);
	}
}

/* While workers of several releases serve the type, the two reads may have gone to different code. */
static bool checks_are_meaningful(const struct ac_state_checks *checks)
{
	const struct ac_type *type = checks->samples[0].type;
	return ac_release_retirements(type) == checks->retirements &&
	       ac_sessions_run_only(
		       checks->host->proxies.sessions, type, checks->samples[0].worker);
}

static void checks_begin(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_state_checks *checks = RT_CONTAINER(timer, struct ac_state_checks, timer);
	(void)thread;
	checks->began_ms = checks_now_ms(checks);
	/* The meta group may have had no leader. */
	if (checks->retired != NULL && checks->began_ms >= checks->retire_at_ms &&
		ac_release_retirements(checks->retired) < checks->retired_to) {
		checks->retire_at_ms = checks->began_ms + checks->retire_every_ms;
		checks->retire_every_ms *= 2;
		checks->retire(checks->port.arg, checks->retired, checks->retired_to);
	}
	checks->retirements = ac_release_retirements(checks->samples[0].type);
	checks->has_differed = false;
	if (checks_are_meaningful(checks)) {
		checks_read(checks, CHECK_STATE);
	} else {
		checks_end(checks);
	}
}

/* ---- a difference ---- */

/* Deeper keys may be users' data. */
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

/* The rest is long only if workers of one release keep writing snapshots that disagree. */
static void checks_retire(struct ac_state_checks *checks)
{
	const uint64_t now_ms = checks_now_ms(checks);
	const struct ac_type *type = checks->samples[0].type;
	if (type != checks->retired || now_ms >= checks->retire_at_ms) {
		const bool is_soon = type == checks->retired &&
				     now_ms < checks->retire_at_ms + 2 * checks->retire_every_ms;
		checks->retire_every_ms = is_soon ? 2 * checks->retire_every_ms : RETIRE_MS;
		checks->retire_at_ms = now_ms + checks->retire_every_ms;
		checks->retired = type;
		checks->retired_to = checks->retirements + 1;
		checks->retire(checks->port.arg, type, checks->retired_to);
	}
}

static void checks_report(struct ac_state_checks *checks, const char *what, const char *fault)
{
	const struct sample *sample = &checks->samples[0];
	char why[TEXT_BYTES];
	snprintf(why, sizeof(why), "%.72s of %s/%.100s after event %" PRIu64 " %s", what,
		ac_type_aggregate(sample->type)->name, sample->id, checks->seq, fault);
	rt_log(RT_LOG_WARN, "workers", "%s", why);
	ac_sessions_note_difference(checks->host->proxies.sessions, sample->type, why);
}

static void checks_conclude(struct ac_state_checks *checks, json_t *second)
{
	const bool is_repeatable = json_equal(checks->replayed, second);
	char field[72];
	snprintf(field, sizeof(field), "field %.64s",
		checks_find_field(checks->replayed, is_repeatable ? checks->state : second));
	checks_report(checks, field,
		is_repeatable
			? "differs from a replay: evolve computes something else than when the "
			  "state was built"
			: "differs between two replays: evolve reads a clock or draws random "
			  "numbers, or the workers differ");
	if (is_repeatable) {
		checks_retire(checks);
	}
	checks_end(checks);
}

static void checks_take_state(struct ac_state_checks *checks, json_t *state, uint64_t seq)
{
	if (checks->stage == CHECK_STATE) {
		checks->state = json_incref(state);
		checks->seq = seq;
		checks_read(checks, CHECK_REPLAY);
	} else if (checks->stage == CHECK_SECOND_REPLAY) {
		checks_conclude(checks, state);
	} else if (json_equal(state, checks->state)) {
		checks_end(checks);
	} else if (checks->has_differed) {
		checks->replayed = json_incref(state);
		checks_read(checks, CHECK_SECOND_REPLAY);
	} else {
		checks->has_differed = true;
		checks_forget_states(checks);
		checks_read(checks, CHECK_STATE);
	}
}

static void checks_answered(void *owner, const struct ac_call *call)
{
	struct ac_state_checks *checks = owner;
	struct rt_errinfo info = {0};
	json_t *answer = NULL;
	/* Its snapshots stay, since nothing else lets it serve. */
	if (call->out.code == TROUPE__CODE__CODE_QUARANTINED && checks->stage != CHECK_STATE &&
		checks_are_meaningful(checks)) {
		checks_report(checks, "the state",
			"cannot be replayed: evolve fails on one of its events");
	}
	if (call->out.code != TROUPE__CODE__CODE_OK || !checks_are_meaningful(checks) ||
		pr_json_load(call->out.payload, &answer, &info) != RT_OK) {
		checks_end(checks);
	} else {
		checks_take_state(checks, json_object_get(answer, "state"), call->out.seq);
	}
	json_decref(answer);
}

/* ---- samples ---- */

static void checks_sample(void *arg, const struct ac_proxy *proxy, bool has_loaded)
{
	struct ac_state_checks *checks = arg;
	const struct ac_assignment *assignment = &proxy->assignment;
	struct rt_bytes type, id;
	const bool is_due = checks->count == 0 && checks_now_ms(checks) >= checks->sample_at_ms;
	if (checks->count == SAMPLES_MAX ||
		!((has_loaded && ac_assignment_is_sample(assignment, proxy->had_snapshot)) ||
			is_due)) {
		return;
	}
	struct sample *sample = &checks->samples[checks->count++];
	ac_pid_split(ac_entity_pid(proxy->entity), &type, &id);
	sample->type = assignment->type;
	sample->worker = ac_assignment_worker(assignment);
	snprintf(sample->id, sizeof(sample->id), "%.*s", RT_BYTES_ARG(id));
	if (checks->count == 1) {
		rt_timer_start(checks->port.thread, &checks->timer, DELAY_MS);
	}
}

struct ac_state_checks *ac_state_checks_new(struct ac_host *host,
	void (*submit)(void *arg, struct ac_call *chain), ac_retire_snapshots *retire, void *arg)
{
	struct ac_state_checks *checks = RT_MUST(calloc(1, sizeof(*checks)));
	checks->host = host;
	checks->retire = retire;
	checks->port = (struct ac_request_port){host->thread, submit, arg, CALL_MS};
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
	free(checks);
}

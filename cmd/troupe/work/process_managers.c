/* process_managers.c - the child process that runs process managers. Each process manager has a
 * thread for its session with "$consumers". The modules' code runs on one shared thread. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "actors/module/module_code.h"
#include "actors/system/consumer_table.h"
#include "cmd/troupe/options.h"
#include "cmd/troupe/work/deliveries.h"
#include "cmd/troupe/work/hello.h"
#include "cmd/troupe/work/work.h"
#include "proto/pack.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define PAUSE_MS   100u
/* Duration of a long poll. It is under 1 s, because the client gives up on a node that is silent
 * for that long. */
#define POLL_MS    500u
#define CALL_MS    3000u
#define DRAIN_MS   3000u
#define LEAVE_MS   500u
/* interval between checks of whether a node has accepted the aggregates (tr_shared.welcomed) */
#define WELCOME_MS 5u

struct consumer {
	struct tr_deliveries deliveries;
	/* A separate client, because a long poll would delay the calls that are batched with it. */
	struct troupe_client *polls;
	uint64_t *last_session;      /* points into tr_shared.sessions */
	_Atomic uint64_t *polled_ms; /* points into tr_shared.polled_ms */
	uv_thread_t thread;
	char code[17];
	uint64_t likeness;
	char said[RT_ERRINFO_TEXT]; /* the last failure that was logged */
};

/* Global, because signal handlers take no context argument. */
static struct {
	const struct tr_work *work;
	/* the call of a react or outcome function that began last; blamed for a crash */
	struct ac_process_step step;
	_Atomic bool draining;
} managers;

static const char *managers_forbid(const struct ac_process_step *step)
{
	const struct tr_shared *shared = managers.work->shared;
	for (uint64_t i = 0; i < shared->blame_count && i < TR_BLAMES_MAX; i++) {
		if (memcmp(&shared->blames[i].step, step, sizeof(*step)) == 0) {
			return shared->blames[i].text;
		}
	}
	managers.step = *step;
	tr_fault_reset_timer();
	return NULL;
}

static void managers_failed(void)
{
	struct tr_shared *shared = managers.work->shared;
	struct tr_blame *blame = &shared->blames[shared->blame_count % TR_BLAMES_MAX];
	blame->step = managers.step;
	snprintf(blame->text, sizeof(blame->text), "%s", tr_fault_text());
	shared->blame_count++;
	tr_fault_end();
}

static void managers_watch(struct rt_thread *thread, struct rt_post *post)
{
	(void)thread;
	(void)post;
	tr_fault_watch(managers.work->turn_timeout_ms, managers_failed);
}

static struct troupe_client *managers_connect(const struct tr_addresses *addresses)
{
	char urls[TR_GIVEN_MAX * PR_URL_MAX + 1] = "", why[256];
	size_t size = 0;
	for (uint32_t i = 0, count = 0; i < addresses->count && count < TR_GIVEN_MAX; i++) {
		if (addresses->at[i].url[0] != '\0') {
			size += (size_t)snprintf(urls + size, sizeof(urls) - size, "%s%s",
				count++ > 0 ? "," : "", addresses->at[i].url);
		}
	}
	struct troupe_client *client =
		troupe_client_open(&(struct troupe_client_options){.url = urls}, why, sizeof(why));
	if (client == NULL) {
		rt_log(RT_LOG_ERROR, "process", "%s", why);
		_exit(TR_UNAVAILABLE);
	}
	return client;
}

/* ---- one session ---- */
/* Calls the "$consumers" service. The caller frees the response. */
static int consumer_call(const struct consumer *consumer, const char *name,
	const ProtobufCMessage *message, struct troupe_answer *answer)
{
	bool leaves = message->descriptor == &troupe__consumers__report__descriptor;
	const struct rt_bytes packed = pr_pack(message);
	const struct troupe_call call = {.kind = TROUPE_QUERY,
		.type = AC_CONSUMERS_TYPE,
		.id = consumer->deliveries.runner.process->name,
		.name = name,
		.payload = packed.data,
		.payload_size = packed.size,
		.expected = -1,
		.timeout_ms = leaves ? LEAVE_MS : CALL_MS};
	int code = troupe_client_call(
		leaves ? consumer->deliveries.client : consumer->polls, &call, answer);
	rt_bytes_free(packed);
	return code;
}

/* Handles a failed call. Exits if a retry would not help. Otherwise logs the error, unless it is
 * the same as the last one, and sleeps briefly. */
static void consumer_fail(struct consumer *consumer, const struct troupe_answer *answer)
{
	const char *name = consumer->deliveries.runner.process->name;
	bool is_old = strncmp(answer->error, AC_NO_TYPE, strlen(AC_NO_TYPE)) == 0;
	if (answer->code == TROUPE_UNAUTHENTICATED || answer->code == TROUPE_FORBIDDEN) {
		rt_log(RT_LOG_ERROR, "process", "the nodes reject this worker's token: %s: %s",
			troupe_code_name(answer->code), answer->error);
		_exit(TR_DENIED);
	}
	if (answer->code == TROUPE_BAD_REQUEST) {
		rt_log(RT_LOG_ERROR, "process", "the nodes reject process manager %s: %s", name,
			answer->error);
		_exit(TR_USAGE);
	}
	if (strncmp(consumer->said, answer->error, sizeof(consumer->said) - 1) != 0) {
		snprintf(consumer->said, sizeof(consumer->said), "%s", answer->error);
		rt_log(RT_LOG_WARN, "process", "%s: %s; retrying", name,
			is_old ? "the node is too old for the process managers of this program; "
				 "upgrade the nodes first"
			       : answer->error);
	}
	uv_sleep(PAUSE_MS);
}

/* Adds to the Join request the declarations of the types that the process manager follows and this
 * worker also runs. The caller frees each declaration and the list. */
static void consumer_add_reads(Troupe__Consumers__Join *join)
{
	join->reads = RT_MUST(calloc(join->n_types + 1, sizeof(Troupe__Consumers__Reads *)));
	for (size_t i = 0; i < join->n_types; i++) {
		char *declaration = tr_hello_print_type(&managers.work->hello, join->types[i]);
		if (declaration != NULL) {
			Troupe__Consumers__Reads *reads = RT_MUST(malloc(sizeof(*reads)));
			troupe__consumers__reads__init(reads);
			reads->declaration = declaration;
			reads->serves = true;
			join->reads[join->n_reads++] = reads;
		}
	}
}

/* Opens a session, and returns its number, or 0 on failure. */
static uint64_t consumer_join(struct consumer *consumer)
{
	const struct troupe_process *process = consumer->deliveries.runner.process;
	Troupe__Consumers__Join join = TROUPE__CONSUMERS__JOIN__INIT;
	Troupe__Consumers__Joined *joined = NULL;
	struct troupe_answer answer;
	join.types = (char **)(uintptr_t)process->types;
	while (process->types[join.n_types] != NULL) {
		join.n_types++;
	}
	join.tag = (char *)(uintptr_t)process->tag;
	join.code = consumer->code;
	join.likeness = consumer->likeness;
	join.worker = (char *)(uintptr_t)managers.work->name;
	join.instance = managers.work->instance;
	join.label = getenv("TROUPE_RELEASE"); /* NOLINT(concurrency-mt-unsafe): nobody sets any */
	join.lease_ms = managers.work->turn_timeout_ms;
	join.replaces = *consumer->last_session;
	consumer_add_reads(&join);
	join.n_types = join.n_types <= AC_CONSUMER_TYPES_MAX ? join.n_types : 0;
	if (consumer_call(consumer, "Join", &join.base, &answer) == TROUPE_OK) {
		joined = troupe__consumers__joined__unpack(
			NULL, answer.payload_size, answer.payload);
	}
	for (size_t i = 0; i < join.n_reads; i++) {
		troupe__consumers__reads__free_unpacked(join.reads[i], NULL);
	}
	free(join.reads);
	uint64_t session = joined != NULL ? joined->session : 0;
	if (session == 0) {
		consumer_fail(consumer, &answer);
	} else {
		*consumer->last_session = session;
		consumer->said[0] = '\0';
	}
	troupe__consumers__joined__free_unpacked(joined, NULL);
	troupe_answer_free(&answer);
	return session;
}

/* Polls for deliveries until the session ends. */
static void consumer_poll(struct consumer *consumer, uint64_t session)
{
	Troupe__Consumers__Poll poll = TROUPE__CONSUMERS__POLL__INIT;
	poll.session = session;
	poll.wait_ms = POLL_MS;
	for (int code = TROUPE_OK; code != TROUPE_NOT_FOUND;) {
		struct troupe_answer answer;
		code = consumer_call(consumer, "Poll", &poll.base, &answer);
		Troupe__Consumers__Work *work =
			code == TROUPE_OK ? troupe__consumers__work__unpack(
						    NULL, answer.payload_size, answer.payload)
					  : NULL;
		bool is_new = work != NULL && work->number > poll.received;
		poll.received = is_new ? work->number : poll.received;
		if (work != NULL) {
			*consumer->polled_ms = rt_clock_now_ms();
		} else if (!managers.draining) {
			consumer_fail(consumer, &answer);
		}
		if (work != NULL && work->warning[0] != '\0') {
			rt_log(RT_LOG_WARN, "process", "%s: %s",
				consumer->deliveries.runner.process->name, work->warning);
		}
		if (is_new && !managers.draining) {
			tr_deliveries_start(&consumer->deliveries, work);
		} else {
			troupe__consumers__work__free_unpacked(work, NULL);
		}
		troupe_answer_free(&answer);
	}
}

static void consumer_serve(void *arg)
{
	struct consumer *consumer = arg;
	/* Wait until a node has accepted the aggregates, because a rejected release must not handle
	 * any event. */
	while (managers.work->type_count > 0 && !managers.work->shared->welcomed) {
		uv_sleep(WELCOME_MS);
	}
	while (!managers.draining) {
		uint64_t session = consumer_join(consumer);
		if (session != 0) {
			atomic_store(&consumer->deliveries.session, session);
			consumer_poll(consumer, session);
			atomic_store(&consumer->deliveries.session, 0);
			/* Forget which events crashed the process manager: after a recovery or a
			 * restore, their positions may hold other events. */
			managers.work->shared->blame_count = 0;
		}
	}
}

static void consumer_leave(struct consumer *consumer)
{
	Troupe__Consumers__Report report = TROUPE__CONSUMERS__REPORT__INIT;
	struct troupe_answer answer;
	report.session = atomic_load(&consumer->deliveries.session);
	report.leave = true;
	if (report.session != 0) {
		(void)consumer_call(consumer, "Report", &report.base, &answer);
		troupe_answer_free(&answer);
	}
}

/* ---- the child ---- */
static bool consumer_start(struct consumer *consumer, uint32_t index, struct rt_thread *thread)
{
	const struct tr_work *work = managers.work;
	ac_jobs_init(&consumer->deliveries.runner, work->processes[index], work->registry, NULL);
	consumer->deliveries.runner.forbid = managers_forbid;
	consumer->deliveries.thread = thread;
	consumer->deliveries.client = managers_connect(&work->shared->addresses);
	consumer->polls = managers_connect(&work->shared->addresses);
	consumer->likeness = ac_module_likeness(work->processes[index]);
	consumer->last_session = &work->shared->sessions[index];
	consumer->polled_ms = &work->shared->polled_ms[index];
	snprintf(consumer->code, sizeof(consumer->code), "%016llx", (unsigned long long)work->code);
	return uv_thread_create(&consumer->thread, consumer_serve, consumer) == 0;
}

int tr_process_managers_run(const struct tr_work *work)
{
	const struct rt_system_options one = {.threads = 1};
	struct consumer *consumers = RT_MUST(calloc(work->process_count, sizeof(*consumers)));
	struct rt_post watch = {.run = managers_watch};
	struct rt_system *system = NULL;
	struct rt_errinfo info = {0};
	managers.work = work;
	if (rt_system_new(&one, &system, &info) != RT_OK ||
		rt_system_start(system, &info) != RT_OK) {
		rt_log(RT_LOG_ERROR, "process", "%s", info.text);
		_exit(TR_UNAVAILABLE);
	}
	rt_thread_post(rt_system_thread(system, 0), &watch);
	for (uint32_t i = 0; i < work->process_count; i++) {
		if (!consumer_start(&consumers[i], i, rt_system_thread(system, 0))) {
			rt_log(RT_LOG_ERROR, "process",
				"cannot start a thread for process manager %s",
				work->processes[i]->name);
			_exit(TR_UNAVAILABLE);
		}
	}
	while (sigwaitinfo(&work->stops, NULL) < 0) {
	}
	managers.draining = true;
	for (uint32_t i = 0, ms = 0; i < work->process_count; i++) {
		for (; atomic_load(&consumers[i].deliveries.open) > 0 && ms < DRAIN_MS; ms++) {
			uv_sleep(1);
		}
		consumer_leave(&consumers[i]);
	}
	_exit(TR_DONE); /* The other threads still run. */
}

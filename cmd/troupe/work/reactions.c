/* The child that runs process managers. It keeps nothing, so it ends without ado. */
#include <jansson.h>
#include <stdio.h>
#include <unistd.h>

#include "actors/process/remote.h"
#include "cmd/troupe/options.h"
#include "cmd/troupe/work/work.h"
#include "runtime/base/log.h"

#define PAUSE_MS 100u
#define MIND_MS  2000u

/* Signal handlers have no argument. */
static struct {
	const struct tr_work *work;
	struct ac_process_step step; /* the last one that was begun */
} reactions;

static const char *reactions_forbid(const struct ac_process_step *step)
{
	const struct tr_notes *notes = reactions.work->notes;
	for (uint64_t i = 0; i < notes->blame_count && i < TR_BLAMES_MAX; i++) {
		if (memcmp(&notes->blames[i].step, step, sizeof(*step)) == 0) {
			return notes->blames[i].text;
		}
	}
	reactions.step = *step;
	tr_fault_rewind();
	return NULL;
}

static void reactions_failed(void)
{
	struct tr_notes *notes = reactions.work->notes;
	struct tr_blame *blame = &notes->blames[notes->blame_count % TR_BLAMES_MAX];
	blame->step = reactions.step;
	snprintf(blame->text, sizeof(blame->text), "%s", tr_fault_text());
	notes->blame_count++;
	tr_fault_end();
}

static void reactions_lost(const char *why)
{
	rt_log(RT_LOG_WARN, "process", "%s; process managers begin again at their progress", why);
	reactions.work->notes->blame_count = 0; /* Other events may stand in those places. */
	uv_sleep(PAUSE_MS);
	_exit(TR_EXIT_AGAIN);
}

static void reactions_watch(struct rt_worker *worker, struct rt_post *post)
{
	(void)worker;
	(void)post;
	tr_fault_watch(reactions.work->patience_ms, reactions_failed);
}

static struct troupe_client *reactions_connect(const struct tr_addresses *addresses)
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

static void reactions_end_if_denied(const struct troupe_answer *answer)
{
	if (answer->code == TROUPE_UNAUTHENTICATED || answer->code == TROUPE_FORBIDDEN) {
		rt_log(RT_LOG_ERROR, "process", "the nodes do not take this worker's token: %s: %s",
			troupe_code_name(answer->code), answer->error);
		_exit(TR_DENIED);
	}
}

/* Asks until a node says it. */
static uint32_t reactions_count_shards(struct troupe_client *client)
{
	const struct troupe_call call = {.kind = TROUPE_STATUS, .expected = -1};
	for (bool said = false;; said = true) {
		struct troupe_answer answer;
		json_t *status = troupe_client_call(client, &call, &answer) == TROUPE_OK
					 ? json_loadb(answer.payload, answer.payload_size, 0, NULL)
					 : NULL;
		size_t count = json_array_size(json_object_get(status, "shards"));
		json_decref(status);
		reactions_end_if_denied(&answer);
		troupe_answer_free(&answer);
		if (count > 0) {
			return (uint32_t)count;
		}
		if (!said) {
			rt_log(RT_LOG_WARN, "process",
				"process managers wait for a node with shards");
		}
		uv_sleep(PAUSE_MS);
	}
}

/* Without their token the process managers would try for ever. */
static void reactions_mind_token(struct troupe_client *client)
{
	const struct troupe_call call = {.kind = TROUPE_CLUSTER, .name = "caller", .expected = -1};
	for (;;) {
		struct troupe_answer answer;
		(void)troupe_client_call(client, &call, &answer);
		reactions_end_if_denied(&answer);
		troupe_answer_free(&answer);
		uv_sleep(MIND_MS);
	}
}

int tr_reactions_run(const struct tr_work *work)
{
	const struct rt_system_options one = {.workers = 1, .spin_us = RT_SPIN_NONE};
	struct rt_post watch = {.run = reactions_watch};
	struct rt_system *system = NULL;
	struct rt_errinfo info = {0};
	reactions.work = work;
	(void)pthread_sigmask(SIG_UNBLOCK, &work->stops, NULL);
	if (rt_system_new(&one, &system, &info) != RT_OK ||
		rt_system_start(system, &info) != RT_OK) {
		rt_log(RT_LOG_ERROR, "process", "%s", info.text);
		return TR_UNAVAILABLE;
	}
	struct ac_processes_options options = {.registry = work->registry,
		.worker = rt_system_worker(system, 0),
		.forbid = reactions_forbid};
	rt_worker_post_always(options.worker, &watch);
	for (uint32_t i = 0; i < work->process_count; i++) {
		/* A client has room for few long polls, so each gets its own. */
		struct troupe_client *client = reactions_connect(&work->notes->addresses);
		options.shard_count = reactions_count_shards(client);
		ac_process_remote_start(&options, work->processes[i], client, reactions_lost);
	}
	if (work->token[0] != '\0') {
		reactions_mind_token(reactions_connect(&work->notes->addresses));
	}
	for (;;) {
		pause();
	}
}

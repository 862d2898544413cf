#include "actors/process/remote.h"

#include <stdio.h>

#include "actors/contract/progress.h"
#include "actors/process/runner_core.h"
#include "proto/client/relay.h"
#include "proto/guard.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define CALL_MS      10000u
#define WAIT_MS      2000u /* of a long poll */
#define AGAIN_MS     100u
#define TAKE_OVER_MS 3000u
#define PAGE_BYTES   (64u * 1024u)
#define TYPES_MAX    16u /* that a feed filters by */

struct remote {
	struct rt_post start; /* first */
	struct ac_process_runner *runner;
	struct troupe_client *client;
	void (*lost)(const char *why);
	bool active;
	bool refused;     /* its token was, and that is logged */
	uint64_t seq;     /* of the progress, as it was read or written last */
	int64_t partings; /* in the progress; -1: not known yet */

	/* One thing after the other: a call or a pause, and then `next`. */
	struct ac_call call;
	struct rt_timer pause;
	void (*next)(struct remote *remote);
	char *position;        /* of the feed that is watched */
	uint64_t *from, *upto; /* of the page at hand */
	uint64_t watched_seq;  /* of the progress, when it began to wait */
};

/* A call on its way to the nodes and back to the worker. Orders need none of this. */
struct remote_trip {
	struct rt_post post; /* first */
	struct remote *remote;
	struct ac_call *call;
	struct ac_call check; /* of the progress, after a page of the feed or a conflict */
};

static void remote_wait(struct remote *remote);

/* ---- calls ---- */
static void remote_keep_answer(struct ac_call *call, const struct troupe_answer *answer)
{
	call->out =
		(struct pr_answer){.seq = answer->seq, .retry_after_ms = answer->retry_after_ms};
	ac_call_refuse(call, (uint32_t)answer->code, answer->error,
		rt_bytes_of(answer->payload, answer->payload_size));
}

static void remote_ordered(void *arg, const struct troupe_answer *answer)
{
	struct ac_call *call = arg;
	remote_keep_answer(call, answer);
	call->done(call);
}

static struct pr_call remote_progress_query(const struct remote *remote)
{
	return (struct pr_call){.kind = TROUPE_QUERY,
		.type = rt_bytes_str(AC_PROGRESS_TYPE),
		.id = rt_bytes_str(remote->runner->deeds.process->name),
		.name = rt_bytes_str("Offsets")};
}

/* NULL: the query has failed. One that was never written is empty. */
static Troupe__Process__Progress *remote_progress_of(const struct ac_call *query)
{
	bool known = query->out.code == TROUPE_OK || query->out.code == TROUPE_NOT_FOUND;
	return known ? pr_guard_unpack(
			       &troupe__process__progress__descriptor, NULL, query->out.payload)
		     : NULL;
}

/* A node is stopped for `cluster recover`; this process is not. Command ids count the recoveries,
 * so no page is used before the progress has shown that their number is still the same. */
static bool remote_check_past(struct remote *remote, const struct ac_call *query)
{
	Troupe__Process__Progress *progress = remote_progress_of(query);
	if (progress == NULL) {
		return false;
	}
	if (remote->partings >= 0 && remote->partings != (int64_t)progress->n_parted) {
		remote->lost("the cluster was recovered");
	}
	remote->partings = (int64_t)progress->n_parted;
	troupe__process__progress__free_unpacked(progress, NULL);
	return true;
}

/* After a conflict. A Skip causes one too, but moves no offset. */
static bool remote_is_overtaken(struct remote *remote, const struct ac_call *query)
{
	if (!remote_check_past(remote, query)) {
		return false; /* The next try has the same conflict. */
	}
	Troupe__Process__Progress *progress = RT_MUST(remote_progress_of(query));
	bool overtaken = false;
	for (size_t i = 0; i < progress->n_offsets && i < remote->runner->options.shard_count;
		i++) {
		overtaken = overtaken || progress->offsets[i] > remote->runner->places[i].kept;
	}
	troupe__process__progress__free_unpacked(progress, NULL);
	remote->seq = query->out.seq;
	return overtaken;
}

static void remote_step_back(struct remote *remote)
{
	rt_log(RT_LOG_INFO, "process", "%s is active elsewhere, and waits here",
		remote->runner->deeds.process->name);
	remote->active = false;
	for (uint32_t i = 0; i < remote->runner->options.shard_count; i++) {
		ac_process_runner_leave(remote->runner, i);
	}
}

static void remote_back(struct rt_worker *worker, struct rt_post *post)
{
	struct remote_trip *trip = (struct remote_trip *)post;
	struct remote *remote = trip->remote;
	struct ac_call *call = trip->call;
	uint32_t code = call->out.code;
	(void)worker;
	if ((code == TROUPE_UNAUTHENTICATED || code == TROUPE_FORBIDDEN) && !remote->refused) {
		remote->refused = true;
		rt_log(RT_LOG_ERROR, "process", "%s cannot go on: %.*s",
			remote->runner->deeds.process->name, (int)call->out.error.size,
			(const char *)call->out.error.data);
	}
	if (call->in.kind == TROUPE_FEED) {
		if (code == TROUPE_GONE || code == TROUPE_BAD_REQUEST) {
			char why[RT_ERRINFO_TEXT];
			snprintf(why, sizeof(why), "feed: %.*s", (int)call->out.error.size,
				(const char *)call->out.error.data);
			remote->lost(why);
		} else if (code == TROUPE_OK && !remote_check_past(remote, &trip->check)) {
			call->out.code = TROUPE_UNAVAILABLE;
		}
	} else if (call->in.kind == TROUPE_QUERY ? remote_check_past(remote, call)
						 : code == TROUPE_OK) {
		remote->seq = call->out.seq > remote->seq ? call->out.seq : remote->seq;
	} else if (code == TROUPE_CONFLICT && call->out.seq + 1 < call->in.expected) {
		remote->lost("the store was recovered, or put back from a copy");
	} else if (code == TROUPE_CONFLICT && remote->active &&
		   remote_is_overtaken(remote, &trip->check)) {
		remote_step_back(remote);
	}
	ac_call_clear(&trip->check);
	free(trip);
	call->done(call);
}

static void remote_checked(void *arg, const struct troupe_answer *answer)
{
	struct remote_trip *trip = arg;
	remote_keep_answer(&trip->check, answer);
	rt_worker_post_always(trip->remote->runner->options.worker, &trip->post);
}

static void remote_answered(void *arg, const struct troupe_answer *answer)
{
	struct remote_trip *trip = arg;
	remote_keep_answer(trip->call, answer);
	if (answer->code == (trip->call->in.kind == TROUPE_FEED ? TROUPE_OK : TROUPE_CONFLICT)) {
		const struct pr_call query = remote_progress_query(trip->remote);
		pr_client_relay(trip->remote->client, &query, CALL_MS, remote_checked, trip);
	} else {
		rt_worker_post_always(trip->remote->runner->options.worker, &trip->post);
	}
}

static void remote_submit(void *arg, struct ac_call *chain)
{
	struct remote *remote = arg;
	for (struct ac_call *call = chain, *next; call != NULL; call = next) {
		next = call->next;
		if (call->done == ac_process_order_answered) {
			pr_client_relay(remote->client, &call->in, CALL_MS, remote_ordered, call);
			continue;
		}
		struct remote_trip *trip = RT_MUST(malloc(sizeof(*trip)));
		*trip = (struct remote_trip){
			.post.run = remote_back, .remote = remote, .call = call};
		if (call->in.kind == TROUPE_COMMAND) {
			call->in.expected = remote->seq + 1;
		}
		pr_client_relay(remote->client, &call->in, CALL_MS, remote_answered, trip);
	}
}

/* ---- one thing after the other ---- */
static void remote_called(struct ac_call *call)
{
	struct remote *remote = RT_CONTAINER(call, struct remote, call);
	remote->next(remote);
}

static void remote_call(struct remote *remote, struct pr_call in, void (*next)(struct remote *))
{
	remote->call.in = in;
	remote->next = next;
	remote_submit(remote, &remote->call);
}

static void remote_paused(struct rt_worker *worker, struct rt_timer *timer)
{
	struct remote *remote = RT_CONTAINER(timer, struct remote, pause);
	(void)worker;
	remote->next(remote);
}

static void remote_pause(struct remote *remote, uint32_t ms, void (*next)(struct remote *))
{
	remote->next = next;
	rt_timer_start(remote->runner->options.worker, &remote->pause, ms);
}

static void remote_read_feed(struct remote *remote, uint32_t wait_ms, void (*next)(struct remote *))
{
	const struct troupe_process *process = remote->runner->deeds.process;
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	request.position = remote->position;
	request.marked = true;
	request.wait_ms = wait_ms;
	request.max_bytes = PAGE_BYTES;
	request.limit = remote->active ? 0 : 1;
	request.tag = (char *)(uintptr_t)process->tag;
	request.types = (char **)(uintptr_t)process->types;
	while (process->types[request.n_types] != NULL) {
		request.n_types++;
	}
	request.n_types = request.n_types <= TYPES_MAX ? request.n_types : 0;
	uint8_t *bytes = RT_MUST(malloc(troupe__read_feed__get_packed_size(&request)));
	struct rt_bytes payload = rt_bytes_of(bytes, troupe__read_feed__pack(&request, bytes));
	remote_call(remote, (struct pr_call){.kind = TROUPE_FEED, .payload = payload}, next);
	free(bytes);
}

/* Moves the position, and upto, behind the page that has come. False: none has. */
static bool remote_pass_page(struct remote *remote, struct pr_page *out)
{
	uint32_t shards = remote->runner->options.shard_count;
	if (remote->call.out.code != TROUPE_OK || !pr_page_read(remote->call.out.payload, out)) {
		return false;
	}
	snprintf(remote->position, PR_POSITION_MAX(shards), "%.*s", (int)out->position.size,
		(const char *)out->position.data);
	memcpy(remote->from, remote->upto, shards * sizeof(*remote->from));
	if (!pr_position_parse(remote->position, remote->upto, shards)) {
		remote->lost("the store has other shards");
	}
	return true;
}

/* ---- active: the end of the feed is shown to the runner, which reads by itself what it missed ---- */
static void remote_followed(struct remote *remote);

static void remote_follow(struct remote *remote)
{
	remote_read_feed(remote, WAIT_MS, remote_followed);
}

static void remote_followed(struct remote *remote)
{
	struct pr_page page;
	if (!remote->active) {
		remote_wait(remote);
	} else if (!remote_pass_page(remote, &page)) {
		remote_pause(remote, AGAIN_MS, remote_follow);
	} else {
		ac_process_runner_page(remote->runner, remote->from, remote->call.out.payload);
		for (uint32_t i = 0; i < remote->runner->options.shard_count; i++) {
			ac_process_runner_committed(remote->runner, i, remote->upto[i]);
		}
		remote_follow(remote);
	}
}

static void remote_take_over(struct remote *remote);

static void remote_lead(struct remote *remote)
{
	struct pr_page page;
	if (!remote_pass_page(remote, &page)) {
		remote_pause(remote, AGAIN_MS, remote_take_over);
		return;
	}
	remote->active = true;
	for (uint32_t i = 0; i < remote->runner->options.shard_count; i++) {
		ac_process_runner_lead(remote->runner, i, remote->upto[i]);
	}
	remote_follow(remote);
}

static void remote_take_over(struct remote *remote)
{
	memcpy(remote->position, "end", sizeof("end"));
	remote_read_feed(remote, 0, remote_lead);
}

/* ---- while another one is active ---- */
static void remote_judge(struct remote *remote)
{
	if (remote->call.out.code == TROUPE_OK && remote->seq == remote->watched_seq) {
		rt_log(RT_LOG_INFO, "process", "%s has not moved for 3 s, and goes on here",
			remote->runner->deeds.process->name);
		remote_take_over(remote);
	} else {
		remote_wait(remote);
	}
}

static void remote_look_again(struct remote *remote)
{
	remote_call(remote, remote_progress_query(remote), remote_judge);
}

static void remote_watched(struct remote *remote)
{
	struct pr_page page;
	if (!remote_pass_page(remote, &page)) {
		remote_pause(remote, AGAIN_MS, remote_wait);
	} else if (page.events == 0) {
		remote_read_feed(remote, WAIT_MS, remote_watched);
	} else {
		remote_pause(remote, TAKE_OVER_MS, remote_look_again);
	}
}

static void remote_watch(struct remote *remote)
{
	uint32_t shards = remote->runner->options.shard_count;
	Troupe__Process__Progress *progress = remote_progress_of(&remote->call);
	if (progress == NULL) {
		remote_pause(remote, AGAIN_MS, remote_wait);
		return;
	}
	pr_position_print(progress->offsets,
		progress->n_offsets < shards ? (uint32_t)progress->n_offsets : shards,
		remote->position);
	troupe__process__progress__free_unpacked(progress, NULL);
	remote->watched_seq = remote->seq;
	remote_read_feed(remote, WAIT_MS, remote_watched);
}

static void remote_wait(struct remote *remote)
{
	remote_call(remote, remote_progress_query(remote), remote_watch);
}

/* ---- life ---- */
static void remote_begin(struct rt_worker *worker, struct rt_post *post)
{
	(void)worker;
	remote_take_over((struct remote *)post);
}

void ac_process_remote_start(const struct ac_processes_options *options,
	const struct troupe_process *process, struct troupe_client *client,
	void (*lost)(const char *why))
{
	struct remote *remote = RT_MUST(malloc(sizeof(*remote)));
	struct ac_processes_options own = *options;
	own.submit = remote_submit;
	own.arg = remote;
	*remote = (struct remote){.start.run = remote_begin,
		.runner = ac_process_runner_new(&own, process),
		.client = client,
		.lost = lost,
		.partings = -1,
		.call.done = remote_called,
		.position = RT_MUST(malloc(PR_POSITION_MAX(own.shard_count))),
		.from = RT_MUST(calloc(own.shard_count, sizeof(uint64_t))),
		.upto = RT_MUST(calloc(own.shard_count, sizeof(uint64_t)))};
	rt_timer_init(&remote->pause, remote_paused);
	rt_worker_post_always(own.worker, &remote->start);
}

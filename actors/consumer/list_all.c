/*
 * list_all.c - responds to a List of all consumers, which are spread over many home shards.
 *
 * The node that gets the call reads the registry, and asks each home shard that has a matching
 * entry, once. The registry decides what is listed: a consumer whose home shard does not respond in
 * time has the state "unknown", so that it does not look removed.
 */
#include "actors/catalog/features.h"
#include "actors/consumer/consumers_core.h"
#include "actors/entity/reply.h"
#include "proto/validate.h"
#include "runtime/base/container.h"
#include "runtime/base/text.h"

/* The longest wait for the shards that serve the consumers (their home shards). The wait is also
 * limited to half of the call's remaining time. */
#define PATIENCE_MS 2000u

struct list_home {
	struct ac_list_job *job;
	struct ac_request *request;
	uint32_t shard, node;
	/* NULL until this shard, the home of some consumers, has responded */
	Troupe__Consumers__Listing *listing;
	char *error;
};

struct list_item {
	Troupe__Consumer__Registration *entry;
	struct list_home *home;
	Troupe__Consumers__Consumer unknown;
	/* owns the URL string that the field `unknown` points to; may be NULL */
	Troupe__Consumers__Outlet *outlet;
};

struct ac_list_job {
	LIST_ENTRY(ac_list_job) in_host;
	struct ac_consumers *host;
	struct ac_call *call;
	Troupe__Consumers__Ask *ask;
	struct ac_request *request;
	struct rt_timer timer;
	struct list_item *items;
	struct list_home *homes;
	size_t item_count, home_count, homes_left;
};

/* Sends the call's response, and frees the job. */
static void list_job_end(struct ac_list_job *job)
{
	ac_request_cancel(&job->request);
	rt_timer_stop(job->host->options.thread, &job->timer);
	for (struct list_home *home = job->homes; home < job->homes + job->home_count; home++) {
		ac_request_cancel(&home->request);
		troupe__consumers__listing__free_unpacked(home->listing, NULL);
		free(home->error);
	}
	for (size_t i = 0; i < job->item_count; i++) {
		troupe__consumer__registration__free_unpacked(job->items[i].entry, NULL);
		troupe__consumers__outlet__free_unpacked(job->items[i].outlet, NULL);
	}
	LIST_REMOVE(job, in_host);
	ac_consumers_answer(job->host, job->call);
	troupe__consumers__ask__free_unpacked(job->ask, NULL);
	free(job->items);
	free(job->homes);
	free(job);
}

void ac_list_jobs_end(struct ac_consumers *host)
{
	struct ac_list_job *job, *next;
	LIST_FOREACH_SAFE (job, &host->list_jobs, in_host, next) {
		(void)ac_consumers_fail(job->call, TROUPE__CODE__CODE_UNAVAILABLE,
			"the node is shutting down, or the coordinator is changing");
		list_job_end(job);
	}
}

/* ---- the response ---- */

static Troupe__Consumers__Consumer *list_item_unknown(struct list_item *item)
{
	static char unknown[] = "unknown";
	Troupe__Consumers__Consumer *out = &item->unknown;
	troupe__consumers__consumer__init(out);
	ac_registration_describe(item->entry, ac_newest_release(item->entry), out);
	out->state = unknown;
	out->shard_count = item->home->job->host->options.shard_count;
	if (item->home->error == NULL) {
		item->home->error = rt_text_format(
			"the leader of its home, shard %u, did not respond", item->home->shard);
	}
	out->error = item->home->error;
	if (ac_registration_is_outlet(item->entry)) {
		const ProtobufCBinaryData *packed = &item->entry->subscription->outlet;
		item->outlet = troupe__consumers__outlet__unpack(NULL, packed->len, packed->data);
		out->url = item->outlet != NULL ? item->outlet->url : out->url;
	}
	return out;
}

/* Returns the item's status, or NULL if the consumer was removed after the registry was read. */
static Troupe__Consumers__Consumer *list_item_status(struct list_item *item)
{
	const Troupe__Consumer__Registration *entry = item->entry;
	const Troupe__Consumers__Listing *listing = item->home->listing;
	if (listing == NULL) {
		return list_item_unknown(item);
	}
	for (size_t i = 0; i < listing->n_consumers; i++) {
		Troupe__Consumers__Consumer *one = listing->consumers[i];
		if (strcmp(one->name, entry->name) == 0 && one->generation == entry->generation &&
			strcmp(one->kind, ac_registration_kind_name(entry)) == 0 &&
			strcmp(one->database, entry->database) == 0) {
			one->fed_by = item->home->node;
			return one;
		}
	}
	return NULL;
}

static void list_job_reply(struct ac_list_job *job)
{
	Troupe__Consumers__Listing all = TROUPE__CONSUMERS__LISTING__INIT;
	all.consumers = RT_MUST(calloc(job->item_count + 1, sizeof(Troupe__Consumers__Consumer *)));
	for (size_t i = 0; i < job->item_count; i++) {
		all.consumers[all.n_consumers] = list_item_status(&job->items[i]);
		all.n_consumers += all.consumers[all.n_consumers] != NULL;
	}
	ac_reply_message(job->call, &all.base);
	free(all.consumers);
	list_job_end(job);
}

static void list_job_timed_out(struct rt_thread *thread, struct rt_timer *timer)
{
	(void)thread;
	list_job_reply(RT_CONTAINER(timer, struct ac_list_job, timer));
}

/* ---- asking the home shards ---- */

static void list_home_answered(void *owner, const struct ac_call *call)
{
	struct list_home *home = owner;
	if (call->out.code == TROUPE__CODE__CODE_OK) {
		home->node = (uint32_t)call->out.node;
		home->listing = pr_validate_unpack_large(
			&troupe__consumers__listing__descriptor, NULL, call->out.payload);
	} else {
		home->error = rt_text_format("cannot ask its home, shard %u: %.*s", home->shard,
			RT_BYTES_ARG(call->out.error));
	}
	if (--home->job->homes_left == 0) {
		list_job_reply(home->job);
	}
}

static struct list_home *list_job_home_of(struct ac_list_job *job, const char *name)
{
	const uint32_t shard =
		ac_consumers_home_of(rt_bytes_str(name), job->host->options.shard_count);
	struct list_home *home = job->homes;
	while (home < job->homes + job->home_count && home->shard != shard) {
		home++;
	}
	if (home == job->homes + job->home_count) {
		*home = (struct list_home){.job = job, .shard = shard};
		job->home_count++;
	}
	return home;
}

static void list_job_ask_homes(struct ac_list_job *job, uint64_t registry_seq)
{
	const uint64_t now_ms = ac_consumers_now_ms(job->host);
	const uint64_t deadline_ms = job->call->deadline_ms;
	struct ac_request_port port = job->host->port;
	port.timeout_ms = PATIENCE_MS;
	if (deadline_ms != 0 && deadline_ms < now_ms + UINT64_C(2) * PATIENCE_MS) {
		port.timeout_ms =
			deadline_ms > now_ms ? (uint32_t)(deadline_ms - now_ms) / 2 + 1 : 1;
	}
	struct pr_call in = {.kind = TROUPE__KIND__KIND_QUERY,
		.type = job->call->in.type,
		.id = job->call->in.id,
		.name = job->call->in.name,
		.payload = pr_pack(&job->ask->base),
		.expected = registry_seq,
		.trace.maker = PR_TRACE_NODE};
	job->homes_left = job->home_count;
	rt_timer_start(port.thread, &job->timer, port.timeout_ms);
	for (struct list_home *home = job->homes; home < job->homes + job->home_count; home++) {
		in.after = AC_CONSUMERS_GROUP_0 + home->shard;
		ac_request_send(&port, &home->request, &in, list_home_answered, home);
	}
	rt_bytes_free(in.payload);
}

/* ---- the registry ---- */

/* Sorts by creation time. The table's own order is not stable, because a save moves a row. */
static int list_compare_items(const void *a, const void *b)
{
	const Troupe__Consumer__Registration *x = ((const struct list_item *)a)->entry;
	const Troupe__Consumer__Registration *y = ((const struct list_item *)b)->entry;
	if (x->created_ms != y->created_ms) {
		return x->created_ms < y->created_ms ? -1 : 1;
	}
	const int order = strcmp(x->name, y->name);
	return order != 0 ? order
			  : (x->generation > y->generation) - (x->generation < y->generation);
}

static void list_job_take_registry(void *owner, const struct ac_call *call)
{
	struct ac_list_job *job = owner;
	Troupe__Consumer__Table *table =
		ac_request_state(call, &troupe__consumer__table__descriptor);
	if (table == NULL) {
		(void)ac_consumers_fail(job->call, TROUPE__CODE__CODE_UNAVAILABLE,
			"cannot read the registry of consumers: %.*s",
			RT_BYTES_ARG(call->out.error));
		list_job_end(job);
		return;
	}
	job->items = RT_MUST(calloc(table->n_rows + 1, sizeof(*job->items)));
	job->homes = RT_MUST(calloc(table->n_rows + 1, sizeof(*job->homes)));
	for (size_t i = 0; i < table->n_rows; i++) {
		Troupe__Consumer__Registration *entry = ac_claims_unpack(table->rows[i]);
		if (entry != NULL && ac_registration_is_asked(entry, job->ask)) {
			job->items[job->item_count++] = (struct list_item){
				.entry = entry, .home = list_job_home_of(job, entry->name)};
		} else {
			troupe__consumer__registration__free_unpacked(entry, NULL);
		}
	}
	troupe__consumer__table__free_unpacked(table, NULL);
	qsort(job->items, job->item_count, sizeof(*job->items), list_compare_items);
	if (job->home_count == 0) {
		list_job_reply(job);
	} else {
		list_job_ask_homes(job, call->out.seq);
	}
}

bool ac_consumers_list_all(struct ac_consumers *host, struct ac_call *call)
{
	if (ac_consumers_is_home(host) || !rt_bytes_is(call->in.id, AC_CONSUMERS_ALL) ||
		!ac_feature_is_on(host->options.registry, AC_FEATURE_RUNS)) {
		return false;
	}
	Troupe__Consumers__Ask *ask = ac_payload_unpack(call, &troupe__consumers__ask__descriptor);
	if (ask == NULL) {
		ac_consumers_answer(host, call);
		return true;
	}
	const uint64_t now_ms = ac_consumers_now_ms(host);
	struct ac_request_port port = host->port;
	if (call->deadline_ms != 0 && call->deadline_ms < now_ms + port.timeout_ms) {
		port.timeout_ms =
			call->deadline_ms > now_ms ? (uint32_t)(call->deadline_ms - now_ms) : 1;
	}
	struct ac_list_job *job = RT_MUST(malloc(sizeof(*job)));
	*job = (struct ac_list_job){.host = host, .call = call, .ask = ask};
	rt_timer_init(&job->timer, list_job_timed_out);
	LIST_INSERT_HEAD(&host->list_jobs, job, in_host);
	ac_request_table(
		&port, &job->request, AC_CONSUMER_REGISTRY_ID, NULL, list_job_take_registry, job);
	return true;
}

/* hash.c - serves the CLUSTER call "hash": hashes the logs of the groups one after the other,
 * on reader threads. */
#include <inttypes.h>
#include <stdlib.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "sharding/node/node_core.h"

struct hash_walk {
	struct ps_job job; /* must be first: a pointer to it is cast to struct hash_walk */
	struct rt_post begin;
	struct sh_node *node;
	struct ac_call *call;
	uint64_t *upto; /* for each group, the last offset to hash; 0 skips the group */
	uint32_t group, group_count;
	struct ps_log_hash got;
	rt_err err;
	struct rt_errinfo info;
	struct pr_buffer text;
	bool some;
};

static void hash_next(struct hash_walk *walk);

static void hash_end(struct hash_walk *walk)
{
	struct ac_call *call = walk->call;
	if (walk->err == RT_OK) {
		pr_buffer_str(&walk->text, "]}");
		sh_node_answer_json(walk->node, call, &walk->text);
	} else {
		pr_buffer_clear(&walk->text);
		bool wrong = walk->err == RT_E_INVAL;
		call->out.retry_after_ms = wrong ? 0 : 100;
		call->out.lasting = walk->err == RT_E_CORRUPT;
		ac_call_fail(call,
			wrong ? TROUPE__CODE__CODE_BAD_REQUEST : TROUPE__CODE__CODE_UNAVAILABLE,
			"cannot hash shard %u: %s%s", walk->group,
			walk->err == RT_E_CORRUPT ? "its log is damaged: " : "",
			rt_errinfo_text(&walk->info, walk->err));
		sh_node_answered(walk->node, call);
	}
	free(walk->upto);
	free(walk);
}

static void hash_work(struct ps_job *job, struct ps_store *store)
{
	struct hash_walk *walk = (struct hash_walk *)job;
	walk->err =
		ps_store_hash(store, walk->group, walk->upto[walk->group], &walk->got, &walk->info);
}

static void hash_done(struct ps_job *job)
{
	struct hash_walk *walk = (struct hash_walk *)job;
	if (walk->err != RT_OK) {
		hash_end(walk);
		return;
	}
	if (walk->got.last >= walk->got.first) {
		pr_buffer_printf(&walk->text,
			"%s{\"shard\":%u,\"first\":%" PRIu64 ",\"upto\":%" PRIu64
			",\"hash\":\"%016" PRIx64 "\",\"sweep\":%" PRIu64 ",\"sweeping\":%s}",
			walk->some ? "," : "", walk->group, walk->got.first, walk->got.last,
			walk->got.hash, walk->got.sweep, walk->got.sweeping ? "true" : "false");
		walk->some = true;
	}
	walk->group++;
	hash_next(walk);
}

static void hash_next(struct hash_walk *walk)
{
	while (walk->group < walk->group_count && walk->upto[walk->group] == 0) {
		walk->group++;
	}
	if (walk->group == walk->group_count) {
		hash_end(walk);
		return;
	}
	ac_host_read_or_fail(sh_region_host(walk->node->regions[0]), &walk->job, &walk->err);
}

static void ask_only(struct hash_walk *walk, const Troupe__Cluster__HashRequest *request)
{
	for (uint32_t i = 0; request->n_shards > 0 && i < walk->group_count; i++) {
		bool asked = false;
		for (size_t n = 0; n < request->n_shards; n++) {
			asked = asked || request->shards[n] == i;
		}
		walk->upto[i] = asked ? walk->upto[i] : 0;
	}
	for (size_t n = 0; n < request->n_upto; n++) {
		const Troupe__Cluster__HashLimit *limit = request->upto[n];
		if (limit->shard < walk->group_count && limit->upto < walk->upto[limit->shard]) {
			walk->upto[limit->shard] = limit->upto;
		}
	}
}

static rt_err hash_read_request(struct hash_walk *walk)
{
	struct rt_bytes packed = {0};
	for (uint32_t i = 0; i < walk->group_count; i++) {
		walk->upto[i] =
			atomic_load_explicit(&walk->node->committed[i], memory_order_acquire);
	}
	RT_TRY(pr_json_parse(&troupe__cluster__hash_request__descriptor, walk->call->in.payload,
		&packed, &walk->info));
	Troupe__Cluster__HashRequest *request =
		troupe__cluster__hash_request__unpack(NULL, packed.size, packed.data);
	if (request != NULL) {
		ask_only(walk, request);
		troupe__cluster__hash_request__free_unpacked(request, NULL);
	}
	rt_bytes_free(packed);
	return RT_OK;
}

static void hash_begin(struct rt_thread *thread, struct rt_post *post)
{
	(void)thread;
	struct hash_walk *walk = RT_CONTAINER(post, struct hash_walk, begin);
	walk->err = hash_read_request(walk);
	if (walk->err != RT_OK) {
		hash_end(walk);
		return;
	}
	pr_buffer_printf(&walk->text, "{\"node\":%" PRIu64 ",\"shards\":[", walk->node->self.node);
	hash_next(walk);
}

void sh_node_answer_hash(struct sh_node *node, struct ac_call *call)
{
	struct hash_walk *walk = RT_MUST(calloc(1, sizeof(*walk)));
	walk->node = node;
	walk->call = call;
	walk->group_count = node->shard_count + 1;
	walk->upto = RT_MUST(calloc(walk->group_count, sizeof(*walk->upto)));
	walk->job = (struct ps_job){.work = hash_work, .done = hash_done};
	walk->begin.run = hash_begin;
	rt_thread_post(rt_system_thread(node->system, 0), &walk->begin);
}

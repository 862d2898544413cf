/* Calls for a type that is not known here. A worker may have declared it at another node a moment
 * ago, so they are NOT_FOUND only after a read of the catalog that began when they were here. */
#include "actors/contract/declared.h"
#include "runtime/base/container.h"
#include "sharding/find/find.h"
#include "sharding/region/log_calls.h"
#include "sharding/region/region_core.h"

static void strangers_ask(struct sh_region *region);

static bool strangers_is_known(const struct sh_region *region, const struct ac_call *call)
{
	return ac_registry_known(region->host.codec.registry, call->in.type) != NULL ||
	       sh_log_is_call(&call->in) || sh_find_is_call(&call->in) ||
	       ac_timers_is_call(&call->in) || ac_consumers_is_call(&call->in);
}

/* Those whose type was published meanwhile go on, in their order. */
static void strangers_release(struct sh_region *region)
{
	struct sh_strangers *strangers = &region->strangers;
	const struct ac_registry *registry = region->host.codec.registry;
	struct ac_calls *lists[] = {&strangers->asked, &strangers->next};
	uint32_t published = ac_registry_published_count(registry);
	for (size_t i = 0; i < 2 && published != strangers->published; i++) {
		for (uint32_t left = lists[i]->count; left > 0; left--) {
			struct ac_call *call = ac_calls_take(lists[i]);
			/* Not one that is published during this walk: its first calls are passed. */
			if (ac_registry_published_index(registry, call->in.type) < published) {
				sh_calls_route(region, call);
			} else {
				ac_calls_add(lists[i], call);
			}
		}
	}
	strangers->published = published;
}

static void strangers_decide(struct rt_thread *worker, struct rt_post *post)
{
	struct sh_region *region = RT_CONTAINER(post, struct sh_region, strangers.post);
	struct sh_strangers *strangers = &region->strangers;
	struct ac_call *call;
	(void)worker;
	strangers_release(region);
	while ((call = ac_calls_take(&strangers->asked)) != NULL) {
		ac_call_no_type(call, strangers->sure);
		sh_calls_answer(region, call);
	}
	strangers->asking = false;
	strangers_ask(region);
}

/* Any thread. */
static void strangers_heard(void *arg, bool sure)
{
	struct sh_region *region = arg;
	region->strangers.sure = sure;
	region->strangers.post = (struct rt_post){.run = strangers_decide};
	rt_thread_post(region->host.thread, &region->strangers.post);
}

static void strangers_ask(struct sh_region *region)
{
	struct sh_strangers *strangers = &region->strangers;
	if (!strangers->asking && strangers->next.count > 0) {
		strangers->asking = true;
		strangers->asked = strangers->next;
		strangers->next = (struct ac_calls){0};
		region->options.catalog(region->options.arg, strangers_heard, region);
	}
}

void sh_strangers_admit(struct sh_region *region, struct ac_call *call)
{
	struct sh_strangers *strangers = &region->strangers;
	if (call->in.kind == TROUPE__KIND__KIND_CLUSTER || strangers_is_known(region, call)) {
		if (strangers->asking) {
			strangers_release(region);
		}
		sh_calls_route(region, call);
	} else if (region->options.catalog == NULL || region->life >= SH_CLOSING) {
		ac_call_no_type(call, region->options.catalog == NULL);
		sh_calls_answer(region, call);
	} else {
		ac_calls_add(&strangers->next, call);
		strangers_ask(region);
	}
}

void sh_strangers_answered(const struct sh_region *region, struct ac_call *call, uint64_t from)
{
	const size_t size = sizeof(AC_NO_TYPE) - 1;
	if (call->out.code != TROUPE__CODE__CODE_NOT_FOUND || call->out.error.size < size ||
		memcmp(call->out.error.data, AC_NO_TYPE, size) != 0) {
		return;
	}
	if (ac_consumers_is_call(&call->in)) {
		call->out.retry_after_ms = SH_BUSY_MS;
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE,
			"node %llu coordinates the cluster and does not know consumers: finish the "
			"upgrade of the nodes",
			(unsigned long long)from);
		return;
	}
	const struct ac_type *type = ac_registry_known(region->host.codec.registry, call->in.type);
	if (type != NULL && ac_type_declaration(type) != NULL) {
		call->out.retry_after_ms = SH_BUSY_MS;
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE,
			"node %llu leads shard %u and does not know the types of workers: finish "
			"the upgrade of the nodes",
			(unsigned long long)from, call->shard);
	}
}

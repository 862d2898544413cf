/* unknown_types.c - holds calls for an aggregate type that this node does not know. A worker may
 * just have declared the type at another node, so such a call gets NOT_FOUND only after a read of
 * the catalog that began after the call arrived. */
#include "actors/catalog/declared.h"
#include "actors/catalog/first_worker.h"
#include "actors/catalog/unknown_names.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/container.h"
#include "sharding/region/region_core.h"

static void unknown_types_ask(struct sh_region *region);

/* Returns the call's aggregate type. For a transaction ("$Together"), returns the type of the first
 * part whose type this node does not know, if there is such a part. */
static struct rt_bytes unknown_types_of(const struct sh_region *region, const struct ac_call *call)
{
	struct pr_parts parts;
	struct rt_errinfo info;
	if (call->operation == AC_OP_TOGETHER &&
		pr_parts_read(call->in.payload, 0, &parts, &info) == RT_OK) {
		for (uint32_t i = 0; i < parts.count; i++) {
			if (ac_registry_known(region->host.codec.registry, parts.at[i].type) ==
				NULL) {
				return parts.at[i].type;
			}
		}
	}
	return call->in.type;
}

static bool unknown_types_is_known(const struct sh_region *region, const struct ac_call *call)
{
	return ac_call_server(call) >= AC_BY_COORDINATOR ||
	       ac_registry_known(region->host.codec.registry, unknown_types_of(region, call)) !=
		       NULL;
}

/* Fails a call whose aggregate type is unknown. A call that carries one part of a running
 * transaction is routed anyway, because only that part's shard can decide the outcome. */
static void unknown_types_give_up(struct sh_region *region, struct ac_call *call, bool sure)
{
	if (call->operation == AC_OP_PART ||
		(call->operation == AC_OP_TOGETHER && unknown_types_is_known(region, call))) {
		sh_calls_route(region, call);
		return;
	}
	call->in.type = unknown_types_of(region, call);
	if (!ac_first_worker_defer(region->host.codec.registry, call)) {
		ac_unknown_type_fail(region->host.codec.registry, call, sure);
	}
	sh_calls_answer(region, call);
}

/* Routes the waiting calls whose type this node has learned meanwhile, in their original order. */
static void unknown_types_release(struct sh_region *region)
{
	struct sh_unknown_types *unknown_types = &region->unknown_types;
	const struct ac_registry *registry = region->host.codec.registry;
	struct ac_calls *lists[] = {&unknown_types->asked, &unknown_types->next};
	uint32_t published = ac_registry_published_count(registry);
	for (size_t i = 0; i < 2 && published != unknown_types->published; i++) {
		for (uint32_t left = lists[i]->count; left > 0; left--) {
			struct ac_call *call = ac_calls_take(lists[i]);
			/* Keep waiting if the type became known only during this loop. Earlier
			 * calls of that type were already put back, and this call must not overtake
			 * them. */
			if (ac_registry_published_index(registry, call->in.type) < published &&
				call->operation != AC_OP_TOGETHER) {
				sh_calls_route(region, call);
			} else {
				ac_calls_add(lists[i], call);
			}
		}
	}
	unknown_types->published = published;
}

static void unknown_types_decide(struct rt_thread *thread, struct rt_post *post)
{
	struct sh_region *region = RT_CONTAINER(post, struct sh_region, unknown_types.post);
	struct sh_unknown_types *unknown_types = &region->unknown_types;
	struct ac_call *call;
	(void)thread;
	unknown_types_release(region);
	while ((call = ac_calls_take(&unknown_types->asked)) != NULL) {
		unknown_types_give_up(region, call, unknown_types->sure);
	}
	unknown_types->asking = false;
	unknown_types_ask(region);
}

/* Called on any thread when the catalog read has finished. */
static void unknown_types_heard(void *arg, bool sure)
{
	struct sh_region *region = arg;
	region->unknown_types.sure = sure;
	region->unknown_types.post = (struct rt_post){.run = unknown_types_decide};
	rt_thread_post(region->host.thread, &region->unknown_types.post);
}

static void unknown_types_ask(struct sh_region *region)
{
	struct sh_unknown_types *unknown_types = &region->unknown_types;
	if (!unknown_types->asking && unknown_types->next.count > 0) {
		unknown_types->asking = true;
		unknown_types->asked = unknown_types->next;
		unknown_types->next = (struct ac_calls){0};
		region->options.catalog(region->options.arg, unknown_types_heard, region);
	}
}

void sh_unknown_types_admit(struct sh_region *region, struct ac_call *call)
{
	struct sh_unknown_types *unknown_types = &region->unknown_types;
	if (unknown_types_is_known(region, call)) {
		if (unknown_types->asking) {
			unknown_types_release(region);
		}
		sh_calls_route(region, call);
	} else if (region->options.catalog == NULL || region->life >= SH_CLOSING) {
		unknown_types_give_up(region, call, region->options.catalog == NULL);
	} else {
		ac_calls_add(&unknown_types->next, call);
		unknown_types_ask(region);
	}
}

void sh_unknown_types_answered(const struct sh_region *region, struct ac_call *call, uint64_t from)
{
	if (call->out.code != TROUPE__CODE__CODE_NOT_FOUND ||
		!rt_bytes_has_prefix(call->out.error, AC_NO_TYPE)) {
		return;
	}
	if (ac_call_server(call) == AC_BY_CONSUMERS) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, SH_BUSY_MS,
			"node %llu coordinates the cluster and does not know consumers: finish the "
			"upgrade of the nodes",
			(unsigned long long)from);
		return;
	}
	const struct ac_type *type = ac_registry_known(region->host.codec.registry, call->in.type);
	if (type != NULL && ac_type_declaration(type) != NULL) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, SH_BUSY_MS,
			"node %llu leads shard %u and does not know the types of workers: finish "
			"the upgrade of the nodes",
			(unsigned long long)from, call->shard);
	}
}

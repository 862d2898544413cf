/* proxy_standby.c - replays a long history in the worker to which an entity will move, while its
 * present worker serves the calls. The replay is a single read of the state, with a proxy of its
 * own, which ends before it asks the worker to show that state. */
#include "actors/entity/proxy.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

/* A thread's replays at a time. Their turns queue behind calls, so this paces them by the load. */
#define STANDBYS_MAX 2u

struct ac_standby {
	struct ac_proxy *proxy;
	struct ac_call read;
	bool is_ready;
};

bool ac_standby_has_capacity(const struct ac_proxy *proxy)
{
	return proxy->shard->host->proxies.standbys < STANDBYS_MAX;
}

static void standby_replayed(void *arg)
{
	struct ac_proxy *proxy = arg;
	struct ac_standby *standby = proxy->standby;
	if (standby->proxy->begun && standby->proxy->whole) {
		ac_call_clear(&standby->read);
		standby->is_ready = true;
		proxy->shard->host->proxies.standbys--;
	} else {
		proxy->standby_failures++;
		ac_proxy_take_needs(proxy, standby->proxy);
		ac_standby_free(proxy);
	}
}

void ac_standby_begin(struct ac_proxy *proxy, struct ac_assignment assignment)
{
	struct ac_standby *standby = proxy->standby = RT_MUST(calloc(1, sizeof(*standby)));
	standby->read.in.kind = TROUPE__KIND__KIND_STATE;
	standby->read.hash = proxy->entity->hash;
	ac_pid_split(ac_entity_pid(proxy->entity), &standby->read.in.type, &standby->read.in.id);
	standby->proxy = ac_proxy_new(proxy->shard, NULL);
	standby->proxy->is_standby = true;
	standby->proxy->assignment = assignment;
	standby->proxy->done = standby_replayed;
	standby->proxy->arg = proxy;
	proxy->shard->host->proxies.standbys++;
	ac_proxy_add(standby->proxy, &standby->read);
}

const struct ac_type *ac_standby_ready(const struct ac_proxy *proxy)
{
	return proxy->standby != NULL && proxy->standby->is_ready
		       ? proxy->standby->proxy->assignment.type
		       : NULL;
}

void ac_standby_promote(struct ac_proxy *proxy)
{
	struct ac_proxy *from = proxy->standby->proxy;
	struct ac_entity *entity = proxy->entity;
	if (!ac_session_has_ended(from->assignment.session)) {
		ac_proxy_unassign(proxy);
		proxy->assignment = from->assignment;
		from->assignment = (struct ac_assignment){0};
		proxy->begun = true;
		proxy->standby_failures = 0;
		proxy->seq = from->seq;
		proxy->had_snapshot = from->had_snapshot;
		proxy->retirements = from->retirements;
		/* Make a snapshot due, so that the replay is not needed again. */
		entity->snapshots.events = (uint32_t)from->seq;
		entity->snapshots.bytes = entity->snapshots.size;
		proxy->retry_save_at = 0;
	}
	ac_standby_free(proxy);
}

void ac_standby_free(struct ac_proxy *proxy)
{
	struct ac_standby *standby = proxy->standby;
	if (standby != NULL) {
		proxy->shard->host->proxies.standbys -= !standby->is_ready;
		proxy->standby = NULL;
		ac_proxy_free(standby->proxy);
		ac_call_clear(&standby->read);
		free(standby);
	}
}

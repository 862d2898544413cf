/* outlet.c - adds outlets to the registry, and completes the Join of a node that runs one. To the
 * rest of the service, an outlet is a subscription that has one owner at a time. */
#include "actors/catalog/features.h"
#include "actors/consumer/consumers_core.h"
#include "actors/module/outlet_url.h"
#include "proto/position.h"
#include "runtime/base/instant.h"

#define EVENTS_MAX    64u
#define WEBHOOK_BATCH 100u

struct ac_consumer *ac_outlet_find(const struct ac_consumer_waiter *waiter)
{
	struct ac_consumer *consumer;
	TAILQ_FOREACH (consumer, &waiter->host->consumers, in_host) {
		if (ac_consumer_is_outlet(consumer) && !consumer->removed &&
			strcmp(consumer->entry->name, waiter->name) == 0) {
			break;
		}
	}
	return consumer;
}

Troupe__Consumers__Join *ac_outlet_join_new(
	const Troupe__Consumers__Outlet *outlet, const Troupe__Consumers__Join *given)
{
	Troupe__Consumers__Join join = TROUPE__CONSUMERS__JOIN__INIT;
	join.kind = TROUPE__CONSUMERS__KIND__KIND_OUTLET;
	join.worker = given->worker;
	join.lease_ms = given->lease_ms;
	join.replaces = given->replaces;
	join.maps = given->maps;
	join.n_types = outlet->n_types;
	join.types = outlet->types;
	join.tag = outlet->tag;
	join.max_events = outlet->batch != 0 || ac_outlet_url_is_kafka(outlet->url) ? outlet->batch
										    : WEBHOOK_BATCH;
	join.subscription = join.json = join.forgets = true;
	return pr_copy(&join.base, NULL);
}

/* ---- Add ---- */

static bool outlet_is_position(const struct ac_consumers *host, const char *text)
{
	uint64_t *offsets = RT_MUST(calloc(host->options.shard_count, sizeof(*offsets)));
	bool valid = pr_position_parse(text, offsets, host->options.shard_count);
	free(offsets);
	return valid;
}

/* Returns why the settings that shape the events do not go together, or NULL. */
static const char *outlet_check_shape(
	const struct ac_consumers *host, const Troupe__Consumers__Outlet *outlet, const char *topic)
{
	if (ac_outlet_is_shaped(outlet) &&
		!ac_feature_is_on(host->options.registry, AC_FEATURE_INLETS)) {
		return "these settings are off " AC_INLETS_ARE_OFF;
	}
	if (outlet->single && (topic[0] != '\0' || outlet->batch != 0)) {
		return "--single is for a webhook without --batch";
	}
	if (outlet->mapper[0] != '\0' && !ac_type_name_is_good(rt_bytes_str(outlet->mapper))) {
		return "the name of a mapper must match [a-z][a-z0-9_-]{0,31}";
	}
	return outlet->n_types == 0 && strstr(topic, AC_OUTLET_TYPE) != NULL
		       ? "a topic with " AC_OUTLET_TYPE
			 " needs --type, or each new type would stop the outlet"
		       : NULL;
}

/* Validates the outlet's fields that ac_consumer_check_join does not validate, and copies the
 * outlet's start position into `join`, the request that registers it as a consumer. Returns false,
 * with the call failed, if a field is invalid. */
static bool outlet_check(const struct ac_consumer_waiter *waiter,
	const Troupe__Consumers__Outlet *outlet, Troupe__Consumers__Join *join)
{
	const uint32_t bad = TROUPE__CODE__CODE_BAD_REQUEST;
	struct ac_outlet_url url;
	struct rt_errinfo info = {0};
	if (!ac_type_name_is_good(rt_bytes_str(waiter->name)) || strcmp(waiter->name, "all") == 0) {
		return !ac_consumers_fail(waiter->call, bad,
			"the name of an outlet must match [a-z][a-z0-9_-]{0,31}, and not be "
			"\"all\"");
	}
	if (ac_outlet_url_read(outlet->url, &url, &info) != RT_OK) {
		return !ac_consumers_fail(waiter->call, bad, "%s", info.text);
	}
	if (outlet->batch != 0 && ac_outlet_url_is_kafka(outlet->url)) {
		return !ac_consumers_fail(waiter->call, bad, "only a webhook has a batch size");
	}
	const char *wrong = outlet_check_shape(waiter->host, outlet, url.topic);
	if (wrong != NULL) {
		return !ac_consumers_fail(waiter->call, bad, "%s", wrong);
	}
	bool fits = outlet->n_events <= EVENTS_MAX;
	for (size_t i = 0; fits && i < outlet->n_events; i++) {
		fits = outlet->events[i][0] != '\0' && strlen(outlet->events[i]) <= PR_NAME_MAX;
	}
	if (!fits) {
		return !ac_consumers_fail(waiter->call, bad,
			"an outlet can name up to %u events, each with 1 to %u bytes", EVENTS_MAX,
			PR_NAME_MAX);
	}
	join->start_now = strcmp(outlet->start, "now") == 0;
	if (outlet->start[0] != '\0' && !join->start_now &&
		!rt_instant_parse(outlet->start, &join->start_time_ms) &&
		!outlet_is_position(waiter->host, outlet->start)) {
		return !ac_consumers_fail(waiter->call, bad,
			"cannot start at \"%.80s\": expected beginning, now, a time such as "
			"2026-11-29T12:00:00Z, or a position of this cluster's feed",
			outlet->start);
	}
	return true;
}

/* Returns NULL, with the call failed, if no further outlet can be registered. */
static struct ac_consumer *outlet_new(struct ac_consumer_waiter *waiter,
	const Troupe__Consumers__Outlet *outlet, const Troupe__Consumers__Join *join)
{
	const uint32_t count = ac_claims_count_outlets(waiter->host);
	if (count >= AC_OUTLETS_MAX) {
		(void)ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_TOO_LARGE,
			"cannot add \"%s\": the cluster has %u outlets, which is the limit",
			waiter->name, count);
		return NULL;
	}
	struct ac_consumer *consumer =
		ac_claims_admit(waiter->host, waiter->name, join, waiter->call, true);
	if (consumer != NULL) {
		const struct rt_bytes packed = pr_pack(&outlet->base);
		ac_subscription_begin(consumer, join,
			outlet_is_position(waiter->host, outlet->start) ? outlet->start : "");
		consumer->entry->subscription->outlet =
			(ProtobufCBinaryData){packed.size, (uint8_t *)(uintptr_t)packed.data};
		consumer->subscription.outlet = pr_copy(&outlet->base, NULL);
	}
	return consumer;
}

static bool outlet_is_same(
	const struct ac_consumer *consumer, const Troupe__Consumers__Outlet *outlet)
{
	const ProtobufCBinaryData *stored = &consumer->entry->subscription->outlet;
	const struct rt_bytes packed = pr_pack(&outlet->base);
	const bool same = rt_bytes_equal(packed, rt_bytes_of(stored->data, stored->len));
	rt_bytes_free(packed);
	return same;
}

/* Registers the outlet for an Add call. Returns true once the call has its response: it has failed,
 * or the outlet's start position is known and its registry entry is durable. */
static bool outlet_register(struct ac_consumer_waiter *waiter,
	const Troupe__Consumers__Outlet *outlet, const Troupe__Consumers__Join *join)
{
	struct ac_consumer *consumer = ac_outlet_find(waiter);
	if (consumer != NULL && !outlet_is_same(consumer, outlet)) {
		return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
			"the outlet %s exists with other settings; to change them, pause it, note "
			"the "
			"position in troupe outlet status, remove it, and add it with --start "
			"POSITION",
			waiter->name);
	}
	consumer = consumer != NULL ? consumer : outlet_new(waiter, outlet, join);
	if (consumer == NULL) {
		return true;
	}
	waiter->stage = 1;
	ac_consumer_touch(consumer);
	if (consumer->start != NULL) {
		return false;
	}
	(void)ac_claims_record(consumer, join);
	return !consumer->dirty && waiter->host->saving != consumer && ac_consumer_list(waiter);
}

bool ac_outlet_add(struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Ask *ask = waiter->message;
	const Troupe__Consumers__Join empty = TROUPE__CONSUMERS__JOIN__INIT;
	if (ask->outlet == NULL) {
		return ac_consumers_fail(
			waiter->call, TROUPE__CODE__CODE_BAD_REQUEST, "field outlet: is missing");
	}
	Troupe__Consumers__Join *join = ac_outlet_join_new(ask->outlet, &empty);
	bool finished = !outlet_check(waiter, ask->outlet, join) ||
			!ac_consumer_check_join(join, waiter->call) ||
			!ac_subscription_check(waiter->host, join, waiter->call) ||
			outlet_register(waiter, ask->outlet, join);
	troupe__consumers__join__free_unpacked(join, NULL);
	return finished;
}

/*
 * subscription.c - keeps the position of a projection that has no database: a subscription in
 * workers, or an outlet.
 *
 * The position is part of the consumer's entry in the registry. Each save is a record in the meta
 * group's log, so saves are spaced out, and a new leader repeats the deliveries since the last one.
 */
#include "actors/consumer/consumers_core.h"
#include "actors/contract/features.h"
#include "runtime/base/clock.h"
#include "runtime/base/clock_skip.h"
#include "runtime/base/text.h"

#define SAVE_MS   5000u  /* between saves while events are delivered */
#define PASSED_MS 60000u /* between saves while the position only passes other events */

static void subscription_set_text(char **field, const char *text)
{
	char *copy = RT_MUST(strdup(text));
	if (*field != protobuf_c_empty_string) {
		free(*field);
	}
	*field = copy;
}

bool ac_subscription_check(
	const struct ac_consumers *host, Troupe__Consumers__Join *join, struct ac_call *call)
{
	const bool is_outlet = join->kind == TROUPE__CONSUMERS__KIND__KIND_OUTLET;
	if (!join->subscription) {
		return (strcmp(join->database, AC_SUBSCRIPTION_DATABASE) != 0 &&
			       strcmp(join->database, AC_OUTLET_DATABASE) != 0) ||
		       !ac_consumers_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			       "field database: \"%s\" is reserved", join->database);
	}
	if (join->kind == TROUPE__CONSUMERS__KIND__KIND_PROCESS) {
		return !ac_consumers_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field subscription: needs the kind KIND_PROJECTION");
	}
	if (!ac_feature_is_on(host->options.registry, AC_FEATURE_SUBSCRIPTIONS)) {
		return !ac_consumers_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"subscriptions and outlets are off until all nodes run 0.14.0 or later; "
			"then "
			"run troupe cluster upgrade");
	}
	subscription_set_text(
		&join->database, is_outlet ? AC_OUTLET_DATABASE : AC_SUBSCRIPTION_DATABASE);
	join->generation = join->version;
	join->rebuilding = join->parks = false;
	return true;
}

/* "Now" is the moment at which the first version started, so that a later version misses nothing. */
static const char *subscription_earlier_origin(const struct ac_consumer *consumer)
{
	const struct ac_consumer *other;
	TAILQ_FOREACH (other, &consumer->host->consumers, in_host) {
		if (ac_consumer_is_listed(other) && ac_claims_is_of(other, consumer->entry) &&
			other->entry->subscription != NULL) {
			return other->entry->subscription->origin;
		}
	}
	return "";
}

void ac_subscription_begin(
	struct ac_consumer *consumer, const Troupe__Consumers__Join *join, const char *position)
{
	Troupe__Consumer__Subscription kept = TROUPE__CONSUMER__SUBSCRIPTION__INIT;
	position = join->start_now ? subscription_earlier_origin(consumer) : position;
	kept.position = kept.origin = (char *)(uintptr_t)position;
	kept.cluster = (char *)(uintptr_t)consumer->host->options.cluster;
	consumer->entry->subscription = pr_copy(&kept.base, NULL);
	ac_consumer_projection_set_position(consumer, join, position);
}

void ac_subscription_set_origin(struct ac_consumer *consumer)
{
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		consumer->shards[i].stored = consumer->shards[i].origin;
	}
	consumer->projection.starting = false;
	ac_subscription_note_position(consumer, false);
	subscription_set_text(
		&consumer->entry->subscription->origin, consumer->entry->subscription->position);
}

void ac_subscription_resume(struct ac_consumer *consumer)
{
	const Troupe__Consumer__Subscription *kept = consumer->entry->subscription;
	const Troupe__Consumers__Join join = TROUPE__CONSUMERS__JOIN__INIT;
	if (kept->outlet.len > 0 && consumer->subscription.outlet == NULL) {
		consumer->subscription.outlet = RT_MUST(troupe__consumers__outlet__unpack(
			NULL, kept->outlet.len, kept->outlet.data));
	}
	if (strcmp(kept->cluster, consumer->host->options.cluster) == 0) {
		ac_consumer_projection_set_position(consumer, &join, kept->position);
		return;
	}
	/* The receiver may have events that a restore has lost, and would take new events with the
	 * same sequence numbers for repeats. */
	char *why =
		rt_text_format("its events so far came from the cluster %s, and this cluster is "
			       "%s, which was restored or recovered from it",
			kept->cluster, consumer->host->options.cluster);
	ac_consumers_keep_text(&consumer->stream.gone, rt_bytes_str(why));
	ac_consumers_keep_text(&consumer->error, rt_bytes_str(why));
	free(why);
}

void ac_subscription_note_position(struct ac_consumer *consumer, bool delivered)
{
	Troupe__Consumer__Subscription *kept = consumer->entry->subscription;
	if (kept == NULL) {
		return;
	}
	char *position = ac_consumer_projection_print(consumer, false);
	if (strcmp(position, kept->position) != 0) {
		subscription_set_text(&kept->position, position);
		consumer->subscription.unsaved = true;
		consumer->subscription.delivered = consumer->subscription.delivered || delivered;
	}
	free(position);
}

void ac_subscription_run(struct ac_consumer *consumer, bool now)
{
	const uint64_t now_ms = ac_consumers_now_ms(consumer->host);
	const uint64_t pause_ms = consumer->subscription.delivered ? SAVE_MS : PASSED_MS;
	if (consumer->subscription.unsaved && ac_consumer_is_listed(consumer) &&
		(now || consumer->subscription.saved_ms == 0 ||
			now_ms >= consumer->subscription.saved_ms + pause_ms)) {
		consumer->subscription.unsaved = consumer->subscription.delivered = false;
		consumer->subscription.saved_ms = now_ms;
		consumer->dirty = true;
		ac_consumers_wake(consumer->host);
	}
}

bool ac_subscription_order(struct ac_consumer *consumer, const char *verb, struct ac_call *call)
{
	Troupe__Consumer__Subscription *kept = consumer->entry->subscription;
	/* Kafka has an outlet's position too, and would move it forward again. */
	const bool rebuilds = strcmp(verb, "rebuild") == 0 && !ac_consumer_is_outlet(consumer);
	if (!rebuilds && strcmp(verb, "take-over") != 0) {
		return !ac_consumers_fail(call, TROUPE__CODE__CODE_REFUSED,
			"%.40s does not apply to %s, which is %s and has no tables or parked "
			"events",
			verb, consumer->entry->name,
			ac_consumer_is_outlet(consumer) ? "an outlet" : "a subscription");
	}
	if (rebuilds) {
		ac_stream_close(consumer);
		subscription_set_text(&kept->position, kept->origin);
		/* From now on it counts as free of what was erased or deleted earlier. */
		consumer->entry->created_ms = rt_clock_wall_ms() + rt_clock_skipped_ms();
	}
	subscription_set_text(&kept->cluster, consumer->host->options.cluster);
	free(consumer->error);
	consumer->error = NULL;
	ac_subscription_resume(consumer);
	consumer->dirty = true;
	ac_consumer_wake(consumer);
	return true;
}

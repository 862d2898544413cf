/*
 * subscription.c - keeps the position of a consumer that has no database to store it in: a
 * subscription in workers, or an outlet.
 *
 * The consumer's registry entry in memory has the current position. If an ordinary shard serves the
 * consumer (its "home shard"), it saves the position as a row (position_rows.c). If the meta group
 * serves it, the whole entry is saved. Each save writes a record, so saves are spaced out, and a
 * new leader repeats the deliveries since the last save.
 */
#include "actors/catalog/features.h"
#include "actors/consumer/consumers_core.h"
#include "runtime/base/clock.h"
#include "runtime/base/clock_skip.h"
#include "runtime/base/text.h"

/* Stored as a subscription's cluster id if the node has started from a copy of its data directory,
 * so that the subscription does not resume. */
#define COPIED      "copy"
#define SAVE_MS     5000u /* interval between saves while events are delivered */
/* interval between saves of the position while the subscription's filter excludes all events */
#define PASSED_MS   60000u
/* Saving a position writes a record to the consumer's home shard (the shard that serves it), which
 * moves the feed's end, and so would cause another save. To keep an idle cluster's logs from
 * growing, a position that has advanced by only a few records in a home shard is rarely saved. */
#define FEW_RECORDS 1000u
#define FEW_MS      3600000u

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
	ac_consumers_set_field(&join->database,
		rt_bytes_str(is_outlet ? AC_OUTLET_DATABASE : AC_SUBSCRIPTION_DATABASE));
	join->generation = join->version;
	join->rebuilding = join->parks = false;
	return true;
}

/* Returns the feed position at which an earlier version of the subscription started, or "". A later
 * version that starts "now" begins at that position too, so that it misses no event. */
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

/* Returns the time to record as when this cluster took over the subscription's position. That is
 * the current time, but not earlier than the last start from a copied data directory (copied_ms).
 * An earlier time would make the position look as if it came from before the copy. */
static uint64_t subscription_adoption_ms(const struct ac_consumer *consumer)
{
	const uint64_t now_ms = rt_clock_wall_ms(), copied_ms = consumer->host->options.copied_ms;
	return now_ms > copied_ms ? now_ms : copied_ms;
}

void ac_subscription_begin(
	struct ac_consumer *consumer, const Troupe__Consumers__Join *join, const char *position)
{
	Troupe__Consumer__Subscription kept = TROUPE__CONSUMER__SUBSCRIPTION__INIT;
	position = join->start_now ? subscription_earlier_origin(consumer) : position;
	kept.position = kept.origin = (char *)(uintptr_t)position;
	kept.cluster = (char *)(uintptr_t)consumer->host->options.cluster;
	kept.adopted_ms = subscription_adoption_ms(consumer);
	kept.at_home = ac_consumers_is_home(consumer->host);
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
	ac_consumers_set_field(&consumer->entry->subscription->origin,
		rt_bytes_str(consumer->entry->subscription->position));
}

static bool subscription_is_of_cluster(const struct ac_consumer *consumer)
{
	return strcmp(consumer->entry->subscription->cluster, consumer->host->options.cluster) == 0;
}

void ac_subscription_resume(struct ac_consumer *consumer)
{
	const Troupe__Consumer__Subscription *kept = consumer->entry->subscription;
	const Troupe__Consumers__Join join = TROUPE__CONSUMERS__JOIN__INIT;
	if (kept->outlet.len > 0 && consumer->subscription.outlet == NULL) {
		consumer->subscription.outlet = RT_MUST(troupe__consumers__outlet__unpack(
			NULL, kept->outlet.len, kept->outlet.data));
	}
	if (subscription_is_of_cluster(consumer)) {
		ac_consumer_projection_set_position(consumer, &join, kept->position);
		return;
	}
	/* Do not resume: the subscriber may have received events that a restore has lost. It would
	 * drop new events with the same sequence numbers as duplicates. */
	char *why =
		strcmp(kept->cluster, COPIED) == 0
			? rt_text_format("the node has started from a copy of its data directory, "
					 "which may lack events that were delivered")
			: rt_text_format("its events so far came from the cluster %s, and this "
					 "cluster is %s, which was restored or recovered from it",
				  kept->cluster, consumer->host->options.cluster);
	ac_stream_set_gone(consumer, why);
}

void ac_subscription_note_position(struct ac_consumer *consumer, bool delivered)
{
	Troupe__Consumer__Subscription *kept = consumer->entry->subscription;
	if (kept == NULL) {
		return;
	}
	char *position = ac_consumer_projection_print(consumer, false);
	if (strcmp(position, kept->position) != 0) {
		ac_consumers_set_field(&kept->position, rt_bytes_str(position));
		consumer->subscription.unsaved = true;
		consumer->subscription.delivered = consumer->subscription.delivered || delivered;
	}
	free(position);
}

static uint64_t subscription_sum(const struct ac_consumer *consumer)
{
	uint64_t sum = 0;
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		sum += consumer->shards[i].stored;
	}
	return sum;
}

static bool subscription_is_due(const struct ac_consumer *consumer)
{
	const uint64_t saved_ms = consumer->subscription.saved_ms;
	const uint64_t since_ms = ac_consumers_now_ms(consumer->host) - saved_ms;
	if (saved_ms == 0 || consumer->subscription.delivered) {
		return saved_ms == 0 || since_ms >= SAVE_MS;
	}
	return since_ms >= FEW_MS ||
	       (since_ms >= PASSED_MS &&
		       (!ac_consumers_is_home(consumer->host) ||
			       subscription_sum(consumer) - consumer->subscription.saved_sum >
				       FEW_RECORDS));
}

const char *ac_subscription_saved_position(const struct ac_consumer *consumer)
{
	const char *position =
		consumer->subscription.written_offset <= consumer->host->options.shard->committed
			? consumer->subscription.written
			: consumer->subscription.saved;
	return position != NULL ? position : "";
}

/* Notes that the subscription's position was written at `offset` in the log of the shard that
 * stores it. The position counts as saved once that offset is committed. */
static void subscription_note_written(struct ac_consumer *consumer, uint64_t offset)
{
	char *saved = RT_MUST(strdup(ac_subscription_saved_position(consumer)));
	free(consumer->subscription.saved);
	free(consumer->subscription.written);
	consumer->subscription.saved = saved;
	consumer->subscription.written = RT_MUST(strdup(consumer->entry->subscription->position));
	consumer->subscription.written_offset = offset;
}

/* Stores the subscription's position in its row, but only once the consumer's registry entry is
 * durable. A row is valid only for the entry with the same `created_ms`, and a rebuild changes that
 * value. If the new row were written first, a crash could leave the old entry without a valid
 * row. */
static bool subscription_write_row(struct ac_consumer *consumer)
{
	const uint64_t offset =
		consumer->dirty || consumer->host->saving == consumer
			? 0
			: ac_position_rows_write(consumer, consumer->entry->subscription->position);
	if (offset != 0) {
		subscription_note_written(consumer, offset);
	}
	return offset != 0;
}

void ac_subscription_run(struct ac_consumer *consumer, bool now)
{
	const bool is_home = ac_consumers_is_home(consumer->host);
	if (!consumer->subscription.unsaved || !ac_consumer_is_listed(consumer) ||
		!(now || subscription_is_due(consumer)) ||
		(is_home && !subscription_write_row(consumer))) {
		return;
	}
	consumer->subscription.unsaved = consumer->subscription.delivered = false;
	consumer->subscription.saved_ms = ac_consumers_now_ms(consumer->host);
	consumer->subscription.saved_sum = subscription_sum(consumer);
	if (!is_home) {
		consumer->dirty = true;
		ac_consumers_wake(consumer->host);
	}
}

/* Rewrites the position's row after the registry entry was saved. At a load the row overrides the
 * position in the entry, so the row must not be older. */
void ac_subscription_note_saved(struct ac_consumer *consumer)
{
	if (consumer->entry->subscription == NULL || !ac_consumers_is_home(consumer->host)) {
		return;
	}
	if (consumer->removed) {
		(void)ac_position_rows_write(consumer, NULL);
	} else if (subscription_is_of_cluster(consumer)) {
		consumer->subscription.unsaved = true;
		consumer->subscription.saved_ms = 0;
		ac_subscription_run(consumer, true);
	}
}

void ac_subscription_load(struct ac_consumer *consumer)
{
	Troupe__Consumer__Subscription *kept = consumer->entry->subscription;
	const bool is_home = ac_consumers_is_home(consumer->host);
	const char *position = is_home ? ac_position_rows_take(consumer) : NULL;
	if (position != NULL) {
		ac_consumers_set_field(&kept->position, rt_bytes_str(position));
	}
	if (kept->adopted_ms < consumer->host->options.copied_ms &&
		subscription_is_of_cluster(consumer)) {
		ac_consumers_set_field(&kept->cluster, rt_bytes_str(COPIED));
		consumer->dirty = true;
	}
	ac_subscription_resume(consumer);
	if (!is_home) {
		return;
	}
	subscription_note_written(consumer, 0);
	if (subscription_is_of_cluster(consumer)) {
		consumer->dirty = !kept->at_home;
		consumer->subscription.unsaved = position == NULL;
	} else if (position == NULL && kept->at_home) {
		char *why =
			rt_text_format("%s. Shard %u has no saved position for it, so a take-over "
				       "goes back to an earlier one, and may repeat all events",
				consumer->error, consumer->host->options.shard->index);
		ac_consumers_keep_text(&consumer->error, rt_bytes_str(why));
		free(why);
	}
	kept->at_home = true;
}

bool ac_subscription_order(struct ac_consumer *consumer, const char *verb, struct ac_call *call)
{
	Troupe__Consumer__Subscription *kept = consumer->entry->subscription;
	/* An outlet cannot be rebuilt: Kafka also stores the outlet's position, and would move a
	 * rewound position forward again. */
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
		ac_consumers_set_field(&kept->position, rt_bytes_str(kept->origin));
		/* After a rebuild, the subscriber counts as new: it is assumed to hold no data that
		 * was erased or deleted earlier. */
		consumer->entry->created_ms = rt_clock_wall_ms() + rt_clock_skipped_ms();
		consumer->entry->since_ms = 0;
		consumer->entry->has_skipped = false;
		ac_scope_reset(consumer);
	}
	kept->adopted_ms = subscription_adoption_ms(consumer);
	ac_consumers_set_field(&kept->cluster, rt_bytes_str(consumer->host->options.cluster));
	free(consumer->error);
	consumer->error = NULL;
	ac_subscription_resume(consumer);
	consumer->dirty = true;
	ac_consumer_wake(consumer);
	return true;
}

/* listing.c - derives the state of a consumer as operators see it, and responds to List. */
#include <stdio.h>

#include "actors/consumer/consumers_core.h"
#include "actors/entity/reply.h"
#include "actors/module/outlet_url.h"
#include "proto/position.h"
#include "proto/shard_offsets.h"
#include "runtime/base/arena.h"
#include "runtime/base/clock.h"

#define PLACE_TEXT 32u

static bool listing_stalls(
	const struct ac_consumer *consumer, const struct ac_queued_event *pending)
{
	return pending != NULL && pending->since_ms != 0 &&
	       ac_consumers_now_ms(consumer->host) - pending->since_ms >= AC_CONSUMER_STALL_MS;
}

/* Looks at the first event of each shard's queue, and returns the one that has been stalled
 * longest. Returns NULL if none is stalled. */
static struct ac_queued_event *listing_stalled_event(const struct ac_consumer *consumer)
{
	struct ac_queued_event *oldest = NULL;
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		struct ac_queued_event *first = TAILQ_FIRST(&consumer->shards[i].queue);
		if (listing_stalls(consumer, first) &&
			(oldest == NULL || first->since_ms < oldest->since_ms)) {
			oldest = first;
		}
	}
	return oldest;
}

/* Returns the shard's first failing event, or NULL. */
static struct ac_queued_event *listing_failing_in(
	const struct ac_consumer *consumer, uint32_t shard)
{
	struct ac_queued_event *pending = TAILQ_FIRST(&consumer->shards[shard].queue);
	while (pending != NULL && (pending->failures == 0 || pending->park)) {
		pending = TAILQ_NEXT(pending, in_shard);
	}
	return pending;
}

struct ac_queued_event *ac_consumer_stopped_at(const struct ac_consumer *consumer)
{
	struct ac_queued_event *oldest = NULL;
	for (uint32_t i = 0; consumer->failing > 0 && i < ac_consumer_shard_count(consumer); i++) {
		struct ac_queued_event *pending = listing_failing_in(consumer, i);
		if (pending != NULL &&
			(oldest == NULL || pending->event.time_ms < oldest->event.time_ms)) {
			oldest = pending;
		}
	}
	return oldest != NULL ? oldest : listing_stalled_event(consumer);
}

static uint64_t listing_lag_ms(const struct ac_consumer *consumer)
{
	uint64_t now = rt_clock_wall_ms(), oldest = now;
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		const struct ac_queued_event *first = TAILQ_FIRST(&consumer->shards[i].queue);
		oldest = first != NULL && pr_event_logged_ms(&first->event) < oldest
				 ? pr_event_logged_ms(&first->event)
				 : oldest;
	}
	return now - oldest;
}

static const char *listing_state_of(const struct ac_consumer *consumer)
{
	uint64_t now = ac_consumers_now_ms(consumer->host);
	const struct ac_consumer_session *session;
	bool writes = false, current = false, stalled = false, others = false;
	TAILQ_FOREACH (session, &consumer->sessions, in_consumer) {
		writes = writes ||
			 (ac_consumer_session_can_write(session) && session->failures == 0);
		others = others || session->join->other_cluster;
		current = current || !session->join->outdated;
		stalled = stalled ||
			  (session->ticket != 0 && now - session->sent_ms >= AC_CONSUMER_STALL_MS);
	}
	uint64_t failing_ms = consumer->stream.failing_ms;
	if (consumer->stream.gone != NULL || others) {
		return "another history";
	}
	if (consumer->entry->paused) {
		return "paused";
	}
	if (consumer->session_count == 0) {
		return "no worker";
	}
	if (!current) {
		return "outdated";
	}
	if (consumer->failing > 0 || consumer->stream.has_missed) {
		return "stopped";
	}
	stalled = stalled || !writes || listing_stalled_event(consumer) != NULL ||
		  (failing_ms != 0 && now - failing_ms >= AC_CONSUMER_STALL_MS);
	return stalled ? "stalled" : "running";
}

void ac_consumer_update_state(struct ac_consumer *consumer)
{
	const char *state =
		consumer->front != NULL ? ac_front_state(consumer) : listing_state_of(consumer);
	if (consumer->state == NULL || strcmp(state, consumer->state) != 0) {
		bool loaded = consumer->state == NULL && consumer->heard_ms == 0;
		consumer->state_ms =
			loaded ? consumer->host->led_ms : ac_consumers_now_ms(consumer->host);
		consumer->state = state;
	}
}

/* ---- List ---- */

void *ac_listing_alloc(struct rt_arena *arena, size_t size)
{
	return RT_MUST(rt_arena_alloc(arena, size));
}

static void listing_add_owners(const struct ac_consumer *consumer, Troupe__Consumers__Consumer *out,
	struct rt_arena *arena)
{
	const struct ac_consumer_session *session;
	out->owners = ac_listing_alloc(
		arena, consumer->session_count * sizeof(Troupe__Consumers__Owner *));
	TAILQ_FOREACH (session, &consumer->sessions, in_consumer) {
		Troupe__Consumers__Owner *owner = ac_listing_alloc(arena, sizeof(*owner));
		troupe__consumers__owner__init(owner);
		owner->worker = session->join->worker;
		owner->code = session->join->code;
		owner->label = session->join->label;
		owner->version = session->join->version;
		owner->lease_ms = session->join->lease_ms;
		for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
			owner->shards += ac_consumer_session_owns(session, i);
		}
		out->owners[out->n_owners++] = owner;
		out->in_flight += session->flight_count;
	}
}

static char *listing_position(const struct ac_consumer *consumer, struct rt_arena *arena)
{
	uint32_t count = ac_consumer_shard_count(consumer);
	uint64_t *offsets = ac_listing_alloc(arena, count * sizeof(*offsets));
	char *text = ac_listing_alloc(arena, PR_POSITION_MAX(count));
	for (uint32_t i = 0; i < count; i++) {
		offsets[i] = consumer->shards[i].stored;
	}
	pr_position_print(offsets, count, text);
	return text;
}

/* Returns a failing event at or before `position`, which keeps the consumer from reaching that
 * position. If there is no such event, or `position` is "", returns the result of
 * ac_consumer_stopped_at. */
static const struct ac_queued_event *listing_stop_before(
	const struct ac_consumer *consumer, const char *position)
{
	struct pr_shard_offsets places;
	const bool has_places = consumer->failing > 0 && position[0] != '\0' &&
				pr_shard_offsets_parse(rt_bytes_str(position),
					ac_consumer_shard_count(consumer), &places) == NULL;
	for (uint32_t i = 0; has_places && i < places.count; i++) {
		const struct ac_queued_event *pending =
			listing_failing_in(consumer, places.at[i].shard);
		if (pending != NULL && pending->event.offset <= places.at[i].offset) {
			return pending;
		}
	}
	return ac_consumer_stopped_at(consumer);
}

static void listing_add_stop(const struct ac_consumer *consumer, const char *position,
	Troupe__Consumers__Consumer *out, struct rt_arena *arena)
{
	const struct ac_queued_event *pending = listing_stop_before(consumer, position);
	out->error = consumer->error != NULL ? consumer->error : out->error;
	if (consumer->entry->scope_has_changed && strcmp(consumer->state, "running") == 0) {
		out->error = (char *)(uintptr_t)AC_CONSUMER_SCOPE_CHANGED;
	}
	if (pending != NULL) {
		out->stopped_at = ac_listing_alloc(arena, PLACE_TEXT);
		(void)snprintf(out->stopped_at, PLACE_TEXT, "%u:%llu", pending->event.shard,
			(unsigned long long)pending->event.offset);
		out->stopped_event =
			ac_event_label(&pending->event, ac_listing_alloc(arena, AC_EVENT_LABEL));
		out->error = pending->error != NULL ? pending->error : out->error;
	}
}

static void listing_add_notices(
	const struct ac_consumer *consumer, Troupe__Consumers__Consumer *out)
{
	const struct ac_consumer_session *session;
	out->forgets = out->changes = consumer->session_count > 0 &&
				      !consumer->entry->has_skipped && !consumer->stream.has_missed;
	TAILQ_FOREACH (session, &consumer->sessions, in_consumer) {
		out->forgets = out->forgets && session->join->forgets;
		out->changes = out->changes && session->join->changes;
	}
}

void ac_registration_describe(const Troupe__Consumer__Registration *entry,
	const Troupe__Consumer__Release *release, Troupe__Consumers__Consumer *out)
{
	out->name = entry->name;
	out->kind = (char *)(uintptr_t)ac_registration_kind_name(entry);
	out->n_types = release->n_types;
	out->types = release->types;
	out->tag = release->tag;
	out->version = release->version;
	out->source = release->source;
	out->created_ms = entry->created_ms;
	out->database = entry->database;
	out->generation = entry->generation;
	out->rebuilding = entry->rebuilding;
}

static Troupe__Consumers__Consumer *listing_entry_of(
	struct ac_consumer *consumer, const Troupe__Consumers__Ask *ask, struct rt_arena *arena)
{
	Troupe__Consumers__Consumer *out = ac_listing_alloc(arena, sizeof(*out));
	troupe__consumers__consumer__init(out);
	ac_consumer_update_state(consumer);
	ac_registration_describe(consumer->entry, ac_claims_current(consumer), out);
	out->state = (char *)(uintptr_t)consumer->state;
	out->state_ms = ac_consumers_now_ms(consumer->host) - consumer->state_ms;
	out->position = consumer->positioned ? listing_position(consumer, arena) : out->position;
	out->lag_events = consumer->stream.count;
	out->lag_ms = listing_lag_ms(consumer);
	out->done = consumer->done;
	out->parked = consumer->parked;
	out->rereading = consumer->stream.is_outdated;
	listing_add_notices(consumer, out);
	out->saved_position = (char *)(uintptr_t)ac_subscription_saved_position(consumer);
	out->shard_count = ac_consumer_shard_count(consumer);
	const Troupe__Consumers__Outlet *outlet = consumer->subscription.outlet;
	if (outlet != NULL) {
		out->url = outlet->url;
		out->n_events = outlet->n_events;
		out->events = outlet->events;
		out->compacted = consumer->subscription.compacted;
		out->unreplicated = consumer->subscription.unreplicated;
		out->outlet = ac_outlet_is_shaped(outlet) ? consumer->subscription.outlet : NULL;
		out->cloudevents = outlet->cloudevents;
		out->connected = consumer->subscription.connected && consumer->session_count > 0;
	}
	listing_add_owners(consumer, out, arena);
	listing_add_stop(consumer, ask->position, out, arena);
	if (consumer->front != NULL) {
		ac_front_describe(consumer, out, arena);
	}
	return out;
}

bool ac_registration_is_asked(
	const Troupe__Consumer__Registration *entry, const Troupe__Consumers__Ask *ask)
{
	return (ask->kind[0] == '\0' || strcmp(ask->kind, ac_registration_kind_name(entry)) == 0) &&
	       (ask->database[0] == '\0' || strcmp(ask->database, entry->database) == 0);
}

bool ac_consumer_is_asked(
	const struct ac_consumer *consumer, const struct ac_consumer_waiter *waiter)
{
	bool all = waiter->call->in.kind == TROUPE__KIND__KIND_QUERY &&
		   strcmp(waiter->name, AC_CONSUMERS_ALL) == 0;
	return ac_consumer_is_listed(consumer) &&
	       (all || strcmp(consumer->entry->name, waiter->name) == 0) &&
	       ac_registration_is_asked(consumer->entry, waiter->message);
}

bool ac_consumer_list(struct ac_consumer_waiter *waiter)
{
	struct ac_consumers *host = waiter->host;
	Troupe__Consumers__Consumer *all[AC_CONSUMERS_MAX];
	Troupe__Consumers__Listing listing = TROUPE__CONSUMERS__LISTING__INIT;
	struct ac_consumer *consumer;
	struct rt_arena arena;
	if (!ac_consumers_are_settled(waiter) || !ac_front_are_surveyed(waiter)) {
		return false;
	}
	rt_arena_init(&arena, 0, 0);
	listing.consumers = all;
	TAILQ_FOREACH (consumer, &host->consumers, in_host) {
		if (listing.n_consumers < AC_CONSUMERS_MAX &&
			ac_consumer_is_asked(consumer, waiter)) {
			all[listing.n_consumers++] =
				listing_entry_of(consumer, waiter->message, &arena);
		}
	}
	ac_reply_message(waiter->call, &listing.base);
	rt_arena_done(&arena);
	return true;
}

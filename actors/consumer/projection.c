/*
 * projection.c - delivers transactions to the workers of a projection.
 *
 * The projection's database holds its position, and `stored` is what the service believes that
 * position to be. Each worker has one delivery in flight, for the shards that it owns. An event
 * stays queued until its transaction has committed, so a delivery that fails or is lost needs no
 * undoing. Subscriptions and outlets get the same deliveries, and subscription.c keeps their
 * position.
 */
#include "actors/call/sweep_calls.h"
#include "actors/consumer/consumers_core.h"
#include "actors/consumer/subscription/personal_fields.h"
#include "proto/buffer_fields.h"
#include "proto/position.h"
#include "runtime/base/array.h"
#include "runtime/base/backoff.h"
#include "runtime/base/log.h"
#include "runtime/base/text.h"

#define EMPTY_MS      100u   /* least interval between deliveries that have no events */
#define VERIFY_MS     10000u /* an idle worker gets an empty delivery this often */
#define RETRY_MS      100u
#define RETRY_MAX_MS  5000u
#define ATTEMPTS      3u /* failed attempts before an event is parked */
#define WORK_DELIVERY 2u /* the number of Work's field for deliveries */

/* ---- positions ---- */

static void projection_release(struct ac_consumer_session *session)
{
	struct ac_consumer *consumer = session->consumer;
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		if (consumer->shards[i].busy == session) {
			consumer->shards[i].busy = NULL;
		}
	}
	session->flight_count = 0;
}

void ac_consumer_projection_rewind(struct ac_consumer *consumer)
{
	struct ac_consumer_session *session;
	TAILQ_FOREACH (session, &consumer->sessions, in_consumer) {
		projection_release(session);
		session->voided = session->ticket != 0;
		session->verify = true;
		session->provisional = false;
		session->uncommitted = 0;
	}
	for (uint32_t i = 0;
		!consumer->projection.starting && i < ac_consumer_shard_count(consumer); i++) {
		consumer->shards[i].origin = consumer->shards[i].stored;
	}
	ac_request_cancel(&consumer->projection.request);
	ac_rebuild_reset(consumer);
}

/* A feed position that a projection's worker has read from the view's database. */
struct projection_position {
	uint64_t *offsets;
	uint32_t *marks;
	bool valid;
};

static struct projection_position projection_position_new(uint32_t count, const char *text)
{
	struct projection_position position = {.offsets = RT_MUST(calloc(count, sizeof(uint64_t))),
		.marks = RT_MUST(calloc(count, sizeof(uint32_t)))};
	position.valid = text[0] == '\0' ||
			 pr_position_parse_marked(text, position.offsets, position.marks, count);
	return position;
}

static void projection_position_free(struct projection_position position)
{
	free(position.offsets);
	free(position.marks);
}

/* Records which sweeps may have removed events that the projection's tables have not seen. An empty
 * `position` means empty tables, which start afresh, so earlier sweeps do not matter. Tables that
 * are already filled when first registered may have missed the events of any sweep, so they get the
 * earliest possible creation time. */
static void projection_note_beginning(struct ac_consumer *consumer, const char *position)
{
	if (position[0] == '\0' && ac_consumer_is_listed(consumer)) {
		ac_stream_accept_removals(consumer);
		ac_scope_reset(consumer);
		if (consumer->entry->created_ms == 1) {
			consumer->entry->created_ms = consumer->entry->since_ms;
		}
	} else if (position[0] != '\0' && !ac_consumer_is_listed(consumer)) {
		consumer->entry->created_ms = consumer->entry->since_ms = 1;
	}
}

void ac_consumer_projection_set_position(
	struct ac_consumer *consumer, const Troupe__Consumers__Join *join, const char *position)
{
	uint32_t count = ac_consumer_shard_count(consumer);
	struct projection_position found = projection_position_new(count, position);
	bool starts = position[0] == '\0' && (join->start_now || join->start_time_ms != 0);
	bool same = found.valid && (consumer->positioned || consumer->start != NULL) &&
		    consumer->stream.gone == NULL && starts == consumer->projection.starting;
	for (uint32_t i = 0; same && i < count; i++) {
		same = found.offsets[i] == consumer->shards[i].stored &&
		       found.marks[i] == consumer->shards[i].stored_mark;
	}
	if (!same) {
		ac_stream_close(consumer);
		ac_start_free(&consumer->start);
		for (uint32_t i = 0; found.valid && i < count; i++) {
			consumer->shards[i].stored = consumer->shards[i].origin = found.offsets[i];
			consumer->shards[i].stored_mark = found.marks[i];
		}
		free(consumer->stream.gone);
		consumer->stream.gone = NULL;
		consumer->projection.starting = starts;
		if (consumer->entry->subscription == NULL) {
			projection_note_beginning(consumer, position);
		}
		consumer->positioned = found.valid && !starts;
		consumer->start = starts ? ac_start_new(consumer, join->start_time_ms) : NULL;
		ac_consumer_wake(consumer);
	}
	if (!found.valid) {
		ac_stream_set_gone(
			consumer, rt_text_format("the stored position does not belong to this "
						 "cluster's feed, so the tables need a rebuild: %s",
					  position));
	}
	projection_position_free(found);
}

static bool projection_is_failing(const struct ac_queued_event *pending)
{
	return pending->failures > 0 && !pending->park;
}

/* Records that the database has reached this offset in the shard, and frees the events up to it. */
static void projection_store(
	struct ac_consumer *consumer, uint32_t index, uint64_t offset, uint32_t mark)
{
	struct ac_consumer_shard *shard = &consumer->shards[index];
	for (struct ac_queued_event *pending = TAILQ_FIRST(&shard->queue), *next;
		pending != NULL && pending->event.offset <= offset; pending = next) {
		next = TAILQ_NEXT(pending, in_shard);
		consumer->failing -= projection_is_failing(pending);
		ac_stream_remove(consumer, pending);
	}
	shard->stored = offset;
	shard->stored_mark = mark;
	/* These events are already applied, so skip them when reading the feed. */
	if (offset > shard->read) {
		shard->read = offset;
		shard->mark = mark;
	}
}

static void projection_run(struct ac_consumer *consumer)
{
	uint32_t count = ac_consumer_shard_count(consumer);
	if (ac_start_find_origin(consumer)) {
		consumer->positioned = true;
		ac_consumer_wake(consumer);
		if (consumer->entry->subscription != NULL) {
			ac_subscription_set_origin(consumer);
		}
	}
	ac_subscription_run(consumer, false);
	for (uint32_t i = 0; consumer->joined && i < count; i++) {
		struct ac_queued_event *pending = TAILQ_FIRST(&consumer->shards[i].queue);
		for (; pending != NULL && consumer->failing > 0;
			pending = TAILQ_NEXT(pending, in_shard)) {
			pending->due_ms = 0;
		}
	}
	consumer->joined = false;
	ac_rebuild_run(consumer);
	ac_waiting_break_cycles(consumer);
}

/* ---- building a delivery ---- */

/* Returns the first event that the projection has failed to apply, among the queued events of the
 * record that begins with `first`; or NULL. */
static const struct ac_queued_event *projection_failing_in(const struct ac_queued_event *first)
{
	for (const struct ac_queued_event *pending = first;
		pending != NULL && pending->event.offset == first->event.offset;
		pending = TAILQ_NEXT(pending, in_shard)) {
		if (projection_is_failing(pending)) {
			return pending;
		}
	}
	return NULL;
}

static void projection_count_failure(struct ac_consumer *consumer, struct ac_queued_event *pending)
{
	consumer->failing += pending->failures++ == 0;
	pending->due_ms = ac_consumers_now_ms(consumer->host) +
			  rt_backoff_ms(pending->failures - 1, RETRY_MS, RETRY_MAX_MS);
}

static bool projection_omits_personal(const struct ac_consumer *consumer)
{
	return consumer->subscription.outlet != NULL &&
	       consumer->subscription.outlet->without_personal;
}

static bool projection_reads(struct ac_consumer_session *session, struct ac_queued_event *pending)
{
	const struct ac_consumer *consumer = session->consumer;
	if (projection_omits_personal(consumer) &&
		!ac_personal_fields_are_known(consumer->host->options.registry, &pending->event)) {
		ac_consumers_keep_text(
			&pending->error, rt_bytes_str("no release declares this event, so its "
						      "personal fields are unknown"));
		return false;
	}
	return ac_readers_admit(
		&session->readers, consumer->entry, &pending->event, &pending->error);
}

/* Returns true if the worker's session may get the record that begins with `first`. An event that
 * the worker's release would misread stops the projection. The event is not parked, because another
 * release can read it. */
static bool projection_admits(struct ac_consumer_session *session, struct ac_queued_event *first)
{
	const struct ac_consumer_shard *ceiling = session->consumer->projection.ceiling;
	if (ceiling != NULL && first->event.offset > ceiling[first->event.shard].stored) {
		return false;
	}
	for (struct ac_queued_event *pending = first;
		pending != NULL && pending->event.offset == first->event.offset;
		pending = TAILQ_NEXT(pending, in_shard)) {
		if (!pending->park && !projection_reads(session, pending)) {
			projection_count_failure(session->consumer, pending);
			return false;
		}
	}
	return ac_waiting_is_over(session->consumer, first, session->join->cause_wait_ms);
}

/* Adds all events of the next record to the delivery: a position cannot point inside a record. */
static void projection_take_record(
	struct ac_consumer_session *session, struct ac_consumer_shard *shard)
{
	uint64_t offset = shard->cursor->event.offset;
	uint64_t now = ac_consumers_now_ms(session->consumer->host);
	while (shard->cursor != NULL && shard->cursor->event.offset == offset) {
		struct ac_queued_event *pending = shard->cursor;
		RT_ARRAY_GROW(session->flight, session->flight_cap, session->flight_count + 1);
		session->flight[session->flight_count++] = pending;
		session->flight_bytes += pending->size;
		pending->since_ms = pending->since_ms != 0 ? pending->since_ms : now;
		shard->cursor = TAILQ_NEXT(pending, in_shard);
	}
}

/* Adds a failed record whose retry is due. It is sent alone, so that it cannot fail other
 * events. */
static bool projection_take_retry(struct ac_consumer_session *session)
{
	struct ac_consumer *consumer = session->consumer;
	uint64_t now = ac_consumers_now_ms(consumer->host);
	for (uint32_t i = 0; consumer->failing > 0 && i < ac_consumer_shard_count(consumer); i++) {
		struct ac_consumer_shard *shard = &consumer->shards[i];
		const struct ac_queued_event *failing =
			shard->building ? projection_failing_in(shard->cursor) : NULL;
		if (failing != NULL && failing->due_ms <= now && !session->retried &&
			projection_admits(session, shard->cursor)) {
			projection_take_record(session, shard);
			return true;
		}
	}
	return false;
}

static bool projection_has_capacity(const struct ac_consumer_session *session)
{
	return session->flight_count < session->join->max_events &&
	       session->flight_bytes < AC_CONSUMER_WORK_BYTES;
}

/* Adds records from the shards round robin, until the delivery is full or no record is ready. */
static void projection_take_events(struct ac_consumer_session *session)
{
	struct ac_consumer *consumer = session->consumer;
	uint32_t count = ac_consumer_shard_count(consumer);
	for (uint32_t idle = 0; idle < count && projection_has_capacity(session); idle++) {
		session->turn = (session->turn + 1) % count;
		struct ac_consumer_shard *shard = &consumer->shards[session->turn];
		while (shard->building && shard->cursor != NULL &&
			projection_has_capacity(session) &&
			(consumer->failing == 0 || projection_failing_in(shard->cursor) == NULL) &&
			projection_admits(session, shard->cursor)) {
			projection_take_record(session, shard);
			idle = 0;
		}
	}
}

/* Selects the shards for a delivery, and returns their number. A projection that starts later than
 * the feed's beginning first gets all shards, so that it stores its whole start position in one
 * transaction: a shard left at offset 0 would mean "from the beginning". */
static uint32_t projection_begin(struct ac_consumer_session *session)
{
	struct ac_consumer *consumer = session->consumer;
	uint32_t taken = 0;
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		struct ac_consumer_shard *shard = &consumer->shards[i];
		shard->building =
			shard->busy == NULL &&
			(consumer->projection.starting || ac_consumer_session_owns(session, i));
		shard->cursor = shard->building ? TAILQ_FIRST(&shard->queue) : NULL;
		taken += shard->building;
	}
	session->flight_bytes = 0;
	return taken;
}

/* Sets the end offset `to` of each shard in the delivery. Returns true if any shard advances. */
static bool projection_cut(struct ac_consumer *consumer)
{
	const struct ac_consumer_shard *ceiling = consumer->projection.ceiling;
	bool moves = false;
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		struct ac_consumer_shard *shard = &consumer->shards[i];
		if (shard->building) {
			shard->to = shard->cursor != NULL ? shard->cursor->event.offset - 1
							  : shard->read;
			shard->to_mark = shard->to == shard->stored ? shard->stored_mark
					 : shard->cursor != NULL    ? shard->cursor->mark
								    : shard->mark;
			if (ceiling != NULL && shard->to > ceiling[i].stored) {
				const struct ac_consumer_shard *limit =
					ceiling[i].stored > shard->stored ? &ceiling[i] : shard;
				shard->to = limit->stored;
				shard->to_mark = limit->stored_mark;
			}
			moves = moves || shard->to != shard->stored;
		}
	}
	return moves;
}

char *ac_consumer_projection_print(const struct ac_consumer *consumer, bool to)
{
	uint32_t count = ac_consumer_shard_count(consumer);
	struct projection_position position = projection_position_new(count, "");
	char *text = RT_MUST(malloc(PR_POSITION_MAX(count)));
	for (uint32_t i = 0; i < count; i++) {
		const struct ac_consumer_shard *shard = &consumer->shards[i];
		position.offsets[i] = to && shard->building ? shard->to : shard->stored;
		position.marks[i] = to && shard->building ? shard->to_mark : shard->stored_mark;
	}
	pr_position_print_marked(position.offsets, position.marks, count, text);
	projection_position_free(position);
	return text;
}

static void projection_pack(struct ac_consumer_session *session, struct pr_buffer *work)
{
	struct ac_consumer *consumer = session->consumer;
	uint32_t count = ac_consumer_shard_count(consumer);
	Troupe__Consumers__Delivery delivery = TROUPE__CONSUMERS__DELIVERY__INIT;
	Troupe__Consumers__Park *parks =
		RT_MUST(malloc(session->flight_count * sizeof(*parks) + 1));
	delivery.park =
		RT_MUST(malloc(session->flight_count * sizeof(Troupe__Consumers__Park *) + 1));
	delivery.ticket = session->ticket;
	delivery.more = ac_consumer_is_outlet(consumer) && !ac_consumer_is_held(consumer) &&
			!projection_has_capacity(session);
	delivery.from = ac_consumer_projection_print(consumer, false);
	delivery.to = ac_consumer_projection_print(consumer, true);
	delivery.shards = RT_MUST(calloc(count, sizeof(*delivery.shards)));
	for (uint32_t i = 0; i < count; i++) {
		if (consumer->shards[i].building) {
			consumer->shards[i].busy = session;
			delivery.shards[delivery.n_shards++] = i;
		}
	}
	delivery.events.data = RT_MUST(malloc(session->flight_bytes + 1));
	for (size_t i = 0; i < session->flight_count; i++) {
		const struct ac_queued_event *pending = session->flight[i];
		uint8_t *at = delivery.events.data + delivery.events.len;
		at = projection_omits_personal(consumer)
			     ? ac_personal_fields_omit(consumer->host->options.registry,
				       &consumer->host->registry.marks, pending->event, at)
			     : rt_bytes_put(at, rt_bytes_of(pending->bytes, pending->size));
		delivery.events.len = (size_t)(at - delivery.events.data);
		if (pending->park) {
			Troupe__Consumers__Park *park = &parks[delivery.n_park];
			troupe__consumers__park__init(park);
			park->event = (uint32_t)i;
			park->error = pending->error;
			park->attempts = pending->failures;
			delivery.park[delivery.n_park++] = park;
		}
	}
	pr_buffer_message(work, WORK_DELIVERY, &delivery.base);
	free(delivery.events.data);
	free(delivery.shards);
	free(delivery.to);
	free(delivery.from);
	free(delivery.park);
	free(parks);
}

static void projection_deliver(struct ac_consumer_session *session, struct pr_buffer *work)
{
	struct ac_consumer *consumer = session->consumer;
	uint64_t now = ac_consumers_now_ms(consumer->host);
	if (session->ticket != 0 || session->share == 0 || projection_begin(session) == 0) {
		return;
	}
	consumer->projection.ceiling = ac_rebuild_ceiling(consumer);
	/* Alternate between retrying a failed record and delivering other events, so neither
	 * starves. */
	session->retried = projection_take_retry(session);
	if (!session->retried) {
		projection_take_events(session);
	}
	bool moves = projection_cut(consumer);
	/* Only a delivery finds out that a restore of the database has moved the position back. */
	bool is_due = consumer->entry->subscription == NULL && now >= session->sent_ms + VERIFY_MS;
	if (session->flight_count > 0 || session->verify || is_due ||
		(moves && now >= session->sent_ms + EMPTY_MS)) {
		session->ticket = ++consumer->host->tickets;
		session->sent_ms = now;
		session->verify = false;
		projection_pack(session, work);
	}
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		consumer->shards[i].building = false;
	}
	consumer->projection.ceiling = NULL;
}

/* ---- results ---- */

void ac_consumer_projection_park(struct ac_consumer *consumer, struct ac_queued_event *pending)
{
	char label[AC_EVENT_LABEL];
	ac_event_label(&pending->event, label);
	rt_log(RT_LOG_WARN, "consumer", "%s %s %s %u:%llu, %s", ac_consumer_kind_name(consumer),
		consumer->entry->name, consumer->entry->subscription != NULL ? "skips" : "parks",
		pending->event.shard, (unsigned long long)pending->event.offset, label);
	pending->park = true;
	if (ac_event_is_notice(pending->event.manifest) && !ac_consumer_is_outlet(consumer)) {
		consumer->entry->has_skipped = consumer->dirty = true;
	}
	consumer->failing--;
	ac_consumer_wake(consumer);
}

static void projection_event_failed(
	struct ac_consumer_session *session, struct ac_queued_event *pending, const char *error)
{
	struct ac_consumer *consumer = session->consumer;
	ac_consumers_keep_text(&pending->error, rt_bytes_str(error));
	projection_count_failure(consumer, pending);
	if (pending->failures >= ATTEMPTS && session->join->parks) {
		ac_consumer_projection_park(consumer, pending);
	} else if (pending->failures == ATTEMPTS) {
		char label[AC_EVENT_LABEL];
		ac_event_label(&pending->event, label);
		rt_log(RT_LOG_ERROR, "consumer",
			"%s %s stops at %u:%llu, %s; its status has the error, and troupe %s skip "
			"%s %s that event",
			ac_consumer_kind_name(consumer), consumer->entry->name,
			pending->event.shard, (unsigned long long)pending->event.offset, label,
			ac_consumer_kind_name(consumer), consumer->entry->name,
			consumer->entry->subscription != NULL ? "skips" : "parks");
	}
}

/* Starts the session's backoff. An outlet's next attempt goes to another node, if there is one. */
static void projection_back_off(struct ac_consumer_session *session)
{
	struct ac_consumer *consumer = session->consumer;
	if (ac_consumer_is_outlet(consumer)) {
		TAILQ_REMOVE(&consumer->sessions, session, in_consumer);
		TAILQ_INSERT_TAIL(&consumer->sessions, session, in_consumer);
		consumer->subscription.connected = false;
	}
	session->retry_ms = ac_consumers_now_ms(session->consumer->host) +
			    rt_backoff_ms(session->failures++, RETRY_MS, RETRY_MAX_MS);
	session->verify = true;
}

/* Handles a database whose position is not the expected one. If the delivery's shards are only
 * ahead, another writer has applied those events. Otherwise the tables were reset or restored, and
 * the known offsets of all shards are invalid. */
static void projection_stale(struct ac_consumer_session *session, const char *position)
{
	struct ac_consumer *consumer = session->consumer;
	uint32_t count = ac_consumer_shard_count(consumer);
	struct projection_position found = projection_position_new(count, position);
	bool differs = !found.valid;
	/* An outlet's position in Kafka may predate a restore, which only a feed read detects. So
	 * an outlet never counts as ahead. */
	bool ahead =
		found.valid && !consumer->projection.starting && !ac_consumer_is_outlet(consumer);
	for (uint32_t i = 0; found.valid && i < count; i++) {
		const struct ac_consumer_shard *shard = &consumer->shards[i];
		if (shard->busy == session) {
			ahead = ahead && found.offsets[i] >= shard->stored;
			differs = differs || found.offsets[i] != shard->stored ||
				  found.marks[i] != shard->stored_mark;
		}
	}
	if (!differs) {
		projection_back_off(session);
	} else if (!ahead) {
		ac_consumer_projection_set_position(consumer, session->join, position);
	}
	for (uint32_t i = 0; ahead && i < count; i++) {
		if (consumer->shards[i].busy == session) {
			projection_store(consumer, i, found.offsets[i], found.marks[i]);
		}
	}
	projection_position_free(found);
	ac_subscription_note_position(consumer, true);
}

/* Moves an outlet's session to the front of the list, so that the outlet keeps running on this
 * session's node, which has proved that it can reach the destination. */
static void projection_keep_owner(struct ac_consumer_session *session)
{
	struct ac_consumer *consumer = session->consumer;
	TAILQ_REMOVE(&consumer->sessions, session, in_consumer);
	TAILQ_INSERT_HEAD(&consumer->sessions, session, in_consumer);
	consumer->subscription.connected = true;
}

static void projection_committed(
	struct ac_consumer_session *session, const Troupe__Consumers__Result *result)
{
	struct ac_consumer *consumer = session->consumer;
	const bool delivered = session->flight_count > 0 || session->provisional;
	session->uncommitted += session->flight_count;
	consumer->parked = result->parked;
	consumer->subscription.compacted = result->compacted;
	consumer->subscription.unreplicated = result->unreplicated;
	consumer->projection.starting = false;
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		const struct ac_consumer_shard *shard = &consumer->shards[i];
		if (shard->busy == session) {
			projection_store(consumer, i, shard->to, shard->to_mark);
		}
	}
	consumer->projection.moved_ms = ac_consumers_now_ms(consumer->host);
	if (ac_consumer_is_outlet(consumer)) {
		projection_keep_owner(session);
		session->provisional = result->provisional;
		session->verify = session->verify || session->provisional;
	}
	if (!session->provisional) {
		consumer->done += session->uncommitted;
		session->uncommitted = 0;
		session->failures = 0;
		ac_subscription_note_position(consumer, delivered);
	}
}

static void projection_result(
	struct ac_consumer_session *session, const Troupe__Consumers__Result *result)
{
	if (session->ticket == 0 || result->ticket != session->ticket) {
		return;
	}
	if (result->error[0] != '\0') {
		ac_consumers_keep_text(&session->consumer->error, rt_bytes_str(result->error));
	}
	if (result->status == TROUPE__CONSUMERS__STATUS__STATUS_RETRYING) {
		return;
	}
	if (session->voided) {
		/* The projection was rewound during this delivery, so ignore the result. The next
		 * delivery finds out the database's position. */
	} else if (result->status == TROUPE__CONSUMERS__STATUS__STATUS_DONE) {
		projection_committed(session, result);
	} else if (session->provisional) {
		projection_back_off(session);
		ac_subscription_resume(session->consumer);
	} else if (result->status == TROUPE__CONSUMERS__STATUS__STATUS_STALE) {
		projection_stale(session, result->position);
	} else if (result->event > 0 && result->event <= session->flight_count &&
		   !session->flight[result->event - 1]->park) {
		session->failures = 0;
		projection_event_failed(session, session->flight[result->event - 1], result->error);
	} else {
		projection_back_off(session);
	}
	projection_release(session);
	session->ticket = 0;
	session->voided = false;
}

const struct ac_consumer_kind ac_consumer_projection = {.run = projection_run,
	.deliver = projection_deliver,
	.result = projection_result,
	.release = projection_release};

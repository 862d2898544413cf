/* operator.c - the operators' commands for consumers: Pause, Resume, Remove, Skip, Continue and
 * Order. Stage 0 of each handler acts, and later stages wait for the outcome. */
#include "actors/consumer/consumers_core.h"
#include "actors/entity/reply.h"

/* Returns the next consumer that the call names after `previous`, or the first one if `previous` is
 * NULL. Returns NULL if there is none. */
static struct ac_consumer *operator_next(
	const struct ac_consumer_waiter *waiter, struct ac_consumer *previous)
{
	struct ac_consumer *consumer = previous != NULL ? TAILQ_NEXT(previous, in_host)
							: TAILQ_FIRST(&waiter->host->consumers);
	while (consumer != NULL && !ac_consumer_is_asked(consumer, waiter)) {
		consumer = TAILQ_NEXT(consumer, in_host);
	}
	return consumer;
}

static bool operator_fail_unknown(const struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Ask *ask = waiter->message;
	if (strcmp(ask->kind, "outlet") == 0) {
		return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_NOT_FOUND,
			"there is no outlet \"%s\"; see troupe outlet list", waiter->name);
	}
	return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_NOT_FOUND,
		"no worker has joined as %s \"%s\"%s%s",
		strcmp(ask->kind, "process") == 0      ? "the process manager"
		: strcmp(ask->kind, "projection") == 0 ? "the projection"
						       : "the consumer",
		waiter->name, ask->database[0] != '\0' ? " of the database " : "", ask->database);
}

static bool operator_list_when_saved(struct ac_consumer_waiter *waiter)
{
	waiter->stage = 1;
	return ac_claims_are_saved(waiter->host) && ac_consumer_list(waiter);
}

/* ---- Pause, Resume and Remove ---- */

static bool operator_set_paused(struct ac_consumer_waiter *waiter, bool paused)
{
	struct ac_consumer *consumer = operator_next(waiter, NULL);
	if (waiter->stage == 0 && consumer == NULL) {
		return operator_fail_unknown(waiter);
	}
	for (; waiter->stage == 0 && consumer != NULL; consumer = operator_next(waiter, consumer)) {
		consumer->dirty = consumer->dirty || (consumer->entry->paused != 0) != paused;
		consumer->entry->paused = paused;
		consumer->joined = consumer->joined || !paused;
		ac_consumer_wake(consumer);
	}
	return operator_list_when_saved(waiter);
}

bool ac_consumer_pause(struct ac_consumer_waiter *waiter)
{
	return operator_set_paused(waiter, true);
}

bool ac_consumer_resume(struct ac_consumer_waiter *waiter)
{
	return operator_set_paused(waiter, false);
}

bool ac_consumer_remove(struct ac_consumer_waiter *waiter)
{
	const struct ac_consumer_session *session = NULL;
	bool removed = waiter->stage > 0;
	for (struct ac_consumer *consumer = operator_next(waiter, NULL);
		waiter->stage == 0 && consumer != NULL;
		consumer = operator_next(waiter, consumer)) {
		while (ac_consumer_is_outlet(consumer) && consumer->session_count > 0) {
			ac_consumer_session_end(TAILQ_FIRST(&consumer->sessions), NULL);
		}
		if (consumer->session_count == 0) {
			ac_claims_remove(consumer);
			removed = true;
		} else {
			session = TAILQ_FIRST(&consumer->sessions);
		}
	}
	if (removed) {
		return operator_list_when_saved(waiter);
	}
	if (session == NULL) {
		return operator_fail_unknown(waiter);
	}
	return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
		"cannot remove %s: the worker %s runs it; stop its workers first", waiter->name,
		session->join->worker);
}

/* ---- Skip and Continue ---- */

/* The place that the call names or, if it names none, at which the consumer has stopped. Returns
 * false, with the call failed, if there is neither. */
static bool operator_place_of(const struct ac_consumer_waiter *waiter,
	const struct ac_consumer *consumer, struct pr_shard_offset *out)
{
	const Troupe__Consumers__Ask *ask = waiter->message;
	struct pr_shard_offsets places;
	if (ask->position[0] == '\0') {
		const struct ac_queued_event *pending =
			consumer != NULL ? ac_consumer_stopped_at(consumer) : NULL;
		if (pending == NULL) {
			return !ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
				"%s is not known to be stopped at an event; name one as "
				"SHARD:OFFSET",
				waiter->name);
		}
		*out = (struct pr_shard_offset){pending->event.shard, pending->event.offset};
		return true;
	}
	const char *wrong = pr_shard_offsets_parse(
		rt_bytes_str(ask->position), waiter->host->options.shard_count, &places);
	if (wrong != NULL || places.count != 1) {
		return !ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field position: %s",
			wrong != NULL ? wrong : "must be exactly one SHARD:OFFSET");
	}
	*out = places.at[0];
	return true;
}

/* Parks the failing event at the place, or the oldest one. Returns whether there was one. */
static bool operator_park(struct ac_consumer *consumer, const struct pr_shard_offset *place)
{
	struct ac_queued_event *pending =
		place != NULL ? TAILQ_FIRST(&consumer->shards[place->shard].queue)
			      : ac_consumer_stopped_at(consumer);
	for (; pending != NULL; pending = TAILQ_NEXT(pending, in_shard)) {
		if (pending->failures > 0 && !pending->projection.park &&
			(place == NULL || pending->event.offset == place->offset)) {
			ac_consumer_projection_park(consumer, pending);
			return true;
		}
	}
	return false;
}

static bool operator_skip_in_projection(struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Ask *ask = waiter->message;
	bool named = ask->position[0] != '\0', parked = false;
	struct pr_shard_offset place = {0};
	if (named && !operator_place_of(waiter, NULL, &place)) {
		return true;
	}
	for (struct ac_consumer *consumer = operator_next(waiter, NULL); consumer != NULL;
		consumer = operator_next(waiter, consumer)) {
		parked = operator_park(consumer, named ? &place : NULL) || parked;
	}
	return parked ? ac_consumer_list(waiter)
		      : ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
				"%s %s has no failing event%s%s",
				strcmp(ask->kind, "outlet") == 0 ? "outlet" : "projection",
				waiter->name, named ? " at " : "", ask->position);
}

static void operator_skipped(void *owner, const struct ac_call *call)
{
	struct ac_consumer_waiter *waiter = owner;
	struct ac_consumer *consumer = ac_consumers_find_process(waiter->host, waiter->name);
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		waiter->finished = ac_consumers_fail(
			waiter->call, call->out.code, "%.*s", RT_BYTES_ARG(call->out.error));
	} else if (consumer != NULL) {
		consumer->process.read_ms = 0;
		ac_consumer_wake(consumer);
	}
	ac_consumers_wake(waiter->host);
}

bool ac_consumer_skip(struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Ask *ask = waiter->message;
	struct ac_consumer *consumer = ac_consumers_find_process(waiter->host, waiter->name);
	if (waiter->stage > 0) { /* The listing is to show the consumer after the skip. */
		return waiter->request == NULL &&
		       (consumer == NULL || (consumer->process.read_ms != 0 &&
						    consumer->process.request == NULL)) &&
		       ac_consumer_list(waiter);
	}
	if (strcmp(ask->kind, "process") != 0 && (ask->kind[0] != '\0' || consumer == NULL)) {
		return operator_next(waiter, NULL) != NULL ? operator_skip_in_projection(waiter)
							   : operator_fail_unknown(waiter);
	}
	struct pr_shard_offset place = {0};
	if (!operator_place_of(waiter, consumer, &place)) {
		return true;
	}
	Troupe__Process__Skip skip = TROUPE__PROCESS__SKIP__INIT;
	skip.shard = place.shard;
	skip.offset = place.offset;
	waiter->stage = 1;
	ac_request_progress(&waiter->host->port, &waiter->request, waiter->name, &skip.base,
		operator_skipped, waiter);
	return false;
}

/* A Continue that is being written to the journal. It may outlast the leadership. */
struct operator_continuing {
	struct ac_consumers *host;
	struct pr_shard_offset place;
	char name[PR_ID_MAX + 1];
};

static void operator_continued(void *arg, struct ac_call *call)
{
	struct operator_continuing *continuing = arg;
	struct ac_consumer *consumer =
		ac_consumers_find_process(continuing->host, continuing->name);
	const Troupe__Consumers__Listing nothing = TROUPE__CONSUMERS__LISTING__INIT;
	if (call->out.code == TROUPE__CODE__CODE_OK) {
		ac_reply_message(call, &nothing.base);
		if (consumer != NULL) {
			ac_consumer_process_retry(consumer, &continuing->place);
		}
	}
	ac_consumers_answer(continuing->host, call);
	free(continuing);
}

bool ac_consumer_continue(struct ac_consumer_waiter *waiter)
{
	struct ac_consumers *host = waiter->host;
	struct pr_shard_offset place = {0};
	if (!operator_place_of(waiter, ac_consumers_find_process(host, waiter->name), &place)) {
		return true;
	}
	struct operator_continuing *continuing = RT_MUST(malloc(sizeof(*continuing)));
	*continuing = (struct operator_continuing){.host = host, .place = place};
	memcpy(continuing->name, waiter->name, sizeof(continuing->name));
	const struct ac_steps_event event = {
		.process = continuing->name, .shard = place.shard, .offset = place.offset};
	ac_steps_continue(&host->steps_port, &event, waiter->call, operator_continued, continuing);
	waiter->call = NULL;
	return true;
}

/* ---- Order ---- */

/* A worker that can write is preferred, then the newest release, then the live tables. */
static bool operator_is_better(
	const struct ac_consumer_session *session, const struct ac_consumer_session *best)
{
	if (best == NULL) {
		return true;
	}
	if (ac_consumer_session_can_write(session) != ac_consumer_session_can_write(best)) {
		return ac_consumer_session_can_write(session);
	}
	if (ac_consumer_session_is_newer(session, best) ||
		ac_consumer_session_is_newer(best, session)) {
		return ac_consumer_session_is_newer(session, best);
	}
	return best->join->rebuilding && !session->join->rebuilding;
}

/* Returns NULL, with the call failed, unless the call names one database that has workers. */
static struct ac_consumer_session *operator_choose(const struct ac_consumer_waiter *waiter)
{
	struct ac_consumer_session *session, *best = NULL;
	bool known = false;
	for (struct ac_consumer *consumer = operator_next(waiter, NULL); consumer != NULL;
		consumer = operator_next(waiter, consumer)) {
		if (!consumer->entry->projection || consumer->entry->subscription != NULL) {
			continue;
		}
		known = true;
		TAILQ_FOREACH (session, &consumer->sessions, in_consumer) {
			if (best != NULL && best->join->database[0] != '\0' &&
				session->join->database[0] != '\0' &&
				strcmp(best->join->database, session->join->database) != 0) {
				(void)ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
					"projection %s has workers for the databases %s and %s; "
					"name one",
					waiter->name, best->join->database,
					session->join->database);
				return NULL;
			}
			best = operator_is_better(session, best) ? session : best;
		}
	}
	if (!known) {
		(void)operator_fail_unknown(waiter);
	} else if (best == NULL) {
		(void)ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
			"projection %s has no worker, and only a worker reaches its database; "
			"start one",
			waiter->name);
	}
	return best;
}

/* Returns true if the call names subscriptions or an outlet, and no projection with a database. */
static bool operator_names_subscriptions(const struct ac_consumer_waiter *waiter)
{
	bool found = false;
	for (struct ac_consumer *consumer = operator_next(waiter, NULL); consumer != NULL;
		consumer = operator_next(waiter, consumer)) {
		if (consumer->entry->projection && consumer->entry->subscription == NULL) {
			return false;
		}
		found = found || consumer->entry->projection;
	}
	return found;
}

static bool operator_order_subscriptions(struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Ask *ask = waiter->message;
	for (struct ac_consumer *consumer = operator_next(waiter, NULL);
		waiter->stage == 0 && consumer != NULL;
		consumer = operator_next(waiter, consumer)) {
		if (consumer->entry->subscription != NULL &&
			!ac_subscription_order(consumer, ask->verb, waiter->call)) {
			return true;
		}
	}
	return operator_list_when_saved(waiter);
}

bool ac_consumer_action(struct ac_consumer_waiter *waiter)
{
	if (waiter->session != NULL) {
		return false;
	}
	if (operator_names_subscriptions(waiter)) {
		return operator_order_subscriptions(waiter);
	}
	const Troupe__Consumers__Ask *ask = waiter->message;
	struct ac_consumer_session *session = operator_choose(waiter);
	/* Parked events are in the database, where the node cannot check them one by one. */
	const char *type = session != NULL && strcmp(ask->verb, "redrive") == 0
				   ? ac_readers_outdated_type(session)
				   : NULL;
	if (type != NULL) {
		return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
			"worker %s may misread parked events, since a newer release of %s has "
			"other events or fields; start a worker of that release (troupe release "
			"list)",
			session->join->worker, type);
	}
	if (session != NULL && session->action == NULL) {
		waiter->stage = 1;
		waiter->session = session;
		session->action = waiter;
		session->action_ticket = 0;
		ac_consumer_wake(session->consumer);
	}
	return session == NULL;
}

void ac_consumer_action_end(
	struct ac_consumer_session *session, const Troupe__Consumers__Result *result)
{
	struct ac_consumer_waiter *waiter = session->action;
	if (waiter == NULL ||
		(result != NULL && result->status == TROUPE__CONSUMERS__STATUS__STATUS_RETRYING)) {
		return;
	}
	if (result != NULL && result->status == TROUPE__CONSUMERS__STATUS__STATUS_DONE) {
		Troupe__Consumers__Listing listing = TROUPE__CONSUMERS__LISTING__INIT;
		listing.reply = result->reply;
		session->verify = true; /* Its next result says how many events are parked now. */
		ac_reply_message(waiter->call, &listing.base);
		waiter->finished = true;
	} else if (result != NULL) {
		waiter->finished = ac_consumers_fail(
			waiter->call, TROUPE__CODE__CODE_REFUSED, "%s", result->error);
	} else if (session->action_ticket != 0) {
		waiter->finished = ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_UNKNOWN,
			"the worker %s disconnected before it responded", session->join->worker);
	}
	waiter->session = NULL;
	session->action = NULL;
	session->action_ticket = 0;
}

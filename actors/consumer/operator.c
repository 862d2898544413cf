/* operator.c - the operators' commands for consumers: Pause, Resume, Remove, Skip, Continue and
 * Order. A handler is called repeatedly: it acts while waiter->stage is 0, and in later stages
 * waits for the outcome. */
#include "actors/consumer/front.h"
#include "actors/consumer/process/job.h"
#include "actors/consumer/process/journal.h"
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
	const Troupe__Consumers__Ask *ask = waiter->message;
	if (strcmp(ask->kind, "process") == 0 &&
		ac_consumers_in_node(waiter->host, waiter->name) != NULL &&
		ac_consumers_find_process(waiter->host, waiter->name) != NULL) {
		return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
			"%s now runs in the nodes, where it cannot be paused", waiter->name);
	}
	return operator_set_paused(waiter, true);
}

bool ac_consumer_resume(struct ac_consumer_waiter *waiter)
{
	return operator_set_paused(waiter, false);
}

/* Returns a session that keeps the consumer from being removed, or NULL. An unfinished rebuild stays
 * as long as its database has workers, because erasures must know of its tables. */
static const struct ac_consumer_session *operator_find_user(const struct ac_consumer *consumer)
{
	const struct ac_consumer *other;
	TAILQ_FOREACH (other, &consumer->host->consumers, in_host) {
		if (other->session_count > 0 &&
			(other == consumer || (consumer->entry->rebuilding &&
						      ac_claims_is_of(other, consumer->entry)))) {
			return TAILQ_FIRST(&other->sessions);
		}
	}
	return NULL;
}

bool ac_consumer_remove(struct ac_consumer_waiter *waiter)
{
	const struct ac_consumer_session *session = NULL;
	bool removed = waiter->stage > 0;
	struct ac_consumer *process = ac_consumers_find_process(waiter->host, waiter->name);
	if (!removed && process != NULL && process->session_count == 0 &&
		ac_consumer_is_asked(process, waiter) &&
		(!ac_front_prepare_removal(waiter, process) || waiter->finished)) {
		return waiter->finished;
	}
	for (struct ac_consumer *consumer = operator_next(waiter, NULL);
		waiter->stage == 0 && consumer != NULL;
		consumer = operator_next(waiter, consumer)) {
		while (ac_consumer_is_outlet(consumer) && consumer->session_count > 0) {
			ac_consumer_session_end(TAILQ_FIRST(&consumer->sessions), NULL);
		}
		const struct ac_consumer_session *user = operator_find_user(consumer);
		if (user == NULL) {
			ac_claims_remove(consumer);
			removed = true;
		} else {
			session = user;
		}
	}
	if (removed) {
		return operator_list_when_saved(waiter);
	}
	if (session == NULL) {
		return operator_fail_unknown(waiter);
	}
	return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED, AC_CONSUMER_IN_USE,
		waiter->name, session->join->worker);
}

/* ---- Skip and Continue ---- */

/* The stages of an operator's call to skip a process manager's event, or to continue its run. */
enum {
	STAGE_NEW,
	STAGE_ENGINE, /* waiting for the run engine on the leader of the event's shard to respond */
	/* the operator's instruction must be stored, in case no run engine handles the event */
	STAGE_STORING,
	STAGE_LISTING
};

/* Sets *out to the SHARD:OFFSET that the call names or, by default, at which the consumer has
 * stopped. Fails the call and returns false if there is neither. */
static bool operator_place_of(const struct ac_consumer_waiter *waiter,
	const struct ac_consumer *consumer, struct pr_shard_offset *out)
{
	const Troupe__Consumers__Ask *ask = waiter->message;
	struct pr_shard_offsets places;
	if (ask->position[0] == '\0') {
		const Troupe__Runs__Run *run =
			consumer != NULL ? ac_front_stopped_run(consumer) : NULL;
		if (run == NULL) {
			return !ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
				"%s is not known to be stopped at an event; name one as "
				"SHARD:OFFSET",
				waiter->name);
		}
		*out = (struct pr_shard_offset){run->shard, run->offset};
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

/* Parks the failing event at `place` (a shard and offset), or the oldest failing event if `place`
 * is NULL. Returns false if there is no such failing event. */
static bool operator_park(struct ac_consumer *consumer, const struct pr_shard_offset *place)
{
	struct ac_queued_event *pending =
		place != NULL ? TAILQ_FIRST(&consumer->shards[place->shard].queue)
			      : ac_consumer_stopped_at(consumer);
	for (; pending != NULL; pending = TAILQ_NEXT(pending, in_shard)) {
		if (pending->failures > 0 && !pending->park &&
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
		const bool has_missed = !named && consumer->stream.has_missed;
		if (has_missed) {
			ac_stream_accept_removals(consumer);
			consumer->entry->has_skipped = true;
		}
		parked = has_missed || operator_park(consumer, named ? &place : NULL) || parked;
	}
	/* Stop waiting for missing causes only if no event was parked above. Otherwise a Skip meant
	 * for a failing event would also break causal order in a rebuild or another database. */
	for (struct ac_consumer *consumer = named || parked ? NULL : operator_next(waiter, NULL);
		consumer != NULL; consumer = operator_next(waiter, consumer)) {
		parked = ac_waiting_skip(consumer) || parked;
	}
	for (struct ac_consumer *consumer = named || parked ? NULL : operator_next(waiter, NULL);
		consumer != NULL; consumer = operator_next(waiter, consumer)) {
		if (consumer->entry->scope_has_changed) {
			ac_scope_reset(consumer);
			parked = true;
		}
	}
	waiter->stage = parked ? STAGE_LISTING : STAGE_NEW;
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
		/* Make the run engines reload the registration, and with it the events to skip. */
		consumer->front->entry_hash = 0;
	}
	ac_consumers_wake(waiter->host);
}

/* Handles an engine's response to an operator's Skip or Continue. An engine refuses the call if it
 * has no run for the event. The instruction is then stored for later, as it also is for a worker
 * that reads the feed itself and so has no engine. */
static void operator_engine_answered(void *owner, const struct ac_call *call)
{
	struct ac_consumer_waiter *waiter = owner;
	const struct ac_consumer *consumer = ac_consumers_find_process(waiter->host, waiter->name);
	const uint32_t code = call->out.code;
	if (code == TROUPE__CODE__CODE_OK && consumer != NULL && consumer->front->foreign_ms == 0) {
		waiter->stage = STAGE_LISTING;
	} else if (code == TROUPE__CODE__CODE_OK || code == TROUPE__CODE__CODE_REFUSED) {
		waiter->stage = STAGE_STORING;
	} else {
		waiter->finished = ac_consumers_fail(
			waiter->call, code, "%.*s", RT_BYTES_ARG(call->out.error));
	}
	waiter->serial = 0;
	ac_consumers_wake(waiter->host);
}

/* Finds the event that the operator's call is for, and forwards the call to the run engine of that
 * event's shard, if engines drive this consumer. Returns false while waiting for the engine, or
 * after a failure, which sets waiter->finished. */
static bool operator_pass_on(
	struct ac_consumer_waiter *waiter, struct ac_consumer *consumer, const char *verb)
{
	const Troupe__Consumers__Ask *ask = waiter->message;
	const bool has_front = consumer != NULL && !ac_front_is_gated(waiter->host);
	const bool has_engines =
		has_front || (ac_front_is_module(waiter) && strcmp(verb, "Continue") == 0);
	struct pr_shard_offset place = {0};
	if (waiter->stage != STAGE_NEW) {
		return waiter->stage != STAGE_ENGINE;
	}
	if (has_front && ask->position[0] == '\0' &&
		!ac_survey_is_current(ac_front_survey(consumer), ac_front_serial(waiter))) {
		return false;
	}
	waiter->finished = !operator_place_of(waiter, consumer, &place);
	if (waiter->finished) {
		return false;
	}
	waiter->places = RT_MUST(calloc(1, sizeof(*waiter->places)));
	waiter->places->at[waiter->places->count++] = place;
	waiter->stage = has_engines ? STAGE_ENGINE : STAGE_STORING;
	if (has_engines) {
		ac_front_pass_on(waiter, verb, place, "", operator_engine_answered);
	}
	return !has_engines;
}

/* Stores a Skip in the entity process/NAME. First checks that the process manager's checkpoint in
 * the shard has not passed the event, because that entity does not know the checkpoint. Returns
 * false while the call has to wait. */
static bool operator_store_skip(struct ac_consumer_waiter *waiter, struct ac_consumer *consumer)
{
	Troupe__Process__Skip skip = TROUPE__PROCESS__SKIP__INIT;
	skip.shard = waiter->places->at[0].shard;
	skip.offset = waiter->places->at[0].offset;
	skip.stored = consumer != NULL;
	if (consumer != NULL && consumer->front->foreign_ms == 0) {
		if (!ac_survey_is_current(ac_front_survey(consumer), ac_front_serial(waiter))) {
			return false;
		}
		if (skip.offset <= ac_survey_checkpoint(consumer->front->survey, skip.shard)) {
			return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
				"cannot skip: the process manager is already past that event");
		}
	}
	waiter->stage = STAGE_LISTING;
	ac_request_progress(&waiter->host->port, &waiter->request, waiter->name, &skip.base,
		operator_skipped, waiter);
	return false;
}

bool ac_consumer_skip(struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Ask *ask = waiter->message;
	struct ac_consumer *consumer = ac_consumers_find_process(waiter->host, waiter->name);
	/* The skip is being stored. Wait for that, and then respond with the list of consumers. */
	if (waiter->stage == STAGE_LISTING) {
		return waiter->request == NULL && ac_consumer_list(waiter);
	}
	if (waiter->stage == STAGE_NEW && strcmp(ask->kind, "process") != 0 &&
		(ask->kind[0] != '\0' || consumer == NULL)) {
		return operator_next(waiter, NULL) != NULL ? operator_skip_in_projection(waiter)
							   : operator_fail_unknown(waiter);
	}
	return operator_pass_on(waiter, consumer, "Skip") ? operator_store_skip(waiter, consumer)
							  : waiter->finished;
}

/* An operator's command Continue that is being written to the entity type "$journal"
 * (process/journal.h). The write may complete after this node has lost leadership. */
struct operator_continuing {
	struct ac_journal journal; /* must be first */
	struct ac_consumers *host;
	struct ac_call *call;
};

static void operator_continued(struct ac_journal *journal)
{
	struct operator_continuing *continuing = (struct operator_continuing *)journal;
	const Troupe__Consumers__Listing nothing = TROUPE__CONSUMERS__LISTING__INIT;
	if (journal->failure != 0) {
		ac_journal_fail_call(journal, continuing->call);
	} else {
		ac_reply_message(continuing->call, &nothing.base);
	}
	ac_journal_done(journal);
	ac_consumers_answer(continuing->host, continuing->call);
	free(continuing);
}

/* Handles an operator's command Continue, which lets a run differ from its stored operations.
 * Always stores it in the entity type "$journal" (process/journal.h) too, because an older worker
 * that reads the feed itself may be handling the event, and looks for it there. */
bool ac_consumer_continue(struct ac_consumer_waiter *waiter)
{
	struct ac_consumers *host = waiter->host;
	if (!operator_pass_on(waiter, ac_consumers_find_process(host, waiter->name), "Continue")) {
		return waiter->finished;
	}
	const struct ac_process_step event = {.offset = waiter->places->at[0].offset,
		.shard = waiter->places->at[0].shard,
		.key = ac_process_key(waiter->name)};
	uint8_t id[AC_JOB_COMMAND_ID_BYTES];
	struct operator_continuing *continuing = RT_MUST(malloc(sizeof(*continuing)));
	*continuing = (struct operator_continuing){.host = host, .call = waiter->call};
	ac_job_command_id(&event, 0, 0, id);
	ac_journal_init(&continuing->journal, &host->port, id, operator_continued);
	ac_journal_write(&continuing->journal, AC_SLOT_CONTINUE, 0, NULL);
	(void)ac_journal_flush(&continuing->journal);
	waiter->call = NULL;
	return true;
}

/* ---- Order: an operator's instruction to a projection ---- */

/* Returns true if `session` is a better worker for an instruction than `best`. Prefers one that can
 * write, then the newest release, then one that writes the live tables rather than a rebuild. */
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

/* Returns the worker's session that is to carry out an operator's instruction to a projection, such
 * as a rebuild. Fails the call and returns NULL unless the call selects exactly one of the
 * projection's databases that have workers. */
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
	/* The node cannot see the parked events, which are in the worker's database. So before a
	 * redrive it checks whether the worker's release could misread any event at all. */
	const char *type =
		session != NULL && strcmp(ask->verb, "redrive") == 0
			? ac_readers_outdated_type(&session->readers, session->consumer->entry)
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

/* Lets the registry forget the rebuilds in the worker's database, if `result` says that the database
 * has none any more. */
static void operator_note_abort(
	const struct ac_consumer_session *session, const Troupe__Consumers__Result *result)
{
	const Troupe__Consumers__Ask *ask = session->action->message;
	struct ac_consumer *consumer;
	if (result == NULL || strcmp(ask->verb, "abort") != 0 ||
		(result->status != TROUPE__CONSUMERS__STATUS__STATUS_DONE &&
			strstr(result->error, "is not being rebuilt") == NULL)) {
		return;
	}
	TAILQ_FOREACH (consumer, &session->consumer->host->consumers, in_host) {
		if (consumer->entry->rebuilding &&
			ac_claims_is_of(consumer, session->consumer->entry)) {
			consumer->projection.is_aborted = true;
			ac_claims_forget_replaced(consumer);
		}
	}
}

/* Clears the projection's last error after a take-over, because that error asked for it. An error
 * of the feed stays, since a take-over does not change the position. */
static void operator_note_take_over(const struct ac_consumer_session *session)
{
	const Troupe__Consumers__Ask *ask = session->action->message;
	struct ac_consumer *consumer;
	if (strcmp(ask->verb, "take-over") != 0) {
		return;
	}
	TAILQ_FOREACH (consumer, &session->consumer->host->consumers, in_host) {
		if (ac_claims_is_of(consumer, session->consumer->entry) &&
			consumer->stream.gone == NULL && !consumer->stream.has_missed) {
			free(consumer->error);
			consumer->error = NULL;
		}
	}
}

void ac_consumer_action_end(
	struct ac_consumer_session *session, const Troupe__Consumers__Result *result)
{
	struct ac_consumer_waiter *waiter = session->action;
	if (waiter == NULL ||
		(result != NULL && result->status == TROUPE__CONSUMERS__STATUS__STATUS_RETRYING)) {
		return;
	}
	operator_note_abort(session, result);
	if (result != NULL && result->status == TROUPE__CONSUMERS__STATUS__STATUS_DONE) {
		Troupe__Consumers__Listing listing = TROUPE__CONSUMERS__LISTING__INIT;
		listing.reply = result->reply;
		/* Force a delivery to the worker, because its result updates the count of parked
		 * events. */
		session->verify = true;
		operator_note_take_over(session);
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

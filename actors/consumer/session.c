/* session.c - the sessions between workers and a consumer: handles the workers' calls, tracks their
 * leases, and assigns shards to them. */
#include "actors/call/fair_share.h"
#include "actors/consumer/front.h"
#include "actors/consumer/relay.h"
#include "actors/entity/reply.h"
#include "actors/module/outlet_url.h"
#include "persistence/record.h"
#include "proto/buffer_fields.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define LEASE_MS       3000u
#define LEASE_MIN_MS   100u
#define LEASE_MAX_MS   3600000u
#define POLL_MS        1000u
#define POLL_MAX_MS    5000u
#define CLOCK_SLACK_MS 60000u /* how far a start time may lie in the future */
#define LEAVE_MS       1000u  /* how long a leaving worker waits for its progress to be saved */
#define RELAY_MS       250u   /* how long a Report waits for the run engines to acknowledge it */
/* how long a worker's Join call waits for the cluster to enable the feature `runs` */
#define GATE_MS        2000u
#define SESSION_BITS   53u
/* protobuf field number of an operator's instruction (Order) in the Work message */
#define WORK_ORDER     3u

static void session_renew(struct ac_consumer_session *session)
{
	session->lease_until_ms =
		ac_consumers_now_ms(session->consumer->host) + session->join->lease_ms;
}

static void session_answer_poll(struct ac_consumer_session *session)
{
	struct ac_call *poll = session->poll;
	session->poll = NULL;
	session_renew(session);
	ac_consumers_answer(session->consumer->host, poll);
}

static bool session_fail_ended(struct ac_call *call)
{
	return ac_consumers_fail(
		call, TROUPE__CODE__CODE_NOT_FOUND, "the session has ended; join again");
}

void ac_consumer_session_end(struct ac_consumer_session *session, const char *why)
{
	struct ac_consumer *consumer = session->consumer;
	if (why != NULL) {
		rt_log(RT_LOG_INFO, "consumer", "%s %s: worker %s %s",
			ac_consumer_kind_name(consumer), consumer->entry->name,
			session->join->worker, why);
	}
	if (session->poll != NULL) {
		(void)session_fail_ended(session->poll);
		session_answer_poll(session);
	}
	ac_consumer_action_end(session, NULL);
	TAILQ_REMOVE(&consumer->sessions, session, in_consumer);
	consumer->session_count--;
	consumer->kind->release(session);
	if (session->provisional) {
		ac_subscription_resume(consumer);
	}
	/* An outdated worker's problem advises going back, which is wrong once they have all left. */
	bool ends_error =
		session->join->outdated && consumer->error != NULL &&
		rt_bytes_has_prefix(rt_bytes_str(session->join->problem), consumer->error);
	struct ac_consumer_session *other;
	TAILQ_FOREACH (other, &consumer->sessions, in_consumer) {
		other->share = 0;
		other->verify = true;
		ends_error = ends_error && !other->join->outdated;
	}
	if (ends_error) {
		free(consumer->error);
		consumer->error = NULL;
	}
	consumer->owner_count = 0;
	ac_consumer_wake(consumer);
	ac_selection_done(&session->selection);
	ac_readers_done(&session->readers);
	troupe__consumers__join__free_unpacked(session->join, NULL);
	rt_bytes_free(session->by);
	rt_bytes_free(session->work);
	free(session->warning);
	free(session->flight);
	free(session);
}

/* Returns the caller's session with this id, or NULL. Searches all consumers, because several can
 * have the same name: a process manager, and a projection in each of its databases and
 * generations. */
static struct ac_consumer_session *session_lookup(
	const struct ac_consumer_waiter *waiter, uint64_t id)
{
	const struct ac_consumer *consumer;
	struct ac_consumer_session *session;
	TAILQ_FOREACH (consumer, &waiter->host->consumers, in_host) {
		TAILQ_FOREACH (session, &consumer->sessions, in_consumer) {
			if (session->id == id && strcmp(consumer->entry->name, waiter->name) == 0 &&
				rt_bytes_equal(session->by, waiter->call->in.by)) {
				return session;
			}
		}
	}
	return NULL;
}

struct ac_consumer_session *ac_consumer_session_find(struct ac_consumer_waiter *waiter, uint64_t id)
{
	struct ac_consumer_session *session = session_lookup(waiter, id);
	if (session == NULL) {
		(void)session_fail_ended(waiter->call);
	} else {
		if (waiter->began_ms > session->called_ms) {
			session->called_ms = waiter->began_ms;
		}
		ac_consumer_touch(session->consumer);
	}
	return session;
}

/* ---- Join ---- */

/* Sorts the Join's types and drops duplicates. Fails the call and returns false if there are too
 * many types or a name is invalid. */
static bool join_check_types(Troupe__Consumers__Join *join, struct ac_call *call)
{
	ac_join_sort_types(join);
	const size_t kept = join->n_types;
	if (kept > AC_CONSUMER_TYPES_MAX) {
		return !ac_consumers_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field types: a consumer may follow at most %u types, but lists %zu",
			AC_CONSUMER_TYPES_MAX, kept);
	}
	for (size_t i = 0; i < kept; i++) {
		if (!ac_type_name_is_good(rt_bytes_str(join->types[i]))) {
			return !ac_consumers_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
				"field types: \"%s\" is not the name of a type", join->types[i]);
		}
	}
	return true;
}

bool ac_consumer_check_join(Troupe__Consumers__Join *join, struct ac_call *call)
{
	const uint32_t bad = TROUPE__CODE__CODE_BAD_REQUEST;
	const struct {
		const char *name, *text;
		size_t most;
	} texts[] = {{"tag", join->tag, PS_TAG_MAX}, {"source", join->source, 512},
		{"code", join->code, 128}, {"worker", join->worker, 512},
		{"label", join->label, 512}, {"database", join->database, 128},
		{"problem", join->problem, 16384}};
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
		if (strlen(texts[i].text) > texts[i].most) {
			return !ac_consumers_fail(call, bad,
				"field %s: has %zu bytes, but the limit is %zu", texts[i].name,
				strlen(texts[i].text), texts[i].most);
		}
	}
	join->version = join->version != 0 ? join->version : 1;
	join->lease_ms = join->lease_ms != 0 ? join->lease_ms : LEASE_MS;
	join->cause_wait_ms = join->cause_wait_ms != 0 ? join->cause_wait_ms : AC_CAUSE_WAIT_MS;
	join->max_events = join->max_events != 0 ? join->max_events : AC_CONSUMER_EVENTS_MAX;
	if (join->kind != TROUPE__CONSUMERS__KIND__KIND_PROCESS &&
		join->kind != TROUPE__CONSUMERS__KIND__KIND_PROJECTION &&
		join->kind != TROUPE__CONSUMERS__KIND__KIND_OUTLET) {
		return !ac_consumers_fail(
			call, bad, "field kind: %d is not known", (int)join->kind);
	}
	if (join->lease_ms < LEASE_MIN_MS || join->lease_ms > LEASE_MAX_MS) {
		return !ac_consumers_fail(call, bad,
			"field lease_ms: is %u, but must be from %u to %u", join->lease_ms,
			LEASE_MIN_MS, LEASE_MAX_MS);
	}
	if (join->max_events > AC_CONSUMER_EVENTS_MAX) {
		return !ac_consumers_fail(call, bad, "a batch can have at most %u events, not %u",
			AC_CONSUMER_EVENTS_MAX, join->max_events);
	}
	if (join->start_now && join->start_time_ms != 0) {
		return !ac_consumers_fail(call, bad, "set start_now or start_time_ms, not both");
	}
	if (join->start_time_ms > rt_clock_wall_ms() + CLOCK_SLACK_MS) {
		return !ac_consumers_fail(call, bad,
			"field start_time_ms: %llu lies in the future; start now, or at an earlier "
			"time",
			(unsigned long long)join->start_time_ms);
	}
	return join_check_types(join, call) && ac_readers_check(join, call);
}

/* Returns the session's feed permissions. An outlet gets all its events, regardless of the
 * permissions of its node's token. */
static struct rt_bytes session_permissions(
	const struct ac_consumer *consumer, const struct pr_call *in)
{
	return ac_consumer_is_outlet(consumer) ? rt_bytes_str("") : in->position;
}

static struct ac_consumer_session *session_new(
	struct ac_consumer *consumer, struct ac_consumer_waiter *waiter, uint32_t release)
{
	const struct pr_call *in = &waiter->call->in;
	Troupe__Consumers__Join *join = waiter->message;
	struct ac_consumer_session *session = RT_MUST(calloc(1, sizeof(*session)));
	waiter->message = NULL;
	session->consumer = consumer;
	session->join = join;
	session->release = release;
	session->called_ms = waiter->began_ms;
	session->verify = true;
	session->id = rt_random_next(&consumer->host->random) >> (64 - SESSION_BITS) | 1;
	session->by = rt_bytes_dup(in->by);
	session->runner = in->permissions;
	ac_selection_init(&session->selection, join, session_permissions(consumer, in));
	ac_readers_init(&session->readers, consumer->host->options.registry, session->join,
		session->by, &session->warning);
	TAILQ_INSERT_TAIL(&consumer->sessions, session, in_consumer);
	consumer->session_count++;
	session_renew(session);
	return session;
}

static bool join_has_capacity(const struct ac_consumer *consumer, struct rt_bytes by)
{
	const struct ac_consumer_session *session;
	uint32_t own = 0;
	TAILQ_FOREACH (session, &consumer->sessions, in_consumer) {
		own += rt_bytes_equal(session->by, by);
	}
	return own < AC_CONSUMER_TOKEN_SESSIONS &&
	       own < ac_fair_share(own, consumer->session_count, AC_CONSUMER_SESSIONS_MAX);
}

static bool join_has_writer(const struct ac_consumer *consumer)
{
	const struct ac_consumer_session *session = TAILQ_FIRST(&consumer->sessions);
	while (session != NULL && !ac_consumer_session_can_write(session)) {
		session = TAILQ_NEXT(session, in_consumer);
	}
	return session != NULL;
}

/* Returns false until the consumer's starting position is known. If other workers are running, the
 * position in a Join may be outdated, and is ignored. If it was current after all, the worker
 * answers the first delivery with STALE and its stored position, which the node then adopts. */
static bool join_is_positioned(struct ac_consumer *consumer, struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Join *join = waiter->message;
	if (consumer->front != NULL) {
		return ac_front_is_positioned(consumer, waiter);
	}
	if (join->subscription) {
		if (consumer->entry->subscription == NULL) {
			ac_subscription_begin(consumer, join, "");
		}
		return consumer->start == NULL;
	}
	bool unplaced =
		!consumer->positioned && consumer->start == NULL && consumer->stream.gone == NULL;
	if ((waiter->stage == 1 || unplaced) && join->problem[0] == '\0' && !join->outdated) {
		consumer->parked = join->parked;
		consumer->projection.is_aborted = false;
		if (unplaced || !join_has_writer(consumer) || consumer->stream.gone != NULL) {
			ac_consumer_projection_set_position(consumer, join, join->position);
		}
	} else if (unplaced && !ac_consumer_is_listed(consumer) && join->database[0] != '\0') {
		/* This worker reports no position, so the tables may have rows of any age. */
		consumer->entry->created_ms = consumer->entry->since_ms = 1;
	}
	waiter->stage = 2;
	return consumer->start == NULL;
}

/* Responds to the Join of a process manager. A worker that does not speak runs.proto gets a session
 * here, which is relayed to the engines (relay.h). */
static void join_reply_for_engines(
	struct ac_consumer *consumer, struct ac_consumer_waiter *waiter, uint32_t release)
{
	const Troupe__Consumers__Join *join = waiter->message;
	Troupe__Consumers__Joined joined = TROUPE__CONSUMERS__JOINED__INIT;
	struct ac_consumer_session *session = NULL;
	char warning[AC_FRONT_TEXT];
	if (consumer->entry->copy_of[0] != '\0') {
		joined.warning = ac_front_explain_copy(consumer, warning);
	}
	if (join->runs) {
		joined.runs = true;
		joined.shard_count = ac_consumer_shard_count(consumer);
		joined.release = release;
	} else {
		session = session_new(consumer, waiter, release);
		joined.session = session->id;
	}
	ac_reply_message(waiter->call, &joined.base);
	if (session != NULL) {
		if (joined.warning[0] != '\0') {
			/* A worker with an older package (relay.h) logs only the warnings that a
			 * Poll returns, so keep this one for its next Poll. */
			ac_consumers_keep_text(&session->warning, rt_bytes_str(joined.warning));
		}
		ac_relay_open(session, waiter->call);
		waiter->call = NULL;
	}
	ac_consumer_wake(consumer);
}

static void join_reply_with_session(
	struct ac_consumer *consumer, struct ac_consumer_waiter *waiter, uint32_t release)
{
	const Troupe__Consumers__Join *join = waiter->message;
	Troupe__Consumers__Joined joined = TROUPE__CONSUMERS__JOINED__INIT;
	joined.session = session_new(consumer, waiter, release)->id;
	joined.subscription = join->subscription;
	joined.outlet = consumer->subscription.outlet;
	if (joined.outlet != NULL) {
		joined.created_ms = consumer->entry->created_ms;
		joined.cluster = consumer->entry->subscription->cluster;
	}
	if (join->problem[0] != '\0') {
		ac_consumers_keep_text(&consumer->error, rt_bytes_str(join->problem));
	}
	consumer->joined = true;
	ac_consumer_wake(consumer);
	ac_reply_message(waiter->call, &joined.base);
}

/* Handles a Join. Responds only once the starting position is fixed and the claim on the name is
 * durable, so that a consumer that starts "now" gets every event after the response. */
bool ac_consumer_join(struct ac_consumer_waiter *waiter)
{
	struct ac_call *call = waiter->call;
	Troupe__Consumers__Join *join = waiter->message;
	if (join->kind == TROUPE__CONSUMERS__KIND__KIND_OUTLET) {
		const struct ac_consumer *outlet = ac_outlet_find(waiter);
		if (outlet == NULL || !ac_consumer_is_listed(outlet)) {
			return ac_consumers_fail(call, TROUPE__CODE__CODE_NOT_FOUND,
				"there is no outlet \"%s\"", waiter->name);
		}
		if (ac_outlet_is_shaped(outlet->subscription.outlet) && !join->maps) {
			return ac_consumers_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
				"the outlet needs a node of 0.22.0 or later");
		}
		join = ac_outlet_join_new(outlet->subscription.outlet, join);
		troupe__consumers__join__free_unpacked(waiter->message, NULL);
		waiter->message = join;
	}
	if ((waiter->stage == 0 || join->kind == TROUPE__CONSUMERS__KIND__KIND_OUTLET) &&
		(!ac_consumer_check_join(join, call) ||
			!ac_subscription_check(waiter->host, join, call))) {
		return true;
	}
	const bool is_first_try = waiter->stage == 0;
	if (is_first_try) {
		struct ac_consumer_session *replaced = session_lookup(waiter, join->replaces);
		if (replaced != NULL) {
			ac_consumer_session_end(replaced, NULL);
		}
		waiter->stage = 1;
	}
	struct ac_consumer *consumer =
		ac_claims_admit(waiter->host, waiter->name, join, call, is_first_try);
	if (consumer == NULL) {
		return true;
	}
	ac_consumer_touch(consumer);
	consumer->joining = true;
	if (!join_has_capacity(consumer, call->in.by)) {
		(void)ac_consumers_fail(call, TROUPE__CODE__CODE_BUSY,
			"%s has %u workers already, which is the limit", waiter->name,
			consumer->session_count);
		call->out.retry_after_ms = POLL_MS;
		return true;
	}
	if (!join_is_positioned(consumer, waiter)) {
		return false;
	}
	uint32_t release = ac_claims_record(consumer, join);
	ac_scope_note(consumer, join, call->in.position);
	if (consumer->dirty || waiter->host->saving == consumer) {
		return false;
	}
	/* The consumer service on the meta group's leader opens no sessions for process managers,
	 * so the Join waits. Once the feature `runs` is on, the Join is rejected (handover.c), and
	 * its retry goes to the home shard, which the consumer's name hashes to. */
	if (consumer->front != NULL && !ac_consumers_is_home(waiter->host)) {
		return ac_consumers_now_ms(waiter->host) >= waiter->began_ms + GATE_MS &&
		       ac_consumers_fail(call, TROUPE__CODE__CODE_UNAVAILABLE,
			       "the process manager " AC_GATE_WAITS);
	}
	if (consumer->front != NULL) {
		join_reply_for_engines(consumer, waiter, release);
		return true;
	}
	ac_claims_note_unfinished(consumer, join->unfinished);
	join_reply_with_session(consumer, waiter, release);
	return true;
}

/* ---- assigning shards ---- */

bool ac_consumer_session_is_newer(
	const struct ac_consumer_session *a, const struct ac_consumer_session *b)
{
	return a->join->version != b->join->version ? a->join->version > b->join->version
						    : a->release > b->release;
}

/* Returns the oldest session of the newest release among those that accept events, or NULL. */
static struct ac_consumer_session *session_preferred(const struct ac_consumer *consumer)
{
	struct ac_consumer_session *session, *best = NULL;
	TAILQ_FOREACH (session, &consumer->sessions, in_consumer) {
		if (ac_consumer_session_takes_events(session) &&
			(best == NULL || ac_consumer_session_is_newer(session, best))) {
			best = session;
		}
	}
	return best;
}

/* Waits for the events in flight to finish, before the feed is read for a different set of
 * aggregate types. Ends the sessions that take too long. Returns true when no event is in
 * flight. */
static bool session_drain(struct ac_consumer *consumer)
{
	uint64_t now = ac_consumers_now_ms(consumer->host);
	bool drained = true;
	consumer->draining_ms = consumer->draining_ms != 0 ? consumer->draining_ms : now;
	struct ac_consumer_session *session, *next;
	TAILQ_FOREACH_SAFE (session, &consumer->sessions, in_consumer, next) {
		if (session->flight_count == 0) {
			continue;
		}
		if (now - consumer->draining_ms >= AC_CONSUMER_STALL_MS) {
			ac_consumer_session_end(session,
				"did not finish its events in time for a new release to take over");
		}
		drained = false;
	}
	return drained;
}

static bool session_has_delivery(const struct ac_consumer *consumer)
{
	const struct ac_consumer_session *session = TAILQ_FIRST(&consumer->sessions);
	while (session != NULL && session->ticket == 0 && !session->provisional) {
		session = TAILQ_NEXT(session, in_consumer);
	}
	return session != NULL;
}

/* Starts reading the feed for a consumer that has no workers, so that its lag is still known. */
static void session_open_idle_stream(struct ac_consumer *consumer)
{
	const Troupe__Consumer__Release *release = ac_claims_current(consumer);
	struct ac_selection selection;
	Troupe__Consumers__Join join = TROUPE__CONSUMERS__JOIN__INIT;
	join.types = release->types;
	join.n_types = release->n_types;
	join.tag = release->tag;
	ac_selection_init(&selection, &join, (struct rt_bytes){0});
	ac_stream_open(consumer, &selection);
	ac_selection_done(&selection);
}

/* Chooses the workers' sessions among which the consumer's shards are divided. A worker whose
 * database has failed gets no shards during its backoff, so that the other workers continue. All
 * shards of an outlet go to one session: the first in consumer->sessions, whose order projection.c
 * maintains. */
static void session_share_out(struct ac_consumer *consumer, const struct ac_consumer_session *best)
{
	uint64_t now = ac_consumers_now_ms(consumer->host);
	struct ac_consumer_session *session;
	TAILQ_FOREACH (session, &consumer->sessions, in_consumer) {
		if (session->release == best->release &&
			ac_consumer_session_takes_events(session) &&
			ac_selection_equal(&session->selection, &best->selection) &&
			now >= session->retry_ms &&
			(consumer->owner_count == 0 || !ac_consumer_is_outlet(consumer))) {
			consumer->owners[consumer->owner_count++] = session;
			session->share = consumer->owner_count;
		}
	}
}

void ac_consumer_assign(struct ac_consumer *consumer)
{
	uint64_t now = ac_consumers_now_ms(consumer->host);
	consumer->owner_count = 0;
	struct ac_consumer_session *session, *next;
	TAILQ_FOREACH_SAFE (session, &consumer->sessions, in_consumer, next) {
		session->share = 0;
		if (session->poll == NULL && now >= session->lease_until_ms) {
			ac_consumer_session_end(session, "has lost its lease");
		}
	}
	if (consumer->front != NULL || !consumer->positioned || !ac_consumer_is_listed(consumer)) {
		return;
	}
	if (consumer->stream.is_outdated && !session_has_delivery(consumer)) {
		ac_stream_close(consumer);
	}
	const struct ac_consumer_session *best = session_preferred(consumer);
	if (best != NULL && consumer->stream.open &&
		!ac_selection_equal(&best->selection, &consumer->stream.selection)) {
		if (!session_drain(consumer)) {
			return;
		}
		ac_stream_close(consumer);
	}
	consumer->draining_ms = 0;
	if (best == NULL) {
		if (!consumer->stream.open) {
			session_open_idle_stream(consumer);
		}
		return;
	}
	if (!consumer->stream.open) {
		ac_stream_open(consumer, &best->selection);
	}
	session_share_out(consumer, best);
}

/* ---- Poll ---- */

static void session_add_action(struct ac_consumer_session *session, struct pr_buffer *work)
{
	const Troupe__Consumers__Ask *ask = session->action->message;
	Troupe__Consumers__Order action = TROUPE__CONSUMERS__ORDER__INIT;
	action.ticket = session->action_ticket = ++session->consumer->host->tickets;
	action.verb = ask->verb;
	action.arguments = ask->arguments;
	pr_buffer_message(work, WORK_ORDER, &action.base);
}

static void session_reply_work(struct ac_consumer_session *session, struct rt_bytes work)
{
	if (session->poll->in.json) {
		struct pr_buffer text = {.limit = SIZE_MAX / 2};
		rt_err err = pr_json_print(&troupe__consumers__work__descriptor, work, &text, NULL);
		RT_ASSERT(err == RT_OK);
		ac_call_payload_take(session->poll, (uint8_t *)text.data, text.size);
	} else {
		ac_call_payload(session->poll, work);
	}
	session_answer_poll(session);
}

static bool session_may_deliver(const struct ac_consumer_session *session)
{
	struct ac_consumer *consumer = session->consumer;
	if (session->leaving || (ac_consumer_is_held(consumer) && !session->provisional)) {
		return false;
	}
	return session->relay != NULL ||
	       (consumer->stream.open && consumer->stream.gone == NULL &&
		       consumer->draining_ms == 0 && ac_readers_are_ready(consumer));
}

static void session_serve(struct ac_consumer_session *session)
{
	struct ac_consumer *consumer = session->consumer;
	struct pr_buffer bytes = {.limit = SIZE_MAX / 2};
	Troupe__Consumers__Work work = TROUPE__CONSUMERS__WORK__INIT;
	if (session->action != NULL && session->action_ticket == 0) {
		session_add_action(session, &bytes);
	}
	if (session_may_deliver(session)) {
		consumer->kind->deliver(session, &bytes);
	}
	work.number = bytes.size > 0 ? ++session->number : 0;
	work.caught_up = consumer->projection.caught_up && consumer->failing == 0 &&
			 !consumer->entry->paused && session->join->rebuilding;
	bool gone = consumer->stream.gone != NULL;
	work.gone = gone ? consumer->stream.gone : work.gone;
	bool news = (work.caught_up || gone) && !session->told;
	session->told = work.caught_up || gone;
	if (work.number == 0 && !news &&
		ac_consumers_now_ms(consumer->host) < session->poll_until_ms) {
		return;
	}
	work.warning = session->warning != NULL ? session->warning : work.warning;
	struct rt_bytes rest = pr_pack(&work.base);
	pr_buffer_add(&bytes, rt_bytes_chars(rest), rest.size);
	rt_bytes_free(rest);
	free(session->warning);
	session->warning = NULL;
	RT_ASSERT(!bytes.failed);
	session_reply_work(session, rt_bytes_of(bytes.data, bytes.size));
	if (work.number != 0) {
		session->work = rt_bytes_of(bytes.data, bytes.size);
	} else {
		pr_buffer_clear(&bytes);
	}
}

void ac_consumer_serve(struct ac_consumer *consumer)
{
	struct ac_consumer_session *session;
	TAILQ_FOREACH (session, &consumer->sessions, in_consumer) {
		if (session->poll != NULL) {
			session_serve(session);
		}
	}
}

bool ac_consumer_poll(struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Poll *poll = waiter->message;
	struct ac_consumer_session *session = ac_consumer_session_find(waiter, poll->session);
	if (session == NULL) {
		return true;
	}
	if (!rt_bytes_equal(session->selection.permissions,
		    session_permissions(session->consumer, &waiter->call->in))) {
		/* The permissions of the worker's token have changed since its Join opened the
		 * session. */
		return session_fail_ended(waiter->call);
	}
	if (session->poll != NULL) {
		/* The worker abandoned this poll. */
		session_reply_work(session, (struct rt_bytes){0});
	}
	uint64_t now = ac_consumers_now_ms(waiter->host);
	uint32_t wait_ms = poll->wait_ms != 0 ? poll->wait_ms : POLL_MS;
	uint64_t until = now + (wait_ms < POLL_MAX_MS ? wait_ms : POLL_MAX_MS);
	session->poll = waiter->call;
	session->poll_until_ms = until < waiter->deadline_ms ? until : waiter->deadline_ms;
	waiter->call = NULL;
	if (poll->received < session->number && session->work.size > 0) {
		session_reply_work(session, session->work);
	} else {
		rt_bytes_free(session->work);
		session->work = (struct rt_bytes){0};
		ac_consumer_wake(session->consumer);
	}
	return true;
}

/* ---- Report ---- */

enum {
	REPORT_SAVING = 1,
	REPORT_RELAYING
};

/* Returns true once a leaving worker's progress is saved, or LEAVE_MS has passed. */
static bool report_is_saved(const struct ac_consumer_waiter *waiter)
{
	return ac_claims_are_saved(waiter->host) ||
	       ac_consumers_now_ms(waiter->host) >= waiter->began_ms + LEAVE_MS;
}

/* Returns true once the run engines have an older worker's results (relay.h), or after a
 * timeout. */
static bool report_is_relayed(const struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Report *report = waiter->message;
	struct ac_consumer_session *session = session_lookup(waiter, report->session);
	if (session != NULL && !ac_relay_has_told(session, waiter->goal) &&
		ac_consumers_now_ms(waiter->host) <
			waiter->began_ms + (report->leave ? LEAVE_MS : RELAY_MS)) {
		return false;
	}
	if (session != NULL && report->leave) {
		ac_consumer_session_end(session, NULL);
	}
	return true;
}

bool ac_consumer_report(struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Report *report = waiter->message;
	if (waiter->stage > 0) {
		return waiter->stage == REPORT_SAVING ? report_is_saved(waiter)
						      : report_is_relayed(waiter);
	}
	struct ac_consumer_session *session = ac_consumer_session_find(waiter, report->session);
	if (session == NULL) {
		return true;
	}
	struct ac_consumer *consumer = session->consumer;
	for (size_t i = 0; i < report->n_results; i++) {
		const Troupe__Consumers__Result *result = report->results[i];
		if (session->action_ticket != 0 && result->ticket == session->action_ticket) {
			ac_consumer_action_end(session, result);
		} else {
			consumer->kind->result(session, result);
		}
	}
	session->leaving = session->leaving || report->leaving;
	ac_consumer_wake(consumer);
	if (session->relay != NULL) {
		waiter->stage = REPORT_RELAYING;
		waiter->goal = ac_relay_reported(session, report->leave);
		return report_is_relayed(waiter);
	}
	if (!report->leave) {
		return true;
	}
	ac_consumer_session_end(session, NULL);
	ac_subscription_run(consumer, true);
	waiter->stage = REPORT_SAVING;
	return report_is_saved(waiter);
}

/* ---- Step and Record ---- */

/* Returns the session with this id if it belongs to a process manager's worker. Otherwise fails the
 * call, and returns NULL. */
static struct ac_consumer_session *session_find_relayed(
	struct ac_consumer_waiter *waiter, uint64_t id)
{
	struct ac_consumer_session *session = ac_consumer_session_find(waiter, id);
	if (session != NULL && session->relay == NULL) {
		(void)ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
			"the delivery is over, or belongs to no process manager");
		return NULL;
	}
	return session;
}

bool ac_consumer_step(struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Step *step = waiter->message;
	struct ac_consumer_session *session = session_find_relayed(waiter, step->session);
	if (session != NULL) {
		ac_relay_step(session, waiter);
	}
	return true;
}

bool ac_consumer_record(struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Record *record = waiter->message;
	struct ac_consumer_session *session = session_find_relayed(waiter, record->session);
	if (session != NULL) {
		ac_relay_record(session, waiter);
	}
	return true;
}

/* sessions.c - the child process that runs aggregates. It keeps a session with each node, on one
 * thread (docs/worker-protocol.md). */
#include <inttypes.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <troupe/client.h>
#include <unistd.h>

#include "cmd/troupe/options.h"
#include "cmd/troupe/work/turns.h"
#include "cmd/troupe/work/work.h"
#include "proto/client/link.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "proto/work.pb-c.h"
#include "runtime/base/backoff.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define POLLS            2u
#define PIECE_BYTES      (512u * 1024u)
#define SILENCE_MS       5000u
#define SLICES           16u /* of the turn timeout, so that all sessions get their time */
#define STAY_MS          500u
#define PAUSE_MS         10u /* the first delay of the exponential backoff */
#define PAUSE_MAX_MS     500u
#define LEAVE_MS         1000u
/* How long a forwarded session waits for a direct one, which is tried more often than that. */
#define HEAD_START_MS    600u
#define FIRST_FORWARD_MS 100u  /* most direct sessions are open by then */
#define REDIAL_MS        5000u /* between direct attempts while the node has a forwarded session */
/* Each address has the direct session of its index. After those, each member of the cluster has a
 * session that is forwarded through a given address, and is open while no direct one is. */
#define SESSIONS_MAX     (2 * TR_ADDRESSES_MAX)

/* CLOSED --> FORWARD --> DEFER --> HELLO --> WORKING --> BYE. A direct session begins with HELLO.
 * Every stage can also lead back to CLOSED. */
enum session_stage {
	CLOSED,
	FORWARD,
	DEFER,
	HELLO,
	WORKING,
	BYE
};

/* One `work` call: a poll for turns, which also carries the results of the previous batch. */
struct session_poll {
	uint32_t request; /* the request in flight; 0 if the poll is yet to be sent */
	uint64_t due_ms;  /* the earliest time to send the poll */
	uint64_t batch;
	struct tr_buffer results;
	size_t taken; /* bytes of `results` that the node has received so far */
};

struct session {
	struct sessions *all;
	uint32_t index;       /* the index in sessions.at */
	uint32_t address;     /* the index of the session's address */
	uint64_t node;        /* the node of the last Welcome, or the one to forward to */
	char url[PR_URL_MAX]; /* the address at the time of connecting */
	enum session_stage stage;
	struct pr_link link;
	uint64_t number;
	uint32_t request; /* the number of the last request */
	uint64_t due_ms;  /* when CLOSED, the next reconnect; otherwise the response's deadline */
	uint32_t pause_ms;
	/* the node has rejected the types or token since it last accepted them */
	bool rejected;
	bool distrusted;   /* the last attempt failed on an untrusted certificate */
	bool keeps_timers; /* the node's Welcome says that it supports timers */
	struct session_poll polls[POLLS];
	/* The poll whose results are too large for one call, and are being sent in pieces. No other
	 * poll is sent until the last piece. */
	struct session_poll *sending;
};

struct sessions {
	const struct tr_work *work;
	struct pr_token_source token;
	struct tr_addresses *addresses;
	struct tr_turns turns;
	struct tr_buffer payload;
	struct pr_trust_file ca_file;
	/* The time at which poll() returned. Deadlines are compared with this time, so a response
	 * that had arrived by then is read before it can time out. */
	uint64_t now_ms;
	/* After a signal the worker serves on while the nodes move its busy entities: until
	 * stay_ms, but not beyond drain_ms, which is 0 before the signal. */
	uint64_t stay_ms, drain_ms;
	uint64_t leave_ms; /* the deadline for exiting; 0 unless the process is stopping */
	int exit_code;
	uint32_t forwarded_count; /* the most members that the cluster has had */
	struct session at[SESSIONS_MAX];
};

static void sessions_leave(struct sessions *all)
{
	if (all->leave_ms == 0) {
		all->leave_ms = rt_clock_now_ms() + LEAVE_MS;
	}
}

static uint32_t sessions_count(const struct sessions *all)
{
	return all->addresses->count + all->forwarded_count;
}

/* Returns one of the sessions in use, for an `i` below sessions_count. */
static struct session *sessions_get(struct sessions *all, uint32_t i)
{
	return &all->at[i < all->forwarded_count ? TR_ADDRESSES_MAX + i : i - all->forwarded_count];
}

static bool session_is_forwarded(const struct session *session)
{
	return session->index >= TR_ADDRESSES_MAX;
}

/* Returns true if this worker has a working session of that sort with the node. */
static bool sessions_serve(struct sessions *all, uint64_t node, bool is_forwarded)
{
	for (uint32_t i = 0; node != 0 && i < sessions_count(all); i++) {
		const struct session *session = sessions_get(all, i);
		if (session->stage == WORKING && session->node == node &&
			session_is_forwarded(session) == is_forwarded) {
			return true;
		}
	}
	return false;
}

/* Closes the session, and schedules a reconnect with backoff. `why` is NULL for an intended close.
 * In a series of failures only the first is logged. The first untrusted certificate is logged too,
 * because after a restart of the node it comes after a refused connection. */
static void session_close(struct session *session, const char *why)
{
	struct sessions *all = session->all;
	bool had_states = session->stage >= WORKING;
	bool distrusted = session->link.permanent && session->link.tls != NULL;
	bool news = session->pause_ms == 0 || (distrusted && !session->distrusted);
	session->distrusted = distrusted;
	session->stage = CLOSED;
	if (tr_fault_text() != NULL) {
		return; /* After a fault the heap may be corrupt, so nothing is freed. */
	}
	if (pr_link_reload_trust(&session->link, &all->ca_file)) {
		rt_log(RT_LOG_INFO, "work", "the CA file %s has changed, and was reloaded",
			all->ca_file.path);
	} else if (why != NULL && news && all->leave_ms == 0) {
		rt_log(RT_LOG_WARN, "work", "%s%s: %s; retrying%s", session->url,
			distrusted ? PR_NOT_TRUSTED : "", why,
			distrusted ? " (TROUPE_CA sets the trusted CA, and TROUPE_TOKEN this "
				     "worker's token)"
				   : "");
	}
	pr_link_close(&session->link);
	for (uint32_t i = 0; i < POLLS; i++) {
		free(session->polls[i].results.data);
		session->polls[i] = (struct session_poll){0};
	}
	session->sending = NULL;
	session->pause_ms = rt_backoff_next_ms(session->pause_ms, PAUSE_MS, PAUSE_MAX_MS);
	const bool is_spare = !session_is_forwarded(session) &&
			      sessions_serve(all, all->addresses->at[session->address].node, true);
	session->due_ms = all->now_ms + (is_spare ? REDIAL_MS : session->pause_ms);
	if (had_states) {
		tr_states_drop_session(&all->turns.states, session->index);
	}
}

/* ---- calls ---- */
static void session_call(struct session *session, const char *name, const struct tr_buffer *payload)
{
	const struct pr_call call = {.call_id = 1,
		.kind = TROUPE__KIND__KIND_WORK,
		.name = rt_bytes_str(name),
		.payload = tr_buffer_bytes(payload)};
	session->due_ms = rt_clock_now_ms() + SILENCE_MS;
	pr_link_add_call(&session->link, &session->request,
		pr_token_source_get(&session->all->token, rt_clock_now_ms()), &call);
	pr_link_flush(&session->link);
}

static bool session_has_more(const struct session_poll *poll)
{
	return poll->results.size - poll->taken > PIECE_BYTES;
}

static void session_send_work(
	struct session *session, const char *name, const struct session_poll *poll)
{
	struct tr_buffer *payload = &session->all->payload;
	Troupe__Work__Work work = TROUPE__WORK__WORK__INIT;
	work.session = session->number;
	work.leaving = session->all->drain_ms != 0;
	if (poll != NULL && poll->batch != 0) {
		work.batch = poll->batch;
		work.more = session_has_more(poll);
		work.results.data = poll->results.data + poll->taken;
		work.results.len = work.more ? PIECE_BYTES : poll->results.size - poll->taken;
	}
	payload->size = troupe__work__work__pack(&work, payload->data);
	session_call(session, name, payload);
}

static void session_say_bye(struct session *session, const struct session_poll *last)
{
	session->stage = BYE;
	session_send_work(session, "bye", last);
}

/* Sends the polls that are due. Returns true if some results are still unsent, or were sent with
 * "bye", the call that ends the session. */
static bool session_send_polls(struct session *session)
{
	bool owes = false;
	for (uint32_t i = 0, first = session->sending == &session->polls[1]; i < POLLS; i++) {
		struct session_poll *poll = &session->polls[(first + i) % POLLS];
		if (poll->request == 0 && poll->due_ms <= session->all->now_ms &&
			(session->sending == NULL || session->sending == poll) &&
			(session->all->leave_ms == 0 || poll->batch != 0)) {
			if (session->all->leave_ms != 0 && !session_has_more(poll)) {
				/* Send the results in the "bye" call that ends the session, because
				 * a separate bye might overtake them. */
				session_say_bye(session, poll);
				return true;
			}
			session_send_work(session, "work", poll);
			poll->request = session->request;
			session->sending = session_has_more(poll) ? poll : NULL;
		}
		owes = owes || (poll->request == 0 && poll->batch != 0);
	}
	return owes || session->sending != NULL;
}

/* ---- responses ---- */
static void session_refused(struct session *session, const struct pr_answer *answer)
{
	char why[RT_ERRINFO_TEXT];
	snprintf(why, sizeof(why), "%s: %.*s", troupe_code_name((int)answer->code),
		RT_BYTES_ARG(answer->error));
	bool denied = answer->code == TROUPE_UNAUTHENTICATED || answer->code == TROUPE_FORBIDDEN;
	if (!denied && (session->stage != HELLO || (answer->code != TROUPE_BAD_REQUEST &&
							   answer->code != TROUPE_TOO_LARGE))) {
		session_close(session, why);
		return;
	}
	if (!session->rejected) {
		rt_log(RT_LOG_ERROR, "work", "%s rejects this worker: %s", session->url, why);
	}
	/* While a module moves from the nodes into workers, some nodes still have the module, or
	 * are too old for workers. So the worker exits only if every node that the user listed has
	 * rejected it without ever accepting it, or denies its token. */
	struct sessions *all = session->all;
	bool permanent = session->rejected = true;
	for (uint32_t i = 0; i < all->addresses->given; i++) {
		permanent = permanent && all->at[i].rejected &&
			    (denied || all->addresses->at[i].node == 0);
	}
	if (permanent) {
		all->exit_code = denied ? TR_DENIED : TR_USAGE;
		sessions_leave(all);
	}
	session_close(session, NULL);
}

static void session_welcomed(struct session *session, struct rt_bytes payload)
{
	Troupe__Work__Welcome *welcome =
		pr_validate_unpack(&troupe__work__welcome__descriptor, NULL, payload);
	if (welcome == NULL) {
		session_close(session, "the node's Welcome message is malformed");
		return;
	}
	session->rejected = false;
	session->all->work->shared->welcomed = true;
	session->number = welcome->session;
	session->keeps_timers = welcome->timers;
	session->node = welcome->node;
	if (!session_is_forwarded(session)) {
		session->all->addresses->at[session->address].node = welcome->node;
	}
	if (sessions_serve(session->all, welcome->node, false)) {
		session_say_bye(session, NULL);
	} else {
		/* After a fault has restarted this worker process, log at debug level, so that the
		 * fault's message stays the last line of the log. */
		bool news = !session->all->work->restarted || session->pause_ms != 0;
		rt_log(news ? RT_LOG_INFO : RT_LOG_DEBUG, "work",
			"works for node %" PRIu64 " %s %s", welcome->node,
			session_is_forwarded(session) ? "through" : "at", session->url);
		session->stage = WORKING;
		session->pause_ms = 0;
	}
	troupe__work__welcome__free_unpacked(welcome, NULL);
}

static void session_take_turns(
	struct session *session, struct session_poll *poll, struct rt_bytes turns)
{
	struct sessions *all = session->all;
	struct tr_batch batch;
	poll->batch = poll->taken = poll->results.size = 0;
	if (all->leave_ms != 0) {
		/* The worker is stopping. Once its session ends, the node gives these turns to
		 * another worker. */
		return;
	}
	/* Allocate the results now, because malloc may fail after a module has crashed. */
	(void)tr_buffer_reserve(&poll->results, PIECE_BYTES);
	all->turns.drops_timers = !session->keeps_timers;
	bool good = tr_turns_take(&all->turns, session->index, turns, &poll->results, &batch);
	poll->batch = batch.number;
	all->stay_ms = batch.stay ? rt_clock_now_ms() + STAY_MS : all->stay_ms;
	if (tr_fault_text() != NULL) {
		sessions_leave(all);
	} else if (good && batch.names_nodes && tr_addresses_learn(all->addresses, turns)) {
		(void)kill(all->work->parent, SIGUSR1);
	}
	if (!good) {
		session_close(session, "the node's Turns message is malformed");
	}
}

static void session_polled(
	struct session *session, uint32_t request, const struct pr_answer *answer)
{
	struct session_poll *poll = &session->polls[session->polls[1].request == request];
	if (poll->request != request) {
		return;
	}
	poll->request = 0;
	if (answer->code == TROUPE_BUSY) {
		poll->due_ms = session->all->now_ms +
			       (answer->retry_after_ms > 0 ? answer->retry_after_ms : PAUSE_MS);
	} else if (answer->code != TROUPE_OK) {
		session_refused(session, answer);
	} else if (session_has_more(poll)) {
		poll->taken += PIECE_BYTES;
	} else {
		session_take_turns(session, poll, answer->payload);
	}
}

static void session_listen(struct session *session, short allowed)
{
	struct pr_answer answer;
	struct rt_bytes answers;
	uint32_t request;
	pr_link_process(&session->link, allowed);
	while (session->stage != CLOSED && pr_link_next(&session->link, &request, &answers)) {
		if (pr_answers_next(&answers, &answer) != 1) {
			session_close(session, "the node's response is malformed");
		} else if (session->stage == WORKING) {
			session_polled(session, request, &answer);
		} else if (request != session->request) {
			/* Ignore a late response to a poll that was sent before the current
			 * request. */
			continue;
		} else if (session->stage == BYE) {
			session_close(session, NULL);
		} else if (answer.code == TROUPE_OK && session->stage == FORWARD) {
			session->stage = DEFER;
			session->due_ms = session->all->now_ms + HEAD_START_MS;
		} else if (answer.code == TROUPE_OK) {
			session_welcomed(session, answer.payload);
		} else {
			session_refused(session, &answer);
		}
		if (session->stage == WORKING) {
			(void)session_send_polls(session);
		}
	}
}

/* ---- timeouts and the poll loop ---- */

/* Returns the member that a forwarded session is to serve now, or 0 if there is none. */
static uint64_t session_target(const struct session *session)
{
	const struct tr_addresses *addresses = session->all->addresses;
	const uint32_t i = session->index - TR_ADDRESSES_MAX;
	return i < addresses->member_count &&
			       !sessions_serve(session->all, addresses->members[i], false)
		       ? addresses->members[i]
		       : 0;
}

static void session_connect(struct session *session)
{
	struct sessions *all = session->all;
	if (session_is_forwarded(session)) {
		session->address = (session->address + 1) % all->addresses->given;
		session->node = session_target(session);
	}
	memcpy(session->url, all->addresses->at[session->address].url, sizeof(session->url));
	pr_link_open(&session->link, session->url, all->work->tls, NULL);
	if (session_is_forwarded(session)) {
		Troupe__Work__Node target = TROUPE__WORK__NODE__INIT;
		target.node = session->node;
		all->payload.size = troupe__work__node__pack(&target, all->payload.data);
		session->stage = FORWARD;
		session_call(session, "forward", &all->payload);
	} else {
		session->stage = HELLO;
		session_call(session, "hello", &all->work->hello);
	}
}

/* Returns true if the session should be opened, or stay open. */
static bool session_is_wanted(const struct session *session)
{
	struct sessions *all = session->all;
	if (all->leave_ms != 0) {
		return false;
	}
	if (session_is_forwarded(session)) {
		const uint64_t target = session_target(session);
		return target != 0 && (session->stage == CLOSED || target == session->node);
	}
	const struct tr_address *address = &all->addresses->at[session->address];
	return session->stage == CLOSED
		       ? address->url[0] != '\0' && !sessions_serve(all, address->node, false)
		       : strcmp(address->url, session->url) == 0;
}

/* Does the session's work that is due, and returns the time of its next deadline. */
static uint64_t session_tend(struct session *session)
{
	struct sessions *all = session->all;
	const bool unwanted = !session_is_wanted(session);
	if (session->stage == CLOSED) {
		if (session->due_ms > all->now_ms) {
			return session->due_ms;
		}
		if (unwanted) {
			session->pause_ms = session_is_forwarded(session) ? 0 : session->pause_ms;
			return UINT64_MAX;
		}
		session_connect(session);
	} else if (session->stage == DEFER && session->due_ms <= all->now_ms && !unwanted) {
		session->stage = HELLO;
		session_call(session, "hello", &all->work->hello);
	}
	if (session->stage == WORKING && !session_send_polls(session) && unwanted) {
		session_say_bye(session, NULL);
	}
	if (session->link.broken != NULL || (session->stage <= HELLO && unwanted)) {
		session_close(session, session->link.broken);
	} else if (session->due_ms <= all->now_ms) {
		session_close(session, "no response from the node for 5 s");
	}
	uint64_t next_ms = session->link.lookup != NULL ? all->now_ms + PAUSE_MS : session->due_ms;
	for (uint32_t i = 0; i < POLLS; i++) {
		uint64_t due_ms = session->polls[i].due_ms;
		next_ms = due_ms > all->now_ms && due_ms < next_ms ? due_ms : next_ms;
	}
	return next_ms;
}

/* Polls once and handles what is ready. Returns false if the process should exit. */
static bool sessions_step(struct sessions *all, int signals)
{
	struct pollfd wishes[SESSIONS_MAX + 1];
	while (all->forwarded_count < all->addresses->member_count) {
		all->at[TR_ADDRESSES_MAX + all->forwarded_count++].due_ms =
			all->now_ms + FIRST_FORWARD_MS;
	}
	const uint32_t count = sessions_count(all);
	uint64_t next_ms = all->leave_ms != 0 ? all->leave_ms : all->now_ms + TR_STEP_MS;
	bool open = false, serving = false;
	for (uint32_t i = 0; i < count; i++) {
		struct session *session = sessions_get(all, i);
		uint64_t due_ms = session_tend(session);
		next_ms = due_ms < next_ms ? due_ms : next_ms;
		open = open || session->stage != CLOSED;
		serving = serving || session->stage == WORKING;
		wishes[i] = session->stage != CLOSED ? pr_link_pollfd(&session->link)
						     : (struct pollfd){.fd = -1};
	}
	all->work->shared->serving = serving;
	all->work->shared->stepped_ms = all->now_ms;
	if (all->leave_ms != 0 && (!open || all->leave_ms <= all->now_ms)) {
		return false;
	}
	wishes[count] = (struct pollfd){.fd = all->drain_ms == 0 ? signals : -1, .events = POLLIN};
	(void)poll(wishes, count + 1, next_ms > all->now_ms ? (int)(next_ms - all->now_ms) : 0);
	all->now_ms = rt_clock_now_ms();
	if (wishes[count].revents != 0) {
		all->drain_ms = all->now_ms + TR_DRAIN_MS;
	}
	if (all->drain_ms != 0 && all->leave_ms == 0 &&
		(all->now_ms >= all->stay_ms || all->now_ms >= all->drain_ms)) {
		sessions_leave(all);
	}
	for (uint32_t i = 0; i < count; i++) {
		if (sessions_get(all, i)->stage != CLOSED) {
			session_listen(sessions_get(all, i), wishes[i].revents);
		}
	}
	return true;
}

int tr_sessions_run(const struct tr_work *work)
{
	static struct sessions all; /* Static, because a DNS lookup may outlast this function. */
	int signals = signalfd(-1, &work->stops, SFD_CLOEXEC);
	RT_ASSERT(signals >= 0);
	all.work = work;
	all.token = work->token;
	all.ca_file = work->ca_file;
	all.addresses = &work->shared->addresses;
	all.now_ms = rt_clock_now_ms();
	for (uint32_t i = 0; i < SESSIONS_MAX; i++) {
		all.at[i] =
			(struct session){.all = &all, .index = i, .address = i % TR_ADDRESSES_MAX};
	}
	(void)tr_buffer_reserve(&all.payload, PIECE_BYTES + 5 * TR_FIELD_HEAD);
	tr_turns_init(&all.turns, work->registry, work->memory_bytes);
	all.turns.slice_ms = work->turn_timeout_ms / SLICES;
	tr_fault_watch(work->turn_timeout_ms, tr_turns_failed);
	while (sessions_step(&all, signals)) {
	}
	if (tr_fault_text() != NULL) {
		tr_fault_end();
	}
	tr_turns_done(&all.turns);
	close(signals);
	return all.exit_code;
}

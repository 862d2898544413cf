/* relay.c - maintains, on behalf of an older worker (relay.h), a session with each thread that
 * drives runs. It uses the calls Open, Poll and Send of runs.proto. */
#include "actors/consumer/relay.h"

#include "actors/system/run_rows.h"
#include "proto/buffer_fields.h"
#include "proto/validate.h"

/* lease of the relay's sessions with the run engines; the worker's own lease may last an hour */
#define LEASE_MS   3000u
#define POLL_MS    1000u
#define CALL_MS    2000u
/* How long the response to a worker's Join is held back for a shard that has no leader. */
#define OPEN_MS    1000u
#define RETRY_MS   50u
#define DENIED_MS  1000u
/* most bytes of messages in one Send call to a run engine */
#define SEND_BYTES (AC_RUNS_PAYLOAD_MAX - 64u)

enum {
	SEND_MESSAGE = 3,
	TO_NODE_RUN = 2
}; /* runs.proto field numbers */

static uint64_t relay_now_ms(const struct ac_relay *relay)
{
	return ac_consumers_now_ms(relay->session->consumer->host);
}

static uint32_t relay_shard_count(const struct ac_relay *relay)
{
	return ac_consumer_shard_count(relay->session->consumer);
}

/* Sends a call to the shard's engine with the session's token, and frees in.payload. */
static void relay_call(const struct ac_relay *relay, struct ac_request **slot, uint32_t shard,
	struct pr_call in, ac_request_done *done, void *owner)
{
	struct ac_request_port port = relay->session->consumer->host->port;
	port.timeout_ms = in.timeout_ms;
	in.kind = TROUPE__KIND__KIND_QUERY;
	in.by = relay->session->by;
	if (!rt_bytes_is(in.name, "Send")) {
		/* Not for a Send, which uses `position` to list denied operations instead. */
		in.position = relay->session->selection.permissions;
	}
	ac_engine_call(&port, slot, shard, in, done, owner);
	rt_bytes_free(in.payload);
}

static void *relay_unpack(const struct ac_call *call, const ProtobufCMessageDescriptor *descriptor)
{
	return call->out.code == TROUPE__CODE__CODE_OK
		       ? pr_validate_unpack_large(descriptor, NULL, call->out.payload)
		       : NULL;
}

/* ---- links ---- */

static void link_add_shards(struct ac_relay_link *link, const uint32_t *shards, size_t count)
{
	struct ac_relay *relay = link->relay;
	for (size_t i = 0; i < count; i++) {
		if (shards[i] < relay_shard_count(relay)) {
			struct ac_relay_shard *shard = &relay->shards[shards[i]];
			shard->link = link;
			shard->tried = true;
			link->target = shards[i];
		}
	}
}

static void link_set_shards(struct ac_relay_link *link, const uint32_t *shards, size_t count)
{
	struct ac_relay *relay = link->relay;
	for (uint32_t i = 0; i < relay_shard_count(relay); i++) {
		relay->shards[i].link =
			relay->shards[i].link == link ? NULL : relay->shards[i].link;
	}
	relay->moves++;
	link_add_shards(link, shards, count);
	ac_relay_detach(link);
}

static void link_free(struct ac_relay_link *link)
{
	struct ac_relay *relay = link->relay;
	link_set_shards(link, NULL, 0);
	relay->ended[relay->ended_count++ % AC_RELAY_ENDED] = link->session;
	ac_request_cancel(&link->poll);
	ac_request_cancel(&link->send);
	pr_buffer_clear(&link->outbox);
	LIST_REMOVE(link, in_relay);
	free(link);
}

/* Moves link->target to the next shard that the link's engine leads. A call reaches an engine only
 * by being addressed to one of its shards, and the current target may have lost its leader. Returns
 * false if the link has no shard left. */
static bool link_turn(struct ac_relay_link *link)
{
	uint32_t count = relay_shard_count(link->relay);
	for (uint32_t i = 0; i < count; i++) {
		link->target = (link->target + 1) % count;
		if (link->relay->shards[link->target].link == link) {
			return true;
		}
	}
	return false;
}

/* ---- Poll ---- */

static void link_polled(void *owner, const struct ac_call *call)
{
	struct ac_relay_link *link = owner;
	struct ac_consumer_session *session = link->relay->session;
	Troupe__Runs__Work *work = relay_unpack(call, &troupe__runs__work__descriptor);
	ac_consumer_wake(session->consumer);
	if (work == NULL) {
		link->poll_ms = relay_now_ms(link->relay) + RETRY_MS;
		if (call->out.code == TROUPE__CODE__CODE_NOT_FOUND || !link_turn(link)) {
			link_free(link);
		}
		return;
	}
	if (work->warning[0] != '\0') {
		ac_consumers_keep_text(&session->warning, rt_bytes_str(work->warning));
	}
	if (work->number == 0 || work->number > link->received) {
		link->received = work->number != 0 ? work->number : link->received;
		if (work->n_shards > 0) {
			link_set_shards(link, work->shards, work->n_shards);
		}
		for (size_t i = 0; i < work->n_messages; i++) {
			ac_relay_take(link, work->messages[i]);
		}
	}
	troupe__runs__work__free_unpacked(work, NULL);
}

static void link_poll(struct ac_relay_link *link)
{
	Troupe__Runs__Poll poll = TROUPE__RUNS__POLL__INIT;
	poll.session = link->session;
	poll.received = link->received;
	poll.wait_ms = POLL_MS;
	poll.silent_ms = relay_now_ms(link->relay) - link->relay->session->called_ms;
	const struct pr_call in = {.name = rt_bytes_str("Poll"),
		.payload = pr_pack(&poll.base),
		.timeout_ms = CALL_MS};
	relay_call(link->relay, &link->poll, link->target, in, link_polled, link);
}

/* ---- Send ---- */

void ac_relay_send(struct ac_relay_link *link, uint64_t run, struct rt_bytes message)
{
	pr_buffer_item(&link->outbox, SEND_MESSAGE, message.size + pr_number_size(run));
	pr_buffer_add(&link->outbox, rt_bytes_chars(message), message.size);
	pr_buffer_varint(&link->outbox, TO_NODE_RUN, run);
	RT_ASSERT(!link->outbox.failed);
	link->needed = ++link->relay->changes;
	ac_consumer_wake(link->relay->session->consumer);
}

static void link_sent(void *owner, const struct ac_call *call)
{
	struct ac_relay_link *link = owner;
	uint32_t code = call->out.code;
	ac_consumer_wake(link->relay->session->consumer);
	if (code == TROUPE__CODE__CODE_OK && !link->leaves) {
		link->outbox.size -= link->sending;
		if (link->outbox.size > 0) {
			memmove(link->outbox.data, link->outbox.data + link->sending,
				link->outbox.size);
		}
		link->sending = 0;
		link->unconfirmed = false;
		link->confirmed = link->sent;
	} else if (code == TROUPE__CODE__CODE_OK || code == TROUPE__CODE__CODE_NOT_FOUND ||
		   code == TROUPE__CODE__CODE_BAD_REQUEST || !link_turn(link)) {
		link_free(link);
	} else {
		link->send_ms = relay_now_ms(link->relay) + RETRY_MS;
	}
}

/* Takes as many messages from the outbox as fit into the next Send. */
static void link_begin_send(struct ac_relay_link *link)
{
	struct rt_bytes rest = rt_bytes_of(link->outbox.data, link->outbox.size), body;
	while (rest.size > 0 && pr_item_next(&rest, SEND_MESSAGE, &body) == 1 &&
		(link->sending == 0 || link->outbox.size - rest.size <= SEND_BYTES)) {
		link->sending = link->outbox.size - rest.size;
	}
	bool all = link->sending == link->outbox.size;
	link->sent = all ? link->needed : link->confirmed;
	link->leaves = all && link->relay->leave;
	link->unconfirmed = true;
	link->number++;
}

static void link_send(struct ac_relay_link *link)
{
	Troupe__Runs__Send send = TROUPE__RUNS__SEND__INIT;
	send.session = link->session;
	send.number = link->number;
	send.leaving = link->relay->leaving;
	send.leave = link->leaves;
	size_t size = troupe__runs__send__get_packed_size(&send);
	uint8_t *bytes = RT_MUST(malloc(size + link->sending));
	rt_bytes_put(bytes + troupe__runs__send__pack(&send, bytes),
		rt_bytes_of(link->outbox.data, link->sending));
	const struct pr_call in = {.name = rt_bytes_str("Send"),
		.payload = rt_bytes_of(bytes, size + link->sending),
		.timeout_ms = CALL_MS};
	relay_call(link->relay, &link->send, link->target, in, link_sent, link);
}

uint64_t ac_relay_reported(struct ac_consumer_session *session, bool leave)
{
	struct ac_relay *relay = session->relay;
	struct ac_relay_link *link;
	if (session->leaving != relay->leaving || (leave && !relay->leave)) {
		relay->leaving = session->leaving;
		relay->leave = relay->leave || leave;
		relay->changes++;
		LIST_FOREACH (link, &relay->links, in_relay) {
			link->needed = relay->changes;
		}
	}
	return relay->changes;
}

bool ac_relay_has_told(const struct ac_consumer_session *session, uint64_t changes)
{
	const struct ac_relay_link *link;
	LIST_FOREACH (link, &session->relay->links, in_relay) {
		if (link->confirmed < link->needed && link->confirmed < changes) {
			return false;
		}
	}
	return true;
}

/* ---- Open ---- */

static bool relay_has_ended(const struct ac_relay *relay, uint64_t session)
{
	bool ended = false;
	for (uint32_t i = 0; i < AC_RELAY_ENDED; i++) {
		ended = ended || relay->ended[i] == session;
	}
	return ended;
}

static void relay_take_opened(struct ac_relay_shard *shard, const Troupe__Runs__Opened *opened)
{
	struct ac_relay *relay = shard->relay;
	struct ac_relay_link *link = LIST_FIRST(&relay->links);
	while (link != NULL && link->session != opened->session) {
		link = LIST_NEXT(link, in_relay);
	}
	if (link == NULL && !relay_has_ended(relay, opened->session)) {
		link = RT_MUST(calloc(1, sizeof(*link)));
		*link = (struct ac_relay_link){.relay = relay,
			.session = opened->session,
			.outbox.limit = SIZE_MAX / 2,
			.needed = relay->leaving || relay->leave ? ++relay->changes : 0};
		LIST_INSERT_HEAD(&relay->links, link, in_relay);
	} else if (link == NULL || shard->moves != relay->moves) {
		/* The engine's session has ended, or shards have moved between engines since the
		 * Open call was sent, so its list of shards is outdated. */
		return;
	}
	link_add_shards(link, opened->shards, opened->n_shards);
}

static void relay_opened(void *owner, const struct ac_call *call)
{
	struct ac_relay_shard *shard = owner;
	struct ac_relay *relay = shard->relay;
	uint32_t code = call->out.code;
	Troupe__Runs__Opened *opened = relay_unpack(call, &troupe__runs__opened__descriptor);
	bool denied =
		code == TROUPE__CODE__CODE_BAD_REQUEST || code == TROUPE__CODE__CODE_FORBIDDEN;
	if (opened != NULL) {
		relay_take_opened(shard, opened);
	} else if (denied) {
		ac_consumers_keep_text(&relay->session->warning, call->out.error);
	}
	troupe__runs__opened__free_unpacked(opened, NULL);
	relay->unregistered = relay->unregistered || code == TROUPE__CODE__CODE_NOT_FOUND;
	shard->tried = true;
	shard->open_ms = relay_now_ms(relay) + (denied ? DENIED_MS : RETRY_MS);
	ac_consumer_wake(relay->session->consumer);
}

static void relay_open_shard(struct ac_relay *relay, uint32_t index)
{
	struct ac_relay_shard *shard = &relay->shards[index];
	Troupe__Runs__Open open = TROUPE__RUNS__OPEN__INIT;
	open.process = relay->session->consumer->entry->name;
	open.worker = relay->session->id;
	open.join = (ProtobufCBinaryData){
		relay->packed_join.size, (uint8_t *)(uintptr_t)relay->packed_join.data};
	open.release = relay->session->release;
	open.ended = relay->ended;
	open.n_ended = relay->ended_count < AC_RELAY_ENDED ? relay->ended_count : AC_RELAY_ENDED;
	open.leaving = relay->leaving;
	open.relayed = true;
	shard->moves = relay->moves;
	const struct pr_call in = {.name = rt_bytes_str("Open"),
		.payload = pr_pack(&open.base),
		.timeout_ms = OPEN_MS};
	relay_call(relay, &shard->open, index, in, relay_opened, shard);
}

/* ---- life cycle ---- */

void ac_relay_open(struct ac_consumer_session *session, struct ac_call *join)
{
	uint32_t count = ac_consumer_shard_count(session->consumer);
	struct ac_relay *relay =
		RT_MUST(calloc(1, sizeof(*relay) + count * sizeof(*relay->shards)));
	Troupe__Consumers__Join own = *session->join;
	own.lease_ms = LEASE_MS;
	relay->session = session;
	relay->deliveries = ac_relay_deliveries_new();
	relay->join = join;
	relay->packed_join = pr_pack(&own.base);
	for (uint32_t i = 0; i < count; i++) {
		relay->shards[i].relay = relay;
	}
	session->relay = relay;
	session->lease_until_ms = UINT64_MAX;
}

static void relay_answer_join(struct ac_relay *relay)
{
	struct ac_consumer_session *session = relay->session;
	session->lease_until_ms = relay_now_ms(relay) + session->join->lease_ms;
	ac_consumers_answer(session->consumer->host, relay->join);
	relay->join = NULL;
}

/* Sends each engine a final Send, and does not wait for the response. That Send carries no
 * messages, because it may overtake earlier Sends. */
void ac_relay_close(struct ac_consumer_session *session)
{
	struct ac_relay *relay = session->relay;
	struct ac_relay_link *link, *next;
	if (relay->join != NULL) {
		relay_answer_join(relay);
	}
	LIST_FOREACH_SAFE (link, &relay->links, in_relay, next) {
		ac_request_cancel(&link->send);
		link->number++;
		link->sending = 0;
		link->leaves = true;
		link_send(link);
		link_free(link);
	}
	for (uint32_t i = 0; i < relay_shard_count(relay); i++) {
		ac_request_cancel(&relay->shards[i].open);
	}
	ac_relay_deliveries_free(relay);
	rt_bytes_free(relay->packed_join);
	free(relay);
}

static void link_run(struct ac_relay_link *link, uint64_t now)
{
	if (link->relay->shards[link->target].link != link && !link_turn(link)) {
		link_free(link);
		return;
	}
	if (link->poll == NULL && now >= link->poll_ms) {
		link_poll(link);
	}
	if (!link->unconfirmed && link->confirmed < link->needed) {
		link_begin_send(link);
	}
	if (link->unconfirmed && link->send == NULL && now >= link->send_ms) {
		link_send(link);
	}
}

void ac_relay_run(struct ac_consumer_session *session)
{
	struct ac_relay *relay = session->relay;
	uint64_t now = relay_now_ms(relay);
	bool tried = true;
	if (relay->unregistered) {
		ac_consumer_session_end(session, "is not known to the shards, and must join again");
		return;
	}
	struct ac_relay_link *link, *next;
	LIST_FOREACH_SAFE (link, &relay->links, in_relay, next) {
		link_run(link, now);
	}
	for (uint32_t i = 0; !relay->leave && i < relay_shard_count(relay); i++) {
		const struct ac_relay_shard *shard = &relay->shards[i];
		if (shard->link == NULL && shard->open == NULL && now >= shard->open_ms) {
			relay_open_shard(relay, i);
		}
		tried = tried && shard->tried;
	}
	if (relay->join != NULL && tried) {
		relay_answer_join(relay);
	}
	ac_relay_expire(relay);
}

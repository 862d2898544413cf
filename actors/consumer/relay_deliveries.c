/*
 * relay_deliveries.c - translates between the runs of the engines and the deliveries of an older
 * worker (relay.h). A delivery is one event that the worker handles until it reports a result.
 *
 * Such a worker cannot be told to drop a delivery, and runs steps only within a delivery. So a
 * delivery can outlive its run. If the shard gets a new leader, the delivery is *detached*: it has
 * no run for the moment. When the new leader starts a run for the same event, the relay resends the
 * delivery's operations, while the worker's steps keep running. If a run halts, its retry waits
 * until the worker has reported the delivery's result, so that the worker never handles one event
 * twice at once.
 */
#include "actors/consumer/process/job.h"
#include "actors/consumer/process/positional.h"
#include "actors/consumer/relay.h"
#include "actors/entity/reply.h"
#include "proto/buffer_fields.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"

#define BUCKETS      512u
#define FLIGHT_MAX   2048u /* most deliveries at the worker; ticket % FLIGHT_MAX indexes `flight` */
#define FLIGHT_BYTES (8u << 20)
/* limit on the messages of runs' operations that are kept for resending to an engine */
#define KEPT_BYTES   (16u << 20)
/* a link to a run engine accepts no more operations while it has more unsent bytes than this */
#define OUTBOX_BYTES (1u << 20)
#define RESULT_MAX   (128u * 1024u)
/* The longest that a Step or Record call waits for an engine before it gets BUSY. The wait also
 * delays the responses to the other calls in the worker's batch. */
#define ANSWER_MS    500u
#define BUSY_MS      20u
/* How long a run's command that arrives out of order waits for the commands numbered before it. */
#define EARLY_MS     5000u
/* After a shard's leader has changed: how long a delivery waits for the new leader's engine to send
 * START for the delivery's run. */
#define DETACHED_MS  5000u
#define KEY_MAX      64u
#define IS_OVER      "the delivery is over: its event was reported, skipped or finished elsewhere"

enum {
	WORK_DELIVERY = 2,
	DELIVERY_TICKET = 1,
	DELIVERY_EVENTS = 2
}; /* fields of consumers.proto */
enum {
	FLAG_JSON = 1,
	FLAG_FOREIGN = 2
}; /* ToNode.flags bits */

/* One operation of a run: a command or a recorded step. */
struct op {
	TAILQ_ENTRY(op) in_waiting;
	/* The worker's Step or Record call (consumers.proto) that waits for the run engine, or
	 * NULL. */
	struct ac_call *call;
	uint64_t call_ms;
	uint32_t index, number; /* ToNode.op, and Step.number */
	bool is_command;
	bool recording; /* `call` is a Record call, by which the worker reports a step's result */
	uint64_t name_hash;
	/* the operation's packed ToNode message, without its field `run`; empty if not kept for
	 * resending */
	struct rt_bytes message;
	uint32_t attempt; /* the attempt that the engine last started; 0 if none */
	uint32_t key_size;
	char key[KEY_MAX + 1];
	struct rt_bytes result; /* the step's stored result, once the engine has sent it */
};

struct delivery {
	LIST_ENTRY(delivery) by_trigger;
	LIST_ENTRY(delivery) by_run;    /* in a `by_run` hash bucket only while `link` is set */
	TAILQ_ENTRY(delivery) in_ready; /* listed only while `ready` is set */
	struct ac_relay *relay;
	/* The link to the engine that drives the run. NULL if that engine no longer leads the
	 * shard, or if `refusal` is set. */
	struct ac_relay_link *link;
	uint64_t run;
	uint64_t ticket; /* 0 until the delivery is sent to the worker */
	bool ready;      /* queued for sending to the worker */
	uint32_t shard, index;
	uint64_t offset;
	struct rt_bytes events; /* freed once sent to the worker */
	size_t size;
	/* if set, the run is gone, and the worker's calls about this delivery are refused with this
	 * text */
	char *refusal;
	/* a newer delivery of the same event, which waits for this delivery's result */
	struct delivery *retry;
	/* When the delivery was first found to have no run at its shard's new leader, or 0.
	 * DETACHED_MS later, its calls are refused. */
	uint64_t detached_ms;
	/* when a command began to wait for the run's commands with lower numbers; else 0 */
	uint64_t early_ms;
	struct op **ops;
	uint32_t op_count, op_cap;
	uint32_t next_command; /* the highest command number so far, plus 1 */
	uint32_t seen;         /* number of outcomes received for this run */
	uint32_t noted;        /* 1 + the index of the operation reported as retrying, or 0 */
	bool incomplete;       /* an operation's message was not kept for resending */
};

LIST_HEAD(deliveries, delivery);

struct ac_relay_deliveries {
	struct deliveries by_trigger[BUCKETS], by_run[BUCKETS];
	TAILQ_HEAD(, delivery) ready;
	TAILQ_HEAD(, op) waiting; /* operations with a pending call, oldest call first */
	struct delivery *flight[FLIGHT_MAX];
	uint32_t flight_count, next_slot;
	size_t flight_bytes, kept_bytes;
};

static struct ac_consumers *relay_host(const struct ac_relay *relay)
{
	return relay->session->consumer->host;
}

static struct deliveries *deliveries_of_run(const struct ac_relay_link *link, uint64_t run)
{
	return &link->relay->deliveries->by_run[rt_hash_mix(link->session + run) % BUCKETS];
}

/* ---- pending Step and Record calls ---- */

static void op_answer(struct ac_relay *relay, struct op *op)
{
	TAILQ_REMOVE(&relay->deliveries->waiting, op, in_waiting);
	ac_consumers_answer(relay_host(relay), op->call);
	op->call = NULL;
}

static void relay_fail_busy(struct ac_call *call, const char *why)
{
	ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, BUSY_MS,
		"this step waits for %s; retry shortly", why);
}

static void op_give_up(struct ac_relay *relay, struct op *op)
{
	relay_fail_busy(op->call, "the stored operations, or for the other steps of the run");
	op_answer(relay, op);
}

/* Responds to the worker's pending call for this operation, if the engine has sent what the call
 * needs. A Record call needs the step's stored result. A Step call needs that result, or else the
 * command id or idempotency key with which the worker carries the operation out. */
static void op_settle(struct ac_relay *relay, struct op *op)
{
	if (op->call == NULL || (op->result.size == 0 && (op->recording || op->key_size == 0))) {
		return;
	}
	Troupe__Consumers__Stepped stepped = TROUPE__CONSUMERS__STEPPED__INIT;
	if (op->is_command) {
		stepped.command_id = (ProtobufCBinaryData){op->key_size, (uint8_t *)op->key};
	} else {
		stepped.key = op->key;
		stepped.result = (ProtobufCBinaryData){
			op->result.size, (uint8_t *)(uintptr_t)op->result.data};
	}
	ac_reply_message(op->call, &stepped.base);
	op_answer(relay, op);
}

/* Takes the worker's call from `waiter`, and holds it in op->call until the operation can respond
 * to it. A call that was held there before is failed, because the worker has abandoned it. */
static void op_wait(
	struct ac_relay *relay, struct op *op, struct ac_consumer_waiter *waiter, bool recording)
{
	if (op->call != NULL) {
		op_give_up(relay, op);
	}
	op->call = waiter->call;
	op->call_ms = waiter->began_ms;
	op->recording = recording;
	waiter->call = NULL;
	TAILQ_INSERT_TAIL(&relay->deliveries->waiting, op, in_waiting);
	op_settle(relay, op);
}

void ac_relay_expire(struct ac_relay *relay)
{
	uint64_t now = ac_consumers_now_ms(relay_host(relay));
	struct op *op;
	while ((op = TAILQ_FIRST(&relay->deliveries->waiting)) != NULL &&
		now >= op->call_ms + ANSWER_MS) {
		op_give_up(relay, op);
	}
}

/* ---- deliveries ---- */

static void delivery_tell(const struct delivery *delivery, const Troupe__Runs__ToNode *message)
{
	if (delivery->link != NULL) {
		struct rt_bytes packed = pr_pack(&message->base);
		ac_relay_send(delivery->link, delivery->run, packed);
		rt_bytes_free(packed);
	}
}

static void delivery_unlink(struct delivery *delivery)
{
	if (delivery->link != NULL) {
		LIST_REMOVE(delivery, by_run);
		delivery->link = NULL;
	}
}

static void delivery_fail_calls(struct delivery *delivery, uint32_t code, const char *why)
{
	for (uint32_t i = 0; i < delivery->op_count; i++) {
		if (delivery->ops[i]->call != NULL) {
			(void)ac_consumers_fail(delivery->ops[i]->call, code, "%s", why);
			op_answer(delivery->relay, delivery->ops[i]);
		}
	}
}

static void delivery_refuse(struct delivery *delivery, const char *why)
{
	delivery_unlink(delivery);
	ac_consumers_keep_text(&delivery->refusal, rt_bytes_str(why));
	delivery_fail_calls(delivery, TROUPE__CODE__CODE_REFUSED, why);
}

static void delivery_make_ready(struct delivery *delivery)
{
	delivery->ready = true;
	TAILQ_INSERT_TAIL(&delivery->relay->deliveries->ready, delivery, in_ready);
}

static struct deliveries *deliveries_of_trigger(const struct delivery *delivery)
{
	uint64_t hash = rt_hash_mix(delivery->offset << 16 ^ delivery->shard);
	return &delivery->relay->deliveries->by_trigger[hash % BUCKETS];
}

/* Returns another delivery of the same event that is already at the worker, or NULL. */
static struct delivery *delivery_find_earlier(const struct delivery *delivery)
{
	struct delivery *other;
	LIST_FOREACH (other, deliveries_of_trigger(delivery), by_trigger) {
		if (other != delivery && other->ticket != 0 && other->offset == delivery->offset &&
			other->shard == delivery->shard && other->index == delivery->index) {
			break;
		}
	}
	return other;
}

static void delivery_free(struct delivery *delivery)
{
	struct ac_relay_deliveries *all = delivery->relay->deliveries;
	struct delivery *earlier = delivery_find_earlier(delivery);
	if (earlier != NULL && earlier->retry == delivery) {
		earlier->retry = NULL;
	}
	delivery_unlink(delivery);
	delivery_fail_calls(delivery, TROUPE__CODE__CODE_REFUSED, IS_OVER);
	for (uint32_t i = 0; i < delivery->op_count; i++) {
		all->kept_bytes -= delivery->ops[i]->message.size;
		rt_bytes_free(delivery->ops[i]->message);
		rt_bytes_free(delivery->ops[i]->result);
		free(delivery->ops[i]);
	}
	if (delivery->ticket != 0) {
		all->flight[delivery->ticket % FLIGHT_MAX] = NULL;
		all->flight_count--;
		all->flight_bytes -= delivery->size;
	}
	if (delivery->ready) {
		TAILQ_REMOVE(&all->ready, delivery, in_ready);
	}
	if (delivery->retry != NULL) {
		delivery_make_ready(delivery->retry);
	}
	LIST_REMOVE(delivery, by_trigger);
	rt_bytes_free(delivery->events);
	free(delivery->refusal);
	free(delivery->ops);
	free(delivery);
}

struct ac_relay_deliveries *ac_relay_deliveries_new(void)
{
	struct ac_relay_deliveries *all = RT_MUST(calloc(1, sizeof(*all)));
	TAILQ_INIT(&all->ready);
	TAILQ_INIT(&all->waiting);
	return all;
}

void ac_relay_deliveries_free(struct ac_relay *relay)
{
	struct delivery *delivery, *next;
	for (uint32_t i = 0; i < BUCKETS; i++) {
		LIST_FOREACH_SAFE (delivery, &relay->deliveries->by_trigger[i], by_trigger, next) {
			delivery_fail_calls(delivery, TROUPE__CODE__CODE_NOT_FOUND,
				"the delivery of this event to the worker has ended");
			delivery_free(delivery);
		}
	}
	free(relay->deliveries);
}

/* Only deliveries that the worker already has (they have a ticket) are kept for the shard's next
 * leader. The others are freed, because that leader will start their runs again. */
void ac_relay_detach(struct ac_relay_link *link)
{
	struct delivery *delivery, *next;
	for (uint32_t i = 0; i < BUCKETS; i++) {
		LIST_FOREACH_SAFE (delivery, &link->relay->deliveries->by_run[i], by_run, next) {
			if (delivery->link != link ||
				link->relay->shards[delivery->shard].link == link) {
				continue;
			}
			if (delivery->ticket == 0) {
				delivery_free(delivery);
			} else {
				delivery_unlink(delivery);
			}
		}
	}
}

/* ---- from the engine ---- */

static void delivery_link(struct delivery *delivery, struct ac_relay_link *link, uint64_t run)
{
	delivery_unlink(delivery);
	delivery->link = link;
	delivery->run = run;
	delivery->seen = delivery->noted = 0;
	delivery->detached_ms = 0;
	LIST_INSERT_HEAD(deliveries_of_run(link, run), delivery, by_run);
	for (uint32_t i = 0; i < delivery->op_count; i++) {
		delivery->ops[i]->attempt = 0;
		ac_relay_send(link, run, delivery->ops[i]->message);
	}
}

static void relay_start(struct ac_relay_link *link, const Troupe__Runs__ToWorker *start)
{
	const struct rt_bytes events = rt_bytes_of(start->payload.data, start->payload.len);
	struct rt_bytes cursor = events;
	struct pr_event event;
	if (pr_page_next(&cursor, &event) != 1 ||
		event.shard >= relay_host(link->relay)->options.shard_count) {
		return;
	}
	const struct delivery fields = {.relay = link->relay,
		.shard = event.shard,
		.index = event.index,
		.offset = event.offset,
		.size = events.size};
	struct delivery *delivery, *next;
	LIST_FOREACH_SAFE (delivery, deliveries_of_trigger(&fields), by_trigger, next) {
		if (delivery->ticket == 0 && delivery->offset == event.offset &&
			delivery->shard == event.shard && delivery->index == event.index) {
			delivery_free(delivery);
		}
	}
	struct delivery *earlier = delivery_find_earlier(&fields);
	if (earlier != NULL && earlier->refusal == NULL && !earlier->incomplete) {
		delivery_link(earlier, link, start->run);
		return;
	}
	delivery = RT_MUST(malloc(sizeof(*delivery)));
	*delivery = fields;
	delivery->events = rt_bytes_dup(events);
	LIST_INSERT_HEAD(deliveries_of_trigger(delivery), delivery, by_trigger);
	delivery_link(delivery, link, start->run);
	if (earlier == NULL) {
		delivery_make_ready(delivery);
		return;
	}
	earlier->retry = delivery;
	if (earlier->refusal == NULL) {
		delivery_refuse(earlier, IS_OVER);
	}
}

static void delivery_halt(struct delivery *delivery, const char *why)
{
	Troupe__Runs__ToNode halt = TROUPE__RUNS__TO_NODE__INIT;
	halt.kind = TROUPE__RUNS__TO_NODE_KIND__TO_NODE_HALT;
	halt.error = (char *)(uintptr_t)why;
	delivery_tell(delivery, &halt);
}

/* Handles an ATTEMPT or OUTCOME message from the engine. A worker with an older package resends
 * even a command whose outcome is stored; the target entity deduplicates it, and returns the same
 * response. */
static void delivery_take_news(struct delivery *delivery, const Troupe__Runs__ToWorker *message)
{
	static const char unknown[] =
		"the run was cancelled, or a step of it has failed for good, which this worker's "
		"package cannot handle; start a worker with a package of version 0.15.0 or later";
	struct op *op = delivery->ops[message->op];
	bool is_outcome = message->kind == TROUPE__RUNS__TO_WORKER_KIND__TO_WORKER_OUTCOME;
	bool ok = message->outcome == TROUPE__RUNS__OUTCOME__OUTCOME_OK;
	bool refused = message->outcome == TROUPE__RUNS__OUTCOME__OUTCOME_REFUSED;
	if (is_outcome && !ok && !refused) {
		delivery_halt(delivery, unknown);
		delivery_refuse(delivery, unknown);
		return;
	}
	delivery->seen += is_outcome;
	op->attempt = is_outcome ? 0 : message->attempt;
	if (message->key.len > 0 && message->key.len <= KEY_MAX) {
		op->key_size = (uint32_t)message->key.len;
		memcpy(op->key, message->key.data, message->key.len);
		if (op->is_command && op->key_size == AC_JOB_COMMAND_ID_BYTES) {
			ac_positional_exempt((uint8_t *)op->key);
		}
	}
	if (is_outcome && !op->is_command && op->result.size == 0) {
		rt_bytes_free(op->result);
		op->result = rt_bytes_dup(rt_bytes_of(message->payload.data, message->payload.len));
	}
	op_settle(delivery->relay, op);
}

void ac_relay_take(struct ac_relay_link *link, const Troupe__Runs__ToWorker *message)
{
	struct delivery *delivery = LIST_FIRST(deliveries_of_run(link, message->run));
	while (delivery != NULL && (delivery->link != link || delivery->run != message->run)) {
		delivery = LIST_NEXT(delivery, by_run);
	}
	if (message->kind == TROUPE__RUNS__TO_WORKER_KIND__TO_WORKER_START) {
		relay_start(link, message);
	} else if (delivery == NULL ||
		   message->kind == TROUPE__RUNS__TO_WORKER_KIND__TO_WORKER_FORGET) {
		/* Nothing to do: the delivery is gone, or the message is FORGET. An older worker
		 * needs no FORGET, because its step attempts end with their delivery. */
	} else if (message->kind != TROUPE__RUNS__TO_WORKER_KIND__TO_WORKER_EVICT) {
		if (message->op < delivery->op_count) {
			delivery_take_news(delivery, message);
		}
	} else if (delivery->ticket != 0 && message->error[0] != '\0') {
		delivery_refuse(delivery, message->error);
	} else {
		delivery_free(delivery);
	}
}

/* ---- Poll and Report ---- */

void ac_relay_deliver(struct ac_consumer_session *session, struct pr_buffer *work)
{
	struct ac_relay_deliveries *all = session->relay->deliveries;
	struct delivery *delivery;
	while ((delivery = TAILQ_FIRST(&all->ready)) != NULL && all->flight_count < FLIGHT_MAX &&
		all->flight_bytes < FLIGHT_BYTES && work->size < AC_CONSUMER_WORK_BYTES) {
		TAILQ_REMOVE(&all->ready, delivery, in_ready);
		delivery->ready = false;
		while (all->flight[all->next_slot] != NULL) {
			all->next_slot = (all->next_slot + 1) % FLIGHT_MAX;
		}
		all->flight[all->next_slot] = delivery;
		all->flight_count++;
		all->flight_bytes += delivery->size;
		delivery->ticket = ++session->consumer->host->tickets * FLIGHT_MAX + all->next_slot;
		pr_buffer_item(work, WORK_DELIVERY,
			pr_number_size(delivery->ticket) + pr_bytes_size(delivery->events));
		pr_buffer_varint(work, DELIVERY_TICKET, delivery->ticket);
		pr_buffer_bytes(work, DELIVERY_EVENTS, delivery->events);
		rt_bytes_free(delivery->events);
		delivery->events = (struct rt_bytes){0};
	}
}

static struct delivery *delivery_of_ticket(const struct ac_relay *relay, uint64_t ticket)
{
	struct delivery *delivery = relay->deliveries->flight[ticket % FLIGHT_MAX];
	return delivery != NULL && delivery->ticket == ticket ? delivery : NULL;
}

/* Sends the engine a NOTE with the reason for a retry; an empty text clears the note. The worker
 * does not say which operation it retries, so the note goes to the last one without a result. */
static void delivery_note(struct delivery *delivery, const char *text)
{
	Troupe__Runs__ToNode note = TROUPE__RUNS__TO_NODE__INIT;
	note.kind = TROUPE__RUNS__TO_NODE_KIND__TO_NODE_NOTE;
	note.error = (char *)(uintptr_t)text;
	for (uint32_t i = 0; i < delivery->op_count; i++) {
		note.op = delivery->ops[i]->result.size == 0 ? i : note.op;
	}
	note.op = delivery->noted != 0 ? delivery->noted - 1 : note.op;
	if (text[0] != '\0' || delivery->noted != 0) {
		delivery_tell(delivery, &note);
	}
	delivery->noted = text[0] != '\0' ? note.op + 1 : 0;
}

void ac_relay_result(struct ac_consumer_session *session, const Troupe__Consumers__Result *result)
{
	struct delivery *delivery = delivery_of_ticket(session->relay, result->ticket);
	if (delivery == NULL) {
		return;
	}
	if (result->status == TROUPE__CONSUMERS__STATUS__STATUS_RETRYING) {
		delivery_note(delivery, result->error);
		return;
	}
	if (result->status == TROUPE__CONSUMERS__STATUS__STATUS_DONE) {
		Troupe__Runs__ToNode end = TROUPE__RUNS__TO_NODE__INIT;
		end.kind = TROUPE__RUNS__TO_NODE_KIND__TO_NODE_END;
		delivery_tell(delivery, &end);
	} else {
		char *error = NULL;
		ac_consumers_keep_text(&error, rt_bytes_str(result->error));
		delivery_halt(delivery, error);
		free(error);
	}
	delivery_free(delivery);
}

/* ---- Step and Record ---- */

/* Returns the delivery that `ticket` identifies, if messages can be relayed to its run's engine
 * now. Otherwise fails the call, and returns NULL. */
static struct delivery *delivery_of_call(
	const struct ac_relay *relay, uint64_t ticket, uint32_t number, struct ac_call *call)
{
	struct delivery *delivery = delivery_of_ticket(relay, ticket);
	if (delivery != NULL && delivery->link == NULL && delivery->refusal == NULL &&
		relay->shards[delivery->shard].link != NULL) {
		uint64_t now = ac_consumers_now_ms(relay_host(relay));
		delivery->detached_ms = delivery->detached_ms != 0 ? delivery->detached_ms : now;
		if (now >= delivery->detached_ms + DETACHED_MS) {
			delivery_refuse(delivery, IS_OVER);
		}
	}
	if (delivery == NULL || delivery->refusal != NULL) {
		(void)ac_consumers_fail(call, TROUPE__CODE__CODE_REFUSED, "%s",
			delivery != NULL ? delivery->refusal : IS_OVER);
	} else if (number >= AC_JOB_COMMANDS_MAX) {
		(void)ac_consumers_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field number: a run may have at most 1000 commands and 1000 steps");
	} else if (delivery->link == NULL || delivery->link->outbox.size > OUTBOX_BYTES) {
		relay_fail_busy(call, "the leader of the event's shard");
	} else {
		return delivery;
	}
	return NULL;
}

static struct op *delivery_find_op(
	const struct delivery *delivery, bool is_command, uint32_t number)
{
	for (uint32_t i = delivery->op_count; i-- > 0;) {
		if (delivery->ops[i]->is_command == is_command &&
			delivery->ops[i]->number == number) {
			return delivery->ops[i];
		}
	}
	return NULL;
}

/* Passes a run's commands on in the order in which the worker numbered them. Older nodes derived
 * command ids from these numbers, and the run engine derives them from the order of arrival, so
 * this keeps the ids the same. While a lower number is missing, for up to EARLY_MS, fails the call
 * with BUSY and returns false. */
static bool delivery_admit_command(struct delivery *delivery, uint32_t number, struct ac_call *call)
{
	uint64_t now = ac_consumers_now_ms(relay_host(delivery->relay));
	if (number > delivery->next_command) {
		delivery->early_ms = delivery->early_ms != 0 ? delivery->early_ms : now;
		if (now < delivery->early_ms + EARLY_MS) {
			relay_fail_busy(call, "the other steps of the run");
			return false;
		}
	}
	delivery->early_ms = 0;
	delivery->next_command =
		number >= delivery->next_command ? number + 1 : delivery->next_command;
	return true;
}

/* Fails the call and returns false if the step's name is invalid, or already used in this run. */
static bool delivery_admit_step(
	const struct delivery *delivery, const char *name, struct ac_call *call)
{
	uint64_t hash = rt_hash(name, strlen(name));
	if (name[0] == '\0' || strlen(name) > PR_ID_MAX) {
		return !ac_consumers_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field name: the name of a step must have 1 to 128 bytes");
	}
	for (uint32_t i = 0; i < delivery->op_count; i++) {
		if (!delivery->ops[i]->is_command && delivery->ops[i]->name_hash == hash) {
			return !ac_consumers_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
				"field name: another step of this run has that name; in a loop, "
				"put "
				"the item into the name");
		}
	}
	return true;
}

/* Adds a command or step of the worker to the delivery, and sends it to the run engine. The worker
 * may have started this operation after something that the run does not record, such as a timer of
 * its own. So the operation gets FLAG_FOREIGN (runs.proto), which makes a replay wait until the
 * function requests it again. */
static struct op *delivery_add_op(struct delivery *delivery, const Troupe__Consumers__Step *step)
{
	struct ac_relay_deliveries *all = delivery->relay->deliveries;
	Troupe__Runs__ToNode message = TROUPE__RUNS__TO_NODE__INIT;
	struct op *op = RT_MUST(malloc(sizeof(*op)));
	*op = (struct op){.index = delivery->op_count,
		.number = step->number,
		.is_command = step->type[0] != '\0',
		.name_hash = rt_hash(step->name, strlen(step->name))};
	message.kind = TROUPE__RUNS__TO_NODE_KIND__TO_NODE_STEP;
	message.op = op->index;
	message.name = step->name;
	message.flags = FLAG_FOREIGN;
	if (op->is_command) {
		message.kind = TROUPE__RUNS__TO_NODE_KIND__TO_NODE_COMMAND;
		message.type = step->type;
		message.id = (ProtobufCBinaryData){strlen(step->id), (uint8_t *)step->id};
		message.payload = step->payload;
		message.flags |= step->json ? FLAG_JSON : 0;
	}
	delivery_note(delivery, "");
	struct rt_bytes packed = pr_pack(&message.base);
	ac_relay_send(delivery->link, delivery->run, packed);
	if (all->kept_bytes + packed.size <= KEPT_BYTES) {
		op->message = packed;
		all->kept_bytes += packed.size;
	} else {
		rt_bytes_free(packed);
		delivery->incomplete = true;
	}
	/* NOLINTNEXTLINE(bugprone-sizeof-expression): an array of pointers */
	RT_ARRAY_GROW(delivery->ops, delivery->op_cap, delivery->op_count + 1);
	delivery->ops[delivery->op_count++] = op;
	return op;
}

void ac_relay_step(struct ac_consumer_session *session, struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Step *step = waiter->message;
	bool is_command = step->type[0] != '\0';
	struct delivery *delivery =
		delivery_of_call(session->relay, step->ticket, step->number, waiter->call);
	struct op *op =
		delivery != NULL ? delivery_find_op(delivery, is_command, step->number) : NULL;
	if (delivery != NULL && op == NULL &&
		(is_command ? delivery_admit_command(delivery, step->number, waiter->call)
			    : delivery_admit_step(delivery, step->name, waiter->call))) {
		op = delivery_add_op(delivery, step);
	}
	if (op != NULL) {
		op_wait(session->relay, op, waiter, false);
	}
}

/* Passes the result of a step, from a worker's Record call, to the run engine. After a leader
 * change, the run on the new leader may not have started an attempt of the step yet. The Record
 * call then times out, and the worker retries it. */
void ac_relay_record(struct ac_consumer_session *session, struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Record *record = waiter->message;
	struct delivery *delivery =
		delivery_of_call(session->relay, record->ticket, record->number, waiter->call);
	if (delivery == NULL) {
		return;
	}
	struct op *op = delivery_find_op(delivery, false, record->number);
	if (record->result.len == 0 || record->result.len > RESULT_MAX) {
		(void)ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field result: the result of a step must have 1 byte to 128 KiB");
		return;
	}
	if (op == NULL || op->key_size + op->result.size == 0) {
		(void)ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field number: no Step call with that number has succeeded in this run");
		return;
	}
	if (op->attempt != 0) {
		Troupe__Runs__ToNode attempted = TROUPE__RUNS__TO_NODE__INIT;
		attempted.kind = TROUPE__RUNS__TO_NODE_KIND__TO_NODE_ATTEMPTED;
		attempted.op = op->index;
		attempted.attempt = op->attempt;
		attempted.payload = record->result;
		op->attempt = 0;
		delivery_note(delivery, "");
		delivery_tell(delivery, &attempted);
	}
	op_wait(session->relay, op, waiter, true);
}

/*
 * relay.h - a protocol adapter for older workers of process managers, which speak only
 * consumers.proto. Their runs are driven by the engines (runs/runs.h), one on each shard thread,
 * which speak runs.proto.
 *
 * For each session of such a worker, the consumer service (front.h) acts as a worker toward all
 * engines. It uses the session's id as the worker number, and the session's token. A *link* is the
 * relay's session with one engine. The worker still sends its commands and retries its steps
 * itself.
 *
 *   from the worker           to the engine   from the engine   to the worker
 *                                             START             a Delivery
 *   Step of a command         COMMAND         ATTEMPT, OUTCOME  the command id
 *   Step of a recorded step   STEP            ATTEMPT, OUTCOME  the key, or the result
 *   Record                    ATTEMPTED       OUTCOME           the result
 *   RETRYING, DONE, FAILED    NOTE, END, HALT EVICT             Step is refused
 *
 * Threads: the thread of the consumer service.
 */
#ifndef ACTORS_CONSUMER_RELAY_H
#define ACTORS_CONSUMER_RELAY_H

#include "actors/consumer/survey.h"

struct ac_relay_link {
	LIST_ENTRY(ac_relay_link) in_relay;
	struct ac_relay *relay;
	uint64_t session;
	struct ac_request *poll, *send;
	/* Sequence numbers of the last Work message from the engine, and of the last Send message
	 * to it (runs.proto). */
	uint64_t received, number;
	uint64_t poll_ms, send_ms; /* earliest times for the next Poll and the next Send */
	/* a shard that the engine leads; calls reach the engine through it */
	uint32_t target;
	/* The messages that wait to go to the run engine, packed as items of Send.messages. The
	 * first `sending` bytes belong to the current Send call. */
	struct pr_buffer outbox;
	size_t sending;
	/* Updates for the engines are numbered by the counter relay->changes. `sent` is the number
	 * of the last update in the current Send call, and `confirmed` that of the last update that
	 * this engine has acknowledged. */
	uint64_t sent, confirmed;
	/* The number (see relay->changes) of the newest update that this engine must
	 * acknowledge. */
	uint64_t needed;
	/* the engine has not acknowledged the current Send call, which is retried until it does */
	bool unconfirmed;
	/* the Send call in flight ends the relay's session with this run engine */
	bool leaves;
};

struct ac_relay_shard {
	struct ac_relay *relay;
	/* the session with the engine that serves this shard, or NULL */
	struct ac_relay_link *link;
	struct ac_request *open;
	uint64_t open_ms; /* earliest time for the next Open call */
	/* the count of shard reassignments (relay->moves) when the Open call was sent */
	uint64_t moves;
	/* The first attempt to open the shard is over: an Open call has failed, or an engine has
	 * served the shard. */
	bool tried;
};

#define AC_RELAY_ENDED 16u

struct ac_relay {
	struct ac_consumer_session *session;
	struct ac_relay_deliveries *deliveries;
	/* the worker's Join call, whose response waits until an Open call was tried for every
	 * shard */
	struct ac_call *join;
	struct rt_bytes packed_join;
	LIST_HEAD(, ac_relay_link) links;
	/* Ring buffer of the session ids of the most recently closed links to run engines. */
	uint64_t ended[AC_RELAY_ENDED];
	uint32_t ended_count;
	/* counts the updates about this worker that must be sent to the run engines */
	uint64_t changes;
	uint64_t moves; /* counts how often the assignment of shards to engines has changed */
	/* the engines were told, or are being told, that the worker is shutting down */
	bool leaving;
	/* the worker ends its session, so the last message to each run engine also ends the relay's
	 * session there */
	bool leave;
	bool unregistered; /* an engine does not know the process manager or the release */
	struct ac_relay_shard shards[];
};

/* ---- relay.c ---- */
/* Starts relaying for a new session. Takes ownership of the Join call, whose response must already
 * be set, and sends that response once the engines know the worker. */
void ac_relay_open(struct ac_consumer_session *session, struct ac_call *join);
void ac_relay_close(struct ac_consumer_session *session);
/* Sends the run engines the Open, Poll and Send calls (runs.proto) that are due for this worker.
 * May end the worker's session. */
void ac_relay_run(struct ac_consumer_session *session);
/* Call this after each Report call of the worker. If the worker has announced its shutdown
 * (session->leaving), tells the run engines so; with `leave`, tells them to end its session now.
 * Returns the number to pass to ac_relay_has_told. */
uint64_t ac_relay_reported(struct ac_consumer_session *session, bool leave);
/* Returns true if the engines have acknowledged the updates about this worker up to number
 * `changes`, a value that ac_relay_reported has returned. */
bool ac_relay_has_told(const struct ac_consumer_session *session, uint64_t changes);
/* Queues a ToNode message for the engine. `message` is packed without the field `run`. */
void ac_relay_send(struct ac_relay_link *link, uint64_t run, struct rt_bytes message);

/* ---- relay_deliveries.c ---- */
struct ac_relay_deliveries *ac_relay_deliveries_new(void);
/* Frees all deliveries, and fails the worker's pending calls about them (Step and Record). */
void ac_relay_deliveries_free(struct ac_relay *relay);
void ac_relay_take(struct ac_relay_link *link, const Troupe__Runs__ToWorker *message);
/* Detaches the deliveries of the shards that the link (the relay's session with one run engine) no
 * longer serves. */
void ac_relay_detach(struct ac_relay_link *link);
/* Fails, with BUSY, the worker's calls about recorded steps (Step and Record) that have waited too
 * long for a run engine. */
void ac_relay_expire(struct ac_relay *relay);
void ac_relay_deliver(struct ac_consumer_session *session, struct pr_buffer *work);
void ac_relay_result(struct ac_consumer_session *session, const Troupe__Consumers__Result *result);
/* Handle the calls with which a worker announces the next command or recorded step of a run (Step),
 * and stores the result of a recorded step (Record). Both functions may take ownership of
 * waiter->call. */
void ac_relay_step(struct ac_consumer_session *session, struct ac_consumer_waiter *waiter);
void ac_relay_record(struct ac_consumer_session *session, struct ac_consumer_waiter *waiter);

#endif

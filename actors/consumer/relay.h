/*
 * relay.h - serves a worker of consumers.proto from the engines of runs.proto.
 *
 * For each session of such a worker the front is itself a worker toward all engines, with the
 * session's id as its number, and with the session's token. A *link* is one of its sessions with an
 * engine. The worker still sends its commands itself, and retries its steps itself.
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
	uint64_t received, number; /* of the last Work, and of the last Send */
	uint64_t poll_ms, send_ms; /* no such call starts before these times */
	uint32_t target;           /* the shard to which calls go */
	/* Packed items of Send.messages. The first `sending` bytes belong to the Send `number`. */
	struct pr_buffer outbox;
	size_t sending;
	/* The relay's `changes` when the Send was built, and those that the engine has confirmed. */
	uint64_t sent, confirmed;
	uint64_t needed;  /* the last of the relay's `changes` that concerns this link */
	bool unconfirmed; /* the Send `number` must be repeated until it succeeds */
	bool leaves;      /* that Send ends the session */
};

struct ac_relay_shard {
	struct ac_relay *relay;
	struct ac_relay_link *link; /* NULL if no link has the shard */
	struct ac_request *open;
	uint64_t open_ms; /* no Open starts before this time */
	uint64_t moves;   /* the relay's `moves` when the Open was sent */
	bool tried;       /* an Open has failed, or a link has had the shard */
};

#define AC_RELAY_ENDED 16u

struct ac_relay {
	struct ac_consumer_session *session;
	struct ac_relay_deliveries *deliveries;
	struct ac_call *join; /* is answered when each shard has been tried */
	struct rt_bytes packed_join;
	LIST_HEAD(, ac_relay_link) links;
	uint64_t ended[AC_RELAY_ENDED]; /* a ring of the last sessions that were given up */
	uint32_t ended_count;
	uint64_t changes;  /* counts what the engines have to be told */
	uint64_t moves;    /* counts how often links have lost shards */
	bool leaving;      /* the engines have been told, or are being told, of session->leaving */
	bool leave;        /* each link ends with its last message */
	bool unregistered; /* an engine does not know the process manager or the release */
	struct ac_relay_shard shards[];
};

/* ---- relay.c ---- */
/* Starts to relay for a new session. Takes the call Join, whose response is set, and returns it when
 * the engines know the worker. */
void ac_relay_open(struct ac_consumer_session *session, struct ac_call *join);
void ac_relay_close(struct ac_consumer_session *session);
/* Makes the calls that are due. May end the session. */
void ac_relay_run(struct ac_consumer_session *session);
/* Passes on `leaving` and `leave` of a Report. Returns a number for ac_relay_has_told. */
uint64_t ac_relay_reported(struct ac_consumer_session *session, bool leave);
/* Returns true if the engines have everything that was reported up to that number. */
bool ac_relay_has_told(const struct ac_consumer_session *session, uint64_t changes);
/* Queues a ToNode that is packed without its field `run`. */
void ac_relay_send(struct ac_relay_link *link, uint64_t run, struct rt_bytes message);

/* ---- relay_deliveries.c ---- */
struct ac_relay_deliveries *ac_relay_deliveries_new(void);
/* Fails the calls that still wait. */
void ac_relay_deliveries_free(struct ac_relay *relay);
void ac_relay_take(struct ac_relay_link *link, const Troupe__Runs__ToWorker *message);
/* Detaches the deliveries of shards that the link no longer has. */
void ac_relay_detach(struct ac_relay_link *link);
/* Responds to the calls Step and Record that have waited too long. */
void ac_relay_expire(struct ac_relay *relay);
void ac_relay_deliver(struct ac_consumer_session *session, struct pr_buffer *work);
void ac_relay_result(struct ac_consumer_session *session, const Troupe__Consumers__Result *result);
/* Handle the calls Step and Record, and may take the waiter's call. */
void ac_relay_step(struct ac_consumer_session *session, struct ac_consumer_waiter *waiter);
void ac_relay_record(struct ac_consumer_session *session, struct ac_consumer_waiter *waiter);

#endif

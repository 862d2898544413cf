/*
 * consumers_core.h - what the sources of the consumer service (consumers.h) share.
 *
 *   consumers.c   life, the dispatch of calls, and the loop that runs consumers
 *   request.c     the service's own calls to the node
 *   claims.c      the registry: who has a name, the order of releases, loading and saving
 *   session.c     Join, Poll and Report; leases; which worker gets which shard
 *   stream.c      reads the feed ahead into a queue for each shard
 *   event_readers.c     keeps an event from a release that would misread it
 *   start_position.c       finds the position of "now" or of a time
 *   process.c     delivers events to process managers
 *   progress.c    a process manager's entity process/NAME
 *   finished.c    the events that it has finished behind one that is stuck
 *   projection.c  delivers transactions to projections
 *   causes.c      holds an event of a projection back until its causes are applied
 *   wait.c        Wait
 *   listing.c     the state of a consumer, and List
 *   operator.c    Pause, Resume, Skip, Continue, Remove and Order
 *
 * Nothing here chains callbacks. An input changes state and calls ac_consumer_wake; the loop then
 * does whatever that state allows. A call that cannot be answered yet waits as a struct ac_consumer_waiter,
 * and its handler runs again after each pass of the loop.
 */
#ifndef ACTORS_CONSUMER_CONSUMERS_CORE_H
#define ACTORS_CONSUMER_CONSUMERS_CORE_H

#include <sys/queue.h>

#include "actors/access/permissions.h"
#include "actors/consumer/consumers.h"
#include "actors/contract/catalog.h"
#include "actors/contract/consumer_table.pb-c.h"
#include "actors/contract/progress.pb-c.h"
#include "actors/contract/releases.h"
#include "actors/process/steps.h"
#include "proto/consumers.pb-c.h"
#include "proto/event_page.h"
#include "proto/shard_offsets.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/random.h"

#define AC_CONSUMERS_MAX           256u
#define AC_CONSUMER_SESSIONS_MAX   128u           /* of one consumer */
#define AC_CONSUMER_TOKEN_SESSIONS 64u            /* of those with one token, or without any */
#define AC_CONSUMER_STALL_MS       5000u          /* a delivery that takes longer is stalled */
#define AC_CONSUMER_WORK_BYTES     (512u * 1024u) /* of events in one Work, and one record more */
#define AC_CONSUMER_LABEL          320u

struct ac_consumer;
struct ac_consumer_session;
struct ac_request;
struct ac_start;

/* An event that was read and is not finished. */
struct ac_queued_event {
	TAILQ_ENTRY(ac_queued_event) in_shard;
	struct pr_event event; /* views of `bytes` */
	uint64_t serial;       /* counts the events of its shard */
	uint32_t size;
	uint32_t mark;     /* of the history just before it (position.h) */
	uint32_t failures; /* of its deliveries */
	char *error;       /* why it failed last, or what it waits for; NULL: neither */
	uint64_t due_ms;   /* of its retry */
	uint64_t since_ms; /* of its first delivery; 0: none so far */
	union {
		struct {
			TAILQ_ENTRY(ac_queued_event) in_list;
			struct ac_queued_events *list;       /* that it is in; NULL: none */
			struct ac_queued_event *bucket;      /* of the last event of each entity */
			struct ac_queued_event *successor;   /* the next event of its entity */
			struct ac_consumer_session *session; /* while it is in flight */
			struct ac_steps *steps;              /* likewise */
			uint64_t ticket, hash;
			bool blocked; /* behind an earlier event of its entity */
			bool differs;
			bool newest_only; /* an older release has had it, and done nothing */
		} process;
		struct {
			uint64_t born_ms; /* Unix; its wait for causes counts from then */
			uint64_t ignored; /* a bit for each cause that was given up */
			struct pr_shard_offset awaited; /* the cause that it lacked last */
			uint32_t awaited_index;
			bool park;
		} projection;
	};
	uint8_t bytes[]; /* as an item of an EventPage */
};
TAILQ_HEAD(ac_queued_events, ac_queued_event);

/* Which events a worker follows and may read, and their encoding. Owns its bytes. */
struct ac_selection {
	struct rt_bytes filter;      /* the fields types and tag of a ReadFeed */
	struct rt_bytes permissions; /* consumers.h */
	bool json;
};

struct ac_consumer_shard {
	/* stream.c */
	struct ac_queued_events queue;
	uint64_t read;         /* all events up to here are queued or finished */
	uint64_t serial;       /* of the next event */
	uint64_t exhausted_ms; /* Unix: a read that began then found the end of the log */
	uint32_t mark;         /* of `read` */
	bool reading;          /* the read in flight includes it */

	uint64_t stored; /* in process/NAME, or in the projection's database */
	uint64_t origin; /* the stream begins here after a rewind */

	struct ac_queued_events ready; /* process.c: events that may be delivered */

	/* finished.c */
	Troupe__Consumer__Finished *finished;
	uint64_t finished_ms; /* its row is not written before */
	bool overtaken;       /* an event behind its first one has finished since that row */

	/* projection.c */
	struct ac_consumer_session *busy; /* whose delivery includes it */
	struct ac_queued_event *cursor;   /* while that is built: the first event not in it */
	bool building;
	uint64_t to, goal;
	uint32_t stored_mark, to_mark;
	uint32_t visit; /* causes.c */
};

struct ac_stream {
	struct ac_selection selection;
	struct ac_permission *permissions; /* of the selection */
	uint32_t permission_count;
	bool open;
	struct ac_request *request;
	bool long_poll;
	bool hurry;            /* the next read does not wait */
	uint32_t only;         /* the next read is of this shard less 1 alone; 0: of all */
	uint64_t began_ms;     /* Unix, of the read in flight */
	uint64_t hurried_ms;   /* when a long poll was last cut short */
	uint64_t retry_ms;     /* no read before */
	uint64_t failing_ms;   /* since when reads fail; 0: the last one succeeded */
	uint64_t count, bytes; /* of queued events */
	uint64_t meta_offset;  /* when the last of them was read */
	char *gone;            /* why the position is of another history; NULL: it is not */
};

struct ac_consumer_session {
	TAILQ_ENTRY(ac_consumer_session) in_consumer;
	struct ac_consumer *consumer;
	uint64_t id;
	Troupe__Consumers__Join *join;
	struct rt_bytes by;
	struct ac_selection selection;
	uint32_t release; /* its number */

	/* event_readers.c */
	struct ac_event_reader
		*readers; /* one for each of join->reads; without a type: unchecked */
	uint64_t reads_hash;
	char *warning;          /* for its next Work */
	bool warned, held_back; /* it has had a warning of each kind */

	bool leaving; /* it finishes what it has, and gets nothing new */

	struct ac_call *poll;
	uint64_t poll_until_ms, lease_until_ms;
	struct rt_bytes work; /* the last Work with a number, until a Poll confirms it */
	uint64_t number;
	struct ac_consumer_waiter *action;
	uint64_t action_ticket; /* 0: the order was not sent yet */
	uint32_t share;         /* among consumer->owners, from 1; 0: it stands by */
	uint32_t turn;          /* the shard with which its next Work begins */

	/* Events in flight: a process manager's by ticket, with gaps; a projection's in order. */
	struct ac_queued_event **flight;
	size_t flight_count, flight_cap, flight_bytes;

	/* process.c */
	struct ac_queued_events retries; /* failed events that this worker is to try */
	uint32_t next_slot;

	/* projection.c */
	uint64_t ticket; /* of the delivery in flight; 0: none is */
	uint64_t sent_ms, retry_ms;
	uint32_t failures; /* of its database, in a row */
	bool voided;       /* the projection was rewound under that delivery */
	bool verify;       /* it gets a delivery even if nothing moves */
	bool retried;      /* its last delivery was a failing record alone */
	bool told;         /* of caught_up or gone */
};

/* What differs between process managers and projections. */
struct ac_consumer_kind {
	const char *name;
	/* Does what is due, apart from deliveries. */
	void (*run)(struct ac_consumer *consumer);
	/* The stream has queued an event. */
	void (*added)(struct ac_consumer *consumer, struct ac_queued_event *pending);
	/* Forgets all about queued events, which the stream drops next, and sets each `origin`. */
	void (*rewind)(struct ac_consumer *consumer);
	/* Appends packed deliveries, as fields of a Work. */
	void (*deliver)(struct ac_consumer_session *session, struct pr_buffer *work);
	void (*result)(
		struct ac_consumer_session *session, const Troupe__Consumers__Result *result);
	/* Takes back what the session has; it ends. */
	void (*release)(struct ac_consumer_session *session);
};
extern const struct ac_consumer_kind ac_consumer_process, ac_consumer_projection;

struct ac_consumer {
	TAILQ_ENTRY(ac_consumer) in_host;
	struct ac_consumers *host;
	const struct ac_consumer_kind *kind;
	Troupe__Consumer__Registration
		*entry; /* without releases before its first Join is through */
	bool dirty;     /* the registry has another entry */
	bool removed;   /* it goes when the registry has forgotten it */
	bool awake;
	bool joined;     /* a worker has, since the last pass: failed events are retried at once */
	bool joining;    /* a Join has waited for it since the last tick */
	bool positioned; /* `origin` of its shards is known */
	uint64_t created,
		heard; /* host->calls at its first Join, and at its workers' last call; 0: none */
	uint64_t heard_ms; /* of that last call */

	TAILQ_HEAD(, ac_consumer_session) sessions;
	uint32_t session_count;
	/* Shard s belongs to owners[s % owner_count]. */
	struct ac_consumer_session *owners[AC_CONSUMER_SESSIONS_MAX];
	uint32_t owner_count;
	uint64_t
		draining_ms; /* since when deliveries drain for another selection; 0: they do not */

	struct ac_stream stream;
	struct ac_start *start; /* the search for its first position */
	struct ac_consumer_shard *shards;

	const char *state;
	uint64_t state_ms, done, commands, parked;
	uint32_t failing; /* events whose last delivery failed */
	char *error;

	struct {
		Troupe__Process__Progress *progress; /* as last read */
		struct ac_request *request;          /* reads or writes it */
		struct ac_queued_event **entities;   /* the last event of each, by hash */
		struct ac_queued_events failed;      /* that wait for their retry */
		uint64_t retry_ms;                   /* the first of them is due then */
		uint64_t read_ms, save_ms;           /* neither happens before */
		uint64_t foreign_ms; /* when a worker without a session last saved progress */
		uint64_t finished, saving, saved; /* counts of events: all, being saved, saved */
		bool must_save;                   /* a first position, which no event has moved */
		bool finished_loaded;
		uint32_t finished_shard; /* whose row is being written */
		bool start_now;
		uint64_t start_time_ms;
	} process;
	struct {
		bool starting; /* the database does not have the first position yet */
		bool caught_up;
		struct ac_start *end; /* the search for the next goal */
		uint64_t goal_ms;     /* when the goal was the end of the feed; 0: there is none */
		uint32_t rounds;      /* goals so far */
		uint64_t cycles_ms, probe_ms; /* causes.c */
	} projection;
};

/* A call that is not answered yet. */
struct ac_consumer_waiter {
	TAILQ_ENTRY(ac_consumer_waiter) in_host;
	struct ac_call *call; /* NULL: the handler has passed it on */
	const struct ac_consumer_verb *verb;
	void *message; /* the payload; NULL: the handler has taken it */
	char name[PR_ID_MAX + 1];
	uint64_t began_ms, deadline_ms;
	uint32_t stage; /* the handler's, from 0 */
	bool probe;     /* wait.c: the progress was read since the last look at the feed */
	bool finished;  /* the call has its answer */
	struct ac_consumers *host;
	struct ac_request *request;
	uint64_t again_ms, goal;
	struct ac_consumer_session *session; /* that has its order */
	struct pr_shard_offsets *places;     /* that it still waits for */
};

struct ac_consumers {
	struct ac_consumers_options options;
	struct ac_steps_port steps_port;
	struct rt_random random;
	bool leading;
	uint64_t led_ms;

	struct rt_post post;
	bool posted;
	struct rt_timer timer;
	bool ticking;

	TAILQ_HEAD(, ac_consumer) consumers;
	uint32_t consumer_count;
	TAILQ_HEAD(, ac_consumer_waiter) waiters;
	uint32_t waiter_count;
	uint64_t queued_bytes;   /* of all streams */
	uint64_t tickets, calls; /* so far */

	/* claims.c */
	bool loaded;
	struct ac_request *request;
	struct ac_consumer *saving;
	uint64_t retry_ms;

	struct {
		struct ac_request *request;
		struct ac_catalog_read read;
		uint64_t reading,
			known; /* meta offsets: of that request, and that the copy includes */
		uint64_t retry_ms;
	} catalog; /* event_readers.c */
};

static inline uint64_t ac_consumers_now_ms(const struct ac_consumers *host)
{
	return rt_thread_now_ms(host->options.thread);
}

static inline uint32_t ac_consumer_shard_count(const struct ac_consumer *consumer)
{
	return consumer->host->options.shard_count;
}

static inline void ac_consumer_touch(struct ac_consumer *consumer)
{
	consumer->heard = consumer->host->calls;
	consumer->heard_ms = ac_consumers_now_ms(consumer->host);
}

/* Is it in the registry, or about to be? */
static inline bool ac_consumer_is_listed(const struct ac_consumer *consumer)
{
	return consumer->entry->n_releases > 0 && !consumer->removed;
}

/* Every event of the shard up to this offset is finished. */
static inline uint64_t ac_consumer_reached(const struct ac_consumer_shard *shard)
{
	const struct ac_queued_event *first = TAILQ_FIRST(&shard->queue);
	return first != NULL ? first->event.offset - 1 : shard->read;
}

static inline bool ac_consumer_session_can_write(const struct ac_consumer_session *session)
{
	return session->join->problem[0] == '\0' && !session->join->outdated;
}

static inline bool ac_consumer_session_takes_events(const struct ac_consumer_session *session)
{
	return ac_consumer_session_can_write(session) && !session->leaving;
}

static inline bool ac_consumer_session_owns(
	const struct ac_consumer_session *session, uint32_t shard)
{
	return session->share != 0 && shard % session->consumer->owner_count == session->share - 1;
}

/* ---- consumers.c ---- */
/* Takes the entry. */
struct ac_consumer *ac_consumer_new(
	struct ac_consumers *host, Troupe__Consumer__Registration *entry);
void ac_consumer_free(struct ac_consumer *consumer);
/* The listed process manager of that name, or NULL. */
struct ac_consumer *ac_consumers_find_process(struct ac_consumers *host, const char *name);
/* The loop is to run soon: for waiting calls, or also for that consumer. */
void ac_consumers_wake(struct ac_consumers *host);
void ac_consumer_wake(struct ac_consumer *consumer);
void ac_consumers_answer(struct ac_consumers *host, struct ac_call *call);
/* Set a call's answer. They return true, for `return ac_consumers_fail(...)` in a handler. */
bool ac_consumers_fail(struct ac_call *call, uint32_t code, const char *format, ...)
	RT_PRINTF(3, 4);
bool ac_consumers_reply(struct ac_call *call, const ProtobufCMessage *message);
/* Replaces *text by a copy of at most 1,000 bytes of whole characters. */
void ac_consumers_keep_text(char **text, struct rt_bytes value);
/* 0 after no failure; then first_ms, doubled for each further one, up to most_ms. */
uint64_t ac_consumers_backoff_ms(uint32_t failures, uint64_t first_ms, uint64_t most_ms);

/* ---- request.c ---- */
/* Owned by the caller. */
struct rt_bytes ac_request_pack(const ProtobufCMessage *message);
/* Submits a copy of the call. *slot is the request until `done` runs, on the worker, and NULL then. */
void ac_request_send(struct ac_consumers *host, struct ac_request **slot, const struct pr_call *in,
	void (*done)(void *owner, const struct ac_call *call), void *owner);
/* A call to process/ID, or to a table of consumer_table.h. A message is sent as its command;
 * NULL asks for the whole state. */
void ac_request_progress(struct ac_consumers *host, struct ac_request **slot, const char *id,
	const ProtobufCMessage *message, void (*done)(void *owner, const struct ac_call *call),
	void *owner);
void ac_request_table(struct ac_consumers *host, struct ac_request **slot, const char *id,
	const ProtobufCMessage *message, void (*done)(void *owner, const struct ac_call *call),
	void *owner);
/* Its `done` will not run. An empty slot is a no-op. */
void ac_request_cancel(struct ac_request **slot);

/* ---- claims.c ---- */
/* Loads the registry when it is needed, and saves what has changed. */
void ac_claims_run(struct ac_consumers *host);
/* The table in the answer to the query Rows; empty if there is none. NULL: the query failed. */
Troupe__Consumer__Table *ac_claims_table_of(const struct ac_call *call);
bool ac_claims_are_saved(const struct ac_consumers *host);
/* The consumer of a Join, new if need be. NULL: the name is taken, and the call has failed. */
struct ac_consumer *ac_claims_admit(struct ac_consumers *host, const char *name,
	const Troupe__Consumers__Join *join, struct ac_call *call);
/* Records the release of an admitted Join, and returns its number. */
uint32_t ac_claims_record(struct ac_consumer *consumer, const Troupe__Consumers__Join *join);
/* The release with the highest version that joined last; NULL: there is none. */
const Troupe__Consumer__Release *ac_claims_newest(const Troupe__Consumer__Registration *entry);
/* The release that workers run, or would be preferred. */
const Troupe__Consumer__Release *ac_claims_current(const struct ac_consumer *consumer);
void ac_claims_remove(struct ac_consumer *consumer);
/* Removes a projection without workers if other tables have replaced its own. */
void ac_claims_forget_replaced(struct ac_consumer *consumer);

/* ---- session.c ---- */
/* Handlers of calls, here and below, return false while the call has to wait. */
bool ac_consumer_join(struct ac_consumer_waiter *waiter);
bool ac_consumer_poll(struct ac_consumer_waiter *waiter);
bool ac_consumer_report(struct ac_consumer_waiter *waiter);
/* NULL: it has ended or is not this caller's, and the call has failed. */
struct ac_consumer_session *ac_consumer_session_find(
	struct ac_consumer_waiter *waiter, uint64_t id);
void ac_consumer_session_end(struct ac_consumer_session *session, const char *why);
/* Is a of a newer release than b? */
bool ac_consumer_session_is_newer(
	const struct ac_consumer_session *a, const struct ac_consumer_session *b);
/* Ends sessions whose lease is over, shares out the shards, and opens the stream. */
void ac_consumer_assign(struct ac_consumer *consumer);
/* Answers the polls for which there is work, or whose time is over. */
void ac_consumer_serve(struct ac_consumer *consumer);
/* Appends the tag and length of a field, for deliveries. */
void ac_consumer_work_item(struct pr_buffer *work, unsigned number, size_t size);

/* ---- stream.c ---- */
void ac_selection_init(struct ac_selection *selection, char **types, size_t type_count, char *tag,
	struct rt_bytes permissions, bool json);
void ac_selection_done(struct ac_selection *selection);
bool ac_selection_equal(const struct ac_selection *a, const struct ac_selection *b);
/* Begins at the `origin` of each shard. The stream is closed. */
void ac_stream_open(struct ac_consumer *consumer, const struct ac_selection *selection);
/* Rewinds the consumer and drops all queued events. A closed stream is a no-op. */
void ac_stream_close(struct ac_consumer *consumer);
/* Reads on where there is room. */
void ac_stream_run(struct ac_consumer *consumer);
/* Someone waits for `read` to move: the next read is soon, and does not wait for an event. */
void ac_stream_hurry(struct ac_consumer *consumer);
void ac_stream_remove(struct ac_consumer *consumer, struct ac_queued_event *pending);
/* Events up to the offset are not queued from now on. */
void ac_stream_pass(struct ac_consumer *consumer, uint32_t shard, uint64_t offset, uint32_t mark);
/* "order/17 event 3 (Placed)" */
void ac_queued_event_label(const struct ac_queued_event *pending, char out[AC_CONSUMER_LABEL]);

/* ---- event_readers.c ---- */
/* Sets `reads` and `ignored` of the Join's release. The caller frees `ignored`. */
void ac_readers_describe(const Troupe__Consumers__Join *join, Troupe__Consumer__Release *release);
/* Returns false, with the call failed, if a declaration cannot be parsed. */
bool ac_readers_check(const Troupe__Consumers__Join *join, struct ac_call *call);
void ac_readers_init(struct ac_consumer_session *session);
void ac_readers_done(struct ac_consumer_session *session);
/* Does the node know the release that wrote each queued event? If not, it reads the catalog, and
 * wakes the consumer afterwards. */
bool ac_readers_are_ready(struct ac_consumer *consumer);
/* False: the session must not get the event. pending->error says why. */
bool ac_readers_admit(struct ac_consumer_session *session, struct ac_queued_event *pending);
/* The name of a type whose events the session's release may misread after a rollback, or NULL. */
const char *ac_readers_outdated_type(struct ac_consumer_session *session);

/* ---- start_position.c ---- */
/* Looks for the position before the first events of that time; 0: for the end of the feed. */
struct ac_start *ac_start_new(struct ac_consumer *consumer, uint64_t time_ms);
/* Goes on, and wakes the consumer after each read. Returns an offset for each shard, or NULL. */
const uint64_t *ac_start_run(struct ac_start *start);
void ac_start_free(struct ac_start **start); /* *start is NULL afterwards, and may be before */

/* ---- process.c ---- */
bool ac_consumer_step(struct ac_consumer_waiter *waiter);
bool ac_consumer_record(struct ac_consumer_waiter *waiter);
/* Failed events are due now: those at the place, or all if it is NULL. */
void ac_consumer_process_retry(struct ac_consumer *consumer, const struct pr_shard_offset *place);
/* Drops the events that the progress, just read, shows to be finished elsewhere or skipped. */
void ac_consumer_process_drop(struct ac_consumer *consumer);

/* ---- progress.c ---- */
/* Reads and saves the progress, and finds a first position. */
void ac_consumer_progress_run(struct ac_consumer *consumer);
/* The progress in the answer to the query Offsets; empty if there is none. NULL: the query failed. */
Troupe__Process__Progress *ac_consumer_progress_of(const struct ac_call *call);

/* ---- finished.c ---- */
/* Both use process.request, which is free. */
void ac_finished_load(struct ac_consumer *consumer);
void ac_finished_save(struct ac_consumer *consumer);
/* Was the event finished before the stream began? */
bool ac_finished_has(const struct ac_consumer *consumer, const struct pr_event *event);

/* ---- projection.c ---- */
/* The tables are at this position, says a worker with this Join. */
void ac_consumer_projection_set_position(
	struct ac_consumer *consumer, const Troupe__Consumers__Join *join, const char *position);
/* The failing event is parked with its next delivery. */
void ac_consumer_projection_park(struct ac_consumer *consumer, struct ac_queued_event *pending);

/* ---- causes.c ---- */
/* Are the causes of the record that begins with this event applied, or in the delivery that is being
 * built? Gives up those that do not exist after wait_ms. */
bool ac_causes_met(struct ac_consumer *consumer, struct ac_queued_event *first, uint32_t wait_ms);
/* If shards wait for each other in a circle, the oldest event in it gives up its cause. */
void ac_causes_break_cycles(struct ac_consumer *consumer);

/* ---- wait.c ---- */
bool ac_consumer_wait(struct ac_consumer_waiter *waiter);
/* The process manager of that name that the nodes run themselves, or NULL. */
const struct troupe_process *ac_consumers_in_node(
	const struct ac_consumers *host, const char *name);

/* ---- listing.c ---- */
void ac_consumer_update_state(struct ac_consumer *consumer);
/* The oldest event that fails or, if none does, that stalls. NULL: there is none. */
struct ac_queued_event *ac_consumer_stopped_at(const struct ac_consumer *consumer);
/* Answers with the consumers of the call's name and kind. */
bool ac_consumer_list(struct ac_consumer_waiter *waiter);
bool ac_consumer_is_asked(
	const struct ac_consumer *consumer, const struct ac_consumer_waiter *waiter);

/* ---- operator.c ---- */
bool ac_consumer_pause(struct ac_consumer_waiter *waiter);
bool ac_consumer_resume(struct ac_consumer_waiter *waiter);
bool ac_consumer_skip(struct ac_consumer_waiter *waiter);
bool ac_consumer_continue(struct ac_consumer_waiter *waiter);
bool ac_consumer_remove(struct ac_consumer_waiter *waiter);
bool ac_consumer_action(struct ac_consumer_waiter *waiter);
/* The session's order has this result; NULL: the session ends without one. */
void ac_consumer_action_end(
	struct ac_consumer_session *session, const Troupe__Consumers__Result *result);

#endif

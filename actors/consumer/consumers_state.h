/* consumers_state.h - the private constants and types of the consumer service. Include
 * consumers_core.h instead. */
#ifndef ACTORS_CONSUMER_CONSUMERS_STATE_H
#define ACTORS_CONSUMER_CONSUMERS_STATE_H

#include "actors/access/permissions.h"
#include "actors/catalog/catalog.h"
#include "actors/catalog/releases.h"
#include "actors/consumer/consumers.h"
#include "actors/consumer/feed/causes.h"
#include "actors/consumer/feed/request.h"
#include "actors/consumer/process/readers.h"
#include "actors/consumer/subscription/personal_fields.h"
#include "actors/entity/shard.h"
#include "actors/system/consumer_table.pb-c.h"
#include "actors/system/progress.h"
#include "proto/consumers.pb-c.h"
#include "proto/event_page.h"
#include "proto/pack.h"
#include "proto/shard_offsets.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/arena.h"
#include "runtime/base/queue.h"
#include "runtime/base/random.h"

#define AC_CONSUMERS_MAX           256u
/* Outlets have a low limit, because each uses threads and connections in the node that runs it. */
#define AC_OUTLETS_MAX             32u
#define AC_CONSUMERS_ALL           "all" /* the id with which List lists every consumer */
#define AC_CONSUMER_SESSIONS_MAX   128u  /* most sessions of one consumer */
/* Most sessions of one consumer with the same token, or without a token. */
#define AC_CONSUMER_TOKEN_SESSIONS 64u
#define AC_CONSUMER_STALL_MS       5000u /* a delivery that takes longer is stalled */
/* Most bytes of events in one Work message. The last record may exceed the limit. */
#define AC_CONSUMER_WORK_BYTES     (512u * 1024u)
/* most events in a projection's delivery; the last record may exceed the limit */
#define AC_CONSUMER_EVENTS_MAX     2000u

struct ac_consumer;
struct ac_consumer_session;
struct ac_position_row;
struct ac_start;

/* An event that has been read from the feed and is not finished yet. */
struct ac_queued_event {
	TAILQ_ENTRY(ac_queued_event) in_shard;
	struct pr_event event; /* points into `bytes` */
	uint64_t serial;       /* sequence number among the queued events of its shard */
	uint32_t size;
	uint32_t mark; /* history fingerprint of the position just before the event (position.h) */
	uint32_t failures; /* number of failed deliveries */
	char *error; /* why the event last failed, or what it waits for; NULL if neither applies */
	uint64_t due_ms;           /* when the event's retry is due */
	uint64_t since_ms;         /* time of the first delivery; 0 if there has been none */
	struct ac_cause_wait wait; /* zeroed if the event has no causes */
	bool park;
	uint8_t bytes[]; /* the event, packed as an item of an EventPage */
};
TAILQ_HEAD(ac_queued_events, ac_queued_event);

/* Says which events a worker follows and may read, and in which encoding. Owns its bytes. */
struct ac_selection {
	struct rt_bytes filter;      /* the fields `types` and `tag` of a packed ReadFeed */
	struct rt_bytes permissions; /* the token's feed permissions; see ac_consumers_call */
	bool json;
};

struct ac_consumer_shard {
	/* Used by stream.c. */
	struct ac_queued_events queue;
	uint64_t read;         /* all events up to this offset are queued or finished */
	uint64_t serial;       /* sequence number for the next event that is queued */
	uint64_t exhausted_ms; /* a read that began at this Unix time reached the end of the log */
	/* the history mark of the offset `read`, which tells apart logs that have diverged after a
	 * restore (proto/position.h) */
	uint32_t mark;
	bool reading; /* true if the read in flight includes this shard */

	struct ac_cause_absence absence; /* used by waiting_events.c */

	uint64_t stored; /* the offset saved in the projection's database */
	/* the offset from which the consumer reads this shard when its feed is reopened */
	uint64_t origin;

	/* Used by projection.c. */
	/* the worker's session whose current batch of events (delivery) includes this shard */
	struct ac_consumer_session *busy;
	/* While a delivery is built: the first event that is not in it. */
	struct ac_queued_event *cursor;
	bool building;
	uint64_t to; /* the offset at which the delivery ends */
	/* for rebuild.c: the offset that a rebuild must reach next, which is where the feed ended
	 * when this goal was set */
	uint64_t goal;
	/* For the offsets `stored` and `to`: their history marks, which tell apart logs that have
	 * diverged after a restore (proto/position.h). */
	uint32_t stored_mark, to_mark;
};

struct ac_stream {
	struct ac_selection selection;
	struct ac_permission *permissions; /* the feed permissions in `selection`, parsed */
	uint32_t permission_count;
	bool open;
	struct ac_request *request;
	bool long_poll;
	/* A sweep or an erasure may have changed the queued events, so they must be read again once
	 * no delivery is in flight. */
	bool is_outdated;
	bool has_missed;       /* a sweep has removed events that were not read yet */
	bool hurry;            /* the next read does not long-poll */
	uint32_t only;         /* if not 0, the next read covers only the shard `only` - 1 */
	uint64_t began_ms;     /* Unix time at which the read in flight began */
	uint64_t hurried_ms;   /* when a long poll was last cut short */
	uint64_t retry_ms;     /* no read starts before this time */
	uint64_t failing_ms;   /* since when reads have failed; 0 if the last one succeeded */
	uint64_t count, bytes; /* number and size of the queued events */
	/* How current the node's catalog must be to know the releases that wrote the queued events:
	 * the values of ac_consumers_meta_offset and ac_catalog_needs_so_far when the last of them
	 * was read. */
	uint64_t meta_offset;
	struct ac_catalog_need catalog_need;
	char *gone; /* why the position does not fit the log, as after a restore; else NULL */
};

struct ac_consumer_session {
	TAILQ_ENTRY(ac_consumer_session) in_consumer;
	struct ac_consumer *consumer;
	uint64_t id;
	Troupe__Consumers__Join *join;
	struct rt_bytes by;
	struct ac_selection selection;
	uint32_t release; /* number of the worker's release */
	/* hash of the permissions of the worker's token, combined with flags; see
	 * consumer_table.h */
	uint32_t runner;

	struct ac_readers readers;
	char *warning; /* a warning to send with the next Work */

	bool leaving; /* the worker finishes its deliveries, and gets no new ones */

	struct ac_call *poll;
	uint64_t poll_until_ms, lease_until_ms;
	uint64_t called_ms; /* when the worker's last call arrived */
	/* The last response to a Poll that had a number, kept until the next Poll confirms its
	 * receipt. */
	struct rt_bytes work;
	uint64_t number;
	struct ac_consumer_waiter *action;
	/* Identifies the operator's instruction (`action`) to the worker; 0 until it has been
	 * sent. */
	uint64_t action_ticket;
	/* The worker's place in consumer->owners, the workers that divide the shards, counted from
	 * 1; 0 if the worker is on standby. */
	uint32_t share;
	/* the shard whose events go first into the next Work message for the worker */
	uint32_t turn;

	struct ac_queued_event **flight; /* a projection's events in flight, in order */
	size_t flight_count, flight_cap, flight_bytes;

	/* passes the worker's messages to the run engines; NULL unless the consumer is a process
	 * manager */
	struct ac_relay *relay;

	/* Used by projection.c. */
	uint64_t ticket; /* ticket of the delivery in flight; 0 if there is none */
	uint64_t sent_ms, retry_ms;
	uint32_t failures; /* consecutive failures of the worker's database */
	/* the projection was rewound while the delivery `ticket` was in flight */
	bool voided;
	/* Forces a delivery to the worker, even if it has no events and does not advance the
	 * position. */
	bool verify;
	bool retried; /* the last delivery was the retry of a single failing record */
	/* the worker has been told that its rebuild has caught up, or that its position does not
	 * fit the log (stream.gone) */
	bool told;
	/* True if the shards' `stored` offsets are ahead of the position in the consumer's registry
	 * entry, because they include deliveries that the node which runs the outlet has not
	 * committed yet. */
	bool provisional;
	/* number of events in the deliveries that the outlet's node has not committed yet */
	uint64_t uncommitted;
};

/* The operations in which process managers and projections differ. */
struct ac_consumer_kind {
	/* Does the consumer's pending work, other than deliveries. */
	void (*run)(struct ac_consumer *consumer);
	/* Appends the session's deliveries to `work`, a serialized Work message for the worker. */
	void (*deliver)(struct ac_consumer_session *session, struct pr_buffer *work);
	void (*result)(
		struct ac_consumer_session *session, const Troupe__Consumers__Result *result);
	/* Takes back the events of a session that is ending. */
	void (*release)(struct ac_consumer_session *session);
};
extern const struct ac_consumer_kind ac_consumer_projection;

struct ac_consumer {
	TAILQ_ENTRY(ac_consumer) in_host;
	struct ac_consumers *host;
	const struct ac_consumer_kind *kind;
	/* The registry entry. It has no releases until the first Join has completed. */
	Troupe__Consumer__Registration *entry;
	bool dirty;   /* `entry` differs from what the registry has stored */
	bool removed; /* the consumer is freed once the registry has deleted its entry */
	/* Hashes of `entry` as the registry has stored it, and as it was last sent to the registry.
	 * 0 stands for an absent entry. */
	uint64_t stored_hash, sent_hash;
	bool awake;
	/* A worker has joined since the last pass, so failed events are retried at once. */
	bool joined;
	bool joining; /* a Join has waited for this consumer since the last tick */
	/* true once each shard's `origin`, the offset at which reading begins, is known */
	bool positioned;
	/* Logical timestamps, taken from the counter host->calls, of the first Join and of the
	 * workers' last call; 0 if there was none. */
	uint64_t created, heard;
	uint64_t heard_ms; /* time of the workers' last call */

	TAILQ_HEAD(, ac_consumer_session) sessions;
	uint32_t session_count;
	/* Shard s belongs to owners[s % owner_count]. */
	struct ac_consumer_session *owners[AC_CONSUMER_SESSIONS_MAX];
	uint32_t owner_count;
	/* When the consumer began to wait for its deliveries in flight to finish, so that a new
	 * release can change which events it gets; 0 if it is not waiting. */
	uint64_t draining_ms;

	/* handles the calls for a process manager (front.h); NULL for other consumers */
	struct ac_front *front;
	struct ac_stream stream;
	struct ac_start *start; /* the search for the consumer's first position */
	struct ac_consumer_shard *shards;

	const char *state;
	uint64_t state_ms, done, parked;
	uint32_t failing; /* number of events whose last delivery failed */
	char *error;

	struct {
		/* the projection's start position is not stored in the worker's database yet */
		bool starting;
		/* While a delivery is built: the shards of a rebuild whose `stored` offsets the
		 * delivery must not pass, or NULL (see ac_rebuild_ceiling). */
		const struct ac_consumer_shard *ceiling;
		bool is_aborted; /* a worker has reported that this rebuild's tables are gone */
		/* Used by rebuild.c. */
		bool holds_live; /* the live tables get only what this rebuild has committed */
		bool caught_up;
		uint64_t moved_ms; /* when the rebuild last committed, or had nothing to do */
		/* looks up the feed's end, which the rebuild must reach next */
		struct ac_start *end;
		/* when the rebuild's goal, the position that it must reach, was last set to the
		 * feed's end; 0 if it has no goal */
		uint64_t goal_ms;
		/* how often the rebuild has reached its goal, the feed's end as last looked up */
		uint32_t rounds;
		/* Used by waiting_events.c. */
		uint64_t cycles_ms, probe_ms;
		struct ac_request *request; /* asks the leader whether the cause `asked` exists */
		struct pr_shard_offset asked;
		uint64_t asked_ms; /* a Unix time */
	} projection;
	struct {
		bool unsaved;   /* the entry's position has moved since it was saved */
		bool delivered; /* some events were delivered since the position was saved */
		uint64_t saved_ms;
		uint64_t saved_sum; /* the sum of the position's offsets when it was last saved */
		/* The last two positions that were saved, or NULL. `written` is in the row at
		 * `written_offset`, which may not be committed yet. */
		char *saved, *written;
		uint64_t written_offset;
		bool compacted, unreplicated; /* as in the last Result */
		bool connected;               /* the last delivery has succeeded */
		/* the outlet's settings, unpacked from the consumer's registry entry; or NULL */
		Troupe__Consumers__Outlet *outlet;
	} subscription;
};

/* A call that has no response yet. */
struct ac_consumer_waiter {
	TAILQ_ENTRY(ac_consumer_waiter) in_host;
	struct ac_call *call; /* NULL once the handler has passed the call on */
	const struct ac_consumer_verb *verb;
	void *message; /* the unpacked payload; NULL once the handler has taken it */
	char name[PR_ID_MAX + 1];
	uint64_t began_ms, deadline_ms;
	/* the call's serial number: host->calls, the count of received calls, when it arrived */
	uint64_t number;
	bool relayed;   /* for handover.c: this Report call was forwarded to the meta group */
	uint32_t stage; /* the handler's own state; starts at 0 */
	/* For wait.c: the process manager's stored progress has been read, so the next step checks
	 * the feed for an event that it follows. */
	bool probe;
	bool finished; /* the call's response is set */
	struct ac_consumers *host;
	struct ac_request *request;
	uint64_t again_ms, goal;
	uint64_t until_ms; /* when a Wait times out */
	uint64_t serial;   /* see ac_front_serial */
	/* The status of a process manager, such as one in a C module, that this call gathers from
	 * all shards (survey.h); or NULL. */
	struct ac_survey *survey;
	char *why; /* why a Wait call cannot finish yet, as a run engine has reported it; or NULL */
	/* The session that carries out the operator's instruction. */
	struct ac_consumer_session *session;
	struct pr_shard_offsets *places; /* the offsets that the call still waits for */
	/* For the call Start: the shards in which the consumer has yet to start, each with its
	 * first offset. This is a separate array because `places` is too small for all shards. */
	struct pr_shard_offset *starts;
	uint32_t start_count;
};

struct ac_consumers {
	struct ac_consumers_options options;
	struct ac_request_port port;
	struct rt_random random;
	bool leading;
	uint64_t led_ms;

	/* the last serial number from ac_survey_serial, which orders requests for the engines'
	 * status */
	uint64_t surveys;

	struct rt_post post;
	bool posted;
	struct rt_timer timer;
	bool ticking;

	TAILQ_HEAD(, ac_consumer) consumers;
	TAILQ_HEAD(, ac_consumer_waiter) waiters;
	/* counts of the delivery ids (tickets) issued and of the calls received so far */
	uint64_t tickets, calls;

	/* Used by registry.c. */
	bool loaded;
	struct ac_consumer *saving;
	struct {
		struct ac_request *request;
		uint64_t retry_ms;
		/* the sequence number of the registry's entity when it was last read or written */
		uint64_t seq;
		/* How many calls had been received (`calls`) when a read of the registry began:
		 * `reading` for the read in flight, and `read` for the last successful one. */
		uint64_t reading, read;
		bool wanted; /* a read of the stored registry has been requested */
		/* the last request to the registry was a read; reads and saves alternate, so a
		 * pending save goes next */
		bool has_read;
		/* The registry entries of the consumers that another shard's leader serves. */
		Troupe__Consumer__Registration **others;
		size_t other_count;
		struct ac_stored_marks marks; /* They are read before the entries. */
	} registry;

	struct ac_position_rows {
		struct ps_job job; /* must be first */
		struct ps_barrier barrier;
		/* `busy` is true while `barrier` or `job` is in flight. `outdated` is true if this
		 * node has lost the leadership since they began. */
		bool busy, outdated, are_read;
		uint32_t shard;
		rt_err err;
		struct rt_errinfo info;
		uint64_t retry_ms;
		struct ac_position_row *list; /* the rows that were read */
		uint64_t offset;              /* log offset of the last record written */
	} rows;                               /* used by position_rows.c */

	/* When this instance began its part in moving consumers from the meta group's leader to the
	 * shards' leaders (handover.c), or 0. */
	uint64_t handover_ms;
	LIST_HEAD(, ac_list_job) list_jobs;

	struct {
		struct ac_request *request;
		struct ac_catalog_read read;
		/* Two offsets in the meta group's log. `reading` is where that log was committed
		 * when `request` began. The local catalog has all entries up to `known`. */
		uint64_t reading, known;
		uint64_t retry_ms;
	} catalog; /* used by event_readers.c */
};

static inline uint64_t ac_consumers_now_ms(const struct ac_consumers *host)
{
	return rt_thread_now_ms(host->options.thread);
}

/* Returns true if this instance of the consumer service runs in an ordinary shard (the "home" of
 * the consumers that it serves), and false if it runs in the meta group. */
static inline bool ac_consumers_is_home(const struct ac_consumers *host)
{
	return host->options.shard->index < host->options.shard_count;
}

/* Returns a number that grows whenever the catalog may have grown unnoticed. A consumer service on
 * a data shard always gets 1, because it learns of growth from the catalog lengths in the shards'
 * logs (catalog_mark.h). Older nodes omit those lengths from feed pages, so the 1 makes the service
 * read the catalog once anyway. */
static inline uint64_t ac_consumers_meta_offset(const struct ac_consumers *host)
{
	return ac_consumers_is_home(host) ? 1 : host->options.shard->committed;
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

/* Returns true if the consumer is in the registry, or is about to be. */
static inline bool ac_consumer_is_listed(const struct ac_consumer *consumer)
{
	return consumer->entry->n_releases > 0 && !consumer->removed;
}

static inline bool ac_consumer_is_outlet(const struct ac_consumer *consumer)
{
	return ac_registration_is_outlet(consumer->entry);
}

/* Returns the consumer's kind, as spelled in the field `kind` of the messages Ask and Consumer. */
static inline const char *ac_registration_kind_name(const Troupe__Consumer__Registration *entry)
{
	return ac_registration_is_outlet(entry) ? "outlet"
	       : entry->projection              ? "projection"
						: "process";
}

static inline const char *ac_consumer_kind_name(const struct ac_consumer *consumer)
{
	return ac_registration_kind_name(consumer->entry);
}

/* Returns the offset up to which every event of the shard is finished. */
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

#endif

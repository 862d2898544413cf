/*
 * feed_core.h - private declarations shared by the files of the feed (feed.h).
 *
 *   feed.c          parses requests, chooses the thread that reads, and responds
 *   feed_remote.c   locates and reads the shards that this node lacks
 *   feed_history.c  checks positions against this store's history; marks new positions
 *   feed_read.c     reads records from tails and logs into pages
 *   feed_wait.c     waiting requests, and the commits that wake them
 *
 * Threads: a request belongs to shard thread 0. While it is being read, each of its pieces belongs
 *          to one thread, and only one piece touches the position of any one shard.
 */
#ifndef SHARDING_FEED_FEED_CORE_H
#define SHARDING_FEED_FEED_CORE_H

#include "actors/entity/page.h"
#include "sharding/feed/feed.h"
#include "sharding/feed/filter.h"
#include "sharding/region/region.h"
#include "sharding/replica/history.h"

#define SH_FEED_KEYS       1024u
#define SH_FEED_PIECES     4u
#define SH_FEED_PART_LISTS 256u

struct sh_feed_remote;
struct sh_feed_part;
struct sh_feed_request;

/* The part of a page that one thread reads. */
struct sh_feed_piece {
	struct ps_job job; /* must be the first member */
	struct sh_feed_request *request;
	struct ac_page page;
	struct ac_codec *codec; /* converts events to JSON */
	struct ps_store *store; /* NULL to read from memory only */
	uint32_t scanned;       /* records scanned so far */
	bool has_missed;        /* `err` says that a sweep has removed the next events */
	rt_err err;
	struct rt_errinfo info;
};

/* Links a request into one list of waiting requests. */
struct sh_feed_link {
	LIST_ENTRY(sh_feed_link) at;
	struct sh_feed_request *request;
};
LIST_HEAD(sh_feed_links, sh_feed_link);

struct sh_feed_request {
	struct sh_feed *feed;
	struct ac_call *call;
	struct sh_filter filter;
	uint64_t *position; /* for each shard, the last offset that was scanned */
	/* For each shard, the known history mark (history.h), and the offset that it belongs to,
	 * since the position may have advanced. NULL if the request needs no marks. */
	uint32_t *marks;
	uint64_t *marked_at;
	bool marked; /* the response's position is to include history marks (history.h) */
	/* some shards are on other nodes, so the position is validated again before each read */
	bool unsure;
	/* the request is another node's read of some shards, and is never forwarded again */
	bool part;
	/* The request does not wait for events, so its caller may stop at the end of the feed. */
	bool wants_end;
	bool from_end; /* The request's position is "end". */
	/* The request wants the end, and reads the backlog of a replica that is catching up. */
	bool falls_short;
	/* State for shards that are not local; NULL if there never were any. */
	struct sh_feed_remote *remote;
	struct sh_history_read mark_read;
	/* the response, kept while the history marks for its position are read */
	struct ac_page page;
	uint32_t limit, max_bytes;
	bool sized; /* the client specified max_bytes */
	uint64_t deadline_ms;
	struct rt_timer timer;
	LIST_ENTRY(sh_feed_request) at; /* in feed->requests */

	/* Reading. */
	struct sh_feed_piece *pieces;
	uint32_t piece_count, pieces_left;
	/* how many shards the reading threads have taken so far, starting at first_shard */
	_Atomic uint32_t cursor;
	uint32_t first_shard;
	/* The shard thread has just done a read for this request itself, so the next read must go
	 * to the reader threads. */
	bool later;
	size_t slice; /* bytes to read from one shard before moving to the next */

	/* Waiting. */
	bool waiting;
	struct sh_feed_link *links;
	uint32_t link_count;
	struct sh_feed_request *next_woken;
};

struct sh_feed {
	struct rt_post post; /* must be the first member */
	struct sh_feed_options options;
	uint32_t turn;
	LIST_HEAD(, sh_feed_request) requests;
	struct sh_history *history;
	bool stopped;

	/* The parts (feed_parts.h) that this node has requested from other nodes. */
	struct sh_feed_part *parts[SH_FEED_PART_LISTS];
	uint64_t part_ids, kept_bytes;
	uint32_t part_count;
	struct rt_timer tick;
	/* For each shard, the node to read it from, as found by the last lookup; 0 if unknown. */
	uint64_t routes[SH_SHARDS_MAX];
	/* For each shard, the node whose last read failed; 0 if none. */
	uint64_t refused[SH_SHARDS_MAX];

	/* Lists of waiting requests. `keyed` is a hash table by entity, tag or type. `everywhere`
	 * waits for any event of all shards, and `by_shard` for any event of some shards. */
	struct sh_feed_links keyed[SH_FEED_KEYS], everywhere, by_shard[SH_SHARDS_MAX];
	uint32_t keyed_count, tag_count;
	/* For each shard, the offset up to which commits were matched against waiting requests. */
	uint64_t seen[SH_SHARDS_MAX];

	/* Statistics. Shard thread 0 writes them, and any thread may read them (relaxed). */
	_Atomic uint64_t reads, spot, threads, woken;

	/* Frees the cached newest records (tail.h) when no request has come for a while. */
	struct rt_timer quiet;
	uint64_t asked_ms;

	/* Number of requests that wait for commits. */
	_Alignas(RT_CACHELINE) _Atomic uint32_t waiting;
	_Atomic bool notified; /* `post` is already queued */
};

static inline uint64_t sh_feed_committed(const struct sh_feed *feed, uint32_t shard)
{
	/* Pairs with the region's release store, so all records up to this offset can be read. */
	return atomic_load_explicit(&feed->options.committed[shard], memory_order_acquire);
}

/* Call this before sh_feed_committed: the region stores the offset first. */
static inline enum sh_freshness sh_feed_freshness(const struct sh_feed *feed, uint32_t shard)
{
	return atomic_load_explicit(&feed->options.freshness[shard], memory_order_acquire);
}

/* Returns true if the request must not take the end of the local log for the end of the shard. */
static inline bool sh_feed_is_behind(const struct sh_feed_request *request, uint32_t shard)
{
	return request->wants_end && sh_feed_freshness(request->feed, shard) == SH_BEHIND;
}

/* Returns true while it is unknown which of the shard's offsets the position "end" stands for. */
static inline bool sh_feed_seeks_end(const struct sh_feed_request *request, uint32_t shard)
{
	return request->from_end && request->position[shard] == 0;
}

/* Returns the history mark of the request's position in the shard, or 0 if it is not known. */
static inline uint32_t sh_feed_mark_at(const struct sh_feed_request *request, uint32_t shard)
{
	return request->marks != NULL && request->marked_at[shard] == request->position[shard]
		       ? request->marks[shard]
		       : 0;
}

static inline void sh_feed_set_mark(struct sh_feed_request *request, uint32_t shard, uint32_t mark)
{
	if (request->marks != NULL) {
		request->marks[shard] = mark;
		request->marked_at[shard] = request->position[shard];
	}
}

/* ---- feed.c ---- */
/* Responds with an empty page, and frees the request. */
void sh_feed_finish_empty(struct sh_feed_request *request);
/* Responds with request->page, and frees the request. */
void sh_feed_send(struct sh_feed_request *request);
void sh_feed_fail(struct sh_feed_request *request, uint32_t code, const char *format, ...)
	RT_PRINTF(3, 4);
bool sh_feed_has_new(const struct sh_feed_request *request);
/* Reads new events, and then responds or waits. */
void sh_feed_continue(struct sh_feed_request *request);
/* Like sh_feed_continue, but on reader threads. */
void sh_feed_continue_later(struct sh_feed_request *request);
/* Like sh_feed_continue, once the position has been checked. */
void sh_feed_read_on(struct sh_feed_request *request);
/* Handles a page that has been read. Responds with it if it has events or the request has timed
 * out; otherwise reads more, or waits. */
void sh_feed_was_read(struct sh_feed_request *request, struct ac_page *page);

/* ---- feed_history.c ---- */
/* Continues the request if its position is valid for this store's logs. Fails the request if the
 * position comes from another history: another cluster, or events that a restore has discarded. */
void sh_feed_check(struct sh_feed_request *request);
/* Finds the history marks for the page's position, by which a later read detects a position from
 * another cluster or from before a restore, and then sends the page. */
void sh_feed_mark(struct sh_feed_request *request);
/* Fails the request: its position in this shard is not in this store's history. */
void sh_feed_fail_gone(struct sh_feed_request *request, uint32_t shard);

/* ---- feed_remote.c ---- */
/* Records that the request wants a shard that is not on this node, or whose local log ends before
 * the request's position, or ends there and is behind. */
void sh_feed_note_remote(struct sh_feed_request *request, uint32_t shard);
/* Returns true if the request wants the end of the feed, and takes the end of a shard from a
 * replica that has no leader, on this node or on another. */
bool sh_feed_is_stale(const struct sh_feed_request *request);
/* Reads the shards noted by sh_feed_note_remote at other nodes, then continues the request. */
void sh_feed_read_remote(struct sh_feed_request *request);
/* Continues the request after another node has responded to a part: a read of some of the request's
 * shards at that node. */
void sh_feed_part_came(struct sh_feed_request *request);
enum sh_feed_joined {
	SH_FEED_FULL,  /* the page is ready to be sent */
	SH_FEED_EMPTY, /* there are no events yet */
	SH_FEED_FAILED /* the request has failed, and was freed */
};
/* Adds the events from other nodes to the page. On entry, page->more says whether this node has
 * more events. */
enum sh_feed_joined sh_feed_join(struct sh_feed_request *request, struct ac_page *page);
/* Starts long polls at the other nodes before the request waits for events. Returns the time until
 * which the request should wait, or 0 if the request's timer is already running. */
uint64_t sh_feed_poll_others(struct sh_feed_request *request, uint64_t now);
void sh_feed_remote_timeout(struct sh_feed_request *request); /* called when its timer fires */
void sh_feed_remote_stop(struct sh_feed_request *request);    /* called when the feed stops */
void sh_feed_remote_done(struct sh_feed_request *request);

/* ---- feed_wait.c ---- */
/* Waits until an event is committed that the request wants, or until its time is up. */
void sh_feed_wait(struct sh_feed_request *request, uint64_t now, uint64_t until);
void sh_feed_stop_waiting(struct sh_feed_request *request);
void sh_feed_time_is_up(struct rt_thread *thread, struct rt_timer *timer);
void sh_feed_committed_more(struct rt_thread *thread, struct rt_post *post);

/* ---- feed_read.c ---- */
/* Reads shards into the piece's page until the page is full or nothing is left. Advances the
 * request's position. */
void sh_feed_read(struct sh_feed_piece *piece);

#endif

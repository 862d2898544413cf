/*
 * apply.h - applies pages of events to a view in database transactions.
 *
 * It decodes and filters the events, and handles events that fail or that depend on events which
 * the view lacks. It has no clock, thread or feed of its own: the runner supplies pages and the
 * time, and does the waiting.
 *
 * When an event fails, it is rolled back and the records before it are committed. Its record is
 * then retried in a transaction of its own, with backoff, for AC_PROJECTION_ATTEMPTS attempts in
 * all. After that the event is parked (as a dead letter) or stops the projection. A commit that
 * fails because of its contents is retried record by record.
 *
 * Threads:  the runner's thread.
 * Blocking: on the database, and on the catalog for an event whose type is not known here.
 * Memory:   the view and the page are borrowed.
 * Failure:  after the results DATABASE, FENCED and AGAIN the transaction is rolled back and the
 *           page is void. Request a new page from the tracker's position; after DATABASE and FENCED
 *           restart the tracker first.
 */
#ifndef ACTORS_CONSUMER_PROJECTION_APPLY_H
#define ACTORS_CONSUMER_PROJECTION_APPLY_H

#include "actors/catalog/catalog.h"
#include "actors/consumer/feed/page.h"
#include "actors/consumer/projection/offset_tracker.h"
#include "actors/consumer/projection/poison.h"
#include "actors/module/codec.h"
#include "persistence/view/view.h"

#define AC_PROJECTION_ATTEMPTS 5u

enum ac_projection_result {
	AC_PROJECTION_PAGE_DONE,
	/* Paused between two records because `interrupt` returned true. */
	AC_PROJECTION_YIELD,
	/* An event failed. No transaction is open; call again after retry_ms. */
	AC_PROJECTION_RETRY,
	/* The projection must stop. No transaction is open; `error` has the reason. */
	AC_PROJECTION_STOP,
	AC_PROJECTION_DATABASE, /* The database failed; `error` has its message. */
	AC_PROJECTION_FENCED,
	AC_PROJECTION_AGAIN
};

struct ac_projection_apply {
	const struct troupe_projection *projection;
	struct ps_view *view; /* NULL while the view is not open */
	struct ac_projection_tracker tracker;
	struct ac_codec codec;
	/* Scratch buffer for the JSON of an event of a worker's aggregate. */
	struct pr_buffer json;
	/* The client for fetching the catalog of workers' types. If NULL, the catalog is never
	 * fetched. */
	struct troupe_client *cluster;
	/* The catalog of workers' types has been fetched since the current page of the feed was
	 * read. */
	bool fetched;
	bool open; /* a transaction is open */
	uint64_t opened_ns;
	uint32_t events, records; /* counts in the open transaction */
	size_t bytes;             /* payload bytes in the open transaction */
	/* How many of the next records get a transaction each, after a commit of several has
	 * failed. */
	uint32_t one_by_one;
	uint32_t retry_ms;
	struct ac_projection_poisons poisons;
	char error[512];

	/* Called between records, if not NULL. If it returns true, ac_projection_apply_page returns
	 * AC_PROJECTION_YIELD. */
	bool (*interrupt)(void *arg);
	void *arg;

	uint64_t applied, batches, duplicates; /* totals since ac_projection_apply_init */
	uint64_t parked;                       /* the number of parked events in the view */
	/* a notice of deleted or erased data may have changed `parked` */
	bool must_recount;
	/* The view has dead-lettered a notice of removed data, so it may still contain that
	 * data. */
	bool has_skipped;
	uint64_t last_event_ms; /* The timestamp of the last event that was applied. */
};

void ac_projection_apply_init(struct ac_projection_apply *apply,
	const struct troupe_projection *projection, const struct ac_registry *registry,
	uint32_t shard_count);
void ac_projection_apply_done(struct ac_projection_apply *apply);

/* Applies the page's events from page->at on, and advances page->at. May leave a transaction
 * open. */
enum ac_projection_result ac_projection_apply_page(
	struct ac_projection_apply *apply, struct ac_projection_page *page, uint64_t now_ns);
/* Commits the open transaction together with the offsets. Returns AC_PROJECTION_PAGE_DONE on
 * success, also if there was nothing to commit; any other result says why the commit failed. */
enum ac_projection_result ac_projection_apply_commit(struct ac_projection_apply *apply);
void ac_projection_apply_rollback(struct ac_projection_apply *apply);
/* Sets apply->parked and apply->has_skipped from what the view's database has stored. No
 * transaction may be open. */
rt_err ac_projection_apply_count_parked(struct ac_projection_apply *apply, struct rt_errinfo *info);
/* Forgets all failed attempts and which events were given up, so that every event is tried
 * afresh. */
void ac_projection_apply_clear_failures(struct ac_projection_apply *apply);
/* Flags the event that stopped the projection, so that it is parked when it is next applied.
 * Returns false if no event stopped the projection. */
bool ac_projection_apply_skip(struct ac_projection_apply *apply);
/* Applies one event in the open transaction, outside the order of the feed; this retries a parked
 * event. Returns RT_OK, RT_E_INVAL if the event failed and its changes were undone, or another
 * error if the database failed. */
rt_err ac_projection_apply_one(
	struct ac_projection_apply *apply, const struct ac_projection_event *event);
/* Builds the row that the view stores for a parked (dead-lettered) event. The result borrows
 * `event` and `error`. */
struct ps_view_parked ac_projection_parked(
	const struct ac_projection_event *event, uint32_t attempts, const char *error);

#endif

/*
 * apply.h - puts pages of events into the transactions of a view.
 *
 * It decodes and filters them, and sees to events that fail or whose causes are missing. It has no
 * clock, thread or feed: the runner brings pages and time, and waits.
 *
 * An event that fails is taken back, what was before it is committed, then its record is tried
 * alone, AC_PROJECTION_ATTEMPTS times in all with waits in between, and parked or the reason to stop.
 * A commit that fails because of what is in it is tried again record by record.
 *
 * Threads: the runner's.
 * Blocking: on the database, and on the catalog for an event that is not known here.
 * Memory:  borrows view and page.
 * Failure: after DATABASE, FENCED and AGAIN nothing of the transaction is kept and the page is of
 *          no use: ask anew from the track (after DATABASE and FENCED: restart it first).
 */
#ifndef ACTORS_PROJECTION_APPLY_H
#define ACTORS_PROJECTION_APPLY_H

#include "actors/contract/catalog.h"
#include "actors/contract/codec.h"
#include "actors/projection/offset_tracker.h"
#include "actors/projection/page.h"
#include "actors/projection/poison.h"
#include "persistence/view/view.h"

#define AC_PROJECTION_ATTEMPTS 5u

enum ac_projection_result {
	AC_PROJECTION_PAGE_DONE,
	AC_PROJECTION_YIELD,    /* at a record's border, as `interrupt` wished */
	AC_PROJECTION_RETRY,    /* nothing is open; come again after retry_ms */
	AC_PROJECTION_STOP,     /* nothing is open; error says why */
	AC_PROJECTION_DATABASE, /* error says what */
	AC_PROJECTION_FENCED,
	AC_PROJECTION_AGAIN
};

struct ac_projection_apply {
	const struct troupe_projection *projection;
	struct ps_view *view; /* NULL while there is none */
	struct ac_projection_tracker tracker;
	struct ac_codec codec;
	struct pr_buffer json;         /* scratch: an event of workers */
	struct troupe_client *cluster; /* has the catalog; NULL: it is not asked */
	bool fetched;                  /* the catalog, since the events at hand were read */
	uint64_t *cause;               /* scratch: one position */
	bool open;                     /* a transaction is */
	uint64_t opened_ns;
	uint32_t events, records; /* in the transaction */
	size_t bytes;             /* of their payloads */
	uint32_t one_by_one;      /* records to be committed one by one */
	uint32_t retry_ms;
	struct ac_projection_poisons poisons;
	char error[512];

	/* Asked at borders of records: true: end with YIELD. */
	bool (*interrupt)(void *arg);
	void *arg;

	uint64_t applied, batches, duplicates; /* since it was made */
	uint64_t parked;                       /* now, as the owner counted them and it since */
	uint64_t last_event_ms;                /* time of the last one applied */
};

void ac_projection_apply_init(struct ac_projection_apply *apply,
	const struct troupe_projection *projection, const struct ac_registry *registry,
	uint32_t shard_count);
void ac_projection_apply_done(struct ac_projection_apply *apply);

/* Goes on at page->at. */
enum ac_projection_result ac_projection_apply_page(
	struct ac_projection_apply *apply, struct ac_projection_page *page, uint64_t now_ns);
/* PAGE_DONE, or why not. Nothing open and nothing passed over: done. */
enum ac_projection_result ac_projection_apply_commit(struct ac_projection_apply *apply);
void ac_projection_apply_rollback(struct ac_projection_apply *apply);
/* Forgets what was tried; given-up events too. */
void ac_projection_apply_clear_failures(struct ac_projection_apply *apply);
/* The event that made it stop is to be parked when it comes again. False: none did. */
bool ac_projection_apply_skip(struct ac_projection_apply *apply);
/* One event alone, in the open transaction, outside the order of the feed (parked ones). RT_OK:
 * applied; RT_E_INVAL: it failed, nothing of it is kept; else the database. */
RT_NODISCARD rt_err ac_projection_apply_one(
	struct ac_projection_apply *apply, const struct ac_projection_event *event);
/* What the view keeps of one that is given up. Borrows both. */
struct ps_view_parked ac_projection_parked(
	const struct ac_projection_event *event, uint32_t attempts, const char *error);

#endif

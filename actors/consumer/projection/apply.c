/* apply.c - applies the records of a page to a view in transactions, and retries, parks or holds
 * back the records that cannot be applied. */
#include "actors/consumer/projection/apply.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "actors/call/sweep_calls.h"
#include "actors/consumer/feed/event.h"
#include "actors/module/crash_blame.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"

/* The events of one record in a page. */
struct record {
	const struct ac_projection_event *events;
	size_t count;
	uint32_t shard;
	uint64_t offset;
};

void ac_projection_apply_init(struct ac_projection_apply *apply,
	const struct troupe_projection *projection, const struct ac_registry *registry,
	uint32_t shard_count)
{
	*apply = (struct ac_projection_apply){.projection = projection};
	ac_codec_init(&apply->codec, registry);
	ac_projection_tracker_init(&apply->tracker, projection->name, shard_count);
}

void ac_projection_apply_done(struct ac_projection_apply *apply)
{
	ac_codec_done(&apply->codec);
	ac_projection_tracker_done(&apply->tracker);
	ac_projection_apply_clear_failures(apply);
	pr_buffer_clear(&apply->json);
	*apply = (struct ac_projection_apply){0};
}

/* ---- filtering ---- */
static bool apply_wants(
	const struct ac_projection_apply *apply, const struct ac_projection_event *event)
{
	const struct troupe_projection *projection = apply->projection;
	if (!ac_projection_event_is(event, projection->types, projection->tag)) {
		return false;
	}
	/* Check that this node has the type's aggregate, even if the projection lists the type:
	 * once a worker has taken over a built-in example's type name, the example cannot decode
	 * its events. */
	return projection->raw ||
	       ac_registry_find(apply->codec.registry, rt_bytes_str(event->type)) != NULL;
}

static bool wants_any(const struct ac_projection_apply *apply, const struct record *record)
{
	for (size_t i = 0; i < record->count; i++) {
		if (apply_wants(apply, &record->events[i])) {
			return true;
		}
	}
	return false;
}

/* ---- one event ---- */

/* Adds the JSON form of an event that could not be decoded. An event can arrive before its type's
 * declaration, so the catalog is fetched if needed. Returns false if that fetch fails. */
static bool apply_add_json(struct ac_projection_apply *apply, struct troupe_view_event *view)
{
	const struct ps_event stored = {.manifest = rt_bytes_str(view->manifest),
		.version = view->version,
		.payload = rt_bytes_of(view->payload, view->payload_size)};
	const struct rt_bytes type = rt_bytes_str(view->type);
	if (!ac_codec_is_json(stored.payload) &&
		ac_registry_find(apply->codec.registry, type) != NULL) {
		/* This node has the aggregate's code, which has already failed to decode the
		 * event. */
		return true;
	}
	pr_buffer_clear(&apply->json);
	rt_err err = ac_codec_print(&apply->codec, type, &stored, &apply->json, NULL);
	if (err == RT_E_NOTFOUND && !apply->fetched && apply->cluster != NULL) {
		if (!ac_catalog_fetch(apply->codec.registry, apply->cluster)) {
			return false;
		}
		apply->fetched = true;
		err = ac_codec_print(&apply->codec, type, &stored, &apply->json, NULL);
	}
	view->json = apply->json.data;
	view->json_size = err == RT_OK ? apply->json.size : 0;
	return true;
}

/* `event` is a notice that data was deleted or erased. Drops the parked events that it refers to,
 * because they still hold the old payloads. */
static rt_err apply_forget(
	struct ac_projection_apply *apply, const struct ac_projection_event *event)
{
	struct rt_errinfo info = {0};
	json_t *notice = json_loadb(rt_bytes_chars(event->payload), event->payload.size, 0, NULL);
	const json_t *seqs = json_object_get(notice, "seqs");
	rt_err err = seqs == NULL ? ps_view_forget(apply->view, event->type, event->id, 0, &info)
				  : RT_OK;
	for (size_t i = 0; err == RT_OK && i < json_array_size(seqs); i++) {
		err = ps_view_forget(apply->view, event->type, event->id,
			(uint64_t)json_integer_value(json_array_get(seqs, i)), &info);
	}
	json_decref(notice);
	apply->must_recount = true;
	if (err != RT_OK) {
		snprintf(apply->error, sizeof(apply->error), "%.500s", rt_errinfo_text(&info, err));
	}
	return err == RT_OK ? RT_OK : RT_E_IO;
}

/* Passes one event to the projection. Returns RT_E_INVAL if the event failed, RT_E_VERSION if it is
 * newer than this program, or RT_E_IO if the database or catalog failed. apply->error has the
 * details. */
static rt_err apply_project(
	struct ac_projection_apply *apply, const struct ac_projection_event *event)
{
	struct rt_errinfo info = {0};
	struct troupe_view_event view;
	ps_view_mark(apply->view);
	rt_err err = ac_projection_event_read(&apply->codec, event, &view, &info);
	/* A projection with `raw` set also gets the events that this node cannot decode. */
	if (err != RT_OK && !apply->projection->raw) {
		snprintf(apply->error, sizeof(apply->error), "%s/%s event %llu: %.300s",
			event->type, event->id, (unsigned long long)event->seq, info.text);
		rt_arena_reset(&apply->codec.arena);
		return err == RT_E_VERSION ? err : RT_E_INVAL;
	}
	if (err != RT_OK && !apply_add_json(apply, &view)) {
		snprintf(apply->error, sizeof(apply->error),
			"cannot fetch the declaration of the type %s from the coordinator",
			event->type);
		return RT_E_IO;
	}
	if (ac_blame_event("project", apply->projection->name, &view, &info) != RT_OK) {
		snprintf(apply->error, sizeof(apply->error), "%.500s", info.text);
		rt_arena_reset(&apply->codec.arena);
		return RT_E_INVAL;
	}
	bool good = apply->projection->project(&view, ps_view_tx(apply->view));
	rt_crash_leave();
	const char *failure = ps_view_failure(apply->view);
	rt_arena_reset(&apply->codec.arena);
	if (good && failure == NULL) {
		return ac_event_is_notice(rt_bytes_str(event->manifest))
			       ? apply_forget(apply, event)
			       : RT_OK;
	}
	snprintf(apply->error, sizeof(apply->error), "%s/%s event %llu (%s): %.300s", event->type,
		event->id, (unsigned long long)event->seq, event->manifest,
		failure != NULL ? failure : "the project function returned false without a reason");
	return ps_view_unavailable(apply->view) ? RT_E_IO : RT_E_INVAL;
}

rt_err ac_projection_apply_one(
	struct ac_projection_apply *apply, const struct ac_projection_event *event)
{
	rt_err err = apply_project(apply, event);
	if (err == RT_E_INVAL || err == RT_E_VERSION) {
		ps_view_undo(apply->view);
		err = RT_E_INVAL;
	}
	return err;
}

/* ---- the count of parked events ---- */
struct parked_count {
	uint64_t events;
	bool has_notice;
};

static bool apply_count_one(void *arg, const struct ps_view_parked *parked)
{
	struct parked_count *count = arg;
	count->events++;
	count->has_notice = count->has_notice || ac_event_is_notice(rt_bytes_str(parked->manifest));
	return true;
}

rt_err ac_projection_apply_count_parked(struct ac_projection_apply *apply, struct rt_errinfo *info)
{
	struct parked_count count = {0};
	bool has_skipped = false;
	RT_TRY(ps_view_parked_each(apply->view, apply_count_one, &count, info));
	RT_TRY(ps_view_has_skipped(apply->view, &has_skipped, info));
	apply->parked = count.events;
	/* A parked removal notice (a feed event that reports removed data) counts as skipped too,
	 * because nodes before 0.17.0 park it without setting the view's skipped flag. */
	apply->has_skipped = has_skipped || count.has_notice;
	apply->must_recount = false;
	return RT_OK;
}

/* Recounts the parked events after a commit. Applying a removal notice (a feed event that reports
 * removed data) may have deleted some of them. */
static void apply_recount(struct ac_projection_apply *apply)
{
	if (apply->must_recount && apply->parked > 0) {
		rt_err err = ac_projection_apply_count_parked(apply, NULL);
		RT_MAYBE(err != RT_OK); /* After a failure, the next commit counts again. */
	}
}

/* ---- transactions ---- */
static void keep_error(struct ac_projection_apply *apply, rt_err err, const struct rt_errinfo *info)
{
	snprintf(apply->error, sizeof(apply->error), "%s",
		info->text[0] != '\0' ? info->text : rt_err_text(err));
}

void ac_projection_apply_rollback(struct ac_projection_apply *apply)
{
	if (apply->open) {
		ps_view_rollback(apply->view);
		apply->open = false;
		ac_projection_tracker_rewind(&apply->tracker);
	}
	apply->events = apply->records = 0;
	apply->bytes = 0;
}

static enum ac_projection_result apply_lost(struct ac_projection_apply *apply, rt_err err)
{
	ac_projection_apply_rollback(apply);
	return err == RT_E_FENCED ? AC_PROJECTION_FENCED : AC_PROJECTION_DATABASE;
}

static enum ac_projection_result apply_begin(struct ac_projection_apply *apply, uint64_t now_ns)
{
	struct rt_errinfo info = {0};
	if (apply->open) {
		return AC_PROJECTION_PAGE_DONE;
	}
	rt_err err = ps_view_begin(apply->view, &info);
	if (err != RT_OK) {
		keep_error(apply, err, &info);
		return apply_lost(apply, err);
	}
	ac_projection_tracker_begin(&apply->tracker);
	apply->open = true;
	apply->opened_ns = now_ns;
	return AC_PROJECTION_PAGE_DONE;
}

/* Returns true if the database itself failed, as opposed to rejecting the data or fencing us. */
static bool apply_is_database_error(rt_err err)
{
	return err != RT_E_INVAL && err != RT_E_VERSION && err != RT_E_FENCED;
}

static rt_err apply_commit(struct ac_projection_apply *apply)
{
	struct ac_projection_tracker *tracker = &apply->tracker;
	struct rt_errinfo info = {0};
	for (uint32_t i = 0; i < tracker->count; i++) {
		if (ac_projection_tracker_moved(tracker, i)) {
			ps_view_advance(apply->view, i, tracker->applied[i], tracker->marks[i]);
		}
	}
	rt_err err = ps_view_commit(apply->view, &info);
	if (err != RT_OK) {
		keep_error(apply, err, &info);
		return err;
	}
	ac_projection_tracker_store(tracker);
	apply->open = false;
	apply->applied += apply->events;
	apply->batches++;
	apply->events = apply->records = 0;
	apply->bytes = 0;
	return RT_OK;
}

enum ac_projection_result ac_projection_apply_commit(struct ac_projection_apply *apply)
{
	if (!apply->open && !ac_projection_tracker_dirty(&apply->tracker)) {
		return AC_PROJECTION_PAGE_DONE;
	}
	enum ac_projection_result end = apply_begin(apply, 0);
	if (end != AC_PROJECTION_PAGE_DONE) {
		return end;
	}
	uint32_t records = apply->records;
	rt_err err = apply_commit(apply);
	if (err == RT_OK) {
		apply_recount(apply);
		return AC_PROJECTION_PAGE_DONE;
	}
	if (err == RT_E_FENCED || apply_is_database_error(err)) {
		return apply_lost(apply, err);
	}
	ac_projection_apply_rollback(apply);
	apply->one_by_one = records > 0 ? records : 1;
	return AC_PROJECTION_AGAIN;
}

/* ---- a record in its own transaction ---- */
static bool apply_is_poison(const struct ac_projection_apply *apply, const struct record *record)
{
	return ac_projection_poisons_is(&apply->poisons, record->shard, record->offset);
}

void ac_projection_apply_clear_failures(struct ac_projection_apply *apply)
{
	ac_projection_poisons_clear(&apply->poisons);
	apply->one_by_one = 0;
}

bool ac_projection_apply_skip(struct ac_projection_apply *apply)
{
	if (!apply->poisons.now.set || apply->poisons.now.attempts == 0) {
		return false;
	}
	ac_projection_poisons_give_up(&apply->poisons);
	return true;
}

struct ps_view_parked ac_projection_parked(
	const struct ac_projection_event *event, uint32_t attempts, const char *error)
{
	return (struct ps_view_parked){.shard = event->shard,
		.offset = event->offset,
		.index = event->index,
		.type = event->type,
		.id = event->id,
		.seq = event->seq,
		.manifest = event->manifest,
		.version = event->version,
		.time_ms = event->time_ms,
		.payload = event->payload.data,
		.payload_size = event->payload.size,
		.error = error,
		.attempts = attempts};
}

static rt_err apply_park(struct ac_projection_apply *apply, const struct ac_projection_event *event,
	const struct ac_projection_given_up *why)
{
	struct rt_errinfo info = {0};
	struct ps_view_parked parked = ac_projection_parked(event, why->attempts, why->error);
	rt_err err = ps_view_park(apply->view, &parked, &info);
	const bool is_notice = ac_event_is_notice(rt_bytes_str(event->manifest));
	if (err == RT_OK && is_notice) {
		apply->has_skipped = true;
		err = ps_view_note_skipped(apply->view, &info);
	}
	if (err != RT_OK) {
		keep_error(apply, err, &info);
		return err;
	}
	return is_notice ? apply_forget(apply, event) : RT_OK;
}

/* Applies all events of the record in the open transaction. On an error, *out_index is the index of
 * the event that failed. */
static rt_err project_record(struct ac_projection_apply *apply, const struct record *record,
	uint32_t *out_index, uint32_t *out_parked)
{
	rt_err err = RT_OK;
	for (size_t i = 0; err == RT_OK && i < record->count; i++) {
		const struct ac_projection_event *event = &record->events[i];
		const struct ac_projection_given_up *why = ac_projection_poisons_find(
			&apply->poisons, record->shard, record->offset, event->index);
		*out_index = event->index;
		if (!apply_wants(apply, event)) {
			continue;
		}
		if (why != NULL) {
			err = apply_park(apply, event, why);
			(*out_parked)++;
		} else {
			err = apply_project(apply, event);
			apply->events++;
			apply->bytes += event->payload.size;
			apply->last_event_ms = event->time_ms;
		}
	}
	return err;
}

/* Counts a failure of the record. Returns RETRY, or STOP if it can be neither retried nor
 * parked. */
static enum ac_projection_result apply_failed(struct ac_projection_apply *apply,
	const struct record *record, uint32_t index, bool can_park)
{
	static const uint32_t waits_ms[] = {10, 50, 250, 1000};
	if (!apply_is_poison(apply, record)) {
		apply->one_by_one = 0;
	}
	uint32_t attempts = ac_projection_poisons_failed(
		&apply->poisons, record->shard, record->offset, index, apply->error);
	if (!can_park) {
		return AC_PROJECTION_STOP;
	}
	if (attempts < AC_PROJECTION_ATTEMPTS) {
		apply->retry_ms = waits_ms[attempts - 1];
		return AC_PROJECTION_RETRY;
	}
	if (apply->projection->on_poison == TROUPE_STOP) {
		return AC_PROJECTION_STOP;
	}
	ac_projection_poisons_give_up(&apply->poisons);
	apply->retry_ms = 0;
	return AC_PROJECTION_RETRY;
}

static enum ac_projection_result apply_alone(
	struct ac_projection_apply *apply, const struct record *record, uint64_t now_ns)
{
	enum ac_projection_result end = ac_projection_apply_commit(apply);
	if (end == AC_PROJECTION_PAGE_DONE) {
		end = apply_begin(apply, now_ns);
	}
	if (end != AC_PROJECTION_PAGE_DONE) {
		return end;
	}
	uint32_t index = AC_PROJECTION_WHOLE_RECORD, parked = 0;
	apply->records = 1;
	rt_err err = project_record(apply, record, &index, &parked);
	if (err == RT_OK) {
		apply->tracker.applied[record->shard] = record->offset;
		index = AC_PROJECTION_WHOLE_RECORD;
		err = apply_commit(apply);
	}
	if (err != RT_OK && (err == RT_E_FENCED || apply_is_database_error(err))) {
		return apply_lost(apply, err);
	}
	if (err != RT_OK) {
		ac_projection_apply_rollback(apply);
		return apply_failed(apply, record, index, err != RT_E_VERSION);
	}
	apply->parked += parked;
	apply_recount(apply);
	if (parked > 0) {
		rt_log(RT_LOG_WARN, "projection",
			"%s: parked %u of %zu events; see troupe projection parked",
			apply->projection->name, parked, record->count);
	}
	apply->one_by_one -= apply->one_by_one > 0;
	if (apply_is_poison(apply, record)) {
		ac_projection_poisons_solved(&apply->poisons);
	}
	return AC_PROJECTION_PAGE_DONE;
}

/* ---- a record in a shared transaction ---- */

/* Handles a record that failed at its event `index`. If `first` is true, none of the record's other
 * events was applied: the failed event is undone, and the transaction's earlier records are
 * committed. Otherwise they cannot be separated from the failed record, and are rolled back. */
/* NOLINTNEXTLINE(readability-function-size): which event, and what may be done */
static enum ac_projection_result apply_isolate_failure(struct ac_projection_apply *apply,
	const struct record *record, uint32_t index, bool first, bool can_park)
{
	char error[sizeof(apply->error)];
	memcpy(error, apply->error, sizeof(error));
	enum ac_projection_result end = AC_PROJECTION_PAGE_DONE;
	if (first && apply->records > 0) {
		ps_view_undo(apply->view);
		apply->events--;
		end = ac_projection_apply_commit(apply);
		if (end != AC_PROJECTION_PAGE_DONE) {
			return end;
		}
	} else {
		bool others = apply->records > 0;
		ac_projection_apply_rollback(apply);
		end = others ? AC_PROJECTION_AGAIN : end;
	}
	memcpy(apply->error, error, sizeof(error));
	enum ac_projection_result then = apply_failed(apply, record, index, can_park);
	return end == AC_PROJECTION_PAGE_DONE ? then : end;
}

/* Handles an I/O error of the database in a transaction that already holds earlier records:
 * arranges for those records to be committed without the current one. */
static enum ac_projection_result apply_split_transaction(
	struct ac_projection_apply *apply, bool first)
{
	if (!first) {
		apply->one_by_one = apply->records + 1;
		ac_projection_apply_rollback(apply);
		return AC_PROJECTION_AGAIN;
	}
	ps_view_undo(apply->view);
	apply->events--;
	apply->retry_ms = 0;
	enum ac_projection_result end = ac_projection_apply_commit(apply);
	return end == AC_PROJECTION_PAGE_DONE ? AC_PROJECTION_RETRY : end;
}

static enum ac_projection_result apply_together(
	struct ac_projection_apply *apply, const struct record *record, uint64_t now_ns)
{
	enum ac_projection_result end = apply_begin(apply, now_ns);
	if (end != AC_PROJECTION_PAGE_DONE) {
		return end;
	}
	uint32_t before = apply->events;
	uint32_t index = 0, parked = 0;
	rt_err err = project_record(apply, record, &index, &parked);
	RT_ASSERT(parked == 0);
	if (err == RT_OK) {
		apply->tracker.applied[record->shard] = record->offset;
		apply->records++;
		return AC_PROJECTION_PAGE_DONE;
	}
	bool first = apply->events == before + 1;
	if (err == RT_E_IO && apply->records > 0) {
		return apply_split_transaction(apply, first);
	}
	if (apply_is_database_error(err)) {
		return apply_lost(apply, err);
	}
	return apply_isolate_failure(apply, record, index, first, err != RT_E_VERSION);
}

static enum ac_projection_result apply_record(
	struct ac_projection_apply *apply, const struct record *record, uint64_t now_ns)
{
	if (!wants_any(apply, record)) {
		apply->tracker.applied[record->shard] = record->offset;
		return AC_PROJECTION_PAGE_DONE;
	}
	if (!ac_projection_tracker_admit(&apply->tracker, record->events, now_ns)) {
		return AC_PROJECTION_PAGE_DONE;
	}
	ac_projection_poisons_recall(&apply->poisons, record->shard, record->offset);
	return apply_is_poison(apply, record) || apply->one_by_one > 0
		       ? apply_alone(apply, record, now_ns)
		       : apply_together(apply, record, now_ns);
}

/* ---- a page ---- */
static struct record record_at(const struct ac_projection_page *page, size_t at)
{
	const struct ac_projection_event *first = &page->events[at];
	struct record record = {.events = first, .shard = first->shard, .offset = first->offset};
	while (at + record.count < page->count && first[record.count].shard == record.shard &&
		first[record.count].offset == record.offset) {
		record.count++;
	}
	return record;
}

/* Returns true if the record is to be applied: it is not a duplicate, and its shard belongs to this
 * instance, is not held back, and has no gap before this page. */
static bool apply_is_due(struct ac_projection_apply *apply, const struct ac_projection_page *page,
	const struct record *record)
{
	const struct ac_projection_tracker *tracker = &apply->tracker;
	if (!ac_projection_tracker_usable(tracker, page->from, record->shard)) {
		return false;
	}
	if (record->offset <= tracker->applied[record->shard]) {
		apply->duplicates += page->again ? 0 : record->count;
		return false;
	}
	return true;
}

/* NOLINTNEXTLINE(readability-function-size): one loop with its reasons to end */
enum ac_projection_result ac_projection_apply_page(
	struct ac_projection_apply *apply, struct ac_projection_page *page, uint64_t now_ns)
{
	apply->fetched = false;
	struct ac_projection_tracker *tracker = &apply->tracker;
	do {
		while (page->at < page->count) {
			struct record record = record_at(page, page->at);
			if (record.shard >= tracker->count) {
				snprintf(apply->error, sizeof(apply->error),
					"an event is in shard %u, but the view has only %u shards",
					record.shard, tracker->count);
				ac_projection_apply_rollback(apply);
				return AC_PROJECTION_STOP;
			}
			if (apply_is_due(apply, page, &record)) {
				enum ac_projection_result end =
					apply_record(apply, &record, now_ns);
				if (end != AC_PROJECTION_PAGE_DONE) {
					return end;
				}
			}
			page->at += record.count;
			if (apply->interrupt != NULL && apply->interrupt(apply->arg)) {
				return AC_PROJECTION_YIELD;
			}
		}
		ac_projection_tracker_page_done(tracker, page->from, page->upto, page->marks);
		page->at = 0;
		page->again = true;
	} while (tracker->held > 0 && ac_projection_tracker_release(tracker) > 0);
	return AC_PROJECTION_PAGE_DONE;
}

/* query.c - runs the queries of a view on a pool of database readers. It checks whether the view
 * has reached a position, and verifies that the rows come from this cluster's history. */
#include "actors/consumer/projection/query.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/consumer/projection/query_parameters.h"
#include "actors/consumer/projection/rows.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define RETRY_MS      2u
#define RETRY_MAX_MS  50u
#define SHOWN         8u /* most lagging shards that an error message lists */
/* Database timeout for reading the offsets that other instances of the projection have stored. */
#define CHECK_ONCE_MS 500u

struct ac_projection_queries {
	struct ac_projection_runner *runner;
	uv_mutex_t lock;
	uv_cond_t given_back;
	struct ps_view_reader *free[AC_PROJECTION_READERS];
	uint32_t free_count, open_count;
};

struct ac_projection_queries *ac_projection_queries_open(struct ac_projection_runner *runner)
{
	struct ac_projection_queries *queries = RT_MUST(calloc(1, sizeof(*queries)));
	queries->runner = runner;
	uv_mutex_init(&queries->lock);
	uv_cond_init(&queries->given_back);
	return queries;
}

void ac_projection_queries_close(struct ac_projection_queries *queries)
{
	if (queries == NULL) {
		return;
	}
	RT_ASSERT(queries->free_count == queries->open_count);
	ac_projection_queries_trim(queries);
	uv_cond_destroy(&queries->given_back);
	uv_mutex_destroy(&queries->lock);
	free(queries);
}

/* ---- readers ---- */
void ac_projection_queries_trim(struct ac_projection_queries *queries)
{
	struct ps_view_reader *idle[AC_PROJECTION_READERS];
	uv_mutex_lock(&queries->lock);
	uint32_t count = queries->free_count;
	memcpy(idle, queries->free, sizeof(idle));
	queries->free_count = 0;
	queries->open_count -= count;
	uv_cond_broadcast(&queries->given_back);
	uv_mutex_unlock(&queries->lock);
	for (uint32_t i = 0; i < count; i++) {
		ps_view_reader_close(idle[i]);
	}
}

static rt_err take_reader(struct ac_projection_queries *queries, uint64_t until_ns,
	struct ps_view_reader **out, struct rt_errinfo *info)
{
	rt_err err = RT_OK;
	uv_mutex_lock(&queries->lock);
	while (queries->free_count == 0 && queries->open_count == AC_PROJECTION_READERS) {
		uint64_t now = rt_clock_now_ns();
		if (now >= until_ns) {
			uv_mutex_unlock(&queries->lock);
			return rt_errinfo_set(info, RT_E_TIMEOUT,
				"timed out waiting for a database connection, because other "
				"queries take too long");
		}
		uv_cond_timedwait(&queries->given_back, &queries->lock, until_ns - now);
	}
	bool open = queries->free_count == 0;
	if (open) {
		queries->open_count++;
	} else {
		*out = queries->free[--queries->free_count];
	}
	uv_mutex_unlock(&queries->lock);
	if (open) {
		const struct ps_view_options options =
			ac_projection_runner_view_options(queries->runner);
		RT_ASSERT(options.shard_count > 0); /* The caller has waited for the shard count. */
		err = ps_view_reader_open(&options, out, info);
	}
	if (err != RT_OK) {
		uv_mutex_lock(&queries->lock);
		queries->open_count--;
		uv_cond_signal(&queries->given_back);
		uv_mutex_unlock(&queries->lock);
	} else {
		ps_view_reader_move(*out, queries->runner->slot_state.slot);
	}
	return err;
}

static void give_reader(struct ac_projection_queries *queries, struct ps_view_reader *reader)
{
	uv_mutex_lock(&queries->lock);
	queries->free[queries->free_count++] = reader;
	uv_cond_signal(&queries->given_back);
	uv_mutex_unlock(&queries->lock);
}

static uint32_t left_ms(uint64_t until_ns)
{
	uint64_t now = rt_clock_now_ns();
	return now >= until_ns ? 0 : (uint32_t)((until_ns - now) / RT_NS_PER_MS) + 1;
}

/* ---- checking a position ---- */
/* Returns the number of the view's live generation, as far as the runner knows. A query that starts
 * afterwards reads that generation or a newer one. */
static uint64_t query_generation(struct ac_projection_runner *runner)
{
	uv_mutex_lock(&runner->lock);
	const uint64_t generation = runner->status.generation;
	uv_mutex_unlock(&runner->lock);
	return generation;
}

static rt_err query_fail_damaged(const struct ac_projection_runner *runner, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_UNAVAILABLE,
		"the view %s is damaged on this node, and serves no queries until it has been "
		"rebuilt; ask another node, or retry later",
		runner->projection->name);
}

/* Returns the result of a database read, translating a corruption error. Reports the damage to the
 * runner, unless `generation` has been replaced meanwhile. */
static rt_err query_note_result(struct ac_projection_runner *runner, uint64_t generation,
	rt_err err, struct rt_errinfo *info)
{
	if (err != RT_E_CORRUPT || !ps_view_is_on_disk(runner->options->view_url)) {
		return err;
	}
	/* No view is open yet, so the damaged file may belong to another cluster's view. */
	if (generation == 0) {
		return rt_errinfo_set(info, RT_E_AGAIN, "the projection is starting");
	}
	uv_mutex_lock(&runner->lock);
	if (runner->status.generation == generation) {
		ac_projection_runner_note_damage(runner, rt_errinfo_text(info, err));
	}
	uv_mutex_unlock(&runner->lock);
	return query_fail_damaged(runner, info);
}

/* Reads the view's committed offsets of all shards from the database. */
static rt_err query_read_offsets(
	struct ac_projection_queries *queries, uint64_t *offsets, struct rt_errinfo *info)
{
	const uint64_t until_ns = rt_clock_now_ns() + CHECK_ONCE_MS * RT_NS_PER_MS;
	struct ps_view_reader *reader = NULL;
	const uint64_t generation = query_generation(queries->runner);
	RT_TRY(take_reader(queries, until_ns, &reader, info));
	rt_err err = ps_view_query(reader, "SELECT 1", NULL, 0, left_ms(until_ns), NULL, NULL,
		&(struct ps_view_position){.offsets = offsets}, info);
	give_reader(queries, reader);
	return query_note_result(queries->runner, generation, err, info);
}

struct wait {
	uint32_t count;
	uint64_t *wants, *has; /* the offsets to wait for, and those last seen in the view */
	/* true if the view is behind `wants` in a shard whose events another process applies */
	bool others;
};

/* Returns true if the view has reached all wanted offsets. The caller holds the runner's lock. */
static bool is_there(const struct ac_projection_runner *runner, struct wait *wait)
{
	bool there = !runner->status.gone; /* A view from another history never qualifies. */
	wait->others = false;
	if (runner->status.is_damaged) {
		return false;
	}
	for (uint32_t i = 0; i < wait->count; i++) {
		bool mine = runner->published.mine[i];
		uint64_t has = mine ? runner->published.offsets[i] : wait->has[i];
		if (mine && has > wait->has[i]) {
			wait->has[i] = has;
		}
		there = there && has >= wait->wants[i];
		wait->others = wait->others || (!mine && has < wait->wants[i]);
	}
	return there;
}

static rt_err query_fail_gone(
	const struct ac_projection_runner *runner, rt_err err, struct rt_errinfo *info)
{
	return rt_errinfo_set(
		info, err, "view %s: %s", runner->projection->name, AC_PROJECTION_GONE_TEXT);
}

/* Builds the error for a position that was not reached, listing the view's offsets in the lagging
 * shards. The caller holds the runner's lock. */
static rt_err query_fail_behind(
	const struct ac_projection_runner *runner, const struct wait *wait, struct rt_errinfo *info)
{
	char at[SHOWN * 32] = "";
	size_t size = 0;
	uint32_t shown = 0;
	if (runner->status.is_damaged) {
		return query_fail_damaged(runner, info);
	}
	if (runner->status.gone) {
		return query_fail_gone(runner, RT_E_AGAIN, info);
	}
	for (uint32_t i = 0; i < wait->count; i++) {
		if (wait->has[i] < wait->wants[i] && shown++ < SHOWN) {
			size += (size_t)snprintf(at + size, sizeof(at) - size, "%s%u:%" PRIu64,
				size > 0 ? "," : "", i, wait->has[i]);
		}
	}
	/* Omit status.error: it may quote an event, which the caller may lack permission to
	 * read. */
	const enum ac_projection_state state = runner->status.state;
	return rt_errinfo_set(info, RT_E_AGAIN,
		"the view is at %s%s only, before the requested position%s", at,
		shown > SHOWN ? ",..." : "",
		state == AC_PROJECTION_STOPPED
			? "; its projection has stopped, and troupe projection status says why"
		: state == AC_PROJECTION_PAUSED ? "; its projection is paused"
						: "");
}

/* Checks once whether the view has reached the position. Returns RT_E_AGAIN if it has not. */
static rt_err query_check_once(
	struct ac_projection_queries *queries, struct wait *wait, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = queries->runner;
	uv_mutex_lock(&runner->lock);
	bool there = is_there(runner, wait);
	if (!there) {
		ac_projection_runner_nudge(runner);
	}
	uv_mutex_unlock(&runner->lock);
	if (!there && wait->others) {
		rt_err err = query_read_offsets(queries, wait->has, info);
		if (err != RT_OK && err != RT_E_AGAIN) {
			/* RT_E_AGAIN means that no view exists yet. */
			return err;
		}
	}
	uv_mutex_lock(&runner->lock);
	rt_err err =
		there || is_there(runner, wait) ? RT_OK : query_fail_behind(runner, wait, info);
	uv_mutex_unlock(&runner->lock);
	return err;
}

/* Returns true while the feed has yet to confirm or deny that the view was built from this
 * cluster's events. Once given, that result holds through outages of the feed or the database. The
 * caller holds the runner's lock. */
static bool is_unsure(const struct ac_projection_runner *runner)
{
	const struct ac_projection_status *status = &runner->status;
	bool unknown =
		!status->placed || (!status->confirmed && !status->gone && !status->feed_waits);
	return unknown && !status->is_damaged && !status->database_waits &&
	       status->state != AC_PROJECTION_STOPPED && status->state != AC_PROJECTION_ENDED &&
	       !runner->closing;
}

/* Waits until the view is known to be built from this store's history, and not from another
 * cluster's or from events that a restore discarded. Only then may it serve queries. */
static rt_err check_history(
	struct ac_projection_runner *runner, uint64_t until_ns, struct rt_errinfo *info)
{
	uint64_t now = 0;
	rt_err err = RT_OK;
	uv_mutex_lock(&runner->lock);
	while (is_unsure(runner) && (now = rt_clock_now_ns()) < until_ns) {
		uv_cond_timedwait(&runner->changed, &runner->lock, until_ns - now);
	}
	if (runner->status.is_damaged) {
		err = query_fail_damaged(runner, info);
	} else if (runner->status.gone) {
		err = query_fail_gone(runner, RT_E_UNAVAILABLE, info);
	} else if (is_unsure(runner)) {
		err = rt_errinfo_set(info, RT_E_TIMEOUT, "the projection is starting");
	} else if (!runner->status.placed) {
		err = rt_errinfo_set(info, RT_E_UNAVAILABLE, "the view is not open: %.400s",
			runner->status.error);
	}
	uv_mutex_unlock(&runner->lock);
	return err;
}

rt_err ac_projection_queries_reached(
	struct ac_projection_queries *queries, const char *position, struct rt_errinfo *info)
{
	struct wait wait = {0};
	RT_TRY(ac_projection_runner_shards(queries->runner, 0, &wait.count, info));
	uv_mutex_lock(&queries->runner->lock);
	bool unsure = is_unsure(queries->runner);
	uv_mutex_unlock(&queries->runner->lock);
	if (unsure) {
		return rt_errinfo_set(info, RT_E_AGAIN, "the projection is starting");
	}
	if (position[0] == '\0') {
		return RT_OK;
	}
	RT_TRY(ac_projection_wanted_position(wait.count, position, &wait.wants, info));
	wait.has = RT_MUST(calloc(wait.count, sizeof(*wait.has)));
	const rt_err err = query_check_once(queries, &wait, info);
	free(wait.has);
	free(wait.wants);
	return err;
}

/* ---- rows ---- */
struct asked {
	struct ac_projection_queries *queries;
	const struct troupe_view_query *query;
	struct troupe_value values[AC_PROJECTION_PARAMETERS];
	size_t count;
	uint64_t until_ns;
};

/* The offsets that the runner had published just before a query; the query's database snapshot
 * includes all events up to them. The offsets stored in the database may be lower, because of
 * events that the projection's filter skipped. */
struct seen {
	/* one offset per shard as the runner published it, followed by one per shard from the
	 * database */
	uint64_t *offsets;
	uint64_t parked;
};

static void query_see(struct ac_projection_runner *runner, struct seen *seen, uint32_t count)
{
	uv_mutex_lock(&runner->lock);
	for (uint32_t i = 0; i < count; i++) {
		seen->offsets[i] = runner->published.mine[i] ? runner->published.offsets[i] : 0;
	}
	seen->parked = runner->status.parked;
	uv_mutex_unlock(&runner->lock);
}

/* Ends the response with the view's position, and the number of parked events if there are any. */
static void query_add_position(struct seen *seen, uint32_t count, struct pr_buffer *out)
{
	const uint64_t *stored = seen->offsets + count;
	for (uint32_t i = 0; i < count; i++) {
		seen->offsets[i] = seen->offsets[i] > stored[i] ? seen->offsets[i] : stored[i];
	}
	pr_buffer_str(out, "],\"position\":");
	ac_projection_put_position(out, seen->offsets, count);
	if (seen->parked > 0) {
		pr_json_uint(out, "parked", seen->parked);
	}
	pr_buffer_str(out, "}");
}

/* Zeroes the offsets in `at` that are known to belong to the feed's history, and returns true if
 * any other offset remains. An offset is known if its mark is the shard's current Raft term, if the
 * feed has confirmed it, or if it has no mark and this node writes that shard's part of the view.
 * The caller holds the runner's lock. */
static bool query_keep_unknown(const struct ac_projection_queries *queries,
	const struct ps_view_position *at, uint32_t count)
{
	const struct ac_projection_runner *runner = queries->runner;
	const struct ac_projection_owner *known = &queries->runner->published.verified;
	bool any = false;
	for (uint32_t i = 0; i < count; i++) {
		bool current = at->marks[i] != 0 && at->marks[i] == runner->published.terms[i];
		bool verified =
			at->marks[i] == known->marks[i] && at->offsets[i] <= known->offsets[i];
		if ((at->mine[i] && at->marks[i] == 0) || current || verified) {
			at->offsets[i] = at->marks[i] = 0;
		}
		any = any || at->offsets[i] != 0;
	}
	return any;
}

/* Caches the offsets in `at` as confirmed by the feed. The caller holds the runner's lock. */
static void query_remember(
	struct ac_projection_queries *queries, const struct ps_view_position *at, uint32_t count)
{
	struct ac_projection_owner *known = &queries->runner->published.verified;
	for (uint32_t i = 0; i < count; i++) {
		if (at->offsets[i] != 0) {
			known->offsets[i] = at->offsets[i];
			known->marks[i] = at->marks[i];
		}
	}
}

/* Checks that the database snapshot which a query has read was built from this cluster's events,
 * regardless of who wrote it and which generation is live now. If it was not, returns RT_E_AGAIN
 * and makes the runner choose again which slot of the database holds its view. */
static rt_err query_verify(const struct asked *asked, const struct ps_view_position *at,
	uint32_t count, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = asked->queries->runner;
	const struct ac_projection_feed_request ask = {.position = at->offsets,
		.marks = at->marks,
		.shard_count = count,
		.timeout_ms = left_ms(asked->until_ns) + 1};
	bool ours = false;
	uv_mutex_lock(&runner->lock);
	bool unknown = query_keep_unknown(asked->queries, at, count);
	uv_mutex_unlock(&runner->lock);
	if (!unknown) {
		return RT_OK;
	}
	RT_TRY(ac_projection_source_has(runner->control, &ask, &ours, info));
	uv_mutex_lock(&runner->lock);
	if (ours) {
		query_remember(asked->queries, at, count);
	} else {
		runner->status.placed = false;
		runner->slot_state.suspect = true;
		ac_projection_runner_nudge(runner);
	}
	uv_mutex_unlock(&runner->lock);
	return ours ? RT_OK : query_fail_gone(runner, RT_E_AGAIN, info);
}

static rt_err query_run(const struct asked *asked, uint32_t shard_count, struct pr_buffer *out,
	struct rt_errinfo *info)
{
	struct ac_projection_queries *queries = asked->queries;
	struct ps_view_reader *reader = NULL;
	struct ac_rows rows = {.out = out, .first = true};
	const uint64_t generation = query_generation(queries->runner);
	RT_TRY(take_reader(queries, asked->until_ns, &reader, info));
	struct seen seen = {.offsets = RT_MUST(calloc(2 * (size_t)shard_count, sizeof(uint64_t)))};
	const struct ps_view_position at = {.offsets = seen.offsets + shard_count,
		.marks = RT_MUST(calloc(shard_count, sizeof(*at.marks))),
		.mine = RT_MUST(calloc(shard_count, sizeof(*at.mine)))};
	query_see(queries->runner, &seen, shard_count);
	out->size = 0;
	pr_buffer_str(out, "{\"rows\":[");
	rt_err err = ps_view_query(reader, asked->query->sql, asked->values, asked->count,
		left_ms(asked->until_ns), ac_rows_add, &rows, &at, info);
	give_reader(queries, reader);
	err = query_note_result(queries->runner, generation, err, info);
	if (err == RT_OK) {
		query_add_position(&seen, shard_count, out);
		err = query_verify(asked, &at, shard_count, info);
	}
	free(at.marks);
	free(at.mine);
	free(seen.offsets);
	return err != RT_OK || !out->failed
		       ? err
		       : rt_errinfo_set(info, RT_E_TOOLARGE,
				 "the result is over %u MiB: ask for less at a time",
				 AC_PROJECTION_RESULT_MAX >> 20);
}

/* Runs the query, and retries it until its deadline if another generation has become live or the
 * database is busy. */
static rt_err run_until(const struct asked *asked, struct pr_buffer *out, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = asked->queries->runner;
	uint32_t shard_count = 0;
	RT_TRY(ac_projection_runner_shards(runner, asked->until_ns, &shard_count, info));
	for (uint32_t pause_ms = RETRY_MS;;) {
		RT_TRY(check_history(runner, asked->until_ns, info));
		rt_err err = query_run(asked, shard_count, out, info);
		if (err != RT_E_AGAIN || rt_clock_now_ns() >= asked->until_ns) {
			return err;
		}
		uv_mutex_lock(&runner->lock);
		uv_cond_timedwait(&runner->changed, &runner->lock, pause_ms * RT_NS_PER_MS);
		uv_mutex_unlock(&runner->lock);
		pause_ms = rt_backoff_next_ms(pause_ms, RETRY_MS, RETRY_MAX_MS);
	}
}

rt_err ac_projection_queries_run(struct ac_projection_queries *queries,
	const struct ac_projection_query *question, struct pr_buffer *out, struct rt_errinfo *info)
{
	const struct troupe_projection *projection = queries->runner->projection;
	struct asked asked = {.queries = queries,
		.query = ac_rows_query(projection, question->query, info),
		.until_ns = rt_clock_now_ns() + question->timeout_ms * RT_NS_PER_MS};
	if (asked.query == NULL) {
		return RT_E_NOTFOUND;
	}
	json_t *given = NULL;
	RT_TRY(ac_projection_parameters_parse(question->parameters, &given, info));
	json_t *fallbacks = json_array();
	rt_err err = ac_projection_parameters(
		asked.query, given, fallbacks, asked.values, &asked.count, info);
	out->limit = AC_PROJECTION_RESULT_MAX;
	if (err == RT_OK) {
		err = run_until(&asked, out, info);
	}
	json_decref(given);
	json_decref(fallbacks);
	return err;
}

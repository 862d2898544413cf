/* control.c - the operator's verbs for one projection: pause, resume, skip, reset, rebuild and the
 * others. Each runs as a task on the runner's thread. */
#include "actors/consumer/projection/control.h"

#include <stdlib.h>
#include <string.h>

#include "actors/consumer/feed/event.h"
#include "actors/consumer/feed/time_search.h"
#include "proto/position.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define EXCLUDE_MS 30000u
#define AGAIN_MS   100u

/* Returns RT_OK if the runner's view is open, RT_E_AGAIN if it is still being opened, or
 * RT_E_UNAVAILABLE, with the reason in `info`, if it cannot be opened. */
static rt_err control_need_view(struct ac_projection_runner *runner, struct rt_errinfo *info)
{
	const struct ac_projection_status *status = &runner->status;
	if (runner->view != NULL && (!runner->restart || runner->outdated)) {
		return RT_OK;
	}
	if (runner->state == AC_PROJECTION_DAMAGED) {
		return rt_errinfo_set(info, RT_E_UNAVAILABLE,
			"the view is damaged, and must be rebuilt first: %.400s", status->damage);
	}
	if (runner->state != AC_PROJECTION_STOPPED && !status->feed_waits &&
		!status->database_waits) {
		return rt_errinfo_set(info, RT_E_AGAIN, "the projection is starting");
	}
	return rt_errinfo_set(
		info, RT_E_UNAVAILABLE, "the view is not open: %.400s", status->error);
}

/* Returns RT_OK if the view is open and was built by this version of the projection. */
static rt_err control_need_version(struct ac_projection_runner *runner, struct rt_errinfo *info)
{
	RT_TRY(control_need_view(runner, info));
	if (runner->outdated) {
		return rt_errinfo_set(info, RT_E_VERSION,
			"the view was built by another version of the projection; rebuild it");
	}
	return RT_OK;
}

/* Writes a setting of the live generation. Returns RT_E_AGAIN if another generation has just
 * replaced it. */
static rt_err put_setting(struct ac_projection_runner *runner, const char *name, const char *value,
	struct rt_errinfo *info)
{
	rt_err err = ps_view_setting_put(runner->view, name, value, info);
	if (err == RT_E_FENCED) {
		ac_projection_runner_fenced(runner);
		return RT_E_AGAIN;
	}
	return err;
}

/* ---- pause and resume ---- */
static rt_err control_pause(const struct ac_projection_action *action, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = action->runner;
	RT_TRY(put_setting(runner, "paused", "1", info));
	if (runner->state == AC_PROJECTION_RUNNING) {
		ac_projection_runner_drop_page(runner);
		ac_projection_runner_set_state(runner, AC_PROJECTION_PAUSED, "");
		ac_projection_runner_publish(runner);
	}
	return RT_OK;
}

/* Resumes a paused or stopped projection, and resets the attempt counts of failed events. */
static rt_err control_resume(const struct ac_projection_action *action, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = action->runner;
	if (runner->view == NULL && runner->state == AC_PROJECTION_STOPPED) {
		ac_projection_runner_set_state(runner, AC_PROJECTION_STARTING, "");
		return RT_OK;
	}
	RT_TRY(control_need_version(runner, info));
	RT_TRY(put_setting(runner, "paused", "", info));
	if (runner->state == AC_PROJECTION_PAUSED || runner->state == AC_PROJECTION_STOPPED) {
		ac_projection_apply_clear_failures(&runner->apply);
		ac_projection_runner_fell_behind(runner);
		ac_projection_runner_set_state(runner, AC_PROJECTION_RUNNING, "");
	}
	return RT_OK;
}

static rt_err control_skip(const struct ac_projection_action *action, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = action->runner;
	if (runner->state == AC_PROJECTION_STOPPED && ac_projection_apply_skip(&runner->apply)) {
		ac_projection_runner_fell_behind(runner);
		ac_projection_runner_set_state(runner, AC_PROJECTION_RUNNING, "");
	} else if (ac_projection_tracker_ignore(&runner->apply.tracker) > 0) {
		ac_projection_runner_drop_page(runner);
	} else {
		return rt_errinfo_set(info, RT_E_INVAL,
			"there is nothing to skip: the projection is neither stopped at an event "
			"nor waiting for one");
	}
	return RT_OK;
}

/* ---- reset ---- */
/* Returns true if the view would skip a notice of deleted or changed events by moving from its
 * position to `to`, or if the feed cannot rule that out. */
static bool reset_passes_notice(struct ac_projection_runner *runner, const uint64_t *to)
{
	const char *const *types = runner->projection->types;
	const uint32_t count = runner->shard_count;
	uint64_t *at = RT_MUST(calloc(count, sizeof(*at)));
	bool *shards = RT_MUST(calloc(count, sizeof(*shards)));
	/* Read only removal notices: the feed returns them whatever the tag filter is, and no
	 * ordinary event has the tag TROUPE_DELETED. */
	const struct ac_projection_feed_request ask = {.position = at,
		.shard_count = count,
		.shards = shards,
		.tag = TROUPE_DELETED,
		.notices = ac_projection_types_have(types, TROUPE_DELETED),
		.changes = ac_projection_types_have(types, TROUPE_CHANGED),
		.since_ms = runner->feed.since_ms};
	struct ac_projection_page page = {.more = true};
	bool passes = false;
	memcpy(at, runner->apply.tracker.applied, count * sizeof(*at));
	while ((ask.notices || ask.changes) && !passes) {
		bool is_behind = false;
		for (uint32_t i = 0; i < count; i++) {
			shards[i] = at[i] < to[i];
			is_behind = is_behind || shards[i];
		}
		if (!is_behind) {
			break;
		}
		/* If the feed ends before `to`, as when this node's replica lags, or cannot be
		 * read, assume that the reset skips a notice. */
		passes = !page.more ||
			 ac_projection_source_fetch(runner->feed.source, &ask, &page, NULL) !=
				 RT_OK ||
			 !ac_projection_page_fits(&page, count) ||
			 !pr_position_parse(page.position, at, count);
		for (size_t i = 0; !passes && i < page.count; i++) {
			const struct ac_projection_event *event = &page.events[i];
			passes = event->offset <= to[event->shard] &&
				 ac_projection_event_is(event, types, TROUPE_DELETED);
		}
	}
	ac_projection_page_done(&page);
	free(shards);
	free(at);
	return passes;
}

/* Flags the view as possibly holding removed data, if resetting its position to `to` skips an event
 * that announces a deletion. */
static rt_err reset_note_skipped(
	struct ac_projection_runner *runner, const uint64_t *to, struct rt_errinfo *info)
{
	if (!reset_passes_notice(runner, to)) {
		return RT_OK;
	}
	RT_TRY(ps_view_begin(runner->view, info));
	const rt_err err = ps_view_note_skipped(runner->view, info);
	if (err != RT_OK) {
		ps_view_rollback(runner->view);
		return err;
	}
	return ps_view_commit(runner->view, info);
}

static rt_err control_reset(const struct ac_projection_action *action, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = action->runner;
	RT_TRY(control_need_version(runner, info));
	RT_TRY(ac_projection_runner_exclude(runner, info));
	rt_err err = action->clear ? RT_OK : reset_note_skipped(runner, action->offsets, info);
	if (err == RT_OK) {
		err = ps_view_reset(runner->view, action->offsets, action->clear, info);
	}
	if (err == RT_OK && runner->status.gone) {
		/* The operator chose the position, so cancel the automatic rebuild. */
		err = put_setting(runner, "gone", NULL, info);
		if (runner->rebuild.builder != NULL) {
			ac_projection_runner_stop(runner->rebuild.builder);
		}
	}
	ac_projection_runner_include(runner);
	ac_projection_runner_drop_page(runner);
	ac_projection_runner_fell_behind(runner);
	runner->restart = true;
	if (err == RT_OK) {
		err = ac_projection_runner_restart(runner, info);
	}
	if (err == RT_OK && runner->state == AC_PROJECTION_STOPPED) {
		ac_projection_runner_set_state(runner, AC_PROJECTION_RUNNING, "");
	}
	ac_projection_apply_clear_failures(&runner->apply);
	return err;
}

/* Checks that a reset's position is in the store's history. Otherwise the view would later look
 * like one from another history, and be rebuilt. */
static rt_err control_check_position(const struct ac_projection_action *action, const char *text,
	uint32_t count, const uint64_t *offsets, struct rt_errinfo *info)
{
	struct troupe_answer answer;
	uint64_t *ignored = RT_MUST(calloc(count, sizeof(*ignored)));
	uint32_t *marks = RT_MUST(calloc(count, sizeof(*marks)));
	/* Extract the history marks. They stay 0 if the text is a plain list of SHARD:OFFSET. */
	(void)pr_position_parse_marked(text, ignored, marks, count);
	const struct ac_projection_feed_request ask = {
		.position = offsets, .marks = marks, .shard_count = count, .limit = 1};
	int code = ac_projection_source_read(action->source, &ask, &answer);
	rt_err err = code == TROUPE_GONE
			     ? rt_errinfo_set(info, RT_E_INVAL, "field to: %.400s", answer.error)
			     : RT_OK; /* If the feed is unreachable, the runner checks later. */
	troupe_answer_free(&answer);
	free(marks);
	free(ignored);
	return err;
}

static rt_err control_find_time(struct ac_projection_source *source, uint32_t count,
	uint64_t time_ms, uint64_t *offsets, struct rt_errinfo *info)
{
	struct ac_time_search *search = ac_time_search_new(count, time_ms);
	struct ac_projection_feed_request ask;
	const uint64_t *found = NULL;
	rt_err err = RT_OK;
	while (err == RT_OK && (found = ac_time_search_next(search, &ask)) == NULL) {
		struct troupe_answer answer;
		if (ac_projection_source_read(source, &ask, &answer) != TROUPE_OK) {
			err = rt_errinfo_set(info, RT_E_UNAVAILABLE, "feed: %s: %s",
				troupe_code_name(answer.code), answer.error);
		} else if (!ac_time_search_take(
				   search, rt_bytes_of(answer.payload, answer.payload_size))) {
			err = rt_errinfo_set(info, RT_E_PROTO, "a page of the feed is malformed");
		}
		troupe_answer_free(&answer);
	}
	if (found != NULL) {
		memcpy(offsets, found, count * sizeof(*offsets));
	}
	free(search);
	return err;
}

/* Sets action->offsets, which the caller frees, and action->clear from the arguments. */
static rt_err reset_prepare(struct ac_projection_action *action, struct rt_errinfo *info)
{
	uint32_t count = 0;
	RT_TRY(ac_projection_runner_shards(
		action->runner, rt_clock_now_ns() + EXCLUDE_MS * RT_NS_PER_MS, &count, info));
	uint64_t *offsets = action->offsets = RT_MUST(calloc(count, sizeof(*offsets)));
	const char *to = json_string_value(json_object_get(action->args, "to"));
	const json_t *time = json_object_get(action->args, "time_ms");
	const json_t *wish = json_object_get(action->args, "clear");
	rt_err err = RT_OK;
	const bool is_beginning = to != NULL && strcmp(to, "beginning") == 0;
	if ((to == NULL) == (time == NULL) || (time != NULL && !json_is_integer(time))) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"reset needs either \"to\" (beginning, end or a position) or \"time_ms\"");
	} else if (time != NULL) {
		err = control_find_time(
			action->source, count, (uint64_t)json_integer_value(time), offsets, info);
	} else if (strcmp(to, "end") == 0) {
		const struct ac_projection_feed_request end = {.shard_count = count, .limit = 1};
		err = ac_projection_source_position(action->source, &end, offsets, NULL, info);
	} else if (!is_beginning && !ac_projection_parse_position(count, to, offsets)) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"field to: expected beginning, end or a position, found \"%.60s\"", to);
	} else if (!is_beginning) {
		err = control_check_position(action, to, count, offsets, info);
	}
	action->clear = wish != NULL ? json_is_true(wish) : is_beginning;
	return err;
}

/* ---- generations ---- */
/* Notes in the view that a rebuild is in progress, so that it is resumed after a restart. */
static void note_rebuild(struct ac_projection_runner *runner, const char *value)
{
	struct rt_errinfo info = {0};
	if (runner->view != NULL && !runner->outdated &&
		ps_view_setting_put(runner->view, "rebuild", value, &info) != RT_OK) {
		rt_log(RT_LOG_WARN, "projection", "%s: %s", runner->projection->name, info.text);
	}
}

static rt_err control_rebuild(const struct ac_projection_action *action, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = action->runner;
	if (runner->slot_state.stored == NULL) {
		/* The runner has not opened its view yet, so report why. */
		return control_need_view(runner, info);
	}
	RT_TRY(ac_projection_runner_build(runner, runner->slot_state.slot, info));
	note_rebuild(runner, "1");
	return RT_OK;
}

static rt_err control_take_over(const struct ac_projection_action *action, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = action->runner;
	if (runner->slot_state.slot == 0) {
		return rt_errinfo_set(info, RT_E_EXISTS,
			"the view %s belongs to this cluster already", runner->projection->name);
	}
	RT_TRY(ac_projection_runner_may_take_over(runner, info));
	return ac_projection_runner_build(runner, 0, info);
}

static rt_err control_drop_old(const struct ac_projection_action *action, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = action->runner;
	ac_projection_runner_reap(runner);
	rt_err err =
		runner->rebuild.builder != NULL ? RT_E_AGAIN : ps_view_drop_old(runner->view, info);
	if (err == RT_E_AGAIN) {
		return rt_errinfo_set(info, RT_E_EXISTS,
			"%s is being rebuilt, or its old generation is in use; retry later",
			runner->projection->name);
	}
	if (err == RT_OK && json_is_true(json_object_get(action->args, "all"))) {
		err = ac_projection_runner_drop_slots(runner, info);
	}
	ac_projection_runner_measure(runner);
	return err;
}

static rt_err abort_build(const struct ac_projection_action *action, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = action->runner;
	ac_projection_runner_reap(runner);
	struct ac_projection_runner *builder = runner->rebuild.builder;
	if (builder == NULL) {
		return rt_errinfo_set(info, RT_E_NOTFOUND, "the view is not being rebuilt");
	}
	ac_projection_runner_stop(builder);
	runner->rebuild.after_ns = UINT64_MAX; /* No more automatic rebuilds. */
	note_rebuild(runner, "");
	return RT_OK;
}

static rt_err control_swap_back(const struct ac_projection_action *action, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = action->runner;
	const struct ps_view_options options = ac_projection_runner_view_options(runner);
	ac_projection_runner_reap(runner);
	if (runner->rebuild.builder != NULL) {
		return rt_errinfo_set(info, RT_E_EXISTS, "the view is being rebuilt");
	}
	rt_err err = control_need_view(runner, info);
	if (err == RT_OK) {
		err = ac_projection_runner_exclude(runner, info);
	}
	if (err == RT_OK) {
		err = ps_view_swap_back(&options, info);
	}
	if (err == RT_OK) {
		runner->rebuild.swapped_back = true;
		ac_projection_runner_include(runner);
		ac_projection_runner_reopen(runner);
		runner->outdated = false;
		ac_projection_apply_clear_failures(&runner->apply);
		ac_projection_runner_set_state(runner, AC_PROJECTION_STARTING, "");
	} else if (err != RT_E_AGAIN) {
		ac_projection_runner_include(runner);
	}
	return err;
}

/* ---- the table of verbs ---- */
static const struct verb {
	const char *name;
	rt_err (*run)(const struct ac_projection_action *action, struct rt_errinfo *info);
	bool needs_view; /* true if the verb fails at once unless the view is open */
	bool answers;    /* true if `run` writes the response; otherwise the status is printed */
} verbs[] = {{"pause", control_pause, true, false}, {"resume", control_resume, false, false},
	{"skip", control_skip, true, false}, {"reset", control_reset, false, false},
	{"parked", ac_projection_verb_parked, true, true},
	{"redrive", ac_projection_verb_redrive, true, true},
	{"drop", ac_projection_verb_drop, true, true}, {"rebuild", control_rebuild, false, false},
	{"abort", abort_build, false, false}, {"swap-back", control_swap_back, false, false},
	{"take-over", control_take_over, true, false}, {"drop-old", control_drop_old, true, false}};

static const struct verb *find_verb(const char *name)
{
	for (size_t i = 0; i < sizeof(verbs) / sizeof(verbs[0]); i++) {
		if (strcmp(verbs[i].name, name) == 0) {
			return &verbs[i];
		}
	}
	return NULL;
}

static rt_err control_run_verb(
	struct ac_projection_runner *runner, void *arg, struct rt_errinfo *info)
{
	const struct ac_projection_action *action = arg;
	const struct verb *verb = find_verb(action->verb);
	RT_ASSERT(verb != NULL);
	RT_TRY(verb->needs_view ? control_need_view(runner, info) : RT_OK);
	return verb->run(action, info);
}

/* Retries while the view is being opened, or other instances have yet to give up their shards. */
static rt_err control_run_with_retry(struct ac_projection_action *action, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = action->runner;
	uint64_t until = rt_clock_now_ns() + EXCLUDE_MS * RT_NS_PER_MS;
	for (;;) {
		info->text[0] = '\0';
		rt_err err = ac_projection_runner_run_task(runner, control_run_verb, action, info);
		if (err != RT_E_AGAIN || rt_clock_now_ns() >= until) {
			return err;
		}
		uv_mutex_lock(&runner->lock);
		uv_cond_timedwait(&runner->changed, &runner->lock, AGAIN_MS * RT_NS_PER_MS);
		uv_mutex_unlock(&runner->lock);
	}
}

/* Validates the arguments that select parked events. The verb "drop" needs either one event or
 * "all":true. */
static rt_err check_selection(const struct ac_projection_action *action, struct rt_errinfo *info)
{
	const json_t *shard = json_object_get(action->args, "shard");
	if (shard == NULL && strcmp(action->verb, "drop") == 0 &&
		!json_is_true(json_object_get(action->args, "all"))) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"drop needs the shard, offset and index of one event, or \"all\":true");
	}
	if (shard != NULL && (!json_is_integer(shard) ||
				     !json_is_integer(json_object_get(action->args, "offset")))) {
		return rt_errinfo_set(info, RT_E_INVAL, "shard, offset and index must be integers");
	}
	return RT_OK;
}

rt_err ac_projection_action_run(struct ac_projection_action *action, struct rt_errinfo *info)
{
	if (strcmp(action->verb, "status") == 0) {
		ac_projection_print_status(action->runner, action->source, action->out);
		return RT_OK;
	}
	const struct verb *verb = find_verb(action->verb);
	if (verb == NULL) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"there is no projection command \"%.40s\"", action->verb);
	}
	RT_TRY(check_selection(action, info));
	rt_err err = verb->run == control_reset ? reset_prepare(action, info) : RT_OK;
	if (err == RT_OK) {
		err = control_run_with_retry(action, info);
	}
	free(action->offsets);
	if (err == RT_OK && !verb->answers) {
		ac_projection_print_status(action->runner, action->source, action->out);
	}
	return err;
}

/* redrive.c - lists, drops and retries the parked events (dead letters) of a projection. */
#include <inttypes.h>
#include <stdlib.h>

#include "actors/consumer/projection/control.h"
#include "actors/entity/page.h"
#include "runtime/base/array.h"

#define SHOWN     100u /* default number of parked events to list */
#define SHOWN_MAX 10000u

/* Copies of the parked events that the arguments of an operator's command select. */
struct parked_list {
	struct parked_item {
		uint32_t shard, index;
		uint64_t offset, seq;
		uint32_t attempts;
	} *items;
	size_t count, cap;
	/* the operator's arguments: "shard", "offset" and "index" select one parked event; without
	 * "shard", all are selected */
	const json_t *args;
};

static bool is_meant(const json_t *args, const struct ps_view_parked *parked)
{
	const json_t *shard = json_object_get(args, "shard");
	return shard == NULL ||
	       ((uint64_t)json_integer_value(shard) == parked->shard &&
		       (uint64_t)json_integer_value(json_object_get(args, "offset")) ==
			       parked->offset &&
		       (uint64_t)json_integer_value(json_object_get(args, "index")) ==
			       parked->index);
}

static bool add_item(void *arg, const struct ps_view_parked *parked)
{
	struct parked_list *list = arg;
	if (!is_meant(list->args, parked)) {
		return true;
	}
	RT_ARRAY_GROW(list->items, list->cap, list->count + 1);
	list->items[list->count++] = (struct parked_item){.shard = parked->shard,
		.index = parked->index,
		.offset = parked->offset,
		.seq = parked->seq,
		.attempts = parked->attempts};
	return true;
}

/* Commits the transaction, or rolls it back after an error. */
static rt_err redrive_finish(
	struct ac_projection_runner *runner, rt_err err, struct rt_errinfo *info)
{
	if (err == RT_OK) {
		return ps_view_commit(runner->view, info);
	}
	ps_view_rollback(runner->view);
	return err;
}

rt_err ac_projection_verb_drop(const struct ac_projection_action *action, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = action->runner;
	struct parked_list list = {.args = action->args};
	rt_err err = ps_view_parked_each(runner->view, add_item, &list, info);
	if (err == RT_OK) {
		err = ps_view_begin(runner->view, info);
	}
	if (err == RT_OK) {
		for (size_t i = 0; err == RT_OK && i < list.count; i++) {
			err = ps_view_unpark(runner->view, list.items[i].shard,
				list.items[i].offset, list.items[i].index);
		}
		err = redrive_finish(runner, err, info);
	}
	if (err == RT_OK) {
		runner->apply.parked -= list.count;
		pr_buffer_printf(action->out, "{\"dropped\":%zu}", list.count);
		ac_projection_runner_publish(runner);
	}
	free(list.items);
	return err;
}

/* Returns the page's event that matches the parked item, or NULL. */
static const struct ac_projection_event *find_event(
	const struct ac_projection_page *page, const struct parked_item *item)
{
	for (size_t i = 0; i < page->count; i++) {
		const struct ac_projection_event *event = &page->events[i];
		if (event->shard == item->shard && event->offset == item->offset &&
			event->seq == item->seq) {
			return event;
		}
	}
	return NULL;
}

/* Reads the event from the feed, because the parked row does not keep all of it. */
static rt_err redrive_fetch(struct ac_projection_runner *runner, const struct parked_item *item,
	struct ac_projection_page *page, struct rt_errinfo *info)
{
	const struct pr_shard_offset before = {item->shard, item->offset - 1};
	const struct ac_projection_feed_request ask = {.only = &before,
		.shard_count = runner->shard_count,
		.notices = true,
		.changes = true,
		.limit = 1};
	rt_err err = ac_projection_source_fetch(runner->feed.source, &ask, page, info);
	if (err == RT_OK && find_event(page, item) == NULL) {
		err = rt_errinfo_set(info, RT_E_NOTFOUND,
			"shard %u offset %" PRIu64 ": the log has no such event", item->shard,
			item->offset);
	}
	return err;
}

static rt_err park_again(struct ac_projection_runner *runner, const struct parked_item *item,
	const struct ac_projection_event *event, struct rt_errinfo *info)
{
	struct ps_view_parked parked =
		ac_projection_parked(event, item->attempts + 1, runner->apply.error);
	RT_TRY(ps_view_begin(runner->view, info));
	return redrive_finish(runner, ps_view_park(runner->view, &parked, info), info);
}

/* Retries one parked event. On RT_OK, *out_applied says whether it was applied or parked again. */
static rt_err redrive_one(struct ac_projection_runner *runner, const struct parked_item *item,
	struct ac_projection_page *page, bool *out_applied, struct rt_errinfo *info)
{
	RT_TRY(redrive_fetch(runner, item, page, info));
	RT_TRY(ps_view_begin(runner->view, info));
	const struct ac_projection_event *event = find_event(page, item);
	rt_err err = ac_projection_apply_one(&runner->apply, event);
	bool failed = err == RT_E_INVAL;
	if (err == RT_OK) {
		err = ps_view_unpark(runner->view, item->shard, item->offset, item->index);
	}
	err = redrive_finish(runner, err, info);
	/* A commit that the database rejects also counts as a failure of the event. */
	failed = failed || err == RT_E_INVAL;
	*out_applied = err == RT_OK;
	return failed ? park_again(runner, item, event, info) : err;
}

rt_err ac_projection_verb_redrive(
	const struct ac_projection_action *action, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = action->runner;
	struct ac_projection_page page = {0};
	struct parked_list list = {.args = action->args};
	size_t applied = 0;
	rt_err err = ps_view_parked_each(runner->view, add_item, &list, info);
	for (size_t i = 0; err == RT_OK && i < list.count; i++) {
		bool good = false;
		err = redrive_one(runner, &list.items[i], &page, &good, info);
		applied += good;
		/* An event that a sweep has removed counts as failed, and does not stop the
		 * rest. */
		err = err == RT_E_NOTFOUND && list.count > 1 ? RT_OK : err;
	}
	runner->apply.parked -= applied;
	ac_projection_runner_publish(runner);
	if (err == RT_OK) {
		pr_buffer_printf(action->out, "{\"applied\":%zu,\"failed\":%zu}", applied,
			list.count - applied);
	}
	ac_projection_page_done(&page);
	free(list.items);
	return err;
}

struct shown {
	struct ac_projection_runner *runner;
	struct pr_buffer *out;
	uint64_t left;
	bool first;
};

static bool redrive_show(void *arg, const struct ps_view_parked *parked)
{
	struct shown *shown = arg;
	struct pr_buffer *out = shown->out;
	struct ac_codec *codec = &shown->runner->apply.codec;
	const struct ps_event stored = {.manifest = rt_bytes_str(parked->manifest),
		.version = parked->version,
		.payload = rt_bytes_of(parked->payload, parked->payload_size)};
	pr_buffer_str(out, shown->first ? "{" : ",{");
	pr_json_uint(out, "shard", parked->shard);
	pr_json_uint(out, "offset", parked->offset);
	pr_json_uint(out, "index", parked->index);
	pr_json_text(out, "type", parked->type);
	pr_json_text(out, "id", parked->id);
	pr_json_uint(out, "seq", parked->seq);
	pr_json_text(out, "event", parked->manifest);
	pr_json_uint(out, "version", parked->version);
	pr_json_uint(out, "timeMs", parked->time_ms);
	pr_json_uint(out, "attempts", parked->attempts);
	pr_json_uint(out, "parkedMs", parked->parked_ms);
	pr_json_text(out, "error", parked->error);
	pr_json_key(out, "payload");
	codec->id = rt_bytes_str(parked->id);
	ac_page_event_json(codec, rt_bytes_str(parked->type), &stored, out);
	rt_arena_reset(&codec->arena);
	pr_buffer_str(out, "}");
	shown->first = false;
	return --shown->left > 0 && !out->failed;
}

rt_err ac_projection_verb_parked(const struct ac_projection_action *action, struct rt_errinfo *info)
{
	struct ac_projection_runner *runner = action->runner;
	json_int_t limit = json_integer_value(json_object_get(action->args, "limit"));
	struct shown shown = {.runner = runner,
		.out = action->out,
		.left = limit < 1 || limit > SHOWN_MAX ? SHOWN : (uint64_t)limit,
		.first = true};
	pr_buffer_printf(action->out, "{\"count\":%" PRIu64 ",\"parked\":[", runner->apply.parked);
	rt_err err = ps_view_parked_each(runner->view, redrive_show, &shown, info);
	pr_buffer_str(action->out, "]}");
	return err;
}

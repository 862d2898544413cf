/* history.c - sorts events by entity and sequence number, numbers them, and checks their order. */
#include "cmd/troupe/import/history.h"

#include <inttypes.h>
#include <stdlib.h>

#include "actors/call/sweep_calls.h"
#include "cmd/troupe/import/sorter.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define RUN_BYTES   (16u * 1024u * 1024u)
/* A sort key is the type and the id, each NUL-terminated, and then the sequence number and the line
 * number, both big-endian. */
#define KEY_NUMBERS 16u
#define KEY_BYTES   (PR_TYPE_MAX + PR_ID_MAX + 2 + KEY_NUMBERS)
#define CLOCKS_MS   60000u /* the clock skew that is tolerated within a source */

/* An event as it was added. `event` points into `bytes`, which holds the sort key and value. */
struct history_entry {
	struct pr_event event;
	uint8_t *bytes;
	size_t cap;
};

struct tr_history {
	enum tr_numbering numbering;
	bool is_by_time;
	/* How often the time rises and falls from one added event without `seq` to the next. */
	uint64_t rises, falls, added_ms;
	uint64_t first_seq, latest_ms, latest_line; /* of the current entity, as in the input */
	const struct tr_types *types;
	struct tr_diagnostics *report;
	struct tr_sorter *sorter;
	struct history_entry entries[2];
	struct history_entry *last; /* the entry that was returned last; NULL at the start */
	uint64_t seq;               /* the sequence number given to `last` */
	bool is_reported;           /* a problem was reported for the current entity */
};

static struct tr_sorter *history_new_sorter(void)
{
	/* The default is /var/tmp, because /tmp is often in memory. */
	const char *directory = rt_text_getenv("TMPDIR");
	return tr_sorter_new(directory[0] != '\0' ? directory : "/var/tmp", RUN_BYTES);
}

struct tr_history *tr_history_new(
	enum tr_numbering numbering, const struct tr_types *types, struct tr_diagnostics *report)
{
	struct tr_history *history = RT_MUST(malloc(sizeof(*history)));
	*history = (struct tr_history){.numbering = numbering,
		.types = types,
		.report = report,
		.sorter = history_new_sorter()};
	return history;
}

void tr_history_free(struct tr_history *history)
{
	tr_sorter_free(history->sorter);
	free(history->entries[0].bytes);
	free(history->entries[1].bytes);
	free(history);
}

static struct rt_bytes history_pack(struct history_entry *scratch, const struct pr_event *event)
{
	const size_t size = pr_event_body_size(event);
	RT_ARRAY_GROW(scratch->bytes, scratch->cap, size + PR_EVENT_HEAD);
	return rt_bytes_of(pr_event_put(scratch->bytes, event, size) - size, size);
}

rt_err tr_history_add(
	struct tr_history *history, const struct pr_event *event, struct rt_errinfo *info)
{
	if (event->seq == TR_HISTORY_NO_SEQ) {
		history->rises += history->added_ms != 0 && event->time_ms > history->added_ms;
		history->falls += event->time_ms < history->added_ms;
		history->added_ms = event->time_ms;
	}
	uint8_t key[KEY_BYTES], *at = rt_bytes_put(key, event->type);
	*at++ = '\0';
	at = rt_bytes_put(at, event->id);
	*at++ = '\0';
	at = rt_put_le(rt_put_le(at, __builtin_bswap64(event->seq), 8),
		__builtin_bswap64(event->offset), 8);
	struct pr_event rest = *event;
	rest.type = rest.id = (struct rt_bytes){0};
	rest.seq = rest.offset = 0;
	return tr_sorter_add(history->sorter, rt_bytes_of(key, (size_t)(at - key)),
		history_pack(&history->entries[0], &rest), info);
}

rt_err tr_history_rewind(struct tr_history *history, struct rt_errinfo *info)
{
	history->last = NULL;
	return tr_sorter_rewind(history->sorter, info);
}

static rt_err history_unpack(struct rt_bytes value, struct pr_event *out, struct rt_errinfo *info)
{
	return pr_event_read(value, out)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_CORRUPT, "the temporary file is damaged");
}

static rt_err history_read_entry(
	struct tr_history *history, struct history_entry *out, struct rt_errinfo *info)
{
	struct rt_bytes key, value;
	RT_TRY(tr_sorter_next(history->sorter, &key, &value, info));
	RT_ARRAY_GROW(out->bytes, out->cap, key.size + value.size);
	rt_bytes_put(rt_bytes_put(out->bytes, key), value);
	RT_TRY(history_unpack(rt_bytes_of(out->bytes + key.size, value.size), &out->event, info));
	const uint8_t *numbers = out->bytes + key.size - KEY_NUMBERS;
	out->event.type = rt_bytes_str((const char *)out->bytes);
	out->event.id = rt_bytes_str((const char *)out->bytes + out->event.type.size + 1);
	out->event.seq = __builtin_bswap64(rt_get_le(numbers, 8));
	out->event.offset = __builtin_bswap64(rt_get_le(numbers + 8, 8));
	return RT_OK;
}

static bool history_is_newest_first(const struct tr_history *history)
{
	return history->rises == 0 && history->falls > 1;
}

/* Prints a notice if `event` may follow `before`, but probably should not. */
static void history_notice_doubt(const struct tr_history *history, const struct pr_event *before,
	const struct pr_event *event)
{
	const bool has_seq = event->seq != TR_HISTORY_NO_SEQ;
	if (has_seq && history->first_seq <= 1 && event->seq > before->seq + 1 &&
		tr_diagnostics_is_first(history->report, TR_NOTICE_GAP)) {
		tr_diagnostics_notice(history->report, event->offset,
			"%.*s/%.*s: seq goes from %" PRIu64 " to %" PRIu64
			". If the source counts each entity's events, one is missing; --seq-from "
			"checks that" TR_NAMED_ONCE,
			RT_BYTES_ARG(event->type), RT_BYTES_ARG(event->id), before->seq,
			event->seq);
	} else if ((event->time_ms + (has_seq ? CLOCKS_MS : 0) < before->time_ms ||
			   (!has_seq && history_is_newest_first(history))) &&
		   tr_diagnostics_is_first(history->report, TR_NOTICE_ORDER)) {
		tr_diagnostics_notice(history->report, event->offset,
			"%.*s/%.*s: this event is stored after that of line %" PRIu64
			", although the times run backwards" TR_NAMED_ONCE,
			RT_BYTES_ARG(event->type), RT_BYTES_ARG(event->id), before->offset);
	}
}

/* Returns true, and sets `why`, if `event` cannot follow `before`, its entity's previous event. */
static bool history_is_misplaced(const struct tr_history *history, const struct pr_event *before,
	const struct pr_event *event, struct rt_errinfo *why)
{
	const bool has_seq = event->seq != TR_HISTORY_NO_SEQ;
	const char *column = NULL;
	rt_err err = RT_OK;
	if (!has_seq && before->seq != TR_HISTORY_NO_SEQ) {
		err = rt_errinfo_set(why, RT_E_INVAL,
			"has no seq here, but has one in line %" PRIu64, before->offset);
	} else if (has_seq && event->seq == before->seq) {
		column = tr_types_compare(history->types, event, before);
		err = column == NULL ? RT_OK
				     : rt_errinfo_set(why, RT_E_INVAL,
					       "has an event %" PRIu64 " in line %" PRIu64
					       " too, which differs in %s",
					       event->seq, before->offset, column);
	} else if (ac_event_is_deleted(before->manifest)) {
		err = rt_errinfo_set(why, RT_E_INVAL,
			"was deleted before this event, in line %" PRIu64, before->offset);
	} else if (has_seq && history->numbering != TR_RENUMBERED &&
		   event->seq != before->seq + 1) {
		err = rt_errinfo_set(why, RT_E_INVAL,
			"lacks event %" PRIu64 ": seq goes from %" PRIu64 " in line %" PRIu64
			" to %" PRIu64
			"; use --renumber if the source does not count each entity's events",
			before->seq + 1, before->seq, before->offset, event->seq);
	} else if (!has_seq && event->time_ms < before->time_ms &&
		   (event->time_ms + CLOCKS_MS < history->latest_ms ||
			   history_is_newest_first(history))) {
		err = rt_errinfo_set(why, RT_E_INVAL,
			"has a later event in line %" PRIu64
			"; without seq, the lines must be in the order of the events, the oldest "
			"first",
			before->offset);
	} else {
		history_notice_doubt(history, before, event);
	}
	return err != RT_OK;
}

static bool history_is_same_command(const struct pr_event *one, const struct pr_event *other)
{
	return one->time_ms == other->time_ms &&
	       rt_bytes_equal(one->command_id, other->command_id) &&
	       rt_bytes_equal(one->by, other->by) &&
	       rt_bytes_equal(one->metadata, other->metadata) &&
	       rt_bytes_equal(one->traceparent, other->traceparent);
}

rt_err tr_history_next(struct tr_history *history, struct pr_event *out, struct rt_errinfo *info)
{
	struct history_entry *entry = &history->entries[history->last == &history->entries[0]];
	const struct pr_event *event = &entry->event, *before;
	struct rt_errinfo why;
	if (history->is_by_time) {
		struct rt_bytes key, value;
		RT_TRY(tr_sorter_next(history->sorter, &key, &value, info));
		return history_unpack(value, out, info);
	}
	do {
		RT_TRY(history_read_entry(history, entry, info));
		before = history->last != NULL ? &history->last->event : NULL;
		if (before == NULL || !rt_bytes_equal(before->id, event->id) ||
			!rt_bytes_equal(before->type, event->type)) {
			before = NULL;
			history->seq = history->latest_ms = 0;
			history->first_seq = event->seq;
			history->is_reported = false;
		} else if (!history->is_reported &&
			   history_is_misplaced(history, before, event, &why)) {
			history->is_reported = true;
			tr_diagnostics_problem(history->report, event->offset, "%.*s/%.*s %s",
				RT_BYTES_ARG(event->type), RT_BYTES_ARG(event->id), why.text);
		}
	} while (before != NULL && event->seq == before->seq && event->seq != TR_HISTORY_NO_SEQ);
	history->last = entry;
	history->seq = history->numbering == TR_RENUMBERED || event->seq == TR_HISTORY_NO_SEQ
			       ? history->seq + 1
			       : event->seq + (history->numbering == TR_FROM_0);
	if (event->time_ms > history->latest_ms ||
		(event->time_ms == history->latest_ms && event->offset > history->latest_line)) {
		history->latest_ms = event->time_ms;
		history->latest_line = event->offset;
	}
	*out = *event;
	out->seq = history->seq;
	out->index = before != NULL && history_is_same_command(before, event);
	out->by = out->index == 0 ? event->by : (struct rt_bytes){0};
	out->command_id = (struct rt_bytes){0};
	return RT_OK;
}

rt_err tr_history_order_by_time(struct tr_history *history, struct rt_errinfo *info)
{
	struct tr_sorter *sorter = history_new_sorter();
	struct history_entry scratch = {0};
	struct pr_event event;
	uint64_t key[3] = {0};
	rt_err err = tr_history_rewind(history, info);
	for (uint64_t count = 0;
		err == RT_OK && (err = tr_history_next(history, &event, info)) == RT_OK; count++) {
		/* The events of one command stay together, if the input says which these are. */
		if (event.index == 0 || history->last == NULL ||
			history->last->event.command_id.size == 0) {
			key[0] = __builtin_bswap64(history->latest_ms);
			key[1] = __builtin_bswap64(history->latest_line);
		}
		key[2] = __builtin_bswap64(count);
		err = tr_sorter_add(sorter, rt_bytes_of(key, sizeof(key)),
			history_pack(&scratch, &event), info);
	}
	free(scratch.bytes);
	tr_sorter_free(history->sorter);
	history->sorter = sorter;
	history->is_by_time = true;
	return err == RT_E_NOTFOUND ? RT_OK : err;
}

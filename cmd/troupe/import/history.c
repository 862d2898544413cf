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
	bool renumber;
	const struct tr_types *types;
	struct tr_diagnostics *report;
	struct tr_sorter *sorter;
	struct history_entry entries[2];
	struct history_entry *last; /* the entry that was returned last; NULL at the start */
	uint64_t seq;               /* the sequence number given to `last` */
	bool is_reported;           /* a problem was reported for the current entity */
};

struct tr_history *tr_history_new(
	bool renumber, const struct tr_types *types, struct tr_diagnostics *report)
{
	struct tr_history *history = RT_MUST(malloc(sizeof(*history)));
	/* The default is /var/tmp, because /tmp is often in memory. */
	const char *directory = rt_text_getenv("TMPDIR");
	*history = (struct tr_history){.renumber = renumber,
		.types = types,
		.report = report,
		.sorter = tr_sorter_new(directory[0] != '\0' ? directory : "/var/tmp", RUN_BYTES)};
	return history;
}

void tr_history_free(struct tr_history *history)
{
	tr_sorter_free(history->sorter);
	free(history->entries[0].bytes);
	free(history->entries[1].bytes);
	free(history);
}

rt_err tr_history_add(
	struct tr_history *history, const struct pr_event *event, struct rt_errinfo *info)
{
	struct history_entry *scratch = &history->entries[0];
	uint8_t key[KEY_BYTES], *at = rt_bytes_put(key, event->type);
	*at++ = '\0';
	at = rt_bytes_put(at, event->id);
	*at++ = '\0';
	at = rt_put_le(rt_put_le(at, __builtin_bswap64(event->seq), 8),
		__builtin_bswap64(event->offset), 8);
	struct pr_event rest = *event;
	rest.type = rest.id = (struct rt_bytes){0};
	rest.seq = rest.offset = 0;
	const size_t size = pr_event_body_size(&rest);
	RT_ARRAY_GROW(scratch->bytes, scratch->cap, size + PR_EVENT_HEAD);
	const uint8_t *end = pr_event_put(scratch->bytes, &rest, size);
	return tr_sorter_add(history->sorter, rt_bytes_of(key, (size_t)(at - key)),
		rt_bytes_of(end - size, size), info);
}

rt_err tr_history_rewind(struct tr_history *history, struct rt_errinfo *info)
{
	history->last = NULL;
	return tr_sorter_rewind(history->sorter, info);
}

static rt_err history_read_entry(
	struct tr_history *history, struct history_entry *out, struct rt_errinfo *info)
{
	struct rt_bytes key, value;
	RT_TRY(tr_sorter_next(history->sorter, &key, &value, info));
	RT_ARRAY_GROW(out->bytes, out->cap, key.size + value.size);
	rt_bytes_put(rt_bytes_put(out->bytes, key), value);
	if (!pr_event_read(rt_bytes_of(out->bytes + key.size, value.size), &out->event)) {
		return rt_errinfo_set(info, RT_E_CORRUPT, "the temporary file is damaged");
	}
	const uint8_t *numbers = out->bytes + key.size - KEY_NUMBERS;
	out->event.type = rt_bytes_str((const char *)out->bytes);
	out->event.id = rt_bytes_str((const char *)out->bytes + out->event.type.size + 1);
	out->event.seq = __builtin_bswap64(rt_get_le(numbers, 8));
	out->event.offset = __builtin_bswap64(rt_get_le(numbers + 8, 8));
	return RT_OK;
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
	} else if (has_seq && !history->renumber && event->seq != before->seq + 1) {
		err = rt_errinfo_set(why, RT_E_INVAL,
			"lacks event %" PRIu64 ": seq goes from %" PRIu64 " in line %" PRIu64
			" to %" PRIu64
			"; use --renumber if the source does not count each entity's events",
			before->seq + 1, before->seq, before->offset, event->seq);
	} else if (!has_seq && event->time_ms + CLOCKS_MS < before->time_ms) {
		err = rt_errinfo_set(why, RT_E_INVAL,
			"has a later event in line %" PRIu64
			"; without seq, the lines must be in the order of the events",
			before->offset);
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
	do {
		RT_TRY(history_read_entry(history, entry, info));
		before = history->last != NULL ? &history->last->event : NULL;
		if (before == NULL || !rt_bytes_equal(before->id, event->id) ||
			!rt_bytes_equal(before->type, event->type)) {
			before = NULL;
			history->seq = 0;
			history->is_reported = false;
		} else if (!history->is_reported &&
			   history_is_misplaced(history, before, event, &why)) {
			history->is_reported = true;
			tr_diagnostics_problem(history->report, event->offset, "%.*s/%.*s %s",
				RT_BYTES_ARG(event->type), RT_BYTES_ARG(event->id), why.text);
		}
	} while (before != NULL && event->seq == before->seq && event->seq != TR_HISTORY_NO_SEQ);
	history->last = entry;
	history->seq = history->renumber || event->seq == TR_HISTORY_NO_SEQ ? history->seq + 1
									    : event->seq;
	*out = *event;
	out->seq = history->seq;
	out->index = before != NULL && history_is_same_command(before, event);
	out->by = out->index == 0 ? event->by : (struct rt_bytes){0};
	out->command_id = (struct rt_bytes){0};
	return RT_OK;
}

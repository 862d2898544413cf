/* sweep_range.c - packs and unpacks a sweep's records, and rewrites the records that it changes. */
#include "persistence/sweep/sweep_range.h"

#include <inttypes.h>

#include "persistence/record_fields.h"
#include "persistence/sweep/sweep.pb-c.h"
#include "persistence/timer.h"
#include "proto/pack.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"

#define STRIPPED_REFUSAL "the reason was erased"

static void numbers_add(struct ps_numbers *numbers, uint64_t value)
{
	RT_ARRAY_GROW(numbers->at, numbers->cap, numbers->count + 1);
	numbers->at[numbers->count++] = value;
}

/* Returns how many of the ascending numbers are less than `value`. */
static size_t numbers_below(const struct ps_numbers *numbers, uint64_t value)
{
	size_t low = 0;
	for (size_t high = numbers->count; low < high;) {
		const size_t middle = low + (high - low) / 2;
		if (numbers->at[middle] < value) {
			low = middle + 1;
		} else {
			high = middle;
		}
	}
	return low;
}

static bool numbers_have(const struct ps_numbers *numbers, uint64_t value)
{
	const size_t at = numbers_below(numbers, value);
	return at < numbers->count && numbers->at[at] == value;
}

/* ---- building ---- */

void ps_sweep_range_done(struct ps_sweep_range *range)
{
	free(range->removed.at);
	free(range->pending.at);
	free(range->stripped.at);
	*range = (struct ps_sweep_range){0};
}

void ps_sweep_range_remove(struct ps_sweep_range *range, uint64_t from, uint64_t upto)
{
	struct ps_numbers *removed = &range->removed;
	if (removed->count > 0 && removed->at[removed->count - 1] == from) {
		removed->count--;
	} else {
		numbers_add(removed, from);
	}
	numbers_add(removed, upto + 1);
}

void ps_sweep_range_keep_timer(struct ps_sweep_range *range, uint64_t ticket)
{
	numbers_add(&range->pending, ticket);
}

void ps_sweep_range_strip(struct ps_sweep_range *range, uint64_t offset)
{
	numbers_add(&range->stripped, offset);
}

/* Delta-encodes the numbers into a malloc'd array. The first delta is relative to `base`. */
static uint64_t *numbers_distances(const struct ps_numbers *numbers, uint64_t base)
{
	uint64_t *distances = RT_MUST(calloc(numbers->count + 1, sizeof(*distances)));
	for (size_t i = 0; i < numbers->count; i++) {
		distances[i] = numbers->at[i] - (i == 0 ? base : numbers->at[i - 1]);
	}
	return distances;
}

struct rt_bytes ps_sweep_range_pack(const struct ps_sweep_range *range)
{
	Troupe__SweepRange message = TROUPE__SWEEP_RANGE__INIT;
	message.from = range->from;
	message.upto = range->upto;
	message.runs = numbers_distances(&range->removed, range->from);
	message.n_runs = range->removed.count;
	message.pending = numbers_distances(&range->pending, 0);
	message.n_pending = range->pending.count;
	message.stripped = numbers_distances(&range->stripped, 0);
	message.n_stripped = range->stripped.count;
	const struct rt_bytes packed = pr_pack(&message.base);
	free(message.stripped);
	free(message.runs);
	free(message.pending);
	return packed;
}

struct rt_bytes ps_sweep_end_pack(uint64_t first)
{
	Troupe__SweepEnd message = TROUPE__SWEEP_END__INIT;
	message.first = first;
	return pr_pack(&message.base);
}

/* ---- reading ---- */

/* Decodes delta-encoded numbers, starting from `base`. Returns false if a number exceeds `most`. */
static bool numbers_sum_up(struct ps_numbers *out, const uint64_t *distances, size_t count,
	uint64_t base, uint64_t most)
{
	for (size_t i = 0; i < count; i++) {
		if (distances[i] > most - base) {
			return false;
		}
		base += distances[i];
		numbers_add(out, base);
	}
	return true;
}

static bool sweep_range_unpack(struct rt_bytes packed, struct ps_sweep_record *out)
{
	struct ps_sweep_range *range = &out->range;
	Troupe__SweepRange *message =
		pr_validate_unpack_large(&troupe__sweep_range__descriptor, NULL, packed);
	const bool good = message != NULL && message->from > 0 && message->from <= message->upto &&
			  message->upto < out->offset && message->n_runs % 2 == 0 &&
			  numbers_sum_up(&range->removed, message->runs, message->n_runs,
				  message->from, message->upto + 1) &&
			  numbers_sum_up(&range->pending, message->pending, message->n_pending, 0,
				  ps_ticket(message->upto + 1, 0)) &&
			  numbers_sum_up(&range->stripped, message->stripped, message->n_stripped,
				  0, message->upto);
	if (good) {
		range->from = message->from;
		range->upto = message->upto;
	} else {
		ps_sweep_range_done(range);
	}
	troupe__sweep_range__free_unpacked(message, NULL);
	return good;
}

static bool sweep_end_unpack(struct rt_bytes packed, struct ps_sweep_record *out)
{
	Troupe__SweepEnd *message =
		pr_validate_unpack(&troupe__sweep_end__descriptor, NULL, packed);
	out->first = message != NULL ? message->first : 0;
	troupe__sweep_end__free_unpacked(message, NULL);
	return out->first > 0 && out->first <= out->offset;
}

bool ps_sweep_record_unpack(struct rt_bytes bytes, struct ps_sweep_record *out)
{
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK) {
		return false;
	}
	out->kind = record.kind;
	return (record.kind != PS_KIND_SWEEP_RANGE || sweep_range_unpack(record.answer, out)) &&
	       (record.kind != PS_KIND_SWEEP_END || sweep_end_unpack(record.answer, out));
}

rt_err ps_sweep_record_read(struct ps_store *store, uint32_t shard, struct ps_sweep_record *out,
	struct rt_errinfo *info)
{
	struct rt_bytes bytes;
	*out = (struct ps_sweep_record){.offset = out->offset};
	RT_TRY(ps_store_get(store, shard, out->offset, &bytes, info));
	const bool good = ps_sweep_record_unpack(bytes, out);
	rt_bytes_free(bytes);
	return good ? RT_OK
		    : rt_errinfo_set(info, RT_E_CORRUPT,
			      "shard %u offset %" PRIu64 ": the record of a sweep is malformed",
			      shard, out->offset);
}

/* ---- a sweep's effect on a record ---- */

bool ps_sweep_range_has_timer(const struct ps_sweep_range *range, uint64_t ticket)
{
	return numbers_have(&range->pending, ticket);
}

static bool sweep_range_strips(
	const struct ps_sweep_range *range, uint64_t offset, const struct ps_record *record)
{
	return record->stripped == PS_STRIPPED_NOT && record->command_id.size > 0 &&
	       numbers_have(&range->stripped, offset);
}

/* Returns true if the record has events or a command id, which PS_SWEEP_REDUCES would remove when
 * it keeps only the timers. The record of a command always has a command id, even if it has no
 * events. */
static bool sweep_record_is_reducible(const struct ps_record *record)
{
	return record->event_count > 0 || record->command_id.size > 0;
}

enum ps_sweep_effect ps_sweep_range_effect(
	const struct ps_sweep_range *range, uint64_t offset, const struct ps_record *record)
{
	if (record->kind == PS_KIND_NOOP || record->kind == PS_KIND_MEMBERS) {
		return PS_SWEEP_KEEPS;
	}
	struct rt_bytes rest = record->timers, packed;
	struct ps_timer timer;
	bool has_pending = false, has_ended = false;
	for (uint32_t i = 0; ps_timers_next(&rest, &packed, &timer); i++) {
		const bool pending = ps_sweep_range_has_timer(range, ps_ticket(offset, i));
		has_pending = has_pending || pending;
		has_ended = has_ended || (timer.due_ms != 0 && !pending);
	}
	const bool removed = numbers_below(&range->removed, offset + 1) % 2 == 1;
	if (removed && !has_pending) {
		return PS_SWEEP_REMOVES;
	}
	if (removed && sweep_record_is_reducible(record)) {
		return PS_SWEEP_REDUCES;
	}
	return has_ended || sweep_range_strips(range, offset, record) ? PS_SWEEP_CLEARS
								      : PS_SWEEP_KEEPS;
}

void ps_sweep_edit_judge(struct ps_sweep_edit *edit)
{
	edit->effect = edit->range != NULL
			       ? ps_sweep_range_effect(edit->range, edit->offset, &edit->record)
			       : PS_SWEEP_KEEPS;
	edit->strips = edit->effect == PS_SWEEP_CLEARS &&
		       sweep_range_strips(edit->range, edit->offset, &edit->record);
	if (edit->effect == PS_SWEEP_KEEPS && edit->patched) {
		edit->effect = PS_SWEEP_CLEARS;
		edit->range = NULL;
	}
}

/* Writes the record's timers, and replaces each timer that has ended by an entry that cancels it.
 * The list must keep its positions, because a pending timer is identified by its record's offset
 * and its index (its ticket). */
static void sweep_put_timers(const struct ps_sweep_edit *edit, struct pr_buffer *out)
{
	struct pr_buffer timers = {.limit = SIZE_MAX};
	struct rt_bytes rest = edit->record.timers, packed;
	struct ps_timer timer;
	const uint8_t *item = rest.data;
	for (uint32_t i = 0; ps_timers_next(&rest, &packed, &timer); i++, item = rest.data) {
		if (ps_sweep_range_has_timer(edit->range, ps_ticket(edit->offset, i))) {
			pr_buffer_add(&timers, (const char *)item, (size_t)(rest.data - item));
		} else {
			uint8_t clear[PS_PID_MAX + PS_TIMER_NAME_MAX + 16];
			const uint8_t *end = ps_timer_put(
				clear, &(struct ps_timer){.name = timer.name, .pid = timer.pid});
			pr_buffer_add(&timers, (const char *)clear, (size_t)(end - clear));
		}
	}
	RT_ASSERT(!timers.failed);
	pr_buffer_bytes(out, PS_FIELD_TIMERS, rt_bytes_of(timers.data, timers.size));
	pr_buffer_clear(&timers);
}

/* Writes the fields before the timers. A record that loses its reply or its events also loses the
 * command's hashes, because they could be used to confirm a guess of the erased payload. */
static void sweep_put_head(const struct ps_sweep_edit *edit, struct pr_buffer *out)
{
	const bool whole = edit->effect == PS_SWEEP_CLEARS;
	if (whole && !edit->strips) {
		ps_record_copy_fields(edit->bytes, 1, PS_FIELD_TIMERS - 1, out);
		return;
	}
	ps_record_copy_fields(edit->bytes, 1, whole ? PS_FIELD_EVENT : PS_FIELD_FIRST_SEQ, out);
	ps_record_copy_fields(edit->bytes, PS_FIELD_DEPENDS, PS_FIELD_DEPENDS, out);
	if (whole && edit->record.refusal.size > 0) {
		pr_buffer_bytes(out, PS_FIELD_REFUSAL, rt_bytes_str(STRIPPED_REFUSAL));
	}
	if (whole) {
		ps_record_copy_fields(edit->bytes, PS_FIELD_BY, PS_FIELD_TIMERS - 1, out);
	}
}

void ps_sweep_rewrite(const struct ps_sweep_edit *edit, uint64_t sweep, struct pr_buffer *out)
{
	const bool whole = edit->effect == PS_SWEEP_CLEARS;
	struct pr_buffer last = {0};
	out->size = 0;
	sweep_put_head(edit, out);
	if (edit->range != NULL) {
		sweep_put_timers(edit, out);
	} else {
		pr_buffer_bytes(out, PS_FIELD_TIMERS, edit->record.timers);
	}
	if (whole) {
		ps_record_copy_fields(edit->bytes,
			edit->strips ? PS_FIELD_METADATA : PS_FIELD_TIMERS + 1,
			PS_FIELD_NEEDS_SWEEP - 1, out);
		ps_record_copy_fields(edit->bytes, PS_FIELD_PATCHES, PS_FIELD_PATCHES, &last);
		ps_record_put_number(&last, PS_FIELD_STRIPPED,
			!edit->strips                  ? edit->record.stripped
			: edit->record.answer.size > 0 ? PS_STRIPPED_REPLY
						       : PS_STRIPPED);
		ps_record_copy_fields(edit->bytes, PS_FIELD_STRIPPED + 1, UINT32_MAX, &last);
	}
	/* The field needs_sweep nearly always fits within PS_RECORD_MAX: the rewrite has removed a
	 * timer or a hash, or it applies a patch, which leaves space for this field. */
	if (out->size + pr_wide_number_size(sweep) + last.size <= PS_RECORD_MAX) {
		ps_record_put_number(out, PS_FIELD_NEEDS_SWEEP, sweep);
	}
	pr_buffer_add(out, last.data, last.size);
	RT_ASSERT(!out->failed && !last.failed);
	pr_buffer_clear(&last);
}

uint64_t ps_sweep_hash(struct rt_bytes bytes)
{
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK || record.needs_sweep == 0 ||
		record.kind == PS_KIND_SWEEP_END) {
		return rt_hash(bytes.data, bytes.size);
	}
	if (record.kind == PS_KIND_REMOVED) {
		return 0;
	}
	struct pr_buffer rest = {.limit = SIZE_MAX};
	ps_record_copy_fields(bytes, 1, PS_FIELD_NEEDS_SWEEP - 1, &rest);
	ps_record_copy_fields(bytes, PS_FIELD_NEEDS_SWEEP + 1, UINT32_MAX, &rest);
	RT_ASSERT(!rest.failed);
	const uint64_t hash = rt_hash(rest.data, rest.size);
	pr_buffer_clear(&rest);
	return hash;
}

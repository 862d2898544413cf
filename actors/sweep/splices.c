/* splices.c - sorts replacements, and corrects the lengths of the protobuf fields around them. */
#include "actors/sweep/splices.h"

#include <ctype.h>

#include "actors/module/codec.h"
#include "persistence/sweep/sweep.pb-c.h"
#include "proto/field.h"
#include "proto/metadata.h"
#include "proto/pack.h"
#include "runtime/base/array.h"

#define PAYLOAD_DEPTH 2u /* nesting depth of a payload: in an event, in the record's events */

void ac_splices_done(struct ac_splices *splices)
{
	free(splices->list);
	pr_buffer_clear(&splices->inserted);
	*splices = (struct ac_splices){0};
}

void ac_splices_add(struct ac_splices *splices, struct rt_bytes old, struct rt_bytes insert)
{
	RT_ARRAY_GROW(splices->list, splices->cap, splices->count + 1);
	splices->list[splices->count++] =
		(struct ac_splice){old, splices->inserted.size, insert.size};
	splices->inserted.limit = SIZE_MAX;
	pr_buffer_add(&splices->inserted, (const char *)insert.data, insert.size);
	RT_ASSERT(!splices->inserted.failed);
}

static bool splices_is_letter(uint8_t c)
{
	return c >= 0x80 || isalnum(c);
}

bool ac_text_has_word(struct rt_bytes text, struct rt_bytes word)
{
	for (size_t at = 0, end = word.size; word.size > 0 && end <= text.size; at++, end++) {
		if (memcmp(text.data + at, word.data, word.size) == 0 &&
			(at == 0 || !splices_is_letter(text.data[at - 1])) &&
			(end == text.size || !splices_is_letter(text.data[end]))) {
			return true;
		}
	}
	return false;
}

void ac_splices_drop_tags(
	struct ac_splices *splices, const struct ps_event *event, struct rt_bytes word)
{
	struct rt_bytes rest = event->tags, tag;
	for (const uint8_t *at = rest.data; ps_record_next_tag(&rest, &tag); at = rest.data) {
		if (ac_text_has_word(tag, word)) {
			ac_splices_add(splices, rt_bytes_of(at, (size_t)(rest.data - at)),
				(struct rt_bytes){0});
		}
	}
}

/* ---- packing ---- */

/* Sorts by position. An outer replacement precedes those inside it; equal ones keep their order. */
static int splices_compare(const void *one, const void *other)
{
	const struct ac_splice *a = one, *b = other;
	return a->old.data != b->old.data   ? (a->old.data < b->old.data ? -1 : 1)
	       : a->old.size != b->old.size ? (a->old.size > b->old.size ? -1 : 1)
					    : (a->at > b->at) - (a->at < b->at);
}

static void splices_sort(struct ac_splices *splices)
{
	size_t kept = 0;
	qsort(splices->list, splices->count, sizeof(*splices->list), splices_compare);
	for (size_t i = 0; i < splices->count; i++) {
		const struct rt_bytes *last = kept > 0 ? &splices->list[kept - 1].old : NULL;
		if (last == NULL || splices->list[i].old.data >= last->data + last->size) {
			splices->list[kept++] = splices->list[i];
		}
	}
	splices->count = kept;
}

struct splices_walk {
	struct ac_splices *splices;
	/* The replacements not visited yet are splices->list[next] up to, but excluding, [end].
	 * Those that the walk adds, to correct the length prefixes of fields, come after them. */
	size_t next, end;
};

static bool splices_begin_before(const struct splices_walk *walk, const uint8_t *end)
{
	return walk->next < walk->end && walk->splices->list[walk->next].old.data < end;
}

static ptrdiff_t splices_take(struct splices_walk *walk)
{
	const struct ac_splice *splice = &walk->splices->list[walk->next++];
	return (ptrdiff_t)splice->size - (ptrdiff_t)splice->old.size;
}

/* Corrects the length of each field that contains a replacement. Returns the message's growth in
 * bytes. */
static ptrdiff_t splices_fix_lengths(
	struct splices_walk *walk, struct rt_bytes message, uint32_t depth)
{
	const uint8_t *end = message.data + message.size;
	const bool is_json = depth == PAYLOAD_DEPTH && ac_codec_is_json(message);
	ptrdiff_t growth = 0;
	struct pr_field field;
	while (is_json && splices_begin_before(walk, end)) {
		growth += splices_take(walk);
	}
	for (const uint8_t *at = message.data;
		splices_begin_before(walk, end) && pr_field_next(&message, &field) == 1;
		at = message.data) {
		if (walk->splices->list[walk->next].old.data == at) {
			growth += splices_take(walk);
		} else if (splices_begin_before(walk, message.data)) {
			uint64_t tag;
			uint8_t length[10];
			const ptrdiff_t inner = splices_fix_lengths(walk, field.bytes, depth + 1);
			const uint8_t *old = pr_varint_get(at, end, &tag);
			const uint8_t *put = pr_varint_put(
				length, (uint64_t)((ptrdiff_t)field.bytes.size + inner));
			ac_splices_add(walk->splices,
				rt_bytes_of(old, (size_t)(field.bytes.data - old)),
				rt_bytes_of(length, (size_t)(put - length)));
			growth += inner + (put - length) - (field.bytes.data - old);
		}
	}
	return growth;
}

/* NOLINTNEXTLINE(readability-function-size): the fields of a RecordPatch */
struct rt_bytes ac_splices_pack(struct ac_splices *splices, uint64_t offset,
	const struct ps_record *record, bool drops_metadata, ptrdiff_t *out_growth)
{
	Troupe__RecordPatch patch = TROUPE__RECORD_PATCH__INIT;
	splices_sort(splices);
	*out_growth = splices_fix_lengths(
		&(struct splices_walk){splices, 0, splices->count}, record->events, 0);
	splices_sort(splices);
	Troupe__Splice *items = RT_MUST(calloc(splices->count + 1, sizeof(*items)));
	patch.splices = RT_MUST(calloc(splices->count + 1, sizeof(void *)));
	const uint8_t *at = record->events.data;
	ptrdiff_t metadata_growth = 0;
	for (size_t i = 0; i < splices->count; i++) {
		const struct ac_splice *splice = &splices->list[i];
		const bool is_metadata =
			splice->old.data >= record->events.data + record->events.size;
		at = is_metadata && patch.n_metadata == 0 ? record->metadata.data : at;
		troupe__splice__init(&items[i]);
		items[i].keep = (uint32_t)(splice->old.data - at);
		items[i].drop = (uint32_t)splice->old.size;
		items[i].insert.len = splice->size;
		items[i].insert.data =
			splice->size > 0 ? (uint8_t *)splices->inserted.data + splice->at : NULL;
		patch.splices[i] = &items[i];
		*(is_metadata ? &patch.n_metadata : &patch.n_splices) += 1;
		metadata_growth +=
			is_metadata ? (ptrdiff_t)splice->size - (ptrdiff_t)splice->old.size : 0;
		at = splice->old.data + splice->old.size;
	}
	patch.metadata = patch.splices + patch.n_splices;
	patch.offset = offset;
	patch.patches = record->patches;
	patch.drops_metadata =
		drops_metadata ||
		(ptrdiff_t)record->metadata.size + metadata_growth > (ptrdiff_t)PR_METADATA_MAX;
	*out_growth += metadata_growth;
	const struct rt_bytes packed = pr_pack(&patch.base);
	free(patch.splices);
	free(items);
	splices->count = splices->inserted.size = 0;
	return packed;
}

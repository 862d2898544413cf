/* patch.c - keeps patches sorted by the offsets of the records that they change, and applies their
 * splices (replacements of byte ranges). */
#include "persistence/sweep/patch.h"

#include <inttypes.h>

#include "persistence/record_fields.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"

#define PATCH_NOTICE 3u /* the field number of Patch.notice */

void ps_patches_done(struct ps_patches *patches)
{
	for (size_t i = 0; i < patches->count; i++) {
		troupe__patch__free_unpacked(patches->list[i], NULL);
	}
	free(patches->list);
	free(patches->targets);
	*patches = (struct ps_patches){0};
}

Troupe__Patch *ps_patch_unpack(const struct ps_record *record)
{
	return pr_validate_unpack_large(&troupe__patch__descriptor, NULL, record->answer);
}

struct rt_bytes ps_patch_notice(const struct ps_record *record)
{
	struct rt_bytes rest = record->answer, notice;
	return pr_item_next(&rest, PATCH_NOTICE, &notice) == 1 ? notice : rt_bytes_str("{}");
}

bool ps_patches_add(struct ps_patches *patches, struct rt_bytes bytes)
{
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK) {
		return false;
	}
	return record.kind != PS_KIND_PATCH ||
	       ps_patches_add_patch(patches, record.pid, record.answer);
}

bool ps_patches_add_patch(struct ps_patches *patches, struct rt_bytes pid, struct rt_bytes packed)
{
	Troupe__Patch *patch = pr_validate_unpack_large(&troupe__patch__descriptor, NULL, packed);
	if (patch == NULL) {
		return false;
	}
	/* NOLINTNEXTLINE(bugprone-sizeof-expression): an array of pointers */
	RT_ARRAY_GROW(patches->list, patches->cap, patches->count + 1);
	patches->list[patches->count++] = patch;
	RT_ARRAY_GROW(
		patches->targets, patches->target_cap, patches->target_count + patch->n_records);
	for (size_t i = 0; i < patch->n_records; i++) {
		patches->targets[patches->target_count++] =
			(struct ps_patch_target){patch->records[i]->offset,
				pid.size > 0 ? rt_hash(pid.data, pid.size) : 0, patch->records[i]};
	}
	patches->unsorted = true;
	return true;
}

rt_err ps_patches_read(struct ps_patches *patches, struct ps_store *store, uint32_t shard,
	const struct ps_offsets *offsets, struct rt_errinfo *info)
{
	for (size_t i = 0; i < offsets->count; i++) {
		struct rt_bytes bytes;
		RT_TRY(ps_store_get(store, shard, offsets->at[i], &bytes, info));
		const bool good = ps_patches_add(patches, bytes);
		rt_bytes_free(bytes);
		if (!good) {
			return rt_errinfo_set(info, RT_E_CORRUPT,
				"shard %u offset %" PRIu64 ": the patch is malformed", shard,
				offsets->at[i]);
		}
	}
	return RT_OK;
}

/* ---- searching ---- */

static int patches_compare(const void *one, const void *other)
{
	const struct ps_patch_target *a = one, *b = other;
	return a->offset != b->offset ? (a->offset > b->offset) - (a->offset < b->offset)
				      : (a->patch->patches > b->patch->patches) -
						(a->patch->patches < b->patch->patches);
}

/* Returns how many of the patches' changes are to records below the offset. */
static size_t patches_search(struct ps_patches *patches, uint64_t offset)
{
	size_t low = 0;
	if (patches->unsorted && patches->target_count > 0) {
		qsort(patches->targets, patches->target_count, sizeof(*patches->targets),
			patches_compare);
		patches->unsorted = false;
	}
	for (size_t high = patches->target_count; low < high;) {
		const size_t middle = low + (high - low) / 2;
		if (patches->targets[middle].offset < offset) {
			low = middle + 1;
		} else {
			high = middle;
		}
	}
	return low;
}

uint64_t ps_patches_last_below(struct ps_patches *patches, uint64_t below)
{
	const size_t at = patches_search(patches, below);
	return at > 0 ? patches->targets[at - 1].offset : 0;
}

uint64_t ps_patches_first_above(struct ps_patches *patches, uint64_t above)
{
	const size_t at = patches_search(patches, above + 1);
	return at < patches->target_count ? patches->targets[at].offset : UINT64_MAX;
}

/* ---- applying ---- */

static bool patch_splice(
	Troupe__Splice *const *splices, size_t count, struct rt_bytes old, struct pr_buffer *out)
{
	size_t at = 0;
	for (size_t i = 0; i < count; i++) {
		const Troupe__Splice *splice = splices[i];
		if (splice->keep > old.size - at || splice->drop > old.size - at - splice->keep) {
			return false;
		}
		pr_buffer_add(out, rt_bytes_chars(old) + at, splice->keep);
		pr_buffer_add(out, (const char *)splice->insert.data, splice->insert.len);
		at += (size_t)splice->keep + splice->drop;
	}
	pr_buffer_add(out, rt_bytes_chars(old) + at, old.size - at);
	return true;
}

/* Writes the patched record to `out`, and decodes it into *record. Returns false on failure. */
static bool patch_apply_one(const Troupe__RecordPatch *patch, struct rt_bytes bytes,
	struct ps_record *record, struct pr_buffer *out)
{
	const uint32_t event_count = record->event_count;
	ps_record_copy_fields(bytes, 1, PS_FIELD_EVENT - 1, out);
	struct pr_buffer metadata = {0};
	const bool fits =
		patch_splice(patch->splices, patch->n_splices, record->events, out) &&
		patch_splice(patch->metadata, patch->n_metadata, record->metadata, &metadata);
	ps_record_copy_fields(bytes, PS_FIELD_EVENT + 1, PS_FIELD_METADATA - 1, out);
	if (!patch->drops_metadata && metadata.size > 0) {
		uint8_t head[12], *at = pr_varint_put(head, PS_FIELD_METADATA << 3 | PR_WIRE_BYTES);
		pr_buffer_add(
			out, (const char *)head, (size_t)(pr_varint_put(at, metadata.size) - head));
		pr_buffer_add(out, metadata.data, metadata.size);
	}
	pr_buffer_clear(&metadata);
	ps_record_copy_fields(bytes, PS_FIELD_METADATA + 1, PS_FIELD_PATCHES - 1, out);
	ps_record_put_number(out, PS_FIELD_PATCHES, patch->patches + UINT64_C(1));
	ps_record_copy_fields(bytes, PS_FIELD_PATCHES + 1, UINT32_MAX, out);
	return fits && !out->failed &&
	       ps_record_decode(rt_bytes_of(out->data, out->size), record) == RT_OK &&
	       record->event_count == event_count;
}

rt_err ps_patches_apply(struct ps_patches *patches, uint64_t offset, struct rt_bytes bytes,
	struct rt_bytes *out, struct rt_errinfo *info)
{
	struct ps_record record;
	size_t at = patches_search(patches, offset);
	*out = (struct rt_bytes){0};
	if (at == patches->target_count || patches->targets[at].offset != offset) {
		return RT_OK;
	}
	bool good = ps_record_decode(bytes, &record) == RT_OK;
	for (; good && at < patches->target_count && patches->targets[at].offset == offset; at++) {
		const struct ps_patch_target *target = &patches->targets[at];
		struct pr_buffer changed = {0};
		if (record.event_count > 0 && record.patches == target->patch->patches) {
			good = (target->entity == 0 || rt_hash(record.pid.data, record.pid.size) ==
							       target->entity) &&
			       patch_apply_one(target->patch, bytes, &record, &changed);
			rt_bytes_free(*out);
			bytes = *out = rt_bytes_of(changed.data, changed.size);
		}
	}
	if (!good) {
		rt_bytes_free(*out);
		*out = (struct rt_bytes){0};
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"offset %" PRIu64 ": a patch does not fit the record", offset);
	}
	return RT_OK;
}

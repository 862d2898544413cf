/* timelines.c - keeps the list of a data directory's timelines, one for each start of the node that
 * changed a log (timelines.h). The list is stored as one row: the field is_open of struct
 * sh_timelines as u8, then `era`, `floor`, and each timeline's `id` and `end`, all as little-endian
 * u64. */
#include "sharding/repair/timelines.h"

#define HEAD_BYTES 17u
#define ITEM_BYTES 16u

void sh_timelines_advance(struct sh_timelines *timelines, uint64_t id, uint64_t progress)
{
	struct sh_timeline *all = timelines->all;
	if (!timelines->is_open && timelines->count == SH_TIMELINES) {
		timelines->floor = all[0].end;
		memmove(all, all + 1, --timelines->count * sizeof(*all));
	}
	if (!timelines->is_open) {
		all[timelines->count++].id = id;
		timelines->is_open = true;
	}
	all[timelines->count - 1].end = progress;
}

void sh_timelines_end(struct sh_timelines *timelines, uint64_t progress)
{
	if (timelines->is_open) {
		timelines->all[timelines->count - 1].end = progress;
		timelines->is_open = false;
	}
}

struct sh_stamp sh_timelines_newest(const struct sh_timelines *timelines)
{
	const struct sh_timeline last = timelines->count > 0 ? timelines->all[timelines->count - 1]
							     : (struct sh_timeline){0};
	return (struct sh_stamp){timelines->era, last.id, last.end};
}

bool sh_timelines_include(const struct sh_timelines *timelines, const struct sh_stamp *stamp)
{
	if (stamp->era != timelines->era) {
		return stamp->era < timelines->era;
	}
	for (uint32_t i = 0; i < timelines->count; i++) {
		if (timelines->all[i].id == stamp->timeline) {
			return stamp->progress <= timelines->all[i].end;
		}
	}
	return stamp->progress <= timelines->floor;
}

struct rt_bytes sh_timelines_encode(
	const struct sh_timelines *timelines, uint8_t out[SH_TIMELINES_BYTES])
{
	out[0] = timelines->is_open;
	uint8_t *at = rt_put_le(rt_put_le(out + 1, timelines->era, 8), timelines->floor, 8);
	for (uint32_t i = 0; i < timelines->count; i++) {
		at = rt_put_le(rt_put_le(at, timelines->all[i].id, 8), timelines->all[i].end, 8);
	}
	return rt_bytes_of(out, (size_t)(at - out));
}

bool sh_timelines_decode(struct rt_bytes row, struct sh_timelines *out)
{
	if (row.size < HEAD_BYTES || row.size > SH_TIMELINES_BYTES ||
		(row.size - HEAD_BYTES) % ITEM_BYTES != 0 ||
		row.data[0] > (row.size > HEAD_BYTES)) {
		return false;
	}
	*out = (struct sh_timelines){.is_open = row.data[0] != 0,
		.era = rt_get_le(row.data + 1, 8),
		.floor = rt_get_le(row.data + 9, 8)};
	for (size_t at = HEAD_BYTES; at < row.size; at += ITEM_BYTES) {
		out->all[out->count++] = (struct sh_timeline){
			rt_get_le(row.data + at, 8), rt_get_le(row.data + at + 8, 8)};
	}
	return true;
}

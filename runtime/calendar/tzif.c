/* tzif.c - validates a TZif file and looks up UTC offsets in it. */
#include "runtime/calendar/tzif.h"

#define HEAD_BYTES 44u
#define TYPE_BYTES 6u
#define TIME_MAX_S (INT64_C(1) << 60)

/* The counts in a TZif header, and the data block that follows the header. */
struct tzif_block {
	uint64_t ut_flags, standard_flags, leaps, changes, types, letters;
	const uint8_t *data;
};

static uint64_t tzif_number(const uint8_t *at, unsigned size)
{
	uint64_t value = 0;
	for (unsigned i = 0; i < size; i++) {
		value = value << 8 | at[i];
	}
	return value;
}

static int64_t tzif_time_s(const struct rt_tzif *tzif, size_t change)
{
	return (int64_t)tzif_number(tzif->times + 8 * change, 8);
}

static int32_t tzif_offset_s(const struct rt_tzif *tzif, size_t type)
{
	return (int32_t)(uint32_t)tzif_number(tzif->types + TYPE_BYTES * type, 4);
}

static rt_err tzif_damaged(struct rt_errinfo *info, const char *how)
{
	return rt_errinfo_set(info, RT_E_CORRUPT, "the file is damaged: %s", how);
}

static rt_err tzif_take_block(
	struct rt_bytes *file, unsigned time_bytes, struct tzif_block *out, struct rt_errinfo *info)
{
	const uint8_t *head = file->data;
	if (file->size < HEAD_BYTES || memcmp(head, "TZif", 4) != 0) {
		return tzif_damaged(info, "a TZif header is missing");
	}
	if (head[4] < '2' || head[4] > '9') {
		return head[4] == 0 ? rt_errinfo_set(info, RT_E_VERSION,
					      "the file is of version 1, which ends in 2038")
				    : tzif_damaged(info, "its TZif version is not 2 to 9");
	}
	*out = (struct tzif_block){.ut_flags = tzif_number(head + 20, 4),
		.standard_flags = tzif_number(head + 24, 4),
		.leaps = tzif_number(head + 28, 4),
		.changes = tzif_number(head + 32, 4),
		.types = tzif_number(head + 36, 4),
		.letters = tzif_number(head + 40, 4),
		.data = head + HEAD_BYTES};
	const uint64_t size = HEAD_BYTES + out->changes * (time_bytes + 1) +
			      out->types * TYPE_BYTES + out->letters +
			      out->leaps * (time_bytes + 4) + out->standard_flags + out->ut_flags;
	if (size > file->size) {
		return tzif_damaged(info, "it is shorter than its header says");
	}
	*file = rt_bytes_of(head + size, file->size - size);
	return RT_OK;
}

static rt_err tzif_check_types(
	const struct rt_tzif *tzif, const struct tzif_block *block, struct rt_errinfo *info)
{
	if (block->types == 0 || (block->ut_flags != 0 && block->ut_flags != block->types) ||
		(block->standard_flags != 0 && block->standard_flags != block->types)) {
		return tzif_damaged(info, "the counts of its header do not agree");
	}
	for (size_t i = 0; i < block->types; i++) {
		const uint8_t *type = tzif->types + TYPE_BYTES * i;
		const int32_t offset_s = tzif_offset_s(tzif, i);
		if (offset_s < -RT_OFFSET_MAX_S || offset_s > RT_OFFSET_MAX_S || type[4] > 1 ||
			type[5] >= block->letters) {
			return tzif_damaged(info, "a type of local time is out of range");
		}
	}
	return RT_OK;
}

static rt_err tzif_check_changes(
	const struct rt_tzif *tzif, const struct tzif_block *block, struct rt_errinfo *info)
{
	int64_t before_s = -TIME_MAX_S;
	for (size_t i = 0; i < tzif->changes; i++) {
		const int64_t time_s = tzif_time_s(tzif, i);
		if (time_s <= before_s || time_s > TIME_MAX_S) {
			return tzif_damaged(info, "its transitions are not in order");
		}
		if (tzif->type_indexes[i] >= block->types) {
			return tzif_damaged(
				info, "a transition refers to a missing local time type");
		}
		before_s = time_s;
	}
	return RT_OK;
}

/* Parses the footer's POSIX TZ rule. Ignores data after the footer, which later versions may
 * add. */
static rt_err tzif_read_footer(struct rt_tzif *tzif, struct rt_bytes rest, struct rt_errinfo *info)
{
	const uint8_t *end = rest.size > 1 ? memchr(rest.data + 1, '\n', rest.size - 1) : NULL;
	if (end == NULL || rest.data[0] != '\n') {
		return tzif_damaged(info, "its last line is missing");
	}
	const struct rt_bytes line = rt_bytes_of(rest.data + 1, (size_t)(end - rest.data) - 1);
	if (line.size == 0) {
		tzif->posix_tz.standard.offset_s = tzif_offset_s(tzif, 0);
		return tzif->changes == 0 ? RT_OK
					  : rt_errinfo_set(info, RT_E_VERSION,
						    "the file has no rule for the time after its "
						    "last transition");
	}
	if (!rt_posix_tz_read(line, &tzif->posix_tz)) {
		return tzif_damaged(info, "its last line is not a POSIX TZ rule");
	}
	const size_t last = tzif->changes - 1;
	if (tzif->changes > 0 &&
		rt_posix_tz_at(&tzif->posix_tz, tzif_time_s(tzif, last)).offset_s !=
			tzif_offset_s(tzif, tzif->type_indexes[last])) {
		return tzif_damaged(info, "its last line contradicts its last transition");
	}
	return RT_OK;
}

rt_err rt_tzif_read(struct rt_bytes file, struct rt_tzif *out, struct rt_errinfo *info)
{
	struct tzif_block block;
	RT_TRY(tzif_take_block(&file, 4, &block, info)); /* Skip the version 1 block. */
	RT_TRY(tzif_take_block(&file, 8, &block, info));
	if (block.leaps > 0) {
		return rt_errinfo_set(info, RT_E_VERSION,
			"the file counts leap seconds, as those in right/ do; Unix time does not");
	}
	struct rt_tzif tzif = {.changes = block.changes,
		.times = block.data,
		.type_indexes = block.data + 8 * block.changes,
		.types = block.data + 9 * block.changes};
	RT_TRY(tzif_check_types(&tzif, &block, info));
	RT_TRY(tzif_check_changes(&tzif, &block, info));
	RT_TRY(tzif_read_footer(&tzif, file, info));
	*out = tzif;
	return RT_OK;
}

struct rt_period rt_tzif_at(const struct rt_tzif *tzif, int64_t time_s)
{
	size_t past = 0;
	for (size_t end = tzif->changes; past < end;) {
		const size_t middle = past + (end - past) / 2;
		if (tzif_time_s(tzif, middle) <= time_s) {
			past = middle + 1;
		} else {
			end = middle;
		}
	}
	const int64_t begin_s = past > 0 ? tzif_time_s(tzif, past - 1) : INT64_MIN;
	if (past < tzif->changes) {
		return (struct rt_period){begin_s, tzif_time_s(tzif, past),
			tzif_offset_s(tzif, past > 0 ? tzif->type_indexes[past - 1] : 0)};
	}
	struct rt_period period = rt_posix_tz_at(&tzif->posix_tz, time_s);
	period.begin_s = period.begin_s > begin_s ? period.begin_s : begin_s;
	return period;
}

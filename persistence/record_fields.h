/* record_fields.h - the numbers of a record's fields, and the rewriting of a record field by field,
 * which preserves fields that this version does not know. Private to this module. */
#ifndef PERSISTENCE_RECORD_FIELDS_H
#define PERSISTENCE_RECORD_FIELDS_H

#include "persistence/record.h"
#include "proto/buffer_fields.h"

/* The field numbers of troupe.Record (record.proto). */
enum {
	PS_FIELD_TERM = 1,
	PS_FIELD_KIND,
	PS_FIELD_TIME,
	PS_FIELD_PID,
	PS_FIELD_FIRST_SEQ,
	PS_FIELD_COMMAND_ID,
	PS_FIELD_EVENT,
	PS_FIELD_ANSWER,
	PS_FIELD_DEPENDS,
	PS_FIELD_REFUSAL,
	PS_FIELD_CONTENT,
	PS_FIELD_BY,
	PS_FIELD_TRACE,
	PS_FIELD_TIMERS,
	PS_FIELD_SENDER,
	PS_FIELD_METADATA,
	PS_FIELD_CATALOG_MARK,
	PS_FIELD_BOUNDARY,
	PS_FIELD_NEEDS_SWEEP,
	PS_FIELD_PATCHES,
	PS_FIELD_STRIPPED,
	PS_FIELD_TOGETHER,
	PS_FIELD_OWNERS,
};

/* Appends the record's fields with the numbers first..last. */
static inline void ps_record_copy_fields(
	struct rt_bytes bytes, uint32_t first, uint32_t last, struct pr_buffer *out)
{
	struct pr_field field;
	for (const uint8_t *at = bytes.data; pr_field_next(&bytes, &field) == 1; at = bytes.data) {
		if (field.number >= first && field.number <= last) {
			pr_buffer_add(out, (const char *)at, (size_t)(bytes.data - at));
		}
	}
}

/* Appends a varint field, unless its value is 0. The field number must be 16 or higher. */
static inline void ps_record_put_number(struct pr_buffer *out, uint32_t number, uint64_t value)
{
	uint8_t field[12] = {0};
	pr_buffer_add(out, (const char *)field,
		(size_t)(pr_wide_number_put(field, number, value) - field));
}

#endif

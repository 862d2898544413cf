/* feed_filter.c - enforces permissions on feeds. The feed is read as requested, and the events that
 * the reader may not see are removed from each page. So the position advances past those events,
 * and neither the feed nor other nodes need to know about permissions. */
#include "cmd/trouped/auth/auth_core.h"
#include "proto/event_page.h"
#include "proto/field.h"
#include "runtime/base/assert.h"

enum {
	READ_TYPE = 2,
	READ_ID = 7,
	READ_TYPES = 11,
	PAGE_EVENT = 1
}; /* fields of troupe.proto */

static bool feed_filter_covers(const struct td_principal *principal, struct rt_bytes type,
	struct rt_bytes id, char *missing)
{
	const struct rt_bytes parts[] = {type, id};
	if (td_principal_covers(principal, AC_MAY_FEED, parts,
		    type.size == 0 ? 0
		    : id.size == 0 ? 1
				   : 2)) {
		return true;
	}
	const struct ac_permission right = {
		AC_MAY_FEED, {{type, type.size == 0}, {id, id.size == 0}}};
	if (missing != NULL) {
		ac_permission_print(&right, missing);
	}
	return false;
}

bool td_feed_filter_allows(const struct td_principal *principal, struct rt_bytes request,
	char missing[AC_PERMISSION_TEXT])
{
	struct rt_bytes type = {0};
	struct rt_bytes id = {0};
	struct pr_field field;
	while (pr_field_next(&request, &field) > 0) {
		if (field.number == READ_TYPES && !feed_filter_covers(principal, field.bytes,
							  (struct rt_bytes){0}, missing)) {
			return false;
		}
		type = field.number == READ_TYPE ? field.bytes : type;
		id = field.number == READ_ID ? field.bytes : id;
	}
	return feed_filter_covers(principal, type, id, missing);
}

size_t td_feed_filter_narrow(const struct td_principal *principal, struct rt_bytes request,
	uint8_t out[TD_FEED_FILTER_BYTES])
{
	struct pr_field field;
	uint32_t count = 0;
	uint8_t *at = out;
	int got;
	while ((got = pr_field_next(&request, &field)) > 0) {
		if (field.number == READ_TYPES ||
			(field.number == READ_TYPE && field.bytes.size > 0)) {
			return 0;
		}
	}
	for (uint32_t i = 0; got == 0 && i < principal->right_count; i++) {
		const struct ac_pattern *type = &principal->rights[i].parts[0];
		if (principal->rights[i].verb != AC_MAY_FEED) {
			continue;
		}
		if (type->open || type->text.size > PR_TYPE_MAX ||
			++count > TD_FEED_FILTER_BYTES / (2 + PR_TYPE_MAX)) {
			return 0;
		}
		at = pr_bytes_put(at, READ_TYPES, type->text);
	}
	return (size_t)(at - out);
}

static bool feed_filter_passes(const struct td_principal *principal, const struct pr_field *field)
{
	struct pr_event event;
	return field->number != PAGE_EVENT ||
	       (pr_event_read(field->bytes, &event) &&
		       td_principal_covers(principal, AC_MAY_FEED,
			       (const struct rt_bytes[]){event.type, event.id}, 2));
}

void td_feed_filter_page(const struct td_principal *principal, struct ac_call *call)
{
	struct rt_bytes page = call->out.payload;
	if (call->out.code != TROUPE__CODE__CODE_OK || page.size == 0) {
		return;
	}
	uint8_t *kept = RT_MUST(malloc(page.size));
	size_t size = 0;
	struct pr_field field;
	for (const uint8_t *start = page.data; pr_field_next(&page, &field) > 0;
		start = page.data) {
		if (feed_filter_passes(principal, &field)) {
			memcpy(kept + size, start, (size_t)(page.data - start));
			size += (size_t)(page.data - start);
		}
	}
	ac_call_payload_take(call, kept, size);
}

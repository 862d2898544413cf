/* filter.c - parses the filter of a feed request, and matches records against it. */
#include "sharding/feed/filter.h"

#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "runtime/base/text.h"

static struct rt_bytes filter_copy(const char *text)
{
	size_t size = strlen(text);
	return rt_bytes_of(size == 0 ? NULL : RT_MUST(strdup(text)), size);
}

static void filter_want(struct sh_filter *filter, uint32_t shard)
{
	filter->count += !sh_bits_has(filter->shards, shard);
	sh_bits_add(filter->shards, shard);
}

static const char *read_shards(
	struct sh_filter *filter, const Troupe__ReadFeed *request, uint32_t shard_count)
{
	for (size_t i = 0; i < request->n_shards; i++) {
		if (request->shards[i] >= shard_count) {
			return "field shards: there is no such shard";
		}
		filter_want(filter, request->shards[i]);
	}
	for (uint32_t i = 0; request->n_shards == 0 && i < shard_count; i++) {
		filter_want(filter, i);
	}
	return NULL;
}

/* Narrows the filter to the requested entity's shard. If the request excludes that shard, nothing
 * matches. */
static const char *read_entity(
	struct sh_filter *filter, const Troupe__ReadFeed *request, uint32_t shard_count)
{
	if (request->id[0] == '\0') {
		return NULL;
	}
	if (request->type[0] == '\0') {
		return "field id: needs a type as well";
	}
	filter->pid = rt_bytes_str(rt_text_format("%s|%s", request->type, request->id));
	if (filter->pid.size > PS_PID_MAX) {
		return "field id: too long";
	}
	uint32_t shard = sh_shard_of(filter->pid, shard_count);
	bool wanted = sh_filter_has(filter, shard);
	memset(filter->shards, 0, sizeof(filter->shards));
	filter->count = 0;
	if (wanted) {
		filter_want(filter, shard);
	}
	return NULL;
}

static const char *read_types(struct sh_filter *filter, const Troupe__ReadFeed *request)
{
	if (request->n_types > SH_FILTER_TYPES) {
		return "field types: too many; the limit is 16";
	}
	for (size_t i = 0; i < request->n_types; i++) {
		filter->types[filter->type_count++] = filter_copy(request->types[i]);
	}
	return NULL;
}

const char *sh_filter_parse(
	struct sh_filter *filter, const Troupe__ReadFeed *request, uint32_t shard_count)
{
	RT_ASSERT(shard_count <= SH_SHARDS_MAX);
	*filter = (struct sh_filter){.type = filter_copy(request->type),
		.tag = filter_copy(request->tag),
		.part = request->part,
		.parts = request->parts,
		.since_ms = request->since_ms,
		.notices = request->notices,
		.changes = request->changes};
	if (filter->type.size > PS_PID_MAX || filter->tag.size > PS_TAG_MAX) {
		return filter->tag.size > PS_TAG_MAX ? "field tag: too long"
						     : "field type: too long";
	}
	if (filter->part >= filter->parts && (filter->part > 0 || filter->parts > 0)) {
		return "field part: must be less than parts";
	}
	const char *wrong = read_types(filter, request);
	if (wrong == NULL) {
		wrong = read_shards(filter, request, shard_count);
	}
	if (wrong == NULL) {
		wrong = read_entity(filter, request, shard_count);
	}
	filter->every = filter->count == shard_count;
	return wrong;
}

void sh_filter_done(struct sh_filter *filter)
{
	rt_bytes_free(filter->type);
	rt_bytes_free(filter->tag);
	rt_bytes_free(filter->pid);
	for (uint32_t i = 0; i < filter->type_count; i++) {
		rt_bytes_free(filter->types[i]);
	}
}

static bool has_type(struct rt_bytes pid, struct rt_bytes type)
{
	return pid.size > type.size && pid.data[type.size] == '|' &&
	       memcmp(pid.data, type.data, type.size) == 0;
}

static bool has_one_of(struct rt_bytes pid, const struct sh_filter *filter)
{
	uint32_t i = 0;
	while (i < filter->type_count && !has_type(pid, filter->types[i])) {
		i++;
	}
	return i < filter->type_count;
}

bool sh_filter_matches(const struct sh_filter *filter, const struct ps_record *record)
{
	if (record->kind != PS_KIND_COMMAND &&
		(record->kind != PS_KIND_PATCH || !filter->changes)) {
		return false;
	}
	if (filter->pid.size > 0 ? !rt_bytes_equal(record->pid, filter->pid)
				 : filter->type.size > 0 && !has_type(record->pid, filter->type)) {
		return false;
	}
	if (filter->type_count > 0 && !has_one_of(record->pid, filter)) {
		return false;
	}
	return filter->parts == 0 || sh_part_of(record->pid, filter->parts) == filter->part;
}

bool sh_filter_follows(const struct sh_filter *filter, struct rt_bytes type)
{
	bool is_listed = filter->type_count == 0;
	for (uint32_t i = 0; i < filter->type_count; i++) {
		is_listed = is_listed || rt_bytes_equal(filter->types[i], type);
	}
	return is_listed && (filter->type.size == 0 || rt_bytes_equal(filter->type, type));
}

bool sh_filter_tagged(const struct sh_filter *filter, const struct ps_record *record)
{
	struct rt_bytes events = record->events;
	struct rt_bytes tag;
	for (struct ps_event event; ps_record_next_event(&events, &event);) {
		while (ps_record_next_tag(&event.tags, &tag)) {
			if (rt_bytes_equal(tag, filter->tag)) {
				return true;
			}
		}
	}
	return filter->tag.size == 0 || record->kind == PS_KIND_PATCH ||
	       (filter->notices && record->boundary == PS_BOUNDARY_ENDS);
}

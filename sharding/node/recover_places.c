#include "sharding/node/recover_places.h"

#include <stdlib.h>
#include <string.h>

#include "actors/contract/progress.h"
#include "actors/contract/progress.pb-c.h"
#include "persistence/record.h"
#include "proto/guard.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define PREFIX  AC_PROGRESS_TYPE "|"
#define REACHED "Reached"
#define PARTED  "Parted"

static struct sh_place_of *recover_places_find(struct sh_places *places, struct rt_bytes pid)
{
	for (uint32_t i = 0; i < places->count; i++) {
		if (rt_bytes_equal(places->at[i].pid, pid)) {
			return &places->at[i];
		}
	}
	uint8_t *copy = RT_MUST(malloc(pid.size));
	uint64_t *offsets = RT_MUST(calloc(places->shard_count, sizeof(*offsets)));
	RT_ARRAY_GROW(places->at, places->cap, places->count + 1);
	memcpy(copy, pid.data, pid.size);
	places->at[places->count] =
		(struct sh_place_of){.pid = rt_bytes_of(copy, pid.size), .offsets = offsets};
	return &places->at[places->count++];
}

static void take_reached(
	const struct sh_places *places, struct sh_place_of *place, struct rt_bytes payload)
{
	Troupe__Process__Reached *reached =
		pr_guard_unpack(&troupe__process__reached__descriptor, NULL, payload);
	for (size_t i = 0; reached != NULL && i < reached->n_shards && i < reached->n_offsets;
		i++) {
		uint32_t shard = reached->shards[i];
		if (shard < places->shard_count && reached->offsets[i] > place->offsets[shard]) {
			place->offsets[shard] = reached->offsets[i];
		}
	}
	troupe__process__reached__free_unpacked(reached, NULL);
}

static void recover_places_add_parting(struct sh_place_of *place, struct rt_bytes payload)
{
	uint8_t *copy = RT_MUST(malloc(payload.size + 1));
	RT_ARRAY_GROW(place->partings, place->parting_cap, place->parting_count + 1);
	if (payload.size > 0) {
		memcpy(copy, payload.data, payload.size);
	}
	place->partings[place->parting_count++] = rt_bytes_of(copy, payload.size);
}

static bool recover_places_take_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct sh_places *places = arg;
	struct ps_record record;
	struct ps_event event;
	const size_t prefix = sizeof(PREFIX) - 1;
	(void)offset;
	if (ps_record_peek(bytes, &record) != RT_OK || record.pid.size <= prefix ||
		memcmp(record.pid.data, PREFIX, prefix) != 0 ||
		ps_record_decode(bytes, &record) != RT_OK) {
		return true;
	}
	struct sh_place_of *place = recover_places_find(places, record.pid);
	while (ps_record_next_event(&record.events, &event)) {
		if (rt_bytes_equal(event.manifest, rt_bytes_str(REACHED))) {
			take_reached(places, place, event.payload);
		} else if (rt_bytes_equal(event.manifest, rt_bytes_str(PARTED))) {
			recover_places_add_parting(place, event.payload);
		}
	}
	return true;
}

rt_err sh_places_read(
	struct ps_store *store, uint32_t log, struct sh_places *out, struct rt_errinfo *info)
{
	uint64_t first = ps_store_first_offset(store, log);
	uint64_t last = ps_store_last_offset(store, log);
	return last == 0 || first > last ? RT_OK
					 : ps_store_read(store, log, first, last,
						   recover_places_take_record, out, info);
}

void sh_places_done(struct sh_places *places)
{
	for (uint32_t i = 0; i < places->count; i++) {
		rt_bytes_free(places->at[i].pid);
		free(places->at[i].offsets);
		for (uint32_t k = 0; k < places->at[i].parting_count; k++) {
			rt_bytes_free(places->at[i].partings[k]);
		}
		free(places->at[i].partings);
	}
	free(places->at);
	*places = (struct sh_places){0};
}

static struct rt_bytes recover_places_pack(const ProtobufCMessage *message)
{
	size_t size = protobuf_c_message_get_packed_size(message);
	uint8_t *bytes = RT_MUST(malloc(size + 1));
	return rt_bytes_of(bytes, protobuf_c_message_pack(message, bytes));
}

static struct rt_bytes pack_reached(
	const struct sh_places *places, const struct sh_place_of *place, const uint64_t *last)
{
	Troupe__Process__Reached reached = TROUPE__PROCESS__REACHED__INIT;
	reached.shards = RT_MUST(calloc(places->shard_count, sizeof(*reached.shards)));
	reached.offsets = RT_MUST(calloc(places->shard_count, sizeof(*reached.offsets)));
	for (uint32_t i = 0; i < places->shard_count; i++) {
		uint64_t offset = place->offsets[i] < last[i] ? place->offsets[i] : last[i];
		if (offset > 0) {
			reached.shards[reached.n_shards++] = i;
			reached.offsets[reached.n_offsets++] = offset;
		}
	}
	struct rt_bytes packed = recover_places_pack(&reached.base);
	free(reached.shards);
	free(reached.offsets);
	return packed;
}

struct rt_bytes sh_places_record(
	struct sh_places *places, uint32_t index, uint64_t term, const uint64_t *last)
{
	struct sh_place_of *place = &places->at[index];
	Troupe__Process__Parted parted = TROUPE__PROCESS__PARTED__INIT;
	parted.offsets = (uint64_t *)(uintptr_t)last;
	parted.n_offsets = places->shard_count;
	struct rt_bytes now = recover_places_pack(&parted.base);
	struct rt_bytes reached = pack_reached(places, place, last);
	recover_places_add_parting(place, now);
	uint32_t count = place->parting_count + 1;
	struct ps_event_out *events = RT_MUST(calloc(count, sizeof(*events)));
	events[0] = (struct ps_event_out){
		.manifest = rt_bytes_str(REACHED), .version = 1, .payload = reached};
	for (uint32_t i = 1; i < count; i++) {
		events[i] = (struct ps_event_out){.manifest = rt_bytes_str(PARTED),
			.version = 1,
			.payload = place->partings[i - 1]};
	}
	const struct ps_record record = {.term = term,
		.kind = PS_KIND_COMMAND,
		.time_ms = rt_clock_wall_ms(),
		.pid = place->pid,
		.first_seq = 1,
		.event_count = count};
	uint8_t *bytes = RT_MUST(malloc(ps_record_size(&record, events)));
	size_t size = (size_t)(ps_record_encode(bytes, &record, events) - bytes);
	free(events);
	rt_bytes_free(reached);
	rt_bytes_free(now);
	return rt_bytes_of(bytes, size);
}

/*
 * kafka_source.c - reads all partitions of an inlet's topic from the position that the cluster stores.
 *
 * The consumer assigns the partitions itself and joins no group, so there are no rebalances, and no
 * offset in Kafka that a restore would contradict.
 */
#include <inttypes.h>

#include "cmd/trouped/inlets/inlets_core.h"
#include "proto/pack.h"
#include "proto/utf8.h"
#include "runtime/base/instant.h"

#define POLL_MS      100
#define SAVE_MS      1000u
#define CHECK_MS     5000u
#define IDLE_SAVE_MS 3600000u

/* ---- the position ---- */

static rt_err inlet_source_save(
	struct td_inlet *inlet, struct td_inlet_source *source, struct rt_errinfo *info)
{
	Troupe__Inlets__Partition *pointers[TD_INLET_PARTITIONS];
	Troupe__Inlets__Position position = TROUPE__INLETS__POSITION__INIT;
	Troupe__Inlets__Ask ask = TROUPE__INLETS__ASK__INIT;
	for (position.partitions = pointers; position.n_partitions < source->kafka.partitions;
		position.n_partitions++) {
		pointers[position.n_partitions] = &source->partitions[position.n_partitions];
	}
	position.skips = inlet->settings->skips;
	position.settled_ms = source->saved_settled_ms = source->settled_ms;
	if (source->recovered != NULL) {
		position.passed = source->recovered->passed;
		position.n_passed = source->recovered->n_passed;
		position.lost = source->recovered->lost;
		position.n_lost = source->recovered->n_lost;
	}
	ask.position = &position;
	RT_TRY(td_inlet_save(inlet, &ask, info));
	inlet->has_parked = false;
	source->is_saved = true;
	source->saved_ms = rt_clock_now_ms();
	return RT_OK;
}

static void inlet_source_end_recovery(struct td_inlet_source *source)
{
	troupe__inlets__position__free_unpacked(source->recovered, NULL);
	source->recovered = NULL;
}

static rt_err inlet_source_find_ends(
	const struct td_inlet *inlet, struct td_inlet_source *source, struct rt_errinfo *info)
{
	const uint64_t time_ms = td_inlet_time_ms();
	RT_TRY(td_inlet_offsets_find(&source->kafka, RD_KAFKA_OFFSET_END, source->ends, info));
	if (source->goal_ms == 0) {
		source->goal_ms = time_ms;
		memcpy(source->goal_causes, inlet->causes, sizeof(inlet->causes));
		memcpy(source->goals, source->ends,
			source->kafka.partitions * sizeof(*source->ends));
	}
	return RT_OK;
}

/* All messages that were read must be done. An idle inlet stores its time too, for the sweeps. */
static void inlet_source_check_goals(struct td_inlet *inlet, struct td_inlet_source *source)
{
	bool are_reached = source->goal_ms != 0;
	for (uint32_t i = 0; are_reached && i < source->kafka.partitions; i++) {
		are_reached = source->partitions[i].next >= source->goals[i];
	}
	if (are_reached) {
		for (uint32_t shard = 0; shard < SH_SHARDS_MAX; shard++) {
			if (source->goal_causes[shard] > inlet->floors[shard]) {
				inlet->floors[shard] = source->goal_causes[shard];
			}
		}
		inlet->floors_ms = source->settled_ms = source->goal_ms;
		source->goal_ms = 0;
		source->is_saved &= source->settled_ms < source->saved_settled_ms + IDLE_SAVE_MS;
		inlet_source_end_recovery(source);
	}
}

/* Takes the stored position, and compares it with what the topic has from `firsts` on. */
static rt_err inlet_source_resume(const struct td_inlet *inlet, struct td_inlet_source *source,
	const Troupe__Inlets__Position *stored, const uint64_t *firsts, struct rt_errinfo *info)
{
	/* Unless a skip is for removed offsets, it is for a new topic, all of which is then read. */
	const bool skips = stored->skips != inlet->settings->skips;
	bool is_new = true;
	for (uint32_t i = 0; i < source->kafka.partitions; i++) {
		is_new &= (i < stored->n_partitions ? stored->partitions[i]->next : 0) >= firsts[i];
	}
	if (skips && is_new) {
		inlet_source_end_recovery(source);
	}
	for (uint32_t i = 0; i < source->kafka.partitions; i++) {
		Troupe__Inlets__Partition *partition = &source->partitions[i];
		if (i < stored->n_partitions) {
			partition->next = stored->partitions[i]->next;
			partition->last = stored->partitions[i]->last;
			partition->last_ms =
				partition->last >= firsts[i] ? stored->partitions[i]->last_ms : 0;
		}
		if (skips && (is_new || partition->next < firsts[i])) {
			partition->next = firsts[i];
			partition->last_ms = 0;
		} else if (partition->next > source->ends[i]) {
			return td_inlet_fail_replaced(inlet, i, info);
		} else if (partition->next < firsts[i]) {
			return rt_errinfo_set(info, RT_E_CORRUPT,
				"Kafka has removed the offsets %" PRIu64 " to %" PRIu64
				" of partition %u before they were read; `troupe inlet skip %s` "
				"goes on without them",
				partition->next, firsts[i] - 1, i, inlet->name);
		}
	}
	return RT_OK;
}

static rt_err inlet_source_place(struct td_inlet *inlet, struct td_inlet_source *source,
	const Troupe__Inlets__Position *stored, struct rt_errinfo *info)
{
	struct td_inlet_client *kafka = &source->kafka;
	uint64_t firsts[TD_INLET_PARTITIONS] = {0}, start_ms = inlet->settings->created_ms;
	RT_TRY(td_inlet_offsets_find(kafka, RD_KAFKA_OFFSET_BEGINNING, firsts, info));
	RT_TRY(inlet_source_find_ends(inlet, source, info));
	source->settled_ms = stored != NULL ? stored->settled_ms : start_ms;
	if (stored != NULL && stored->n_lost > 0) {
		source->recovered = pr_copy(&stored->base, NULL);
	}
	if (stored != NULL && stored->n_partitions > 0) {
		RT_TRY(inlet_source_resume(inlet, source, stored, firsts, info));
		return inlet_source_save(inlet, source, info); /* It fails if too much is parked. */
	}
	if (strcmp(inlet->settings->start, "now") == 0 ||
		rt_instant_parse(inlet->settings->start, &start_ms)) {
		memcpy(firsts, source->ends, kafka->partitions * sizeof(*firsts));
		RT_TRY(td_inlet_offsets_find(kafka, (int64_t)start_ms, firsts, info));
	}
	for (uint32_t i = 0; i < kafka->partitions; i++) {
		source->partitions[i].next = firsts[i];
	}
	return inlet_source_save(inlet, source, info);
}

/* ---- connecting ---- */

/* Each partition begins with the last message that was handled, to see that it is still the same. */
static rt_err inlet_source_assign(struct td_inlet_source *source, struct rt_errinfo *info)
{
	struct td_inlet_client *kafka = &source->kafka;
	rd_kafka_topic_partition_list_t *list =
		RT_MUST(td_kafka.topic_partition_list_new((int)kafka->partitions));
	for (uint32_t i = 0; i < kafka->partitions; i++) {
		const Troupe__Inlets__Partition *partition = &source->partitions[i];
		td_kafka.topic_partition_list_add(list, kafka->access.url.topic, (int32_t)i)
			->offset =
			(int64_t)(partition->last_ms != 0 ? partition->last : partition->next);
	}
	const rd_kafka_resp_err_t code = td_kafka.assign(kafka->client, list);
	td_kafka.topic_partition_list_destroy(list);
	return td_kafka_check(&kafka->access, "read the topic", code, NULL, info);
}

static rt_err inlet_source_open(
	struct td_inlet *inlet, struct td_inlet_source *source, struct rt_errinfo *info)
{
	Troupe__Inlets__Listing *listing = NULL;
	inlet->floors_ms = 0;
	RT_TRY(td_inlet_tell(inlet, NULL, info));
	RT_TRY(td_inlet_client_open(inlet, &source->kafka, info));
	const uint32_t count = source->kafka.partitions;
	if (count == 0 || count > TD_INLET_PARTITIONS) {
		return rt_errinfo_set(info, RT_E_TOOLARGE,
			"the topic has %u partitions; an inlet reads 1 to %u", count,
			TD_INLET_PARTITIONS);
	}
	(void)td_kafka.poll_set_consumer(source->kafka.client);
	source->ends = RT_MUST(calloc(count, sizeof(*source->ends)));
	source->marks = RT_MUST(calloc(count, sizeof(*source->marks)));
	source->goals = RT_MUST(calloc(count, sizeof(*source->goals)));
	source->anchors = RT_MUST(calloc(count, sizeof(*source->anchors)));
	source->mark_ms = source->newest_ms = rt_clock_wall_ms();
	source->partitions = RT_MUST(calloc(count, sizeof(*source->partitions)));
	for (uint32_t i = 0; i < count; i++) {
		troupe__inlets__partition__init(&source->partitions[i]);
	}
	RT_TRY(td_inlet_confirm(inlet, &listing, info));
	const rt_err err = inlet_source_place(inlet, source, listing->inlets[0]->position, info);
	troupe__inlets__listing__free_unpacked(listing, NULL);
	source->saved_ms = source->checked_ms = rt_clock_now_ms();
	RT_TRY(err == RT_OK ? td_inlet_offsets_probe(inlet, source, true, info) : err);
	return inlet_source_assign(source, info);
}

void td_inlet_source_close(struct td_inlet_source *source)
{
	td_inlet_client_close(&source->kafka);
	free(source->partitions);
	free(source->ends);
	free(source->marks);
	free(source->goals);
	free(source->anchors);
	inlet_source_end_recovery(source);
	*source = (struct td_inlet_source){0};
}

rt_err td_inlet_source_check(
	struct td_inlet *inlet, struct td_inlet_source *source, struct rt_errinfo *info)
{
	struct td_inlet_client *kafka = &source->kafka;
	struct td_kafka_layout layout;
	if (kafka->client == NULL) {
		return inlet->replaced != 0
			       ? td_inlet_fail_replaced(inlet, inlet->replaced - 1, info)
			       : inlet_source_open(inlet, source, info);
	}
	if (rt_clock_now_ms() < source->checked_ms + CHECK_MS) {
		return RT_OK;
	}
	RT_TRY(td_kafka_topic_find(&kafka->access, kafka->client, kafka->topic, &layout, info));
	RT_TRY(layout.partitions == kafka->partitions ? inlet_source_find_ends(inlet, source, info)
						      : RT_E_AGAIN);
	source->checked_ms = rt_clock_now_ms();
	return RT_OK;
}

uint64_t td_inlet_source_lag(const struct td_inlet_source *source)
{
	uint64_t lag = 0;
	for (uint32_t i = 0; i < source->kafka.partitions; i++) {
		lag += source->ends[i] > source->partitions[i].next
			       ? source->ends[i] - source->partitions[i].next
			       : 0;
	}
	return lag;
}

/* ---- reading ---- */

static ProtobufCBinaryData inlet_source_copy(struct rt_arena *arena, const void *data, size_t size)
{
	return (ProtobufCBinaryData){
		size, RT_MUST(rt_arena_copy(arena, size > 0 ? data : "", size))};
}

static Troupe__Inlets__Message *inlet_source_message(
	const rd_kafka_message_t *record, uint64_t time_ms, struct rt_arena *arena)
{
	Troupe__Inlets__Message *message = RT_MUST(rt_arena_alloc(arena, sizeof(*message)));
	rd_kafka_headers_t *headers = NULL;
	char id[48], *end = rt_put_decimal(id, (uint64_t)record->partition);
	*end++ = ':';
	end = rt_put_decimal(end, (uint64_t)record->offset);
	troupe__inlets__message__init(message);
	message->id = (char *)inlet_source_copy(arena, id, (size_t)(end - id)).data;
	message->key = inlet_source_copy(arena, record->key, record->key_len);
	message->value = inlet_source_copy(arena, record->payload, record->len);
	message->time_ms = time_ms;
	if (td_kafka.message_headers(record, &headers) == RD_KAFKA_RESP_ERR_NO_ERROR) {
		message->n_headers = td_kafka.header_cnt(headers);
		message->headers =
			RT_MUST(rt_arena_alloc(arena, (message->n_headers + 1) * sizeof(void *)));
	}
	for (size_t i = 0; i < message->n_headers; i++) {
		Troupe__Inlets__Header *header = message->headers[i] =
			RT_MUST(rt_arena_alloc(arena, sizeof(*header)));
		const char *name = "";
		const void *value = NULL;
		size_t size = 0;
		(void)td_kafka.header_get_all(headers, i, &name, &value, &size);
		troupe__inlets__header__init(header);
		header->name = (char *)inlet_source_copy(arena, name, strlen(name)).data;
		pr_utf8_sanitize(header->name, strlen(name));
		header->value = inlet_source_copy(arena, value, size);
	}
	return message;
}

/* librdkafka reconnects by itself, and the regular check reports brokers that stay away. It
 * also looks for the coordinator of its group, which is never used. */
static rt_err inlet_source_take_error(
	struct td_inlet_source *source, const rd_kafka_message_t *record, struct rt_errinfo *info)
{
	const rd_kafka_resp_err_t code = record->err;
	if (code == RD_KAFKA_RESP_ERR__TRANSPORT || code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN ||
		code == RD_KAFKA_RESP_ERR__RESOLVE || code == RD_KAFKA_RESP_ERR__TIMED_OUT ||
		code == RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED) {
		return RT_OK;
	}
	return code == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET
		       ? RT_E_AGAIN
		       : td_kafka_check(&source->kafka.access, "read the topic", code, NULL, info);
}

static rt_err inlet_source_take(struct td_inlet *inlet, struct td_inlet_source *source,
	struct td_inlet_batch *batch, const rd_kafka_message_t *record, struct rt_errinfo *info)
{
	const bool is_end = record->err == RD_KAFKA_RESP_ERR__PARTITION_EOF;
	if ((record->err != RD_KAFKA_RESP_ERR_NO_ERROR && !is_end) ||
		(uint32_t)record->partition >= source->kafka.partitions || record->offset < 0) {
		return inlet_source_take_error(source, record, info);
	}
	Troupe__Inlets__Partition *partition = &source->partitions[record->partition];
	const int64_t stamp = is_end ? 0 : td_kafka.message_timestamp(record, NULL);
	const uint64_t offset = (uint64_t)record->offset, time_ms = stamp > 0 ? (uint64_t)stamp : 0;
	if (!is_end && offset < partition->next &&
		(offset != partition->last || time_ms != partition->last_ms)) {
		return td_inlet_fail_replaced(inlet, (uint32_t)record->partition, info);
	}
	const Troupe__Inlets__Partition *passed =
		source->recovered != NULL && (size_t)record->partition < source->recovered->n_passed
			? source->recovered->passed[record->partition]
			: NULL;
	if (passed != NULL && (passed->next > source->ends[record->partition] ||
				      (!is_end && offset == passed->last && passed->last_ms != 0 &&
					      time_ms != passed->last_ms))) {
		return td_inlet_fail_replaced(inlet, (uint32_t)record->partition, info);
	}
	source->has_read = true;
	/* The end may lie beyond the last message, after aborted records and transactions' markers. */
	if (offset + !is_end > partition->next) {
		partition->next = offset + !is_end;
		source->is_saved = false;
		if (!is_end) {
			partition->last = offset;
			partition->last_ms = time_ms;
			source->newest_ms =
				time_ms > source->newest_ms ? time_ms : source->newest_ms;
			struct td_inlet_item *item = td_inlet_batch_add(
				inlet, batch, inlet_source_message(record, time_ms, &batch->arena));
			item->recovered =
				passed != NULL && offset < passed->next ? source->recovered : NULL;
		}
	}
	return RT_OK;
}

rt_err td_inlet_source_read(struct td_inlet *inlet, struct td_inlet_source *source,
	struct td_inlet_batch *batch, struct rt_errinfo *info)
{
	rd_kafka_message_t *record;
	rt_err err = RT_OK;
	bool has_old = false;
	inlet_source_check_goals(inlet, source);
	if (!source->is_saved &&
		(inlet->has_parked || rt_clock_now_ms() >= source->saved_ms + SAVE_MS)) {
		RT_TRY(td_inlet_offsets_probe(inlet, source, true, info));
		RT_TRY(inlet_source_save(inlet, source, info));
	}
	while (err == RT_OK && !inlet->is_paused && batch->count < TD_INLET_BATCH &&
		batch->arena.used_bytes < TD_INLET_BATCH_BYTES &&
		(record = td_kafka.consumer_poll(
			 source->kafka.client, batch->count == 0 ? POLL_MS : 0)) != NULL) {
		err = inlet_source_take(inlet, source, batch, record, info);
		/* The marks cannot tell a new topic by timestamps that are older than they are. */
		has_old |= record->err == RD_KAFKA_RESP_ERR_NO_ERROR &&
			   td_kafka.message_timestamp(record, NULL) < (int64_t)source->mark_ms;
		td_kafka.message_destroy(record);
	}
	/* While the records come without a pause, the probe before each save is enough. */
	source->has_waited |= batch->count < TD_INLET_BATCH;
	if (err == RT_OK && batch->count > 0 && source->has_waited) {
		source->has_waited = false;
		return td_inlet_offsets_probe(inlet, source, has_old, info);
	}
	return err;
}

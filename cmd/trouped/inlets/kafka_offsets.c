/*
 * kafka_offsets.c - looks up offsets by time, and by that notices a topic that was created again.
 * librdkafka goes on at the same offsets in such a topic, and before 2.3 does not tell its id.
 */
#include "cmd/trouped/inlets/inlets_core.h"

#define AHEAD_MS   5000u /* Later timestamps do not move the marks. */
#define ANCHORS_MS 500u

/* With `anchors`, each partition's time counts from that of its anchor. */
static rt_err inlet_offsets_ask(struct td_inlet_client *kafka,
	const struct td_inlet_anchor *anchors, int64_t time_ms, uint64_t *out,
	struct rt_errinfo *info)
{
	rd_kafka_topic_partition_list_t *list =
		RT_MUST(td_kafka.topic_partition_list_new((int)kafka->partitions));
	for (uint32_t i = 0; i < kafka->partitions; i++) {
		td_kafka.topic_partition_list_add(list, kafka->access.url.topic, (int32_t)i)
			->offset = time_ms + (anchors != NULL ? (int64_t)anchors[i].time_ms : 0);
	}
	rd_kafka_resp_err_t code =
		td_kafka.offsets_for_times(kafka->client, list, TD_INLET_CALL_MS);
	for (int i = 0; code == RD_KAFKA_RESP_ERR_NO_ERROR && i < list->cnt; i++) {
		const rd_kafka_topic_partition_t *found = &list->elems[i];
		code = found->err == RD_KAFKA_RESP_ERR_NO_ERROR && found->offset < 0 && time_ms < 0
			       ? RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE
			       : found->err;
		out[found->partition] = code == RD_KAFKA_RESP_ERR_NO_ERROR && found->offset >= 0
						? (uint64_t)found->offset
						: out[found->partition];
	}
	td_kafka.topic_partition_list_destroy(list);
	return td_kafka_check(&kafka->access, "find the topic's offsets", code, NULL, info);
}

rt_err td_inlet_offsets_find(
	struct td_inlet_client *kafka, int64_t time_ms, uint64_t *out, struct rt_errinfo *info)
{
	return inlet_offsets_ask(kafka, NULL, time_ms, out, info);
}

rt_err td_inlet_fail_replaced(
	const struct td_inlet *inlet, uint32_t partition, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_CORRUPT,
		"partition %u no longer has the last message that was read, as in a topic that was "
		"created again; `troupe inlet skip %s` reads it from its beginning",
		partition, inlet->name);
}

/* A new topic usually has newer timestamps at offsets that were read. */
static rt_err inlet_offsets_probe_marks(
	struct td_inlet *inlet, struct td_inlet_source *source, struct rt_errinfo *info)
{
	uint64_t found[TD_INLET_PARTITIONS];
	memset(found, 0xff, sizeof(found));
	RT_TRY(td_inlet_offsets_find(&source->kafka, (int64_t)source->mark_ms, found, info));
	for (uint32_t i = 0; i < source->kafka.partitions; i++) {
		if (found[i] < source->marks[i]) {
			inlet->replaced = i + 1;
			return td_inlet_fail_replaced(inlet, i, info);
		}
	}
	/* The marks are asked for, since the inlet does not see all records and their timestamps. */
	bool lacks_mark = false;
	for (uint32_t i = 0; i < source->kafka.partitions; i++) {
		found[i] = source->partitions[i].next;
		lacks_mark |= source->marks[i] == 0 && found[i] > 0;
	}
	if (lacks_mark) {
		const uint64_t soon_ms = rt_clock_wall_ms() + AHEAD_MS;
		source->mark_ms = source->newest_ms < soon_ms ? source->newest_ms + 1 : soon_ms;
		RT_TRY(td_inlet_offsets_find(
			&source->kafka, (int64_t)source->mark_ms, found, info));
		memcpy(source->marks, found, source->kafka.partitions * sizeof(*found));
	}
	return RT_OK;
}

/* A new topic with old timestamps has them at other offsets. Retention and compaction move those
 * too, so a difference only ends the connection: the next one reads the last records again. */
static rt_err inlet_offsets_probe_anchors(
	struct td_inlet_source *source, bool is_due, struct rt_errinfo *info)
{
	uint64_t found[TD_INLET_PARTITIONS];
	for (uint32_t i = 0; i < source->kafka.partitions; i++) {
		const Troupe__Inlets__Partition *read = &source->partitions[i];
		if (source->anchors[i].time_ms == 0 && read->last_ms != 0) {
			source->anchors[i] = (struct td_inlet_anchor){
				read->last, read->last_ms, {UINT64_MAX, UINT64_MAX}};
			is_due = true;
		}
	}
	for (int after = 0; is_due && after < 2; after++) {
		memset(found, 0xff, sizeof(found));
		RT_TRY(inlet_offsets_ask(&source->kafka, source->anchors, after, found, info));
		for (uint32_t i = 0; i < source->kafka.partitions; i++) {
			struct td_inlet_anchor *anchor = &source->anchors[i];
			const uint64_t now =
				found[i] <= anchor->offset ? found[i] : anchor->offset + 1;
			if (anchor->time_ms != 0 && anchor->found[after] != UINT64_MAX &&
				anchor->found[after] != now) {
				return RT_E_AGAIN;
			}
			anchor->found[after] = now;
		}
		source->anchored_ms = rt_clock_now_ms();
	}
	return RT_OK;
}

rt_err td_inlet_offsets_probe(struct td_inlet *inlet, struct td_inlet_source *source,
	bool is_thorough, struct rt_errinfo *info)
{
	RT_TRY(inlet_offsets_probe_marks(inlet, source, info));
	return inlet_offsets_probe_anchors(
		source, is_thorough || rt_clock_now_ms() >= source->anchored_ms + ANCHORS_MS, info);
}

/* kafka_topic.c - asks the brokers about a topic. */
#include "cmd/text.h"
#include "cmd/trouped/outlets/kafka_client.h"
#include "runtime/base/assert.h"

#define CALL_MS 5000

rt_err td_kafka_topic_find(struct td_kafka_access *access, rd_kafka_t *client,
	rd_kafka_topic_t *topic, struct td_kafka_layout *out, struct rt_errinfo *info)
{
	const struct rd_kafka_metadata *metadata = NULL;
	RT_TRY(td_kafka_check(access, "look up the topic",
		td_kafka.metadata(client, 0, topic, &metadata, CALL_MS), NULL, info));
	const bool is_listed = metadata->topic_cnt == 1;
	const rd_kafka_resp_err_t code =
		is_listed ? metadata->topics[0].err : RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
	*out = (struct td_kafka_layout){
		.partitions = is_listed ? (uint32_t)metadata->topics[0].partition_cnt : 0};
	for (uint32_t i = 0; i < out->partitions; i++) {
		out->is_unreplicated |= metadata->topics[0].partitions[i].replica_cnt == 1;
	}
	td_kafka.metadata_destroy(metadata);
	if (code == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART) {
		return rt_errinfo_set(info, RT_E_NOTFOUND, "the topic %s does not exist; create it",
			td_kafka.topic_name(topic));
	}
	return td_kafka_check(access, "use the topic", code, NULL, info);
}

bool td_kafka_topic_is_compacted(rd_kafka_t *client, const char *name)
{
	rd_kafka_queue_t *queue = RT_MUST(td_kafka.queue_new(client));
	rd_kafka_ConfigResource_t *topic =
		RT_MUST(td_kafka.ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, name));
	size_t count = 0;
	bool is = false;
	td_kafka.DescribeConfigs(client, &topic, 1, NULL, queue);
	rd_kafka_event_t *event = td_kafka.queue_poll(queue, CALL_MS / 5);
	const rd_kafka_DescribeConfigs_result_t *result =
		td_kafka.event_DescribeConfigs_result(event);
	const rd_kafka_ConfigResource_t **found =
		result != NULL ? td_kafka.DescribeConfigs_result_resources(result, &count) : NULL;
	const rd_kafka_ConfigEntry_t **entries =
		found != NULL && count > 0 ? td_kafka.ConfigResource_configs(found[0], &count)
					   : NULL;
	for (size_t i = 0; entries != NULL && i < count; i++) {
		is = is || (strcmp(td_kafka.ConfigEntry_name(entries[i]), "cleanup.policy") == 0 &&
				   strstr(cmd_text_field(td_kafka.ConfigEntry_value(entries[i])),
					   "compact") != NULL);
	}
	td_kafka.event_destroy(event);
	td_kafka.ConfigResource_destroy(topic);
	td_kafka.queue_destroy(queue);
	return is;
}

/*
 * kafka_library.h - loads librdkafka when the first Kafka outlet or inlet runs, so that a node without them
 * does not need the library.
 *
 * Threads:  any.
 */
#ifndef CMD_TROUPED_OUTLETS_KAFKA_LIBRARY_H
#define CMD_TROUPED_OUTLETS_KAFKA_LIBRARY_H

#include <librdkafka/rdkafka.h>

#include "runtime/base/err.h"

/* clang-format off */
#define TD_KAFKA_FUNCTIONS(X) \
	X(version) X(version_str) X(err2str) X(error_code) X(error_string) X(error_destroy) \
	X(error_is_retriable) X(consumer_poll) X(message_destroy) \
	X(conf_new) X(conf_destroy) X(conf_set) X(conf_set_opaque) X(conf_set_log_cb) \
	X(conf_set_dr_msg_cb) X(conf_set_socket_cb) X(conf_set_connect_cb) \
	X(new) X(destroy_flags) X(opaque) X(poll) X(flush) X(purge) X(produceva) \
	X(topic_new) X(topic_destroy) X(metadata) X(metadata_destroy) X(committed) \
	X(topic_partition_list_new) X(topic_partition_list_add) X(topic_partition_list_destroy) \
	X(consumer_group_metadata_new) X(consumer_group_metadata_destroy) \
	X(init_transactions) X(begin_transaction) X(send_offsets_to_transaction) \
	X(commit_transaction) X(abort_transaction) X(topic_name) \
	X(queue_new) X(queue_poll) X(queue_destroy) X(event_destroy) X(event_DescribeConfigs_result) \
	X(ConfigResource_new) X(ConfigResource_destroy) X(ConfigResource_configs) X(DescribeConfigs) \
	X(DescribeConfigs_result_resources) X(ConfigEntry_name) X(ConfigEntry_value) \
	X(assign) X(poll_set_consumer) X(offsets_for_times) X(header_cnt) \
	X(message_timestamp) X(message_headers) X(header_get_all)
/* clang-format on */

/* Each member is the library's function rd_kafka_NAME. Valid once td_kafka_load has succeeded. */
extern struct td_kafka_library {
/* NOLINTNEXTLINE(bugprone-macro-parentheses): the argument is a member's name */
#define TD_KAFKA_MEMBER(name) __typeof__(rd_kafka_##name) *name;
	TD_KAFKA_FUNCTIONS(TD_KAFKA_MEMBER)
#undef TD_KAFKA_MEMBER
} td_kafka;

/* Loads the library, unless it is loaded already. Returns RT_E_NOTFOUND if it is missing or too
 * old; a later call then retries. */
rt_err td_kafka_load(struct rt_errinfo *info);

#endif

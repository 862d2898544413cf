/* kafka_producer.c - connects to Kafka, reads the outlet's feed position that is stored there, and
 * publishes batches of events in Kafka transactions. */
#include "cmd/trouped/outlets/kafka_producer.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "actors/call/sweep_calls.h"
#include "cmd/text.h"
#include "proto/position.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "sharding/shard.h"

#define SLICE_MS       100 /* how often a resumable librdkafka call checks `cancelled` */
/* Total timeout of a librdkafka call that can be resumed, and so waits in slices of SLICE_MS. */
#define WAIT_MS        15000u
#define CALL_MS        5000 /* the timeout of the other librdkafka calls */
/* How long a commit is resumed. That outlasts a broker's restart, but must end, because only a new
 * client uses new credentials. */
#define COMMIT_MS      300000u
#define ABORT_MS       1000
#define TRANSACTION_MS 500u /* how long a transaction collects deliveries during catch-up */
#define CAREFUL_MS     30000u
/* The most shards whose position one consumer group stores. A broker keeps only 4,096 bytes of
 * metadata with an offset, so a position is split over several groups. */
#define GROUP_SHARDS   128u
#define GROUP_TEXT     112u
#define BATCH_BYTES    1000000u /* librdkafka's default for batch.size */
#define RECORD_BYTES   100u     /* the approximate size of a record's key and headers */
#define FIXED_FIELDS   6u       /* produceva arguments besides the attribute headers */

/* ---- errors ---- */

static rt_err producer_check_code(struct td_kafka_producer *producer, const char *step,
	rd_kafka_resp_err_t code, struct rt_errinfo *info)
{
	return td_kafka_check(&producer->access, step, code, NULL, info);
}

/* Converts librdkafka's `error`, which is NULL on success, to an rt_err, and frees it. */
static rt_err producer_check(struct td_kafka_producer *producer, const char *step,
	rd_kafka_error_t *error, struct rt_errinfo *info)
{
	if (error == NULL) {
		return RT_OK;
	}
	rt_err err = td_kafka_check(&producer->access, step, td_kafka.error_code(error),
		td_kafka.error_string(error), info);
	td_kafka.error_destroy(error);
	return err;
}

static bool producer_may_wait(const struct td_kafka_producer *producer, uint64_t since_ms)
{
	return !producer->cancelled && rt_clock_now_ms() - since_ms < WAIT_MS;
}

static void producer_note_rejection(
	struct td_kafka_producer *producer, rd_kafka_resp_err_t err, uint32_t number, size_t size)
{
	struct td_kafka_rejected *rejected = &producer->rejected;
	if (err != RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE &&
		err != RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE &&
		err != RD_KAFKA_RESP_ERR_INVALID_RECORD) {
		return;
	}
	rejected->total_bytes += size + RECORD_BYTES;
	if (rejected->count++ == 0 || size > rejected->size) {
		rejected->err = err;
		rejected->number = number;
		rejected->size = size;
	}
}

/* The delivery report callback. It is enabled for successes too: that wakes a flush at once, and
 * frees each record on the thread that allocated it. */
static void producer_on_delivery(rd_kafka_t *client, const rd_kafka_message_t *record, void *arg)
{
	(void)client;
	producer_note_rejection(RT_CONTAINER(arg, struct td_kafka_producer, access), record->err,
		(uint32_t)(uintptr_t)record->_private, record->len);
}

/* ---- the position in Kafka ---- */

struct producer_position {
	uint32_t count;
	uint64_t offsets[SH_SHARDS_MAX];
	uint32_t marks[SH_SHARDS_MAX];
};

static rt_err producer_parse_position(const struct td_sink_job *job, const char *text,
	struct producer_position *out, struct rt_errinfo *info)
{
	out->count = (uint32_t)job->delivery->n_shards;
	return job->delivery->n_shards <= SH_SHARDS_MAX &&
			       pr_position_parse_marked(text, out->offsets, out->marks, out->count)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_PROTO, "the delivery has an invalid position");
}

/* Writes the name of the Kafka consumer group that stores the outlet's position for the shards from
 * `first` on. Returns the number of shards in that group, at most GROUP_SHARDS. */
static uint32_t producer_group(const struct td_kafka_producer *producer,
	const struct producer_position *position, uint32_t first, char name[GROUP_TEXT])
{
	snprintf(name, GROUP_TEXT, first == 0 ? "%s" : "%s.%u", producer->access.id, first);
	return position->count - first < GROUP_SHARDS ? position->count - first : GROUP_SHARDS;
}

/* Returns a new list with only the topic's partition 0. The feed position is stored in the metadata
 * of the Kafka offset that is committed for that partition. */
static rd_kafka_topic_partition_list_t *producer_offsets_new(
	const struct td_kafka_producer *producer)
{
	rd_kafka_topic_partition_list_t *list = RT_MUST(td_kafka.topic_partition_list_new(1));
	(void)td_kafka.topic_partition_list_add(list, producer->home, 0);
	return list;
}

/* Sets `out` to the outlet's position as Kafka has it: the metadata of the offset that the consumer
 * group committed last, or "" if there is none. The text is malloc'd. */
static rt_err producer_read_group(struct td_kafka_producer *producer,
	const struct td_secrets *secrets, const char *group, char **out, struct rt_errinfo *info)
{
	rd_kafka_t *consumer = NULL;
	RT_TRY(td_kafka_client_new_consumer(&producer->access, secrets, group, &consumer, info));
	rd_kafka_topic_partition_list_t *list = producer_offsets_new(producer);
	const rd_kafka_topic_partition_t *found = &list->elems[0];
	rd_kafka_resp_err_t code = td_kafka.committed(consumer, list, CALL_MS);
	code = code != RD_KAFKA_RESP_ERR_NO_ERROR ? code : found->err;
	/* If an ACL denies the group, the call times out, and only a poll returns the cause. */
	rd_kafka_message_t *cause =
		code != RD_KAFKA_RESP_ERR_NO_ERROR ? td_kafka.consumer_poll(consumer, 0) : NULL;
	if (cause != NULL) {
		code = cause->err != RD_KAFKA_RESP_ERR_NO_ERROR ? cause->err : code;
		td_kafka.message_destroy(cause);
	}
	if (code == RD_KAFKA_RESP_ERR_NO_ERROR) {
		*out = RT_MUST(strndup(cmd_text_field(found->metadata), found->metadata_size));
	}
	td_kafka.topic_partition_list_destroy(list);
	td_kafka.destroy_flags(consumer, RD_KAFKA_DESTROY_F_NO_CONSUMER_CLOSE);
	return producer_check_code(producer, "read the outlet's position", code, info);
}

/* The outlet's position is stored both in the cluster and in Kafka; for each shard, takes the later
 * of the two. The cluster's is ahead if it has advanced over events that the outlet does not
 * publish, or if Kafka has expired its offset. Kafka's is ahead if the cluster has not saved the
 * position of the last Kafka transactions. */
static rt_err producer_load_position(struct td_kafka_producer *producer, struct td_sink_job *job,
	const struct td_secrets *secrets, struct rt_errinfo *info)
{
	struct producer_position position;
	RT_TRY(producer_parse_position(job, job->delivery->from, &position, info));
	for (uint32_t first = 0; first < position.count; first += GROUP_SHARDS) {
		char group[GROUP_TEXT], *text = NULL;
		uint64_t offsets[GROUP_SHARDS] = {0};
		uint32_t marks[GROUP_SHARDS] = {0};
		const uint32_t count = producer_group(producer, &position, first, group);
		const rt_err err = producer_read_group(producer, secrets, group, &text, info);
		const bool valid = text == NULL || text[0] == '\0' ||
				   pr_position_parse_marked(text, offsets, marks, count);
		free(text);
		RT_TRY(err);
		if (!valid) {
			return rt_errinfo_set(info, RT_E_PROTO,
				"another program has changed the offset of the consumer group %s; "
				"delete that group",
				group);
		}
		for (uint32_t i = 0; i < count; i++) {
			if (offsets[i] > position.offsets[first + i]) {
				position.offsets[first + i] = offsets[i];
				position.marks[first + i] = marks[i];
				job->status = TROUPE__CONSUMERS__STATUS__STATUS_STALE;
			}
		}
	}
	producer->position = RT_MUST(malloc(PR_POSITION_MAX(position.count)));
	pr_position_print_marked(
		position.offsets, position.marks, position.count, producer->position);
	return RT_OK;
}

/* Adds the outlet's feed position at the end of this delivery to the open Kafka transaction, as the
 * metadata of consumer group offsets. */
static rt_err producer_store_position(
	struct td_kafka_producer *producer, const struct td_sink_job *job, struct rt_errinfo *info)
{
	struct producer_position position;
	RT_TRY(producer_parse_position(job, job->delivery->to, &position, info));
	for (uint32_t first = 0; first < position.count; first += GROUP_SHARDS) {
		char name[GROUP_TEXT], text[PR_POSITION_MAX(GROUP_SHARDS)];
		pr_position_print_marked(position.offsets + first, position.marks + first,
			producer_group(producer, &position, first, name), text);
		rd_kafka_consumer_group_metadata_t *group =
			RT_MUST(td_kafka.consumer_group_metadata_new(name));
		rd_kafka_topic_partition_list_t *list = producer_offsets_new(producer);
		rd_kafka_topic_partition_t *offset = &list->elems[0];
		offset->offset = 0;
		offset->metadata = text;
		offset->metadata_size = strlen(text);
		rd_kafka_error_t *error = td_kafka.send_offsets_to_transaction(
			producer->client, list, group, CALL_MS);
		offset->metadata = NULL; /* Otherwise destroying the list would free `text`. */
		td_kafka.topic_partition_list_destroy(list);
		td_kafka.consumer_group_metadata_destroy(group);
		RT_TRY(producer_check(producer, "store the outlet's position", error, info));
	}
	return RT_OK;
}

/* ---- connecting ---- */

static void producer_disconnect(struct td_kafka_producer *producer)
{
	if (producer->began_ms != 0) {
		/* Aborts the open transaction. Otherwise readers would be blocked until the next
		 * producer or the broker's timeout aborts it. */
		(void)producer_check(
			producer, "", td_kafka.abort_transaction(producer->client, ABORT_MS), NULL);
	}
	if (producer->client != NULL) {
		(void)td_kafka.purge(
			producer->client, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT);
		(void)td_kafka.poll(producer->client, 0);
		while (producer->topic_count > 0) {
			td_kafka.topic_destroy(producer->topics[--producer->topic_count]);
		}
		td_kafka.destroy_flags(producer->client, 0);
	}
	free(producer->position);
	producer->client = NULL;
	producer->is_compacted = producer->is_unreplicated = false;
	producer->position = NULL;
	producer->began_ms = 0;
}

/* Fences the earlier producers, and waits until their last transaction has ended. */
static rt_err producer_fence(struct td_kafka_producer *producer, struct rt_errinfo *info)
{
	const uint64_t since_ms = rt_clock_now_ms();
	rd_kafka_error_t *error;
	while ((error = td_kafka.init_transactions(producer->client, SLICE_MS)) != NULL &&
		td_kafka.error_is_retriable(error) && producer_may_wait(producer, since_ms)) {
		td_kafka.error_destroy(error);
	}
	return producer_check(producer, "start transactions", error, info);
}

static rt_err producer_find_topic(struct td_kafka_producer *producer, const char *name,
	rd_kafka_topic_t **out, struct rt_errinfo *info)
{
	struct td_kafka_layout layout;
	for (size_t i = 0; i < producer->topic_count; i++) {
		*out = producer->topics[i];
		if (strcmp(td_kafka.topic_name(*out), name) == 0) {
			return RT_OK;
		}
	}
	RT_ARRAY_GROW(producer->topics, producer->topic_cap, producer->topic_count + 1);
	*out = producer->topics[producer->topic_count++] =
		RT_MUST(td_kafka.topic_new(producer->client, name, NULL));
	RT_TRY(td_kafka_topic_find(&producer->access, producer->client, *out, &layout, info));
	producer->is_unreplicated = producer->is_unreplicated || layout.is_unreplicated;
	producer->is_compacted =
		producer->is_compacted || td_kafka_topic_is_compacted(producer->client, name);
	return RT_OK;
}

/* Kafka 4.3 and 4.4 write no transaction marker to a partition that has no leader. The consumer
 * group then keeps a pending offset, and never returns a stable one. Aborting a transaction that
 * includes the group discards the pending offset, so that only the cluster's position can cover
 * those records. Committing the offset instead would lose those of an aborted transaction. */
static void producer_discard_pending_offsets(
	struct td_kafka_producer *producer, const struct td_sink_job *job)
{
	if (!producer->cancelled &&
		producer_check(producer, "", td_kafka.begin_transaction(producer->client), NULL) ==
			RT_OK) {
		/* Makes producer_disconnect abort the transaction. */
		producer->began_ms = rt_clock_now_ms();
		(void)producer_store_position(producer, job, NULL);
	}
}

static rt_err producer_connect(struct td_kafka_producer *producer, struct td_sink_job *job,
	const struct td_secrets *secrets, struct rt_errinfo *info)
{
	producer_disconnect(producer);
	td_kafka_clear_error(&producer->access);
	RT_TRY(td_kafka_client_new_producer(&producer->access, secrets, producer->batch_bytes,
		producer_on_delivery, &producer->client, info));
	RT_TRY(producer_fence(producer, info));
	td_kafka_clear_error(&producer->access);
	rd_kafka_topic_t *home;
	RT_TRY(producer_find_topic(producer, producer->home, &home, info));
	rt_err err = producer_load_position(producer, job, secrets, info);
	if (err == RT_E_IO) {
		producer_discard_pending_offsets(producer, job);
	}
	return err;
}

/* ---- transactions ---- */

/* The next two functions fill *field in place, because most of its 72 bytes are padding. */
static void producer_set_header(rd_kafka_vu_t *field, const char *name, struct rt_bytes value)
{
	field->vtype = RD_KAFKA_VTYPE_HEADER;
	field->u.header.name = name;
	field->u.header.val = value.data;
	field->u.header.size = (ssize_t)value.size;
}

static void producer_set_bytes(rd_kafka_vu_t *field, rd_kafka_vtype_t type, struct rt_bytes bytes)
{
	field->vtype = type;
	field->u.mem.ptr = (void *)(uintptr_t)bytes.data;
	field->u.mem.size = bytes.size;
}

/* Produces one record, whose timestamp is the time of publishing. With the event's own time,
 * Kafka's retention would delete old events as soon as they arrive. */
static rt_err producer_send(struct td_kafka_producer *producer, const struct td_sink_event *item,
	struct rt_errinfo *info)
{
	const struct pr_event *event = &item->event;
	struct rt_bytes value = {0}; /* stays NULL, a tombstone, for a deleted entity */
	if (!ac_event_is_deleted(event->manifest)) {
		value = event->payload.size > 0 ? event->payload : rt_bytes_str("{}");
	}
	struct td_attributes attributes;
	rd_kafka_vu_t fields[FIXED_FIELDS + TD_ATTRIBUTES_MAX];
	size_t count = 0;
	rd_kafka_topic_t *topic = producer->topics[0];
	if (item->topic != NULL || producer->is_by_type) {
		char name[AC_OUTLET_TOPIC_MAX + 1];
		(void)ac_outlet_topic(
			item->topic != NULL ? item->topic : producer->access.url.topic, event->type,
			name);
		RT_TRY(producer_find_topic(producer, name, &topic, info));
	}
	td_attributes_of(event, producer->source, &attributes);
	fields[count].vtype = RD_KAFKA_VTYPE_RKT;
	fields[count++].u.rkt = topic;
	fields[count].vtype = RD_KAFKA_VTYPE_MSGFLAGS;
	fields[count++].u.i = RD_KAFKA_MSG_F_COPY;
	fields[count].vtype = RD_KAFKA_VTYPE_OPAQUE;
	/* NOLINTNEXTLINE(performance-no-int-to-ptr): the pointer only carries the number */
	fields[count++].u.ptr = (void *)(uintptr_t)item->number;
	producer_set_bytes(&fields[count++], RD_KAFKA_VTYPE_KEY,
		item->key.size > 0 ? item->key : attributes.entity);
	producer_set_bytes(&fields[count++], RD_KAFKA_VTYPE_VALUE, value);
	if (producer->source[0] != '\0' && value.size > 0) {
		producer_set_header(
			&fields[count++], "content-type", rt_bytes_str("application/json"));
	}
	for (uint32_t i = 0; i < attributes.count; i++) {
		producer_set_header(
			&fields[count++], attributes.at[i].name, attributes.at[i].value);
	}
	rd_kafka_error_t *error;
	for (uint64_t since_ms = 0;
		(error = td_kafka.produceva(producer->client, fields, count)) != NULL;) {
		since_ms = since_ms != 0 ? since_ms : rt_clock_now_ms();
		producer_note_rejection(
			producer, td_kafka.error_code(error), item->number, value.size);
		if (td_kafka.error_code(error) != RD_KAFKA_RESP_ERR__QUEUE_FULL ||
			!producer_may_wait(producer, since_ms)) {
			break;
		}
		td_kafka.error_destroy(error);
		(void)td_kafka.poll(producer->client, 1);
	}
	return producer_check(producer, "send a record", error, info);
}

static rt_err producer_commit(struct td_kafka_producer *producer, struct rt_errinfo *info)
{
	const uint64_t since_ms = rt_clock_now_ms();
	rd_kafka_resp_err_t code;
	do {
		code = td_kafka.flush(producer->client, SLICE_MS);
	} while (code == RD_KAFKA_RESP_ERR__TIMED_OUT && producer_may_wait(producer, since_ms));
	RT_TRY(producer_check_code(producer, "deliver the records", code, info));
	/* Waits for the outcome, because a new producer cannot always learn it from the position
	 * (see producer_discard_pending_offsets). */
	rd_kafka_error_t *error;
	while ((error = td_kafka.commit_transaction(producer->client, CALL_MS)) != NULL &&
		td_kafka.error_is_retriable(error) && !producer->cancelled &&
		rt_clock_now_ms() - since_ms < COMMIT_MS) {
		td_kafka.error_destroy(error);
	}
	RT_TRY(producer_check(producer, "commit the transaction", error, info));
	producer->began_ms = 0;
	td_kafka_clear_error(&producer->access);
	return RT_OK;
}

static rt_err producer_publish(
	struct td_kafka_producer *producer, struct td_sink_job *job, struct rt_errinfo *info)
{
	if (producer->began_ms == 0 && job->count > 0) {
		RT_TRY(producer_check(producer, "begin a transaction",
			td_kafka.begin_transaction(producer->client), info));
		producer->began_ms = rt_clock_now_ms();
	}
	const uint64_t now_ms = rt_clock_now_ms();
	job->provisional = producer->began_ms != 0 && job->delivery->more &&
			   now_ms < producer->began_ms + TRANSACTION_MS &&
			   now_ms >= producer->careful_until_ms;
	const bool commits = producer->began_ms != 0 && !job->provisional;
	/* Add the position to the transaction before the records, which is faster. While the broker
	 * is still ending the previous transaction, librdkafka retries an offset after
	 * retry.backoff.ms, but a record only after 20 ms. */
	if (commits) {
		RT_TRY(producer_store_position(producer, job, info));
	}
	for (uint32_t i = 0; i < job->count; i++) {
		RT_TRY(producer_send(producer, &job->events[i], info));
	}
	if (commits) {
		RT_TRY(producer_commit(producer, info));
	}
	(void)td_kafka.poll(producer->client, 0);
	free(producer->position);
	producer->position = RT_MUST(strdup(job->delivery->to));
	return RT_OK;
}

/* Disconnects, and fails the job. A broker applies its size limit to a whole batch, and librdkafka
 * does not split a rejected batch. So batch.size is halved until the batches pass, or until a
 * single record is rejected. */
static void producer_report_failure(
	struct td_kafka_producer *producer, struct td_sink_job *job, const char *error)
{
	const struct td_kafka_rejected *rejected = &producer->rejected;
	const size_t batch_bytes = producer->batch_bytes > 0 ? producer->batch_bytes : BATCH_BYTES;
	/* This also delivers the last rejections to producer->rejected. */
	producer_disconnect(producer);
	job->status = TROUPE__CONSUMERS__STATUS__STATUS_FAILED;
	if (rejected->count == 0) {
		snprintf(job->error, sizeof(job->error), "%s", error);
	} else if (rejected->count > 1 && rejected->size < batch_bytes &&
		   rejected->err != RD_KAFKA_RESP_ERR_INVALID_RECORD) {
		producer->batch_bytes = (rejected->total_bytes < batch_bytes ? rejected->total_bytes
									     : batch_bytes) /
						2 +
					1;
		snprintf(job->error, sizeof(job->error),
			"a batch of records exceeds the topic's max.message.bytes; retrying with a "
			"batch.size of %zu",
			producer->batch_bytes);
	} else {
		job->failed_event = rejected->number;
		producer->careful_until_ms = rt_clock_now_ms() + CAREFUL_MS;
		snprintf(job->error, sizeof(job->error),
			"Kafka rejects the record, whose data has %zu bytes (%s); the limits are "
			"the "
			"topic's max.message.bytes and the outlet's message.max.bytes",
			rejected->size, td_kafka.err2str(rejected->err));
	}
}

void td_kafka_producer_run(struct td_kafka_producer *producer, struct td_sink_job *job,
	const struct td_secrets *secrets)
{
	struct rt_errinfo info = {0};
	rt_err err = RT_OK;
	/* Reconnects if the delivery does not continue the previous one: another node has run the
	 * outlet meanwhile, or the cluster has gone back to its saved position. */
	if (producer->client == NULL || strcmp(producer->position, job->delivery->from) != 0) {
		err = producer_connect(producer, job, secrets, &info);
	}
	producer->rejected = (struct td_kafka_rejected){0};
	if (err == RT_OK && job->status == TROUPE__CONSUMERS__STATUS__STATUS_STALE) {
		job->position = RT_MUST(strdup(producer->position));
	} else if (err != RT_OK || producer_publish(producer, job, &info) != RT_OK) {
		producer_report_failure(producer, job, info.text);
	}
	job->compacted = producer->is_compacted;
	job->unreplicated = producer->is_unreplicated;
}

void td_kafka_producer_init(
	struct td_kafka_producer *producer, const struct td_sink_options *options)
{
	*producer = (struct td_kafka_producer){0};
	const Troupe__Consumers__Outlet *outlet = options->joined->outlet;
	td_kafka_access_init(&producer->access, options->url, options->outlets->attempts);
	snprintf(producer->access.id, sizeof(producer->access.id), "troupe.%s.%" PRIu64,
		options->name, options->joined->created_ms);
	producer->access.is_transactional = true;
	producer->is_by_type = strstr(options->url->topic, AC_OUTLET_TYPE) != NULL;
	(void)ac_outlet_topic(options->url->topic,
		rt_bytes_str(outlet->n_types > 0 ? outlet->types[0] : ""), producer->home);
	if (options->joined->outlet->cloudevents) {
		td_attributes_source(options->joined->cluster, producer->source);
	}
}

void td_kafka_producer_done(struct td_kafka_producer *producer)
{
	producer_disconnect(producer);
	free(producer->topics);
	td_kafka_access_done(&producer->access);
}

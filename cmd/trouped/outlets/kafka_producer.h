/*
 * kafka_producer.h - publishes an outlet's deliveries to a topic exactly once.
 *
 * Each Kafka transaction contains records, and the feed position after them. The position is stored
 * as the metadata of a consumer group's offset, which Kafka commits or aborts with the records. A
 * new producer fences all earlier producers before it reads that position, so they cannot move it.
 *
 * A compacted topic of positions would be no more atomic, and would have to be created and scanned.
 *
 * Failure:  a commit that times out is resumed. After any other error the producer is destroyed,
 *           and the next one learns from the position whether the transaction was committed.
 *           This needs atomic transactions; kafka.md names the brokers that can break them.
 * Threads:  one thread, which may block for seconds. Any thread may set `cancelled`.
 */
#ifndef CMD_TROUPED_OUTLETS_KAFKA_PRODUCER_H
#define CMD_TROUPED_OUTLETS_KAFKA_PRODUCER_H

#include "cmd/trouped/outlets/attributes.h"
#include "cmd/trouped/outlets/kafka_client.h"

struct td_kafka_producer {
	struct td_kafka_access access;
	char source[TD_CLOUD_SOURCE_TEXT]; /* empty unless the outlet sends CloudEvents */
	_Atomic bool cancelled;            /* makes the running job fail soon */

	rd_kafka_t *client;                 /* NULL while disconnected */
	char home[AC_OUTLET_TOPIC_MAX + 1]; /* the topic whose offset holds the position */
	rd_kafka_topic_t **topics;          /* those that are known to exist, from `home` on */
	size_t topic_count, topic_cap;
	bool is_by_type, is_compacted, is_unreplicated;
	char *position;    /* the feed position at which the next delivery must begin */
	uint64_t began_ms; /* when the open transaction began; 0 if none is open */
	/* Until this time each delivery has its own transaction, so that a record which the broker
	 * rejects can be traced to its event. */
	uint64_t careful_until_ms;
	/* 0, or a smaller batch.size after the broker has rejected a batch as too large. */
	size_t batch_bytes;

	/* The records of the job that were rejected for their size or content. */
	struct td_kafka_rejected {
		uint32_t count;
		size_t total_bytes;
		/* This field and the next two describe the largest of the rejected records. */
		rd_kafka_resp_err_t err;
		uint32_t number;
		size_t size;
	} rejected;
};

void td_kafka_producer_init(
	struct td_kafka_producer *producer, const struct td_sink_options *options);
/* Aborts an open transaction, and disconnects. */
void td_kafka_producer_done(struct td_kafka_producer *producer);
/* Publishes the job's events, and sets the job's result. Connects first if necessary, using
 * `secrets`, which may be NULL. */
void td_kafka_producer_run(struct td_kafka_producer *producer, struct td_sink_job *job,
	const struct td_secrets *secrets);

#endif

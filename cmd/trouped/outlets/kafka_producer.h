/*
 * kafka_producer.h - publishes an outlet's deliveries to a topic exactly once.
 *
 * Each transaction has records, and the feed position after them. The position is the metadata of a
 * consumer group's offset, which Kafka commits or aborts with the records. A new producer fences all
 * earlier ones, and only then reads that position, so the position cannot move any more.
 *
 * Failure:  after any error the producer is destroyed. The next one learns from the position whether
 *           the transaction was committed, so no error needs to be classified.
 * Threads:  one, which blocks for seconds. Any thread may set `cancelled`.
 */
#ifndef CMD_TROUPED_OUTLETS_KAFKA_PRODUCER_H
#define CMD_TROUPED_OUTLETS_KAFKA_PRODUCER_H

#include "cmd/trouped/outlets/attributes.h"
#include "cmd/trouped/outlets/kafka_client.h"

struct td_kafka_producer {
	struct td_kafka_access access;
	char source[TD_CLOUD_SOURCE_TEXT]; /* empty unless it sends CloudEvents */
	_Atomic bool cancelled;            /* makes the running job fail soon */

	rd_kafka_t *client; /* NULL while it is not connected */
	rd_kafka_topic_t *topic;
	char *position;    /* where the next delivery must begin */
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
		rd_kafka_resp_err_t err; /* of the largest one, like the next two */
		uint32_t number;
		size_t size;
	} rejected;
};

void td_kafka_producer_init(
	struct td_kafka_producer *producer, const struct td_sink_options *options);
/* Aborts an open transaction, and disconnects. */
void td_kafka_producer_done(struct td_kafka_producer *producer);
/* Publishes the job's events, and sets its result. It connects if necessary, with these secrets,
 * which may be NULL. */
void td_kafka_producer_run(struct td_kafka_producer *producer, struct td_sink_job *job,
	const struct td_secrets *secrets);

#endif

/*
 * kafka_client.h - creates librdkafka's clients for one outlet: with its brokers, TLS and SASL, and
 * with the allowlist of effects checked at every connection.
 *
 * Threads:  the outlet's thread creates the clients. librdkafka's threads call back into this
 *           module, and any thread may call td_kafka_last_error.
 */
#ifndef CMD_TROUPED_OUTLETS_KAFKA_CLIENT_H
#define CMD_TROUPED_OUTLETS_KAFKA_CLIENT_H

#include <pthread.h>
#include <stdatomic.h>

#include "cmd/trouped/outlets/kafka_library.h"
#include "cmd/trouped/outlets/sink.h"

/* The state that the Kafka clients of one outlet share. It must outlive the clients. */
struct td_kafka_access {
	struct ac_outlet_url url;
	/* the producer's transactional.id; also names the first of the Kafka consumer groups whose
	 * offsets store the outlet's position */
	char id[96];
	const struct td_allowlist *allow;
	const char *authorities;
	_Atomic bool sends_plain_password; /* True if SASL is used without TLS. */

	pthread_mutex_t lock;
	char error[TD_SINK_ERROR_BYTES]; /* the last error of a connection; guarded by the lock */
	/* True if `error` says that the allowlist of hosts forbids a broker; guarded by the
	 * lock. */
	bool barred;
};

void td_kafka_access_init(struct td_kafka_access *access, const struct td_sink_options *options);
void td_kafka_access_done(struct td_kafka_access *access);

/* Creates the transactional producer. `on_delivery` is librdkafka's dr_msg_cb, and gets `access` as
 * its last argument. `batch_bytes` overrides batch.size unless it is 0. `secrets` may be NULL.
 * Returns RT_E_INVAL if a broker is not allowed, or a setting is invalid. */
RT_NODISCARD rt_err td_kafka_client_new_producer(struct td_kafka_access *access,
	const struct td_secrets *secrets, size_t batch_bytes,
	void (*on_delivery)(rd_kafka_t *, const rd_kafka_message_t *, void *), rd_kafka_t **out,
	struct rt_errinfo *info);
/* Creates a consumer for reading the offsets of `group`. Returns the same errors as above. */
RT_NODISCARD rt_err td_kafka_client_new_consumer(struct td_kafka_access *access,
	const struct td_secrets *secrets, const char *group, rd_kafka_t **out,
	struct rt_errinfo *info);

/* Copies the last connection error, or "", to `out`. librdkafka's functions mostly report only a
 * timeout, and this error is the cause. */
void td_kafka_last_error(struct td_kafka_access *access, char out[TD_SINK_ERROR_BYTES]);
void td_kafka_clear_error(struct td_kafka_access *access);

#endif

/*
 * kafka_client.h - creates librdkafka's clients for an outlet or inlet: with its brokers, TLS and SASL, and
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
	bool is_transactional;
	const struct td_allowlist *allow;
	const char *authorities;
	_Atomic bool sends_plain_password; /* True if SASL is used without TLS. */

	pthread_mutex_t lock;
	char error[TD_SINK_ERROR_BYTES]; /* the last error of a connection; guarded by the lock */
	/* True if `error` says that the allowlist of hosts forbids a broker; guarded by the
	 * lock. */
	bool barred;
};

/* Borrows the allowlist and the CAs of `attempts`. The caller then sets `id`. */
void td_kafka_access_init(struct td_kafka_access *access, const struct ac_outlet_url *url,
	const struct td_attempts *attempts);
/* Returns a reference to the secrets of the first broker in the URL that has any, or NULL. */
struct td_secrets *td_kafka_access_secrets(
	const struct td_kafka_access *access, struct td_secrets_file *file);
void td_kafka_access_done(struct td_kafka_access *access);

/* Creates an idempotent producer. `on_delivery` is librdkafka's dr_msg_cb, and gets `access` as
 * its last argument. `batch_bytes` overrides batch.size unless it is 0. `secrets` may be NULL.
 * Returns RT_E_INVAL if a broker is not allowed, or a setting is invalid. */
rt_err td_kafka_client_new_producer(struct td_kafka_access *access,
	const struct td_secrets *secrets, size_t batch_bytes,
	void (*on_delivery)(rd_kafka_t *, const rd_kafka_message_t *, void *), rd_kafka_t **out,
	struct rt_errinfo *info);
/* Creates a consumer that never joins `group`. Returns the same errors as above. */
rt_err td_kafka_client_new_consumer(struct td_kafka_access *access,
	const struct td_secrets *secrets, const char *group, rd_kafka_t **out,
	struct rt_errinfo *info);

/* Copies the last connection error, or "", to `out`. librdkafka's functions mostly report only a
 * timeout, and this error is the cause. */
void td_kafka_last_error(struct td_kafka_access *access, char out[TD_SINK_ERROR_BYTES]);
void td_kafka_clear_error(struct td_kafka_access *access);
/* Returns RT_OK for no error, and otherwise RT_E_IO with "cannot STEP: CAUSE". `why` may be NULL. */
rt_err td_kafka_check(struct td_kafka_access *access, const char *step, rd_kafka_resp_err_t code,
	const char *why, struct rt_errinfo *info);

/* ---- kafka_topic.c; both functions block for some seconds at most ---- */
struct td_kafka_layout {
	uint32_t partitions;
	bool is_unreplicated; /* a partition has a single replica */
};
/* Returns RT_E_NOTFOUND if the topic does not exist, or RT_E_IO. */
rt_err td_kafka_topic_find(struct td_kafka_access *access, rd_kafka_t *client,
	rd_kafka_topic_t *topic, struct td_kafka_layout *out, struct rt_errinfo *info);
/* Returns false too if the brokers do not tell. */
bool td_kafka_topic_is_compacted(rd_kafka_t *client, const char *name);

#endif

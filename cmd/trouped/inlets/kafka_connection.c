/* kafka_connection.c - connects an inlet to a topic, with the allowlist and secrets of effects. */
#include "cmd/trouped/inlets/inlets_core.h"
#include "runtime/base/container.h"

static void inlet_client_on_delivery(
	rd_kafka_t *client, const rd_kafka_message_t *record, void *arg)
{
	(void)client;
	if (record->err != RD_KAFKA_RESP_ERR_NO_ERROR) {
		RT_CONTAINER(arg, struct td_inlet_client, access)->failure = record->err;
	}
}

rt_err td_inlet_client_open(
	const struct td_inlet *inlet, struct td_inlet_client *kafka, struct rt_errinfo *info)
{
	const struct td_attempts *attempts = inlet->inlets->options.attempts;
	const bool produces = kafka == &inlet->outcomes;
	struct td_kafka_access *access = &kafka->access;
	struct td_secrets_file file;
	struct ac_outlet_url url;
	if (attempts == NULL) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "this node has no --effects-allow for the brokers");
	}
	RT_TRY(ac_outlet_url_read(
		produces ? inlet->settings->outcomes : inlet->settings->from, &url, info));
	td_kafka_access_init(access, &url, attempts);
	snprintf(access->id, sizeof(access->id), "troupe.inlet.%s", inlet->name);
	/* The effects thread owns the secrets that it has loaded. */
	rt_err err = td_secrets_file_init(&file, attempts->secrets.path, &attempts->allow, info);
	if (err == RT_OK) {
		struct td_secrets *secrets = td_kafka_access_secrets(access, &file);
		err = produces ? td_kafka_client_new_producer(access, secrets, 0,
					 inlet_client_on_delivery, &kafka->client, info)
			       : td_kafka_client_new_consumer(
					 access, secrets, access->id, &kafka->client, info);
		td_secrets_release(secrets);
	}
	td_secrets_file_done(&file);
	RT_TRY(err);
	kafka->topic = RT_MUST(td_kafka.topic_new(kafka->client, url.topic, NULL));
	struct td_kafka_layout layout;
	RT_TRY(td_kafka_topic_find(access, kafka->client, kafka->topic, &layout, info));
	kafka->partitions = layout.partitions;
	return RT_OK;
}

void td_inlet_client_close(struct td_inlet_client *kafka)
{
	if (kafka->client != NULL) {
		td_kafka.topic_destroy(kafka->topic);
		td_kafka.destroy_flags(kafka->client, RD_KAFKA_DESTROY_F_NO_CONSUMER_CLOSE);
	}
	if (kafka->access.allow != NULL) {
		td_kafka_access_done(&kafka->access);
	}
	*kafka = (struct td_inlet_client){0};
}

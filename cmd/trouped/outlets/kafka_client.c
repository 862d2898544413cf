/* kafka_client.c - librdkafka's configuration, and the callbacks that check and watch its
 * connections. */
#include "cmd/trouped/outlets/kafka_client.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <syslog.h>

#include "runtime/base/assert.h"
#include "runtime/base/descriptors.h"
#include "runtime/base/log.h"

/* librdkafka before 2.6.1 repeats a SCRAM nonce, which Kafka 4 reports as a wrong password. */
#define SCRAM_VERSION_MIN 0x02060100

struct kafka_setting {
	const char *name, *value;
};

/* The secrets file may override only some of these; secrets.c has that list. */
static const struct kafka_setting producer_settings[] = {
	/* Limits how long an open transaction blocks readers if no node runs the outlet any
	 * more. */
	{"transaction.timeout.ms", "30000"},
	/* Limits the transaction calls, which outlast their own timeout if a broker hangs. */
	{"socket.timeout.ms", "10000"},
	/* The partitioner of Java's producer, so that topics with the same keys can be joined. */
	{"partitioner", "murmur2_random"}, {"queue.buffering.max.kbytes", "32768"},
	/* A transaction that begins right after a commit is refused until the broker has written
	 * that commit's markers. The default would add 100 ms to each transaction. */
	{"retry.backoff.ms", "2"}, {NULL, NULL}};
static const struct kafka_setting consumer_settings[] = {{"enable.auto.commit", "false"},
	/* Makes the broker finish a pending transaction before it returns the group's offset. */
	{"isolation.level", "read_committed"},
	/* An inlet must not pass over messages that the topic has lost. */
	{"auto.offset.reset", "error"}, {"enable.partition.eof", "true"}, {"check.crcs", "true"},
	/* Requests for offsets wait behind a fetch. */
	{"fetch.wait.max.ms", "25"},
	/* A full queue stops the fetching for up to a second, so it must last that long. */
	{"queued.min.messages", "200000"}, {"queued.max.messages.kbytes", "32768"}, {NULL, NULL}};
static const struct kafka_setting shared_settings[] = {{"client.id", "troupe"},
	{"allow.auto.create.topics", "false"}, {"socket.nagle.disable", "true"},
	{"socket.keepalive.enable", "true"}, {"reconnect.backoff.max.ms", "1000"},
	{"ssl.endpoint.identification.algorithm", "https"}, {NULL, NULL}};

/* ---- callbacks, on librdkafka's threads ---- */

/* Records a connection error. An error from the allowlist (`barred`) takes precedence, because
 * librdkafka reports the same failure again as a bare "Permission denied". */
static void kafka_note_error(struct td_kafka_access *access, const char *text, bool barred)
{
	pthread_mutex_lock(&access->lock);
	if (barred || !access->barred) {
		snprintf(access->error, sizeof(access->error), "%s", text);
		access->barred = barred;
	}
	pthread_mutex_unlock(&access->lock);
}

static void kafka_on_log(
	const rd_kafka_t *client, int level, const char *facility, const char *text)
{
	struct td_kafka_access *access = td_kafka.opaque(client);
	const char *after_thread = strncmp(text, "[thrd:", 6) == 0 ? strstr(text, "]: ") : NULL;
	text = after_thread != NULL ? after_thread + 3 : text;
	rt_log(RT_LOG_DEBUG, "outlet", "%s: %s: %s", access->id, facility, text);
	if (level > LOG_INFO || (strcmp(facility, "FAIL") != 0 && strcmp(facility, "OIDC") != 0)) {
		return;
	}
	char explained[TD_SINK_ERROR_BYTES];
	if (td_kafka.version() < SCRAM_VERSION_MIN &&
		strstr(text, "invalid credentials with SASL mechanism SCRAM") != NULL) {
		snprintf(explained, sizeof(explained),
			"%s; Kafka 4 also rejects the right password, unless librdkafka is 2.6.1 "
			"or "
			"later, and this node has %s",
			text, td_kafka.version_str());
		text = explained;
	} else if (strstr(text, ": Disconnected") != NULL) {
		snprintf(explained, sizeof(explained),
			"%s; if that happens at every attempt, the broker may expect TLS "
			"(kafka+ssl://) or a SASL login",
			text);
		text = explained;
	}
	kafka_note_error(access, text, false);
}

static int kafka_on_socket(int family, int type, int protocol, void *arg)
{
	(void)arg;
	return rt_descriptors_socket(family, type, protocol);
}

/* Returns NULL if connecting to the broker at this address is allowed, or else the reason why
 * not. */
static const char *kafka_check_broker(
	const struct td_kafka_access *access, const char *broker, const struct sockaddr *address)
{
	struct td_target target;
	struct td_ip ip;
	char bracketed[TD_TARGET_TEXT];
	const char *port = strrchr(broker, ':');
	if (port != NULL && strchr(broker, ':') != port && broker[0] != '[') {
		snprintf(bracketed, sizeof(bracketed), "[%.*s]%s", (int)(port - broker), broker,
			port);
		broker = bracketed;
	}
	if (td_target_read(rt_bytes_str(broker), &target) != NULL ||
		!td_target_is_one_host(&target) || !td_allowlist_has(access->allow, &target)) {
		return "is not in --effects-allow";
	}
	if (address == NULL) {
		return NULL;
	}
	if (!td_ip_of_socket(address, &ip) ||
		!td_allowlist_has_address(access->allow, &target, &ip)) {
		return "has an address that is not public, and that is not in --effects-allow";
	}
	return access->sends_plain_password && td_ip_is_public(&ip)
		       ? "has a public address, so SASL needs kafka+ssl://"
		       : NULL;
}

/* Checks the allowlist, and connects. This also runs for brokers that librdkafka has discovered
 * through the first one. `broker` is HOST:PORT. */
static int kafka_on_connect(
	int fd, const struct sockaddr *address, int size, const char *broker, void *arg)
{
	const char *wrong = kafka_check_broker(arg, broker, address);
	if (wrong != NULL) {
		char text[TD_SINK_ERROR_BYTES];
		snprintf(text, sizeof(text), "the broker %s %s", broker, wrong);
		kafka_note_error(arg, text, true);
		return EACCES;
	}
	return connect(fd, address, (socklen_t)size) == 0 || errno == EINPROGRESS ? 0 : errno;
}

/* ---- settings ---- */

static rt_err kafka_set(
	rd_kafka_conf_t *conf, const char *name, const char *value, struct rt_errinfo *info)
{
	char why[256];
	return td_kafka.conf_set(conf, name, value, why, sizeof(why)) == RD_KAFKA_CONF_OK
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL, "librdkafka rejects %s: %s", name, why);
}

static rt_err kafka_set_all(
	rd_kafka_conf_t *conf, const struct kafka_setting *settings, struct rt_errinfo *info)
{
	for (; settings->name != NULL; settings++) {
		RT_TRY(kafka_set(conf, settings->name, settings->value, info));
	}
	return RT_OK;
}

static rt_err kafka_set_brokers(
	rd_kafka_conf_t *conf, const struct td_kafka_access *access, struct rt_errinfo *info)
{
	char list[AC_OUTLET_BROKERS_MAX * (PS_QUEUE_MAX + 1) + 1];
	size_t size = 0;
	for (uint32_t i = 0; i < access->url.host_count; i++) {
		const char *broker = access->url.hosts[i];
		const char *wrong = kafka_check_broker(access, broker, NULL);
		if (wrong != NULL) {
			return rt_errinfo_set(info, RT_E_INVAL, "the broker %s %s", broker, wrong);
		}
		size += (size_t)snprintf(
			list + size, sizeof(list) - size, "%s%s", i > 0 ? "," : "", broker);
	}
	return kafka_set(conf, "bootstrap.servers", list, info);
}

/* Applies the secrets' properties. Discards librdkafka's error text, which would quote a secret. */
static rt_err kafka_set_secrets(rd_kafka_conf_t *conf, struct td_kafka_access *access,
	const struct td_secrets *secrets, struct rt_errinfo *info)
{
	static const char *const protocols[2][2] = {
		{"plaintext", "sasl_plaintext"}, {"ssl", "sasl_ssl"}};
	bool sasl = false, has_mechanism = false;
	for (uint32_t i = 0; secrets != NULL && i < secrets->kafka_count; i++) {
		const struct td_kafka_property *property = &secrets->kafka[i];
		sasl = sasl || strncmp(property->name, "sasl.", strlen("sasl.")) == 0;
		has_mechanism = has_mechanism || strstr(property->name, "sasl.mechanism") != NULL;
		if (kafka_set(conf, property->name, property->value, NULL) != RT_OK) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"--effects-secrets, line %u: librdkafka does not know this "
				"property, or "
				"rejects its value",
				property->line);
		}
	}
	if (sasl && !has_mechanism) { /* librdkafka would try Kerberos. */
		return rt_errinfo_set(info, RT_E_INVAL,
			"--effects-secrets has a SASL login without a mechanism; add a line such "
			"as "
			"kafka = sasl.mechanism=PLAIN");
	}
	access->sends_plain_password = sasl && !access->url.tls;
	return kafka_set(conf, "security.protocol", protocols[access->url.tls][sasl], info);
}

/* Fills in a Kafka client's configuration. `own` has the settings that are specific to a producer
 * or to a consumer; Kafka properties in `secrets` may override them. */
static rt_err kafka_configure(rd_kafka_conf_t *conf, struct td_kafka_access *access,
	const struct td_secrets *secrets, const struct kafka_setting *own, struct rt_errinfo *info)
{
	td_kafka.conf_set_opaque(conf, access);
	td_kafka.conf_set_log_cb(conf, kafka_on_log);
	td_kafka.conf_set_socket_cb(conf, kafka_on_socket);
	td_kafka.conf_set_connect_cb(conf, kafka_on_connect);
	RT_TRY(kafka_set_brokers(conf, access, info));
	RT_TRY(kafka_set_all(conf, shared_settings, info));
	RT_TRY(kafka_set_all(conf, own, info));
	if (access->url.tls && access->authorities != NULL) {
		RT_TRY(kafka_set(conf, "ssl.ca.location", access->authorities, info));
	}
	return kafka_set_secrets(conf, access, secrets, info);
}

/* Creates a client, and takes ownership of `conf`. `err` is the result of filling `conf`. */
static rt_err kafka_create(rd_kafka_type_t type, rd_kafka_conf_t *conf, rt_err err,
	rd_kafka_t **out, struct rt_errinfo *info)
{
	char why[256];
	if (err == RT_OK && (*out = td_kafka.new(type, conf, why, sizeof(why))) == NULL) {
		err = rt_errinfo_set(info, RT_E_INVAL, "cannot create the client: %s", why);
	}
	if (err != RT_OK) {
		td_kafka.conf_destroy(conf);
	}
	return err;
}

rt_err td_kafka_client_new_producer(struct td_kafka_access *access,
	const struct td_secrets *secrets, size_t batch_bytes,
	void (*on_delivery)(rd_kafka_t *, const rd_kafka_message_t *, void *), rd_kafka_t **out,
	struct rt_errinfo *info)
{
	char batch[24];
	snprintf(batch, sizeof(batch), "%zu", batch_bytes);
	const struct kafka_setting last[] = {
		access->is_transactional ? (struct kafka_setting){"transactional.id", access->id}
					 : (struct kafka_setting){"enable.idempotence", "true"},
		{batch_bytes > 0 ? "batch.size" : NULL, batch}, {NULL, NULL}};
	RT_TRY(td_kafka_load(info));
	rd_kafka_conf_t *conf = RT_MUST(td_kafka.conf_new());
	td_kafka.conf_set_dr_msg_cb(conf, on_delivery);
	rt_err err = kafka_configure(conf, access, secrets, producer_settings, info);
	err = err != RT_OK ? err : kafka_set_all(conf, last, info);
	return kafka_create(RD_KAFKA_PRODUCER, conf, err, out, info);
}

rt_err td_kafka_client_new_consumer(struct td_kafka_access *access,
	const struct td_secrets *secrets, const char *group, rd_kafka_t **out,
	struct rt_errinfo *info)
{
	RT_TRY(td_kafka_load(info));
	rd_kafka_conf_t *conf = RT_MUST(td_kafka.conf_new());
	rt_err err = kafka_configure(conf, access, secrets, consumer_settings, info);
	err = err != RT_OK ? err : kafka_set(conf, "group.id", group, info);
	return kafka_create(RD_KAFKA_CONSUMER, conf, err, out, info);
}

/* ---- life cycle ---- */

void td_kafka_access_init(struct td_kafka_access *access, const struct ac_outlet_url *url,
	const struct td_attempts *attempts)
{
	*access = (struct td_kafka_access){
		.url = *url, .allow = &attempts->allow, .authorities = attempts->authorities};
	pthread_mutex_init(&access->lock, NULL);
}

struct td_secrets *td_kafka_access_secrets(
	const struct td_kafka_access *access, struct td_secrets_file *file)
{
	struct td_secrets *secrets = NULL;
	td_secrets_file_refresh(file);
	for (uint32_t i = 0; secrets == NULL && i < access->url.host_count; i++) {
		struct td_target target;
		if (td_target_read(rt_bytes_str(access->url.hosts[i]), &target) == NULL) {
			secrets = td_secrets_acquire(file, &target);
		}
	}
	return secrets;
}

void td_kafka_access_done(struct td_kafka_access *access)
{
	pthread_mutex_destroy(&access->lock);
}

void td_kafka_last_error(struct td_kafka_access *access, char out[TD_SINK_ERROR_BYTES])
{
	pthread_mutex_lock(&access->lock);
	memcpy(out, access->error, sizeof(access->error));
	pthread_mutex_unlock(&access->lock);
}

void td_kafka_clear_error(struct td_kafka_access *access)
{
	pthread_mutex_lock(&access->lock);
	access->error[0] = '\0';
	access->barred = false;
	pthread_mutex_unlock(&access->lock);
}

/* A timeout says nothing about its cause, so the last connection error replaces it. */
rt_err td_kafka_check(struct td_kafka_access *access, const char *step, rd_kafka_resp_err_t code,
	const char *why, struct rt_errinfo *info)
{
	char cause[TD_SINK_ERROR_BYTES];
	if (code == RD_KAFKA_RESP_ERR_NO_ERROR && why == NULL) {
		return RT_OK;
	}
	if (code == RD_KAFKA_RESP_ERR__TIMED_OUT || code == RD_KAFKA_RESP_ERR__TIMED_OUT_QUEUE ||
		code == RD_KAFKA_RESP_ERR__TRANSPORT || code == RD_KAFKA_RESP_ERR__WAIT_COORD ||
		code == RD_KAFKA_RESP_ERR__QUEUE_FULL) {
		td_kafka_last_error(access, cause);
		why = cause[0] != '\0' ? cause : "the brokers do not respond";
	}
	return rt_errinfo_set(
		info, RT_E_IO, "cannot %s: %s", step, why != NULL ? why : td_kafka.err2str(code));
}

/* outlet_url.c - splits an outlet's URL into its hosts and its topic. */
#include "actors/module/outlet_url.h"

#include <stdio.h>
#include <string.h>

#include "actors/module/plans.h"
#include "proto/wire.h"
#include "runtime/base/text.h"

#define KAFKA       "kafka://"
#define KAFKA_TLS   "kafka+ssl://"
#define KAFKA_PORT  ":9092"
#define TOPIC_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

bool ac_outlet_url_is_kafka(const char *text)
{
	return rt_text_begins(rt_bytes_str(text), KAFKA) ||
	       rt_text_begins(rt_bytes_str(text), KAFKA_TLS);
}

bool ac_outlet_is_shaped(const Troupe__Consumers__Outlet *outlet)
{
	return outlet->single || outlet->skip_imported || outlet->without_personal ||
	       outlet->mapper[0] != '\0' ||
	       (ac_outlet_url_is_kafka(outlet->url) && strstr(outlet->url, AC_OUTLET_TYPE) != NULL);
}

bool ac_outlet_topic(const char *pattern, struct rt_bytes type, char out[AC_OUTLET_TOPIC_MAX + 1])
{
	const char *mark = strstr(pattern, AC_OUTLET_TYPE);
	const int size = mark == NULL ? snprintf(out, AC_OUTLET_TOPIC_MAX + 1, "%s", pattern)
				      : snprintf(out, AC_OUTLET_TOPIC_MAX + 1, "%.*s%.*s%s",
						(int)(mark - pattern), pattern, RT_BYTES_ARG(type),
						mark + strlen(AC_OUTLET_TYPE));
	return size > 0 && strspn(out, TOPIC_CHARS) == (size_t)size && strcmp(out, ".") != 0 &&
	       strcmp(out, "..") != 0;
}

/* Adds a Kafka broker to url->hosts. Its address is validated like the host in an effect's URL. */
static rt_err outlet_url_add_broker(
	struct ac_outlet_url *url, struct rt_bytes broker, struct rt_errinfo *info)
{
	char text[PS_QUEUE_MAX + 32];
	if (url->host_count == AC_OUTLET_BROKERS_MAX) {
		return rt_errinfo_set(info, RT_E_TOOLARGE,
			"url: names more than %u brokers; a few are enough to find the others",
			AC_OUTLET_BROKERS_MAX);
	}
	snprintf(text, sizeof(text) - strlen(KAFKA_PORT), "http://%.*s", RT_BYTES_ARG(broker));
	const char *bracket = strrchr(text, ']');
	if (strchr(bracket != NULL ? bracket : text + strlen("http://"), ':') == NULL) {
		memcpy(text + strlen(text), KAFKA_PORT, sizeof(KAFKA_PORT));
	}
	return ac_effect_destination(text, url->hosts[url->host_count++], info);
}

static rt_err outlet_url_read_kafka(
	const char *text, struct ac_outlet_url *out, struct rt_errinfo *info)
{
	out->tls = rt_text_begins(rt_bytes_str(text), KAFKA_TLS);
	const char *at = text + strlen(out->tls ? KAFKA_TLS : KAFKA);
	if (strpbrk(at, "?#") != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"url: cannot have a query; Kafka's settings belong in the file of "
			"--effects-secrets");
	}
	do {
		size_t size = strcspn(at, ",/");
		RT_TRY(outlet_url_add_broker(out, rt_text_trim(rt_bytes_of(at, size)), info));
		at += size;
	} while (*at == ',' && *++at != '/');
	const char *topic = *at == '/' ? at + 1 : at;
	const size_t size = strlen(topic);
	char longest[PR_TYPE_MAX];
	memset(longest, 'a', sizeof(longest));
	if (!ac_outlet_topic(topic, rt_bytes_of(longest, sizeof(longest)), out->topic)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"url: expected kafka://HOST:PORT/TOPIC, with a topic of up to %u letters, "
			"digits, dots, hyphens and underscores",
			AC_OUTLET_TOPIC_MAX);
	}
	memcpy(out->topic, topic, size + 1);
	return RT_OK;
}

rt_err ac_outlet_url_read(const char *text, struct ac_outlet_url *out, struct rt_errinfo *info)
{
	*out = (struct ac_outlet_url){0};
	if (ac_outlet_url_is_kafka(text)) {
		return outlet_url_read_kafka(text, out, info);
	}
	if (!rt_text_begins(rt_bytes_str(text), "http://") &&
		!rt_text_begins(rt_bytes_str(text), "https://")) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"url: expected kafka://, kafka+ssl://, http:// or https:// at the start");
	}
	return ac_effect_destination(text, out->hosts[out->host_count++], info);
}

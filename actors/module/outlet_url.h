/*
 * outlet_url.h - parses the destination of an outlet (docs/outlets.md):
 *
 *   kafka://HOST[:PORT][,HOST[:PORT]...]/TOPIC   kafka+ssl://...   http://...   https://...
 *
 * Threads: any.
 */
#ifndef ACTORS_MODULE_OUTLET_URL_H
#define ACTORS_MODULE_OUTLET_URL_H

#include "persistence/timer.h"
#include "proto/consumers.pb-c.h"
#include "runtime/base/err.h"

#define AC_OUTLET_BROKERS_MAX 16u
#define AC_OUTLET_TOPIC_MAX   249u /* Kafka's limit */

struct ac_outlet_url {
	/* Each as HOST:PORT in lower case: the bootstrap brokers, or the one host of a webhook. */
	char hosts[AC_OUTLET_BROKERS_MAX][PS_QUEUE_MAX + 1];
	uint32_t host_count;
	char topic[AC_OUTLET_TOPIC_MAX + 1]; /* empty for a webhook */
	bool tls;                            /* only set for Kafka */
};

#define AC_OUTLET_TYPE "{type}" /* in a topic, it stands for the event's aggregate type */

/* Returns true if the outlet has a setting that nodes before 0.22.0 do not know. */
bool ac_outlet_is_shaped(const Troupe__Consumers__Outlet *outlet);
/* Writes the topic for events of this type. Returns false if that is no valid name of a topic. */
bool ac_outlet_topic(const char *pattern, struct rt_bytes type, char out[AC_OUTLET_TOPIC_MAX + 1]);
bool ac_outlet_url_is_kafka(const char *text);
/* Returns RT_E_INVAL or RT_E_TOOLARGE if the URL is invalid. The error quotes nothing of the URL,
 * which may contain a secret. */
rt_err ac_outlet_url_read(const char *text, struct ac_outlet_url *out, struct rt_errinfo *info);

#endif

/* event_readers.c - refreshes the node's copy of the catalog before consumers get events. The node
 * must know the release that wrote an event, to tell whether a consumer would misread the event
 * (actors/consumer/process/readers.h). */
#include "actors/consumer/consumers_core.h"

#define RETRY_MS 100u

static void readers_catalog_answered(void *owner, const struct ac_call *call)
{
	struct ac_consumers *host = owner;
	struct ac_consumer *consumer;
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		host->catalog.retry_ms = ac_consumers_now_ms(host) + RETRY_MS;
		return;
	}
	if (!ac_catalog_read_end(
		    host->options.registry, &host->catalog.read, call->out.payload, false)) {
		host->catalog.known = host->catalog.reading;
	}
	TAILQ_FOREACH (consumer, &host->consumers, in_host) {
		ac_consumer_wake(consumer);
	}
}

/* Checks that the local catalog has the releases that wrote the consumer's events. A release is in
 * the meta group's log before it writes its first event, but the node updates its copy of the
 * catalog only once a second. A node without that log learns that its copy is behind from its own
 * shards' logs (catalog_mark.h), and from the nodes that serve it the other shards' feeds. */
bool ac_readers_are_ready(struct ac_consumer *consumer)
{
	struct ac_consumers *host = consumer->host;
	if (host->catalog.known >= consumer->stream.meta_offset &&
		ac_catalog_meets(host->options.registry, consumer->stream.catalog_need)) {
		return true;
	}
	if (host->catalog.request == NULL && ac_consumers_now_ms(host) >= host->catalog.retry_ms) {
		host->catalog.reading = ac_consumers_meta_offset(host);
		host->catalog.read = ac_catalog_read_begin(host->options.registry);
		const struct pr_call in = {.kind = TROUPE__KIND__KIND_EVENTS,
			.type = rt_bytes_str(AC_CATALOG_TYPE),
			.id = rt_bytes_str(AC_CATALOG_ID),
			.payload =
				rt_bytes_of(host->catalog.read.payload, host->catalog.read.size)};
		ac_request_send(
			&host->port, &host->catalog.request, &in, readers_catalog_answered, host);
	}
	return false;
}

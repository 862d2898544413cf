/*
 * handover.c - moves the coordination of consumers when the feature `runs` is turned on. Until
 * then, one instance of the consumer service, on the meta group's leader, serves all consumers.
 * Afterwards each consumer is served by the leader of the shard that its name hashes to, its "home
 * shard".
 *
 * Nodes learn of the feature at different times, so an instance rejects calls from nodes that
 * disagree with it about the feature, and the senders retry. Projections and process managers need
 * no more than that, because their positions are stored elsewhere.
 *
 * A subscription's position is in its registry entry. So the meta group's instance lets the
 * deliveries in flight finish, and then saves the entry with `at_home` set. The home shard waits
 * for that entry, and meanwhile forwards the workers' Reports to the meta group. So no finished
 * delivery is repeated.
 *
 * Failure: both waits are bounded. After a timeout the home shard starts from the last saved
 *          position, as after a crash.
 */
#include "actors/call/operations.h"
#include "actors/catalog/features.h"
#include "actors/consumer/consumers_core.h"

#define DRAIN_MS 2000u
#define AWAIT_MS 3000u

static bool handover_is_on(const struct ac_consumers *host)
{
	return ac_feature_is_on(host->options.registry, AC_FEATURE_RUNS);
}

static bool handover_has_sessions(const struct ac_consumers *host, struct rt_bytes name)
{
	const struct ac_consumer *consumer = TAILQ_FIRST(&host->consumers);
	while (consumer != NULL &&
		(consumer->session_count == 0 || !rt_bytes_is(name, consumer->entry->name))) {
		consumer = TAILQ_NEXT(consumer, in_host);
	}
	return consumer != NULL;
}

bool ac_handover_admits(const struct ac_consumers *host, const struct ac_call *call)
{
	const struct pr_call *in = &call->in;
	if (ac_consumers_is_home(host)) {
		return handover_is_on(host) &&
		       (ac_consumers_home_of(in->id, host->options.shard_count) ==
				       host->options.shard->index ||
			       call->operation == AC_OP_CONSUMERS_LIST);
	}
	return !handover_is_on(host) ||
	       (call->operation == AC_OP_CONSUMERS_REPORT && handover_has_sessions(host, in->id));
}

/* ---- in the meta group ---- */

bool ac_handover_has_begun(const struct ac_consumers *host)
{
	return !ac_consumers_is_home(host) && handover_is_on(host);
}

static bool handover_is_delivering(const struct ac_consumer *consumer)
{
	const struct ac_consumer_session *session = TAILQ_FIRST(&consumer->sessions);
	while (session != NULL && session->ticket == 0) {
		session = TAILQ_NEXT(session, in_consumer);
	}
	return session != NULL;
}

static void handover_end_sessions(struct ac_consumer *consumer)
{
	while (!TAILQ_EMPTY(&consumer->sessions)) {
		ac_consumer_session_end(TAILQ_FIRST(&consumer->sessions), NULL);
	}
}

/* Ends a consumer's sessions on the meta group's leader, and marks a subscription as moved to its
 * home shard (the shard that serves it from now on). Returns false while a delivery or a save of
 * the registry entry must still finish. */
static bool handover_release(struct ac_consumer *consumer)
{
	const struct ac_consumers *host = consumer->host;
	Troupe__Consumer__Subscription *kept =
		ac_consumer_is_listed(consumer) ? consumer->entry->subscription : NULL;
	if (kept != NULL && !kept->at_home) {
		if (handover_is_delivering(consumer) &&
			ac_consumers_now_ms(host) < host->handover_ms + DRAIN_MS) {
			return false;
		}
		kept->at_home = consumer->dirty = true;
	}
	handover_end_sessions(consumer);
	return host->saving != consumer && (kept == NULL || !consumer->dirty);
}

void ac_handover_run(struct ac_consumers *host)
{
	if (host->handover_ms == 0) {
		host->handover_ms = ac_consumers_now_ms(host);
		ac_consumers_give_up(host);
	}
	struct ac_consumer *consumer, *next;
	TAILQ_FOREACH_SAFE (consumer, &host->consumers, in_host, next) {
		if (handover_release(consumer)) {
			ac_consumer_free(consumer);
		}
	}
}

/* ---- in a home shard ---- */

/* A subscription's entry that a restore or a recovery brought from another cluster is not waited
 * for. The consumer service on the meta group's leader does not serve such a subscription, so it
 * would never set `at_home` in the entry. */
bool ac_handover_awaits(struct ac_consumers *host, const Troupe__Consumer__Registration *entry)
{
	const uint64_t now_ms = ac_consumers_now_ms(host);
	if (!ac_consumers_is_home(host) || entry->subscription == NULL ||
		entry->subscription->at_home ||
		strcmp(entry->subscription->cluster, host->options.cluster) != 0) {
		return false;
	}
	host->handover_ms = host->handover_ms != 0 ? host->handover_ms : now_ms;
	return now_ms < host->handover_ms + AWAIT_MS;
}

/* Completes a worker's Report that was forwarded to the meta group. After an error the worker's
 * call keeps waiting, and this shard, the consumer's new home, later responds that the session has
 * ended. */
static void handover_relayed(void *owner, const struct ac_call *call)
{
	struct ac_consumer_waiter *waiter = owner;
	waiter->finished = call->out.code == TROUPE__CODE__CODE_OK;
	ac_consumers_wake(waiter->host);
}

void ac_handover_relay(struct ac_consumer_waiter *waiter)
{
	struct ac_consumers *host = waiter->host;
	if (host->loaded || host->handover_ms == 0 || waiter->relayed) {
		return;
	}
	const struct pr_call *report = &waiter->call->in;
	const struct pr_call in = {.kind = report->kind,
		.type = report->type,
		.id = report->id,
		.name = report->name,
		.payload = report->payload,
		.json = report->json,
		.by = report->by,
		.after = AC_CONSUMERS_GROUP_0 + host->options.shard_count};
	waiter->relayed = true;
	ac_request_send(&host->port, &waiter->request, &in, handover_relayed, waiter);
}

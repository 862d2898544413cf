/*
 * inlets.h - runs the cluster's inlets, which make commands of messages from Kafka and of webhooks
 * (docs/inlets.md, docs/kafka.md).
 *
 * A message is handled at least once, and its lasting command id (persistence/store.h) lets it take
 * effect only once. It is sent only after the earlier messages of its key have their outcome.
 *
 * Threads: one thread reports to the service (actors/inlets/inlets.h), and one runs each inlet. Any
 *          thread may call td_inlets_receive and td_inlets_status.
 * Order:   stop before the node closes; join once the node has completed all calls; then free. All
 *          functions after td_inlets_new accept NULL.
 */
#ifndef CMD_TROUPED_INLETS_INLETS_H
#define CMD_TROUPED_INLETS_INLETS_H

#include "cmd/trouped/effects/effects.h"

struct td_inlets;

/* What the members point to is borrowed until td_inlets_free. */
struct td_inlets_options {
	const struct td_attempts *attempts; /* for Kafka; NULL without the effects role */
	const char *secrets;                /* the file of --inlet-secrets, or NULL */
	const char *instance;
	/* Submits calls, which are linked by `next`, to the node in this process. */
	void (*submit)(void *arg, struct ac_call *chain);
	void *arg;
};

/* Returns RT_E_IO or RT_E_INVAL if the file of secrets cannot be used. */
rt_err td_inlets_new(
	const struct td_inlets_options *options, struct td_inlets **out, struct rt_errinfo *info);
rt_err td_inlets_start(struct td_inlets *inlets, uint32_t shard_count, struct rt_errinfo *info);
/* No call is submitted after it has returned. */
void td_inlets_stop(struct td_inlets *inlets);
void td_inlets_join(struct td_inlets *inlets);
void td_inlets_free(struct td_inlets *inlets);
/* Serves the query Receive. Its `done` may run at once. */
void td_inlets_receive(struct td_inlets *inlets, struct ac_call *call);
/* Appends the status field "inlets" and a comma, if there are any. */
void td_inlets_status(struct td_inlets *inlets, struct pr_buffer *fields);

#endif

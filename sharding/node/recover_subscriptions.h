/*
 * recover_subscriptions.h - carries outlets and subscriptions over into a recovered cluster.
 *
 * The registry of consumers is in the meta group's log, which a recovery starts afresh. Workers
 * register other consumers again, but the settings of outlets and subscriptions exist nowhere else.
 * Their positions are rows of their home shards, which count only for these entries; if a home is
 * lost, its entries' older positions remain. The entries keep the old cluster's id, so they deliver
 * nothing until an operator has decided how they go on (actors/consumer/subscription.c).
 *
 * Process managers stay registered too, so that sweeps wait for them before their workers are back.
 */
#ifndef SHARDING_NODE_RECOVER_SUBSCRIPTIONS_H
#define SHARDING_NODE_RECOVER_SUBSCRIPTIONS_H

#include "sharding/node/recover_positions.h"

/* Appends a record for each outlet and subscription to the meta group's new log. */
RT_NODISCARD rt_err sh_subscriptions_records(struct ps_store *store,
	const struct sh_positions *positions, struct sh_meta_log *log, struct rt_errinfo *info);

#endif

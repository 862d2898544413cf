/*
 * effects.h - the effects role: the sending side of the transactional outbox
 * (docs/sending-effects.md).
 *
 * It leases due effects from the leaders of the shards, sends their HTTP requests, and reports the
 * results. It stores nothing: if the node dies, its leases expire and the leaders hand the effects
 * out again. A leased effect is called a task. The same thread runs the outlets
 * (cmd/trouped/outlets/outlets.h).
 *
 * Threads:  the module has its own thread. Call new, start, stop and free from one thread, and
 *           td_effects_status from any.
 * Order:    stop while the node still serves calls; free after the node is closed.
 * Blocking: td_effects_stop waits up to 2 s for requests in flight, and half a second for the
 *           leaders to take back the other leases. A Kafka broker that hangs adds up to 6 s.
 */
#ifndef CMD_TROUPED_EFFECTS_EFFECTS_H
#define CMD_TROUPED_EFFECTS_EFFECTS_H

#include "actors/call/call.h"
#include "cmd/trouped/internal_client.h"
#include "proto/json.h"

#define TD_EFFECTS_BYTES (UINT64_C(64) << 20) /* memory limit for all leased effects */

struct td_effects;

/* Options for td_effects_new. Everything they point to is borrowed until td_effects_free. */
struct td_effects_options {
	const char *const *allow; /* the values of --effects-allow, each a comma-separated list */
	size_t allow_count;
	/* Paths of the secrets file (NULL for no secrets) and of the CA file (NULL for the system's
	 * CAs). */
	const char *secrets, *authorities;
	uint32_t limit;          /* maximum requests in flight to one destination */
	const char *instance;    /* this node's name in the status of outlets */
	struct td_client client; /* never opened; gives leader_transport.h the nodes' addresses */
};

/* Validates one value of --effects-allow. Returns RT_E_INVAL if it is malformed. */
rt_err td_effects_check(const char *allow, struct rt_errinfo *info);

/* Creates the module without starting its thread. Returns RT_E_INVAL or RT_E_IO if a setting is
 * invalid or a file cannot be used. */
rt_err td_effects_new(
	const struct td_effects_options *options, struct td_effects **out, struct rt_errinfo *info);
/* Starts the thread that sends effects. Pass 0 as shard_count if the number of shards is not known
 * yet. Returns RT_E_NOMEM if the thread cannot be started. */
rt_err td_effects_start(struct td_effects *effects, uint32_t shard_count, struct rt_errinfo *info);
/* Stops sending effects and releases the leases. This function and the later ones accept NULL. */
void td_effects_stop(struct td_effects *effects);
void td_effects_free(struct td_effects *effects);
/* Returns what holds the allowlist and the paths of the secrets and CAs, which never change; or NULL. */
const struct td_attempts *td_effects_attempts(const struct td_effects *effects);
/* Appends the status field "effects":{...}, followed by a comma. */
void td_effects_status(struct td_effects *effects, struct pr_buffer *fields);

#endif

/*
 * outlets.h - runs the cluster's outlets, which publish events to Kafka and to webhooks
 * (docs/outlets.md, docs/kafka.md).
 *
 * Every node with the effects role joins every outlet as a consumer (proto/consumers.proto). The
 * consumer service (actors/consumer/consumers.h) gives an outlet's deliveries to one of these
 * nodes, one at a time, and the node passes them to the outlet's sink (sink.h).
 *
 * Threads:  the effects thread.
 * Order:    open; stop, then wait until idle; close. The event loop ends when all sinks have
 *           closed; call td_outlets_done after that.
 */
#ifndef CMD_TROUPED_OUTLETS_OUTLETS_H
#define CMD_TROUPED_OUTLETS_OUTLETS_H

#include "cmd/trouped/effects/http_attempt.h"
#include "cmd/trouped/effects/leader_transport.h"

struct td_outlets {
	/* The owner sets the next four fields before td_outlets_open. They are borrowed. */
	uv_loop_t *loop;
	struct td_transport *transport;
	/* shared with effects: their allowlist of hosts, secrets and trusted CAs */
	struct td_attempts *attempts;
	const char *instance; /* this node's name in an outlet's status */

	LIST_HEAD(, td_outlet) all;
	struct td_mapped_job *abandoned; /* cancelled jobs whose mapper has yet to respond */
	uv_timer_t timer;
	uint64_t list_ms; /* when the list of outlets is read again */
	bool listing, stopping;
};

void td_outlets_open(struct td_outlets *outlets);
/* Stops taking deliveries, and leaves each outlet's session once its delivery has finished. */
void td_outlets_stop(struct td_outlets *outlets);
/* Returns true once this node has ended its sessions for all outlets, after td_outlets_stop. */
bool td_outlets_are_idle(const struct td_outlets *outlets);
/* Cancels the deliveries in flight. Call it before the transport and the attempts are closed. */
void td_outlets_close(struct td_outlets *outlets);
void td_outlets_done(struct td_outlets *outlets);

#endif

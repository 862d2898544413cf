/*
 * relay.h - sends a call with all fields of the wire, of which <troupe/client.h> offers some.
 *
 * Threads and memory: as troupe_client_submit.
 */
#ifndef PROTO_CLIENT_RELAY_H
#define PROTO_CLIENT_RELAY_H

#include <troupe/client.h>

#include "proto/wire.h"

/* call: without call_id and timeout_ms. done runs exactly once; for a call that cannot be sent, from
 * inside. Other limits than those of a whole message are the node's to check. */
void pr_client_relay(struct troupe_client *client, const struct pr_call *call, uint32_t timeout_ms,
	troupe_answer_fn *done, void *arg);
/* Likewise, with the client's timeout, for a call that does not wait for events. It shares a message
 * with other calls even if it reads events, so the caller bounds how large their answer gets. */
void pr_client_relay_batched(struct troupe_client *client, const struct pr_call *call,
	troupe_answer_fn *done, void *arg);

/* Copies why none of the client's nodes is trusted, or "". A call that was sent before tells that only
 * at its deadline, which for a long poll is far off. */
void pr_client_trust_error(struct troupe_client *client, char *out, size_t size);

#endif

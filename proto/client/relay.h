/*
 * relay.h - sends a call with every field of the wire protocol. <troupe/client.h> offers only some
 * of them.
 *
 * The rules for threads and memory are those of troupe_client_submit.
 */
#ifndef PROTO_CLIENT_RELAY_H
#define PROTO_CLIENT_RELAY_H

#include <troupe/client.h>

#include "proto/wire.h"

/* Submits a call, whose own call_id and timeout_ms must be unset. `done` runs exactly once; if the
 * call cannot be sent, it runs before this function returns. Only the size of the whole message is
 * checked here, and the node checks the other limits. */
void pr_client_relay(struct troupe_client *client, const struct pr_call *call, uint32_t timeout_ms,
	troupe_answer_fn *done, void *arg);
/* Like pr_client_relay with the client's default timeout, for a call that is not a long poll. The
 * call is batched with others even if it reads events, so the caller must bound the size of the
 * responses. */
void pr_client_relay_batched(struct troupe_client *client, const struct pr_call *call,
	troupe_answer_fn *done, void *arg);

/* Copies the reason why none of the client's nodes has a trusted certificate, or "". A call that
 * was already sent reports this only at its deadline, which for a long poll is far away. */
void pr_client_trust_error(struct troupe_client *client, char *out, size_t size);

#endif

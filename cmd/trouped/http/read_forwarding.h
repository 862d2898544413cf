/*
 * read_forwarding.h - forwards reads from a node without the write role to the nodes that store
 * the events: an entity's events and state, feeds and queries. Commands are not forwarded; their
 * error names a node to send them to.
 *
 * Threads:  any thread may forward calls or close the client. Calls complete on threads of the
 *           client library.
 * Blocking: closing the client waits at most 250 ms for the calls in flight.
 */
#ifndef CMD_TROUPED_HTTP_READ_FORWARDING_H
#define CMD_TROUPED_HTTP_READ_FORWARDING_H

#include "actors/call/call.h"
#include "runtime/base/err.h"

struct troupe_client;

RT_NODISCARD rt_err td_proxy_open(
	const char *urls, struct troupe_client **out, struct rt_errinfo *info);
/* Forwards the call, whose `done` then runs exactly once. Returns false, and leaves the call alone,
 * if `client` is NULL or calls of this kind are not forwarded. */
bool td_proxy_forward(struct troupe_client *client, struct ac_call *call);

#endif

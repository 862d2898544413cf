/*
 * proxy.h - reads that a node without the write role passes on to those that have the events:
 * streams, feeds and queries of entities. Commands are not among them: their error names a node.
 *
 * Threads:  take and close from any; calls are done on threads of the client library.
 * Blocking: close waits for what is under way, at most 250 ms.
 */
#ifndef CMD_TROUPED_HTTP_PROXY_H
#define CMD_TROUPED_HTTP_PROXY_H

#include "actors/contract/call.h"
#include "runtime/base/err.h"

struct troupe_client;

RT_NODISCARD rt_err td_proxy_open(
	const char *urls, struct troupe_client **out, struct rt_errinfo *info);
/* False: not a call for others. */
bool td_proxy_forward(struct troupe_client *client, struct ac_call *call);

#endif

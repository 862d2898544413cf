/*
 * http_core.h - the private state of the HTTP server, and the path of calls to the node and back.
 *
 * The server has one loop on its own thread, the accept loop, and one on each shard thread
 * (net/net.h). A shard thread must not block or compute for long, so it serves only light requests:
 * commands and queries under /v1 and the routes of applications, with a small, uncompressed body.
 * The connection moves to the accept loop for any other request, and when a call returns a large
 * result or a page of an event stream. So uploads, the OpenAPI document, metrics and the status
 * never delay a shard. A health probe on a connection of its own never leaves the accept loop, and
 * is answered even if a shard thread is stuck.
 *
 * Serving commands and queries on the shard threads saves two hand-overs, and lets HTTP use all
 * cores.
 *
 * Threads: a struct td_http_loop belongs to its thread. The fields of struct td_http_server are
 *          grouped by the threads that write them.
 */
#ifndef CMD_TROUPED_HTTP_HTTP_CORE_H
#define CMD_TROUPED_HTTP_HTTP_CORE_H

#include "actors/entity/shard.h"
#include "cmd/trouped/http/connection.h"
#include "cmd/trouped/http/http_server.h"
#include "cmd/trouped/http/metrics.h"
#include "cmd/trouped/http/request.h"
#include "runtime/base/budget.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "runtime/base/random.h"

/* The memory limit, in bytes, for all buffered request bodies, and separately for all unsent
 * responses. */
#define TD_HELD_MAX    (rt_budget(RT_BUDGET_HTTP) / 2)
/* The largest request body, and the largest result of a call, that a shard thread converts. */
#define TD_LIGHT_BYTES (16u * 1024u)

struct td_http_loop {
	struct td_net_loop base;
	uint64_t now_ms, now_ns; /* when the current callback began */
	struct td_thread_counters *thread_counters;
	struct td_request *idle; /* a free list of requests for reuse */
	uint32_t idle_count;
	struct rt_random random;
	struct pr_buffer head_text; /* Scratch buffer for the header of a response. */
	uint64_t date_s;
	char date[48]; /* the cached value of the Date header */
};

struct td_http_server {
	struct td_net net;

	/* Set when the server is opened. */
	_Alignas(RT_CACHELINE) struct td_http_server_options options;
	struct td_router *router;
	char url[300];
	struct td_caller internal_caller;
	uint32_t groups; /* the route groups that --routes enables, as enum td_group bits */
	struct td_http_metrics metrics;
	struct td_idempotency_cache *idempotency;

	/* Only the thread that accepts connections (the accept loop) writes the next fields. */
	bool closing; /* set only when no connection is on a shard thread any more */
	uint32_t uploads;
	uv_check_t after_poll;
	/* When a readiness check asked the shard threads for their status; 0 once they have
	 * responded. */
	uint64_t status_asked_ms;
	/* The last result of /health/ready, for each role that a probe can name. */
	struct td_ready_cache {
		uint64_t at_ms;
		bool ready;
	} ready_cache[3];
	/* Scratch space of sse.c. */
	struct ac_codec codec;
	struct td_sse_cursor *sse_cursor;

	/* Written by all loops: the requests in flight, how many of them are streams or wait for a
	 * token lookup, and the bytes of their bodies. */
	_Alignas(RT_CACHELINE) _Atomic uint32_t in_flight;
	_Atomic uint32_t streams, awaiting;
	_Atomic size_t body_bytes;
};

static inline struct td_http_server *td_http_server_of(const struct td_net_loop *loop)
{
	return RT_CONTAINER(loop->net, struct td_http_server, net);
}

static inline struct td_http_loop *td_http_loop_of(const struct td_http_conn *conn)
{
	return RT_CONTAINER(td_net_conn_loop(&conn->base), struct td_http_loop, base);
}

static inline void td_http_loop_read_clock(struct td_http_loop *loop)
{
	loop->now_ns = rt_clock_now_ns();
	loop->now_ms = loop->now_ns / RT_NS_PER_MS;
}

/* The functions init_loop and clear_loop of struct td_net_ops. */
void td_http_loop_init(struct td_net_loop *base);
void td_http_loop_clear(struct td_net_loop *base);

/* Authorizes request->call, whose `in` the caller has filled, and submits it with a deadline of
 * within_ms from now. The result is posted to the connection's thread later, which calls
 * td_request_answered. If `own` is true, the call runs with the server's own permissions, and its
 * response must not be shown to the client. */
void td_http_submit_call(struct td_request *request, uint32_t within_ms, bool own);
/* Like td_http_submit_call, for one or more calls that are zeroed except for `in`. Authorizes each
 * call by itself, and submits them in order. td_request_answered runs once, when all have
 * completed, and finds them in request->batch. */
void td_http_submit_batch(struct td_request *request, struct ac_call *calls, uint32_t count);
/* Puts the request into TD_CALLING, and prepares request->call as a handle for an asynchronous
 * result, without submitting it. The component that receives it must run its `done` exactly once,
 * from any thread. */
struct ac_call *td_http_deferred_call(struct td_request *request);

#endif

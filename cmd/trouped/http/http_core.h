/*
 * http_core.h - the private state of the HTTP server: its event loop, its connections, and the path
 * of calls to the node and back.
 *
 * Threads: the HTTP server's thread, except for the atomic fields at the end of struct
 *          td_http_server, which the threads that complete calls use too.
 */
#ifndef CMD_TROUPED_HTTP_HTTP_CORE_H
#define CMD_TROUPED_HTTP_HTTP_CORE_H

#include <stdatomic.h>
#include <uv.h>

#include "actors/entity/shard.h"
#include "cmd/trouped/http/admission.h"
#include "cmd/trouped/http/http_server.h"
#include "cmd/trouped/http/idempotency_cache.h"
#include "cmd/trouped/http/metrics.h"
#include "cmd/trouped/http/request.h"
#include "runtime/base/budget.h"
#include "runtime/base/random.h"

/* The memory limit, in bytes, for all buffered request bodies, and separately for all unsent
 * responses. */
#define TD_HELD_MAX (rt_budget(RT_BUDGET_HTTP) / 2)

struct td_requests {
	struct td_request *idle; /* a free list of requests for reuse */
	uint32_t idle_count, in_flight;
};

struct td_http_server {
	struct td_http_server_options options;
	struct td_router *router;
	/* The client for forwarding reads; NULL if this node has the write role. */
	struct troupe_client *elsewhere;
	char url[300];
	struct td_caller internal_caller;
	uint32_t groups; /* the enum td_group bits that are served */

	uv_thread_t thread;
	bool runs;
	/* The loop uses epoll directly, because with libuv each connection would cost a handle and
	 * three more system calls. */
	int epoll, wake;
	uv_sem_t stopped;

	/* Only the server's thread uses the fields from here to `finished`. */
	uint64_t now_ms, now_ns; /* when this loop iteration began */
	struct td_http_metrics metrics;
	struct td_http_admission admission;
	struct td_http_conn_list conns[TD_CONN_STATES];
	size_t body_bytes, unsent_bytes;
	struct td_requests requests;
	/* How many requests in flight stream events, upload files, or wait for a token lookup. */
	uint32_t streams, uploads, awaiting;
	struct ac_codec codec;
	/* The calls to submit to the node at the end of this loop iteration. */
	struct ac_call *chain, **chain_end;
	/* The completed calls taken from `finished`, oldest first. */
	struct ac_call *answered;
	struct rt_random random;
	struct td_idempotency_cache *idempotency;
	/* When a readiness check asked the shard threads for their status; 0 once they have
	 * responded. */
	uint64_t status_asked_ms;
	struct td_ready_cache {
		uint64_t at_ms;
		bool ready;
		/* The last result of /health/ready, for each role that can be asked for. */
	} ready_cache[3];
	bool stopping, closing;
	struct td_sse_cursor *sse_cursor; /* scratch space of sse.c */
	struct pr_buffer head_text;       /* Scratch buffer for the header of a response. */
	uint64_t date_s;
	char date[48]; /* the cached value of the Date header */
	char read_buffer[65536];

	/* The completed calls that other threads have pushed, newest first. */
	_Alignas(RT_CACHELINE) _Atomic(struct ac_call *) finished;
	/* The threads that have pushed a call and may still have to wake the loop. */
	_Atomic uint32_t answering;
	_Atomic bool sleeps;
	_Atomic int order; /* Tells the loop to stop or to close. */
};

struct td_request *td_http_request_acquire(struct td_http_server *server);
void td_http_request_release(struct td_request *request);
/* Authorizes request->call and submits it; all calls to the node go through here. The result
 * arrives by td_request_answered in a later loop iteration. If `own` is true, the call runs with
 * the server's own permissions, and its response must not be shown to the client. */
void td_http_submit_call(struct td_request *request, bool own);
/* Prepares request->call as a handle for an asynchronous result, without submitting it. The
 * component that receives it must run its `done` exactly once, from any thread. */
struct ac_call *td_http_deferred_call(struct td_request *request);

#endif

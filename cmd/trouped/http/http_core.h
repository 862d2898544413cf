/*
 * http_core.h - what requests need of the gateway: its thread's loop, its clients, and the
 * way of calls to the node and back.
 *
 * Threads: the gateway's, but `finished`, which is called on those that answer.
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

/* Bytes of all bodies that are held, and of all responses that nobody reads. */
#define TD_HELD_MAX (rt_budget(RT_BUDGET_HTTP) / 2)

struct td_requests {
	struct td_request *idle; /* kept to be used again */
	uint32_t idle_count, in_flight;
};

struct td_http_server {
	struct td_http_server_options options;
	struct td_router *router;
	struct troupe_client *elsewhere; /* NULL: this node has the write role */
	char url[300];
	struct td_caller internal_caller;
	uint32_t groups; /* of routes that are served */

	uv_thread_t thread;
	bool runs;
	int epoll,
		wake; /* no libuv: a connection would cost a handle and three more system calls */
	uv_sem_t stopped;

	/* The gateway's thread only. */
	uint64_t now_ms, now_ns; /* when the turn began */
	struct td_http_metrics metrics;
	struct td_http_admission admission;
	struct td_http_conn_list conns[TD_CONN_STATES];
	size_t body_bytes, unsent_bytes;
	struct td_requests requests;
	uint32_t streams, uploads, awaiting; /* of the requests under way */
	struct ac_codec codec;
	struct ac_call *chain, **chain_end; /* for the node, at the end of the turn */
	struct ac_call *answered;           /* taken from finished, the oldest first */
	struct rt_random random;
	struct td_idempotency_cache *idempotency;
	uint64_t status_asked_ms; /* the workers, who have not answered since; 0: they have */
	struct td_ready_cache {
		uint64_t at_ms;
		bool ready;
	} ready_cache[3]; /* health.c: the last, by the role that was asked for */
	bool stopping, closing;
	struct td_sse_cursor *sse_cursor; /* sse.c */
	struct pr_buffer head_text;       /* the header of a response */
	uint64_t date_s;
	char date[48]; /* its line */
	char read_buffer[65536];

	_Alignas(RT_CACHELINE) _Atomic(struct ac_call *) finished; /* the newest first */
	_Atomic uint32_t answering; /* threads between handing a call back and having woken us */
	_Atomic bool sleeps;
	_Atomic int order; /* of stop and close */
};

struct td_request *td_http_request_acquire(struct td_http_server *server);
void td_http_request_release(struct td_request *request);
/* The only way to the node, and it leads past the guard. The request's call comes back through
 * td_request_answered, in another turn of the loop. own: the gateway makes it for itself, and shows
 * the caller nothing of its answer. */
void td_http_submit_call(struct td_request *request, bool own);
/* A call that goes nowhere: whoever is given it calls done, once, from any thread. */
struct ac_call *td_http_deferred_call(struct td_request *request);

#endif

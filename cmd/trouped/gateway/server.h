/*
 * server.h - what requests need of the gateway: its thread's loop, the library's daemon, and the
 * way of calls to the node and back.
 *
 * Threads: the gateway's, but `finished`, which is called on those that answer.
 */
#ifndef CMD_TROUPED_GATEWAY_SERVER_H
#define CMD_TROUPED_GATEWAY_SERVER_H

#include <microhttpd.h>
#include <stdatomic.h>
#include <sys/queue.h>
#include <uv.h>

#include "actors/entity/shard.h"
#include "cmd/trouped/gateway/gateway.h"
#include "cmd/trouped/gateway/keys.h"
#include "cmd/trouped/gateway/request.h"
#include "runtime/base/random.h"
#include "runtime/sched/wake.h"

/* What a connection does; each but IDLE has a time limit of its own (sweep in clients.c). */
enum td_client_state {
	TD_CLIENT_IDLE,
	TD_CLIENT_HEADER, /* some of one has come */
	TD_CLIENT_BODY,
	TD_CLIENT_WAITING, /* for us */
	TD_CLIENT_READING, /* the response */
	TD_CLIENT_STREAM
};

struct td_client {
	LIST_ENTRY(td_client) link;
	int fd;
	enum td_client_state state;
	uint64_t since_ms;
	uint64_t received;   /* bytes, when it became IDLE */
	uint64_t body_bytes; /* of the request */
};

struct td_requests {
	struct td_request *idle; /* kept to be used again */
	uint32_t idle_count, under_way;
};

struct td_gateway {
	struct td_gateway_options options;
	struct td_router *router;
	struct troupe_client *elsewhere; /* NULL: this node has the write role */
	struct MHD_Daemon *daemon;
	struct MHD_Response *busy;
	struct MHD_Response *later; /* the same for clients that follow events */
	char url[300];

	uv_thread_t thread;
	bool runs;
	uv_loop_t loop;
	uv_poll_t poll;   /* the daemon's epoll */
	uv_timer_t timer; /* when the daemon wants to run without it */
	uv_timer_t sweep;
	struct rt_wake wake;
	uv_sem_t stopped;

	/* The gateway's thread only. */
	LIST_HEAD(, td_client) clients;
	struct td_requests requests;
	uint32_t streams, uploads; /* of the requests under way */
	struct ac_codec codec;
	struct ac_call *chain, **chain_end; /* for the node, at the end of the turn */
	struct rt_random random;
	struct td_keys *keys;
	uint64_t asked_ms; /* the workers, who have not answered since; 0: they have */
	bool refusing, ending;

	_Alignas(RT_CACHELINE) _Atomic(struct ac_call *) finished; /* the newest first */
	_Atomic uint32_t answering; /* threads between handing a call back and having woken us */
	_Atomic int order;          /* of stop and close */
};

struct td_request *td_server_request(struct td_gateway *gateway); /* NULL: too many */
/* 503 where there is no room for a request. */
enum MHD_Result td_server_refuse(struct td_gateway *gateway, struct MHD_Connection *connection);
/* The call comes back through td_request_answered, in another turn of the loop. */
void td_server_call(struct td_gateway *gateway, struct ac_call *call);
/* A call that goes nowhere: whoever is given it calls done, once, from any thread. */
struct ac_call *td_server_promise(struct td_request *request);
/* ---- clients.c ---- */
void td_server_client(struct td_client *client, enum td_client_state state);
/* The library's callback; arg: the gateway. */
void td_server_on_connection(void *arg, struct MHD_Connection *connection, void **context,
	enum MHD_ConnectionNotificationCode code);

#endif

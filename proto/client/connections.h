/*
 * connections.h - a client's TLS connections and its direct connections to leaders (routes.h), and
 * the thread that keeps them connected. They do the job of an nng REQ socket, which the client uses
 * for all other connections, at a fraction of the cost per message.
 *
 * All functions are reached through one table, troupe_tls. A program that is linked with
 * libtroupe.a but without OpenSSL simply lacks that table.
 *
 * Threads:  any thread may call. Callbacks run on the connections' thread or inside stop, never
 *           inside another call, and without the connections' lock. That lock is taken after the
 *           client's lock.
 * Memory:   an exchange borrows its message until it ends. The response is valid during the
 *           callback only.
 * Blocking: only stop blocks.
 */
#ifndef PROTO_CLIENT_CONNECTIONS_H
#define PROTO_CLIENT_CONNECTIONS_H

#include "proto/client/credentials.h"

#define PR_CONNECTIONS_MAX 16u /* maximum connections to the configured nodes */
#define PR_ROUTES_MAX      64u /* maximum direct connections to shard leaders */

struct pr_connections;
struct pr_connection;

enum pr_exchange_end {
	PR_EXCHANGE_ANSWERED,
	PR_EXCHANGE_UNSENT,
	PR_EXCHANGE_CANCELLED, /* cancelled after the message was sent */
	PR_EXCHANGE_BROKE      /* the connection broke after the message was sent */
};

/* One request message and its response. */
struct pr_exchange {
	void (*done)(void *arg, enum pr_exchange_end end, struct rt_bytes answer);
	void *arg;

	/* The remaining fields are private to the connection. */
	struct pr_exchange *next;
	struct rt_bytes message;
	uint32_t request_id; /* 0 until the message is sent */
	bool cancelled;
};

typedef void pr_connection_fn(void *arg, bool connected);

struct pr_tls_ops {
	/* Starts the thread. `trust` is NULL if no connection is to use TLS. `delivered` runs once
	 * after each group of responses that arrived together. Returns NULL on failure, with the
	 * reason in `info`. */
	struct pr_connections *(*open)(const struct pr_trust *trust, void (*delivered)(void *arg),
		void *arg, struct rt_errinfo *info);
	/* Adds a connection, which stays idle until `dial`. The peer's certificate must match
	 * `host`. */
	struct pr_connection *(*add)(struct pr_connections *connections, const char *url,
		const char *host, pr_connection_fn *changed, void *arg);
	void (*dial)(struct pr_connection *connection);
	/* Makes one attempt to connect an idle connection to this URL. If the attempt fails or the
	 * connection breaks later, the connection becomes idle again. */
	void (*dial_once)(struct pr_connection *connection, const char *url);
	/* Sends a message. exchange->done runs exactly once. */
	void (*send)(struct pr_connection *connection, struct pr_exchange *exchange,
		struct rt_bytes message);
	/* Cancels an exchange. Does nothing if the exchange is not in flight. */
	void (*cancel)(struct pr_connection *connection, struct pr_exchange *exchange);
	/* Copies why the last attempt to connect failed, or "". Returns true if the error is
	 * permanent. */
	bool (*last_error)(struct pr_connection *connection, char *out, size_t size);
	/* Ends all exchanges. No callback runs afterwards, and no send may follow. */
	void (*stop)(struct pr_connections *connections);
	void (*free)(struct pr_connections *connections);
};

extern const struct pr_tls_ops troupe_tls;

#endif

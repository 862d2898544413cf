/*
 * connections.h - a client's connections over TLS, and the thread that keeps them up: for tls+tcp what a
 * REQ socket of nng is for the other URLs.
 *
 * All of it is behind one table, so that a program can be linked with libtroupe.a and without
 * OpenSSL: then the table is not there.
 *
 * Threads:  any may call. Callbacks come from the thread, or from inside stop, never from inside
 *           another call, and without the lock of the lines. That is taken after the client's.
 * Memory:   the message of a ride is borrowed until its end, the answer for the callback.
 * Blocking: only stop.
 */
#ifndef PROTO_CLIENT_CONNECTIONS_H
#define PROTO_CLIENT_CONNECTIONS_H

#include "proto/client/credentials.h"

#define PR_CONNECTIONS_MAX 16u

struct pr_connections;
struct pr_connection;

enum pr_exchange_end {
	PR_EXCHANGE_ANSWERED,
	PR_EXCHANGE_UNSENT,
	PR_EXCHANGE_CANCELLED, /* when it was sent already */
	PR_EXCHANGE_BROKE      /* likewise */
};

/* A message and its answer. */
struct pr_exchange {
	void (*done)(void *arg, enum pr_exchange_end end, struct rt_bytes answer);
	void *arg;

	/* The line's. */
	struct pr_exchange *next;
	struct rt_bytes message;
	uint32_t request_id; /* 0: not sent yet */
	bool cancelled;
};

typedef void pr_connection_fn(void *arg, bool connected);

struct pr_tls_ops {
	/* NULL: info says why. */
	struct pr_connections *(*open)(const struct pr_trust *trust, struct rt_errinfo *info);
	/* host: that the certificate has to be for. Nothing happens before dial. */
	struct pr_connection *(*add)(struct pr_connections *connections, const char *url,
		const char *host, pr_connection_fn *changed, void *arg);
	void (*dial)(struct pr_connection *connection);
	/* ride->done runs once. */
	void (*send)(struct pr_connection *connection, struct pr_exchange *exchange,
		struct rt_bytes message);
	/* Harmless when it is not under way. */
	void (*cancel)(struct pr_connection *connection, struct pr_exchange *exchange);
	/* Why the last try to connect failed, "" if it did not. True: waiting will not help. */
	bool (*last_error)(struct pr_connection *connection, char *out, size_t size);
	/* Ends all rides. No send may follow, and no callback does. */
	void (*stop)(struct pr_connections *connections);
	void (*free)(struct pr_connections *connections);
};

extern const struct pr_tls_ops troupe_tls;

#endif

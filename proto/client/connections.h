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

#define PR_LINES_MAX 16u

struct pr_lines;
struct pr_line;

enum pr_ride_end {
	PR_RIDE_ANSWERED,
	PR_RIDE_UNSENT,
	PR_RIDE_CANCELLED, /* when it was sent already */
	PR_RIDE_BROKE      /* likewise */
};

/* A message and its answer. */
struct pr_ride {
	void (*done)(void *arg, enum pr_ride_end end, struct rt_bytes answer);
	void *arg;

	/* The line's. */
	struct pr_ride *next;
	struct rt_bytes message;
	uint32_t request; /* 0: not sent yet */
	bool cancelled;
};

typedef void pr_line_fn(void *arg, bool connected);

struct pr_carrier {
	/* NULL: info says why. */
	struct pr_lines *(*open)(const struct pr_trust *trust, struct rt_errinfo *info);
	/* host: that the certificate has to be for. Nothing happens before dial. */
	struct pr_line *(*add)(struct pr_lines *lines, const char *url, const char *host,
		pr_line_fn *changed, void *arg);
	void (*dial)(struct pr_line *line);
	/* ride->done runs once. */
	void (*send)(struct pr_line *line, struct pr_ride *ride, struct rt_bytes message);
	/* Harmless when it is not under way. */
	void (*cancel)(struct pr_line *line, struct pr_ride *ride);
	/* Why the last try to connect failed, "" if it did not. True: waiting will not help. */
	bool (*trouble)(struct pr_line *line, char *out, size_t size);
	/* Ends all rides. No send may follow, and no callback does. */
	void (*stop)(struct pr_lines *lines);
	void (*free)(struct pr_lines *lines);
};

extern const struct pr_carrier troupe_tls;

#endif

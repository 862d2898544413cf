/*
 * probes.h - the HTTP listener of --health, for workers and standbys. It serves the paths of a node's probes.
 *
 * Each connection gets one response. A new connection replaces the one that was accepted
 * TR_PROBES_MAX connections earlier, so idle clients cannot lock a probe out.
 *
 * Threads: one. It starts none, because the supervisor forks.
 */
#ifndef CMD_TROUPE_WORK_PROBES_H
#define CMD_TROUPE_WORK_PROBES_H

#include <poll.h>
#include <stdint.h>

#include "runtime/base/err.h"

#define TR_PROBES_MAX 32u

/* Why each probe fails, as text that needs no escapes in JSON. NULL if the probe succeeds. */
struct tr_health {
	const char *started, *live, *ready;
	const char *metrics; /* the response to /metrics, or NULL */
};

struct tr_probes {
	/* TR_PROBES_MAX connections and then the listener, within the array that the caller polls.
	 * The caller sets each to -1 and POLLIN at first, and closes them at the end. */
	struct pollfd *fds;
	uint32_t accepted;
	char requests[TR_PROBES_MAX][4096];
};

/* Listens at HOST:PORT. Returns RT_E_INVAL for a malformed address, or RT_E_IO. */
rt_err tr_probes_listen(struct tr_probes *probes, const char *address, struct rt_errinfo *info);
/* Serves the sockets that poll() has reported. It does not block. */
void tr_probes_serve(struct tr_probes *probes, const struct tr_health *health);

#endif

/*
 * loads.h - schedules and minimal ground times that are sent over HTTP: POST /loads and /config/...
 *
 * Each runs on a thread of its own, as a client of this node. A load that was promised (202) goes
 * on until it is done, over restarts too: its files are kept below the data directory (load_dir.h).
 * It has the rights and the name of the token that sent it. Anywhere but at the node's own socket
 * that takes the token itself, so there such a load ends with a restart.
 *
 * Threads:  open, stop and close from one thread.
 * Order:    open when the listener is there, before the gateway, which is given the routes; stop
 *           before both; close after the gateway.
 * Blocking: stop waits for what the cluster has been asked and not answered yet.
 */
#ifndef CMD_FLIGHT_LOADS_H
#define CMD_FLIGHT_LOADS_H

#include "runtime/base/err.h"

struct td_loads;
struct td_upload_route;

/* Goes on with what was cut off. data: the node's directory; url: where commands go. Both are
 * copied. */
RT_NODISCARD rt_err td_loads_open(
	const char *data, const char *url, struct td_loads **out, struct rt_errinfo *info);
void td_loads_stop(struct td_loads *loads);  /* idempotent; NULL is a no-op */
void td_loads_close(struct td_loads *loads); /* stops; NULL is a no-op */

/* For the gateway; ends with NULL. Valid until close. */
const struct td_upload_route *const *td_loads_routes(const struct td_loads *loads);

#endif

/*
 * loads.h - the HTTP routes that upload flight schedules and minimum ground times: POST /loads and
 * /config/...
 *
 * Each upload runs on a thread of its own, as a client of this node. A load that was accepted with
 * 202 continues until it is done, also across restarts: its files are kept in the data directory
 * (load_dir.h). It runs with the name and permissions of the token that sent it. Only the node's
 * local socket allows that without the token itself, which is never stored; without that socket, a
 * restart ends a load that was sent with a token.
 *
 * Threads:  call open, stop and close from one thread.
 * Order:    open after the RPC server and before the HTTP server, which is given the routes. Stop
 *           before both servers, and close after the HTTP server.
 * Blocking: stop waits for the commands that are in flight.
 */
#ifndef CMD_EXAMPLES_FLIGHT_LOADER_LOADS_H
#define CMD_EXAMPLES_FLIGHT_LOADER_LOADS_H

#include "runtime/base/err.h"

#define TD_LOADS_APPLICATION "flight" /* the example that the routes send commands to */

struct td_loads;
struct td_upload_route;

/* Creates the routes and resumes interrupted loads. `data` is the node's data directory, and `url`
 * is where commands are sent. Both are copied. */
rt_err td_loads_open(
	const char *data, const char *url, struct td_loads **out, struct rt_errinfo *info);
/* Stops all loads. May be called more than once, and does nothing for NULL. */
void td_loads_stop(struct td_loads *loads);
/* Stops all loads and frees them. Does nothing for NULL. */
void td_loads_close(struct td_loads *loads);

/* Returns the NULL-terminated list of routes for the HTTP server. It is valid until
 * td_loads_close. */
const struct td_upload_route *const *td_loads_routes(const struct td_loads *loads);

#endif

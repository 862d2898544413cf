/*
 * counters.h - request counters and latency histograms of one server (RPC or HTTP): calls by kind,
 * type and code, and HTTP responses by route and status.
 *
 * No value that a caller chooses becomes a label. A type that the registry does not know is counted
 * as "", and a route is counted by its pattern.
 *
 * Threads:  each thread that responds has its own td_thread_counters, so counting takes no lock and
 *           shares no cache line with another core. Any thread may read at the same time.
 * Memory:   half a KiB for each kind and type that a thread has seen, and 7 KiB for each route
 *           that it has served.
 */
#ifndef CMD_TROUPED_METRICS_COUNTERS_H
#define CMD_TROUPED_METRICS_COUNTERS_H

#include "actors/call/call.h"
#include "actors/catalog/registry.h"

/* The HTTP status that is counted if the client disconnects before the response, as in nginx. */
#define TD_STATUS_CLIENT_CLOSED 499

struct td_counters;
struct td_thread_counters;

/* Creates the counters of one server. `protocol` names that server in the metrics, as the value of
 * their label "door". If `registry` is NULL, no aggregate type is known. `protocol` and `registry`
 * must outlive the counters. */
struct td_counters *td_counters_new(const char *protocol, const struct ac_registry *registry);
/* Frees the counters, including those of all threads. Accepts NULL. */
void td_counters_free(struct td_counters *counters);
/* Creates the counters for one more thread; any thread may call it. */
struct td_thread_counters *td_counters_add_thread(struct td_counters *counters);

/* Counts a call that was rejected at once with `code`, a troupe.Code. */
void td_thread_counters_refusal(
	struct td_thread_counters *thread_counters, const struct pr_call *in, uint32_t code);
/* Counts `count` calls whose responses are sent together, each with a latency of `ns`
 * nanoseconds. */
void td_thread_counters_calls(struct td_thread_counters *thread_counters,
	const struct ac_call *calls, uint32_t count, uint64_t ns);
/* Returns the number of calls that got BUSY, not counting those that exceeded a token's own
 * limits. */
uint64_t td_counters_busy(const struct td_counters *counters);

/* Registers an HTTP route; routes are numbered from 0 in the order of these calls. Call it before
 * any thread is added. The strings must outlive the counters. */
void td_counters_add_route(struct td_counters *counters, const char *method, const char *pattern);
/* Counts one HTTP response for a route, with its status (200 to 999) and its latency in
 * nanoseconds. */
void td_thread_counters_response(
	struct td_thread_counters *thread_counters, uint32_t route, int status, uint64_t ns);

#endif

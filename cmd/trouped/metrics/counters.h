/*
 * counters.h - what a door has answered: calls by kind, type and code, responses by route and status,
 * and how long they took.
 *
 * Nothing that a caller chooses becomes a label. A type that the registry does not know is counted
 * as "", a route by its pattern.
 *
 * Threads: each thread that answers has a sheet of its own, so counting takes no lock and no line
 *          of another core's cache. Any thread may read meanwhile.
 * Memory:  half a KiB for each kind and type that a sheet has seen, 7 KiB for each route.
 */
#ifndef CMD_TROUPED_METRICS_COUNTERS_H
#define CMD_TROUPED_METRICS_COUNTERS_H

#include "actors/contract/call.h"
#include "actors/contract/registry.h"

#define TD_STATUS_CLIENT_CLOSED \
	499 /* the client has not waited for its response; as nginx says it */

struct td_counters;
struct td_thread_counters;

/* door: its label. registry NULL: no type is known. Both outlive it. */
struct td_counters *td_counters_new(const char *protocol, const struct ac_registry *registry);
void td_counters_free(struct td_counters *counters); /* with its sheets; NULL is a no-op */
struct td_thread_counters *td_counters_add_thread(struct td_counters *counters); /* any thread */

/* A call that is refused at once with `code`, a troupe.Code. */
void td_thread_counters_refusal(
	struct td_thread_counters *thread_counters, const struct pr_call *in, uint32_t code);
/* Calls whose answers leave together. */
void td_thread_counters_calls(struct td_thread_counters *thread_counters,
	const struct ac_call *calls, uint32_t count, uint64_t ns);
/* Calls that were answered BUSY, but for the limits of tokens. */
uint64_t td_counters_busy(const struct td_counters *counters);

/* Before anything is counted or read; they are numbered from 0. The texts outlive the tally. */
void td_counters_add_route(struct td_counters *counters, const char *method, const char *pattern);
/* One thread only. status: 200 to 999. */
void td_counters_response(struct td_counters *counters, uint32_t route, int status, uint64_t ns);

#endif

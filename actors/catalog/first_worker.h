/*
 * first_worker.h - lets the node of `troupe dev` wait for the types of its first worker.
 *
 * That node serves before its worker has started. Until the worker has declared its types or has
 * ended, a call for an unknown type gets UNAVAILABLE, which clients retry, instead of NOT_FOUND.
 * No other node waits.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_CATALOG_FIRST_WORKER_H
#define ACTORS_CATALOG_FIRST_WORKER_H

#include "actors/catalog/registry.h"

/* Begins the wait. Call it before the node serves. */
void ac_first_worker_await(struct ac_registry *registry);
/* Ends the wait. Does nothing if the node has never waited. */
void ac_first_worker_end_wait(const struct ac_registry *registry);
/* Takes a call whose type was found to be unknown. If a retry may find the type, fails the call
 * with UNAVAILABLE and returns true. */
bool ac_first_worker_defer(const struct ac_registry *registry, struct ac_call *call);

#endif

/*
 * requests.h - validates the calls to "$sweeps/all" (proto/sweeps.proto).
 *
 * Each check returns false, with the call failed, if the request is invalid.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_SWEEP_REQUESTS_H
#define ACTORS_SWEEP_REQUESTS_H

#include "actors/call/call.h"
#include "actors/call/sweep_calls.h"
#include "actors/catalog/registry.h"

bool ac_rule_check(
	const struct ac_registry *registry, const Troupe__Sweeps__Rule *rule, struct ac_call *call);
/* Checks the payload of the command Start or Rewrite. */
bool ac_start_check(const struct ac_registry *registry, const Troupe__Sweeps__Start *start,
	uint32_t shard_count, struct ac_call *call);
/* Checks the people to erase, or the event to redact, against the known aggregate types. The node's
 * copy of the catalog should therefore be up to date. */
bool ac_rewrite_check(const struct ac_registry *registry, const Troupe__Sweeps__Start *start,
	struct ac_call *call);
/* Returns true if a node before 0.23.0 could misread one of the markers that an erasure uses. */
bool ac_rewrite_has_exact_marks(
	const struct ac_registry *registry, const Troupe__Sweeps__Start *start);

/* Returns the id of the sweep that a query Status asks for, or 0. A malformed payload is ignored. */
uint64_t ac_status_id(const struct ac_call *call);

#endif

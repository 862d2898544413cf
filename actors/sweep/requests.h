/*
 * requests.h - validates the calls to "$sweeps/all" (proto/sweeps.proto).
 *
 * Each function returns false, with the call failed, if the request is invalid.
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
/* Returns RT_E_INVAL if an erasure may miss values, because a marker for its kind of people does not
 * fit an older version of its event. Only each type's shown release is judged, so that a corrected
 * deploy ends the error although the wrong marker outlasts its release. */
RT_NODISCARD rt_err ac_rewrite_check_marks(const struct ac_registry *registry,
	const Troupe__Sweeps__Start *start, struct rt_errinfo *info);
/* Returns true if a node before 0.23.0 could misread one of the markers that an erasure uses. */
bool ac_rewrite_has_exact_marks(
	const struct ac_registry *registry, const Troupe__Sweeps__Start *start);

#endif

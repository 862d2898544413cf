/*
 * rewrites.h - writes a patch record for each entity in which an erasure or a redaction has found
 * data to change.
 *
 * It works on one entity at a time, whose calls wait meanwhile (actors/entity/hold.h). The patch is
 * written only if the aggregate can replay the patched history, so a replacement value that breaks
 * the aggregate does no harm.
 *
 * Threads: the shard's thread.
 */
#ifndef ACTORS_SWEEP_REWRITES_H
#define ACTORS_SWEEP_REWRITES_H

#include "actors/consumer/feed/request.h"
#include "actors/entity/shard.h"
#include "actors/sweep/plan.h"

struct ac_rewrites;

struct ac_rewrites_options {
	struct ac_plan *plan;
	struct ac_shard *shard;
	const struct ac_request_port *port;
	bool (*is_open)(const struct ac_shard *shard);
	/* Runs once the work is over, and never inside ac_rewrites_start. */
	void (*done)(void *arg, bool has_written);
	void *arg;
};
struct ac_rewrites *ac_rewrites_start(const struct ac_rewrites_options *options);
/* Cancels what is left of the work. Does nothing if `rewrites` is NULL. */
void ac_rewrites_free(struct ac_rewrites *rewrites);

#endif

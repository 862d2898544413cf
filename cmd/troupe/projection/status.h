/*
 * status.h - parses the status of projections (read models) from a node's JSON response.
 *
 * Memory:  all strings are borrowed from the struct tr_model_list until tr_model_list_done.
 * Threads: one.
 */
#ifndef CMD_TROUPE_PROJECTION_STATUS_H
#define CMD_TROUPE_PROJECTION_STATUS_H

#include <jansson.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

struct tr_rebuild {
	bool runs, failed; /* whether a rebuild is running, and whether the last one failed */
	const char *state, *error;
	const char *last; /* how the last rebuild ended; "" if there was none */
	uint64_t generation, done, left, left_ms;
	double rate;
	bool rate_known;
};

struct tr_model_status {
	const char *name, *state, *error, *instance, *position;
	uint64_t version, generation, instances, shards, shard_count;
	uint64_t lag_events, lag_ms, applied, parked;
	uint64_t slot, bytes, old_bytes, rebuild_bytes, other_bytes;
	double rate;
	bool lag_known, caught_up;
	struct tr_rebuild rebuild;
	/* True if the projection runs in workers. Otherwise the following fields are empty. */
	bool in_workers;
	const char *database, *stopped_event;
	const json_t *owners;
};

struct tr_model_list {
	json_t *root;
	struct tr_model_status *items;
	size_t count;
};

/* Parses {"projections":[...]}, or the object of a single projection. Returns RT_E_PROTO for
 * anything else. */
rt_err tr_model_list_read(struct rt_bytes json, struct tr_model_list *out, struct rt_errinfo *info);
void tr_model_list_done(struct tr_model_list *models);

#endif

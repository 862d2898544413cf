/*
 * sweep.h - what the commands that remove data share (docs/removing.md).
 *
 * Threads:  one.
 * Blocking: until the sweep is complete. Interrupting the command does not stop the sweep.
 */
#ifndef CMD_TROUPE_SWEEP_SWEEP_H
#define CMD_TROUPE_SWEEP_SWEEP_H

#include <jansson.h>

#include "actors/call/sweep_calls.h"
#include "cmd/troupe/client.h"
#include "persistence/pid_table.h"
#include "proto/sweeps.pb-c.h"

#define TR_SWEEP_POLL_MS 100u

/* Calls "$sweeps/all": a command if `message` is given, and otherwise a query. On TR_DONE *out is
 * the response, which the caller frees with protobuf-c. */
struct tr_sweep_call {
	const char *name;
	const ProtobufCMessage *message;
	const ProtobufCMessageDescriptor *response;
};
enum tr_exit tr_sweep_call(const struct tr_options *options, struct troupe_client *client,
	const struct tr_sweep_call *call, void **out);

/* Returns false, and says why, unless --why gives a reason. */
bool tr_sweep_has_reason(const struct tr_options *options);
/* Runs a sweep and prints what it removes. Unless it is a dry run, waits until all replicas have
 * applied it. It chooses start->id. */
enum tr_exit tr_sweep_run(const struct tr_options *options, Troupe__Sweeps__Start *start);

/* ---- subjects.c ---- */

#define TR_SUBJECTS_KIB   200u /* so that they fit into one call */
#define TR_SUBJECTS_LIMIT "one erasure takes up to %u subjects and %u KiB; split the list"

struct tr_subjects {
	char *names[AC_SUBJECTS_MAX];
	size_t count, bytes;
	struct ps_pid_table known;
};
struct tr_subjects *tr_subjects_new(void);
void tr_subjects_free(struct tr_subjects *subjects);
/* Copies the name, unless the list has it. Returns false if the list is full. */
bool tr_subjects_add(struct tr_subjects *subjects, struct rt_bytes name);

/* ---- receipts.c ---- */

/* Returns false, and says why, if the cluster keeps receipts and has not stored this one. */
bool tr_receipt_store(const struct tr_options *options, const Troupe__Sweeps__Outcome *outcome);
/* Appends a line for each earlier erasure of the request's subjects, or a JSON array. */
enum tr_exit tr_receipts_show(const struct tr_options *options, const Troupe__Sweeps__Start *start,
	struct pr_buffer *out);

/* ---- replicas.c ---- */
/* Waits until every replica has applied the newest sweep of its shard, and has purged its files.
 * `least` has a sweep for each shard, which may not have reached any replica yet. */
enum tr_exit tr_replicas_await(const struct tr_options *options, const uint64_t *least);
/* Appends a line for each node that says how far it has come, or a JSON array. */
enum tr_exit tr_replicas_show(const struct tr_options *options, struct pr_buffer *out);

/* ---- projections.c ---- */
/* Names the projections of a type that do not forget deleted entities, on standard error. */
void tr_projections_name_unforgetting(const struct tr_options *options, const char *type);
struct tr_patched {
	uint64_t offsets[TR_SHARDS_MAX]; /* of each shard's newest patch, or 0 */
	bool has_deleted; /* one of the entities is deleted, so deletions count too */
};
/* Returns an array of the projections that still have removed data, each as {"name", "problem"}; or
 * NULL if they cannot be listed. With `patched` only erased values count, and it waits a while for
 * the projections that are told of them. */
json_t *tr_projections_with_data(
	const struct tr_options *options, const struct tr_patched *patched);
/* Makes the cluster drop the events that it has read ahead for consumers. Returns false, and says why,
 * if a consumer may still get an old value. Also names the outlets, because an erasure does not reach
 * what they have published. */
bool tr_consumers_reread(const struct tr_options *options);
/* Asks for the same, but waits for nothing. A sweep has waited for those that have a delivery in flight. */
void tr_consumers_drop_read_ahead(const struct tr_options *options);

#endif

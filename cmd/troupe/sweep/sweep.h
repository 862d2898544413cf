/*
 * sweep.h - what the commands that remove data share (docs/removing.md, docs/erasing.md).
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

/* Calls "$sweeps/all": a query if the name is Status or `message` is NULL, and otherwise a command.
 * On TR_DONE *out is the response, which the caller frees with protobuf-c. Returns TR_USAGE if
 * `client` is NULL, because tr_client_open has failed. */
struct tr_sweep_call {
	const char *name;
	const ProtobufCMessage *message;
	const ProtobufCMessageDescriptor *response;
};
enum tr_exit tr_sweep_call(const struct tr_options *options, struct troupe_client *client,
	const struct tr_sweep_call *call, void **out);

/* Fetches what sweeps have removed, and how many deleted entities await their erasure in other
 * entities. Returns NULL on failure; otherwise the caller frees the response. */
Troupe__Sweeps__Removals *tr_sweep_removals(
	const struct tr_options *options, struct troupe_client *client);

/* Prints an error and returns false unless --why gives a valid reason. */
bool tr_sweep_has_reason(const struct tr_options *options);
/* Runs a sweep and prints what it removes. Except in a dry run, waits until all replicas have
 * applied the sweep. Sets start->id. */
enum tr_exit tr_sweep_run(const struct tr_options *options, Troupe__Sweeps__Start *start);
/* Runs a sweep with `now`, without printing its counts or waiting for the replicas. */
enum tr_exit tr_sweep_quietly(const struct tr_options *options, struct troupe_client *client);

/* ---- subjects.c ---- */

#define TR_SUBJECTS_KIB   200u /* so that the subjects fit into one call */
#define TR_SUBJECTS_LIMIT "one erasure takes up to %u subjects and %u KiB; split the list"

struct tr_subjects {
	char *names[AC_SUBJECTS_MAX];
	size_t count, bytes;
	struct ps_pid_table known;
};
struct tr_subjects *tr_subjects_new(void);
void tr_subjects_free(struct tr_subjects *subjects);
/* Adds a copy of the name, unless it is in the list already. Returns false if the list is full. */
bool tr_subjects_add(struct tr_subjects *subjects, struct rt_bytes name);

/* ---- receipts.c ---- */

/* Stores the receipt of an erasure or redaction. Prints an error and returns false on failure. A
 * cluster that does not keep receipts counts as success. */
bool tr_receipt_store(const struct tr_options *options, const Troupe__Sweeps__Outcome *outcome);
/* Appends the earlier erasures of the request's subjects, as one line each or as a JSON array. */
enum tr_exit tr_receipts_show(const struct tr_options *options, const Troupe__Sweeps__Start *start,
	struct pr_buffer *out);

/* ---- replicas.c ---- */
/* Waits until every replica has applied its shard's newest sweep, and no longer has the removed
 * data in its files. `least` is the lowest sweep number to wait for in each shard; that sweep may
 * not have reached any replica yet. */
enum tr_exit tr_replicas_await(const struct tr_options *options, const uint64_t *least);
/* Appends each node's progress with the sweeps, as one line each or as a JSON array. */
enum tr_exit tr_replicas_show(const struct tr_options *options, struct pr_buffer *out);

/* ---- projections.c ---- */
/* Prints on standard error which projections of the type keep the data of deleted entities. */
void tr_projections_name_unforgetting(const struct tr_options *options, const char *type);
struct tr_patched {
	/* The offset of each shard's newest patch (a record that changes stored events), or 0. */
	uint64_t offsets[TR_SHARDS_MAX];
	/* True if an erased entity is deleted, so projections must also have dropped its data. */
	bool has_deleted;
};
/* Returns an array of the projections that still have removed data, each as {"name", "problem"}; or
 * NULL if they cannot be listed. With `patched`, only erased values count, and the function waits
 * up to --timeout for running projections to apply the changes. */
json_t *tr_projections_with_data(
	const struct tr_options *options, const struct tr_patched *patched);
/* Makes the cluster drop the events that it has read ahead for consumers. Prints an error and
 * returns false if a consumer may still get an old value. Also lists the outlets, because an
 * erasure does not change what they have published. */
bool tr_consumers_reread(const struct tr_options *options);
/* Like tr_consumers_reread, makes the cluster drop the events that it has read ahead, but does not
 * wait: a sweep has already waited for the consumers that have a delivery in flight. */
void tr_consumers_drop_read_ahead(const struct tr_options *options);
/* Fails if a consumer of the type does not run, and sweeps would wait for it. */
enum tr_exit tr_consumers_check_running(const struct tr_options *options, const char *type);
/* Names the inlets with a topic or parked messages, which no erasure changes. */
void tr_consumers_name_inlets(const struct tr_options *options);

#endif

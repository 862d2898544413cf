/*
 * source.h - where a rehearsal reads: a cluster, or the node of a restored backup.
 *
 * It asks for the node's status twice a second, to see whether the cluster is taking commands.
 *
 * Threads:  the main one. Answers come on the client's threads and are handed over under a lock.
 * Blocking: tr_source_open; else the owner polls `wake`.
 */
#ifndef CMD_TROUPE_REHEARSE_SOURCE_H
#define CMD_TROUPE_REHEARSE_SOURCE_H

#include <jansson.h>
#include <sys/queue.h>
#include <uv.h>

#include "actors/contract/declared.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/work/buffer.h"
#include "proto/troupe.pb-c.h"

/* It lives until `done` has run or the source is closed. */
struct tr_request {
	STAILQ_ENTRY(tr_request) next;
	struct tr_source *source;
	void (*done)(struct tr_request *request); /* may be NULL */
	bool pending;
	int code;
	struct tr_buffer answer; /* the payload, or else the error; the owner frees it */
};
STAILQ_HEAD(tr_request_list, tr_request);

struct tr_source {
	struct troupe_client *client;
	int wake; /* an eventfd */
	uv_mutex_t mutex;
	struct tr_request_list answered;

	uint32_t shard_count;
	json_t *status; /* as it was at the start */
	Troupe__TypeList *types;
	struct ac_registry *catalog;

	struct tr_request status_request;
	uint64_t status_ms, commands;
	bool busy; /* the node took commands when it was last asked */
};

/* backup_url NULL: the cluster of the options. Unless the result is TR_DONE, the reason is on
 * standard error. Close the source in any case. */
enum tr_exit tr_source_open(
	struct tr_source *source, const struct tr_options *options, const char *backup_url);
void tr_source_close(struct tr_source *source); /* also one that is all zero */

/* NULL: the cluster has no such type. */
const Troupe__AggregateType *tr_source_type(const struct tr_source *source, const char *name);
/* Can it show states of the type: does it run in the node, or is a worker for it connected? */
bool tr_source_runs(const struct tr_source *source, const Troupe__AggregateType *type);

void tr_source_call(
	struct tr_source *source, struct tr_request *request, const struct pr_call *call);
/* Runs `done` of the requests that have been answered. */
void tr_source_step(struct tr_source *source);

static inline struct rt_bytes tr_request_answer(const struct tr_request *request)
{
	return rt_bytes_of(request->answer.data, request->answer.size);
}

#endif

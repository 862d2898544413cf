/*
 * source.h - the source from which a rehearsal reads history: a cluster, or the node of a restored
 * backup.
 *
 * The source fetches the node's status twice a second, to see whether the cluster is busy with
 * commands.
 *
 * Threads:  the main thread. Responses arrive on the client's threads, and are handed over under a
 *           lock.
 * Blocking: only tr_source_open; otherwise the owner polls `wake`.
 */
#ifndef CMD_TROUPE_REHEARSE_SOURCE_H
#define CMD_TROUPE_REHEARSE_SOURCE_H

#include <jansson.h>
#include <sys/queue.h>
#include <uv.h>

#include "actors/catalog/declared.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/work/buffer.h"
#include "proto/troupe.pb-c.h"

/* One call to the source. The struct must stay valid until `done` has run or the source is
 * closed. */
struct tr_request {
	STAILQ_ENTRY(tr_request) next;
	struct tr_source *source;
	/* Called with the response; may be NULL. */
	void (*done)(struct tr_request *request);
	bool pending;
	int code;
	/* The payload if `code` is OK, else the error text. The request's owner frees it. */
	struct tr_buffer answer;
};
STAILQ_HEAD(tr_request_list, tr_request);

struct tr_source {
	struct troupe_client *client;
	int wake; /* an eventfd that is readable when responses are waiting */
	uv_mutex_t mutex;
	struct tr_request_list answered;

	uint32_t shard_count;
	json_t *status; /* the node's status when the source was opened */
	Troupe__TypeList *types;
	struct ac_registry *catalog;

	struct tr_request status_request;
	uint64_t status_ms, commands;
	bool busy; /* true if the node was handling commands at the last status check */
};

/* Connects to the node at `backup_url`, or to the cluster of the options if that is NULL. Prints
 * the reason unless it returns TR_DONE. Call tr_source_close even after a failure. */
enum tr_exit tr_source_open(
	struct tr_source *source, const struct tr_options *options, const char *backup_url);
/* Closes the source. Does nothing for a zeroed struct. */
void tr_source_close(struct tr_source *source);

/* Returns the aggregate type with this name, or NULL if the cluster has no such type. */
const Troupe__AggregateType *tr_source_type(const struct tr_source *source, const char *name);
/* Returns true if the source can compute states of the type: the type runs inside the node, or a
 * worker for it is connected. */
bool tr_source_runs(const struct tr_source *source, const Troupe__AggregateType *type);

void tr_source_call(
	struct tr_source *source, struct tr_request *request, const struct pr_call *call);
/* Runs the `done` callbacks of the requests whose responses have arrived. */
void tr_source_step(struct tr_source *source);

#endif

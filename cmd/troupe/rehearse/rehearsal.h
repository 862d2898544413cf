/*
 * rehearsal.h - the state that the parts of `troupe rehearse` share (docs/rehearsal.md). A
 * rehearsal replays stored history through new code, and writes nothing.
 *
 *   command.c      reads the options, and iterates over the types
 *   rehearsal.c    polls all sockets and processes
 *   backup_node.c  restores a backup and runs a node on it
 *   source.c       calls the cluster; listing.c gets the entity ids from it
 *   program.c      acts as the node for a worker program; ipc_server.c is its socket
 *   replayer.c     schedules the entities of one type; replay.c replays one entity
 *   compare.c      compares two states; report.c prints the results
 *
 * Threads: one, besides those of the client library.
 */
#ifndef CMD_TROUPE_REHEARSE_REHEARSAL_H
#define CMD_TROUPE_REHEARSE_REHEARSAL_H

#include <limits.h>

#include "cmd/troupe/rehearse/listing.h"
#include "cmd/troupe/rehearse/program.h"
#include "cmd/troupe/rehearse/report.h"

struct tr_rehearsal {
	const struct tr_options *options;
	char self[PATH_MAX]; /* path of the running troupe program */
	/* A private directory for sockets; empty until it is created. */
	char sockets[TR_SOCKET_PATH - 16];
	/* A private directory for the restored backup; empty if there is none. */
	char data[PATH_MAX];
	struct tr_subprocess node; /* the node that serves the restored backup */
	/* the call that declares an aggregate type to the restored backup's node */
	struct tr_request declaration;
	struct tr_source source;
	struct tr_listing listing;
	struct tr_program programs[TR_SIDES]; /* programs[TR_OLD] runs only with --against */
	struct tr_report report;
	const char *type; /* the type being replayed; NULL before the first */
	/* The number of entities whose findings were printed, and of entities whose findings were
	 * only counted because of --limit. */
	uint64_t listed, unlisted;
	bool incomplete; /* true if a comparison could not be made */
	/* TR_DONE until the rehearsal fails. The error has then been printed, and everything
	 * stops. */
	enum tr_exit failure;
};

/* Makes SIGINT, SIGTERM and SIGHUP fail the rehearsal instead of killing it, so that it cleans
 * up. */
void tr_rehearsal_catch_signals(void);
/* Polls once, for at most `most_ms`, and handles what is ready. Returns false if the rehearsal has
 * failed. */
bool tr_rehearsal_wait(struct tr_rehearsal *rehearsal, uint32_t most_ms);
/* Fails the rehearsal with this exit code and message. Only the first failure is printed. */
void tr_rehearsal_fail(struct tr_rehearsal *rehearsal, enum tr_exit code, const char *format, ...)
	RT_PRINTF(3, 4);
/* Fails the rehearsal with the error of a request. `what` names the request's purpose for the
 * message, such as "list entities". */
void tr_rehearsal_fail_request(
	struct tr_rehearsal *rehearsal, const struct tr_request *request, const char *what);

/* ---- backup_node.c ---- */
/* Restores --backup into rehearsal->data and starts a node on it. Returns false if the rehearsal
 * has failed. */
bool tr_backup_node_start(struct tr_rehearsal *rehearsal, char out_url[TR_SOCKET_PATH + 8]);
/* Declares a type to the node that serves the restored backup, as a worker would, without taking
 * any work. If the type ran as a C module in the original cluster, this node lacks that module, and
 * would otherwise serve none of the type's events. */
void tr_backup_node_declare(struct tr_rehearsal *rehearsal, const struct ac_type *type);

#endif

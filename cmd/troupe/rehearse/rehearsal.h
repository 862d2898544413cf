/*
 * rehearsal.h - what the parts of `troupe rehearse` share (docs/rehearsal.md).
 *
 *   command.c     reads the options, and goes through the types
 *   rehearsal.c   waits for all sockets and processes
 *   backup_node.c    makes a node of a backup
 *   source.c      calls the cluster; listing.c gets the ids of entities from it
 *   program.c     plays the node for a program; ipc_server.c is its socket
 *   replayer.c    takes the entities of a type from the source through the programs; replay.c, one
 *   compare.c     compares two states; report.c prints
 *
 * Threads: one, besides those of the client.
 */
#ifndef CMD_TROUPE_REHEARSE_REHEARSAL_H
#define CMD_TROUPE_REHEARSE_REHEARSAL_H

#include <limits.h>

#include "cmd/troupe/rehearse/listing.h"
#include "cmd/troupe/rehearse/program.h"
#include "cmd/troupe/rehearse/report.h"

struct tr_rehearsal {
	const struct tr_options *options;
	char self[PATH_MAX];               /* this program */
	char sockets[TR_SOCKET_PATH - 16]; /* a private directory; empty: none */
	char data[PATH_MAX];               /* likewise, for a restored backup */
	struct tr_subprocess node;         /* of that backup */
	struct tr_request declaration;     /* to that node */
	struct tr_source source;
	struct tr_listing listing;
	struct tr_program programs[TR_SIDES]; /* the old one runs only with --against */
	struct tr_report report;
	const char *type;          /* that is being replayed; NULL: none yet */
	uint64_t listed, unlisted; /* entities with findings */
	bool incomplete;           /* some comparison has failed */
	enum tr_exit failure;      /* not TR_DONE: said, and everything stops */
};

/* From now on SIGINT, SIGTERM and SIGHUP are failures, so that the rehearsal cleans up. */
void tr_rehearsal_catch_signals(void);
/* Waits once, for so long at most, and handles what has come. False: the rehearsal has failed. */
bool tr_rehearsal_wait(struct tr_rehearsal *rehearsal, uint32_t most_ms);
/* Only the first failure is printed. */
void tr_rehearsal_fail(struct tr_rehearsal *rehearsal, enum tr_exit code, const char *format, ...)
	RT_PRINTF(3, 4);
/* Fails with the answer to a request that was to do `what`. */
void tr_rehearsal_fail_request(
	struct tr_rehearsal *rehearsal, const struct tr_request *request, const char *what);

/* ---- backup_node.c ---- */
/* Restores --backup into rehearsal->data and starts a node on it. False: the rehearsal has failed. */
bool tr_backup_node_start(struct tr_rehearsal *rehearsal, char out_url[TR_SOCKET_PATH + 8]);
/* Without its module the node serves no events of a type that ran in the nodes. This declares the
 * type to it, as a worker would that then takes no turns. */
void tr_backup_node_declare(struct tr_rehearsal *rehearsal, const struct ac_type *type);

#endif

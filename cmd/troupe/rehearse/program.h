/*
 * program.h - runs a worker program, for which this process acts as the node
 * (docs/worker-protocol.md).
 *
 * A *turn* is one unit of work for a worker: events to apply to an entity, and optionally a request
 * for its state. The program has one session at a time. Any call that is not part of the worker
 * protocol gets UNAVAILABLE. A program that exits or hangs while it has turns is restarted.
 *
 * Threads:  the main thread.
 * Blocking: only while a failed program is being stopped; otherwise the owner polls.
 */
#ifndef CMD_TROUPE_REHEARSE_PROGRAM_H
#define CMD_TROUPE_REHEARSE_PROGRAM_H

#include <sys/queue.h>

#include "actors/catalog/declared.h"
#include "cmd/troupe/rehearse/ipc_server.h"
#include "cmd/troupe/rehearse/subprocess.h"

#define TR_PROGRAM_FDS (TR_IPC_SERVER_FDS + 1u)
#define TR_POLLS       2u
#define TR_SOCKET_PATH 108u

enum tr_turn_result {
	TR_TURN_APPLIED,  /* `text` is the state, if the turn asked for it */
	TR_TURN_NO_STATE, /* applied, but the state cannot be shown; `text` says why */
	TR_TURN_MISSING,
	TR_TURN_BROKEN, /* the program could not apply an event; `text` says why */
	/* The program exited or hung while it had this turn, and perhaps others; `text` says
	 * how. */
	TR_TURN_CRASHED
};

struct tr_turn {
	STAILQ_ENTRY(tr_turn) next;
	/* A packed Turn message with at most one Ask, borrowed until `done` runs. */
	struct rt_bytes body;
	bool alone; /* true to send the turn only while no other turn is in flight */
	void (*done)(struct tr_turn *turn);
	void *owner;
	enum tr_turn_result result;
	struct tr_buffer text; /* the state or the error; the turn's owner frees it */
};
STAILQ_HEAD(tr_turn_list, tr_turn);

struct tr_program {
	/* The owner sets these three fields before tr_program_start. */
	const char *name;    /* what messages call the program, such as "the program" */
	uint64_t timeout_ms; /* time limit for the program's hello, and for each batch */
	struct tr_subprocess process;

	const char **argv; /* NULL if the program was never started */
	char variables[2][TR_SOCKET_PATH + 32];

	/* These three fields come from the program's first hello, and are NULL before it. */
	Troupe__Work__Hello *hello;
	struct ac_registry *registry;
	const struct ac_type *types[AC_TYPES_MAX]; /* in the order in which the hello lists them */
	/* The name of a type that a second worker in the same program declared; that worker gets no
	 * session. Empty if there is none. */
	char unserved[PR_TYPE_MAX + 1];

	struct tr_ipc_server server;
	struct tr_peer *peer; /* the session's connection; NULL without a session */
	uint64_t session, batch_count;
	/* The start of the current timeout: when the program last delivered a result, or when the
	 * wait for a response from it began. */
	uint64_t heard_ms;
	struct tr_poll {
		uint32_t request;
		uint64_t call_id, since_ms;
	} polls[TR_POLLS];
	uint32_t poll_count;
	struct tr_batch_sent {
		uint64_t number; /* the batch's number; 0 if this entry is free */
		struct tr_turn_list turns;
	} batches[TR_POLLS];
	struct tr_turn_list queued, queued_alone;
	struct tr_buffer forget, payload, results;
	bool lost, refused_calls;
	uint32_t restarts;

	struct rt_errinfo failure; /* if its text is set, the program cannot continue */
};

/* Starts the program with the arguments `words`, which are borrowed. Call tr_program_stop even if
 * this fails. */
rt_err tr_program_start(struct tr_program *program, const char *const *words, size_t word_count,
	const char *socket_path, struct rt_errinfo *info);
/* Stops the program. The `done` callbacks of its pending turns are not called. */
void tr_program_stop(struct tr_program *program);

/* Returns the aggregate type with this name, or NULL if the rehearsed worker program does not
 * declare it. */
const struct ac_type *tr_program_type(const struct tr_program *program, const char *name);
/* Queues a turn. Its `done` callback runs once, from tr_program_step. */
void tr_program_submit(struct tr_program *program, struct tr_turn *turn);
/* Tells the program to drop the cached state with this key. No turn with that key may be queued or
 * in flight. */
void tr_program_forget(struct tr_program *program, uint64_t key);

/* tr_program_watch sends what can be sent, and fills `out` with the descriptors to poll. Pass the
 * polled array to tr_program_step, at least ten times a second. */
void tr_program_watch(struct tr_program *program, struct pollfd out[TR_PROGRAM_FDS]);
void tr_program_step(struct tr_program *program, const struct pollfd polled[TR_PROGRAM_FDS]);

#endif

/*
 * program.h - a worker program, for which this process plays the node (docs/workers.md).
 *
 * The program has one session at a time. Calls other than those of a worker are answered
 * UNAVAILABLE. A program that ends or hangs while it has turns is started again.
 *
 * Threads:  the main one.
 * Blocking: while a program that has failed is stopped; else the owner polls.
 */
#ifndef CMD_TROUPE_REHEARSE_PROGRAM_H
#define CMD_TROUPE_REHEARSE_PROGRAM_H

#include <sys/queue.h>

#include "actors/contract/declared.h"
#include "cmd/troupe/rehearse/ipc_server.h"
#include "cmd/troupe/rehearse/subprocess.h"

#define TR_PROGRAM_FDS (TR_IPC_SERVER_FDS + 1u)
#define TR_POLLS       2u
#define TR_SOCKET_PATH 108u

enum tr_turn_result {
	TR_TURN_APPLIED,  /* text: the state, if the turn asked for it */
	TR_TURN_NO_STATE, /* applied, but the state cannot be shown; text: why */
	TR_TURN_MISSING,
	TR_TURN_BROKEN, /* text: why */
	TR_TURN_CRASHED /* the program ended or hung with this turn, and perhaps others; text: how */
};

struct tr_turn {
	STAILQ_ENTRY(tr_turn) next;
	struct rt_bytes body; /* a packed Turn with one ask at most; borrowed until `done` */
	bool alone;           /* no other turn is in flight with it */
	void (*done)(struct tr_turn *turn);
	void *owner;
	enum tr_turn_result result;
	struct tr_buffer text; /* the owner frees it */
};
STAILQ_HEAD(tr_turn_list, tr_turn);

struct tr_program {
	/* The owner sets these three before the start. */
	const char *name;    /* for messages: "the program" */
	uint64_t timeout_ms; /* for its hello, and for each batch */
	struct tr_subprocess process;

	const char **argv; /* NULL: it was not started */
	char variables[2][TR_SOCKET_PATH + 32];

	/* From its first hello; NULL before that. */
	Troupe__Work__Hello *hello;
	struct ac_registry *registry;
	const struct ac_type *types[AC_TYPES_MAX]; /* in the order of the hello */
	/* A type of a second worker in the program, which gets no session; empty: none. */
	char unserved[PR_TYPE_MAX + 1];

	struct tr_ipc_server server;
	struct tr_peer *peer; /* of the session; NULL: there is none */
	uint64_t session, batch_count;
	uint64_t heard_ms; /* when it last did what it owed, or began to owe something */
	struct tr_poll {
		uint32_t request;
		uint64_t call_id, since_ms;
	} polls[TR_POLLS];
	uint32_t poll_count;
	struct tr_batch_sent {
		uint64_t number; /* 0: none */
		struct tr_turn_list turns;
	} batches[TR_POLLS];
	struct tr_turn_list queued, queued_alone;
	struct tr_buffer forget, payload, results;
	bool lost, refused_calls;
	uint32_t restarts;

	struct rt_errinfo failure; /* not empty: it cannot go on */
};

/* `words` are borrowed. Stop the program after a failure too. */
RT_NODISCARD rt_err tr_program_start(struct tr_program *program, const char *const *words,
	size_t word_count, const char *socket_path, struct rt_errinfo *info);
void tr_program_stop(struct tr_program *program); /* `done` of its turns is not called */

/* NULL: the program does not declare it. */
const struct ac_type *tr_program_type(const struct tr_program *program, const char *name);
/* `done` runs once, from tr_program_step. */
void tr_program_submit(struct tr_program *program, struct tr_turn *turn);
/* No turn with that key may be in flight or queued. */
void tr_program_forget(struct tr_program *program, uint64_t key);

/* Sends what can be sent, and says what to wait for. Step at least ten times a second. */
void tr_program_watch(struct tr_program *program, struct pollfd out[TR_PROGRAM_FDS]);
void tr_program_step(struct tr_program *program, const struct pollfd polled[TR_PROGRAM_FDS]);

#endif

/*
 * request.h - the calls of proto/timers.proto for the command line; what fails is said.
 *
 * Threads: one. Blocking: --timeout for each call.
 */
#ifndef CMD_TROUPE_TIMERS_REQUEST_H
#define CMD_TROUPE_TIMERS_REQUEST_H

#include "cmd/troupe/client.h"
#include "proto/timers.pb-c.h"
#include "runtime/base/arena.h"

/* One run of a subcommand. The caller fills `fields`. */
struct tr_timer_rpc {
	const struct tr_options *options;
	Troupe__Timers__Ask fields;
	struct rt_arena words;
	struct troupe_client *client;
	bool missed[TR_SHARDS_MAX]; /* said so */
	bool incomplete;
};

void tr_timer_rpc_init(struct tr_timer_rpc *rpc, const struct tr_options *options);
/* What the process ends with: not TR_DONE if a shard could not be asked. */
enum tr_exit tr_timer_rpc_done(struct tr_timer_rpc *rpc, enum tr_exit code);

/* What was typed, without blanks around it; "" for NULL. False: it is empty, and that is said. */
bool tr_timer_rpc_word(struct tr_timer_rpc *rpc, const char *what, const char *typed, char **out);
/* Likewise of TYPE/ID. */
bool tr_timer_rpc_entity(struct tr_timer_rpc *rpc, const char *typed);

/* *out is NULL unless it is TR_DONE; the caller frees it. */
enum tr_exit tr_timer_rpc_call(struct tr_timer_rpc *rpc, enum troupe_kind kind, const char *name,
	Troupe__Timers__Listing **out);

#endif

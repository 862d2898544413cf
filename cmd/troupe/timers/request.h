/*
 * request.h - makes the calls of proto/timers.proto for the command line, and prints their errors.
 *
 * Threads:  one.
 * Blocking: up to --timeout for each call.
 */
#ifndef CMD_TROUPE_TIMERS_REQUEST_H
#define CMD_TROUPE_TIMERS_REQUEST_H

#include "cmd/troupe/client.h"
#include "proto/timers.pb-c.h"
#include "runtime/base/arena.h"

/* The state of one run of a subcommand. The caller fills in `fields`, the request message. */
struct tr_timer_rpc {
	const struct tr_options *options;
	Troupe__Timers__Ask fields;
	struct rt_arena words;
	struct troupe_client *client;
	/* shards for which the error "left out of the result" has been printed */
	bool missed[TR_SHARDS_MAX];
	bool incomplete; /* true if a shard did not respond */
};

/* Copies the argument `typed` to *out without surrounding whitespace; NULL becomes "". If the
 * argument was given but is empty, prints an error that names `what` and returns false. */
bool tr_timer_rpc_word(struct tr_timer_rpc *rpc, const char *what, const char *typed, char **out);
/* Like tr_timer_rpc_word for a TYPE/ID argument, which is also validated, and stored in
 * fields.entity. */
bool tr_timer_rpc_entity(struct tr_timer_rpc *rpc, const char *typed);

/* Sends `fields` as the command or query `name`. On TR_DONE, *out is the response, which the caller
 * frees; otherwise it is NULL. */
enum tr_exit tr_timer_rpc_call(struct tr_timer_rpc *rpc, enum troupe_kind kind, const char *name,
	Troupe__Timers__Listing **out);

#endif

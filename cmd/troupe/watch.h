/*
 * watch.h - shows the response to a call, and repeats any command every second for --watch.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_WATCH_H
#define CMD_TROUPE_WATCH_H

#include "cmd/troupe/client.h"

/* Appends the JSON payload of a response as text for people. Returns an error, with the reason in
 * info, if the payload is malformed. */
typedef rt_err tr_show_add(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info);
/* Makes the call and prints its response: with --json unchanged, and otherwise through `add`. */
enum tr_exit tr_show(
	const struct tr_options *options, const struct troupe_call *call, tr_show_add *add);

/* Runs the command every second. In a terminal, each output replaces the previous one; after an
 * error the previous output stays, with the error below it. Elsewhere the outputs follow each
 * other. Returns when standard output is closed, the token is rejected or the arguments are
 * invalid. Signals end the process. */
enum tr_exit tr_watch(const struct tr_options *options);

#endif

/*
 * watch.h - makes one call and shows its response: once, or every second with --watch.
 *
 * On a terminal, each response replaces the previous one; after an error the previous response
 * stays, with the error below it. In a pipe or a file, the responses follow each other.
 *
 * Threads:  one.
 * Blocking: with --watch, until standard output is closed or the token is rejected. Signals end the
 *           process.
 */
#ifndef CMD_TROUPE_WATCH_H
#define CMD_TROUPE_WATCH_H

#include "cmd/troupe/client.h"

/* Appends the JSON payload of a response as text for people. Returns an error, with the reason in
 * info, if the payload is malformed. */
typedef rt_err tr_watch_add(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info);

struct tr_watch {
	struct troupe_call call;
	tr_watch_add *add; /* not used with --json, which prints the payload unchanged */
};

enum tr_exit tr_watch(const struct tr_options *options, const struct tr_watch *watch);

#endif

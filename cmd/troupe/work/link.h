/*
 * link.h - one connection to a node on a plain socket, tcp or ipc (docs/protocol.md, "The carrier").
 *
 * nng would pass each message through two threads, which costs more than the turns in it.
 *
 * Threads:  one.
 * Blocking: never; the owner polls.
 * Failure:  `broken` says why; the owner closes the link then.
 */
#ifndef CMD_TROUPE_WORK_LINK_H
#define CMD_TROUPE_WORK_LINK_H

#include <poll.h>

#include "cmd/troupe/work/buffer.h"

struct tr_link {
	int fd;                   /* -1: none */
	struct tr_lookup *lookup; /* of a name; under way */
	uint32_t tries;           /* The addresses of a name are called in rotation. */
	bool ipc, greeted;
	const char *broken;
	struct tr_buffer in, out;
	size_t taken, sent; /* of in, of out */
};

bool tr_link_can_reach(const char *url); /* as pr_url_read gives it */
/* The link is all zero, or closed. Calls may be sent at once. */
void tr_link_open(struct tr_link *link, const char *url);
void tr_link_close(struct tr_link *link);
/* What to wait for. While a name is looked up that is nothing: call tr_link_move now and then. */
struct pollfd tr_link_wish(const struct tr_link *link);
/* Reads and writes what poll has allowed. */
void tr_link_move(struct tr_link *link, short allowed);
/* request: below 2^31. */
void tr_link_send(struct tr_link *link, uint32_t request, const struct pr_call *call);
/* False: no answer is whole yet. Its bytes are borrowed until the next move or close. */
bool tr_link_next(struct tr_link *link, uint32_t *out_request, struct pr_answer *out);

#endif

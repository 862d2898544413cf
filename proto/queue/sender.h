/*
 * sender.h - the sending end of the queue feed: follows the feed of a node as any client does and
 * pushes what comes to one nng PUSH URL. Waits for nobody: a receiver that is slow or away costs
 * the node nothing, its messages are dropped here, and it learns from later events and from the
 * heads (heads.h) what it missed. Several receivers have a sender each and do not know of each
 * other.
 *
 * May be killed at any time. With a state file (bookmark.h) it goes on where it was and announces
 * at once what it sent in the seconds before.
 *
 * Threads:  one of its own; the functions may be called by any.
 * Memory:   queue_bytes of messages that wait, 65,536 entities in the table of heads. When more
 *           entities than that were active and could not be told of, it reads no further until they
 *           are.
 * Blocking: open and close wait for the network no longer than it takes to look up a name.
 */
#ifndef PROTO_QUEUE_SENDER_H
#define PROTO_QUEUE_SENDER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/base/err.h"

struct pr_sender;

struct pr_sender_options {
	const char *node; /* as client.h; with the credentials of the environment */
	const char *push; /* one nng URL */
	bool listen;      /* there; else connect to it */
	const char *name; /* NULL: "troupe" */
	const char *from; /* position, "" or NULL: the beginning, "end"; the state file wins */
	const char *type, *tag; /* NULL: all */
	const char *state;      /* file; NULL: none */
	uint32_t heads_ms;      /* 0: 200 */
	uint32_t page;          /* events per read; 0: 500 */
	size_t queue_bytes;     /* 0: 8 MiB */
};

struct pr_sender_stats {
	uint64_t events, messages, bytes; /* given to the connection or waiting for it */
	uint64_t dropped_events, dropped_messages;
	uint64_t heads; /* announcements */
	uint64_t pages; /* reads that were answered */
	uint64_t connections;
	bool connected;
	rt_err failed; /* RT_OK: it runs. Else it has stopped, for good */
	int denied;    /* the code, if that is since the node would not have the token; else 0 */
	char error[RT_ERRINFO_TEXT];
	char distrust
		[RT_ERRINFO_TEXT]; /* why the node is not trusted, while that fails reads; else "" */
};

RT_NODISCARD rt_err pr_sender_open(
	const struct pr_sender_options *options, struct pr_sender **out, struct rt_errinfo *info);
void pr_sender_stats(struct pr_sender *sender, struct pr_sender_stats *out);
/* Messages that wait for the connection get up to 250 ms. */
void pr_sender_close(struct pr_sender *sender);

#endif

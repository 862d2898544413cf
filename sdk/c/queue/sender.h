/*
 * sender.h - the sender of the queue feed. It follows a node's event feed like any client, and
 * pushes the events to one nng PUSH URL.
 *
 * The sender never waits for the receiver, so a slow or absent receiver costs the node nothing. Its
 * messages are dropped here, and it learns what it missed from later events and from announcements
 * (heads.h). Each receiver has a sender of its own.
 *
 * A sender may be killed at any time. With a state file (bookmark.h) it resumes where it stopped,
 * and at once announces the entities that it sent in the seconds before.
 *
 * Threads:  the sender has its own thread. Any thread may call these functions.
 * Memory:   at most queue_bytes of waiting messages, and 65,536 tracked entities. If more entities
 *           than that still need announcements, the sender pauses reading until they are announced.
 * Blocking: open and close wait for the network no longer than a DNS lookup takes.
 */
#ifndef SDK_C_QUEUE_SENDER_H
#define SDK_C_QUEUE_SENDER_H

#include <stddef.h>
#include <stdint.h>

#include "runtime/base/err.h"

struct pr_sender;

struct pr_sender_options {
	/* The nodes to read from, written like `url` in <troupe/client.h>. The credentials come
	 * from the environment. */
	const char *node;
	const char *push; /* the nng URL to push to */
	bool listen;      /* true to listen on `push`, false to dial it */
	const char *name; /* the sender's name; NULL means "troupe" */
	/* Where to start: a feed position, "end", or "" or NULL for the beginning. A position in
	 * the state file takes precedence. */
	const char *from;
	const char *type, *tag; /* filters for the events; NULL matches all */
	const char *state;      /* path of the state file, or NULL for none */
	/* Delay from an entity's last event until its sequence number is first announced; 0 means
	 * 200. */
	uint32_t heads_ms;
	uint32_t page;      /* maximum events in one feed read; 0 means 500 */
	size_t queue_bytes; /* maximum size of the send queue; 0 means 8 MiB */
};

struct pr_sender_stats {
	uint64_t events, messages, bytes; /* totals that were sent or are queued to be sent */
	uint64_t dropped_events;
	uint64_t heads; /* announcements of an entity's latest sequence number */
	uint64_t pages; /* feed reads that got a response */
	uint64_t connections;
	bool connected;
	/* RT_OK while the sender runs; otherwise the error that stopped it for good. */
	rt_err failed;
	/* If the sender stopped because the node rejected its token, the response's code; otherwise
	 * 0. */
	int denied;
	char error[RT_ERRINFO_TEXT];
	/* Why the node's certificate is not trusted, while that makes reads fail; otherwise "". */
	char distrust[RT_ERRINFO_TEXT];
};

/* Starts a sender. `info` must not be NULL. */
rt_err pr_sender_open(
	const struct pr_sender_options *options, struct pr_sender **out, struct rt_errinfo *info);
void pr_sender_stats(struct pr_sender *sender, struct pr_sender_stats *out);
/* Stops and frees the sender. Queued messages get up to 250 ms to be sent. */
void pr_sender_close(struct pr_sender *sender);

#endif

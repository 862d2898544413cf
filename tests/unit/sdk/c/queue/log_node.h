/*
 * log_node.h - a node made of a log in memory, which answers ReadEvents and ReadFeed; and what
 * tests of the queue feed push and take.
 *
 * Threads: it has its own; a test adds events and changes modes through the functions.
 */
#ifndef TESTS_UNIT_SDK_C_QUEUE_LOG_NODE_H
#define TESTS_UNIT_SDK_C_QUEUE_LOG_NODE_H

#include <nng/nng.h>

#include "proto/event_page.h"
#include "tests/support/test.h"

#define LOG_ENTITIES 64u

struct log_node;

struct log_node *log_node_open(void); /* one at a time */
void log_node_close(struct log_node *node);
const char *log_node_url(const struct log_node *node);
/* The next event of an entity, named "e" and its number; returns its seq. */
uint64_t log_node_add(struct log_node *node, uint32_t entity);
/* Every call is answered with UNAVAILABLE. */
void log_node_away(struct log_node *node, bool away);
uint32_t log_node_refused(struct log_node *node); /* messages, while it was away */
uint32_t log_node_reads(struct log_node *node);   /* ReadEvents so far */

/* The event as that node stores it; packed, borrowed until the next call of this thread. */
struct rt_bytes log_event(uint32_t entity, uint64_t seq);

/* A sender of single events and heads, by hand. */
nng_socket pusher_open(const char *url);
void push_event(nng_socket socket, uint32_t entity, uint64_t seq);
void push_head(nng_socket socket, uint32_t entity, uint64_t seq);
void push_bytes(nng_socket socket, const void *data, size_t size);

#endif

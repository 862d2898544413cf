/*
 * hello.h - builds the Hello message in which a worker declares its aggregates to a node, from
 * their tables and protobuf descriptors.
 */
#ifndef CMD_TROUPE_WORK_HELLO_H
#define CMD_TROUPE_WORK_HELLO_H

#include "actors/catalog/registry.h"
#include "cmd/troupe/work/buffer.h"

/* These append the fields of a Hello (proto/work.proto): tr_hello_begin those of the worker, and
 * tr_hello_add one aggregate type. */
void tr_hello_begin(struct tr_buffer *hello, const char *name, uint32_t patience_ms);
void tr_hello_add(struct tr_buffer *hello, const struct ac_type *from, const char *label);
/* Returns the named Type of a Hello as JSON text, which the caller frees. Returns NULL if the Hello
 * has no such type. */
char *tr_hello_print_type(const struct tr_buffer *hello, const char *name);

#endif

/*
 * hello.h - what a worker tells nodes of its aggregates, made from their tables and descriptors.
 */
#ifndef CMD_TROUPE_WORK_HELLO_H
#define CMD_TROUPE_WORK_HELLO_H

#include "actors/contract/registry.h"
#include "cmd/troupe/work/buffer.h"

/* Each adds fields of a Hello (proto/work.proto). */
void tr_hello_begin(struct tr_buffer *hello, const char *name, uint32_t patience_ms);
void tr_hello_add(struct tr_buffer *hello, const struct ac_type *from, const char *label);
/* The Type of that name in such a Hello as JSON text, which the caller frees; NULL: it has none. */
char *tr_hello_print_type(const struct tr_buffer *hello, const char *name);

#endif

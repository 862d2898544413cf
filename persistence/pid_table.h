/*
 * pid_table.h - a hash table keyed by persistence ids.
 *
 * An entry is a struct of the caller's, whose first member is the key: `struct rt_bytes pid`.
 *
 * Threads: one thread at a time.
 * Memory:  the table copies its keys. The caller bounds it by `bytes`.
 */
#ifndef PERSISTENCE_PID_TABLE_H
#define PERSISTENCE_PID_TABLE_H

#include "runtime/base/bytes.h"

struct ps_pid_table { /* to initialize, zero it and set entry_size */
	size_t entry_size;
	uint8_t *slots;
	size_t size, count; /* `size` is 0 or a power of two */
	size_t bytes;
};

/* Returns the pid's entry, or NULL if it has none. */
void *ps_pid_table_find(const struct ps_pid_table *table, struct rt_bytes pid);
/* Returns the pid's entry, which is zeroed if it is new. Other entries may move. */
void *ps_pid_table_put(struct ps_pid_table *table, struct rt_bytes pid);
/* Removes the pid's entry, if it has one. Other entries may move. */
void ps_pid_table_remove(struct ps_pid_table *table, struct rt_bytes pid);
/* Iterates over the entries. *cursor starts as 0. Returns NULL at the end. */
void *ps_pid_table_next(const struct ps_pid_table *table, size_t *cursor);
void ps_pid_table_clear(struct ps_pid_table *table);

#endif

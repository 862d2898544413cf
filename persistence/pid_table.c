/* pid_table.c - an open-addressing hash table whose keys are persistence ids ("type|id"). */
#include "persistence/pid_table.h"

#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

#define MALLOC_OVERHEAD 16u

/* Returns the key of the entry at `index`. Its data is NULL if the entry is free. */
static struct rt_bytes *pid_table_key(const struct ps_pid_table *table, size_t index)
{
	return (struct rt_bytes *)(void *)(table->slots + index * table->entry_size);
}

/* Returns the entry of this persistence id (pid), or the free entry where it belongs. The hash is
 * remixed because it also selects the shard, so the pids of one shard share some of its bits. */
static struct rt_bytes *pid_table_slot(const struct ps_pid_table *table, struct rt_bytes pid)
{
	for (size_t at = rt_hash_mix(rt_hash(pid.data, pid.size));; at++) {
		struct rt_bytes *key = pid_table_key(table, at & (table->size - 1));
		if (key->data == NULL || rt_bytes_equal(*key, pid)) {
			return key;
		}
	}
}

void *ps_pid_table_find(const struct ps_pid_table *table, struct rt_bytes pid)
{
	struct rt_bytes *key = table->count == 0 ? NULL : pid_table_slot(table, pid);
	return key != NULL && key->data != NULL ? key : NULL;
}

void *ps_pid_table_next(const struct ps_pid_table *table, size_t *cursor)
{
	while (*cursor < table->size) {
		struct rt_bytes *key = pid_table_key(table, (*cursor)++);
		if (key->data != NULL) {
			return key;
		}
	}
	return NULL;
}

static void pid_table_grow(struct ps_pid_table *table)
{
	const struct ps_pid_table old = *table;
	const struct rt_bytes *key;
	table->size = old.size == 0 ? 64 : 2 * old.size;
	table->slots = RT_MUST(calloc(table->size, table->entry_size));
	table->bytes += (table->size - old.size) * table->entry_size;
	for (size_t cursor = 0; (key = ps_pid_table_next(&old, &cursor)) != NULL;) {
		memcpy(pid_table_slot(table, *key), key, table->entry_size);
	}
	free(old.slots);
}

void *ps_pid_table_put(struct ps_pid_table *table, struct rt_bytes pid)
{
	if (4 * table->count >= 3 * table->size) {
		pid_table_grow(table);
	}
	struct rt_bytes *key = pid_table_slot(table, pid);
	if (key->data == NULL) {
		*key = rt_bytes_dup(pid);
		table->count++;
		table->bytes += pid.size + MALLOC_OVERHEAD;
	}
	return key;
}

/* Linear probing stops at a free entry, so the entries after the removed one are reinserted. */
void ps_pid_table_remove(struct ps_pid_table *table, struct rt_bytes pid)
{
	struct rt_bytes *key = ps_pid_table_find(table, pid);
	if (key == NULL) {
		return;
	}
	table->count--;
	table->bytes -= key->size + MALLOC_OVERHEAD;
	rt_bytes_free(*key);
	memset(key, 0, table->entry_size);
	size_t at = (size_t)((uint8_t *)key - table->slots) / table->entry_size;
	while ((key = pid_table_key(table, ++at & (table->size - 1)))->data != NULL) {
		struct rt_bytes *slot = pid_table_slot(table, *key);
		if (slot != key) {
			memcpy(slot, key, table->entry_size);
			memset(key, 0, table->entry_size);
		}
	}
}

void ps_pid_table_clear(struct ps_pid_table *table)
{
	const struct rt_bytes *key;
	for (size_t cursor = 0; (key = ps_pid_table_next(table, &cursor)) != NULL;) {
		rt_bytes_free(*key);
	}
	free(table->slots);
	*table = (struct ps_pid_table){.entry_size = table->entry_size};
}

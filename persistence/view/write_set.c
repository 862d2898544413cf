/* write_set.c - the hash tables of a transaction's changed rows, with merge rules and undo. */
#include "persistence/view/write_set.h"

#include <math.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "runtime/base/array.h"
#include "runtime/base/bytes.h"
#include "runtime/base/hash.h"

#define SLOTS_FIRST 64u
#define SLOTS_KEPT  65536u /* a larger hash table is freed after its transaction */
#define BLOCK_BYTES ((size_t)256 * 1024)
/* The Bloom filter has 2^SEEN_BITS words, which gives few false positives up to ten million
 * keys. */
#define SEEN_BITS   21u
#define SEEN_BYTES  (sizeof(uint64_t) << SEEN_BITS)

void ps_write_set_init(struct ps_write_set *write_set, const struct ps_view_schema *schema)
{
	*write_set = (struct ps_write_set){.table_count = schema->table_count, .mark = 1};
	rt_arena_init(&write_set->arena, BLOCK_BYTES, PS_WRITE_SET_BYTES);
	write_set->tables = RT_MUST(calloc(schema->table_count + 1, sizeof(*write_set->tables)));
	for (uint32_t i = 0; i < schema->table_count; i++) {
		write_set->tables[i].table = &schema->tables[i];
	}
}

void ps_write_set_done(struct ps_write_set *write_set)
{
	for (uint32_t i = 0; i < write_set->table_count; i++) {
		free(write_set->tables[i].slots);
	}
	free(write_set->tables);
	free(write_set->undo);
	free(write_set->undo_values);
	ps_write_set_unwatch(write_set);
	rt_arena_done(&write_set->arena);
	*write_set = (struct ps_write_set){0};
}

static void table_reset(struct ps_write_set_table *table)
{
	if (table->slot_count > SLOTS_KEPT) {
		free(table->slots);
		table->slots = NULL;
		table->slot_count = 0;
	}
	if (table->row_count > 0 && table->slots != NULL) {
		memset(table->slots, 0, table->slot_count * sizeof(struct ps_write_set_row *));
	}
	table->row_count = 0;
}

void ps_write_set_reset(struct ps_write_set *write_set)
{
	for (uint32_t i = 0; i < write_set->table_count; i++) {
		table_reset(&write_set->tables[i]);
	}
	rt_arena_reset(&write_set->arena);
	ps_write_set_mark(write_set);
}

void ps_write_set_mark(struct ps_write_set *write_set)
{
	write_set->mark++;
	write_set->undo_count = 0;
	write_set->undo_value_count = 0;
}

void ps_write_set_undo(struct ps_write_set *write_set)
{
	while (write_set->undo_count > 0) {
		const struct ps_undo *undo = &write_set->undo[--write_set->undo_count];
		undo->row->state = undo->state;
		undo->row->dirty = undo->dirty;
		memcpy(undo->row->values, write_set->undo_values + undo->values,
			undo->column_count * sizeof(struct troupe_value));
	}
	ps_write_set_mark(write_set);
}

bool ps_write_set_save(struct ps_write_set *write_set, uint32_t table, struct ps_write_set_row *row)
{
	uint32_t columns = write_set->tables[table].table->column_count;
	if (row->saved == write_set->mark) {
		return true;
	}
	if (!RT_ARRAY_RESERVE(write_set->undo, write_set->undo_cap, write_set->undo_count + 1) ||
		!RT_ARRAY_RESERVE(write_set->undo_values, write_set->undo_value_cap,
			write_set->undo_value_count + columns)) {
		return false;
	}
	write_set->undo[write_set->undo_count++] = (struct ps_undo){.row = row,
		.column_count = columns,
		.state = row->state,
		.dirty = row->dirty,
		.values = write_set->undo_value_count};
	memcpy(write_set->undo_values + write_set->undo_value_count, row->values,
		columns * sizeof(struct troupe_value));
	write_set->undo_value_count += columns;
	row->saved = write_set->mark;
	return true;
}

/* ---- the hash table ---- */
static uint64_t write_set_hash_key(const struct troupe_value *key, uint32_t count)
{
	uint64_t hash = 0;
	for (uint32_t i = 0; i < count; i++) {
		uint64_t one = key[i].type == TROUPE_INTEGER
				       ? rt_hash_mix((uint64_t)key[i].integer)
				       : rt_hash(key[i].bytes.data, key[i].bytes.size);
		hash = rt_hash_mix(hash ^ one);
	}
	return hash;
}

static int compare_value(const struct troupe_value *a, const struct troupe_value *b)
{
	if (a->type == TROUPE_INTEGER) {
		return (a->integer > b->integer) - (a->integer < b->integer);
	}
	return rt_bytes_compare(rt_bytes_of(a->bytes.data, a->bytes.size),
		rt_bytes_of(b->bytes.data, b->bytes.size));
}

static int compare_key(const struct troupe_value *a, const struct troupe_value *b, uint32_t count)
{
	int order = 0;
	for (uint32_t i = 0; i < count && order == 0; i++) {
		order = compare_value(&a[i], &b[i]);
	}
	return order;
}

/* ---- the Bloom filter of known keys ---- */
void ps_write_set_watch(struct ps_write_set *write_set)
{
	/* Free any earlier filter: after a failed commit, the tables may be created again. */
	ps_write_set_unwatch(write_set);
	/* Use mmap, because a small view touches few of the pages, while calloc may clear them
	 * all. */
	void *seen =
		mmap(NULL, SEEN_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	write_set->seen = seen == MAP_FAILED ? NULL : seen;
}

void ps_write_set_unwatch(struct ps_write_set *write_set)
{
	if (write_set->seen != NULL) {
		(void)munmap(write_set->seen, SEEN_BYTES);
	}
	write_set->seen = NULL;
}

/* Adds a key to the Bloom filter, and returns true if the key is certainly new. All bits of one key
 * are in the same word. */
static bool write_set_is_fresh(struct ps_write_set *write_set, uint32_t table, uint64_t hash)
{
	if (write_set->seen == NULL) {
		return false;
	}
	hash = rt_hash_mix(hash + table);
	uint64_t *word = &write_set->seen[hash >> (64 - SEEN_BITS)];
	uint64_t bits = UINT64_C(1) << (hash & 63) | UINT64_C(1) << (hash >> 6 & 63) |
			UINT64_C(1) << (hash >> 12 & 63);
	bool fresh = (*word & bits) != bits;
	*word |= bits;
	return fresh;
}

/* ---- rows ---- */
/* Returns the hash table entry that holds the key's row, or the free entry where it belongs. */
static struct ps_write_set_row **write_set_slot_of(
	const struct ps_write_set_table *table, uint64_t hash, const struct troupe_value *key)
{
	size_t at = hash & (table->slot_count - 1);
	for (;; at = (at + 1) & (table->slot_count - 1)) {
		struct ps_write_set_row *row = table->slots[at];
		if (row == NULL || (row->hash == hash && compare_key(row->values, key,
								 table->table->key_count) == 0)) {
			return &table->slots[at];
		}
	}
}

static bool write_set_grow(struct ps_write_set_table *table)
{
	if (table->row_count * 2 < table->slot_count) {
		return true;
	}
	struct ps_write_set_table bigger = *table;
	bigger.slot_count = table->slot_count == 0 ? SLOTS_FIRST : table->slot_count * 2;
	bigger.slots = calloc(bigger.slot_count, sizeof(struct ps_write_set_row *));
	if (bigger.slots == NULL) {
		return false;
	}
	for (size_t i = 0; i < table->slot_count; i++) {
		struct ps_write_set_row *row = table->slots[i];
		if (row != NULL) {
			*write_set_slot_of(&bigger, row->hash, row->values) = row;
		}
	}
	free(table->slots);
	*table = bigger;
	return true;
}

bool ps_write_set_keep(struct ps_write_set *write_set, struct troupe_value *value)
{
	if (value->type == TROUPE_TEXT || value->type == TROUPE_BLOB) {
		value->bytes.data =
			rt_arena_copy(&write_set->arena, value->bytes.data, value->bytes.size);
		return value->bytes.data != NULL;
	}
	return true;
}

static struct ps_write_set_row *make_row(struct ps_write_set *write_set,
	const struct ps_view_table *table, const struct troupe_value *key)
{
	struct ps_write_set_row *row = rt_arena_alloc(&write_set->arena,
		sizeof(*row) + table->column_count * sizeof(struct troupe_value));
	if (row == NULL) {
		return NULL;
	}
	memset(row, 0, sizeof(*row) + table->column_count * sizeof(struct troupe_value));
	for (uint32_t i = 0; i < table->key_count; i++) {
		row->values[i] = key[i];
		if (!ps_write_set_keep(write_set, &row->values[i])) {
			return NULL;
		}
	}
	return row;
}

struct ps_write_set_row *ps_write_set_row(
	struct ps_write_set *write_set, uint32_t table, const struct troupe_value *key)
{
	struct ps_write_set_table *in = &write_set->tables[table];
	if (!write_set_grow(in)) {
		return NULL;
	}
	uint64_t hash = write_set_hash_key(key, in->table->key_count);
	struct ps_write_set_row **slot = write_set_slot_of(in, hash, key);
	if (*slot == NULL) {
		struct ps_write_set_row *row = make_row(write_set, in->table, key);
		if (row == NULL) {
			return NULL;
		}
		row->hash = hash;
		row->fresh = write_set_is_fresh(write_set, table, hash);
		*slot = row;
		in->row_count++;
	}
	return *slot;
}

/* ---- rules ---- */
static rt_err write_set_add(struct troupe_value *at, struct troupe_value next)
{
	RT_ASSERT(at->type == next.type);
	if (at->type == TROUPE_INTEGER) {
		int64_t sum;
		if (ckd_add(&sum, at->integer, next.integer)) {
			return RT_E_TOOLARGE;
		}
		at->integer = sum;
		return RT_OK;
	}
	if (!isfinite(at->real + next.real)) {
		return RT_E_TOOLARGE;
	}
	at->real += next.real;
	return RT_OK;
}

static bool write_set_larger(const struct troupe_value *a, const struct troupe_value *b)
{
	return a->type == TROUPE_INTEGER ? a->integer > b->integer : a->real > b->real;
}

rt_err ps_write_set_merge(enum troupe_rule rule, struct troupe_value *at, struct troupe_value next)
{
	if (rule == TROUPE_SET || at->type == TROUPE_NULL) {
		*at = next;
		return RT_OK;
	}
	if (rule == TROUPE_KEY || rule == TROUPE_KEEP || next.type == TROUPE_NULL) {
		return RT_OK;
	}
	if (rule == TROUPE_ADD) {
		return write_set_add(at, next);
	}
	if (rule == TROUPE_MAX ? write_set_larger(&next, at) : write_set_larger(at, &next)) {
		*at = next;
	}
	return RT_OK;
}

/* ---- the rows to write ---- */
/* Returns the kind of write that a row needs, or PS_WRITES if it needs none. */
static enum ps_write way_of(const struct ps_write_set_row *row)
{
	switch (row->state) {
	case PS_ROW_MERGE:
		return row->fresh ? PS_WRITE_NEW : PS_WRITE_MERGE;
	case PS_ROW_WHOLE:
		if (row->dirty) {
			return row->fresh ? PS_WRITE_NEW : PS_WRITE_WHOLE;
		}
		break;
	case PS_ROW_GONE:
		if (row->dirty && !row->fresh) {
			return PS_WRITE_DELETE;
		}
		break;
	case PS_ROW_NONE:
		break;
	}
	return PS_WRITES;
}

static int by_key(const void *left, const void *right, void *key_count)
{
	const struct ps_write_set_row *const *a = left;
	const struct ps_write_set_row *const *b = right;
	return compare_key((*a)->values, (*b)->values, *(uint32_t *)key_count);
}

struct ps_write_set_row **ps_write_set_rows(
	const struct ps_write_set *write_set, uint32_t table, enum ps_write how, size_t *out_count)
{
	const struct ps_write_set_table *in = &write_set->tables[table];
	uint32_t key_count = in->table->key_count;
	*out_count = 0;
	if (in->row_count == 0) {
		return NULL;
	}
	struct ps_write_set_row **rows = malloc(in->row_count * sizeof(struct ps_write_set_row *));
	if (rows == NULL) {
		*out_count = SIZE_MAX;
		return NULL;
	}
	for (size_t i = 0; i < in->slot_count; i++) {
		if (in->slots[i] != NULL && way_of(in->slots[i]) == how) {
			rows[(*out_count)++] = in->slots[i];
		}
	}
	/* Sort by key, so that neighbouring rows in the B-tree are written together, and all
	 * instances lock rows in the same order. */
	qsort_r(rows, *out_count, sizeof(struct ps_write_set_row *), by_key, &key_count);
	return rows;
}

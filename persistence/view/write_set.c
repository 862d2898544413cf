#include "persistence/view/write_set.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/base/array.h"
#include "runtime/base/hash.h"

#define SLOTS_FIRST 64u
#define SLOTS_KEPT  65536u /* a bigger table is given back after its transaction */
#define BLOCK_BYTES ((size_t)256 * 1024)
#define SEEN_BITS   21u /* of 2^n words; up to ten million keys few are taken for seen wrongly */

void ps_fold_init(struct ps_fold *fold, const struct ps_view_schema *schema)
{
	*fold = (struct ps_fold){.table_count = schema->table_count, .mark = 1};
	rt_arena_init(&fold->arena, BLOCK_BYTES, PS_FOLD_BYTES);
	fold->tables = RT_MUST(calloc(schema->table_count + 1, sizeof(*fold->tables)));
	for (uint32_t i = 0; i < schema->table_count; i++) {
		fold->tables[i].table = &schema->tables[i];
	}
}

void ps_fold_done(struct ps_fold *fold)
{
	for (uint32_t i = 0; i < fold->table_count; i++) {
		free(fold->tables[i].slots);
	}
	free(fold->tables);
	free(fold->undo);
	free(fold->undo_values);
	ps_fold_unwatch(fold);
	rt_arena_done(&fold->arena);
	*fold = (struct ps_fold){0};
}

static void table_reset(struct ps_fold_table *table)
{
	if (table->slot_count > SLOTS_KEPT) {
		free(table->slots);
		table->slots = NULL;
		table->slot_count = 0;
	}
	if (table->row_count > 0 && table->slots != NULL) {
		memset(table->slots, 0, table->slot_count * sizeof(struct ps_fold_row *));
	}
	table->row_count = 0;
}

void ps_fold_reset(struct ps_fold *fold)
{
	for (uint32_t i = 0; i < fold->table_count; i++) {
		table_reset(&fold->tables[i]);
	}
	rt_arena_reset(&fold->arena);
	ps_fold_mark(fold);
}

void ps_fold_mark(struct ps_fold *fold)
{
	fold->mark++;
	fold->undo_count = 0;
	fold->undo_value_count = 0;
}

void ps_fold_undo(struct ps_fold *fold)
{
	while (fold->undo_count > 0) {
		const struct ps_undo *undo = &fold->undo[--fold->undo_count];
		undo->row->state = undo->state;
		undo->row->dirty = undo->dirty;
		memcpy(undo->row->values, fold->undo_values + undo->values,
			undo->column_count * sizeof(struct troupe_value));
	}
	ps_fold_mark(fold);
}

bool ps_fold_save(struct ps_fold *fold, uint32_t table, struct ps_fold_row *row)
{
	uint32_t columns = fold->tables[table].table->column_count;
	if (row->saved == fold->mark) {
		return true;
	}
	if (!RT_ARRAY_RESERVE(fold->undo, fold->undo_cap, fold->undo_count + 1) ||
		!RT_ARRAY_RESERVE(fold->undo_values, fold->undo_value_cap,
			fold->undo_value_count + columns)) {
		return false;
	}
	fold->undo[fold->undo_count++] = (struct ps_undo){.row = row,
		.column_count = columns,
		.state = row->state,
		.dirty = row->dirty,
		.values = fold->undo_value_count};
	memcpy(fold->undo_values + fold->undo_value_count, row->values,
		columns * sizeof(struct troupe_value));
	fold->undo_value_count += columns;
	row->saved = fold->mark;
	return true;
}

/* ---- the hash table ---- */
static uint64_t fold_hash_key(const struct troupe_value *key, uint32_t count)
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
	size_t shorter = a->bytes.size < b->bytes.size ? a->bytes.size : b->bytes.size;
	int order = shorter == 0 ? 0 : memcmp(a->bytes.data, b->bytes.data, shorter);
	return order != 0 ? order
			  : (a->bytes.size > b->bytes.size) - (a->bytes.size < b->bytes.size);
}

static int compare_key(const struct troupe_value *a, const struct troupe_value *b, uint32_t count)
{
	int order = 0;
	for (uint32_t i = 0; i < count && order == 0; i++) {
		order = compare_value(&a[i], &b[i]);
	}
	return order;
}

/* ---- keys that were seen ---- */
void ps_fold_watch(struct ps_fold *fold)
{
	ps_fold_unwatch(fold); /* the tables may have been made twice: a commit can fail */
	fold->seen = RT_MUST(calloc((size_t)1 << SEEN_BITS, sizeof(*fold->seen)));
}

void ps_fold_unwatch(struct ps_fold *fold)
{
	free(fold->seen);
	fold->seen = NULL;
}

/* A Bloom filter whose bits for one key are in one word. */
static bool fold_is_fresh(struct ps_fold *fold, uint32_t table, uint64_t hash)
{
	if (fold->seen == NULL) {
		return false;
	}
	hash = rt_hash_mix(hash + table);
	uint64_t *word = &fold->seen[hash >> (64 - SEEN_BITS)];
	uint64_t bits = UINT64_C(1) << (hash & 63) | UINT64_C(1) << (hash >> 6 & 63) |
			UINT64_C(1) << (hash >> 12 & 63);
	bool fresh = (*word & bits) != bits;
	*word |= bits;
	return fresh;
}

/* ---- rows ---- */
/* The slot of the row, or the free one where it belongs. */
static struct ps_fold_row **fold_slot_of(
	const struct ps_fold_table *table, uint64_t hash, const struct troupe_value *key)
{
	size_t at = hash & (table->slot_count - 1);
	for (;; at = (at + 1) & (table->slot_count - 1)) {
		struct ps_fold_row *row = table->slots[at];
		if (row == NULL || (row->hash == hash && compare_key(row->values, key,
								 table->table->key_count) == 0)) {
			return &table->slots[at];
		}
	}
}

static bool fold_grow(struct ps_fold_table *table)
{
	if (table->row_count * 2 < table->slot_count) {
		return true;
	}
	struct ps_fold_table bigger = *table;
	bigger.slot_count = table->slot_count == 0 ? SLOTS_FIRST : table->slot_count * 2;
	bigger.slots = calloc(bigger.slot_count, sizeof(struct ps_fold_row *));
	if (bigger.slots == NULL) {
		return false;
	}
	for (size_t i = 0; i < table->slot_count; i++) {
		struct ps_fold_row *row = table->slots[i];
		if (row != NULL) {
			*fold_slot_of(&bigger, row->hash, row->values) = row;
		}
	}
	free(table->slots);
	*table = bigger;
	return true;
}

bool ps_fold_keep(struct ps_fold *fold, struct troupe_value *value)
{
	if (value->type == TROUPE_TEXT || value->type == TROUPE_BLOB) {
		value->bytes.data =
			rt_arena_copy(&fold->arena, value->bytes.data, value->bytes.size);
		return value->bytes.data != NULL;
	}
	return true;
}

static struct ps_fold_row *make_row(
	struct ps_fold *fold, const struct ps_view_table *table, const struct troupe_value *key)
{
	struct ps_fold_row *row = rt_arena_alloc(
		&fold->arena, sizeof(*row) + table->column_count * sizeof(struct troupe_value));
	if (row == NULL) {
		return NULL;
	}
	memset(row, 0, sizeof(*row) + table->column_count * sizeof(struct troupe_value));
	for (uint32_t i = 0; i < table->key_count; i++) {
		row->values[i] = key[i];
		if (!ps_fold_keep(fold, &row->values[i])) {
			return NULL;
		}
	}
	return row;
}

struct ps_fold_row *ps_fold_row(
	struct ps_fold *fold, uint32_t table, const struct troupe_value *key)
{
	struct ps_fold_table *in = &fold->tables[table];
	if (!fold_grow(in)) {
		return NULL;
	}
	uint64_t hash = fold_hash_key(key, in->table->key_count);
	struct ps_fold_row **slot = fold_slot_of(in, hash, key);
	if (*slot == NULL) {
		struct ps_fold_row *row = make_row(fold, in->table, key);
		if (row == NULL) {
			return NULL;
		}
		row->hash = hash;
		row->fresh = fold_is_fresh(fold, table, hash);
		*slot = row;
		in->row_count++;
	}
	return *slot;
}

/* ---- rules ---- */
static rt_err fold_add(struct troupe_value *at, struct troupe_value next)
{
	RT_ASSERT(at->type == next.type);
	if (at->type == TROUPE_INTEGER) {
		int64_t sum;
		if (__builtin_add_overflow(at->integer, next.integer, &sum)) {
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

static bool fold_larger(const struct troupe_value *a, const struct troupe_value *b)
{
	return a->type == TROUPE_INTEGER ? a->integer > b->integer : a->real > b->real;
}

rt_err ps_fold_merge(enum troupe_rule rule, struct troupe_value *at, struct troupe_value next)
{
	if (rule == TROUPE_SET || at->type == TROUPE_NULL) {
		*at = next;
		return RT_OK;
	}
	if (rule == TROUPE_KEY || rule == TROUPE_KEEP || next.type == TROUPE_NULL) {
		return RT_OK;
	}
	if (rule == TROUPE_ADD) {
		return fold_add(at, next);
	}
	if (rule == TROUPE_MAX ? fold_larger(&next, at) : fold_larger(at, &next)) {
		*at = next;
	}
	return RT_OK;
}

/* ---- what is to be written ---- */
/* How a row is to be written; PS_WRITES: not at all. */
static enum ps_write way_of(const struct ps_fold_row *row)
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
	const struct ps_fold_row *const *a = left;
	const struct ps_fold_row *const *b = right;
	return compare_key((*a)->values, (*b)->values, *(uint32_t *)key_count);
}

struct ps_fold_row **ps_fold_rows(
	const struct ps_fold *fold, uint32_t table, enum ps_write how, size_t *out_count)
{
	const struct ps_fold_table *in = &fold->tables[table];
	uint32_t key_count = in->table->key_count;
	*out_count = 0;
	if (in->row_count == 0) {
		return NULL;
	}
	struct ps_fold_row **rows = malloc(in->row_count * sizeof(struct ps_fold_row *));
	if (rows == NULL) {
		*out_count = SIZE_MAX;
		return NULL;
	}
	for (size_t i = 0; i < in->slot_count; i++) {
		if (in->slots[i] != NULL && way_of(in->slots[i]) == how) {
			rows[(*out_count)++] = in->slots[i];
		}
	}
	/* Neighbours in the tree are written one after the other, and two instances lock rows in
	 * the same order. */
	qsort_r(rows, *out_count, sizeof(struct ps_fold_row *), by_key, &key_count);
	return rows;
}

/* tx.c - implements the troupe_tx functions of <troupe/projection.h> on top of the write set. */
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "persistence/view/handle.h"
#include "proto/utf8.h"
#include "runtime/base/assert.h"

static const char *const type_names[] = {"NULL", "INTEGER", "REAL", "TEXT", "BLOB"};

/* Only the first failure of an event is reported. */
bool troupe_tx_fail(struct troupe_tx *tx, const char *format, ...)
{
	if (!tx->failed) {
		va_list args;
		va_start(args, format);
		vsnprintf(tx->failure, sizeof(tx->failure), format, args);
		va_end(args);
		tx->failed = true;
	}
	return false;
}

static bool no_memory(struct troupe_tx *tx)
{
	troupe_tx_fail(
		tx, "out of memory, or the transaction exceeds %zu MiB", PS_WRITE_SET_BYTES >> 20);
	tx->unavailable = true;
	return false;
}

/* Returns why the value cannot be stored in the column, or NULL if it can. */
static const char *value_fault(const struct troupe_column *column, const struct troupe_value *value)
{
	if (value->type == TROUPE_NULL) {
		return column->rule == TROUPE_KEY ? "a key must not be null" : NULL;
	}
	if (value->type != column->type) {
		return "the value does not have the column's type";
	}
	if (value->type == TROUPE_REAL && !isfinite(value->real)) {
		return "the value is not a finite number";
	}
	if (value->type == TROUPE_TEXT &&
		!pr_utf8_valid(rt_bytes_of(value->bytes.data, value->bytes.size))) {
		return "the text is not UTF-8 or has a zero byte";
	}
	return NULL;
}

/* Checks the values against a table's columns, or only against its key if key_only is true. Returns
 * the table, or NULL if the transaction has failed. */
static const struct ps_view_table *tx_checked(
	struct troupe_tx *tx, uint32_t index, const struct troupe_value *values, bool key_only)
{
	if (tx->failed) {
		return NULL;
	}
	if (index >= tx->view->schema.table_count) {
		troupe_tx_fail(tx, "the projection has no table with index %u", index);
		return NULL;
	}
	const struct ps_view_table *table = &tx->view->schema.tables[index];
	uint32_t count = key_only ? table->key_count : table->column_count;
	for (uint32_t i = 0; i < count; i++) {
		const struct troupe_column *column = &table->declared->columns[i];
		const char *fault = value_fault(column, &values[i]);
		if (fault != NULL) {
			troupe_tx_fail(tx, "table %s: column %s %s: %s", table->declared->name,
				column->name, type_names[column->type], fault);
			return NULL;
		}
	}
	return table;
}

static struct ps_write_set_row *tx_row_of(
	struct troupe_tx *tx, uint32_t table, const struct troupe_value *key)
{
	struct ps_write_set_row *row = ps_write_set_row(&tx->write_set, table, key);
	if (row == NULL || !ps_write_set_save(&tx->write_set, table, row)) {
		no_memory(tx);
		return NULL;
	}
	return row;
}

/* Merges the non-key columns of `next` into `values`. */
static bool tx_merge(struct troupe_tx *tx, const struct ps_view_table *table,
	struct troupe_value *values, const struct troupe_value *next)
{
	for (uint32_t i = table->key_count; i < table->column_count; i++) {
		const struct troupe_column *column = &table->declared->columns[i];
		const void *before = values[i].type >= TROUPE_TEXT ? values[i].bytes.data : NULL;
		if (ps_write_set_merge(column->rule, &values[i], next[i]) != RT_OK) {
			return troupe_tx_fail(tx, "table %s: column %s: the sum overflows",
				table->declared->name, column->name);
		}
		bool taken = values[i].type >= TROUPE_TEXT && values[i].bytes.data != before;
		if (taken && !ps_write_set_keep(&tx->write_set, &values[i])) {
			return no_memory(tx);
		}
	}
	return true;
}

static bool tx_replace(struct troupe_tx *tx, const struct ps_view_table *table,
	struct ps_write_set_row *row, const struct troupe_value *values)
{
	for (uint32_t i = table->key_count; i < table->column_count; i++) {
		row->values[i] = values[i];
		if (!ps_write_set_keep(&tx->write_set, &row->values[i])) {
			return no_memory(tx);
		}
	}
	return true;
}

bool troupe_tx_put(struct troupe_tx *tx, uint32_t index, const struct troupe_value *values)
{
	const struct ps_view_table *table = tx_checked(tx, index, values, false);
	struct ps_write_set_row *row = table == NULL ? NULL : tx_row_of(tx, index, values);
	if (row == NULL) {
		return false;
	}
	bool first = row->state == PS_ROW_NONE;
	bool fresh = first || row->state == PS_ROW_GONE;
	if (!(fresh ? tx_replace(tx, table, row, values)
		    : tx_merge(tx, table, row->values, values))) {
		return false;
	}
	if (fresh) {
		row->state = first ? PS_ROW_MERGE : PS_ROW_WHOLE;
	}
	row->dirty = true;
	return true;
}

bool troupe_tx_delete(struct troupe_tx *tx, uint32_t index, const struct troupe_value *key)
{
	const struct ps_view_table *table = tx_checked(tx, index, key, true);
	struct ps_write_set_row *row = table == NULL ? NULL : tx_row_of(tx, index, key);
	if (row == NULL) {
		return false;
	}
	row->state = PS_ROW_GONE;
	row->dirty = true;
	return true;
}

/* A row read from the database. The bytes of its values are copied into the transaction's write
 * set, the in-memory table of changed rows. */
struct stored_row {
	struct troupe_tx *tx;
	uint32_t column_count;
	struct troupe_value values[64];
	bool found, lacks_memory;
};

static bool tx_take_row(void *arg, const struct ps_view_row *row)
{
	struct stored_row *stored = arg;
	RT_ASSERT(row->count == stored->column_count);
	stored->found = true;
	for (size_t i = 0; i < row->count && !stored->lacks_memory; i++) {
		stored->values[i] = row->values[i];
		stored->lacks_memory =
			!ps_write_set_keep(&stored->tx->write_set, &stored->values[i]);
	}
	return true;
}

static rt_err tx_load(const struct ps_view_table *table, const struct troupe_value *key,
	struct stored_row *stored, struct rt_errinfo *info)
{
	struct ps_view *view = stored->tx->view;
	struct ps_sql_query query = {.text = table->select,
		.parameters = key,
		.count = table->key_count,
		.each = tx_take_row,
		.arg = stored};
	RT_TRY(ps_view_enter(view, info));
	RT_TRY(ps_sql_run(view->sql, &query, info));
	return stored->lacks_memory ? rt_errinfo_set(info, RT_E_NOMEM, "out of memory") : RT_OK;
}

/* Loads the database's row into `row`, and merges the transaction's earlier puts into it. */
static bool tx_look_up(struct troupe_tx *tx, uint32_t index, struct ps_write_set_row *row)
{
	const struct ps_view_table *table = &tx->view->schema.tables[index];
	struct stored_row stored = {.tx = tx, .column_count = table->column_count};
	struct rt_errinfo info = {0};
	RT_ASSERT(table->column_count <= 64);
	rt_err err = row->fresh ? RT_OK : tx_load(table, row->values, &stored, &info);
	if (err != RT_OK) {
		troupe_tx_fail(
			tx, "cannot read a row of table %s: %s", table->declared->name, info.text);
		tx->unavailable = true;
		return false;
	}
	bool changed = row->state == PS_ROW_MERGE;
	if (!stored.found) {
		row->state = changed ? PS_ROW_WHOLE : PS_ROW_GONE;
		return true;
	}
	if (changed && !tx_merge(tx, table, stored.values, row->values)) {
		return false;
	}
	for (uint32_t i = table->key_count; i < table->column_count; i++) {
		row->values[i] = stored.values[i];
	}
	row->state = PS_ROW_WHOLE;
	return true;
}

int troupe_tx_get(struct troupe_tx *tx, uint32_t index, const struct troupe_value *key,
	struct troupe_value *out_row)
{
	const struct ps_view_table *table = tx_checked(tx, index, key, true);
	struct ps_write_set_row *row = table == NULL ? NULL : tx_row_of(tx, index, key);
	if (row == NULL) {
		return -1;
	}
	if ((row->state == PS_ROW_NONE || row->state == PS_ROW_MERGE) &&
		!tx_look_up(tx, index, row)) {
		return -1;
	}
	if (row->state == PS_ROW_GONE) {
		return 0;
	}
	memcpy(out_row, row->values, table->column_count * sizeof(*out_row));
	return 1;
}

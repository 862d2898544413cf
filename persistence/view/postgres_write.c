/*
 * postgres_write.c - writes rows in PostgreSQL's binary format: new rows with COPY, and other rows
 * as one array for each column.
 */
#include "persistence/view/postgres.h"
#include "proto/json.h"
#include "runtime/base/assert.h"

#define ROWS_MAX    5000u /* the most rows in one statement */
#define COLUMNS_MAX 64u
#define BYTES_MAX   ((size_t)1 << 30)
#define PIECE_BYTES ((size_t)64 << 10) /* COPY data is sent in pieces of this size */

static void postgres_bulk_put_u32(struct pr_buffer *out, uint32_t value)
{
	value = __builtin_bswap32(value);
	pr_buffer_add(out, (const char *)&value, sizeof(value));
}

/* Writes an array header as the server's array_recv expects it: the number of dimensions, a
 * has-nulls flag, the element type, and the dimension's size and first index. */
static void put_head(struct pr_buffer *out, enum troupe_value_type type, size_t count)
{
	postgres_bulk_put_u32(out, 1);
	postgres_bulk_put_u32(out, 1);
	postgres_bulk_put_u32(out, ps_postgres_types[type].one);
	postgres_bulk_put_u32(out, (uint32_t)count);
	postgres_bulk_put_u32(out, 1);
}

static void put_value(struct pr_buffer *out, const struct troupe_value *value)
{
	uint64_t word = 0;
	int length = 0;
	const char *bytes = ps_postgres_encode(value, &word, &length);
	postgres_bulk_put_u32(out, bytes == NULL ? UINT32_MAX : (uint32_t)length);
	if (bytes != NULL) {
		pr_buffer_add(out, bytes, (size_t)length);
	}
}

static void put_column(struct pr_buffer *out, const struct ps_view_table *table, uint32_t column,
	struct ps_write_set_row *const *rows, size_t count)
{
	*out = (struct pr_buffer){.limit = BYTES_MAX};
	put_head(out, table->declared->columns[column].type, count);
	for (size_t i = 0; i < count; i++) {
		put_value(out, &rows[i]->values[column]);
	}
}

static rt_err postgres_bulk_send_some(struct ps_sql *sql, const struct ps_view_table *table,
	enum ps_write how, struct pr_buffer *arrays, uint32_t columns, struct rt_errinfo *info)
{
	Oid types[COLUMNS_MAX];
	const char *values[COLUMNS_MAX];
	int lengths[COLUMNS_MAX];
	for (uint32_t i = 0; i < columns; i++) {
		if (arrays[i].failed) {
			return rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
		}
		types[i] = ps_postgres_types[table->declared->columns[i].type].array;
		values[i] = arrays[i].data;
		lengths[i] = (int)arrays[i].size;
	}
	const struct ps_postgres_parameters parameters = {(int)columns, types, values, lengths};
	return ps_postgres_send(sql, table->write[how], &parameters, info);
}

static void postgres_bulk_put_row(
	struct pr_buffer *out, const struct troupe_value *values, uint32_t columns)
{
	uint16_t count = __builtin_bswap16((uint16_t)columns);
	pr_buffer_add(out, (const char *)&count, sizeof(count));
	for (uint32_t i = 0; i < columns; i++) {
		put_value(out, &values[i]);
	}
}

/* A COPY must be ended once it has begun, so running out of memory is reported at its end. */
static rt_err copy_rows(struct ps_sql *sql, uint32_t columns, struct ps_write_set_row *const *rows,
	size_t count, struct rt_errinfo *info)
{
	/* The header is the signature, no flags and no extension. The trailer is -1 columns. */
	static const char head[19] = "PGCOPY\n\377\r\n";
	static const char tail[2] = {'\377', '\377'};
	struct pr_buffer piece = {.limit = BYTES_MAX};
	rt_err err = RT_OK;
	pr_buffer_add(&piece, head, sizeof(head));
	for (size_t i = 0; i < count && err == RT_OK; i++) {
		postgres_bulk_put_row(&piece, rows[i]->values, columns);
		if (piece.size >= PIECE_BYTES) {
			err = ps_postgres_copy_data(sql, piece.data, piece.size, info);
			piece.size = 0;
		}
	}
	pr_buffer_add(&piece, tail, sizeof(tail));
	if (err == RT_OK) {
		err = ps_postgres_copy_data(sql, piece.data, piece.size, info);
	}
	if (err == RT_OK) {
		err = ps_postgres_copy_end(sql, piece.failed ? "out of memory" : NULL, info);
	}
	pr_buffer_clear(&piece);
	return err;
}

/* The arrays for the next statement are built while the server runs the previous statement. */
rt_err ps_postgres_write(struct ps_sql *sql, const struct ps_view_table *table, enum ps_write how,
	struct ps_write_set_row *const *rows, size_t count, struct rt_errinfo *info)
{
	struct pr_buffer arrays[COLUMNS_MAX];
	uint32_t columns = how == PS_WRITE_DELETE ? table->key_count : table->column_count;
	struct ps_sql_query query = {.text = table->write[how]};
	rt_err err = RT_OK;
	RT_ASSERT(columns <= COLUMNS_MAX);
	if (how == PS_WRITE_NEW) {
		RT_TRY(ps_postgres_copy(sql, table->write[how], info));
		return copy_rows(sql, columns, rows, count, info);
	}
	for (size_t i = 0; i < count && err == RT_OK; i += ROWS_MAX) {
		size_t some = count - i < ROWS_MAX ? count - i : ROWS_MAX;
		for (uint32_t column = 0; column < columns; column++) {
			put_column(&arrays[column], table, column, rows + i, some);
		}
		err = i > 0 ? ps_postgres_take(sql, &query, info) : RT_OK;
		if (err == RT_OK) {
			err = postgres_bulk_send_some(sql, table, how, arrays, columns, info);
		}
		for (uint32_t column = 0; column < columns; column++) {
			pr_buffer_clear(&arrays[column]);
		}
	}
	return err == RT_OK && count > 0 ? ps_postgres_take(sql, &query, info) : err;
}

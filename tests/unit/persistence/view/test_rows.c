/* Rules per column, folding, undo, and the row as project() reads it, on both stores. */
/* Threads: one. */
#include <float.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "tests/support/viewbed.h"

static void put_all(struct ps_view *view, const char *name, int64_t number, double real)
{
	struct bed_item item = bed_item(1);
	item.values[ITEM_NAME] = troupe_text(name);
	item.values[ITEM_SUM] = troupe_integer(number);
	item.values[ITEM_FIRST] = troupe_text(name);
	item.values[ITEM_TOP] = troupe_integer(number);
	item.values[ITEM_LOW] = troupe_real(real);
	item.values[ITEM_WEIGHT] = troupe_real(real);
	item.values[ITEM_DATA] = troupe_bytes(TROUPE_BLOB, name, strlen(name));
	assert_true(bed_put(view, &item));
}

#define ALL "SELECT id, name, sum, first, top, low, weight, data FROM item ORDER BY id"

static void a_row_follows_the_rules_of_its_columns(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	/* In one transaction the fold applies them, from one to the next the database. */
	for (int commits = 0; commits < 2; commits++) {
		viewbed_begin(view);
		assert_true(troupe_tx_delete(
			ps_view_tx(view), BED_ITEM, (struct troupe_value[]){troupe_integer(1)}));
		put_all(view, "a", 5, 2.5);
		if (commits == 1) {
			viewbed_commit(view);
			viewbed_begin(view);
		}
		put_all(view, "b", -7, -0.25);
		if (commits == 1) {
			viewbed_commit(view);
			viewbed_begin(view);
		}
		put_all(view, "c", 4, 1.5);
		viewbed_commit(view);
		assert_string_equal(viewbed_ask(bed, ALL), "1,c,2,a,5,-0.25r,3.75r,xc");
	}
	ps_view_close(view);
}

static void a_null_sets_but_neither_adds_nor_compares(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	for (int commits = 0; commits < 2; commits++) {
		struct bed_item none = bed_item(1);
		viewbed_begin(view);
		assert_true(troupe_tx_delete(
			ps_view_tx(view), BED_ITEM, (struct troupe_value[]){troupe_integer(1)}));
		assert_true(bed_put(view, &none));
		if (commits == 1) {
			viewbed_commit(view);
			assert_string_equal(viewbed_ask(bed, ALL), "1,-,-,-,-,-,-,-");
			viewbed_begin(view);
		}
		put_all(view, "a", 5, 2.5);
		if (commits == 1) {
			viewbed_commit(view);
			viewbed_begin(view);
		}
		assert_true(bed_put(view, &none));
		viewbed_commit(view);
		assert_string_equal(viewbed_ask(bed, ALL), "1,-,5,a,5,2.5r,2.5r,-");
	}
	ps_view_close(view);
}

static bool put_word(struct ps_view *view, const char *language, const char *word, int64_t count)
{
	struct troupe_value values[] = {
		troupe_text(language), troupe_text(word), troupe_integer(count)};
	return troupe_tx_put(ps_view_tx(view), BED_WORD, values);
}

static void a_key_of_two_columns_is_their_pair(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	for (int i = 0; i < 3; i++) {
		viewbed_begin(view);
		assert_true(put_word(view, "de", "gift", 1));
		assert_true(put_word(view, "en", "gift", 10));
		assert_true(put_word(view, "eng", "ift", 100));
		assert_true(put_word(view, "", "\xc3\xa9'\"\\{},NULL", 1000));
		viewbed_commit(view);
	}
	assert_string_equal(
		viewbed_ask(bed, "SELECT language, \"order\", count FROM word ORDER BY 1, 2"),
		",\xc3\xa9'\"\\{},NULL,3000\nde,gift,3\nen,gift,30\neng,ift,300");
	struct troupe_value key[] = {troupe_text("en"), troupe_text("gift")};
	viewbed_begin(view);
	assert_true(troupe_tx_delete(ps_view_tx(view), BED_WORD, key));
	viewbed_commit(view);
	assert_string_equal(viewbed_ask(bed, "SELECT count(*) AS n FROM word"), "3");
	ps_view_close(view);
}

static void texts_are_ordered_byte_by_byte(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	static const char *const words[] = {"b", "B", "a", "\xc3\xa4", "_", "Z", "10", "9"};
	viewbed_begin(view);
	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
		assert_true(put_word(view, "x", words[i], 1));
	}
	viewbed_commit(view);
	assert_string_equal(viewbed_ask(bed, "SELECT \"order\" FROM word ORDER BY \"order\""),
		"10\n9\nB\nZ\n_\na\nb\n\xc3\xa4");
	assert_string_equal(
		viewbed_ask(bed, "SELECT \"order\" FROM word WHERE \"order\" LIKE 'b%'"), "b");
	ps_view_close(view);
}

static int get(struct ps_view *view, int64_t id, struct troupe_value *row)
{
	struct troupe_value key = troupe_integer(id);
	return troupe_tx_get(ps_view_tx(view), BED_ITEM, &key, row);
}

static void a_transaction_sees_its_own_rows(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	struct troupe_value row[ITEM_COLUMNS];
	struct troupe_value key = troupe_integer(1);
	viewbed_begin(view);
	assert_int_equal(get(view, 1, row), 0);
	put_all(view, "a", 5, 2.5);
	assert_int_equal(get(view, 1, row), 1);
	assert_int_equal(row[ITEM_SUM].integer, 5);
	viewbed_commit(view);

	/* What is merged in memory meets what the database has. */
	viewbed_begin(view);
	put_all(view, "bb", 6, 2.0);
	assert_int_equal(get(view, 1, row), 1);
	assert_int_equal(row[ITEM_SUM].integer, 11);
	assert_int_equal(row[ITEM_NAME].bytes.size, 2);
	assert_memory_equal(row[ITEM_FIRST].bytes.data, "a", 1);
	assert_true(row[ITEM_LOW].real == 2.0);
	put_all(view, "ccc", 1, 3.0);
	assert_int_equal(get(view, 1, row), 1);
	assert_int_equal(row[ITEM_SUM].integer, 12);
	assert_true(troupe_tx_delete(ps_view_tx(view), BED_ITEM, &key));
	assert_int_equal(get(view, 1, row), 0);
	put_all(view, "d", 1, 1.0);
	assert_int_equal(get(view, 1, row), 1);
	assert_memory_equal(row[ITEM_FIRST].bytes.data, "d", 1);
	viewbed_commit(view);
	assert_string_equal(viewbed_ask(bed, ALL), "1,d,1,d,1,1r,1r,xd");

	/* What was only read is not written. */
	viewbed_begin(view);
	assert_int_equal(get(view, 1, row), 1);
	assert_int_equal(get(view, 2, row), 0);
	viewbed_commit(view);
	assert_string_equal(viewbed_ask(bed, ALL), "1,d,1,d,1,1r,1r,xd");
	ps_view_close(view);
}

static void an_event_is_taken_back_alone(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	struct troupe_value key = troupe_integer(1);
	struct troupe_value row[ITEM_COLUMNS];
	viewbed_begin(view);
	ps_view_mark(view);
	put_all(view, "kept", 1, 1.0);
	ps_view_mark(view);
	put_all(view, "taken back", 10, 10.0);
	put_all(view, "twice", 100, 100.0);
	assert_true(bed_add(view, 2, 1));
	assert_true(troupe_tx_delete(ps_view_tx(view), BED_ITEM, &key));
	assert_false(troupe_tx_fail(ps_view_tx(view), "no %s", "more"));
	assert_string_equal(ps_view_failure(view), "no more");
	assert_false(ps_view_unavailable(view));
	ps_view_undo(view);
	assert_int_equal(get(view, 2, row), 0);
	ps_view_mark(view);
	assert_null(ps_view_failure(view));
	put_all(view, "next", 1000, 0.5);
	viewbed_commit(view);
	assert_string_equal(viewbed_ask(bed, ALL), "1,next,1001,kept,1000,0.5r,1.5r,xnext");
	ps_view_close(view);
}

static void a_failed_event_cannot_be_committed(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	struct rt_errinfo info = {0};
	viewbed_begin(view);
	assert_true(bed_add(view, 1, 1));
	assert_false(troupe_tx_fail(ps_view_tx(view), "odd"));
	assert_false(bed_add(view, 2, 1));
	assert_err(ps_view_commit(view, &info), RT_E_INVAL);
	assert_non_null(strstr(info.text, "odd"));
	assert_string_equal(viewbed_ask(bed, ALL), "");
	ps_view_close(view);
}

static void refuses(struct ps_view *view, const struct bed_item *item, const char *why)
{
	ps_view_mark(view);
	assert_false(bed_put(view, item));
	assert_non_null(ps_view_failure(view));
	if (strstr(ps_view_failure(view), why) == NULL) {
		fail_msg("\"%s\" does not say \"%s\"", ps_view_failure(view), why);
	}
	ps_view_undo(view);
}

static void what_fits_no_column_fails_the_event(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	struct bed_item item = bed_item(1);
	viewbed_begin(view);
	item.values[ITEM_NAME] = troupe_integer(1);
	refuses(view, &item, "column name TEXT: the value does not have the column's type");
	item.values[ITEM_NAME] = troupe_bytes(TROUPE_TEXT, "\xff", 1);
	refuses(view, &item, "not UTF-8");
	item.values[ITEM_NAME] = troupe_bytes(TROUPE_TEXT, "a\0b", 3);
	refuses(view, &item, "zero byte");
	item = bed_item(1);
	item.values[ITEM_LOW] = troupe_real(NAN);
	refuses(view, &item, "not a finite number");
	item = bed_item(1);
	item.values[ITEM_ID] = troupe_text(NULL);
	refuses(view, &item, "a key must not be null");
	ps_view_mark(view);
	assert_false(troupe_tx_put(ps_view_tx(view), 7, item.values));
	ps_view_undo(view);
	viewbed_commit(view);
	ps_view_close(view);
}

static void a_sum_that_overflows_fails_the_event(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	struct rt_errinfo info = {0};
	viewbed_begin(view);
	assert_true(bed_add(view, 1, INT64_MAX));
	ps_view_mark(view);
	assert_false(bed_add(view, 1, 1));
	assert_non_null(strstr(ps_view_failure(view), "column sum: the sum overflows"));
	ps_view_undo(view);
	viewbed_commit(view);

	/* The database finds it when the row was not read: an event of the transaction is at
	 * fault. */
	viewbed_begin(view);
	assert_true(bed_add(view, 2, 5));
	assert_true(bed_add(view, 1, 1));
	assert_err(ps_view_commit(view, &info), RT_E_INVAL);
	assert_non_null(strstr(info.text, "table item: a sum overflows 64 bits"));
	char text[64];
	snprintf(text, sizeof(text), "1,%lld", (long long)INT64_MAX);
	assert_string_equal(viewbed_ask(bed, "SELECT id, sum FROM item"), text);

	struct bed_item item = bed_item(3);
	item.values[ITEM_WEIGHT] = troupe_real(DBL_MAX);
	viewbed_begin(view);
	assert_true(bed_put(view, &item));
	assert_false(bed_put(view, &item));
	ps_view_rollback(view);
	ps_view_close(view);
}

static void many_rows_come_in_one_transaction(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	for (int round = 0; round < 2; round++) {
		viewbed_begin(view);
		for (int64_t i = 0; i < 75000; i++) {
			int64_t id = (i * 7919) % 25000;
			ps_view_mark(view);
			assert_true(bed_add(view, id, id));
		}
		ps_view_advance(view, 1, (uint64_t)round + 1, 0);
		viewbed_commit(view);
	}
	assert_string_equal(
		viewbed_ask(bed, "SELECT count(*) AS n, min(sum / 6) AS least, "
				 "sum(CASE WHEN sum = 6 * id THEN 1 ELSE 0 END) AS right_ones "
				 "FROM item"),
		"25000,0,25000");
	viewbed_begin(view);
	for (int64_t i = 0; i < 25000; i++) {
		struct troupe_value key = troupe_integer(i);
		assert_true(troupe_tx_delete(ps_view_tx(view), BED_ITEM, &key));
	}
	viewbed_commit(view);
	assert_string_equal(viewbed_ask(bed, "SELECT count(*) AS n FROM item"), "0");
	ps_view_close(view);
}

static void values_come_back_as_they_were(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	uint8_t bytes[256];
	struct troupe_value row[ITEM_COLUMNS];
	struct bed_item item = bed_item(INT64_MIN);
	for (size_t i = 0; i < sizeof(bytes); i++) {
		bytes[i] = (uint8_t)i;
	}
	item.values[ITEM_NAME] = troupe_text("");
	item.values[ITEM_TOP] = troupe_integer(INT64_MAX);
	item.values[ITEM_LOW] = troupe_real(0.1);
	item.values[ITEM_WEIGHT] = troupe_real(-DBL_MAX);
	item.values[ITEM_DATA] = troupe_bytes(TROUPE_BLOB, bytes, sizeof(bytes));
	viewbed_begin(view);
	assert_true(bed_put(view, &item));
	item.values[ITEM_ID] = troupe_integer(2);
	item.values[ITEM_DATA] = troupe_bytes(TROUPE_BLOB, NULL, 0);
	assert_true(bed_put(view, &item));
	viewbed_commit(view);
	viewbed_begin(view);
	assert_int_equal(get(view, INT64_MIN, row), 1);
	assert_int_equal(row[ITEM_NAME].type, TROUPE_TEXT);
	assert_int_equal(row[ITEM_NAME].bytes.size, 0);
	assert_int_equal(row[ITEM_TOP].integer, INT64_MAX);
	assert_true(row[ITEM_LOW].real == 0.1);
	assert_true(row[ITEM_WEIGHT].real == -DBL_MAX);
	assert_int_equal(row[ITEM_DATA].bytes.size, sizeof(bytes));
	assert_memory_equal(row[ITEM_DATA].bytes.data, bytes, sizeof(bytes));
	assert_int_equal(get(view, 2, row), 1);
	assert_int_equal(row[ITEM_DATA].type, TROUPE_BLOB);
	assert_int_equal(row[ITEM_DATA].bytes.size, 0);
	ps_view_rollback(view);
	ps_view_close(view);
}

static const struct CMUnitTest tests[] = {
	cmocka_unit_test_setup(a_row_follows_the_rules_of_its_columns, viewbed_setup),
	cmocka_unit_test_setup(a_null_sets_but_neither_adds_nor_compares, viewbed_setup),
	cmocka_unit_test_setup(a_key_of_two_columns_is_their_pair, viewbed_setup),
	cmocka_unit_test_setup(texts_are_ordered_byte_by_byte, viewbed_setup),
	cmocka_unit_test_setup(a_transaction_sees_its_own_rows, viewbed_setup),
	cmocka_unit_test_setup(an_event_is_taken_back_alone, viewbed_setup),
	cmocka_unit_test_setup(a_failed_event_cannot_be_committed, viewbed_setup),
	cmocka_unit_test_setup(what_fits_no_column_fails_the_event, viewbed_setup),
	cmocka_unit_test_setup(a_sum_that_overflows_fails_the_event, viewbed_setup),
	cmocka_unit_test_setup(many_rows_come_in_one_transaction, viewbed_setup),
	cmocka_unit_test_setup(values_come_back_as_they_were, viewbed_setup),
};
VIEWBED_MAIN(tests)

/* Questions: parameters, types, what is refused, what takes too long. */
/* Threads: one. */
#include <stdio.h>
#include <string.h>

#include "runtime/base/clock.h"
#include "tests/support/viewbed.h"

static struct ps_view_reader *reader_of(struct viewbed *bed)
{
	struct ps_view_reader *reader = NULL;
	assert_err(ps_view_reader_open(&bed->options, &reader, NULL), RT_OK);
	return reader;
}

static void fill(struct viewbed *bed, int64_t rows)
{
	struct ps_view *view = viewbed_alone(bed);
	viewbed_begin(view);
	for (int64_t i = 1; i <= rows; i++) {
		struct bed_item item = bed_item(i);
		char name[40];
		snprintf(name, sizeof(name), "item %lld", (long long)i);
		item.values[ITEM_NAME] = troupe_text(name);
		item.values[ITEM_SUM] = troupe_integer(i * 10);
		item.values[ITEM_LOW] = troupe_real((double)i / 4);
		assert_true(bed_put(view, &item));
	}
	ps_view_advance(view, 4, (uint64_t)rows, 0);
	viewbed_commit(view);
	ps_view_close(view);
}

struct found {
	size_t rows;
	size_t limit; /* rows that are wanted; 0: all */
	size_t count;
	char name[4][16];
	enum troupe_value_type type[4];
	int64_t integer;
	double real;
	char text[32];
};

static bool take(void *arg, const struct ps_view_row *row)
{
	struct found *found = arg;
	found->rows++;
	found->count = row->count;
	for (size_t i = 0; i < row->count && i < 4; i++) {
		snprintf(found->name[i], 16, "%s", row->names[i]);
		found->type[i] = row->values[i].type;
		if (row->values[i].type == TROUPE_INTEGER) {
			found->integer = row->values[i].integer;
		} else if (row->values[i].type == TROUPE_REAL) {
			found->real = row->values[i].real;
		} else if (row->values[i].type == TROUPE_TEXT) {
			snprintf(found->text, sizeof(found->text), "%.*s",
				(int)row->values[i].bytes.size,
				(const char *)row->values[i].bytes.data);
		}
	}
	return found->limit == 0 || found->rows < found->limit;
}

static void parameters_have_numbers(void **state)
{
	struct viewbed *bed = *state;
	fill(bed, 50);
	struct ps_view_reader *reader = reader_of(bed);
	struct troupe_value values[] = {
		troupe_text("item 7"), troupe_integer(3), troupe_real(0.25)};
	/* In the order of their numbers, not of their appearance. */
	for (int i = 0; i < 3; i++) {
		struct found found = {0};
		uint64_t offsets[BED_SHARDS];
		struct rt_errinfo info = {0};
		rt_err err = ps_view_query(reader,
			"SELECT id, name FROM item WHERE id > $2 AND low > $3 AND name = $1",
			values, 3, 1000, take, &found,
			&(struct ps_view_position){.offsets = offsets}, &info);
		assert_string_equal(info.text, "");
		assert_err(err, RT_OK);
		assert_int_equal(found.rows, 1);
		assert_int_equal(found.count, 2);
		assert_int_equal(found.integer, 7);
		assert_string_equal(found.name[0], "id");
		assert_string_equal(found.name[1], "name");
		assert_string_equal(found.text, "item 7");
		assert_int_equal(offsets[4], 50);
	}
	struct found found = {0};
	struct troupe_value null = {.type = TROUPE_NULL};
	assert_err(ps_view_query(reader, "SELECT id FROM item WHERE name IS NOT DISTINCT FROM $1",
			   &null, 1, 1000, take, &found, NULL, NULL),
		RT_OK);
	assert_int_equal(found.rows, 0);
	ps_view_reader_close(reader);
}

static void types_are_the_same_in_both(void **state)
{
	struct viewbed *bed = *state;
	fill(bed, 4);
	assert_string_equal(viewbed_ask(bed, "SELECT count(*) AS n, sum(sum) AS s, avg(sum) AS a, "
					     "max(low) AS m, min(name) AS t FROM item"),
		"4,100,25r,1r,item 1");
	assert_string_equal(viewbed_ask(bed, "SELECT id / 3 AS d, low / 2 AS h FROM item "
					     "ORDER BY id DESC LIMIT 2 OFFSET 1"),
		"1,0.375r\n0,0.25r");
	assert_string_equal(viewbed_ask(bed, "WITH big AS (SELECT id FROM item WHERE sum > 20) "
					     "SELECT count(*) FILTER (WHERE id > 3) AS n FROM big"),
		"1");
	assert_string_equal(
		viewbed_ask(bed, "SELECT id, row_number() OVER (ORDER BY sum DESC) AS r "
				 "FROM item WHERE (sum, id) > (20, 2) ORDER BY id"),
		"3,2\n4,1");
	assert_string_equal(viewbed_ask(bed, "SELECT name FROM item WHERE name LIKE 'ITEM%'"), "");
	assert_string_equal(viewbed_ask(bed, "SELECT top FROM item UNION SELECT 1 "
					     "ORDER BY top NULLS FIRST"),
		"-\n1");
}

static void only_what_reads_is_let_through(void **state)
{
	struct viewbed *bed = *state;
	static const char *const texts[] = {"DELETE FROM item", "UPDATE item SET sum = 0",
		"INSERT INTO item (id) VALUES (99)", "DROP TABLE item", "PRAGMA query_only = 0",
		"ATTACH ':memory:' AS x", "COMMIT", "", ";", "SELECT 1; DELETE FROM item",
		"WITH x AS (SELECT 1 AS id) DELETE FROM item", "/* SELECT */ DELETE FROM item",
		"SELECT id INTO other FROM item", "SET search_path TO public", "VACUUM",
		"WITH x AS (DELETE FROM item RETURNING id) SELECT id FROM x", "selection",
		"SELECT nothing FROM item", "SELECT id FROM nowhere"};
	fill(bed, 3);
	struct ps_view_reader *reader = reader_of(bed);
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
		struct rt_errinfo info = {0};
		struct found found = {0};
		rt_err err =
			ps_view_query(reader, texts[i], NULL, 0, 1000, take, &found, NULL, &info);
		if (err != RT_E_INVAL || info.text[0] == '\0') {
			fail_msg("%s: %s %s", texts[i], rt_err_name(err), info.text);
		}
	}
	struct found found = {0};
	assert_err(ps_view_query(reader,
			   "-- all of them\n /* yes */ (SELECT sum(sum) AS s FROM item);", NULL, 0,
			   1000, take, &found, NULL, NULL),
		bed->postgres ? RT_OK : RT_E_INVAL);
	assert_err(ps_view_query(reader, " select sum(sum) AS s FROM item ; ", NULL, 0, 1000, take,
			   &found, NULL, NULL),
		RT_OK);
	assert_int_equal(found.integer, 60);
	ps_view_reader_close(reader);
}

/* A rounded total would be a wrong one that nobody notices. */
static void a_total_is_exact_or_refused(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	char text[64];
	struct rt_errinfo info = {0};
	viewbed_begin(view);
	assert_true(bed_add(view, 1, INT64_MAX - 10));
	assert_true(bed_add(view, 2, 3));
	viewbed_commit(view);
	assert_string_equal(
		viewbed_ask(bed, "SELECT sum(sum) AS s FROM item"), "9223372036854775800");
	viewbed_begin(view);
	assert_true(bed_add(view, 2, 8));
	viewbed_commit(view);
	assert_err(viewbed_query(
			   bed, "SELECT sum(sum) AS s FROM item", text, sizeof(text), NULL, &info),
		RT_E_INVAL);
	assert_non_null(strstr(info.text, bed->postgres ? "more than 64 bits" : "overflow"));
	ps_view_close(view);
}

static void wrong_parameters_are_told(void **state)
{
	struct viewbed *bed = *state;
	struct rt_errinfo info = {0};
	struct troupe_value values[] = {troupe_integer(1), troupe_integer(2)};
	fill(bed, 1);
	struct ps_view_reader *reader = reader_of(bed);
	assert_err(ps_view_query(reader, "SELECT id FROM item WHERE id = $1 + $2", values, 1, 1000,
			   take, NULL, NULL, &info),
		RT_E_INVAL);
	assert_err(ps_view_query(reader, "SELECT id FROM item WHERE id = $3", values, 2, 1000, take,
			   NULL, NULL, &info),
		RT_E_INVAL);
	ps_view_reader_close(reader);
}

static void what_takes_too_long_is_ended(void **state)
{
	struct viewbed *bed = *state;
	struct rt_errinfo info = {0};
	fill(bed, 1000);
	struct ps_view_reader *reader = reader_of(bed);
	struct found found = {0};
	assert_err(ps_view_query(reader,
			   "SELECT count(*) AS n FROM item AS a, item AS b, item AS c, item AS d "
			   "WHERE a.sum + b.sum + c.sum + d.sum < 0",
			   NULL, 0, 100, take, &found, NULL, &info),
		RT_E_TIMEOUT);
	/* The next one has its own time. */
	assert_err(ps_view_query(reader, "SELECT count(*) AS n FROM item", NULL, 0, 60000, take,
			   &found, NULL, &info),
		RT_OK);
	assert_int_equal(found.integer, 1000);
	ps_view_reader_close(reader);
}

static void an_answer_can_be_left(void **state)
{
	struct viewbed *bed = *state;
	fill(bed, 5000);
	struct ps_view_reader *reader = reader_of(bed);
	for (int i = 0; i < 3; i++) {
		struct found found = {.limit = 3};
		assert_err(ps_view_query(reader, "SELECT id FROM item ORDER BY id", NULL, 0, 1000,
				   take, &found, NULL, NULL),
			RT_OK);
		assert_int_equal(found.rows, 3);
		assert_int_equal(found.integer, 3);
	}
	ps_view_reader_close(reader);
}

static void without_a_view_one_asks_again(void **state)
{
	struct viewbed *bed = *state;
	struct rt_errinfo info = {0};
	char text[64];
	assert_err(
		viewbed_query(bed, "SELECT 1 AS one", text, sizeof(text), NULL, &info), RT_E_AGAIN);
	assert_non_null(strstr(info.text, "has not been created yet"));
	ps_view_close(viewbed_alone(bed));
	assert_string_equal(viewbed_ask(bed, "SELECT 1 AS one"), "1");
}

/* An answer is of one moment however much is written meanwhile. */
struct meanwhile {
	struct ps_view *view;
	int64_t rows, sum;
};

static bool write_meanwhile(void *arg, const struct ps_view_row *row)
{
	struct meanwhile *meanwhile = arg;
	meanwhile->rows++;
	meanwhile->sum += row->values[1].integer;
	if (meanwhile->rows == 1) {
		viewbed_begin(meanwhile->view);
		for (int64_t i = 1; i <= 2000; i++) {
			assert_true(bed_add(meanwhile->view, i, 1000000));
		}
		viewbed_commit(meanwhile->view);
	}
	return true;
}

static void an_answer_is_of_one_snapshot(void **state)
{
	struct viewbed *bed = *state;
	fill(bed, 1000);
	struct meanwhile meanwhile = {.view = viewbed_alone(bed)};
	struct ps_view_reader *reader = reader_of(bed);
	assert_err(ps_view_query(reader, "SELECT id, sum FROM item", NULL, 0, 10000,
			   write_meanwhile, &meanwhile, NULL, NULL),
		RT_OK);
	assert_int_equal(meanwhile.rows, 1000);
	assert_int_equal(meanwhile.sum, 10 * 1000 * 1001 / 2);
	assert_string_equal(viewbed_ask(bed, "SELECT count(*) AS n FROM item"), "2000");
	ps_view_reader_close(reader);
	ps_view_close(meanwhile.view);
}

static const struct CMUnitTest tests[] = {
	cmocka_unit_test_setup(parameters_have_numbers, viewbed_setup),
	cmocka_unit_test_setup(types_are_the_same_in_both, viewbed_setup),
	cmocka_unit_test_setup(only_what_reads_is_let_through, viewbed_setup),
	cmocka_unit_test_setup(a_total_is_exact_or_refused, viewbed_setup),
	cmocka_unit_test_setup(wrong_parameters_are_told, viewbed_setup),
	cmocka_unit_test_setup(what_takes_too_long_is_ended, viewbed_setup),
	cmocka_unit_test_setup(an_answer_can_be_left, viewbed_setup),
	cmocka_unit_test_setup(without_a_view_one_asks_again, viewbed_setup),
	cmocka_unit_test_setup(an_answer_is_of_one_snapshot, viewbed_setup),
};
VIEWBED_MAIN(tests)

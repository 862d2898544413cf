/* What is no projection is told by name. */
/* Threads: one. */
#include <string.h>

#include "persistence/view/view.h"
#include "tests/support/test.h"

static bool project(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	(void)event;
	(void)tx;
	return true;
}

static const struct troupe_column good[] = {{"id", TROUPE_TEXT, TROUPE_KEY},
	{"part", TROUPE_INTEGER, TROUPE_KEY}, {"sum", TROUPE_INTEGER, TROUPE_ADD},
	{"best", TROUPE_REAL, TROUPE_MAX}, {"doc", TROUPE_BLOB, TROUPE_KEEP}, {0}};

static struct troupe_projection with(const struct troupe_table *tables)
{
	return (struct troupe_projection){
		.name = "p", .version = 2, .tables = tables, .project = project};
}

static void expect(const struct troupe_projection *projection, const char *why)
{
	struct rt_errinfo info = {0};
	rt_err err = ps_view_check(projection, &info);
	if (why == NULL) {
		assert_string_equal(info.text, "");
		assert_err(err, RT_OK);
	} else if (err != RT_E_INVAL || strstr(info.text, why) == NULL) {
		fail_msg("%s: \"%s\" instead of \"%s\"", rt_err_name(err), info.text, why);
	}
}

static void with_columns(const struct troupe_column *columns, const char *why)
{
	struct troupe_table tables[] = {{"t", columns, NULL}, {0}};
	struct troupe_projection projection = with(tables);
	expect(&projection, why);
}

static void a_projection_has_a_name_a_version_and_a_function(void **state)
{
	(void)state;
	struct troupe_projection projection = with(NULL);
	expect(&projection, NULL);
	projection.version = 0;
	expect(&projection, "version must be at least 1");
	projection = with(NULL);
	projection.project = NULL;
	expect(&projection, "`project` is missing");
	static const char *const names[] = {
		NULL, "", "A", "1a", "a-b", "a b", "abcdefghijklmnopqrstuvwxyz0123456"};
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		projection = with(NULL);
		projection.name = names[i];
		expect(&projection, "the name must match [a-z]");
	}
}

static void tables_have_names_of_their_own(void **state)
{
	(void)state;
	static const char *const names[] = {"", "T", "troupe_x", "pg_x", "sqlite_x", "a;b", "a\"b"};
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		struct troupe_table tables[] = {{names[i], good, NULL}, {0}};
		struct troupe_projection projection = with(tables);
		expect(&projection, "the name must match");
	}
	struct troupe_table twins[] = {{"t", good, NULL}, {"t", good, NULL}, {0}};
	struct troupe_projection projection = with(twins);
	expect(&projection, "table t: the name is declared twice");
}

static void columns_have_rules_that_suit_them(void **state)
{
	(void)state;
	with_columns(good, NULL);
	with_columns(NULL, "the first column must have the rule KEY");
	with_columns((struct troupe_column[]){{"a", TROUPE_INTEGER, TROUPE_SET}, {0}},
		"the first column must have the rule KEY");
	with_columns((struct troupe_column[]){{"a", TROUPE_REAL, TROUPE_KEY}, {0}},
		"column a: a KEY column cannot have the type REAL");
	with_columns((struct troupe_column[]){{"a", TROUPE_TEXT, TROUPE_KEY},
			     {"b", TROUPE_TEXT, TROUPE_ADD}, {0}},
		"column b: the rules ADD, MAX and MIN need");
	with_columns((struct troupe_column[]){{"a", TROUPE_TEXT, TROUPE_KEY},
			     {"b", TROUPE_TEXT, TROUPE_SET}, {"c", TROUPE_TEXT, TROUPE_KEY}, {0}},
		"column c: KEY columns must come before");
	with_columns((struct troupe_column[]){{"a", TROUPE_TEXT, TROUPE_KEY},
			     {"a", TROUPE_TEXT, TROUPE_SET}, {0}},
		"column a: the name is declared twice");
	with_columns((struct troupe_column[]){{"a", TROUPE_TEXT, TROUPE_KEY},
			     {"b", TROUPE_NULL, TROUPE_SET}, {0}},
		"column b: the type must be");
	with_columns((struct troupe_column[]){{"a", TROUPE_TEXT, TROUPE_KEY},
			     {"b", TROUPE_TEXT, (enum troupe_rule)9}, {0}},
		"column b: the rule must be");
	with_columns((struct troupe_column[]){{"a", TROUPE_TEXT, TROUPE_KEY},
			     {"B", TROUPE_TEXT, TROUPE_SET}, {0}},
		"column B: the name must match");
	struct troupe_column many[66] = {{"k", TROUPE_TEXT, TROUPE_KEY}};
	char names[64][8];
	for (size_t i = 0; i < 64; i++) {
		names[i][0] = 'c';
		names[i][1] = (char)('a' + i / 8);
		names[i][2] = (char)('a' + i % 8);
		names[i][3] = '\0';
		many[i + 1] = (struct troupe_column){names[i], TROUPE_TEXT, TROUPE_SET};
	}
	with_columns(many, "more than 64 columns");
	many[64].name = NULL;
	with_columns(many, NULL);
}

static void indexes_are_of_columns(void **state)
{
	(void)state;
	static const struct {
		const char *text, *why;
	} cases[] = {{"sum", NULL}, {"best, sum", NULL}, {"best,id", NULL},
		{"nothing", "index \"nothing\": the table has no column \"nothing\""},
		{"sum, x", "no column \"x\""}, {"", "no column \"\""},
		{"sum DESC", "no column \"DESC\""}};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const char *const indexes[] = {cases[i].text, NULL};
		struct troupe_table tables[] = {{"t", good, indexes}, {0}};
		struct troupe_projection projection = with(tables);
		expect(&projection, cases[i].why);
	}
}

static void queries_and_migrations_are_whole(void **state)
{
	(void)state;
	struct troupe_projection projection = with(NULL);
	static const struct troupe_view_query unnamed[] = {{"Q", "SELECT 1", NULL}, {0}};
	static const struct troupe_view_query empty[] = {{"q", NULL, NULL}, {0}};
	static const struct troupe_parameter parameters[] = {{"p", TROUPE_NULL, NULL}, {0}};
	static const struct troupe_view_query odd[] = {{"q", "SELECT $1", parameters}, {0}};
	projection.queries = unnamed;
	expect(&projection, "query Q:");
	projection.queries = empty;
	expect(&projection, "query q:");
	projection.queries = odd;
	expect(&projection, "query q: parameter p: the type must be");
	projection = with(NULL);
	static const struct troupe_migration late[] = {{3, "SELECT 1"}, {0}};
	static const struct troupe_migration first[] = {{1, "SELECT 1"}, {0}};
	static const struct troupe_migration fine[] = {{2, "SELECT 1"}, {0}};
	projection.migrations = late;
	expect(&projection, "migration to version 3");
	projection.migrations = first;
	expect(&projection, "migration to version 1");
	projection.migrations = fine;
	expect(&projection, NULL);
}

static void a_text_that_is_missing_is_a_null(void **state)
{
	(void)state;
	assert_int_equal(troupe_text(NULL).type, TROUPE_NULL);
	assert_int_equal(troupe_text("").type, TROUPE_TEXT);
	assert_int_equal(troupe_text("abc").bytes.size, 3);
}

static const struct CMUnitTest tests[] = {
	cmocka_unit_test(a_projection_has_a_name_a_version_and_a_function),
	cmocka_unit_test(tables_have_names_of_their_own),
	cmocka_unit_test(columns_have_rules_that_suit_them),
	cmocka_unit_test(indexes_are_of_columns),
	cmocka_unit_test(queries_and_migrations_are_whole),
	cmocka_unit_test(a_text_that_is_missing_is_a_null),
};

int main(void)
{
	return cmocka_run_group_tests(tests, NULL, NULL);
}

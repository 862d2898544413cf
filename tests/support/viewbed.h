/*
 * viewbed.h - a test fixture with the view of a small projection, for tests that run on both SQLite
 * and PostgreSQL.
 *
 * VIEWBED_MAIN(tests) runs the tests on SQLite, and then on PostgreSQL if its server is installed.
 */
#ifndef TESTS_SUPPORT_VIEWBED_H
#define TESTS_SUPPORT_VIEWBED_H

#include "persistence/view/view.h"
#include "tests/support/test.h"

#define BED_SHARDS 8u

/* item: one column for each rule. word: a text key of two columns. */
enum {
	BED_ITEM,
	BED_WORD
};
enum {
	ITEM_ID,
	ITEM_NAME,
	ITEM_SUM,
	ITEM_FIRST,
	ITEM_TOP,
	ITEM_LOW,
	ITEM_WEIGHT,
	ITEM_DATA,
	ITEM_COLUMNS
};
extern const struct troupe_projection bed_projection;

struct viewbed {
	bool postgres;
	char dir[64];  /* of SQLite; PostgreSQL: of the server */
	char url[256]; /* of a fresh place, for each test */
	uint32_t places;
	struct ps_view_options options;
};

/* Of a test: *state is a struct viewbed with a fresh url. */
int viewbed_setup(void **state);

/* name of an instance, or NULL for "one". */
struct ps_view *viewbed_open(struct viewbed *bed, const char *instance);
struct ps_view *viewbed_build(struct viewbed *bed);
/* Opens and takes all shards. */
struct ps_view *viewbed_alone(struct viewbed *bed);
void viewbed_begin(struct ps_view *view);
void viewbed_commit(struct ps_view *view);

/* Puts a row of item: a null for every column but those given afterwards by viewbed_set. */
struct bed_item {
	struct troupe_value values[ITEM_COLUMNS];
};
struct bed_item bed_item(int64_t id);
bool bed_put(struct ps_view *view, const struct bed_item *item);
/* item(id) += sum. */
bool bed_add(struct ps_view *view, int64_t id, int64_t sum);

/* The answer as text: columns with commas, rows with newlines, null as "-". */
const char *viewbed_ask(struct viewbed *bed, const char *sql);
rt_err viewbed_query(struct viewbed *bed, const char *sql, char *out, size_t size,
	uint64_t *out_offsets, struct rt_errinfo *info);

int viewbed_run(const struct CMUnitTest *tests, size_t count);
int viewbed_run_sqlite(const struct CMUnitTest *tests, size_t count);
#define VIEWBED_MAIN(tests)                                                    \
	int main(void)                                                         \
	{                                                                      \
		return viewbed_run(tests, sizeof(tests) / sizeof((tests)[0])); \
	}

#endif

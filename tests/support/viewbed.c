#include "tests/support/viewbed.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/support/postgres.h"

static struct viewbed bed;

static const struct troupe_column item_columns[] = {
	{"id", TROUPE_INTEGER, TROUPE_KEY},
	{"name", TROUPE_TEXT, TROUPE_SET},
	{"sum", TROUPE_INTEGER, TROUPE_ADD},
	{"first", TROUPE_TEXT, TROUPE_KEEP},
	{"top", TROUPE_INTEGER, TROUPE_MAX},
	{"low", TROUPE_REAL, TROUPE_MIN},
	{"weight", TROUPE_REAL, TROUPE_ADD},
	{"data", TROUPE_BLOB, TROUPE_SET},
	{0},
};
static const struct troupe_column word_columns[] = {
	{"language", TROUPE_TEXT, TROUPE_KEY},
	{"order", TROUPE_TEXT, TROUPE_KEY},
	{"count", TROUPE_INTEGER, TROUPE_ADD},
	{0},
};
static const char *const item_indexes[] = {"name", "top, sum", NULL};
static const struct troupe_table tables[] = {
	{"item", item_columns, item_indexes},
	{"word", word_columns, NULL},
	{0},
};

static bool project(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	(void)event;
	(void)tx;
	return true;
}

const struct troupe_projection bed_projection = {
	.name = "bed", .version = 1, .tables = tables, .project = project};

int viewbed_setup(void **state)
{
	bed.places++;
	if (bed.postgres) {
		postgres_fresh(bed.url, sizeof(bed.url), bed.places);
	} else {
		snprintf(bed.url, sizeof(bed.url), "sqlite:%s/%u", bed.dir, bed.places);
	}
	bed.options = (struct ps_view_options){.url = bed.url,
		.projection = &bed_projection,
		.shard_count = BED_SHARDS,
		.instance = "one"};
	*state = &bed;
	return 0;
}

/* What went wrong is worth more than a code. */
static void expect_ok(rt_err err, const struct rt_errinfo *info)
{
	if (err != RT_OK) {
		fail_msg("%s: %s", rt_err_name(err), info->text);
	}
}

struct ps_view *viewbed_open(struct viewbed *b, const char *instance)
{
	struct ps_view *view = NULL;
	struct rt_errinfo info = {0};
	struct ps_view_options options = b->options;
	options.instance = instance != NULL ? instance : options.instance;
	expect_ok(ps_view_open(&options, &view, NULL, &info), &info);
	return view;
}

struct ps_view *viewbed_build(struct viewbed *b)
{
	struct ps_view *view = NULL;
	struct rt_errinfo info = {0};
	expect_ok(ps_view_build(&b->options, &view, &info), &info);
	return view;
}

struct ps_view *viewbed_alone(struct viewbed *b)
{
	struct ps_view *view = viewbed_open(b, NULL);
	struct rt_errinfo info = {0};
	bool mine[BED_SHARDS];
	expect_ok(ps_view_share(view, 10000, mine, NULL, &info), &info);
	for (uint32_t i = 0; i < BED_SHARDS; i++) {
		assert_true(mine[i]);
	}
	return view;
}

void viewbed_begin(struct ps_view *view)
{
	struct rt_errinfo info = {0};
	expect_ok(ps_view_begin(view, &info), &info);
}

void viewbed_commit(struct ps_view *view)
{
	struct rt_errinfo info = {0};
	expect_ok(ps_view_commit(view, &info), &info);
}

struct bed_item bed_item(int64_t id)
{
	return (struct bed_item){.values = {[ITEM_ID] = troupe_integer(id)}};
}

bool bed_put(struct ps_view *view, const struct bed_item *item)
{
	return troupe_tx_put(ps_view_tx(view), BED_ITEM, item->values);
}

bool bed_add(struct ps_view *view, int64_t id, int64_t sum)
{
	struct bed_item item = bed_item(id);
	item.values[ITEM_SUM] = troupe_integer(sum);
	return bed_put(view, &item);
}

/* ---- asking ---- */
struct answer {
	char *out;
	size_t size, used;
};

static void append_value(struct answer *to, const struct troupe_value *value)
{
	size_t left = to->size - to->used;
	int n = 0;
	switch (value->type) {
	case TROUPE_NULL:
		n = snprintf(to->out + to->used, left, "-");
		break;
	case TROUPE_INTEGER:
		n = snprintf(to->out + to->used, left, "%lld", (long long)value->integer);
		break;
	case TROUPE_REAL:
		n = snprintf(to->out + to->used, left, "%.15gr", value->real);
		break;
	default:
		n = snprintf(to->out + to->used, left, "%s%.*s",
			value->type == TROUPE_BLOB ? "x" : "", (int)value->bytes.size,
			(const char *)value->bytes.data);
	}
	assert_true(n >= 0 && (size_t)n < left);
	to->used += (size_t)n;
}

static bool take_row(void *arg, const struct ps_view_row *row)
{
	struct answer *to = arg;
	for (size_t i = 0; i < row->count; i++) {
		if (i > 0 || to->used > 0) {
			assert_true(to->used + 2 < to->size);
			to->out[to->used++] = i > 0 ? ',' : '\n';
			to->out[to->used] = '\0';
		}
		append_value(to, &row->values[i]);
	}
	return true;
}

rt_err viewbed_query(struct viewbed *b, const char *sql, char *out, size_t size,
	uint64_t *out_offsets, struct rt_errinfo *info)
{
	struct answer answer = {out, size, 0};
	struct ps_view_reader *reader = NULL;
	out[0] = '\0';
	rt_err err = ps_view_reader_open(&b->options, &reader, info);
	if (err == RT_OK) {
		err = ps_view_query(reader, sql, NULL, 0, 10000, take_row, &answer,
			out_offsets != NULL ? &(struct ps_view_position){.offsets = out_offsets}
					    : NULL,
			info);
	}
	ps_view_reader_close(reader);
	return err;
}

const char *viewbed_ask(struct viewbed *b, const char *sql)
{
	static char text[8192];
	struct rt_errinfo info = {0};
	expect_ok(viewbed_query(b, sql, text, sizeof(text), NULL, &info), &info);
	return text;
}

/* ---- both stores ---- */
int viewbed_run_sqlite(const struct CMUnitTest *all, size_t count)
{
	char command[128];
	snprintf(bed.dir, sizeof(bed.dir), "/tmp/troupe-view-XXXXXX");
	if (mkdtemp(bed.dir) == NULL) {
		return 1;
	}
	int failed = _cmocka_run_group_tests("SQLite", all, count, NULL, NULL);
	snprintf(command, sizeof(command), "rm -rf %s", bed.dir);
	return failed + (system(command) != 0);
}

int viewbed_run(const struct CMUnitTest *all, size_t count)
{
	int failed = viewbed_run_sqlite(all, count);
	if (!postgres_start()) {
		puts("skipped: no PostgreSQL server");
		return failed;
	}
	bed.postgres = true;
	failed += _cmocka_run_group_tests("PostgreSQL", all, count, NULL, NULL);
	postgres_stop();
	return failed;
}

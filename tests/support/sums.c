#include "tests/support/sums.h"

#include <string.h>

#include "cmd/examples/account/account.pb-c.h"

_Atomic bool sums_poisoned;
_Atomic uint32_t sums_tries;
_Atomic uint32_t sums_pause_ms;

static const struct troupe_column sums_columns[] = {{"id", TROUPE_TEXT, TROUPE_KEY},
	{"sum", TROUPE_INTEGER, TROUPE_ADD}, {"events", TROUPE_INTEGER, TROUPE_ADD},
	{"last_seq", TROUPE_INTEGER, TROUPE_SET}, {0}};
static const struct troupe_table sums_tables[] = {{"sums", sums_columns, NULL}, {0}};
/* Sums are numbers without end in PostgreSQL: cast. */
static const struct troupe_view_query sums_queries[] = {
	{"all",
		"SELECT CAST(COALESCE(SUM(sum), 0) AS BIGINT) AS sum, "
		"CAST(COALESCE(SUM(events), 0) AS BIGINT) AS events, COUNT(*) AS accounts FROM "
		"sums",
		NULL},
	/* An account whose number of events is not its last sequence number was doubled or cut. */
	{"wrong", "SELECT COUNT(*) AS wrong FROM sums WHERE events <> last_seq", NULL}, {0}};
static const char *const account_type[] = {"account", NULL};

static bool project_sums(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	int64_t amount = 0;
	if (event->message->descriptor == &account__money_deposited__descriptor) {
		const Account__MoneyDeposited *deposited = (const void *)event->message;
		amount = deposited->amount;
		if (strcmp(deposited->ref, "poison") == 0 && atomic_load(&sums_poisoned)) {
			atomic_fetch_add(&sums_tries, 1);
			const struct troupe_value half[] = {troupe_text("half"), troupe_integer(1),
				troupe_integer(1), troupe_integer(1)};
			return troupe_tx_put(tx, 0, half) &&
			       troupe_tx_fail(tx, "poison of %s", event->id);
		}
	}
	const struct troupe_value row[] = {troupe_text(event->id), troupe_integer(amount),
		troupe_integer(1), troupe_integer((int64_t)event->seq)};
	return troupe_tx_put(tx, 0, row);
}

static bool project_slowly(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	uv_sleep(atomic_load(&sums_pause_ms));
	return project_sums(event, tx);
}

#define SUMS(how) \
	.types = account_type, .tables = sums_tables, .queries = sums_queries, .project = how
const struct troupe_projection sums_projection = {.name = "sums", .version = 1, SUMS(project_sums)};
const struct troupe_projection sums_second = {.name = "sums", .version = 2, SUMS(project_sums)};
const struct troupe_projection sums_strict = {
	.name = "strict", .version = 1, .on_poison = TROUPE_STOP, SUMS(project_sums)};
const struct troupe_projection sums_slow = {.name = "slow", .version = 1, SUMS(project_slowly)};
const struct troupe_projection sums_tagged = {
	.name = "tagged", .version = 1, .tag = "none", SUMS(project_sums)};

void sums_check(struct readbed *bed, const char *name, int64_t sum, int64_t events)
{
	char end[128];
	readbed_at_end(bed, end, sizeof(end));
	rt_err err = readbed_ask(bed, name, "all", "", end);
	if (err != RT_OK) {
		print_error("%s\n", bed->text.data);
	}
	assert_err(err, RT_OK);
	assert_int_equal(readbed_number(bed, "sum"), sum);
	assert_int_equal(readbed_number(bed, "events"), events);
	assert_err(readbed_ask(bed, name, "wrong", "", ""), RT_OK);
	assert_int_equal(readbed_number(bed, "wrong"), 0);
}

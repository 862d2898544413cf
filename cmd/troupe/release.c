/* release.c - troupe release list and drop: the releases of the types that workers run. */
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>

#include "actors/catalog/catalog.h"
#include "cmd/text.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/table.h"
#include "cmd/troupe/watch.h"
#include "proto/status_fields.h"
#include "runtime/base/clock.h"
#include "runtime/base/instant.h"

#define CODE_SHOWN 12

static const struct tr_column release_columns[] = {{"TYPE", 20, TR_COLUMN_FIXED},
	{"RELEASE", 7, TR_COLUMN_NUMBER | TR_COLUMN_TIGHT},
	{"WORKERS", 7, TR_COLUMN_NUMBER | TR_COLUMN_TIGHT}, {"FIRST SEEN", 24, 0},
	{"CODE", CODE_SHOWN, TR_COLUMN_SPARE}, {"LABEL", 0, TR_COLUMN_CUT}, {0}};

static void release_add_row(struct tr_table *table, const char *type, const json_t *release)
{
	char seen[RT_INSTANT_CHARS] = "-";
	uint64_t seen_ms = cmd_count_of(release, PR_FIELD(firstSeenMs));
	const char *code = cmd_text_of(release, PR_FIELD(code));
	if (seen_ms > 0) {
		rt_instant_print(seen_ms, seen);
	}
	tr_table_text(table, type);
	tr_table_cell(table, "%" PRIu64, cmd_count_of(release, PR_FIELD(release)));
	tr_table_cell(table, "%" PRIu64, cmd_count_of(release, PR_FIELD(workers)));
	tr_table_text(table, seen_ms > 0 && tr_terminal_columns() > 0
				     ? tr_format_distance(seen_ms, rt_clock_wall_ms()).text
				     : seen);
	tr_table_cell(table, "%.*s", CODE_SHOWN, code[0] != '\0' ? code : "-");
	tr_table_text(table, cmd_text_of(release, PR_FIELD(label)));
}

static rt_err release_add_table(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	(void)options;
	(void)info;
	struct tr_table table = {.columns = release_columns, .noun = "releases"};
	json_t *listing = cmd_json_parse(json.data, json.size), *type, *release;
	size_t i, k;
	json_array_foreach(json_object_get(listing, PR_FIELD(types)), i, type)
	{
		json_array_foreach(json_object_get(type, PR_FIELD(releases)), k, release)
		{
			release_add_row(&table, cmd_text_of(type, PR_FIELD(name)), release);
		}
	}
	tr_table_end(&table, out);
	json_decref(listing);
	return RT_OK;
}

enum tr_exit tr_release_list(const struct tr_options *options)
{
	const struct troupe_call call = tr_json_call(TROUPE_QUERY, AC_CATALOG_TYPE, AC_CATALOG_ID,
		AC_CATALOG_RELEASES, rt_bytes_str(""));
	return tr_show(options, &call, release_add_table);
}

/* Appends the fields for a release number such as "3", or a range such as "1-17". Returns false for
 * any other word. */
static bool release_add_range(const char *word, struct pr_buffer *json)
{
	char *end = NULL;
	unsigned long first = word[0] >= '1' && word[0] <= '9' ? strtoul(word, &end, 10) : 0,
		      last = first;
	if (first > 0 && end[0] == '-' && end[1] >= '1' && end[1] <= '9') {
		last = strtoul(end + 1, &end, 10);
	}
	pr_buffer_printf(json, ",\"first\":%lu,\"last\":%lu", first, last);
	return first > 0 && *end == '\0' && first <= last && last <= UINT32_MAX;
}

enum tr_exit tr_release_drop(const struct tr_options *options)
{
	struct pr_buffer json = {0};
	struct troupe_answer answer;
	pr_buffer_printf(&json, "{\"force\":%s", options->force ? "true" : "false");
	pr_json_text(&json, "type", options->words[0]);
	if (options->word_count > 1 && !release_add_range(options->words[1], &json)) {
		pr_buffer_clear(&json);
		return TR_FAIL(TR_USAGE,
			"expected the number of a release, or a range such as 1-17; found \"%s\"",
			options->words[1]);
	}
	pr_buffer_str(&json, "}");
	const struct troupe_call call = tr_json_call(TROUPE_COMMAND, AC_CATALOG_TYPE, AC_CATALOG_ID,
		AC_CATALOG_DROP, rt_bytes_of(json.data, json.size));
	enum tr_exit exit = tr_client_call_once(options, &call, &answer);
	if (exit == TR_DONE) {
		tr_print_payload(&answer);
	} else if (answer.code == TROUPE_REFUSED) {
		tr_terminal_error("%s", answer.error);
	}
	troupe_answer_free(&answer);
	pr_buffer_clear(&json);
	return exit;
}

/* release.c - troupe release list and drop: the releases of the types that workers run. */
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>

#include "actors/catalog/catalog.h"
#include "cmd/text.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "proto/status_fields.h"
#include "runtime/base/instant.h"

#define CODE_SHOWN 12

/* Appends one release. Nothing needs escaping, because the node rejects control characters in
 * names, labels and digests. */
static void release_add_row(const char *type, const json_t *release, struct pr_buffer *out)
{
	char seen[RT_INSTANT_CHARS] = "-";
	uint64_t seen_ms = cmd_count_of(release, PR_FIELD(firstSeenMs));
	const char *code = cmd_text_of(release, PR_FIELD(code));
	if (seen_ms > 0) {
		rt_instant_print(seen_ms, seen);
	}
	pr_buffer_printf(out, "%-20s %7" PRIu64 " %7" PRIu64 "  %-24s  %-*.*s  %s\n", type,
		cmd_count_of(release, PR_FIELD(release)), cmd_count_of(release, PR_FIELD(workers)),
		seen, CODE_SHOWN, CODE_SHOWN, code[0] != '\0' ? code : "-",
		cmd_text_of(release, PR_FIELD(label)));
}

enum tr_exit tr_release_list(const struct tr_options *options)
{
	const struct troupe_call call = tr_json_call(TROUPE_QUERY, AC_CATALOG_TYPE, AC_CATALOG_ID,
		AC_CATALOG_RELEASES, rt_bytes_str(""));
	struct troupe_answer answer;
	enum tr_exit exit = tr_client_call_once(options, &call, &answer);
	if (exit == TR_DONE && options->json) {
		tr_print_payload(&answer);
	} else if (exit == TR_DONE) {
		json_t *listing =
			json_loadb((const char *)answer.payload, answer.payload_size, 0, NULL);
		const json_t *types = json_object_get(listing, PR_FIELD(types));
		struct pr_buffer table = {0};
		pr_buffer_printf(&table, "%-20s %7s %7s  %-24s  %-*s  %s\n", "TYPE", "RELEASE",
			"WORKERS", "FIRST SEEN", CODE_SHOWN, "CODE", "LABEL");
		for (size_t i = 0; i < json_array_size(types); i++) {
			const json_t *type = json_array_get(types, i),
				     *releases = json_object_get(type, PR_FIELD(releases));
			for (size_t k = 0; k < json_array_size(releases); k++) {
				release_add_row(cmd_text_of(type, PR_FIELD(name)),
					json_array_get(releases, k), &table);
			}
		}
		(void)tr_print_text(&table);
		json_decref(listing);
	}
	troupe_answer_free(&answer);
	return exit;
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

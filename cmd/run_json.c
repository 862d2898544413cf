/* run_json.c - converts a listing of runs to the JSON that users see. */
#include "cmd/run_json.h"

#include <inttypes.h>

#include "cmd/json_names.h"
#include "cmd/text.h"

static void run_json_complete(json_t *run)
{
	const char *text = cmd_text_of(run, "result");
	json_t *result = json_loads(text, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
	/* A result that jansson cannot hold, such as a number beyond 64 bits, stays text. */
	if (result == NULL && text[0] != '\0') {
		(void)json_object_set_new(run, "resultText", json_string(text));
	}
	(void)json_object_del(run, "result");
	(void)json_object_set_new(run, "result", result);
	(void)json_object_set_new(run, "position",
		json_sprintf("%" PRIu64 ":%" PRIu64, cmd_count_of(run, "shard"),
			cmd_count_of(run, "offset")));
	(void)json_object_set_new(run, "entity",
		json_sprintf("%s/%s", cmd_text_of(run, "type"), cmd_text_of(run, "id")));
}

json_t *cmd_runs_parse(const void *text, size_t size)
{
	json_t *given = cmd_json_parse(text, size);
	json_t *listing = json_is_object(given) ? cmd_json_camel_case(given) : NULL;
	const json_t *runs = json_object_get(listing, "runs");
	for (size_t i = 0; i < json_array_size(runs); i++) {
		run_json_complete(json_array_get(runs, i));
	}
	json_decref(given);
	return listing;
}

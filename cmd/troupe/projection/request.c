/* request.c - builds the calls about projections from the command line. */
#include "cmd/troupe/projection/request.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/base/instant.h"

json_t *tr_projection_args(const struct tr_options *options)
{
	json_t *args = json_object();
	json_object_set_new(args, "projection", json_string(options->words[0]));
	if (options->projection.database != NULL) {
		json_object_set_new(args, "database", json_string(options->projection.database));
	}
	return args;
}

struct tr_projection_call tr_projection_call_new(const char *verb, json_t *args)
{
	char *payload = args != NULL ? json_dumps(args, JSON_COMPACT) : strdup("{}");
	json_decref(args);
	return (struct tr_projection_call){
		.call = {.kind = TROUPE_PROJECTION,
			.name = verb,
			.payload = payload,
			.payload_size = payload != NULL ? strlen(payload) : 0,
			.json = true,
			.expected = -1},
		.payload = payload};
}

/* Digits up to the end of the part; moves on behind the colon after them. */
static bool cli_ask_take_number(const char **at, json_int_t *out)
{
	char *end = NULL;
	errno = 0;
	long long number = strtoll(*at, &end, 10);
	bool good =
		(*at)[0] >= '0' && (*at)[0] <= '9' && errno == 0 && (*end == '\0' || *end == ':');
	*out = number;
	*at = good && *end == ':' ? end + 1 : end;
	return good;
}

bool tr_projection_parse_event(const char *word, json_t *args)
{
	json_int_t shard = 0, offset = 0, index = 0;
	const char *at = word;
	bool good = cli_ask_take_number(&at, &shard) && at[0] != '\0' &&
		    cli_ask_take_number(&at, &offset) &&
		    (at[0] == '\0' || cli_ask_take_number(&at, &index)) && at[0] == '\0' &&
		    offset > 0;
	if (!good) {
		fprintf(stderr,
			"troupe: expected SHARD:OFFSET or SHARD:OFFSET:INDEX as \"parked\" shows "
			"them, found \"%s\"\n",
			word);
		return false;
	}
	json_object_set_new(args, "shard", json_integer(shard));
	json_object_set_new(args, "offset", json_integer(offset));
	json_object_set_new(args, "index", json_integer(index));
	return true;
}

/* A feed's token begins with f and a digit; places are numbers with colons and commas. */
static bool is_position(const char *word)
{
	bool token = word[0] == 'f' && word[1] >= '0' && word[1] <= '9';
	return token || (strchr(word, ':') != NULL && word[strspn(word, "0123456789:,")] == '\0');
}

bool tr_projection_parse_to(const char *word, json_t *args)
{
	uint64_t time_ms = 0;
	if (rt_instant_parse(word, &time_ms)) {
		json_object_set_new(args, "time_ms", json_integer((json_int_t)time_ms));
	} else if (strcmp(word, "beginning") == 0 || strcmp(word, "end") == 0 ||
		   is_position(word)) {
		json_object_set_new(args, "to", json_string(word));
	} else {
		fprintf(stderr,
			"troupe: --to: expected beginning, end, a position or a time such as "
			"2026-11-29T12:00:00Z, found \"%.60s\"\n",
			word);
		return false;
	}
	return true;
}

/* request.c - builds the calls about projections from the command line. */
#include "cmd/troupe/projection/request.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/troupe/terminal.h"
#include "runtime/base/instant.h"

json_t *tr_projection_args(const struct tr_options *options)
{
	json_t *args = json_object();
	if (options->word_count > 0) {
		json_object_set_new(args, "projection", json_string(options->words[0]));
	}
	if (options->projection.database != NULL) {
		json_object_set_new(args, "database", json_string(options->projection.database));
	}
	return args;
}

/* Parses the number at *at, which must end at a colon or at the end of the text, and advances past
 * both. */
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
		return TR_FAIL(false,
			"expected SHARD:OFFSET or SHARD:OFFSET:INDEX, such as 3:17, found \"%s\"",
			word);
	}
	json_object_set_new(args, "shard", json_integer(shard));
	json_object_set_new(args, "offset", json_integer(offset));
	json_object_set_new(args, "index", json_integer(index));
	return true;
}

/* A feed position begins with f and a digit; a list of SHARD:OFFSET has only digits, colons and
 * commas. */
static bool is_position(const char *word)
{
	bool token = word[0] == 'f' && word[1] >= '0' && word[1] <= '9';
	return token || (strchr(word, ':') != NULL && word[strspn(word, "0123456789:,")] == '\0');
}

bool tr_projection_parse_to(const char *word, json_t *args)
{
	uint64_t time_ms = 0;
	word = tr_is_beginning(word) ? "beginning" : tr_is_end(word) ? "end" : word;
	if (rt_instant_parse(word, &time_ms)) {
		json_object_set_new(args, "time_ms", json_integer((json_int_t)time_ms));
	} else if (strcmp(word, "beginning") == 0 || strcmp(word, "end") == 0 ||
		   is_position(word)) {
		json_object_set_new(args, "to", json_string(word));
	} else {
		return TR_FAIL(false,
			"--to: expected beginning, end, a position or a time such as "
			"2026-11-29T12:00:00Z, found \"%.60s\"",
			word);
	}
	return true;
}

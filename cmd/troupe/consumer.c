/* consumer.c - troupe consumer pause, resume, skip and remove: finds the consumer's kind, and runs
 * the command of that kind. */
#include "actors/system/consumer_table.h"
#include "cmd/text.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/projection/consumers.h"
#include "cmd/troupe/terminal.h"
#include "proto/status_fields.h"

/* Adds the consumers that NAME or KIND/NAME means to `kinds`, by their kind. Takes only the node's
 * own consumers from a status, because its list of the others is a cache. */
static enum tr_exit consumer_add_kinds(
	const struct tr_options *options, const struct troupe_call *call, json_t *kinds)
{
	struct troupe_answer answer;
	const enum tr_exit code = tr_client_call_once(options, call, &answer);
	json_t *list = code == TR_DONE ? cmd_json_parse(answer.payload, answer.payload_size) : NULL;
	json_t *one;
	size_t i;
	json_array_foreach(json_object_get(list, PR_FIELD(consumers)), i, one)
	{
		const char *kind = tr_consumer_kind(one), *name = options->words[0];
		const size_t size = strlen(kind);
		name += strncmp(name, kind, size) == 0 && name[size] == '/' ? size + 1 : 0;
		if (cmd_text_is(one, PR_FIELD(name), name) &&
			!cmd_text_is(one, PR_FIELD(runsIn), "worker")) {
			json_object_set(kinds, kind, one);
		}
	}
	json_decref(list);
	troupe_answer_free(&answer);
	return code;
}

static enum tr_exit consumer_run_as(const struct tr_options *given, const char *verb, json_t *kinds)
{
	struct tr_options options = *given;
	char name[64];
	void *first = json_object_iter(kinds);
	const char *kind = json_object_iter_key(first);
	const json_t *one = json_object_iter_value(first);
	snprintf(name, sizeof(name), "%s %s", cmd_text_of(one, PR_FIELD(kind)), verb);
	options.command = tr_command_find(name);
	if (options.command == NULL) {
		return TR_FAIL(TR_USAGE, "there is no consumer \"%s\"; see troupe consumer list",
			given->words[0]);
	}
	if (json_object_size(kinds) > 1) {
		return TR_FAIL(TR_USAGE,
			"consumers of several kinds have this name; write KIND/NAME, such as %s/%s",
			kind, given->words[0]);
	}
	options.words[0] = cmd_text_of(one, PR_FIELD(name));
	if (strcmp(kind, "subscription") == 0) {
		options.projection.database = kind;
	}
	if (given->word_count < options.command->words_min ||
		given->word_count > options.command->words_max) {
		return TR_FAIL(TR_USAGE, "for \"%s\", consumer %s takes %s", given->words[0], verb,
			options.command->words);
	}
	return options.command->run(&options);
}

enum tr_exit tr_consumer_control(const struct tr_options *options)
{
	const struct troupe_call list =
		tr_json_call(TROUPE_QUERY, AC_CONSUMERS_TYPE, "all", "List", rt_bytes_str("{}"));
	json_t *kinds = json_object();
	enum tr_exit code = consumer_add_kinds(options, &tr_status_call, kinds);
	code = code == TR_DONE ? consumer_add_kinds(options, &list, kinds) : code;
	if (code == TR_DONE) {
		code = consumer_run_as(
			options, tr_name_verb(options->command->name, "consumer"), kinds);
	}
	json_decref(kinds);
	return code;
}

enum tr_exit tr_process_status(const struct tr_options *given)
{
	struct tr_options options = *given;
	char name[2 * PR_ID_MAX];
	snprintf(name, sizeof(name), "process/%s", given->words[0]);
	options.words[0] = name;
	return tr_consumer_status(&options);
}

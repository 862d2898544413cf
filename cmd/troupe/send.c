/* send.c - troupe send and troupe query: one call to one entity, or several commands together. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "cmd/event_json.h"
#include "cmd/text.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "proto/together.h"
#include "runtime/base/assert.h"

#define MADE_ID_BYTES 33u

struct rt_bytes tr_read_json(const char *word)
{
	if (word == NULL || strcmp(word, "-") != 0) {
		return rt_bytes_str(RT_MUST(strdup(word != NULL ? word : "{}")));
	}
	size_t cap = (size_t)PR_PAYLOAD_MAX * 2 + 1;
	char *text = malloc(cap);
	size_t size = text != NULL ? fread(text, 1, cap, stdin) : 0;
	if (text == NULL || ferror(stdin)) {
		tr_terminal_error("cannot read the JSON from standard input");
	} else if (size == cap) {
		tr_terminal_error(
			"standard input has more than %zu bytes, but a payload may have at most %u",
			cap - 1, PR_PAYLOAD_MAX);
	} else {
		return rt_bytes_of(text, size);
	}
	free(text);
	return (struct rt_bytes){0};
}

/* Generates a random command id. It is printable, so that a retry can pass it to --command-id. */
static void send_make_id(char out[MADE_ID_BYTES])
{
	uint8_t bytes[(MADE_ID_BYTES - 1) / 2];
	RT_ASSERT(getrandom(bytes, sizeof(bytes), 0) == (ssize_t)sizeof(bytes));
	*rt_put_hex(out, rt_bytes_of(bytes, sizeof(bytes))) = '\0';
}

/* Adds the reply, if there is one, and prints the line. */
static void send_finish_line(struct pr_buffer *line, const struct troupe_answer *answer)
{
	if (answer->payload_size > 0) {
		pr_buffer_str(line, ",\"reply\":");
		pr_buffer_add(line, answer->payload, answer->payload_size);
	}
	pr_buffer_str(line, "}");
	tr_print_line(line);
}

/* Prints a command's outcome as JSON. `entity` is NULL unless the command is in a transaction. */
static void send_print(
	const struct troupe_call *call, const struct troupe_answer *answer, const char *entity)
{
	struct pr_buffer line = {0};
	if (answer->code == TROUPE_OK) {
		pr_buffer_printf(&line,
			"{\"ok\":true,\"seq\":%" PRIu64
			",\"events\":%u,\"shard\":%u,\"offset\":%" PRIu64,
			answer->seq, answer->events, answer->shard, answer->offset);
	} else if (answer->code == TROUPE_CONFLICT) {
		pr_buffer_printf(&line,
			"{\"conflict\":true,\"seq\":%" PRIu64 ",\"expected\":%" PRId64, answer->seq,
			call->expected);
	} else {
		tr_add_json_string(&line, "{\"refused\":", answer->error);
		pr_buffer_printf(&line, ",\"seq\":%" PRIu64, answer->seq);
	}
	if (entity != NULL) {
		pr_json_text(&line, "entity", entity);
	}
	pr_buffer_str(&line, ",\"commandId\":");
	cmd_command_id_add(&line, call->command_id, call->command_id_size);
	if (answer->repeated) {
		pr_buffer_str(&line, ",\"repeated\":true");
	}
	send_finish_line(&line, answer);
}

/* Prints a line for each command of a transaction, or only for the command that failed. */
static void send_print_parts(const struct troupe_call *call, const struct troupe_answer *answer)
{
	struct rt_bytes rest = tr_payload(answer);
	for (struct pr_answer got; pr_answers_next(&rest, &got) == 1;) {
		struct rt_bytes batch = rt_bytes_of(call->payload, call->payload_size);
		struct troupe_call sent = *call;
		struct pr_call part = {0};
		char entity[2 * PR_TYPE_MAX + PR_ID_MAX + 2];
		for (uint64_t i = 0; i <= got.call_id && pr_batch_next(&batch, &part) == 1;) {
			i++;
		}
		snprintf(entity, sizeof(entity), "%.*s/%.*s", RT_BYTES_ARG(part.type),
			RT_BYTES_ARG(part.id));
		sent.expected = (int64_t)part.expected - 1;
		if (tr_exit_of(answer->code) > TR_REFUSED) {
			tr_terminal_error("the command that failed is %.*s of %s",
				RT_BYTES_ARG(part.name), entity);
			continue;
		}
		send_print(&sent,
			&(struct troupe_answer){.code = answer->code,
				.error = answer->error,
				.payload = got.payload.data,
				.payload_size = got.payload.size,
				.shard = got.shard,
				.offset = got.offset,
				.seq = got.seq,
				.events = got.events,
				.repeated = got.repeated},
			entity);
	}
}

static enum tr_exit send_command(const struct tr_options *options, struct troupe_call call)
{
	char made[MADE_ID_BYTES];
	send_make_id(made);
	const char *command_id = options->command_id != NULL ? options->command_id : made;
	call.command_id = command_id;
	call.command_id_size = strlen(command_id);
	call.expected = options->expect;
	call.depends_on = options->depends_on;
	struct troupe_answer answer;
	enum tr_exit code = tr_client_call_once(options, &call, &answer);
	if (!call.json && answer.payload_size > 0) {
		send_print_parts(&call, &answer);
	} else if (code == TR_DONE || code == TR_REFUSED) {
		send_print(&call, &answer, NULL);
	} else if (answer.code == TROUPE_UNKNOWN || answer.code == TROUPE_TIMEOUT ||
		   answer.code == TROUPE_E_CLOSED || answer.code == TROUPE_E_PROTOCOL) {
		tr_terminal_error("the command may or may not have been applied; to retry safely, "
				  "repeat it with --command-id %s",
			command_id);
	}
	troupe_answer_free(&answer);
	return code;
}

enum tr_exit tr_send_command(const struct tr_options *options, const char *type, const char *id,
	const char *name, struct rt_bytes json)
{
	const struct tr_options plain = {
		.url = options->url, .timeout_ms = options->timeout_ms, .expect = -1};
	return send_command(&plain, tr_json_call(TROUPE_COMMAND, type, id, name, json));
}

static enum tr_exit send_query(const struct tr_options *options, struct troupe_call call)
{
	struct troupe_answer answer;
	struct pr_buffer line = {0};
	call.stale = options->stale;
	call.after = options->after.offset;
	enum tr_exit code = tr_client_call_once(options, &call, &answer);
	if (code == TR_DONE || code == TR_REFUSED) {
		if (code == TR_REFUSED) {
			tr_add_json_string(&line, "{\"refused\":", answer.error);
		}
		pr_buffer_printf(
			&line, "%s\"seq\":%" PRIu64, code == TR_DONE ? "{" : ",", answer.seq);
		/* With --stale or --after, the line says which node and shard responded. */
		if ((call.stale || call.after > 0) && answer.node > 0) {
			pr_buffer_printf(&line, ",\"node\":%" PRIu64 ",\"shard\":%u", answer.node,
				answer.shard);
		}
		code = tr_check_after(options, &answer) == TR_DONE ? code : TR_USAGE;
		send_finish_line(&line, &answer);
	}
	troupe_answer_free(&answer);
	return code;
}

/* Sends the command or query that the arguments TYPE/ID NAME [JSON] describe. */
static enum tr_exit send_words(const struct tr_options *options, enum troupe_kind kind)
{
	struct tr_entity entity;
	if (!tr_entity_of(options->words[0], &entity)) {
		return TR_USAGE;
	}
	const struct rt_bytes json = tr_read_json(options->words[2]);
	if (json.data == NULL) {
		return TR_USAGE;
	}
	const struct troupe_call call =
		tr_json_call(kind, entity.type, entity.id, options->words[1], json);
	enum tr_exit code =
		kind == TROUPE_QUERY ? send_query(options, call) : send_command(options, call);
	rt_bytes_free(json);
	return code;
}

/* Parses one command of a transaction, TYPE/ID NAME [JSON] [expect=SEQ], and appends it to the
 * batch. Prints an error and returns false if the words are malformed. */
static bool send_add_part(const char *const *words, size_t count, struct pr_buffer *batch)
{
	static const char expect[] = "expect=";
	struct tr_entity entity;
	uint64_t seq = 0;
	const bool expects = count > 2 && strncmp(words[count - 1], expect, strlen(expect)) == 0;
	if (expects && !cmd_text_number(words[--count] + strlen(expect), &seq)) {
		return TR_FAIL(
			false, "send: expected a sequence number in \"%.60s\"", words[count]);
	}
	if (count < 2 || count > 3) {
		return TR_FAIL(
			false, "send: each command needs TYPE/ID COMMAND [JSON] [expect=SEQ]");
	}
	if (!tr_entity_of(words[0], &entity)) {
		return false;
	}
	const struct pr_call part = {.type = rt_bytes_str(entity.type),
		.id = rt_bytes_str(entity.id),
		.name = rt_bytes_str(words[1]),
		.payload = tr_read_json(count == 3 ? words[2] : NULL),
		.expected = expects ? seq + 1 : 0,
		.json = true};
	uint8_t *packed = RT_MUST(malloc(pr_call_size(&part)));
	pr_buffer_add(batch, (const char *)packed, (size_t)(pr_call_put(packed, &part) - packed));
	free(packed);
	const bool good = part.payload.data != NULL;
	rt_bytes_free(part.payload);
	return good;
}

static enum tr_exit send_together(const struct tr_options *options)
{
	struct pr_buffer batch = {0};
	struct tr_entity first;
	size_t from_input = 0;
	for (size_t i = 0; i < options->word_count; i++) {
		from_input += strcmp(options->words[i], "-") == 0;
	}
	if (options->expect >= 0 || from_input > 1) {
		return TR_FAIL(TR_USAGE, "send: %s",
			from_input > 1 ? "only one command can read standard input"
				       : "with several commands, write expect=SEQ after each");
	}
	bool good = tr_entity_of(options->words[0], &first);
	for (size_t from = 0, to; good && from <= options->word_count; from = to + 1) {
		for (to = from; to < options->word_count && strcmp(options->words[to], "+") != 0;) {
			to++;
		}
		good = send_add_part(options->words + from, to - from, &batch);
	}
	struct troupe_call call = tr_json_call(TROUPE_COMMAND, first.type, good ? first.id : "",
		PR_TOGETHER_COMMAND, rt_bytes_of(batch.data, batch.size));
	call.json = false;
	const enum tr_exit code = good ? send_command(options, call) : TR_USAGE;
	pr_buffer_clear(&batch);
	return code;
}

enum tr_exit tr_send(const struct tr_options *options)
{
	for (size_t i = 0; i < options->word_count; i++) {
		if (strcmp(options->words[i], "+") == 0) {
			return send_together(options);
		}
	}
	if (options->word_count > 3) {
		return TR_FAIL(TR_USAGE,
			"send: unexpected argument \"%.60s\"; join several commands with +",
			options->words[3]);
	}
	return send_words(options, TROUPE_COMMAND);
}

enum tr_exit tr_query(const struct tr_options *options)
{
	return send_words(options, TROUPE_QUERY);
}

/* send.c - troupe send and troupe query: one call to one entity. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "cmd/event_json.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "proto/wire.h"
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

/* A random command id, printable, so that it can be given again with --command-id. */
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

static void send_print(const struct troupe_call *call, const struct troupe_answer *answer)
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
	pr_buffer_str(&line, ",\"commandId\":");
	cmd_command_id_add(&line, call->command_id, call->command_id_size);
	if (answer->repeated) {
		pr_buffer_str(&line, ",\"repeated\":true");
	}
	send_finish_line(&line, answer);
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
	if (code == TR_DONE || code == TR_REFUSED) {
		send_print(&call, &answer);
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

/* The words are TYPE/ID NAME [JSON]. */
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

enum tr_exit tr_send(const struct tr_options *options)
{
	return send_words(options, TROUPE_COMMAND);
}

enum tr_exit tr_query(const struct tr_options *options)
{
	return send_words(options, TROUPE_QUERY);
}

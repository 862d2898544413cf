/* send.c - troupe send and troupe query: one call to one entity. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "cmd/event_json.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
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
		fprintf(stderr, "troupe: standard input: cannot be read\n");
	} else if (size == cap) {
		fprintf(stderr,
			"troupe: standard input: more than %zu bytes, while a call takes %u at "
			"most\n",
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
	if (getrandom(bytes, sizeof(bytes), 0) != (ssize_t)sizeof(bytes)) {
		abort(); /* the kernel promises it for up to 256 bytes */
	}
	for (size_t i = 0; i < sizeof(bytes); i++) {
		snprintf(out + 2 * i, 3, "%02x", bytes[i]);
	}
}

static void add_reply(struct pr_buffer *line, const struct troupe_answer *answer)
{
	if (answer->payload_size > 0) {
		pr_buffer_str(line, ",\"reply\":");
		pr_buffer_add(line, answer->payload, answer->payload_size);
	}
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
		pr_buffer_str(&line, "{\"refused\":");
		pr_buffer_json_string(&line, rt_bytes_str(answer->error));
		pr_buffer_printf(&line, ",\"seq\":%" PRIu64, answer->seq);
	}
	pr_buffer_str(&line, ",\"commandId\":");
	cmd_command_id_add(&line, call->command_id, call->command_id_size);
	if (answer->repeated) {
		pr_buffer_str(&line, ",\"repeated\":true");
	}
	add_reply(&line, answer);
	pr_buffer_str(&line, "}");
	tr_print_line(&line);
	pr_buffer_clear(&line);
}

static bool outcome_is_open(int code)
{
	return code == TROUPE_UNKNOWN || code == TROUPE_TIMEOUT || code == TROUPE_E_CLOSED ||
	       code == TROUPE_E_PROTOCOL;
}

static enum tr_exit send_command(const struct tr_options *options, const char *type, const char *id,
	const char *name, struct rt_bytes json)
{
	char made[MADE_ID_BYTES];
	send_make_id(made);
	const char *command_id = options->command_id != NULL ? options->command_id : made;
	const struct troupe_call call = {.kind = TROUPE_COMMAND,
		.type = type,
		.id = id,
		.name = name,
		.payload = json.data,
		.payload_size = json.size,
		.json = true,
		.command_id = command_id,
		.command_id_size = strlen(command_id),
		.expected = options->expect,
		.depends_on = options->depends_on};
	struct troupe_answer answer;
	enum tr_exit code = tr_client_call_once(options, &call, &answer);
	if (code == TR_DONE || code == TR_REFUSED) {
		send_print(&call, &answer);
	} else if (outcome_is_open(answer.code)) {
		fprintf(stderr,
			"troupe: it may or may not have been done; repeat it with --command-id "
			"%s\n",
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
	return send_command(&plain, type, id, name, json);
}

/* With --stale or --after the line says which node and shard answered. */
static void add_where(struct pr_buffer *line, const struct tr_options *options,
	const struct troupe_answer *answer)
{
	if ((options->stale || options->after.offset > 0) && answer->node > 0) {
		pr_buffer_printf(
			line, ",\"node\":%" PRIu64 ",\"shard\":%u", answer->node, answer->shard);
	}
}

static enum tr_exit send_query(const struct tr_options *options, const char *type, const char *id,
	const char *name, struct rt_bytes json)
{
	const struct troupe_call call = {.kind = TROUPE_QUERY,
		.type = type,
		.id = id,
		.name = name,
		.payload = json.data,
		.payload_size = json.size,
		.json = true,
		.expected = -1,
		.stale = options->stale,
		.after = options->after.offset};
	struct troupe_answer answer;
	struct pr_buffer line = {0};
	enum tr_exit code = tr_client_call_once(options, &call, &answer);
	if (code == TR_DONE) {
		pr_buffer_printf(&line, "{\"seq\":%" PRIu64, answer.seq);
	} else if (code == TR_REFUSED) {
		pr_buffer_str(&line, "{\"refused\":");
		pr_buffer_json_string(&line, rt_bytes_str(answer.error));
		pr_buffer_printf(&line, ",\"seq\":%" PRIu64, answer.seq);
	}
	if (code == TR_DONE || code == TR_REFUSED) {
		add_where(&line, options, &answer);
		add_reply(&line, &answer);
		pr_buffer_str(&line, "}");
		code = tr_check_after(options, &answer) == TR_DONE ? code : TR_USAGE;
		tr_print_line(&line);
	}
	pr_buffer_clear(&line);
	troupe_answer_free(&answer);
	return code;
}

/* The words are TYPE/ID NAME [JSON]. */
static enum tr_exit send_words(const struct tr_options *options,
	enum tr_exit (*send)(const struct tr_options *options, const char *type, const char *id,
		const char *name, struct rt_bytes json))
{
	char *type = NULL;
	const char *id = NULL;
	if (!tr_entity_of(options->words[0], &type, &id)) {
		return TR_USAGE;
	}
	struct rt_bytes json = tr_read_json(options->words[2]);
	enum tr_exit code =
		json.data != NULL ? send(options, type, id, options->words[1], json) : TR_USAGE;
	rt_bytes_free(json);
	free(type);
	return code;
}

enum tr_exit tr_send(const struct tr_options *options)
{
	return send_words(options, send_command);
}

enum tr_exit tr_query(const struct tr_options *options)
{
	return send_words(options, send_query);
}

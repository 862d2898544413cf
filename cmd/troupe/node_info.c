/* node_info.c - troupe types, describe and status: show a node's aggregate types, alerts and
 * counters. */

#include <jansson.h>
#include <string.h>
#include <unistd.h>

#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"

static void add_names(
	struct pr_buffer *line, const char *label, Troupe__MessageType *const *types, size_t count)
{
	pr_buffer_printf(line, ",\"%s\":[", label);
	for (size_t i = 0; i < count; i++) {
		tr_add_json_string(line, i > 0 ? "," : "", types[i]->name);
	}
	pr_buffer_str(line, "]");
}

static void add_fields(
	struct pr_buffer *line, const char *label, Troupe__FieldType *const *fields, size_t count)
{
	pr_buffer_printf(line, ",\"%s\":{", label);
	for (size_t i = 0; i < count; i++) {
		tr_add_json_string(line, i > 0 ? "," : "", fields[i]->name);
		char type[512];
		snprintf(type, sizeof(type), "%s%s%s%s%s", fields[i]->optional ? "optional " : "",
			fields[i]->repeated ? "repeated " : "", fields[i]->map ? "map of " : "",
			fields[i]->type, fields[i]->nullable ? " or null" : "");
		tr_add_json_string(line, ":", type);
	}
	pr_buffer_str(line, "}");
}

static void add_messages(
	struct pr_buffer *line, const char *label, Troupe__MessageType *const *types, size_t count)
{
	pr_buffer_printf(line, ",\"%s\":[", label);
	for (size_t i = 0; i < count; i++) {
		const Troupe__MessageType *type = types[i];
		tr_add_json_string(line, i > 0 ? ",{\"name\":" : "{\"name\":", type->name);
		if (type->version > 0) {
			pr_buffer_printf(line, ",\"version\":%u", type->version);
		}
		add_fields(line, "fields", type->fields, type->n_fields);
		if (type->reply[0] != '\0') {
			add_fields(line, "reply", type->reply_fields, type->n_reply_fields);
		}
		pr_buffer_str(line, "}");
	}
	pr_buffer_str(line, "]");
}

static void print_type(const Troupe__AggregateType *type, bool all)
{
	struct pr_buffer line = {0};
	void (*add)(struct pr_buffer *, const char *, Troupe__MessageType *const *, size_t) =
		all ? add_messages : add_names;
	tr_add_json_string(&line, "{\"type\":", type->name);
	if (type->workers) {
		pr_buffer_printf(&line, ",\"workers\":\"%s\"", type->json ? "json" : "protobuf");
	}
	add(&line, "commands", type->commands, type->n_commands);
	add(&line, "queries", type->queries, type->n_queries);
	add(&line, "events", type->events, type->n_events);
	pr_buffer_str(&line, "}");
	tr_print_line(&line);
}

enum tr_exit tr_types(const struct tr_options *options)
{
	const char *type = options->words[0]; /* NULL for `troupe types` */
	const struct troupe_call call = {.kind = TROUPE_TYPES, .type = type, .expected = -1};
	struct troupe_answer answer;
	Troupe__TypeList *list = NULL;
	enum tr_exit code = tr_client_call_once(options, &call, &answer);
	if (code == TR_DONE) {
		list = pr_validate_unpack(
			&troupe__type_list__descriptor, NULL, tr_payload(&answer));
		code = list != NULL ? TR_DONE : tr_client_malformed();
	}
	for (size_t i = 0; list != NULL && i < list->n_types; i++) {
		print_type(list->types[i], type != NULL);
	}
	troupe__type_list__free_unpacked(list, NULL);
	troupe_answer_free(&answer);
	return code;
}

/* Appends an alert. The command after its last colon gets a line of its own, so that it can be
 * pasted. */
static void cli_node_add_sentence(struct pr_buffer *out, const char *sentence)
{
	const char *colon = NULL;
	for (const char *at = sentence; (at = strstr(at, ": ")) != NULL; at++) {
		colon = at;
	}
	size_t size = colon != NULL ? (size_t)(colon - sentence) + 1 : strlen(sentence);
	tr_escape_add(out, rt_bytes_of(sentence, size));
	if (colon != NULL) {
		pr_buffer_str(out, "\n    ");
		tr_escape_add(out, rt_bytes_str(colon + 2));
	}
	pr_buffer_str(out, "\n\n");
}

/* Prints only the alerts, which the counters would push off the screen. Returns false if there are
 * none. */
static bool cli_node_print_attention(const struct troupe_answer *answer)
{
	json_t *status = cmd_json_parse(answer->payload, answer->payload_size);
	const json_t *attention = json_object_get(status, PR_FIELD(attention));
	struct pr_buffer text = {0};
	for (size_t i = 0; i < json_array_size(attention); i++) {
		const char *sentence = json_string_value(json_array_get(attention, i));
		cli_node_add_sentence(&text, sentence != NULL ? sentence : "");
	}
	bool any = text.size > 0;
	if (any) {
		pr_buffer_str(&text, "For the node's metrics: troupe status --json\n");
		tr_print_text(&text);
	}
	json_decref(status);
	return any;
}

enum tr_exit tr_status(const struct tr_options *options)
{
	struct troupe_answer answer;
	enum tr_exit code = tr_client_call_once(options, &tr_status_call, &answer);
	bool terminal = isatty(STDOUT_FILENO) == 1 && !options->json;
	if (code == TR_DONE && !(terminal && cli_node_print_attention(&answer))) {
		/* The status may quote errors from users' programs, so it is escaped. */
		struct pr_buffer line = {0};
		tr_escape_add(&line, tr_payload(&answer));
		tr_print_line(&line);
	}
	troupe_answer_free(&answer);
	return code;
}

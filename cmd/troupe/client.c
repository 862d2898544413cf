/* client.c - calls a node, explains a failed call, and maps responses to exit codes. */
#include "cmd/troupe/client.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/text.h"
#include "cmd/troupe/access/endpoint.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define NOTICE_MS 400u

static _Atomic uint64_t failures;

/* Tells a person, once, that no node answers: the client would retry silently until --timeout. */
static void client_notice_absence(const struct tr_options *options, struct troupe_client *client)
{
	static atomic_flag checked = ATOMIC_FLAG_INIT;
	if (options->command == NULL || (options->command->flags & TR_FLAG_CLIENT) == 0 ||
		options->timeout_ms < 4 * (uint64_t)NOTICE_MS || isatty(STDERR_FILENO) != 1 ||
		atomic_flag_test_and_set(&checked)) {
		return;
	}
	const struct troupe_call ping = {
		.kind = TROUPE_PING, .expected = -1, .timeout_ms = NOTICE_MS};
	const uint64_t began_ms = rt_clock_now_ms();
	struct troupe_answer answer;
	/* A failure that comes at once, such as an untrusted certificate, is not retried. */
	if (troupe_client_call(client, &ping, &answer) == TROUPE_E_CONNECT &&
		rt_clock_now_ms() - began_ms >= NOTICE_MS / 2) {
		tr_terminal_error("no node answers at %s yet; retrying for %g s", options->url,
			(double)options->timeout_ms / 1000);
	}
	troupe_answer_free(&answer);
}

struct troupe_client *tr_client_open(const struct tr_options *options)
{
	char error[RT_ERRINFO_TEXT] = "";
	const struct troupe_client_options o = {
		.url = options->url, .timeout_ms = (uint32_t)options->timeout_ms};
	struct troupe_client *client = troupe_client_open(&o, error, sizeof(error));
	if (client == NULL) {
		const char *set =
			getenv("TROUPE_URL"); /* NOLINT(concurrency-mt-unsafe): read only */
		tr_terminal_error("%s: %s", options->url == set ? "TROUPE_URL" : "--url", error);
	} else {
		/* NOLINTNEXTLINE(concurrency-mt-unsafe): read only */
		(void)troupe_client_trace(client, getenv("TRACEPARENT"));
		client_notice_absence(options, client);
	}
	return client;
}

bool tr_entity_of(const char *word, struct tr_entity *out)
{
	const char *slash = strchr(word, '/');
	if (slash == NULL || slash == word || slash[1] == '\0') {
		return TR_FAIL(false, "expected TYPE/ID such as account/alice, found \"%s\"", word);
	}
	snprintf(out->type, sizeof(out->type), "%.*s", (int)(slash - word), word);
	out->id = slash + 1;
	return true;
}

const struct troupe_call tr_status_call = {.kind = TROUPE_STATUS, .json = true, .expected = -1};

struct troupe_call tr_json_call(enum troupe_kind kind, const char *type, const char *id,
	const char *name, struct rt_bytes json)
{
	return (struct troupe_call){.kind = kind,
		.type = type,
		.id = id,
		.name = name,
		.payload = json.data,
		.payload_size = json.size,
		.json = true,
		.expected = -1};
}

enum tr_exit tr_exit_of_store(rt_err err)
{
	switch (err) {
	case RT_E_NOTFOUND:
	case RT_E_INVAL:
	case RT_E_VERSION:
		return TR_USAGE;
	case RT_E_CORRUPT:
		return TR_REFUSED;
	default:
		return TR_UNAVAILABLE;
	}
}

enum tr_exit tr_exit_of(int code)
{
	switch (code) {
	case TROUPE_OK:
		return TR_DONE;
	case TROUPE_REFUSED:
	case TROUPE_CONFLICT:
		return TR_REFUSED;
	case TROUPE_BAD_REQUEST:
	case TROUPE_NOT_FOUND:
	case TROUPE_TOO_LARGE:
	case TROUPE_GONE:
		return TR_USAGE;
	case TROUPE_UNAUTHENTICATED:
	case TROUPE_FORBIDDEN:
		return TR_DENIED;
	default:
		return TR_UNAVAILABLE;
	}
}

void tr_client_denied(int code, const char *why)
{
	tr_terminal_error("%s: %s", troupe_code_name(code), why);
	if (strstr(why, "tls+tcp://") == NULL) {
		/* Add advice on tokens, unless the error suggests tls+tcp://: then the URL is at
		 * fault. */
		tr_terminal_error("%s", tr_endpoint_advice(code));
	}
}

static void cli_call_explain(const struct tr_options *options, const struct troupe_answer *answer)
{
	const char *text = answer->error != NULL ? answer->error : "";
	if (answer->code == TROUPE_E_CONNECT && strncmp(text, "tls+", 4) == 0) {
		tr_terminal_error("no node answered: %s", text);
		return;
	}
	if (answer->code == TROUPE_E_CONNECT) {
		tr_terminal_error(
			"no node answered at %s within %g s; check that trouped is running there",
			options->url, (double)options->timeout_ms / 1000);
		return;
	}
	if (tr_exit_of(answer->code) == TR_DENIED) {
		tr_client_denied(answer->code, text);
		return;
	}
	char name[40];
	snprintf(name, sizeof(name), "%s", troupe_code_name(answer->code));
	for (char *c = strchr(name, '_'); c != NULL; c = strchr(c, '_')) {
		*c = ' ';
	}
	tr_terminal_error("%s%s%s", name, text[0] != '\0' ? ": " : "", text);
}

enum tr_exit tr_client_report(const struct tr_options *options, const struct troupe_answer *answer)
{
	enum tr_exit code = tr_exit_of(answer->code);
	if (code != TR_DONE && code != TR_REFUSED) {
		cli_call_explain(options, answer);
		failures++;
	}
	return code;
}

uint64_t tr_client_failures(void)
{
	return failures;
}

/* Makes the call with the values of --metadata, which only `troupe send` takes. */
static void cli_call(const struct tr_texts *metadata, struct troupe_client *client,
	const struct troupe_call *call, struct troupe_answer *out)
{
	char *keys[TR_TEXTS_MAX];
	const char *pairs[2 * TR_TEXTS_MAX + 1] = {NULL};
	for (size_t i = 0; i < metadata->count; i++) {
		size_t size = strcspn(metadata->at[i], "=");
		pairs[2 * i] = keys[i] = RT_MUST(strndup(metadata->at[i], size));
		pairs[2 * i + 1] = metadata->at[i] + size + 1;
	}
	(void)troupe_client_call_with(
		client, call, &(struct troupe_context){.metadata = pairs}, out);
	for (size_t i = 0; i < metadata->count; i++) {
		free(keys[i]);
	}
}

enum tr_exit tr_client_call(const struct tr_options *options, struct troupe_client *client,
	const struct troupe_call *call, struct troupe_answer *out)
{
	cli_call(&options->metadata, client, call, out);
	return tr_client_report(options, out);
}

enum tr_exit tr_client_call_once(
	const struct tr_options *options, const struct troupe_call *call, struct troupe_answer *out)
{
	struct troupe_client *client = tr_client_open(options);
	if (client == NULL) {
		*out = (struct troupe_answer){0};
		return TR_USAGE;
	}
	enum tr_exit code = tr_client_call(options, client, call, out);
	troupe_client_close(client);
	return code;
}

enum tr_exit tr_client_fetch(const struct tr_options *options, struct troupe_client *client,
	const struct troupe_call *call, json_t **out)
{
	struct troupe_answer answer;
	const enum tr_exit code = client != NULL ? tr_client_call(options, client, call, &answer)
						 : tr_client_call_once(options, call, &answer);
	*out = code == TR_DONE ? cmd_json_parse(answer.payload, answer.payload_size) : NULL;
	troupe_answer_free(&answer);
	return code;
}

enum tr_exit tr_client_has_feature(
	const struct tr_options *options, enum ac_feature feature, bool *out)
{
	json_t *status;
	const enum tr_exit code = tr_client_fetch(options, NULL, &tr_status_call, &status);
	*out = cmd_count_of(json_object_get(status, PR_FIELD(features)), PR_FIELD(level)) >=
	       ac_feature_level(feature);
	json_decref(status);
	return code;
}

json_t *tr_client_try(const struct tr_options *options, const struct troupe_call *call)
{
	struct troupe_answer answer = {0};
	struct troupe_client *client = tr_client_open(options);
	json_t *json = NULL;
	if (client != NULL && troupe_client_call(client, call, &answer) == TROUPE_OK) {
		json = json_loadb(answer.payload, answer.payload_size, 0, NULL);
	}
	troupe_answer_free(&answer);
	troupe_client_close(client);
	return json;
}

enum tr_exit tr_client_malformed(void)
{
	return TR_FAIL(TR_UNAVAILABLE, "the node's response is malformed; check that troupe and "
				       "trouped have the same version");
}

enum tr_exit tr_check_after(const struct tr_options *options, const struct troupe_answer *answer)
{
	if (options->after.shard < 0 || options->after.shard == (int64_t)answer->shard) {
		return TR_DONE;
	}
	return TR_FAIL(TR_USAGE, "%s names the wrong shard: %s is in shard %u, not in %" PRId64 "",
		options->projection.position != NULL ? "--position" : "--after", options->words[0],
		answer->shard, options->after.shard);
}

bool tr_is_for_people(const struct tr_options *options)
{
	return !options->json && tr_terminal_columns() > 0;
}

void tr_add_json_value(struct pr_buffer *out, const json_t *value)
{
	const size_t count = json_is_array(value) ? json_array_size(value) : 1;
	for (size_t i = 0; value != NULL && i < count; i++) {
		const json_t *item = json_is_array(value) ? json_array_get(value, i) : value;
		char *json = json_is_string(item)
				     ? NULL
				     : RT_MUST(json_dumps(item, JSON_COMPACT | JSON_ENCODE_ANY |
									JSON_REAL_PRECISION(15)));
		pr_buffer_str(out, i > 0 ? ", " : "");
		tr_escape_add(out, json != NULL ? rt_bytes_str(json)
						: rt_bytes_of(json_string_value(item),
							  json_string_length(item)));
		free(json);
	}
}

bool tr_print_text(struct pr_buffer *text)
{
	bool written = text->size == 0 || fwrite(text->data, 1, text->size, stdout) == text->size;
	bool good = !text->failed && written && fflush(stdout) == 0;
	pr_buffer_clear(text);
	return good;
}

bool tr_print_line(struct pr_buffer *line)
{
	pr_buffer_str(line, "\n");
	line->size = line->failed ? 0 : line->size; /* An incomplete line is not printed. */
	return tr_print_text(line);
}

void tr_add_json_string(struct pr_buffer *line, const char *before, const char *text)
{
	pr_buffer_str(line, before);
	pr_buffer_json_string(line, rt_bytes_str(text));
}

void tr_print_payload(const struct troupe_answer *answer)
{
	fwrite(answer->payload, 1, answer->payload_size, stdout);
	putchar('\n');
}

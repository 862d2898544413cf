/* token.c - troupe token add, list and revoke, and troupe whoami. */
#include "cmd/troupe/access/token.h"

#include <inttypes.h>
#include <uv.h>

#include "actors/access/access.h"
#include "cmd/text.h"
#include "cmd/troupe/access/date.h"
#include "cmd/troupe/access/endpoint.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/bench/number.h"
#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/table.h"
#include "proto/client/connections.h"
#include "runtime/base/clock.h"
#include "runtime/base/text.h"

#define LOOK_MS     20u
#define URL_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+-._:/[]%"

/* Makes one call, and prints its error or refusal. On TR_DONE, *out is the JSON response, which the
 * caller releases; otherwise it is NULL. */
static enum tr_exit token_ask(
	const struct tr_options *options, const struct troupe_call *call, json_t **out)
{
	struct troupe_answer answer;
	enum tr_exit code = tr_client_call_once(options, call, &answer);
	*out = code == TR_DONE ? json_loadb(answer.payload, answer.payload_size, 0, NULL) : NULL;
	if (code == TR_REFUSED) {
		tr_terminal_error("%s", answer.error);
	} else if (call->kind == TROUPE_COMMAND &&
		   (answer.code == TROUPE_UNKNOWN || answer.code == TROUPE_TIMEOUT)) {
		tr_terminal_error(
			"the change may or may not have been applied; see troupe token list");
	}
	troupe_answer_free(&answer);
	return code;
}

/* Calls the entity that stores the tokens, and frees `json`. */
static enum tr_exit token_call(const struct tr_options *options, enum troupe_kind kind,
	const char *name, struct pr_buffer *json, json_t **out)
{
	const struct troupe_call call = tr_json_call(
		kind, AC_TOKENS_TYPE, AC_TOKENS_ID, name, rt_bytes_of(json->data, json->size));
	enum tr_exit code = token_ask(options, &call, out);
	pr_buffer_clear(json);
	return code;
}

static void token_add_permissions(const json_t *permissions, struct pr_buffer *out)
{
	for (size_t i = 0; i < json_array_size(permissions); i++) {
		const char *permission = json_string_value(json_array_get(permissions, i));
		tr_escape_printf(
			out, "%s%s", i > 0 ? ", " : "", permission != NULL ? permission : "?");
	}
}

/* ---- add ---- */
enum tr_exit tr_token_issue(const struct tr_options *options, const char *name, const char *fields,
	char out[PR_TOKEN_CHARS + 1], json_t **out_reply)
{
	struct pr_buffer json = {0};
	uint8_t hash[PR_TOKEN_HASH_BYTES];
	tr_endpoint_protect_secrets();
	pr_token_make(out);
	pr_token_hash(out, hash);
	tr_add_json_string(&json, "{\"name\":", name);
	pr_buffer_str(&json, ",\"hash\":");
	pr_buffer_json_base64(&json, rt_bytes_of(hash, sizeof(hash)));
	pr_buffer_printf(&json, "%s}", fields);
	return token_call(options, TROUPE_COMMAND, "Add", &json, out_reply);
}

bool tr_token_read_count(const char *flag, const char *text, uint32_t *out)
{
	struct rt_errinfo info = {0};
	struct rt_bytes rest = rt_text_unquote(rt_bytes_str(text));
	double number = 0;
	rt_err err = tr_number_parse(&rest, &number, &info);
	if (err == RT_OK && strcmp(flag, "rate") == 0) {
		(void)rt_scan_word(&rest, "/s");
	}
	if (err == RT_OK && (rest.size > 0 || number < 1 || number > UINT32_MAX ||
				    number != (double)(uint32_t)number)) {
		err = rt_scan_expected("a whole number of at least 1", rt_bytes_str(text), &info);
	}
	if (err != RT_OK) {
		return TR_FAIL(false, "--%s: %s", flag, info.text);
	}
	*out = (uint32_t)number;
	return true;
}

json_t *tr_token_ask_members(const struct tr_options *options)
{
	const uint64_t until_ms = rt_clock_now_ms() + options->timeout_ms;
	for (;; uv_sleep(LOOK_MS)) {
		json_t *status = tr_cluster_try(options, "status", "");
		const json_t *nodes = json_object_get(status, "nodes");
		bool known = status == NULL || rt_clock_now_ms() >= until_ms;
		for (size_t i = 0; i < json_array_size(nodes); i++) {
			known = known || cmd_text_of(json_array_get(nodes, i), "rpc")[0] != '\0';
		}
		if (known) {
			return status;
		}
		json_decref(status);
	}
}

bool tr_token_add_urls(const json_t *status, enum tr_urls which, struct pr_buffer *out)
{
	const json_t *nodes = json_object_get(status, "nodes");
	struct pr_buffer urls = {0};
	for (size_t i = 0, count = 0; i < json_array_size(nodes) && count < PR_CONNECTIONS_MAX;
		i++) {
		const json_t *node = json_array_get(nodes, i);
		char url[PR_URL_MAX];
		snprintf(url, sizeof(url), "%s", cmd_text_of(node, "rpc"));
		if (which != TR_URLS_ALL) {
			pr_url_add_tls(url);
		}
		if (cmd_text_is(node, "state", "up") && strstr(url, "://") != NULL &&
			url[strspn(url, URL_LETTERS)] == '\0' &&
			(which == TR_URLS_ALL || pr_url_is_tls(url)) &&
			(which != TR_URLS_TLS_REMOTE || !pr_url_is_local(url))) {
			pr_buffer_printf(&urls, "%s%s", count++ > 0 ? "," : "", url);
		}
	}
	bool any = urls.size > 0;
	if (any) {
		const char *quote = memchr(urls.data, '[', urls.size) != NULL ? "'" : "";
		pr_buffer_printf(out, "%s%.*s%s", quote, (int)urls.size, urls.data, quote);
		pr_buffer_add(out, "", 1);
	}
	pr_buffer_clear(&urls);
	return any;
}

bool tr_token_read_expiry(const char *text, uint64_t *out_ms)
{
	struct rt_errinfo info = {0};
	struct rt_bytes word = rt_text_unquote(rt_bytes_str(text));
	const uint64_t now_ms = rt_clock_wall_ms();
	uint64_t at_ms = 0;
	if (rt_scan_word(&word, "never") && word.size == 0) {
		return true;
	}
	if (tr_date_parse(text, &at_ms)) {
		if (at_ms <= now_ms) {
			return TR_FAIL(false, "--expires: %s is in the past", text);
		}
		*out_ms = at_ms - now_ms;
	} else if (rt_duration_parse(rt_bytes_str(text), &rt_duration_long_ms, out_ms, &info) !=
		   RT_OK) {
		return TR_FAIL(false, "--expires: %s; it also accepts a date such as 2027-01-31",
			info.text);
	}
	return true;
}

static void token_put_permissions(const struct tr_options *options, struct pr_buffer *out)
{
	pr_buffer_str(out, ",\"rights\":[");
	for (uint32_t i = 0; i < options->token.roles.count; i++) {
		const char *roles = options->token.roles.at[i];
		for (struct rt_bytes role; rt_text_next_item(&roles, &role);) {
			pr_json_item(out, role);
		}
	}
	for (uint32_t i = 0; i < options->token.permissions.count; i++) {
		pr_json_item(out, rt_bytes_str(options->token.permissions.at[i]));
	}
	pr_buffer_str(out, "]");
}

static bool token_put_fields(const struct tr_options *options, struct pr_buffer *out)
{
	static const char *const flags[] = {"rate", "calls", "readers"};
	const char *const given[] = {
		options->token.rate, options->token.calls, options->token.readers};
	uint32_t limits[3] = {0};
	uint64_t lasts_ms = 0;
	if (options->bench.settings.count > 0) {
		return TR_FAIL(false, "--%s must come after the words token add",
			options->bench.settings.at[0].name);
	}
	if (options->token.roles.count + options->token.permissions.count == 0) {
		return TR_FAIL(false,
			"token add needs --preset (read, write, operate, admin) or --allow "
			"PERMISSION; troupe help token add lists the permissions");
	}
	for (size_t i = 0; i < 3; i++) {
		if (given[i] != NULL && !tr_token_read_count(flags[i], given[i], &limits[i])) {
			return false;
		}
	}
	if (options->token.expires != NULL &&
		!tr_token_read_expiry(options->token.expires, &lasts_ms)) {
		return false;
	}
	token_put_permissions(options, out);
	pr_buffer_printf(out,
		",\"limits\":{\"rate\":%u,\"calls\":%u,\"readers\":%u},\"lasts_ms\":%" PRIu64,
		limits[0], limits[1], limits[2], lasts_ms);
	pr_buffer_add(out, "", 1);
	return true;
}

static void token_explain(const struct tr_options *options, const json_t *token)
{
	struct pr_buffer text = {0}, urls = {0};
	char time[RT_INSTANT_CHARS];
	json_t *status = tr_token_ask_members(options);
	json_t *authority = tr_cluster_try(options, "authority", "");
	const char *fingerprint = cmd_text_of(authority, "fingerprint");
	bool named = tr_token_add_urls(
		status, fingerprint[0] != '\0' ? TR_URLS_TLS : TR_URLS_ALL, &urls);
	tr_escape_printf(&text, "troupe: token %s (", cmd_text_of(token, "name"));
	token_add_permissions(json_object_get(token, "rights"), &text);
	pr_buffer_printf(&text,
		"), expires %s. The token is shown only once. To use it:\n"
		"  export TROUPE_TOKEN=<the token> TROUPE_URL=%s",
		tr_date_format(cmd_count_of(token, "expires_ms"), time),
		named                                ? urls.data
		: tr_endpoint_is_local(options->url) ? "<a node>"
						     : options->url);
	tr_escape_printf(&text, "%s%s", fingerprint[0] != '\0' ? " TROUPE_CA=" : "", fingerprint);
	fprintf(stderr, "%.*s\n", (int)text.size, text.data);
	pr_buffer_clear(&text);
	pr_buffer_clear(&urls);
	json_decref(status);
	json_decref(authority);
}

enum tr_exit tr_token_add(const struct tr_options *options)
{
	struct pr_buffer fields = {0};
	char token[PR_TOKEN_CHARS + 1];
	json_t *reply = NULL;
	enum tr_exit code =
		token_put_fields(options, &fields)
			? tr_token_issue(options, options->words[0], fields.data, token, &reply)
			: TR_USAGE;
	if (code == TR_DONE && (puts(token) < 0 || fflush(stdout) != 0)) {
		perror("troupe: the token was created but could not be printed, so revoke it. "
		       "Standard output");
		code = TR_UNAVAILABLE;
	} else if (code == TR_DONE) {
		token_explain(options, reply);
	}
	json_decref(reply);
	pr_buffer_clear(&fields);
	return code;
}

enum tr_exit tr_token_revoke(const struct tr_options *options)
{
	struct pr_buffer json = {0};
	json_t *reply = NULL;
	tr_add_json_string(&json, "{\"name\":", options->words[0]);
	pr_buffer_str(&json, "}");
	enum tr_exit code = token_call(options, TROUPE_COMMAND, "Revoke", &json, &reply);
	if (code == TR_DONE) {
		tr_terminal_error("token %s is revoked", options->words[0]);
	}
	json_decref(reply);
	return code;
}

/* ---- list ---- */
static const char *token_state(const json_t *token)
{
	const uint64_t expires_ms = cmd_count_of(token, "expires_ms"),
		       nodes = cmd_count_of(token, "nodes");
	if (cmd_count_of(token, "revoked_ms") != 0) {
		return "revoked";
	}
	if (nodes > 0 && json_array_size(json_object_get(token, "keys")) >= nodes) {
		return "used";
	}
	return expires_ms != 0 && expires_ms <= rt_clock_wall_ms() ? "expired" : "valid";
}

static void token_add_time(struct tr_table *table, uint64_t ms)
{
	char time[RT_INSTANT_CHARS];
	tr_table_text(table, tr_terminal_columns() > 0
				     ? tr_format_distance(ms, rt_clock_wall_ms()).text
				     : tr_date_format(ms, time));
}

static void token_add_row(struct tr_table *table, const json_t *token)
{
	static const char *const limits[] = {"rate", "calls", "readers"};
	tr_table_text(table, cmd_text_of(token, "name"));
	tr_table_text(table, token_state(token));
	token_add_time(table, cmd_count_of(token, "expires_ms"));
	token_add_time(table, cmd_count_of(token, "used_ms"));
	struct pr_buffer *out = tr_table_text(table, "");
	token_add_permissions(json_object_get(token, "rights"), out);
	if (cmd_count_of(token, "nodes") > 0) {
		pr_buffer_printf(out, ", an invitation: %zu of %" PRIu64 " joined",
			json_array_size(json_object_get(token, "keys")),
			cmd_count_of(token, "nodes"));
	}
	for (size_t i = 0; i < 3; i++) {
		uint64_t limit = cmd_count_of(json_object_get(token, "limits"), limits[i]);
		if (limit > 0) {
			pr_buffer_printf(out, "; %s %" PRIu64, limits[i], limit);
		}
	}
}

static void token_print_json(const json_t *token)
{
	static const char *const times[][2] = {{"added_ms", "addedMs"}, {"expires_ms", "expiresMs"},
		{"revoked_ms", "revokedMs"}, {"used_ms", "usedMs"}};
	json_t *line = json_pack("{ss ss sO* sO* sI sI}", "name", cmd_text_of(token, "name"),
		"state", token_state(token), "rights", json_object_get(token, "rights"), "limits",
		json_object_get(token, "limits"), "nodes", (json_int_t)cmd_count_of(token, "nodes"),
		"joined", (json_int_t)json_array_size(json_object_get(token, "keys")));
	for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++) {
		json_object_set_new(line, times[i][1],
			json_integer((json_int_t)cmd_count_of(token, times[i][0])));
	}
	json_dumpf(line, stdout, JSON_COMPACT);
	putchar('\n');
	json_decref(line);
}

enum tr_exit tr_token_list(const struct tr_options *options)
{
	static const struct tr_column columns[] = {{"NAME", 0, 0}, {"STATE", 7, TR_COLUMN_STATE},
		{"EXPIRES", 20, 0}, {"LAST USE", 20, TR_COLUMN_SPARE},
		{"PERMISSIONS AND LIMITS", 0, TR_COLUMN_WRAP}, {0}};
	struct tr_table table = {.columns = columns, .noun = "tokens"};
	const struct troupe_call call =
		tr_json_call(TROUPE_QUERY, AC_TOKENS_TYPE, AC_TOKENS_ID, "List", rt_bytes_str(""));
	struct troupe_answer answer;
	struct troupe_client *client = tr_client_open(options);
	if (client == NULL) {
		return TR_USAGE;
	}
	/* The entity that stores the tokens exists only once the first token has been added. */
	const bool none = troupe_client_call(client, &call, &answer) == TROUPE_NOT_FOUND &&
			  strstr(answer.error, "has no events") != NULL;
	const enum tr_exit code = none ? TR_DONE : tr_client_report(options, &answer);
	json_t *reply = cmd_json_parse(answer.payload, answer.payload_size), *token;
	size_t i;
	json_array_foreach(json_object_get(reply, "tokens"), i, token)
	{
		if (options->json) {
			token_print_json(token);
		} else {
			token_add_row(&table, token);
		}
	}
	if (code == TR_DONE && !options->json) {
		tr_table_print(&table);
	}
	json_decref(reply);
	troupe_answer_free(&answer);
	troupe_client_close(client);
	return code;
}

/* ---- whoami ---- */
static void token_add_caller(const json_t *caller, struct pr_buffer *out)
{
	char time[RT_INSTANT_CHARS];
	const char *name = cmd_text_of(caller, "name");
	const json_t *permissions = json_object_get(caller, "rights"),
		     *may = json_object_get(caller, "may");
	if (name[0] == '\0') {
		pr_buffer_str(out, "nobody: this node requires no token, and allows every call");
		return;
	}
	tr_escape_add(out, rt_bytes_str(name));
	if (!cmd_text_is(caller, "subject", "")) {
		pr_buffer_str(out, "\nsubject:     ");
		tr_escape_add(out, rt_bytes_str(cmd_text_of(caller, "subject")));
	}
	pr_buffer_str(out, "\npermissions: ");
	token_add_permissions(permissions, out);
	if (!json_equal(permissions, may)) {
		pr_buffer_str(out, "\nexpanded to: ");
		token_add_permissions(may, out);
	}
	pr_buffer_printf(
		out, "\nexpires:     %s", tr_date_format(cmd_count_of(caller, "expiresMs"), time));
}

enum tr_exit tr_whoami(const struct tr_options *options)
{
	const struct troupe_call call = tr_cluster_call("caller", "");
	struct pr_buffer line = {0};
	json_t *caller = NULL;
	enum tr_exit code = token_ask(options, &call, &caller);
	if (code == TR_DONE && cmd_text_of(caller, "name")[0] == '\0' &&
		cmd_flag_of(caller, "required")) {
		tr_client_denied(TROUPE_UNAUTHENTICATED, "this node requires a token");
		code = TR_DENIED;
	}
	if (code == TR_DONE && options->json) {
		json_dumpf(caller, stdout, JSON_COMPACT);
		putchar('\n');
	} else if (code == TR_DONE) {
		token_add_caller(caller, &line);
		tr_print_line(&line);
	}
	json_decref(caller);
	return code;
}

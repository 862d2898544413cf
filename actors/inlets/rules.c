/* rules.c - matches and fills in the rules of an inlet. Checking a rule is filling it in without a
 * message. */
#include "actors/inlets/rules.h"

#include <strings.h>

#include "actors/call/operations.h"
#include "actors/catalog/personal.h"
#include "actors/module/outlet_url.h"
#include "proto/json_value.h"
#include "proto/metadata.h"
#include "proto/troupe.pb-c.h"
#include "proto/utf8.h"
#include "runtime/base/assert.h"
#include "runtime/base/instant.h"
#include "runtime/base/text.h"

#define SETTINGS_BYTES (16u * 1024u)

struct filling {
	const Troupe__Inlets__Message *message; /* NULL while rules are checked */
	struct rt_bytes value; /* the message's value, once it is known to be JSON */
	struct rt_arena *arena;
	struct rt_errinfo *info;
	struct pr_buffer out;
};

/* ---- messages ---- */

struct rt_bytes ac_inlet_header(const Troupe__Inlets__Message *message, struct rt_bytes name)
{
	for (size_t i = message->n_headers; i-- > 0;) {
		const Troupe__Inlets__Header *header = message->headers[i];
		if (strlen(header->name) == name.size && rt_text_begins(name, header->name)) {
			return header->value.len > 0
				       ? rt_bytes_of(header->value.data, header->value.len)
				       : rt_bytes_str("");
		}
	}
	return (struct rt_bytes){0};
}

rt_err ac_inlet_value(const Troupe__Inlets__Message *message, struct rt_arena *arena,
	struct rt_bytes *out, struct rt_errinfo *info)
{
	const struct rt_bytes text =
		rt_text_trim(rt_bytes_of(message->value.data, message->value.len));
	*out = rt_bytes_of(
		RT_MUST(rt_arena_copy(arena, rt_bytes_chars(text), text.size)), text.size);
	if (text.size == 0) {
		*out = rt_bytes_str("null");
	}
	return text.size == 0 || pr_json_make_line(out, info) == RT_OK
		       ? RT_OK
		       : rt_errinfo_wrap(info, RT_E_INVAL, "the message's value");
}

static void inlet_rules_add_text(
	struct pr_buffer *out, const char *name, const char *binary_name, ProtobufCBinaryData data)
{
	const struct rt_bytes bytes = rt_bytes_of(data.data, data.len);
	pr_json_key(out, pr_utf8_valid(bytes) ? name : binary_name);
	(pr_utf8_valid(bytes) ? pr_buffer_json_string : pr_buffer_json_base64)(out, bytes);
}

void ac_inlet_add_message(
	const Troupe__Inlets__Message *message, struct rt_arena *arena, struct pr_buffer *out)
{
	struct rt_errinfo info;
	struct rt_bytes value;
	pr_json_text(out, "id", message->id);
	if (message->key.len > 0) {
		inlet_rules_add_text(out, "key", "keyBase64", message->key);
	}
	if (ac_inlet_value(message, arena, &value, &info) == RT_OK) {
		pr_json_key(out, "value");
		pr_buffer_append(out, value);
	} else {
		inlet_rules_add_text(out, "text", "base64", message->value);
	}
	pr_json_raw(out, "headers", "{");
	for (size_t i = 0; i < message->n_headers; i++) {
		value = rt_bytes_of(
			message->headers[i]->value.data, message->headers[i]->value.len);
		if (pr_utf8_valid(value)) {
			pr_json_begin_part(out, (struct rt_bytes){0});
			pr_buffer_json_string(out, rt_bytes_str(message->headers[i]->name));
			pr_buffer_str(out, ":");
			pr_buffer_json_string(out, value);
		}
	}
	pr_buffer_str(out, "}");
	if (message->time_ms != 0) {
		pr_json_uint(out, "timeMs", message->time_ms);
	}
}

/* ---- rules ---- */

/* Sets *out to the JSON of a path such as "value.order.id", or empties it if the message has none. */
static rt_err inlet_rules_find(struct filling *filling, struct rt_bytes path, struct rt_bytes *out)
{
	const Troupe__Inlets__Message *message = filling->message;
	struct rt_bytes rest = path;
	const struct rt_bytes root = ac_path_take(&rest);
	const bool is_value = rt_bytes_is(root, "value"), is_key = rt_bytes_is(path, "key"),
		   is_id = rt_bytes_is(path, "id");
	if (!is_value && !is_key && !is_id && !(rt_bytes_is(root, "headers") && rest.size > 0)) {
		return rt_errinfo_set(filling->info, RT_E_INVAL,
			"expected key, id, value, value.PATH or headers.NAME, found \"%.*s\"",
			RT_BYTES_ARG(path));
	}
	if (message == NULL && (memchr(path.data, '[', path.size) != NULL ||
				       memchr(path.data, '*', path.size) != NULL)) {
		return rt_errinfo_set(filling->info, RT_E_INVAL,
			"%.*s: name an item by its number, as in value.lines.0.sku",
			RT_BYTES_ARG(path));
	}
	if (message == NULL) {
		*out = rt_bytes_str("\"X\""); /* It makes a valid id and name, but no type. */
	} else if (is_value) {
		RT_TRY(filling->value.size > 0 ? RT_OK
					       : ac_inlet_value(message, filling->arena,
							 &filling->value, filling->info));
		for (*out = filling->value; rest.size > 0;) {
			*out = pr_json_child(*out, ac_path_take(&rest), filling->arena);
		}
	} else {
		const struct rt_bytes text =
			is_key  ? rt_bytes_of(message->key.data, message->key.len)
			: is_id ? rt_bytes_str(message->id)
				: ac_inlet_header(message, rest);
		struct pr_buffer quoted = {0};
		if (!pr_utf8_valid(text)) {
			return rt_errinfo_set(
				filling->info, RT_E_INVAL, "%.*s is not UTF-8", RT_BYTES_ARG(path));
		}
		if (text.size > 0) {
			pr_buffer_json_string(&quoted, text);
		}
		*out = pr_buffer_move(&quoted, filling->arena);
		pr_buffer_clear(&quoted);
	}
	return RT_OK;
}

/* Takes a placeholder from the start of *rest. *out is empty only for an optional one. */
static rt_err inlet_rules_take_placeholder(
	struct filling *filling, struct rt_bytes *rest, struct rt_bytes *out)
{
	const uint8_t *end = memchr(rest->data, '}', rest->size);
	if (end == NULL) {
		return rt_errinfo_set(
			filling->info, RT_E_INVAL, "a { has no }; write {{ for a brace");
	}
	const bool is_optional = end[-1] == '?';
	const struct rt_bytes path =
		rt_bytes_of(rest->data + 1, (size_t)(end - rest->data) - 1 - is_optional);
	*rest = rt_bytes_of(end + 1, rest->size - (size_t)(end + 1 - rest->data));
	RT_TRY(inlet_rules_find(filling, path, out));
	out->size = is_optional && rt_bytes_is(*out, "null") ? 0 : out->size;
	return out->size > 0 || is_optional
		       ? RT_OK
		       : rt_errinfo_set(filling->info, RT_E_INVAL, "the message has no %.*s",
				 RT_BYTES_ARG(path));
}

/* A string that is one placeholder becomes that value with its JSON type, unless `as_text`. */
static rt_err inlet_rules_fill_string(struct filling *filling, struct rt_bytes string, bool as_text)
{
	struct rt_bytes rest = rt_bytes_of(string.data + 1, string.size - 2), value = {0};
	struct pr_buffer *out = &filling->out;
	pr_buffer_str(out, "\"");
	while (rest.size > 0) {
		const struct rt_bytes from = rest;
		const size_t doubled =
			rt_bytes_has_prefix(rest, "{{") || rt_bytes_has_prefix(rest, "}}");
		if (rest.data[0] != '{' || doubled) {
			pr_buffer_add(out, rt_bytes_chars(rest), 1);
			rest = rt_bytes_of(rest.data + 1 + doubled, rest.size - 1 - doubled);
			continue;
		}
		RT_TRY(inlet_rules_take_placeholder(filling, &rest, &value));
		if (from.size == string.size - 2 && rest.size == 0 &&
			(!as_text || value.size == 0)) {
			out->size--;
			pr_buffer_append(out, value);
			return RT_OK;
		}
		if (pr_json_begins(value, '{') || pr_json_begins(value, '[') ||
			rt_bytes_is(value, "null")) {
			return rt_errinfo_set(filling->info, RT_E_INVAL,
				"%.*s is no text or number", (int)(from.size - rest.size),
				rt_bytes_chars(from));
		}
		pr_buffer_append(out, pr_json_begins(value, '"')
					      ? rt_bytes_of(value.data + 1, value.size - 2)
					      : value);
	}
	pr_buffer_str(out, "\"");
	return RT_OK;
}

static rt_err inlet_rules_fill(struct filling *filling, struct rt_bytes pattern, bool as_text)
{
	struct pr_json_parts parts = pr_json_parts_of(pattern);
	struct pr_buffer *out = &filling->out;
	const bool is_rule = out->size == 0;
	if (pr_json_begins(pattern, '"')) {
		return inlet_rules_fill_string(filling, pattern, as_text);
	}
	if (parts.rest.size == 0) {
		pr_buffer_append(out, pattern);
		return RT_OK;
	}
	pr_buffer_str(out, parts.has_keys ? "{" : "[");
	while (pr_json_parts_next(&parts)) {
		const size_t before = out->size;
		pr_json_begin_part(out, parts.key);
		const size_t begun = out->size;
		if (!is_rule || !rt_bytes_is(parts.key, "\"when\"")) {
			RT_TRY(inlet_rules_fill(filling, parts.value,
				is_rule ? !rt_bytes_is(parts.key, "\"data\"") : as_text));
		}
		out->size = out->size > begun ? out->size : before;
	}
	pr_buffer_str(out, parts.has_keys ? "}" : "]");
	return RT_OK;
}

/* Returns the text by which `when` compares a value. A fraction loses its trailing zeros. */
static struct rt_bytes inlet_rules_comparable(struct rt_bytes value, struct rt_arena *arena)
{
	size_t point = value.size;
	while (point > 0 && value.data[point - 1] >= '0' && value.data[point - 1] <= '9') {
		point--;
	}
	if (point > 0 && value.data[point - 1] == '.') {
		while (value.data[value.size - 1] == '0') {
			value.size--;
		}
		value.size -= value.size == point;
	}
	return pr_json_plain(value, arena);
}

static rt_err inlet_rules_match(struct filling *filling, struct rt_bytes rule, bool *out)
{
	struct rt_arena *arena = filling->arena;
	struct pr_json_parts parts =
		pr_json_parts_of(pr_json_child(rule, rt_bytes_str("when"), arena));
	for (*out = true; *out && pr_json_parts_next(&parts);) {
		struct rt_bytes found = {0};
		if (pr_json_begins(parts.value, '{') || pr_json_begins(parts.value, '[')) {
			return rt_errinfo_set(filling->info, RT_E_INVAL,
				"when: %.*s: expected one text, number, truth value or null",
				RT_BYTES_ARG(parts.key));
		}
		RT_TRY(inlet_rules_find(filling, pr_json_plain(parts.key, arena), &found));
		found = found.size > 0 ? found : rt_bytes_str("null");
		*out = filling->message == NULL ||
		       (rt_bytes_is(found, "null") == rt_bytes_is(parts.value, "null") &&
			       rt_bytes_equal(inlet_rules_comparable(found, arena),
				       inlet_rules_comparable(parts.value, arena)));
	}
	return RT_OK;
}

static struct pr_json_parts inlet_rules_of(struct rt_bytes rules)
{
	return pr_json_begins(rules, '[') ? pr_json_parts_of(rules)
					  : (struct pr_json_parts){.rest = rules};
}

rt_err ac_inlet_apply(struct rt_bytes rules, const Troupe__Inlets__Message *message,
	struct rt_arena *arena, struct rt_bytes *out, struct rt_errinfo *info)
{
	struct filling filling = {.message = message, .arena = arena, .info = info};
	struct pr_json_parts parts = inlet_rules_of(rules);
	bool matches = false;
	while (!matches && pr_json_parts_next(&parts)) {
		RT_TRY(inlet_rules_match(&filling, parts.value, &matches));
	}
	if (!matches) {
		return rt_errinfo_set(info, RT_E_INVAL, "no rule matches the message");
	}
	const rt_err err = pr_json_child(parts.value, rt_bytes_str("ignore"), arena).size > 0
				   ? RT_OK
				   : inlet_rules_fill(&filling, parts.value, false);
	const bool fits = !filling.out.failed;
	*out = pr_buffer_move(&filling.out, arena);
	pr_buffer_clear(&filling.out);
	return fits ? err : rt_errinfo_set(info, RT_E_INVAL, "the command is too large");
}

rt_err ac_inlet_read_command(struct rt_bytes object, struct rt_arena *arena, struct pr_call *out,
	struct rt_errinfo *info)
{
	struct rt_bytes entity = rt_bytes_str("");
	struct pr_metadata metadata;
	*out = (struct pr_call){
		.kind = TROUPE__KIND__KIND_COMMAND, .json = true, .payload = rt_bytes_str("{}")};
	for (struct pr_json_parts parts = pr_json_parts_of(object); pr_json_parts_next(&parts);) {
		const struct rt_bytes key = pr_json_plain(parts.key, arena);
		struct rt_bytes *text = rt_bytes_is(key, "entity")    ? &entity
					: rt_bytes_is(key, "command") ? &out->name
								      : NULL;
		if (text != NULL) {
			*text = pr_json_plain(parts.value, arena);
		} else if (rt_bytes_is(key, "data") || rt_bytes_is(key, "metadata")) {
			*(rt_bytes_is(key, "data") ? &out->payload : &out->metadata) = parts.value;
		} else {
			return rt_errinfo_set(info, RT_E_INVAL,
				"expected entity, command, data or metadata, found %.*s",
				RT_BYTES_ARG(parts.key));
		}
	}
	const uint8_t *slash = memchr(entity.data, '/', entity.size);
	if (slash != NULL) {
		out->type = rt_bytes_of(entity.data, (size_t)(slash - entity.data));
		out->id = rt_bytes_of(slash + 1, entity.size - out->type.size - 1);
	}
	if (!ac_type_name_is_good(out->type) || ac_type_is_internal(out->type) ||
		!ac_id_is_good(out->id)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"entity: expected TYPE/ID, with the type written out, and an id of 1 to %u "
			"bytes without whitespace or '|'",
			PR_ID_MAX);
	}
	if (out->name.size == 0 || out->name.size > PR_NAME_MAX || out->name.data[0] == '$') {
		return rt_errinfo_set(info, RT_E_INVAL,
			"command: expected the name of one of the aggregate's commands");
	}
	if (pr_metadata_parse(out->metadata, &metadata, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL, "metadata");
	}
	return pr_json_child(out->metadata, rt_bytes_str(PR_METADATA_SUBJECT), arena).size == 0
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "metadata: only a JWT sets " PR_METADATA_SUBJECT);
}

/* ---- settings ---- */

bool ac_inlet_same_entities(const char *rules, const char *others)
{
	struct pr_json_parts ours = inlet_rules_of(rt_text_trim(rt_bytes_str(rules))),
			     theirs = inlet_rules_of(rt_text_trim(rt_bytes_str(others)));
	const struct rt_bytes names[] = {rt_bytes_str("when"), rt_bytes_str("entity")};
	struct rt_arena arena;
	bool same = true;
	rt_arena_init(&arena, 0, 0);
	while (same && pr_json_parts_next(&ours)) {
		same = pr_json_parts_next(&theirs);
		for (size_t i = 0; same && i < 2; i++) {
			same = rt_bytes_equal(pr_json_child(ours.value, names[i], &arena),
				pr_json_child(theirs.value, names[i], &arena));
		}
	}
	rt_arena_done(&arena);
	return same;
}

static rt_err inlet_rules_check_one(
	struct rt_bytes rule, struct rt_arena *arena, struct rt_errinfo *info)
{
	const struct rt_bytes when = pr_json_child(rule, rt_bytes_str("when"), arena),
			      ignore = pr_json_child(rule, rt_bytes_str("ignore"), arena);
	struct rt_bytes command;
	struct pr_call call;
	size_t count = 0;
	for (struct pr_json_parts parts = pr_json_parts_of(rule); pr_json_parts_next(&parts);) {
		count++;
	}
	if (!pr_json_begins(rule, '{') || (when.size > 0 && !pr_json_begins(when, '{'))) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "a rule and its member \"when\" must be objects");
	}
	if (ignore.size > 0 && (!rt_bytes_is(ignore, "true") || count > 1u + (when.size > 0))) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "\"ignore\" must be true, and goes only with \"when\"");
	}
	RT_TRY(ac_inlet_apply(rule, NULL, arena, &command, info));
	return ignore.size > 0 ? RT_OK : ac_inlet_read_command(command, arena, &call, info);
}

static rt_err inlet_rules_check(const char *map, struct rt_arena *arena, struct rt_errinfo *info)
{
	struct rt_bytes rules =
		rt_text_trim(rt_bytes_str(RT_MUST(rt_arena_copy(arena, map, strlen(map)))));
	uint32_t number = 0;
	bool is_reached = true;
	RT_TRY(pr_json_make_line(&rules, info));
	for (struct pr_json_parts parts = inlet_rules_of(rules); pr_json_parts_next(&parts);) {
		number++;
		if (!is_reached) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"rule %u never applies, because the one before has no \"when\"",
				number);
		}
		if (inlet_rules_check_one(parts.value, arena, info) != RT_OK) {
			return rt_errinfo_wrap(info, RT_E_INVAL, "rule %u", number);
		}
		is_reached = pr_json_child(parts.value, rt_bytes_str("when"), arena).size > 0;
	}
	return number > 0 ? RT_OK : rt_errinfo_set(info, RT_E_INVAL, "has no rule");
}

static rt_err inlet_rules_check_url(const char *text, const char *expected, struct rt_errinfo *info)
{
	struct ac_outlet_url url;
	return ac_outlet_url_is_kafka(text) && strchr(text, '{') == NULL
		       ? ac_outlet_url_read(text, &url, info)
		       : rt_errinfo_set(info, RT_E_INVAL, "%s", expected);
}

rt_err ac_inlet_check(const Troupe__Inlets__Inlet *inlet, struct rt_errinfo *info)
{
	const char *kind = ac_inlet_is_webhook(inlet) ? inlet->from + strlen(AC_INLET_WEBHOOK) : "";
	const bool has_mapper = inlet->mapper[0] != '\0';
	struct rt_arena arena;
	uint64_t start_ms;
	if (strcmp(kind, "standard") != 0 && strcmp(kind, "stripe") != 0 &&
		strcmp(kind, "github") != 0) {
		RT_TRY(inlet_rules_check_url(inlet->from,
			"--from: expected kafka://HOST:PORT/TOPIC, webhook:standard, "
			"webhook:stripe or webhook:github",
			info));
	}
	if (inlet->outcomes[0] != '\0') {
		RT_TRY(inlet_rules_check_url(
			inlet->outcomes, "--outcomes: expected kafka://HOST:PORT/TOPIC", info));
	}
	const char *wrong =
		troupe__inlets__inlet__get_packed_size(inlet) > SETTINGS_BYTES
			? "the settings have over 16 KiB; use a mapper"
		: inlet->outcomes[0] != '\0' && strcmp(strrchr(inlet->outcomes, '/') + 1,
							ac_inlet_topic(inlet)) == 0
			? "--outcomes: the inlet would read its own outcomes"
		: has_mapper == (inlet->map[0] != '\0') || has_mapper != (inlet->n_types > 0)
			? "an inlet needs either --map, or --mapper with --type"
		: has_mapper && (!ac_type_name_is_good(rt_bytes_str(inlet->mapper)) ||
					ac_type_is_internal(rt_bytes_str(inlet->mapper)))
			? "the name of a mapper must match [a-z][a-z0-9_-]{0,31}"
		: inlet->start[0] != '\0' &&
				(kind[0] != '\0' ||
					(strcmp(inlet->start, "now") != 0 &&
						strcmp(inlet->start, "beginning") != 0 &&
						!rt_instant_parse(inlet->start, &start_ms)))
			? "--start is for a topic, and takes beginning, end, or a time such as "
			  "2026-11-29T12:00:00Z"
			: NULL;
	if (wrong != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s", wrong);
	}
	rt_arena_init(&arena, 0, 0);
	const rt_err err = has_mapper ? RT_OK : inlet_rules_check(inlet->map, &arena, info);
	rt_arena_done(&arena);
	return err == RT_OK ? RT_OK : rt_errinfo_wrap(info, err, "--map");
}

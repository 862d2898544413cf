/* erase.c - troupe erase and troupe redact: read their arguments, and run a sweep that rewrites
 * events. */
#include <stdio.h>

#include "actors/call/sweep_calls.h"
#include "cmd/text.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/sweep/sweep.h"
#include "cmd/troupe/terminal.h"
#include "proto/json_value.h"
#include "proto/utf8.h"
#include "runtime/base/assert.h"
#include "runtime/base/printable.h"
#include "runtime/base/text.h"

#define INPUT_BYTES (4u << 20)

/* Validates and adds one KIND/ID. `line` is its line in the input, or 0 for an argument. */
static bool erasing_add(struct tr_subjects *subjects, struct rt_bytes typed, size_t line)
{
	const struct rt_bytes subject = rt_text_trim(rt_text_unquote(rt_text_trim(typed)));
	if (line != 0 && subject.size == 0) {
		return true;
	}
	const uint8_t *slash = subject.size > 0 ? memchr(subject.data, '/', subject.size) : NULL;
	char place[40] = "";
	if (line != 0) {
		snprintf(place, sizeof(place), "line %zu: ", line);
	}
	if (!pr_utf8_valid(subject) || rt_has_ascii_control(subject)) {
		return TR_FAIL(false,
			"%sexpected one KIND/ID as UTF-8 text, without control characters", place);
	}
	if (slash == NULL || slash == subject.data || slash + 1 == subject.data + subject.size) {
		return TR_FAIL(false, "%sexpected KIND/ID such as customer/42, found \"%.*s\"",
			place, RT_BYTES_ARG(rt_text_truncate(subject, 80)));
	}
	return tr_subjects_add(subjects, subject) ||
	       TR_FAIL(false, "%s" TR_SUBJECTS_LIMIT, place, AC_SUBJECTS_MAX, TR_SUBJECTS_KIB);
}

static bool erasing_add_lines(struct tr_subjects *subjects, struct rt_bytes text)
{
	bool good = true;
	size_t line = 1, from = 0;
	for (size_t at = 0; good && at <= text.size; at++) {
		const uint8_t c = at < text.size ? text.data[at] : '\n';
		if (c == '\n' || c == '\r' || (c == 0x1a && at + 1 == text.size)) {
			good = erasing_add(
				subjects, rt_bytes_of(text.data + from, at - from), line);
			line += c != '\r' || at + 1 == text.size || text.data[at + 1] != '\n';
			from = at + 1;
		}
	}
	return good;
}

static bool erasing_read_input(struct tr_subjects *subjects)
{
	char *input = RT_MUST(malloc(INPUT_BYTES + 1)), *converted = NULL;
	struct rt_bytes text = rt_bytes_of(input, fread(input, 1, INPUT_BYTES + 1, stdin));
	const enum rt_text_encoding encoding = rt_text_encoding(text);
	bool good = text.size <= INPUT_BYTES && !ferror(stdin);
	if (!good) {
		tr_terminal_error("cannot read standard input, or it has more than 4 MiB");
	} else if (encoding != RT_TEXT_NOT_UTF16) {
		converted = RT_MUST(malloc(2 * text.size));
		text = rt_bytes_of(text.data + 2, text.size - 2);
		text = rt_bytes_of(converted, rt_text_utf16_decode(&text, encoding, converted));
	}
	good = good && erasing_add_lines(subjects, rt_text_strip_bom(text));
	free(converted);
	free(input);
	return good;
}

static enum tr_exit erase_run(const struct tr_options *options, Troupe__Sweeps__Start *start)
{
	start->now = true;
	start->dry_run = options->dry_run || options->sweep.find;
	start->lists = options->sweep.find;
	start->why = cmd_text_field(options->sweep.why);
	return start->dry_run || tr_sweep_has_reason(options) ? tr_sweep_run(options, start)
							      : TR_USAGE;
}

enum tr_exit tr_erase(const struct tr_options *options)
{
	Troupe__Sweeps__Start start = TROUPE__SWEEPS__START__INIT;
	struct tr_subjects *subjects = tr_subjects_new();
	bool good = true;
	for (size_t i = 0; good && i < options->word_count; i++) {
		good = strcmp(options->words[i], "-") == 0
			       ? erasing_read_input(subjects)
			       : erasing_add(subjects, rt_bytes_str(options->words[i]), 0);
	}
	if (good && subjects->count == 0) {
		good = TR_FAIL(
			false, "standard input names nobody; write one KIND/ID on each line");
	}
	start.subjects = subjects->names;
	start.n_subjects = subjects->count;
	const enum tr_exit code = good ? erase_run(options, &start) : TR_USAGE;
	tr_subjects_free(subjects);
	return code;
}

/* ---- troupe redact ---- */

/* Parses FIELD=VALUE. A value that is not JSON, and does not begin like JSON, is taken as a string
 * whose quotes the shell has removed. */
static bool redact_read_field(const char *typed, Troupe__Sweeps__Replacement *out)
{
	const char *equals = strchr(typed, '=');
	struct pr_buffer value = {0};
	if (equals == NULL || equals == typed) {
		return TR_FAIL(false,
			"--set: expected FIELD=VALUE such as note=removed, found \"%.80s\"", typed);
	}
	const struct rt_bytes name = rt_text_trim(rt_bytes_of(typed, (size_t)(equals - typed)));
	const struct rt_bytes given = rt_text_trim(rt_bytes_str(equals + 1));
	pr_buffer_add(&value, rt_bytes_chars(given), given.size);
	struct rt_bytes line = rt_bytes_of(value.data, value.size);
	if (given.size == 0 || (strchr("\"[{", given.data[0]) == NULL &&
				       pr_json_make_line(&line, NULL) != RT_OK)) {
		value.size = 0;
		pr_buffer_json_string(&value, given);
	}
	pr_buffer_add(&value, "", 1);
	troupe__sweeps__replacement__init(out);
	out->field = RT_MUST(strndup(rt_bytes_chars(name), name.size));
	out->value = RT_MUST(value.data);
	return true;
}

enum tr_exit tr_redact(const struct tr_options *options)
{
	Troupe__Sweeps__Start start = TROUPE__SWEEPS__START__INIT;
	Troupe__Sweeps__Redaction redaction = TROUPE__SWEEPS__REDACTION__INIT;
	Troupe__Sweeps__Replacement fields[TR_TEXTS_MAX], *list[TR_TEXTS_MAX];
	const struct tr_texts *typed = &options->sweep.set;
	struct tr_entity entity;
	if (!tr_entity_of(options->words[0], &entity)) {
		return TR_USAGE;
	}
	if (!cmd_text_number(options->words[1], &redaction.seq) || redaction.seq == 0) {
		return TR_FAIL(TR_USAGE,
			"expected the event's sequence number, as `troupe events` shows it, found "
			"\"%.40s\"",
			options->words[1]);
	}
	if (typed->count == 0) {
		return TR_FAIL(TR_USAGE, "say what to replace, as in --set note=removed");
	}
	size_t count = 0;
	for (; count < typed->count && redact_read_field(typed->at[count], &fields[count]);
		count++) {
		list[count] = &fields[count];
	}
	redaction.type = entity.type;
	redaction.id = cmd_text_field(entity.id);
	redaction.fields = list;
	redaction.n_fields = count;
	start.redaction = &redaction;
	const enum tr_exit code = count == typed->count ? erase_run(options, &start) : TR_USAGE;
	for (size_t i = 0; i < count; i++) {
		free(fields[i].field);
		free(fields[i].value);
	}
	return code;
}

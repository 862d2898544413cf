#include "cmd/trouped/alerts/alert_list.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"

const char *const td_trouble_kinds[TD_TROUBLE_KINDS] = {"majority_lost", "disk_full", "node_down",
	"node_slow", "overloaded", "worker_missing", "calls_unserved", "process_stopped",
	"projection_stuck", "quarantined", "timers_stuck", "effects_unsent", "effects_parked",
	"certificate_ending", "token_expiring", "clock_off", "versions_differ", "catalog_filling"};

#define ALIKE_WITHIN 256u /* so that a long list costs no more than its length */

void td_findings_add(
	struct td_findings *findings, enum td_trouble_kind kind, const char *format, ...)
{
	char *text = NULL;
	va_list args;
	va_start(args, format);
	int size = vasprintf(&text, format, args);
	va_end(args);
	RT_ASSERT(size >= 0);
	/* Each node has another example of an unserved call, in parentheses. */
	size_t compared = kind == TD_CALLS_UNSERVED ? strcspn(text, "(") : (size_t)size + 1;
	for (uint32_t i = 0; i < findings->count && i < ALIKE_WITHIN; i++) {
		if (strncmp(findings->items[i].text, text, compared) == 0) {
			free(text);
			return;
		}
	}
	RT_ARRAY_GROW(findings->items, findings->cap, findings->count + 1);
	findings->items[findings->count++] = (struct td_finding){kind, text};
}

void td_findings_add_all(struct td_findings *findings, const struct td_findings *more)
{
	for (uint32_t i = 0; i < more->count; i++) {
		td_findings_add(findings, more->items[i].kind, "%s", more->items[i].text);
	}
}

void td_findings_print(
	const struct td_findings *findings, bool bare, uint32_t most, struct pr_text *out)
{
	const char *comma = "";
	pr_text_str(out, "[");
	for (uint32_t kind = 0; kind < TD_TROUBLE_KINDS; kind++) {
		for (uint32_t i = 0, left = most; i < findings->count && left > 0; i++) {
			if (findings->items[i].kind != kind) {
				continue;
			}
			pr_text_str(out, comma);
			if (!bare) {
				pr_text_printf(
					out, "{\"kind\":\"%s\",\"text\":", td_trouble_kinds[kind]);
			}
			pr_text_json_string(out, rt_bytes_str(findings->items[i].text));
			pr_text_str(out, bare ? "" : "}");
			comma = ",";
			left--;
		}
	}
	pr_text_str(out, "]");
}

void td_findings_read(struct td_findings *findings, const json_t *list)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		const json_t *item = json_array_get(list, i);
		const char *text = cmd_text_of(item, "text");
		for (uint32_t kind = 0; kind < TD_TROUBLE_KINDS && text[0] != '\0'; kind++) {
			if (strcmp(cmd_text_of(item, "kind"), td_trouble_kinds[kind]) == 0) {
				td_findings_add(findings, (enum td_trouble_kind)kind, "%s", text);
			}
		}
	}
}

void td_findings_clear(struct td_findings *findings)
{
	for (uint32_t i = 0; i < findings->count; i++) {
		free(findings->items[i].text);
	}
	free(findings->items);
	*findings = (struct td_findings){0};
}

static bool word_is_control(unsigned char byte)
{
	return byte < ' ' || byte == 0x7f;
}

/* Control characters need $'...', which bash, zsh and ksh know. */
void td_word_of(const char *text, struct td_word *out)
{
	static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
				    "0123456789_-+.,:/@%";
	const unsigned char *bytes = (const unsigned char *)text;
	bool controls = false;
	if (text[0] != '\0' && text[strspn(text, plain)] == '\0') {
		snprintf(out->text, sizeof(out->text), "%s", text);
		return;
	}
	for (size_t i = 0; bytes[i] != 0; i++) {
		controls = controls || word_is_control(bytes[i]);
	}
	char *at = stpcpy(out->text, controls ? "$'" : "'");
	for (; *bytes != 0 && at < out->text + sizeof(out->text) - 8; bytes++) {
		if (controls && (word_is_control(*bytes) || *bytes == '\'' || *bytes == '\\')) {
			at += snprintf(at, 5, "\\%03o", *bytes);
		} else if (*bytes == '\'') {
			at = stpcpy(at, "'\\''");
		} else {
			*at++ = (char)*bytes;
		}
	}
	memcpy(at, "'", 2);
}

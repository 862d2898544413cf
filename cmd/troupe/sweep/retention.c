/* retention.c - troupe keep: lists and sets the retention rules, or makes a dry run of a rule. */

#include "actors/access/access.h"
#include "actors/call/sweep_calls.h"
#include "cmd/text.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/sweep/sweep.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/duration.h"
#include "runtime/base/text.h"

#define FOREVER "forever"

static bool rule_read_duration(const char *what, const char *typed, uint64_t *out_ms)
{
	struct rt_errinfo info = {0};
	const struct rt_bytes text = rt_text_trim(rt_bytes_str(typed != NULL ? typed : FOREVER));
	const bool is_forever = text.size == strlen(FOREVER) && rt_text_begins(text, FOREVER);
	return is_forever ||
	       rt_duration_parse(text, &rt_duration_long_ms, out_ms, &info) == RT_OK ||
	       TR_FAIL(false, "%s: %s", what, info.text);
}

static bool rule_read(const struct tr_options *options, Troupe__Sweeps__Rule *out)
{
	out->type = cmd_text_field(options->words[0]);
	out->carry = cmd_text_field(options->sweep.carry);
	if (options->word_count == 1) {
		return TR_FAIL(false,
			"say how long the events of %s are kept, such as 90d or " FOREVER,
			out->type);
	}
	if (!rule_read_duration("DURATION", options->words[1], &out->keep_ms) ||
		!rule_read_duration("--idle", options->sweep.idle, &out->idle_ms)) {
		return false;
	}
	if (out->keep_ms != 0 && out->carry[0] == '\0' &&
		strcmp(out->type, AC_AUDIT_LOG_TYPE) == 0) {
		out->carry = cmd_text_field(AC_META_CARRY);
	}
	if (out->keep_ms != 0 && out->carry[0] == '\0') {
		return TR_FAIL(false, "an entity's state must outlive its events: with --carry, "
				      "name a command whose "
				      "events hold the whole state; see `troupe help keep`");
	}
	return out->keep_ms != 0 || out->carry[0] == '\0' ||
	       TR_FAIL(false, "--carry has no use if events are kept " FOREVER);
}

static void rule_add(
	const struct tr_options *options, const Troupe__Sweeps__Rule *rule, struct pr_buffer *out)
{
	char duration[RT_DURATION_CHARS];
	if (options->json) {
		tr_add_json_string(out, "{\"type\":", rule->type);
		pr_json_uint(out, "keep_ms", rule->keep_ms);
		pr_json_text(out, "carry", rule->carry);
		pr_json_uint(out, "idle_ms", rule->idle_ms);
		pr_buffer_str(out, "}\n");
		return;
	}
	pr_buffer_printf(out, "%s: events are kept %s", rule->type,
		rule->keep_ms != 0 ? rt_duration_format(rule->keep_ms, RT_UNIT_MS, duration)
				   : FOREVER);
	if (rule->keep_ms != 0 && strcmp(rule->type, AC_AUDIT_LOG_TYPE) != 0) {
		pr_buffer_printf(out, ", and %s carries the state", rule->carry);
	}
	if (rule->idle_ms != 0) {
		pr_buffer_printf(out, "; entities are deleted after %s without an event",
			rt_duration_format(rule->idle_ms, RT_UNIT_MS, duration));
	}
	pr_buffer_str(out, "\n");
}

/* Sets the rule, unless it is NULL, and prints all rules. */
static enum tr_exit rules_call(const struct tr_options *options, const Troupe__Sweeps__Rule *rule)
{
	const struct tr_sweep_call call = {rule != NULL ? "Keep" : "Rules",
		rule != NULL ? &rule->base : NULL, &troupe__sweeps__rules__descriptor};
	struct troupe_client *client = tr_client_open(options);
	Troupe__Sweeps__Rules *rules = NULL;
	struct pr_buffer text = {0};
	const enum tr_exit code = tr_sweep_call(options, client, &call, (void **)&rules);
	troupe_client_close(client);
	if (code != TR_DONE) {
		return code;
	}
	for (size_t i = 0; i < rules->n_rules; i++) {
		rule_add(options, rules->rules[i], &text);
	}
	if (rules->n_rules == 0 && !options->json) {
		pr_buffer_str(&text, "There is no retention rule, so all events are kept.\n");
	}
	(void)tr_print_text(&text);
	troupe__sweeps__rules__free_unpacked(rules, NULL);
	return TR_DONE;
}

enum tr_exit tr_keep(const struct tr_options *options)
{
	Troupe__Sweeps__Rule rule = TROUPE__SWEEPS__RULE__INIT, *rules[] = {&rule};
	Troupe__Sweeps__Start start = TROUPE__SWEEPS__START__INIT;
	if (options->word_count == 0 &&
		(options->sweep.carry != NULL || options->sweep.idle != NULL || options->dry_run)) {
		return TR_FAIL(TR_USAGE, "a rule needs a TYPE and a DURATION");
	}
	if (options->word_count == 0) {
		return rules_call(options, NULL);
	}
	if (!rule_read(options, &rule)) {
		return TR_USAGE;
	}
	start.dry_run = true;
	start.rules = rules;
	start.n_rules = 1;
	return options->dry_run ? tr_sweep_run(options, &start) : rules_call(options, &rule);
}

/* config.c - reads the settings from flags and the config file, fills in defaults, and validates
 * the result. */
#include "cmd/trouped/config/config.h"

#include <limits.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/settings/config_file.h"
#include "cmd/settings/values.h"
#include "cmd/trouped/config/config_table.h"
#include "cmd/trouped/config/listen_addresses.h"
#include "cmd/trouped/config/node_roles.h"
#include "cmd/trouped/config/security_config.h"
#include "cmd/trouped/traces/traces.h"
#include "persistence/store.h"
#include "runtime/base/assert.h"
#include "runtime/base/budget.h"
#include "runtime/base/duration.h"
#include "runtime/base/memory.h"
#include "runtime/base/suggest.h"
#include "runtime/base/text.h"
#include "sharding/cluster/cluster.h"

static const struct td_setting *config_find(const char *name, size_t size)
{
	for (size_t i = 0; i < td_setting_count; i++) {
		if (size > 0 && strlen(td_settings[i].name) == size &&
			strncasecmp(td_settings[i].name, name, size) == 0) {
			return &td_settings[i];
		}
	}
	return NULL;
}

static struct rt_hint config_suggest(const char *name, bool in_file)
{
	const char *names[TD_SETTINGS_MAX + 1];
	size_t count = 0;
	for (size_t i = 0; i < td_setting_count; i++) {
		const enum td_setting_usage usage = td_settings[i].usage;
		if (usage != TD_HEADING && (!in_file || usage != TD_FLAG_ONLY)) {
			names[count++] = td_settings[i].name;
		}
	}
	names[count] = NULL;
	return rt_suggest_hint(name, names, in_file ? "" : "--");
}

static rt_err config_set_duration(const struct td_setting *setting, uint64_t *field,
	const char *value, struct rt_errinfo *info)
{
	const uint64_t unit = setting->kind == TD_SECONDS ? RT_UNIT_S : RT_UNIT_MS;
	const struct rt_duration_limits limits = {
		.unit = unit, .bare = unit, .min = setting->min, .max = setting->max};
	return rt_duration_parse(rt_bytes_str(value), &limits, field, info);
}

static rt_err config_set(struct td_config *config, const struct td_setting *setting,
	const char *value, struct rt_errinfo *info)
{
	void *field = (char *)config + setting->at;
	const struct cmd_value_range range = {
		setting->kind == TD_BYTES, setting->min, setting->max};
	switch (setting->kind) {
	case TD_TEXT:
		cmd_value_text(field, value);
		return RT_OK;
	case TD_LIST:
		return cmd_list_add(field, value, info);
	case TD_COMMAS:
		return cmd_list_add_all(field, value, info);
	case TD_WORDS:
		return cmd_list_add_words(field, value, info);
	case TD_NUMBER:
	case TD_BYTES:
		return cmd_value_number(&range, field, value, info);
	case TD_SECONDS:
	case TD_MILLIS:
		return config_set_duration(setting, field, value, info);
	case TD_YES_NO:
	case TD_SWITCH:
		return cmd_value_yes_no(field, value, info);
	case TD_LEVEL:
		break;
	}
	return cmd_value_level(field, value, info);
}

static bool is_path(const struct td_setting *setting)
{
	const char *takes = setting->value == NULL ? "" : setting->value;
	return strcmp(takes, "DIR") == 0 || strcmp(takes, "FILE") == 0 ||
	       strcmp(setting->name, "view") == 0;
}

/* Validates and stores a setting. `raw` is as typed; `value` is without quotes, comment or
 * padding. */
static rt_err config_apply(struct td_config *config, const struct td_setting *setting,
	const char *raw, const char *value, struct rt_errinfo *info)
{
	if (value[0] == '\0') {
		return rt_errinfo_set(info, RT_E_INVAL, "a value is missing");
	}
	for (const char *at = value; *at != '\0'; at++) {
		if ((unsigned char)*at < ' ' || *at == 0x7f) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"the value has the control character 0x%02x at position %zu", *at,
				(size_t)(at - value) + 1);
		}
	}
	char path[PATH_MAX];
	if (is_path(setting)) {
		RT_TRY(cmd_value_path(value, path, sizeof(path), info));
		value = path;
	}
	if (strcmp(setting->name, "data") == 0) {
		RT_TRY(cmd_value_check_data(value, info));
	} else if (strcmp(setting->name, "view") == 0) {
		RT_TRY(cmd_value_check_view(value, info));
	}
	if (setting->kind == TD_TEXT || setting->kind == TD_LIST) {
		RT_TRY(cmd_value_check_ambiguous(raw, value, info));
	}
	return config_set(config, setting, value, info);
}

/* ---- flags ---- */

struct flag {
	const struct td_setting *setting;
	const char *value;
};

/* Parses the flag at argv[*at], and advances *at past the flag and its value. */
static rt_err next_flag(
	int argc, const char *const *argv, int *at, struct flag *out, struct rt_errinfo *info)
{
	const char *word = argv[(*at)++];
	if (strncmp(word, "--", 2) != 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"unexpected argument \"%s\"; options begin with --", word);
	}
	size_t size = strcspn(word + 2, "=\r"); /* \r comes from a script with CRLF line endings */
	out->setting = config_find(word + 2, size);
	if (out->setting == NULL) {
		char name[72];
		snprintf(name, sizeof(name), "%.*s", (int)size, word + 2);
		return rt_errinfo_set(info, RT_E_INVAL, "unknown option %s%s", word,
			config_suggest(name, false).text);
	}
	if (word[2 + size] == '=') {
		out->value = word + 2 + size + 1;
	} else if (out->setting->kind == TD_SWITCH) {
		out->value = "yes";
	} else if (*at < argc) {
		out->value = argv[(*at)++];
	} else {
		return rt_errinfo_set(info, RT_E_INVAL, "--%s: a value is missing (%s)",
			out->setting->name, out->setting->value);
	}
	return RT_OK;
}

static bool is_list(const struct td_setting *setting)
{
	return setting->kind == TD_LIST || setting->kind == TD_COMMAS || setting->kind == TD_WORDS;
}

/* Trims the value first: a script with CRLF line endings leaves a CR after its last word. */
static rt_err apply_flag(struct td_config *config, const struct flag *flag, struct rt_errinfo *info)
{
	struct rt_bytes text = rt_text_trim(rt_bytes_str(flag->value));
	char *value = RT_MUST(strndup((const char *)text.data, text.size));
	rt_err err = config_apply(config, flag->setting, flag->value, value, info);
	free(value);
	return err;
}

static rt_err apply_flags(
	int argc, const char *const *argv, struct td_config *config, struct rt_errinfo *info)
{
	bool seen[TD_SETTINGS_MAX] = {false};
	for (int at = 1; at < argc;) {
		struct flag flag;
		RT_TRY(next_flag(argc, argv, &at, &flag, info));
		size_t index = (size_t)(flag.setting - td_settings);
		if (!seen[index] && is_list(flag.setting)) {
			cmd_list_clear(
				(struct cmd_list *)(void *)((char *)config + flag.setting->at));
		}
		seen[index] = true;
		rt_err err = apply_flag(config, &flag, info);
		if (err != RT_OK) {
			return rt_errinfo_wrap(info, err, "--%s", flag.setting->name);
		}
	}
	return RT_OK;
}

/* ---- the file ---- */

/* The line on which the file has set a setting, and the value, to detect conflicting lines. */
struct seen {
	unsigned line;
	const char *value;
};

/* Strips a trailing comment, but never from the name of an existing file or from a password. */
static rt_err trim_value(const struct td_setting *setting, struct cmd_config_file *lines,
	struct cmd_config_line *line, struct rt_errinfo *info)
{
	if (is_path(setting) && cmd_value_exists(line->value)) {
		return RT_OK;
	}
	if (strcmp(setting->name, "view") == 0) {
		line->literal = cmd_value_password_end(line->value);
	}
	if (cmd_config_file_cut_semicolon(lines, line) && is_list(setting)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"a semicolon may begin a comment or another item here: write # before a "
			"comment, and one line for each item");
	}
	return cmd_config_file_check_value(line, info);
}

static rt_err apply_line(struct td_config *config, struct cmd_config_file *lines,
	struct cmd_config_line *line, struct seen *seen, struct rt_errinfo *info)
{
	const struct td_setting *setting = config_find(line->name, strlen(line->name));
	if (setting == NULL || setting->usage == TD_FLAG_ONLY) {
		return rt_errinfo_set(info, RT_E_INVAL, "unknown key \"%.60s\"%s", line->name,
			config_suggest(line->name, true).text);
	}
	if (trim_value(setting, lines, line, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL, "%s", setting->name);
	}
	struct seen *before =
		&seen[setting - td_settings - (setting->usage == TD_OLD_NAME ? 1 : 0)];
	if (!is_list(setting) && before->line > 0 && strcmp(before->value, line->value) != 0) {
		char shown[64];
		cmd_value_redact_view_url(before->value, shown, sizeof(shown));
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s: line %u already sets this key to \"%s\"", setting->name, before->line,
			shown);
	}
	*before = (struct seen){line->number, line->value};
	rt_err err = config_apply(config, setting, line->raw, line->value, info);
	return err == RT_OK ? err : rt_errinfo_wrap(info, err, "%s", setting->name);
}

static rt_err apply_file(struct td_config *config, const char *path, struct rt_errinfo *info)
{
	struct cmd_config_file lines;
	struct cmd_config_line line = {.name = ""};
	struct seen seen[TD_SETTINGS_MAX] = {{0}};
	rt_err err = cmd_config_file_open(path, &lines, info);
	while (err == RT_OK && line.name != NULL) {
		err = cmd_config_file_next(&lines, &line, info);
		if (err == RT_OK && line.name != NULL) {
			err = apply_line(config, &lines, &line, seen, info);
		}
		if (err != RT_OK) {
			err = rt_errinfo_wrap(info, err, "%s:%u", path, line.number);
		}
	}
	cmd_config_file_done(&lines);
	return err;
}

/* ---- defaults and validation ---- */

static rt_err apply_defaults(struct td_config *config, struct rt_errinfo *info)
{
	if (config->node.heartbeat_ms == 0) {
		config->node.heartbeat_ms = (config->node.election_ms + 4) / 5;
	}
	if (config->data == NULL) {
		cmd_value_text(&config->data, "./troupe-data");
	}
	RT_TRY(td_role_derive(config, info));
	RT_TRY(td_security_derive(config, info));
	return td_address_derive(config, info);
}

/* Followers must be able to get two heartbeats within the election timeout. */
static rt_err check_timing(const struct td_config *config, struct rt_errinfo *info)
{
	if (config->node.heartbeat_ms * 2 >= config->node.election_ms) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"heartbeat-ms: %llu must be less than half of election-ms, which is %llu",
			(unsigned long long)config->node.heartbeat_ms,
			(unsigned long long)config->node.election_ms);
	}
	return RT_OK;
}

static rt_err config_check_traces(const struct td_config *config, struct rt_errinfo *info)
{
	if (config->otlp == NULL && config->otlp_sample != 0) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "otlp-sample: requires --otlp, the URL of the collector");
	}
	return config->otlp != NULL ? td_traces_check(config->otlp, info) : RT_OK;
}

static rt_err config_check(struct td_config *config, struct rt_errinfo *info)
{
	RT_TRY(check_timing(config, info));
	RT_TRY(config_check_traces(config, info));
	RT_TRY(cmd_value_check_name(config->name, info));
	if (config->zone != NULL && !sh_cluster_zone_valid(config->zone)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"zone: must have at most %u letters, digits, dots, dashes and underscores, "
			"found \"%.80s\"",
			SH_CLUSTER_ZONE_MAX, config->zone);
	}
	RT_TRY(td_security_check_origins(config, info));
	RT_TRY(td_role_check(config, info));
	return td_address_check(config, info);
}

/* Sets the defaults of --ephemeral, before the other flags are read. */
static void config_ephemeral_defaults(struct td_config *config)
{
	config->examples = false;
	/* Comparing snapshots with replays would cause replays that a test does not expect. */
	config->check_states = false;
	config->log_level = RT_LOG_WARN;
	config->node.shards = 4;
	config->node.threads = 1;
	config->node.journal_bytes = 4u << 20;
	config->node.reserve_bytes = 16u << 20;
}

/* With --ephemeral, rejects the settings that could connect the node to real data or to a cluster,
 * and fills in the remaining settings. */
static rt_err config_ephemeral_derive(struct td_config *config, struct rt_errinfo *info)
{
	const char *other = config->data != NULL                   ? "data"
			    : config->file != NULL                 ? "config"
			    : config->join.count > 0               ? "join"
			    : config->feed.count > 0               ? "feed"
			    : config->cluster != NULL              ? "cluster"
			    : config->view != NULL                 ? "view"
			    : config->roles.count > 0              ? "roles"
			    : config->security.tokens != NULL      ? "tokens"
			    : config->security.tls != NULL         ? "tls"
			    : config->security.certificate != NULL ? "tls-cert"
								   : NULL;
	if (other != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--%s cannot be used with --ephemeral, which runs a single open node on "
			"temporary data",
			other);
	}
	const char *temporary = rt_text_getenv("TMPDIR");
	config->data = rt_text_format(
		"%s/troupe-ephemeral-XXXXXX", temporary[0] != '\0' ? temporary : "/tmp");
	cmd_value_text(&config->cluster, "tcp://127.0.0.1:0");
	if (config->rpc.count == 0) {
		return cmd_list_add(&config->rpc, "tcp://127.0.0.1:0", info);
	}
	return RT_OK;
}

/* Applies --config and --ephemeral first, since the other flags override their settings. */
static rt_err apply_first_flags(
	int argc, const char *const *argv, struct td_config *config, struct rt_errinfo *info)
{
	for (int at = 1; at < argc;) {
		struct flag flag;
		RT_TRY(next_flag(argc, argv, &at, &flag, info));
		if (strcmp(flag.setting->name, "config") == 0 ||
			strcmp(flag.setting->name, "ephemeral") == 0) {
			RT_TRY(apply_flag(config, &flag, info));
		}
	}
	return RT_OK;
}

static rt_err config_read(
	int argc, const char *const *argv, struct td_config *out, struct rt_errinfo *info)
{
	*out = (struct td_config){.create = true,
		.check_states = true,
		.examples = true,
		.general_routes = true,
		.log_level = RT_LOG_INFO};
	out->node = (struct td_config_node){.memory_bytes = rt_budget(RT_BUDGET_ENTITIES),
		.passivate_s = 120,
		.snapshot_every = 50,
		.scrub_s = UINT64_C(7) * 86400,
		.journal_bytes = rt_memory_share(PS_CHECKPOINT_BYTES),
		.replication = 3,
		.election_ms = 1000,
		.dead_after_s = 60};
	out->effects.limit = 16;
	out->security.lifetime_s = UINT64_C(90) * 86400;
	RT_TRY(apply_first_flags(argc, argv, out, info));
	if (out->file != NULL) {
		RT_TRY(apply_file(out, out->file, info));
	}
	if (out->ephemeral) {
		config_ephemeral_defaults(out);
	}
	RT_TRY(apply_flags(argc, argv, out, info));
	RT_TRY(out->ephemeral ? config_ephemeral_derive(out, info) : RT_OK);
	RT_TRY(apply_defaults(out, info));
	return config_check(out, info);
}

/* Masks tokens in the error message. The message quotes the invalid value, which may be an
 * invitation (a join token) that was given to the wrong option. */
rt_err td_config_read(
	int argc, const char *const *argv, struct td_config *out, struct rt_errinfo *info)
{
	rt_err err = config_read(argc, argv, out, info);
	if (err != RT_OK && info != NULL) {
		td_security_mask_tokens(info->text);
	}
	return err;
}

void td_config_done(struct td_config *config)
{
	for (size_t i = 0; i < td_setting_count; i++) {
		void *field = (char *)config + td_settings[i].at;
		if (td_settings[i].kind == TD_TEXT) {
			free(*(char **)field);
		} else if (is_list(&td_settings[i])) {
			cmd_list_clear(field);
		}
	}
	*config = (struct td_config){0};
}

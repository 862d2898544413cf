/* issuer_file.c - reads the file of --issuers, in which each line `issuer = NAME` begins the
 * settings of one provider. */
#include <limits.h>
#include <strings.h>
#include <unistd.h>

#include "cmd/provider_request.h"
#include "cmd/settings/config_file.h"
#include "cmd/trouped/oidc/issuers_core.h"
#include "runtime/base/array.h"

#define AT(field) offsetof(struct td_issuer, field)

enum issuer_value {
	VALUE_TEXT,
	VALUE_URL,
	VALUE_FILE,
	VALUE_URL_OR_FILE,
	VALUE_SUBJECT,
	VALUE_NUMBER
};

static const struct issuer_setting {
	const char *name;
	size_t at;
	enum issuer_value kind;
} issuer_settings[] = {
	{"url", AT(url), VALUE_URL},
	{"subject", AT(subject), VALUE_SUBJECT},
	{"keys", AT(keys), VALUE_URL_OR_FILE},
	{"ca", AT(ca), VALUE_FILE},
	{"bearer-file", AT(bearer_file), VALUE_FILE},
	{"client", AT(client), VALUE_TEXT},
	{"scope", AT(scope), VALUE_TEXT},
	{"parameters", AT(parameters), VALUE_TEXT},
	{"rate", AT(rate), VALUE_NUMBER},
	{"calls", AT(calls), VALUE_NUMBER},
	{"readers", AT(readers), VALUE_NUMBER},
	{NULL, 0, VALUE_TEXT},
};

static rt_err issuer_set(struct td_issuer *issuer, const struct issuer_setting *setting,
	const char *value, struct rt_errinfo *info)
{
	void *field = (char *)issuer + setting->at;
	char path[PATH_MAX];
	if (setting->kind == VALUE_NUMBER ? *(uint64_t *)field != 0 : *(char **)field != NULL) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "it is given twice for the issuer %s", issuer->name);
	}
	if (setting->kind == VALUE_NUMBER) {
		return cmd_value_number(
			&(struct cmd_value_range){.min = 1, .max = 100000000}, field, value, info);
	}
	if (setting->kind == VALUE_SUBJECT) {
		RT_TRY(td_claim_check_subject(value, info));
	} else if (setting->kind == VALUE_URL ||
		   (setting->kind == VALUE_URL_OR_FILE && strstr(value, "://") != NULL)) {
		if (!cmd_provider_url_is_safe(value)) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"expected an https:// URL, or http:// on loopback; found "
				"\"%.200s\"",
				value);
		}
	} else if (setting->kind != VALUE_TEXT) {
		RT_TRY(cmd_value_path(value, path, sizeof(path), info));
		if (access(path, R_OK) != 0) {
			return rt_errinfo_set(info, RT_E_INVAL, "cannot read %.200s: %m", path);
		}
		value = path;
	}
	cmd_value_text(field, value);
	return RT_OK;
}

static rt_err issuer_begin(struct td_issuers *issuers, const char *name, struct rt_errinfo *info)
{
	if (strlen(name) > TD_ISSUER_NAME_MAX ||
		name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_-")] != '\0') {
		return rt_errinfo_set(info, RT_E_INVAL,
			"expected a name for its users, such as staff or customer, of up to 32 "
			"lower-case letters, digits, - and _; the provider's address goes into "
			"url");
	}
	if (issuers->count == TD_ISSUERS_MAX) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "a node takes at most %u issuers", TD_ISSUERS_MAX);
	}
	struct td_issuer *issuer = &issuers->at[issuers->count];
	cmd_value_text(&issuer->name, name);
	issuers->names[issuers->count++] = issuer->name;
	const int made = uv_rwlock_init(&issuer->lock);
	RT_ASSERT(made == 0);
	rt_background_init(&issuer->thread);
	return RT_OK;
}

static rt_err issuer_take_line(
	struct td_issuers *issuers, const struct cmd_config_line *line, struct rt_errinfo *info)
{
	RT_TRY(cmd_config_file_check_value(line, info));
	if (line->value[0] == '\0') {
		return rt_errinfo_set(info, RT_E_INVAL, "the value is missing");
	}
	if (strcasecmp(line->name, "issuer") == 0) {
		return issuer_begin(issuers, line->value, info);
	}
	if (issuers->count == 0) {
		return rt_errinfo_set(info, RT_E_INVAL, "a line `issuer = NAME` must come first");
	}
	struct td_issuer *issuer = &issuers->at[issuers->count - 1];
	if (strcasecmp(line->name, "audience") == 0) {
		return cmd_list_add_all(&issuer->audiences, line->value, info);
	}
	if (strcasecmp(line->name, "allow") == 0) {
		RT_ARRAY_GROW(issuer->rules, issuer->rule_cap, issuer->rule_count + 1);
		return td_claim_rule_parse(line->value, &issuer->rules[issuer->rule_count++], info);
	}
	for (const struct issuer_setting *at = issuer_settings; at->name != NULL; at++) {
		if (strcasecmp(line->name, at->name) == 0) {
			return issuer_set(issuer, at, line->value, info);
		}
	}
	return rt_errinfo_set(info, RT_E_INVAL,
		"no such setting; an issuer has url, audience, allow, subject, client, scope, "
		"parameters, keys, ca, bearer-file, rate, calls and readers");
}

bool td_issuer_has_audience(const struct td_issuer *issuer, const char *audience)
{
	bool has = false;
	for (size_t i = 0; audience != NULL && i < issuer->audiences.count; i++) {
		has = has || strcmp(issuer->audiences.items[i], audience) == 0;
	}
	return has;
}

/* Returns NULL, or what is wrong with the issuer. The issuers before it are checked already. */
static const char *issuer_defect(const struct td_issuers *issuers, const struct td_issuer *issuer)
{
	if (issuer->url == NULL || issuer->audiences.count == 0 || issuer->rule_count == 0) {
		return issuer->url == NULL       ? "has no url"
		       : issuer->rule_count == 0 ? "has no line `allow = PERMISSION`"
						 : "has no audience";
	}
	for (const struct td_issuer *other = issuers->at; other < issuer; other++) {
		if (strcmp(other->name, issuer->name) == 0) {
			return "is given twice";
		}
		for (size_t i = 0; i < issuer->audiences.count; i++) {
			if (strcmp(other->url, issuer->url) == 0 &&
				td_issuer_has_audience(other, issuer->audiences.items[i])) {
				return "has the url and an audience of an earlier one";
			}
		}
	}
	if (issuer->client == NULL && (issuer->scope != NULL || issuer->parameters != NULL)) {
		return "has scope or parameters, which are for logging in, but no client";
	}
	return issuer->client != NULL && issuer->keys != NULL
		       ? "has a client, which needs discovery, and keys, which turns discovery off"
		       : NULL;
}

static rt_err issuers_read(struct td_issuers *issuers, const char *path,
	struct cmd_config_file *file, struct rt_errinfo *info)
{
	for (struct cmd_config_line line;;) {
		if (cmd_config_file_next(file, &line, info) != RT_OK) {
			return rt_errinfo_wrap(info, RT_E_INVAL, "%.200s:%u", path, file->number);
		}
		if (line.name == NULL) {
			break;
		}
		(void)cmd_config_file_cut_semicolon(file, &line);
		if (issuer_take_line(issuers, &line, info) != RT_OK) {
			return rt_errinfo_wrap(
				info, RT_E_INVAL, "%.200s:%u: %.40s", path, line.number, line.name);
		}
	}
	for (size_t i = 0; i < issuers->count; i++) {
		const char *defect = issuer_defect(issuers, &issuers->at[i]);
		if (defect != NULL) {
			return rt_errinfo_set(info, RT_E_INVAL, "%.200s: the issuer %s %s", path,
				issuers->names[i], defect);
		}
	}
	return issuers->count > 0 ? RT_OK
				  : rt_errinfo_set(info, RT_E_INVAL,
					    "%.200s has no line `issuer = NAME`", path);
}

rt_err td_issuers_load(const char *path, struct td_issuers **out, struct rt_errinfo *info)
{
	struct td_issuers *issuers = RT_MUST(calloc(1, sizeof(*issuers)));
	struct cmd_config_file file;
	rt_err err = cmd_config_file_open(path, &file, info);
	err = err == RT_OK ? issuers_read(issuers, path, &file, info) : err;
	cmd_config_file_done(&file);
	if (err != RT_OK) {
		td_issuers_free(issuers);
		return rt_errinfo_wrap(info, err, "--issuers");
	}
	*out = issuers;
	return RT_OK;
}

void td_issuers_free(struct td_issuers *issuers)
{
	td_issuers_stop(issuers);
	for (size_t i = 0; issuers != NULL && i < issuers->count; i++) {
		struct td_issuer *issuer = &issuers->at[i];
		for (const struct issuer_setting *at = issuer_settings; at->name != NULL; at++) {
			void *field = (char *)issuer + at->at;
			free(at->kind != VALUE_NUMBER ? *(char **)field : NULL);
		}
		while (issuer->rule_count > 0) {
			free(issuer->rules[--issuer->rule_count].permission);
		}
		free(issuer->rules);
		free(issuer->name);
		cmd_list_clear(&issuer->audiences);
		td_key_set_done(&issuer->set);
		uv_rwlock_destroy(&issuer->lock);
		rt_background_done(&issuer->thread);
	}
	free(issuers);
}

const char *const *td_issuers_names(const struct td_issuers *issuers)
{
	return issuers != NULL ? issuers->names : NULL;
}

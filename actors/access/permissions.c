/* permissions.c - parses, checks and prints permissions, and defines the presets (`roles`). */
#include "actors/access/permissions.h"

#include <stdio.h>
#include <strings.h>

#include "runtime/base/text.h"

#define WORDS_MAX 4u
#define BIT(verb) (1u << AC_MAY_##verb)
#define READS     (BIT(QUERY) | BIT(EVENTS) | BIT(FEED) | BIT(VIEW))

static const struct verb {
	const char *name;
	uint32_t parts;
	bool typed; /* true if the permission's first argument is an aggregate type */
	const char *example;
} verbs[AC_VERBS] = {
	[AC_MAY_COMMAND] = {"command", 3, true, "command order/* or command order/17 Cancel"},
	[AC_MAY_QUERY] = {"query", 3, true, "query order/* or query order/17 Total"},
	[AC_MAY_EVENTS] = {"events", 2, true, "events order/*"},
	[AC_MAY_FEED] = {"feed", 2, true, "feed order or feed order/eu-*"},
	[AC_MAY_VIEW] = {"view", 2, false, "view sales or view sales/by_day"},
	[AC_MAY_WORK] = {"work", 1, true, "work order"},
	[AC_MAY_PROJECTION] = {"projection", 1, false, "projection sales or projection *"},
	[AC_MAY_PROCESS] = {"process", 1, false, "process transfers or process *"},
	[AC_MAY_STATUS] = {"status", 0, false, "status"},
	[AC_MAY_CLUSTER] = {"cluster", 0, false, "cluster"},
	[AC_MAY_AUDIT] = {"audit", 0, false, "audit"},
	[AC_MAY_TOKENS] = {"tokens", 0, false, "tokens"},
	[AC_MAY_GATE] = {"gate", 0, false, "gate"},
	[AC_MAY_BACKUP] = {"backup", 0, false, "backup"},
	[AC_MAY_TIMERS] = {"timers", 0, false, "timers"},
	[AC_MAY_EFFECTS] = {"effects", 0, false, "effects"},
	[AC_MAY_ERASE] = {"erase", 2, true, "erase customer/* or erase *"},
	[AC_MAY_INLET] = {"inlet", 1, false, "inlet orders or inlet *"},
	[AC_MAY_JOIN] = {"join", 0, false, NULL},
};

static const struct role {
	const char *name;
	uint32_t verbs; /* a bit for each verb that the preset allows, on all targets */
} roles[] = {
	{"read", READS},
	{"write", READS | BIT(COMMAND)},
	{"operate", BIT(STATUS) | BIT(PROJECTION) | BIT(PROCESS) | BIT(CLUSTER) | BIT(AUDIT) |
			    BIT(TIMERS) | BIT(INLET)},
	{"view-node", READS | BIT(STATUS) | BIT(GATE)},
	/* The word "effects" parses as this preset, never as the bare permission. */
	{"effects", BIT(EFFECTS) | BIT(GATE)},
	{"admin", (1u << AC_VERBS) - 1},
};

const char *ac_verb_name(enum ac_verb verb)
{
	return verbs[verb].name;
}

/* ---- splitting text into words ---- */

/* Splits the text into at most WORDS_MAX words, which is one more than any permission has. */
static uint32_t permissions_split(struct rt_bytes text, struct rt_bytes out[WORDS_MAX])
{
	uint32_t count = 0;
	out[0] = out[1] = out[2] = out[3] = rt_bytes_str("");
	while (count < WORDS_MAX && (text = rt_text_trim(text)).size > 0) {
		size_t size = 0;
		while (size < text.size &&
			rt_text_space_size(rt_bytes_of(text.data + size, text.size - size)) == 0) {
			size++;
		}
		out[count++] = rt_bytes_of(text.data, size);
		text = rt_bytes_of(text.data + size, text.size - size);
	}
	return count;
}

static bool permissions_word_is(struct rt_bytes word, const char *name)
{
	return word.size == strlen(name) &&
	       strncasecmp((const char *)word.data, name, word.size) == 0;
}

static const struct role *permissions_role(struct rt_bytes word)
{
	for (size_t i = 0; i < sizeof(roles) / sizeof(roles[0]); i++) {
		if (permissions_word_is(word, roles[i].name)) {
			return &roles[i];
		}
	}
	return NULL;
}

static struct ac_permission permissions_about_all(enum ac_verb verb)
{
	return (struct ac_permission){verb, {{.open = true}, {.open = true}, {.open = true}}};
}

/* ---- parsing and printing one permission ---- */

static bool permissions_is_plain(uint8_t sign)
{
	return (sign >= 'a' && sign <= 'z') || (sign >= 'A' && sign <= 'Z') ||
	       (sign >= '0' && sign <= '9') || sign == '_' || sign == '-';
}

/* Checks one part of a permission: a pattern for a type, an id or a name. Returns NULL if the part
 * is valid, and otherwise the error text. */
static const char *permissions_check_part(
	const struct verb *verb, uint32_t index, const struct ac_pattern *part)
{
	bool type = verb->typed && index == 0;
	bool id = verb->typed && index == 1;
	if (part->text.size == 0 && !part->open) {
		return "one side of the / is empty";
	}
	if (part->text.size > (type ? 32 : id ? 128 : 64)) {
		return "a type may have 32 bytes at most, an id 128 and a name 64";
	}
	if (verb == &verbs[AC_MAY_COMMAND] && index == 2 && rt_bytes_is(part->text, "$Effect")) {
		return NULL;
	}
	for (size_t i = 0; i < part->text.size; i++) {
		uint8_t sign = part->text.data[i];
		if (sign == '*') {
			return "a * is allowed at the end of a part only";
		}
		if (id && (sign <= ' ' || sign == '|' || sign == 0x7f)) {
			return "an id must not contain | or control characters";
		}
		if (!id && !permissions_is_plain(sign) && (type || sign != '.')) {
			return "a type or a name may contain only letters, digits, - and _";
		}
	}
	return NULL;
}

/* Returns NULL on success, and otherwise the error text. out->verb is AC_VERBS if the first word is
 * unknown. */
static const char *permissions_parse(
	const struct rt_bytes *words, uint32_t count, struct ac_permission *out)
{
	*out = permissions_about_all(0);
	while (out->verb < AC_VERBS &&
		(count == 0 || !permissions_word_is(words[0], verbs[out->verb].name))) {
		out->verb++;
	}
	if (out->verb == AC_VERBS) {
		return "no such permission or preset";
	}
	const struct verb *verb = &verbs[out->verb];
	if (count == 1) {
		return verb->parts == 0 ? NULL : "the permission lacks its target";
	}
	if (count > (verb->parts == 0 ? 1u : verb->parts < 3 ? 2u : 3u)) {
		return "the permission has too many words; give each permission separately";
	}
	struct rt_bytes what = words[1];
	const uint8_t *slash = verb->parts > 1 ? memchr(what.data, '/', what.size) : NULL;
	size_t first = slash != NULL ? (size_t)(slash - what.data) : what.size;
	out->parts[0] = ac_pattern_of(rt_bytes_of(what.data, first));
	if (slash != NULL) {
		out->parts[1] = ac_pattern_of(rt_bytes_of(slash + 1, what.size - first - 1));
	}
	if (count == 3) {
		out->parts[2] = ac_pattern_of(words[2]);
	}
	const char *wrong = NULL;
	for (uint32_t i = 0; wrong == NULL && i < verb->parts; i++) {
		wrong = permissions_check_part(verb, i, &out->parts[i]);
	}
	return wrong;
}

void ac_permission_print(const struct ac_permission *permission, char out[AC_PERMISSION_TEXT])
{
	static const char before[AC_PERMISSION_PARTS] = {' ', '/', ' '};
	const struct verb *verb = &verbs[permission->verb];
	uint32_t parts = verb->parts;
	if (parts == 3 && ac_pattern_is_all(&permission->parts[2])) {
		parts--;
	}
	size_t at = (size_t)snprintf(out, AC_PERMISSION_TEXT, "%s", verb->name);
	for (uint32_t i = 0; i < parts && at < AC_PERMISSION_TEXT; i++) {
		const struct ac_pattern *part = &permission->parts[i];
		at += (size_t)snprintf(out + at, AC_PERMISSION_TEXT - at, "%c%.*s%s", before[i],
			RT_BYTES_ARG(part->text), part->open ? "*" : "");
	}
}

/* Converts the aggregate type in a permission's text to lower case, as type names are. */
static void permissions_lower_type(char *permission)
{
	for (char *at = permission; *at != '\0' && *at != '/'; at++) {
		*at = (char)(*at >= 'A' && *at <= 'Z' ? *at | 0x20 : *at);
	}
}

rt_err ac_permission_normalize(
	const char *typed, char out[AC_PERMISSION_TEXT], struct rt_errinfo *info)
{
	struct rt_bytes words[WORDS_MAX];
	struct ac_permission permission;
	uint32_t count = permissions_split(rt_bytes_str(typed), words);
	const struct role *role = count > 0 ? permissions_role(words[0]) : NULL;
	if (role != NULL && count == 1) {
		(void)snprintf(out, AC_PERMISSION_TEXT, "%s", role->name);
		return RT_OK;
	}
	if (role != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the preset %s takes no target; to limit access, give permissions such as "
			"\"command order/*\", \"query order/*\" or \"feed order\"",
			role->name);
	}
	const char *wrong = permissions_parse(words, count, &permission);
	if (permission.verb >= AC_MAY_JOIN) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"no such permission or preset; permissions begin with command, query, "
			"events, feed, view, work, projection, process, status, cluster, timers, "
			"audit, tokens, backup, erase or gate, and presets are read, write, "
			"operate, admin, view-node and effects");
	}
	if (wrong != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s; for example: %s", wrong,
			verbs[permission.verb].example);
	}
	ac_permission_print(&permission, out);
	if (verbs[permission.verb].typed) {
		permissions_lower_type(out);
	}
	return RT_OK;
}

uint32_t ac_permission_expand(const char *stored, struct ac_permission out[AC_VERBS])
{
	struct rt_bytes words[WORDS_MAX];
	uint32_t count = permissions_split(rt_bytes_str(stored), words);
	const struct role *role = count == 1 ? permissions_role(words[0]) : NULL;
	if (role == NULL) {
		return permissions_parse(words, count, &out[0]) == NULL;
	}
	count = 0;
	for (enum ac_verb verb = 0; verb < AC_VERBS; verb++) {
		if ((role->verbs >> verb & 1) != 0) {
			out[count++] = permissions_about_all(verb);
		}
	}
	return count;
}

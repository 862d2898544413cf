/*
 * claim_rules.c - maps the claims of a JWT to a subject and to permissions.
 *
 * Users may choose some of their claims, so no value may widen a permission or stand for another
 * value. A value is therefore escaped, and a placeholder must end its id or be followed by ':',
 * which no escaped value contains.
 */
#include <stdio.h>

#include "actors/access/permissions.h"
#include "cmd/trouped/oidc/issuers_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._@-"
#define SYNTAX \
	"expected PERMISSION if CLAIM = VALUE and CLAIM = VALUE; quote a value that has spaces"
#define NUMBER_TEXT 24u

/* ---- claims ---- */

/* Finds a claim by a path such as "realm_access.roles". Names may have dots of their own, as
 * "kubernetes.io" has, so the longest name that exists is taken at each level. */
static const json_t *claim_find(const json_t *claims, struct rt_bytes path)
{
	for (size_t size = path.size; size > 0; size--) {
		const json_t *found = size == path.size || path.data[size] == '.'
					      ? json_object_getn(claims, rt_bytes_chars(path), size)
					      : NULL;
		if (found != NULL && size == path.size) {
			return found;
		}
		if (found != NULL) {
			claims = found;
			path = rt_bytes_of(path.data + size + 1, path.size - size - 1);
			size = path.size + 1;
		}
	}
	return NULL;
}

static size_t claim_count(const json_t *claim)
{
	return json_is_array(claim) ? json_array_size(claim) : claim != NULL;
}

/* Returns a value of a claim as text, which is empty for anything but strings, integers and
 * booleans. */
static const char *claim_text(const json_t *claim, size_t index, char number[NUMBER_TEXT])
{
	const json_t *value = json_is_array(claim) ? json_array_get(claim, index) : claim;
	if (json_is_integer(value)) {
		snprintf(number, NUMBER_TEXT, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
		return number;
	}
	return json_is_string(value)  ? json_string_value(value)
	       : json_is_true(value)  ? "true"
	       : json_is_false(value) ? "false"
				      : "";
}

static bool claim_matches(const json_t *claims, struct rt_bytes name, struct rt_bytes wanted)
{
	const json_t *claim = claim_find(claims, name);
	const struct ac_pattern pattern = ac_pattern_of(wanted);
	const bool is_suffix = wanted.size > 1 && wanted.data[0] == '*';
	/* Scopes are a list in one string (RFC 8693, 4.2). */
	const char *separator = rt_bytes_is(name, "scope") || rt_bytes_is(name, "scp") ? " " : "";
	char number[NUMBER_TEXT];
	for (size_t i = 0; i < claim_count(claim); i++) {
		for (const char *at = claim_text(claim, i, number); *at != '\0';) {
			const size_t size = strcspn(at, separator), end = wanted.size - 1;
			if (is_suffix ? size >= end &&
						memcmp(at + size - end, wanted.data + 1, end) == 0
				      : ac_pattern_covers(&pattern, rt_bytes_of(at, size))) {
				return true;
			}
			at += size + (at[size] != '\0');
		}
	}
	return false;
}

/* ---- templates ---- */

/* Fills in the placeholders, with "x" if `claims` is NULL. Claims that are lists give several
 * results, of which this writes the one with that index, and returns their number or more than
 * TD_GRANT_PERMISSIONS_MAX. `out` is empty if a value is, or if the result does not fit. */
static size_t template_fill(
	const char *template, const json_t *claims, size_t index, char out[AC_PERMISSION_TEXT])
{
	struct pr_buffer text = {0};
	size_t results = 1;
	bool whole = true;
	for (const char *open; results > 0 && (open = strchr(template, '{')) != NULL;) {
		const struct rt_bytes name = rt_bytes_of(open + 1, strcspn(open + 1, "}"));
		const json_t *claim = claim_find(claims, name);
		const size_t count = claims != NULL ? claim_count(claim) : 1;
		char number[NUMBER_TEXT];
		const char *value = claims == NULL ? "x"
				    : count == 0
					    ? ""
					    : claim_text(claim, index / results % count, number);
		results *= results <= TD_GRANT_PERMISSIONS_MAX ? count : count > 0;
		whole = whole && *value != '\0';
		pr_buffer_add(&text, template, (size_t)(open - template));
		for (; *value != '\0' && text.size < AC_PERMISSION_TEXT; value++) {
			pr_buffer_printf(&text, strchr(PLAIN, *value) != NULL ? "%c" : "~%02X",
				(unsigned char)*value);
		}
		template = open + name.size + 2;
	}
	pr_buffer_add(&text, template, strlen(template) + 1);
	whole = whole && !text.failed && text.size <= AC_PERMISSION_TEXT;
	snprintf(out, AC_PERMISSION_TEXT, "%s", whole ? text.data : "");
	pr_buffer_clear(&text);
	return results;
}

static rt_err rule_check_template(const char *template, struct rt_errinfo *info)
{
	for (const char *at = template; (at = strpbrk(at, "{}")) != NULL;) {
		const size_t size = strcspn(at + 1, "{} \t");
		if (*at != '{' || size == 0 || at[size + 1] != '}' ||
			(at > template && at[-1] == '$')) {
			return rt_errinfo_set(
				info, RT_E_INVAL, "write a claim as {NAME}, such as {sub}");
		}
		at += size + 2;
		if (strchr(": \t", *at) == NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"a claim must end the id or be followed by a colon, as in "
				"order/{sub}:*; otherwise it could match the ids of other users");
		}
	}
	return RT_OK;
}

rt_err td_claim_check_subject(const char *template, struct rt_errinfo *info)
{
	char sample[AC_PERMISSION_TEXT];
	RT_TRY(rule_check_template(template, info));
	(void)template_fill(template, NULL, 0, sample);
	return strchr(template, '{') != NULL && sample[strspn(sample, PLAIN ":")] == '\0'
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "expected claims in braces, such as {email} or {tenant}:{sub}");
}

/* ---- parsing a rule ---- */

/* Takes a quoted text, or the text up to one of `ends`, and the whitespace around it. */
static struct rt_bytes rule_take_word(const char **rest, const char *ends)
{
	const char *at = *rest + strspn(*rest, " \t");
	const char *close = *at == '"' || *at == '\'' ? strchr(at + 1, *at) : NULL;
	const char *end = close != NULL ? close + 1 : at + strcspn(at, ends);
	*rest = end + strspn(end, " \t");
	return rt_text_unquote(rt_bytes_of(at, (size_t)(end - at)));
}

static rt_err rule_parse_conditions(
	const char *rest, struct td_claim_rule *rule, struct rt_errinfo *info)
{
	do {
		const struct rt_bytes claim = rule_take_word(&rest, " \t=!{");
		if (claim.size == 0 || *rest != '=' || rule->condition_count == TD_CONDITIONS_MAX) {
			break;
		}
		rest += rest[1] == '=' ? 2 : 1;
		const struct rt_bytes value = rule_take_word(&rest, " \t\"'");
		if (value.size == 0) {
			break;
		}
		/* The two bytes begin the typographic quotes in UTF-8. */
		if (strchr("\"'", value.data[-1]) == NULL &&
			(memchr(value.data, ',', value.size) != NULL ||
				rt_bytes_has_prefix(value, "\xe2\x80"))) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"put this value in plain quotes; several values need a rule each");
		}
		const size_t is_suffix = value.data[0] == '*';
		if (memchr(value.data + is_suffix, '*', value.size - 1) != NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"a value may have one *, at its beginning or its end");
		}
		rule->conditions[rule->condition_count].claim = claim;
		rule->conditions[rule->condition_count++].value = value;
		if (*rest == '\0') {
			return RT_OK;
		}
	} while (rt_bytes_is(rule_take_word(&rest, " \t"), "and"));
	return rt_errinfo_set(info, RT_E_INVAL, SYNTAX);
}

/* Types and names are compared in other ways than ids, so only an id may have placeholders. */
static bool rule_has_claims_in_id_only(const char *template, const char *sample)
{
	struct ac_permission parsed[AC_VERBS];
	const char *open = strchr(template, '{'), *id = strchr(template, '/');
	return open == NULL ||
	       (id != NULL && id < open && strchr(id + strcspn(id, " \t"), '{') == NULL &&
		       ac_permission_expand(sample, parsed) == 1 && parsed->verb != AC_MAY_VIEW);
}

rt_err td_claim_rule_parse(const char *text, struct td_claim_rule *out, struct rt_errinfo *info)
{
	char sample[AC_PERMISSION_TEXT], canonical[AC_PERMISSION_TEXT];
	*out = (struct td_claim_rule){.permission = RT_MUST(strdup(text))};
	for (const char *rest = out->permission; *rest != '\0';) {
		const size_t at = (size_t)(rest - out->permission);
		if (rt_bytes_is(rule_take_word(&rest, " \t"), "if")) {
			out->permission[at] = '\0';
			RT_TRY(rule_parse_conditions(rest, out, info));
			break;
		}
	}
	RT_TRY(rule_check_template(out->permission, info));
	(void)template_fill(out->permission, NULL, 0, sample);
	RT_TRY(ac_permission_normalize(sample, canonical, info));
	return rule_has_claims_in_id_only(out->permission, canonical)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "a claim may stand only in an entity's id, as in cart/{sub}");
}

/* ---- applying the rules ---- */

/* Returns false if the grant would get too many permissions. */
static bool rule_apply(
	const struct td_claim_rule *rule, const json_t *claims, struct td_grant *grant)
{
	for (size_t i = 0; i < rule->condition_count; i++) {
		if (!claim_matches(claims, rule->conditions[i].claim, rule->conditions[i].value)) {
			return true;
		}
	}
	char filled[AC_PERMISSION_TEXT], canonical[AC_PERMISSION_TEXT];
	for (size_t i = 0; i < template_fill(rule->permission, claims, i, filled); i++) {
		if (i == TD_GRANT_PERMISSIONS_MAX ||
			grant->permission_count == TD_GRANT_PERMISSIONS_MAX) {
			return false;
		}
		/* This fails if a value is empty, or too long for any entity to have that id. */
		if (ac_permission_normalize(filled, canonical, NULL) == RT_OK) {
			grant->permissions[grant->permission_count++] = RT_MUST(strdup(canonical));
		}
	}
	return true;
}

const char *td_claim_rules_apply(const json_t *claims, struct td_grant *grant)
{
	const struct td_issuer *issuer = grant->issuer;
	char id[AC_PERMISSION_TEXT];
	if (template_fill(issuer->subject != NULL ? issuer->subject : "{sub}", claims, 0, id) !=
			1 ||
		id[0] == '\0' || strlen(id) > PR_ID_MAX) {
		return "the JWT's subject is missing, or has more than 128 bytes when escaped";
	}
	snprintf(grant->subject, sizeof(grant->subject), "%.32s/%.128s", issuer->name, id);
	for (size_t i = 0; i < issuer->rule_count; i++) {
		if (!rule_apply(&issuer->rules[i], claims, grant)) {
			return "the rules give the JWT more than 256 permissions";
		}
	}
	return NULL;
}

void td_grant_done(struct td_grant *grant)
{
	while (grant->permission_count > 0) {
		free(grant->permissions[--grant->permission_count]);
	}
}

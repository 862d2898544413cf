#include "cmd/trouped/security_config.h"

#include <ctype.h>
#include <strings.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include "cmd/settings/values.h"
#include "runtime/base/text.h"
#include "runtime/tls/authority.h"

#define INVITE_VARIABLE "TROUPE_INVITE"
#define BLOT_DIGITS     8u /* fewer are the beginning of some word */

/* NOLINTBEGIN(concurrency-mt-unsafe): there are no threads yet. */
static char *safety_variable(const char *name)
{
	char *value = getenv(name);
	return value != NULL && rt_text_trim(rt_bytes_str(value)).size > 0 ? value : NULL;
}
/* NOLINTEND(concurrency-mt-unsafe) */

/* TOKEN.FINGERPRINT, as it is pasted. */
static rt_err safety_read_invitation(
	struct td_config_safety *safety, const char *text, struct rt_errinfo *info)
{
	char digits[2 * RT_TLS_FINGERPRINT];
	struct rt_bytes all = rt_text_trim(rt_bytes_str(text));
	if (all.size >= 2 && strchr("\"'", all.data[0]) != NULL &&
		all.data[all.size - 1] == all.data[0]) {
		all = rt_bytes_of(all.data + 1, all.size - 2);
	}
	const uint8_t *dot = memchr(all.data, '.', all.size);
	if (dot == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"expected a token, a dot and a fingerprint, found %zu characters without a "
			"dot",
			all.size);
	}
	size_t head = (size_t)(dot - all.data);
	const char *why = pr_token_read(rt_bytes_of(all.data, head), safety->token);
	if (why != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "in front of the dot: %s", why);
	}
	snprintf(digits, sizeof(digits), "%.*s", (int)(all.size - head - 1), (const char *)dot + 1);
	if (rt_tls_fingerprint_parse(digits, safety->fingerprint, NULL) != RT_OK) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"expected 64 hexadecimal digits behind the dot, found %zu characters; is "
			"the line whole?",
			all.size - head - 1);
	}
	return RT_OK;
}

/* Only its parts are kept, so that the settings are printed without it. */
static rt_err safety_take_invitation(struct td_config *config, struct rt_errinfo *info)
{
	struct td_config_safety *safety = &config->safety;
	const char *name = safety->invite != NULL ? "invite" : INVITE_VARIABLE;
	const char *text =
		safety->invite != NULL ? safety->invite : safety_variable(INVITE_VARIABLE);
	if (text == NULL) {
		return RT_OK;
	}
	rt_err err = safety_read_invitation(safety, text, info);
	free(safety->invite);
	safety->invite = NULL;
	if (err == RT_OK && config->join.count == 0) {
		err = rt_errinfo_set(info, RT_E_INVAL, "says nothing without --join");
	}
	if (safety->certificate == NULL && safety->tls == NULL) {
		td_value_text(&safety->tls, "auto");
	}
	return err == RT_OK ? err : rt_errinfo_wrap(info, err, "%s", name);
}

static rt_err safety_check_names(const struct td_config_safety *safety, struct rt_errinfo *info)
{
	struct rt_names names = {0};
	for (size_t i = 0; i < safety->names.count; i++) {
		if (!safety->automatic) {
			return rt_errinfo_set(
				info, RT_E_INVAL, "tls-name: says nothing without --tls auto");
		}
		if (!rt_names_add(&names, rt_bytes_str(safety->names.items[i]))) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"tls-name: expected the name or address of a host, found "
				"\"%.100s\"",
				safety->names.items[i]);
		}
	}
	return RT_OK;
}

rt_err td_safety_derive(struct td_config *config, struct rt_errinfo *info)
{
	struct td_config_safety *safety = &config->safety;
	if (safety->tls != NULL && strcasecmp(safety->tls, "auto") != 0) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "tls: expected auto, found \"%.60s\"", safety->tls);
	}
	if (safety->tls != NULL && safety->certificate != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "tls: auto, or tls-cert; not both at once");
	}
	if (safety->certificate == NULL && (safety->key != NULL || safety->authorities != NULL)) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s: says nothing without tls-cert",
			safety->key != NULL ? "tls-key" : "tls-ca");
	}
	RT_TRY(safety_take_invitation(config, info));
	safety->automatic = safety->tls != NULL;
	safety->encrypts = safety->automatic || safety->certificate != NULL;
	safety->lenient = safety->encrypts && config->listen_anywhere;
	safety->required = safety->encrypts && !config->listen_anywhere;
	if (safety->tokens != NULL) {
		safety->required = strcasecmp(safety->tokens, "required") == 0;
		if (!safety->required && strcasecmp(safety->tokens, "optional") != 0) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"tokens: expected required or optional, found \"%.60s\"",
				safety->tokens);
		}
	}
	return safety_check_names(safety, info);
}

/* ---- secrets ---- */

void td_safety_blot(char *text)
{
	for (char *at = text; (at = pr_token_find(at, BLOT_DIGITS)) != NULL;) {
		for (; isalnum((unsigned char)*at); at++) {
			*at = '*';
		}
	}
}

/* True: the text holds the URL of a database with a password. */
static bool safety_has_password(const char *text, char *shown, size_t room)
{
	td_value_show_view(text, shown, room);
	return strcasestr(text, "postgres") != NULL && strstr(text, "://") != NULL &&
	       (strstr(shown, ":***@") != NULL || strcasestr(text, "password") != NULL);
}

void td_safety_hide(const struct td_config *config, int argc, char **argv)
{
	char shown[1024];
	char *invitation = safety_variable(INVITE_VARIABLE);
	if (invitation != NULL) {
		td_safety_blot(invitation);
	}
	for (int i = 1; i < argc; i++) {
		if (safety_has_password(argv[i], shown, sizeof(shown))) {
			strncpy(argv[i], shown, strlen(argv[i]));
		}
		td_safety_blot(argv[i]);
	}
	bool password = config->views && ((config->view != NULL && safety_has_password(config->view,
									   shown, sizeof(shown))) ||
						 safety_variable("PGPASSWORD") != NULL);
	bool token =
		config->feed.count > 0 && (safety_variable("TROUPE_TOKEN") != NULL ||
						  safety_variable("TROUPE_TOKEN_FILE") != NULL);
	if (config->safety.encrypts || config->safety.required || password || token ||
		config->effects.secrets != NULL) {
		/* The limit alone does not hold where core files go to a program: core(5). */
		(void)setrlimit(RLIMIT_CORE, &(struct rlimit){0});
		(void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
	}
}

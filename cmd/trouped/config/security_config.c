/* security_config.c - validates the TLS, invitation, token and CORS options, and masks secrets in
 * the process's arguments. */
#include "cmd/trouped/config/security_config.h"

#include <ctype.h>
#include <strings.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include "cmd/settings/values.h"
#include "cmd/trouped/rpc/origins.h"
#include "runtime/base/text.h"
#include "runtime/tls/ca.h"

#define INVITE_VARIABLE "TROUPE_INVITE"
#define MASK_DIGITS     8u /* with fewer digits, the text is an ordinary word and not a token */

/* NOLINTBEGIN(concurrency-mt-unsafe): there are no threads yet. */
static char *security_variable(const char *name)
{
	char *value = getenv(name);
	return value != NULL && rt_text_trim(rt_bytes_str(value)).size > 0 ? value : NULL;
}
/* NOLINTEND(concurrency-mt-unsafe) */

/* Parses an invitation, TOKEN.FINGERPRINT, ignoring whitespace and quotes around it. */
static rt_err security_read_invitation(
	struct td_config_security *security, const char *text, struct rt_errinfo *info)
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
	const char *why = pr_token_read(rt_bytes_of(all.data, head), security->token);
	if (why != NULL) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "the token before the dot is invalid: %s", why);
	}
	snprintf(digits, sizeof(digits), "%.*s", (int)(all.size - head - 1), (const char *)dot + 1);
	if (rt_tls_fingerprint_parse(digits, security->fingerprint, NULL) != RT_OK) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"expected 64 hexadecimal digits after the dot, found %zu characters; was "
			"the whole invitation copied?",
			all.size - head - 1);
	}
	return RT_OK;
}

/* Keeps only the parsed parts of the invitation, so that --print-config does not show it. */
static rt_err security_take_invitation(struct td_config *config, struct rt_errinfo *info)
{
	struct td_config_security *security = &config->security;
	const char *name = security->invite != NULL ? "invite" : INVITE_VARIABLE;
	const char *text =
		security->invite != NULL ? security->invite : security_variable(INVITE_VARIABLE);
	if (text == NULL) {
		return RT_OK;
	}
	rt_err err = security_read_invitation(security, text, info);
	free(security->invite);
	security->invite = NULL;
	if (err == RT_OK && config->join.count == 0) {
		err = rt_errinfo_set(
			info, RT_E_INVAL, "an invitation cannot be used without --join");
	}
	if (security->certificate == NULL && security->tls == NULL) {
		cmd_value_text(&security->tls, "auto");
	}
	return err == RT_OK ? err : rt_errinfo_wrap(info, err, "%s", name);
}

static rt_err security_check_names(
	const struct td_config_security *security, struct rt_errinfo *info)
{
	struct rt_hostnames names = {0};
	for (size_t i = 0; i < security->names.count; i++) {
		if (!security->automatic) {
			return rt_errinfo_set(
				info, RT_E_INVAL, "tls-name: cannot be used without --tls auto");
		}
		if (!rt_hostnames_add(&names, rt_bytes_str(security->names.items[i]))) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"tls-name: expected the name or address of a host, found "
				"\"%.100s\"",
				security->names.items[i]);
		}
	}
	return RT_OK;
}

rt_err td_security_derive(struct td_config *config, struct rt_errinfo *info)
{
	struct td_config_security *security = &config->security;
	if (security->tls != NULL && strcasecmp(security->tls, "auto") != 0) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "tls: expected auto, found \"%.60s\"", security->tls);
	}
	if (security->tls != NULL && security->certificate != NULL) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "tls: --tls auto and --tls-cert cannot be used together");
	}
	if (security->certificate == NULL &&
		(security->key != NULL || security->authorities != NULL)) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s: cannot be used without --tls-cert",
			security->key != NULL ? "tls-key" : "tls-ca");
	}
	RT_TRY(security_take_invitation(config, info));
	if (security->bootstrap != NULL &&
		(security->certificate != NULL || security->token[0] != '\0' ||
			config->listen_anywhere || !config->writes || config->join.count == 0)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"bootstrap: needs the write role and --join with all nodes, and cannot be "
			"used with --tls-cert, an invitation or --insecure-listen-anywhere");
	}
	security->automatic = security->tls != NULL || security->bootstrap != NULL;
	security->encrypts = security->automatic || security->certificate != NULL;
	security->lenient = security->encrypts && config->listen_anywhere;
	security->required = security->encrypts && !config->listen_anywhere;
	if (security->tokens != NULL) {
		security->required = strcasecmp(security->tokens, "required") == 0;
		if (!security->required && strcasecmp(security->tokens, "optional") != 0) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"tokens: expected required or optional, found \"%.60s\"",
				security->tokens);
		}
	}
	return security_check_names(security, info);
}

rt_err td_security_check_origins(struct td_config *config, struct rt_errinfo *info)
{
	for (size_t i = 0; i < config->allowed_hosts.count; i++) {
		if (td_origins_parse_host(config->allowed_hosts.items[i], info) != RT_OK) {
			return rt_errinfo_wrap(info, RT_E_INVAL, "allowed-hosts");
		}
	}
	for (size_t i = 0; i < config->allowed_origins.count; i++) {
		char *origin = config->allowed_origins.items[i];
		if (td_origins_parse_origin(origin, info) != RT_OK) {
			return rt_errinfo_wrap(info, RT_E_INVAL, "allowed-origins");
		}
		if (strcmp(origin, "*") == 0 && !config->security.required) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"allowed-origins: * would let every web page send commands to this "
				"node; list the origins, or add --tokens required");
		}
	}
	return RT_OK;
}

/* ---- secrets ---- */

void td_security_mask_tokens(char *text)
{
	for (char *at = text; (at = pr_token_find(at, MASK_DIGITS)) != NULL;) {
		for (; isalnum((unsigned char)*at); at++) {
			*at = '*';
		}
	}
}

/* Returns true if `text` holds a database URL with a password. `shown` gets a redacted copy. */
static bool security_has_password(const char *text, char *shown, size_t capacity)
{
	cmd_value_redact_view_url(text, shown, capacity);
	return strcasestr(text, "postgres") != NULL && strstr(text, "://") != NULL &&
	       (strstr(shown, ":***@") != NULL || strcasestr(text, "password") != NULL);
}

void td_security_hide_secrets(const struct td_config *config, int argc, char **argv)
{
	char shown[1024];
	char *invitation = security_variable(INVITE_VARIABLE);
	if (invitation != NULL) {
		td_security_mask_tokens(invitation);
	}
	for (int i = 1; i < argc; i++) {
		if (security_has_password(argv[i], shown, sizeof(shown))) {
			strncpy(argv[i], shown, strlen(argv[i]));
		}
		td_security_mask_tokens(argv[i]);
	}
	bool password = config->views &&
			((config->view != NULL &&
				 security_has_password(config->view, shown, sizeof(shown))) ||
				security_variable("PGPASSWORD") != NULL);
	bool token =
		config->feed.count > 0 && (security_variable("TROUPE_TOKEN") != NULL ||
						  security_variable("TROUPE_TOKEN_FILE") != NULL);
	if (config->security.encrypts || config->security.required || password || token ||
		config->effects.secrets != NULL) {
		/* RLIMIT_CORE alone is ignored if core dumps are piped to a program; see
		 * core(5). */
		(void)setrlimit(RLIMIT_CORE, &(struct rlimit){0});
		(void)prctl(PR_SET_DUMPABLE, 0, 0, 0, 0);
	}
}

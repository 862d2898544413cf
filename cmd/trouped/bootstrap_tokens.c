/* bootstrap_tokens.c - adds the tokens of --bootstrap at each start. A token's name ends with the
 * start of its hash, so a replaced file adds a second token. The cluster refuses a hash that it
 * knows, so a revoked token stays revoked. */
#include "cmd/trouped/bootstrap_tokens.h"

#include <troupe/client.h>

#include "actors/access/access.h"
#include "cmd/trouped/shutdown.h"
#include "persistence/files.h"
#include "proto/client/credentials.h"
#include "proto/json.h"

#define NAME_HASH_BYTES 4u
#define TIMEOUT_MS      1000u
#define RETRY_MS        100u

/* Each file, with the fields of its command Add. The invitation lasts 20 years, as a CA does. */
static const char *const bootstrap_tokens[][2] = {
	{"invitation", "\"nodes\":64,\"lasts_ms\":631152000000"},
	{"admin", "\"rights\":[\"admin\"]"},
	{"worker", "\"rights\":[\"write\",\"status\",\"work *\",\"projection *\",\"process *\"]"},
	{"backup", "\"rights\":[\"backup\"]"},
	{"metrics", "\"rights\":[\"status\"]"},
};
#define TOKENS (sizeof(bootstrap_tokens) / sizeof(bootstrap_tokens[0]))

/* Only the invitation must exist. `out` is empty for another file that does not. */
static rt_err bootstrap_read_token(
	const char *dir, size_t index, char out[PR_SHOWN_TOKEN_MAX], struct rt_errinfo *info)
{
	char *path = ps_path(dir, bootstrap_tokens[index][0]);
	out[0] = '\0';
	rt_err err = index == 0 || ps_exists(path) ? pr_credentials_token_file(path,
							     bootstrap_tokens[index][0], out, info)
						   : RT_OK;
	if (err == RT_OK && out[0] != '\0' && !pr_token_is_meant(rt_bytes_str(out))) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"%s: expected " PR_TOKEN_PREFIX " and 48 hexadecimal digits", path);
	}
	free(path);
	return err == RT_OK ? err : rt_errinfo_wrap(info, err, "--bootstrap");
}

rt_err td_bootstrap_read(struct td_config_security *security, struct rt_errinfo *info)
{
	char token[PR_SHOWN_TOKEN_MAX], all[TOKENS][PR_TOKEN_CHARS + 1];
	for (size_t i = 0; i < TOKENS; i++) {
		RT_TRY(bootstrap_read_token(security->bootstrap, i, token, info));
		memcpy(all[i], token, strlen(token) + 1);
		for (size_t k = 0; token[0] != '\0' && k < i; k++) {
			if (strcmp(all[k], token) == 0) {
				return rt_errinfo_set(info, RT_E_INVAL,
					"--bootstrap: %s and %s have the same token",
					bootstrap_tokens[k][0], bootstrap_tokens[i][0]);
			}
		}
	}
	memcpy(security->token, all[0], sizeof(security->token));
	return RT_OK;
}

/* Returns false if it has to be tried again. Looks first, because a refusal would be audited. */
static bool bootstrap_add(struct troupe_client *client, size_t index, const char *token)
{
	uint8_t hash[PR_TOKEN_HASH_BYTES];
	char name[AC_TOKEN_NAME_MAX];
	struct troupe_answer answer;
	struct pr_buffer add = {0};
	struct troupe_call call = {.kind = TROUPE_QUERY,
		.type = AC_TOKENS_TYPE,
		.id = AC_TOKENS_ID,
		.name = "List",
		.payload = "{}",
		.payload_size = 2,
		.json = true,
		.expected = -1};
	pr_token_hash(token, hash);
	const int size = snprintf(name, sizeof(name), "%s-", bootstrap_tokens[index][0]);
	*rt_put_hex(name + size, rt_bytes_of(hash, NAME_HASH_BYTES)) = '\0';
	int code = troupe_client_call(client, &call, &answer);
	if (code == TROUPE_NOT_FOUND ||
		(code == TROUPE_OK &&
			memmem(answer.payload, answer.payload_size, name, strlen(name)) == NULL)) {
		troupe_answer_free(&answer);
		pr_buffer_printf(
			&add, "{\"name\":\"%s\",%s,\"hash\":", name, bootstrap_tokens[index][1]);
		pr_buffer_json_base64(&add, rt_bytes_of(hash, sizeof(hash)));
		pr_buffer_str(&add, "}");
		call.kind = TROUPE_COMMAND;
		call.name = "Add";
		call.payload = add.data;
		call.payload_size = add.size;
		code = troupe_client_call(client, &call, &answer);
	}
	if (code == TROUPE_REFUSED) {
		rt_log(RT_LOG_WARN, "auth", "--bootstrap: the token %s is not added: %s", name,
			answer.error);
	}
	troupe_answer_free(&answer);
	pr_buffer_clear(&add);
	return code == TROUPE_OK || code == TROUPE_REFUSED;
}

void td_bootstrap_add_tokens(const struct td_daemon *server)
{
	char url[TD_URLS_BYTES], token[PR_SHOWN_TOKEN_MAX];
	struct rt_errinfo info = {0};
	td_daemon_own_url(server, url);
	const struct troupe_client_options options = {.url = url, .timeout_ms = TIMEOUT_MS};
	struct troupe_client *client = troupe_client_open_with(
		&options, &(struct troupe_credentials){"", ""}, info.text, sizeof(info.text));
	/* The invitation comes last, so that a node that has joined knows all tokens. */
	for (size_t i = TOKENS; i-- > 0 && !td_shutdown_requested(NULL);) {
		if (client == NULL || bootstrap_read_token(server->config.security.bootstrap, i,
					      token, &info) != RT_OK) {
			rt_log(RT_LOG_ERROR, "auth", "cannot add a token: %s", info.text);
			continue;
		}
		while (token[0] != '\0' && !bootstrap_add(client, i, token) &&
			td_shutdown_sleep(RETRY_MS)) {
		}
	}
	explicit_bzero(token, sizeof(token));
	troupe_client_close(client);
	td_auth_end_bootstrap(server->auth);
}

/* login.c - troupe login and logout. The device flow (RFC 8628) needs no browser on this machine. A
 * login is the node's description of the issuer, with the members url, jwt and refresh added. */
#include "cmd/troupe/access/login.h"

#include <curl/curl.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>
#include <uv.h>

#include "cmd/jwt_parts.h"
#include "cmd/provider_request.h"
#include "cmd/text.h"
#include "cmd/troupe/access/endpoint.h"
#include "cmd/troupe/access/known_clusters.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/file.h"
#include "runtime/base/text.h"

#define RENEW_S    60.0 /* a JWT with less time left is renewed */
#define INTERVAL_S 5u   /* RFC 8628, 3.2 and 3.5 */

/* ---- the provider ---- */

/* Posts the client's id, the issuer's parameters, `fields` and then `value`, which gets escaped. */
static rt_err login_post(const json_t *login, const char *endpoint, const char *fields,
	const char *value, json_t **out, struct rt_errinfo *info)
{
	const char *more = cmd_text_of(login, "parameters"), *ca = rt_text_getenv("SSL_CERT_FILE");
	char *client = RT_MUST(curl_easy_escape(NULL, cmd_text_of(login, "client"), 0));
	char *escaped = RT_MUST(curl_easy_escape(NULL, value, 0));
	char *form = RT_MUST(rt_text_format("client_id=%s&%s%s%s%s", client, fields, escaped,
		more[0] != '\0' ? "&" : "", more));
	const struct cmd_provider_request request = {.url = cmd_text_of(login, endpoint),
		.form = form,
		.ca_file = ca[0] != '\0' ? ca : NULL};
	const rt_err err = cmd_provider_request(&request, out, info);
	curl_free(client);
	curl_free(escaped);
	free(form);
	return err;
}

static rt_err login_take_tokens(json_t *login, const json_t *tokens, struct rt_errinfo *info)
{
	const char *field = cmd_text_of(login, "field");
	if (!cmd_text_is(tokens, "refresh_token", "")) {
		(void)json_object_set(login, "refresh", json_object_get(tokens, "refresh_token"));
	}
	if (!pr_jwt_is_wellformed(rt_bytes_str(cmd_text_of(tokens, field)))) {
		return rt_errinfo_set(info, RT_E_PROTO, "the provider's %.20s is not a JWT", field);
	}
	(void)json_object_set(login, "jwt", json_object_get(tokens, field));
	return RT_OK;
}

static rt_err login_await_user(json_t *login, const json_t *device, struct rt_errinfo *info)
{
	const uint64_t end_ms = rt_clock_now_ms() + cmd_count_of(device, "expires_in") * 1000;
	const uint64_t given_s = cmd_count_of(device, "interval");
	unsigned interval_s = given_s > 0 && given_s <= 60 ? (unsigned)given_s : INTERVAL_S;
	const char *url = cmd_text_of(device, "verification_uri_complete");
	url = url[0] != '\0' ? url : cmd_text_of(device, "verification_url"); /* Google's name */
	tr_terminal_error("to log in, open %s and confirm the code %s",
		url[0] != '\0' ? url : cmd_text_of(device, "verification_uri"),
		cmd_text_of(device, "user_code"));
	do {
		json_t *tokens;
		uv_sleep(interval_s * 1000);
		rt_err err = login_post(login, "tokenUrl",
			"grant_type=urn:ietf:params:oauth:grant-type:device_code&device_code=",
			cmd_text_of(device, "device_code"), &tokens, info);
		const bool slows = tokens == NULL || cmd_text_is(tokens, "error", "slow_down");
		const bool waits = slows || cmd_text_is(tokens, "error", "authorization_pending");
		interval_s += slows ? INTERVAL_S : 0;
		err = err == RT_OK ? login_take_tokens(login, tokens, info) : err;
		json_decref(tokens);
		if (!waits) {
			return err;
		}
	} while (rt_clock_now_ms() < end_ms);
	return rt_errinfo_wrap(info, RT_E_TIMEOUT, "the code has expired");
}

/* ---- the file ---- */

static void login_path(const char *context, char out[PATH_MAX])
{
	char file[96];
	snprintf(file, sizeof(file), "contexts/%.48s.login", context);
	tr_config_path(file, out);
}

static rt_err login_save(const char *context, const json_t *login, struct rt_errinfo *info)
{
	char path[PATH_MAX], fresh[PATH_MAX + 16];
	char *text = RT_MUST(json_dumps(login, 0));
	rt_err err = RT_OK;
	login_path(context, path);
	snprintf(fresh, sizeof(fresh), "%s.%d", path, (int)getpid());
	if (rt_file_write_synced(fresh, rt_bytes_str(text), 0600) != 0 ||
		rename(fresh, path) != 0) {
		err = rt_errinfo_set(info, RT_E_IO, "cannot write %.400s: %m", path);
		(void)unlink(fresh);
	}
	free(text);
	return err;
}

rt_err tr_login_forget(const char *context, struct rt_errinfo *info)
{
	char path[PATH_MAX];
	login_path(context, path);
	return unlink(path) == 0 || errno == ENOENT
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_IO, "cannot remove %.400s: %m", path);
}

/* After a failure the old JWT stays. It may still be valid, and otherwise the node says so. */
static void login_renew(const char *context, json_t *login)
{
	json_t *claims = cmd_jwt_part(rt_bytes_str(cmd_text_of(login, "jwt")), CMD_JWT_CLAIMS);
	json_t *tokens = NULL;
	struct rt_errinfo info = {0};
	const double left_s = json_number_value(json_object_get(claims, "exp")) -
			      (double)rt_clock_wall_ms() / 1000;
	if (left_s < RENEW_S && !cmd_text_is(login, "refresh", "")) {
		rt_err err = login_post(login, "tokenUrl",
			"grant_type=refresh_token&refresh_token=", cmd_text_of(login, "refresh"),
			&tokens, &info);
		err = err == RT_OK ? login_take_tokens(login, tokens, &info) : err;
		/* Even a response without a JWT may have replaced the refresh token. */
		if (login_save(context, login, &info) != RT_OK || err != RT_OK) {
			tr_terminal_error("cannot renew the login: %s", info.text);
		}
	}
	json_decref(claims);
	json_decref(tokens);
}

rt_err tr_login_token(struct tr_context *context, struct rt_errinfo *info)
{
	char path[PATH_MAX], dir[PATH_MAX];
	login_path(context->name, path);
	if (access(path, F_OK) != 0) {
		return RT_OK;
	}
	/* A provider may end the login if a refresh token is used twice (RFC 9700, 4.14.2). */
	tr_config_path("contexts", dir);
	const int lock = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (lock < 0) {
		return rt_errinfo_set(info, RT_E_IO, "cannot open %.400s: %m", dir);
	}
	(void)flock(lock, LOCK_EX);
	json_t *login = json_load_file(path, 0, NULL);
	const bool fits = cmd_text_is(login, "url", context->url);
	if (fits) {
		login_renew(context->name, login);
		snprintf(context->token, sizeof(context->token), "%s", cmd_text_of(login, "jwt"));
	}
	json_decref(login);
	(void)close(lock);
	return fits ? RT_OK
		    : rt_errinfo_set(info, RT_E_INVAL,
			      "%.300s is damaged, or for another URL; run troupe login or troupe "
			      "logout",
			      path);
}

/* ---- subcommands ---- */

static json_t *login_choose(const struct tr_options *options, const json_t *logins)
{
	struct pr_buffer names = {0};
	json_t *chosen = NULL;
	for (size_t i = 0; i < json_array_size(logins); i++) {
		json_t *login = json_array_get(logins, i);
		pr_buffer_printf(&names, " %s", cmd_text_of(login, "name"));
		if (options->word_count > 0 ? cmd_text_is(login, "name", options->words[0])
					    : json_array_size(logins) == 1) {
			chosen = login;
		}
	}
	if (names.size == 0) {
		tr_terminal_error(
			"the node offers no login: its --issuers has no issuer with a client");
	} else if (chosen == NULL) {
		tr_terminal_error(
			"name one of the node's issuers:%.*s", (int)names.size, names.data);
	}
	pr_buffer_clear(&names);
	return chosen;
}

/* Makes the following calls carry this token, or none for "". */
static void login_use(const char *token)
{
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): no client is open */
	RT_ASSERT(setenv("TROUPE_TOKEN", token, 1) == 0 && unsetenv("TROUPE_TOKEN_FILE") == 0);
}

static enum tr_exit login_run(const struct tr_options *options, json_t *login)
{
	const struct tr_context *context = tr_endpoint_context();
	struct rt_errinfo info = {0};
	json_t *device = NULL;
	if (cmd_text_is(login, "deviceUrl", "") || cmd_text_is(login, "tokenUrl", "")) {
		return TR_FAIL(TR_UNAVAILABLE, "%s",
			cmd_text_is(login, "tokenUrl", "")
				? "the node has not reached the provider yet"
				: "the provider does not offer the device authorization grant");
	}
	rt_err err = login_post(
		login, "deviceUrl", "scope=", cmd_text_of(login, "scope"), &device, &info);
	err = err == RT_OK ? login_await_user(login, device, &info) : err;
	json_decref(device);
	if (err != RT_OK) {
		return TR_FAIL(TR_DENIED, "cannot log in: %s", info.text);
	}
	if (context->name[0] == '\0') {
		puts(cmd_text_of(login, "jwt"));
		return TR_DONE;
	}
	login_use(cmd_text_of(login, "jwt"));
	(void)json_object_set_new(login, "url", json_string(context->url));
	const enum tr_exit code = tr_whoami(options);
	if (code == TR_DONE && login_save(context->name, login, &info) != RT_OK) {
		return TR_FAIL(TR_USAGE, "%s", info.text);
	}
	return code;
}

enum tr_exit tr_login(const struct tr_options *options)
{
	const struct troupe_call call = tr_cluster_call("logins", "");
	json_t *logins = NULL;
	tr_endpoint_protect_secrets();
	login_use("");
	enum tr_exit code = tr_client_fetch(options, NULL, &call, &logins);
	if (code == TR_DONE) {
		json_t *login = login_choose(options, logins);
		code = login != NULL ? login_run(options, login) : TR_USAGE;
	}
	json_decref(logins);
	return code;
}

enum tr_exit tr_logout(const struct tr_options *options)
{
	struct tr_options named = *options;
	struct tr_context context;
	struct rt_errinfo info = {0};
	named.endpoint.context = options->word_count > 0 ? options->words[0] : NULL;
	if (tr_context_current(&named, &context, &info) != RT_OK ||
		(context.name[0] != '\0' && tr_login_forget(context.name, &info) != RT_OK)) {
		return TR_FAIL(TR_USAGE, "%s", info.text);
	}
	return context.name[0] != '\0'
		       ? TR_DONE
		       : TR_FAIL(TR_DONE, "no context is in use, so no login is saved");
}

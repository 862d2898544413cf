/* context.c - reads and writes the files of contexts, and implements `troupe context`. */
#include "cmd/troupe/access/context.h"

#include <dirent.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/settings/config_file.h"
#include "cmd/settings/values.h"
#include "cmd/troupe/access/endpoint.h"
#include "cmd/troupe/access/known_clusters.h"
#include "cmd/troupe/access/login.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/table.h"
#include "proto/client/credentials.h"
#include "runtime/base/assert.h"
#include "runtime/base/file.h"
#include "runtime/base/text.h"

#define NONE       "none" /* the name that stands for no context */
#define ENDING     ".conf"
#define NAME_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

/* ---- files ---- */

/* Writes the path of a context's file, or of the file `selected` if `name` is NULL. */
static rt_err context_path(const char *name, char out[PATH_MAX], struct rt_errinfo *info)
{
	char file[96];
	if (name != NULL && (name[0] == '\0' || name[strspn(name, NAME_CHARS)] != '\0' ||
				    strlen(name) > 48 || strcmp(name, NONE) == 0)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"a context's name has 1 to 48 letters, digits, dots, dashes and "
			"underscores, and is not \"" NONE "\"");
	}
	snprintf(file, sizeof(file), name != NULL ? "contexts/%s" ENDING : "contexts/%s",
		name != NULL ? name : "selected");
	tr_config_path(file, out);
	return RT_OK;
}

/* Returns the field that a line of a context, or of the file `selected`, sets. Returns NULL if the
 * line does not belong there. */
static char *context_field(
	const struct cmd_config_line *line, bool selection, struct tr_context *context)
{
	if (pr_token_find(line->value, 16) != NULL && strcmp(line->name, "token") != 0) {
		return NULL;
	}
	if (selection) {
		return strcmp(line->name, "name") == 0 ? context->name : NULL;
	}
	return strcmp(line->name, "token") == 0 ? context->token
	       : strcmp(line->name, "url") == 0 ? context->url
	       : strcmp(line->name, "ca") == 0  ? context->ca
						: NULL;
}

/* Stores the values of a file in *out. Returns RT_E_NOTFOUND if there is no such file. */
static rt_err context_read(
	const char *path, bool selection, struct tr_context *out, struct rt_errinfo *info)
{
	struct cmd_config_file file;
	struct cmd_config_line line;
	if (access(path, F_OK) != 0) {
		return lstat(path, &(struct stat){0}) != 0
			       ? RT_E_NOTFOUND
			       : rt_errinfo_set(
					 info, RT_E_IO, "%.300s is a link to a missing file", path);
	}
	tr_endpoint_protect_secrets();
	rt_err err = cmd_config_file_open(path, &file, info);
	while (err == RT_OK && (err = cmd_config_file_next(&file, &line, info)) == RT_OK &&
		line.name != NULL) {
		char *field = context_field(&line, selection, out);
		const size_t capacity = field == out->token ? sizeof(out->token) : PATH_MAX;
		if (field == NULL ||
			(size_t)snprintf(field, capacity, "%s", line.value) >= capacity) {
			err = RT_E_INVAL;
		}
	}
	if (err == RT_E_INVAL) {
		err = rt_errinfo_set(info, err, "%.300s:%u: expected %s", path, file.number,
			selection ? "name = NAME; troupe context select writes this file"
				  : "url = URL, ca = FILE|FINGERPRINT or token = TOKEN");
	}
	cmd_config_file_done(&file);
	return err;
}

static rt_err context_check_urls(const char *urls, struct rt_errinfo *info)
{
	char url[PR_URL_MAX];
	struct rt_bytes item = {0};
	(void)rt_text_next_item(&urls, &item);
	do {
		if (!pr_url_read(item, url, info->text, sizeof(info->text))) {
			return RT_E_INVAL;
		}
	} while (rt_text_next_item(&urls, &item));
	return RT_OK;
}

/* Expands ~/ in the path of a CA file. Rejects a relative path, which would name another file in
 * each directory. */
static rt_err context_check_ca(char ca[PATH_MAX], struct rt_errinfo *info)
{
	char given[PATH_MAX], fingerprint[RT_TLS_FINGERPRINT];
	if (strncmp(ca, "~/", 2) == 0) {
		memcpy(given, ca, PATH_MAX);
		return cmd_value_path(given, ca, PATH_MAX, info);
	}
	return ca[0] == '\0' || ca[0] == '/' || strcasecmp(ca, NONE) == 0 ||
			       rt_tls_fingerprint_parse(ca, fingerprint, NULL) == RT_OK
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "ca must be a fingerprint, or a path that begins with / or ~/");
}

static rt_err context_load(const char *name, struct tr_context *out, struct rt_errinfo *info)
{
	char path[PATH_MAX], token[PR_SHOWN_TOKEN_MAX];
	*out = (struct tr_context){0};
	RT_TRY(context_path(name, path, info));
	const rt_err err = context_read(path, false, out, info);
	if (err == RT_E_NOTFOUND) {
		return rt_errinfo_set(
			info, err, "there is no context \"%s\"; see troupe context list", name);
	}
	RT_TRY(err);
	snprintf(out->name, sizeof(out->name), "%s", name);
	return context_check_urls(out->url, info) == RT_OK &&
			       context_check_ca(out->ca, info) == RT_OK &&
			       pr_credentials_token(out->token, token, info) == RT_OK
		       ? RT_OK
		       : rt_errinfo_wrap(info, RT_E_INVAL, "%.300s", path);
}

/* Sets out->name to the name of the selected context, or to "". */
static rt_err context_read_selection(struct tr_context *out, struct rt_errinfo *info)
{
	char path[PATH_MAX];
	*out = (struct tr_context){0};
	RT_TRY(context_path(NULL, path, info));
	const rt_err err = context_read(path, true, out, info);
	return err == RT_E_NOTFOUND ? RT_OK : err;
}

/* Reads the context that `troupe context select` has chosen. Leaves *out unchanged if there is
 * none. */
static rt_err context_load_selected(struct tr_context *out, struct rt_errinfo *info)
{
	struct tr_context chosen;
	RT_TRY(context_read_selection(&chosen, info));
	if (chosen.name[0] == '\0' || strcmp(chosen.name, NONE) == 0) {
		return RT_OK;
	}
	const rt_err err = context_load(chosen.name, out, info);
	return err == RT_OK ? err
			    : rt_errinfo_wrap(info, err, "the selected context cannot be used");
}

/* Replaces a file, or the target of a link, atomically by one that only the user can read. Frees
 * `text`. */
static rt_err context_write(const char *name, char *text, struct rt_errinfo *info)
{
	char named[PATH_MAX], real[PATH_MAX], fresh[PATH_MAX + 16];
	rt_err err = context_path(name, named, info);
	err = err == RT_OK ? tr_config_make_parents(named, info) : err;
	if (err == RT_OK) {
		const char *path = realpath(named, real) != NULL ? real : named;
		snprintf(fresh, sizeof(fresh), "%s.%d", path, (int)getpid());
		if (rt_file_write_synced(fresh, rt_bytes_str(text), 0600) != 0 ||
			rename(fresh, path) != 0) {
			err = rt_errinfo_set(info, RT_E_IO, "cannot write %.400s: %m", path);
			(void)unlink(fresh);
		}
	}
	free(text);
	return err;
}

rt_err tr_context_current(
	const struct tr_options *options, struct tr_context *out, struct rt_errinfo *info)
{
	char chosen[PATH_MAX];
	const char *given = options->endpoint.context;
	const struct rt_bytes name = rt_text_unquote(
		rt_bytes_str(given != NULL ? given : rt_text_getenv("TROUPE_CONTEXT")));
	*out = (struct tr_context){0};
	if (given == NULL && (options->url != NULL || options->endpoint.data != NULL ||
				     rt_text_getenv("TROUPE_URL")[0] != '\0')) {
		return RT_OK;
	}
	if (given == NULL && name.size == 0) {
		return context_load_selected(out, info);
	}
	snprintf(chosen, sizeof(chosen), "%.*s", RT_BYTES_ARG(name));
	return strcmp(chosen, NONE) == 0 ? RT_OK : context_load(chosen, out, info);
}

/* ---- subcommands ---- */

/* Sets out->ca to a form of the CA that is valid in any directory. */
static rt_err context_take_ca(const char *given, struct tr_context *out, struct rt_errinfo *info)
{
	struct pr_trust trust;
	RT_TRY(pr_trust_init(&trust, given, "--ca", info));
	const bool is_file =
		trust.file.path[0] != '\0' && realpath(trust.file.path, out->ca) != NULL;
	const bool is_lost = !is_file && trust.pem.size > 0;
	if (!is_file) {
		snprintf(out->ca, sizeof(out->ca), "%s",
			strcasecmp(given, NONE) == 0 ? NONE : trust.fingerprint);
	}
	pr_trust_done(&trust);
	return is_lost ? rt_errinfo_set(info, RT_E_INVAL,
				 "--ca: a context needs a fingerprint, or a file that stays")
		       : RT_OK;
}

static rt_err context_add(const struct tr_options *options, struct rt_errinfo *info)
{
	struct tr_context context = {0}, old;
	/* The environment's token and CA belong to the environment's URL, not to that of --url. */
	const bool inherits = options->url == NULL;
	const char *url = inherits ? rt_text_getenv("TROUPE_URL") : options->url;
	const char *ca = options->endpoint.ca, *file = options->endpoint.token_file;
	if (url[0] == '\0') {
		return rt_errinfo_set(info, RT_E_INVAL, "context add needs --url, or TROUPE_URL");
	}
	RT_TRY(context_check_urls(url, info));
	snprintf(context.url, PATH_MAX, "%.*s", RT_BYTES_ARG(rt_text_unquote(rt_bytes_str(url))));
	tr_endpoint_protect_secrets();
	RT_TRY(file != NULL ? tr_endpoint_read_token_file(file, context.token, info)
			    : pr_credentials_token(inherits ? NULL : "", context.token, info));
	RT_TRY(context_take_ca(ca != NULL ? ca
			       : inherits ? rt_text_getenv("TROUPE_CA")
					  : "",
		&context, info));
	if (strpbrk(context.url, "\"\r\n") != NULL || strpbrk(context.ca, "\"\r\n") != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"a context cannot hold a URL or a path with a double quote or a line "
			"break");
	}
	(void)context_load(options->words[0], &old, &(struct rt_errinfo){0});
	RT_TRY(context_write(options->words[0],
		RT_MUST(rt_text_format("url = \"%s\"\nca = \"%s\"\ntoken = \"%s\"\n", context.url,
			context.ca, context.token)),
		info));
	RT_TRY(tr_login_forget(options->words[0], info));
	if (old.token[0] != '\0' && context.token[0] == '\0') {
		tr_terminal_error("the context \"%s\" is replaced, and its saved token is gone; "
				  "save one with --token-file",
			options->words[0]);
	}
	return RT_OK;
}

static rt_err context_select(const char *name, struct rt_errinfo *info)
{
	struct tr_context context;
	RT_TRY(strcmp(name, NONE) == 0 ? RT_OK : context_load(name, &context, info));
	RT_TRY(context_write(NULL, RT_MUST(rt_text_format("name = %s\n", name)), info));
	if (rt_text_getenv("TROUPE_URL")[0] != '\0' ||
		rt_text_getenv("TROUPE_CONTEXT")[0] != '\0') {
		tr_terminal_error(
			"TROUPE_URL or TROUPE_CONTEXT is set, and overrides the selection");
	}
	return RT_OK;
}

static rt_err context_remove(const char *name, struct rt_errinfo *info)
{
	struct tr_context selected;
	char path[PATH_MAX];
	RT_TRY(context_path(name, path, info));
	RT_TRY(context_read_selection(&selected, info));
	RT_TRY(strcmp(selected.name, name) == 0 ? context_select(NONE, info) : RT_OK);
	RT_TRY(tr_login_forget(name, info));
	return unlink(path) == 0 ? RT_OK
				 : rt_errinfo_set(info, RT_E_IO,
					   "cannot remove the context \"%s\": %m", name);
}

enum tr_exit tr_context_change(const struct tr_options *options)
{
	struct rt_errinfo info = {0};
	const char *verb = tr_name_verb(options->command->name, "context");
	const rt_err err = strcmp(verb, "add") == 0      ? context_add(options, &info)
			   : strcmp(verb, "select") == 0 ? context_select(options->words[0], &info)
							 : context_remove(options->words[0], &info);
	return err == RT_OK ? TR_DONE : TR_FAIL(TR_USAGE, "%s", info.text);
}

static const struct tr_column context_columns[] = {{"NAME", 0, 0}, {"CURRENT", 0, 0},
	{"TOKEN", 0, TR_COLUMN_SPARE}, {"URL", 0, TR_COLUMN_KEY}, {"CA", 0, TR_COLUMN_WRAP},
	{NULL, 0, 0}};

/* Adds a context to the table for people, or prints it as a line of JSON. */
static enum tr_exit context_show(
	const struct tr_options *options, const char *name, struct tr_table *table)
{
	struct tr_context context, current;
	struct rt_errinfo info = {0};
	struct pr_buffer line = {0};
	const bool used = tr_context_current(options, &current, &info) == RT_OK &&
			  strcmp(current.name, name) == 0;
	if (context_load(name, &context, &info) != RT_OK) {
		return TR_FAIL(TR_USAGE, "%s", info.text);
	}
	if (tr_is_for_people(options)) {
		tr_table_text(table, name);
		tr_table_text(table, used ? "yes" : "");
		tr_table_text(table, context.token[0] != '\0' ? "saved" : "none");
		tr_table_text(table, context.url);
		tr_table_text(table, context.ca);
		return TR_DONE;
	}
	tr_add_json_string(&line, "{\"name\":", name);
	pr_json_bool(&line, "current", used);
	pr_json_bool(&line, "hasToken", context.token[0] != '\0');
	tr_add_json_string(&line, ",\"url\":", context.url);
	tr_add_json_string(&line, ",\"ca\":", context.ca);
	pr_buffer_str(&line, "}");
	(void)tr_print_line(&line);
	return TR_DONE;
}

enum tr_exit tr_context_list(const struct tr_options *options)
{
	struct tr_table table = {.columns = context_columns, .noun = "contexts"};
	struct dirent **files = NULL;
	struct tr_context selected;
	struct rt_errinfo info = {0};
	char dir[PATH_MAX], path[PATH_MAX];
	enum tr_exit code = TR_DONE;
	tr_config_path("contexts", dir);
	const int count = scandir(dir, &files, NULL, alphasort);
	for (int i = 0; i < count; i++) {
		char *ending = strrchr(files[i]->d_name, '.');
		if (ending != NULL && strcmp(ending, ENDING) == 0) {
			*ending = '\0';
			const char *name = files[i]->d_name;
			if (context_path(name, path, &info) != RT_OK) {
				tr_terminal_error(
					"ignoring %s/%s" ENDING ": %s", dir, name, info.text);
			} else if (access(path, F_OK) != 0) {
				tr_terminal_error("ignoring %s: %m", path);
			} else if (context_show(options, name, &table) != TR_DONE) {
				code = TR_USAGE;
			}
		}
		free(files[i]);
	}
	free(files);
	if (tr_is_for_people(options)) {
		tr_table_print(&table);
	}
	if (context_load_selected(&selected, &info) != RT_OK) {
		return TR_FAIL(TR_USAGE, "%s", info.text);
	}
	return code;
}

enum tr_exit tr_context_status(const struct tr_options *options)
{
	struct tr_table table = {.columns = context_columns, .noun = "contexts"};
	struct tr_context current;
	struct rt_errinfo info = {0};
	const char *name = options->word_count > 0 ? options->words[0] : current.name;
	if (options->word_count == 0 && tr_context_current(options, &current, &info) != RT_OK) {
		return TR_FAIL(TR_USAGE, "%s", info.text);
	}
	if (options->word_count == 0 && name[0] == '\0') {
		return TR_FAIL(TR_DONE, "no context is in use: %s",
			rt_text_getenv("TROUPE_URL")[0] != '\0' ? "TROUPE_URL names the node"
								: "see troupe context select");
	}
	const enum tr_exit code = context_show(options, name, &table);
	if (code == TR_DONE && tr_is_for_people(options)) {
		tr_table_print(&table);
	}
	if (options->word_count == 0 && options->endpoint.context == NULL &&
		current.token[0] != '\0' &&
		(rt_text_getenv("TROUPE_TOKEN")[0] != '\0' ||
			rt_text_getenv("TROUPE_TOKEN_FILE")[0] != '\0')) {
		tr_terminal_error(
			"TROUPE_TOKEN or TROUPE_TOKEN_FILE is set, and overrides the saved token");
	}
	return code;
}

/* upload.c - writes uploaded request bodies to temporary files, and runs the routes that receive
 * them. */
#include "cmd/trouped/http/upload.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>
#include <zlib.h>

#include "cmd/trouped/http/body.h"
#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/multipart.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"

#define UPLOAD "upload-"

struct td_files {
	struct td_multipart *form; /* NULL if the body is a single file */
	struct td_upload_part parts[TD_UPLOAD_PARTS];
	char *paths[TD_UPLOAD_PARTS]; /* the temporary files' names, if O_TMPFILE is unsupported */
	uint32_t count;
	struct td_request *request;
};

static const char *upload_word(struct td_request *request, const char *text)
{
	const char *copy = rt_arena_copy(&request->arena, text, strlen(text));
	return copy == NULL ? "" : copy;
}

int td_files_open(const char *dir, int flags, char **out_path)
{
	int fd = open(dir, flags | O_RDWR | O_CLOEXEC, 0600);
	char path[PATH_MAX];
	*out_path = NULL;
	if (fd < 0 && (errno == EOPNOTSUPP || errno == EISDIR) &&
		snprintf(path, sizeof(path), "%s/" UPLOAD "XXXXXX", dir) < (int)sizeof(path)) {
		fd = mkostemp(path, O_CLOEXEC);
		*out_path = fd < 0 ? NULL : strdup(path);
	}
	return fd;
}

void td_files_sweep(const char *dir)
{
	DIR *open_dir = opendir(dir);
	struct dirent *entry;
	while (open_dir != NULL && (entry = readdir(open_dir)) != NULL) { /* NOLINT: it is ours */
		if (strncmp(entry->d_name, UPLOAD, strlen(UPLOAD)) == 0) {
			(void)unlinkat(dirfd(open_dir), entry->d_name, 0);
		}
	}
	if (open_dir != NULL) {
		closedir(open_dir);
	}
}

/* Opens the file of the next part. Returns false, and sets the response, if that fails. */
static bool upload_begin_part(void *arg, const char *name, const char *filename)
{
	struct td_files *files = arg;
	struct td_request *request = files->request;
	if (files->count == TD_UPLOAD_PARTS) {
		td_request_fail(request, 400, "the form has more than 8 parts");
		return false;
	}
	for (uint32_t i = 0; i < files->count; i++) {
		if (strcmp(files->parts[i].name, name) == 0) {
			ac_exchange_invalid(&request->http, name, "is given twice in the form");
			return false;
		}
	}
	if (files->count > 0 && request->match.route->upload->parts == NULL &&
		filename[0] != '\0') {
		ac_exchange_invalid(
			&request->http, name, "this path takes one file, as the first part");
		return false;
	}
	const char *dir = request->server->options.spool_dir;
	dir = dir == NULL ? "/tmp" : dir;
	int fd = td_files_open(dir, O_TMPFILE, &files->paths[files->count]);
	if (fd < 0) {
		rt_log(RT_LOG_WARN, "http",
			"cannot create a temporary file for an upload in %s: %m", dir);
		td_request_fail(
			request, 503, "the node cannot store the upload now; its disk may be full");
		return false;
	}
	struct td_upload_part *part = &files->parts[files->count++];
	*part = (struct td_upload_part){.name = upload_word(request, name),
		.filename = upload_word(request, filename),
		.fd = fd};
	request->content = crc32_z(request->content, (const Bytef *)part->name, strlen(part->name));
	return true;
}

/* Appends to the file of the last part. Returns false, and sets the response, if that fails. */
static bool upload_write_part(void *arg, const char *data, size_t size)
{
	struct td_files *files = arg;
	struct td_request *request = files->request;
	struct td_upload_part *part = &files->parts[files->count - 1];
	while (size > 0) {
		ssize_t written = write(part->fd, data, size);
		if (written < 0 && errno != EINTR) {
			td_request_fail(request, 503,
				"the node cannot store the upload now; its disk may be full");
			return false;
		}
		size_t done = written < 0 ? 0 : (size_t)written;
		request->content = crc32_z(request->content, (const Bytef *)data, done);
		part->size += done;
		data += done;
		size -= done;
	}
	return true;
}

bool td_files_allowed(struct td_request *request)
{
	const struct td_route *route = request->match.route;
	const char *const *type =
		route != NULL && route->upload != NULL ? route->upload->commands : NULL;
	for (; type != NULL && *type != NULL; type++) {
		if (!td_http_auth_may(request, TROUPE__KIND__KIND_COMMAND, *type, "*", "*")) {
			char permission[PR_TYPE_MAX + 16];
			snprintf(permission, sizeof(permission), "command %s/*", *type);
			td_http_auth_forbid(request, permission);
			return false;
		}
	}
	return true;
}

void td_files_begin(struct td_request *request)
{
	struct td_http_server *server = request->server;
	const char *type = request->head.known[TD_HEADER_CONTENT_TYPE];
	if (server->uploads == TD_UPLOADS_MAX) {
		troupe_http_header(&request->http, "Retry-After", "5");
		td_request_fail(request, 503, "too many uploads are in progress; retry later");
		return;
	}
	if (!td_share_take(request->body.owner, TD_SHARE_UPLOADS, 1, TD_UPLOADS_MAX)) {
		td_limits_reject_share(request, "uploads");
		return;
	}
	struct td_files *files = RT_MUST(calloc(1, sizeof(*files)));
	request->body.files = files;
	server->uploads++;
	files->request = request;
	if (type != NULL && strncasecmp(type, "multipart/", 10) == 0) {
		const struct td_multipart_callbacks callbacks = {
			upload_begin_part, upload_write_part, files};
		files->form = RT_MUST(malloc(sizeof(*files->form)));
		if (!td_multipart_init(files->form, type, &callbacks)) {
			td_request_fail(
				request, 415, "expected multipart/form-data with a boundary");
		}
	} else {
		(void)upload_begin_part(files, "", "");
	}
}

void td_files_feed(struct td_request *request, const char *data, size_t size)
{
	struct td_files *files = request->body.files;
	if (files->form == NULL) {
		(void)upload_write_part(files, data, size);
	} else if (!td_multipart_feed(files->form, data, size)) {
		td_request_fail(request, 400, "the multipart form is malformed");
	}
}

void td_files_end(struct td_request *request)
{
	struct td_files *files = request->body.files;
	if (files->form != NULL && !td_multipart_complete(files->form)) {
		td_request_fail(request, 400, "the multipart form is truncated");
	}
	for (uint32_t i = 0; i < files->count; i++) {
		(void)lseek(files->parts[i].fd, 0, SEEK_SET);
	}
}

void td_files_free(struct td_request *request)
{
	struct td_files *files = request->body.files;
	if (files == NULL) {
		return;
	}
	free(files->form);
	for (uint32_t i = 0; i < files->count; i++) {
		if (files->parts[i].fd >= 0) {
			close(files->parts[i].fd);
		}
		if (files->paths[i] != NULL) {
			(void)unlink(files->paths[i]);
			free(files->paths[i]);
		}
	}
	free(files);
	request->body.files = NULL;
	request->server->uploads--;
	td_share_release(request->body.owner, TD_SHARE_UPLOADS, 1);
}

int td_upload_keep(struct td_upload_part *part)
{
	int fd = part->fd;
	part->fd = -1;
	return fd;
}

/* ---- serving ---- */

/* A deferred response is stored in the HTTP request's struct ac_call, whose field out.seq is reused
 * for the HTTP status. */
struct td_upload_later {
	struct ac_call call;
};

struct td_upload_later *td_upload_later(struct td_upload *upload)
{
	return (struct td_upload_later *)(void *)td_http_deferred_call(upload->http->arg);
}

void td_upload_respond(struct td_upload_later *later, int status, const char *json, size_t size)
{
	struct ac_call *call = &later->call;
	call->out.seq = (uint64_t)status;
	ac_call_payload(call, rt_bytes_of(json, size));
	call->done(call);
}

void td_files_serve(struct td_request *request)
{
	const struct td_upload_route *route = request->match.route->upload;
	struct td_files *files = request->body.files;
	if (request->in.step > 0) {
		const struct pr_answer *out = &request->call.out;
		if (out->seq == 401 || out->seq == 403) {
			td_http_auth_challenge(request, (int)out->seq);
		}
		troupe_http_respond_text(&request->http, (int)out->seq, NULL,
			(const char *)out->payload.data, out->payload.size);
		ac_call_clear(&request->call);
		return;
	}
	char token[PR_TOKEN_CHARS + 1] = "";
	if (request->identity.caller.principal != NULL) {
		(void)!pr_token_read(request->identity.token, token);
	}
	struct td_upload upload = {.request = &request->in,
		.token = token,
		.http = &request->http,
		.parts = files == NULL ? NULL : files->parts,
		.part_count = files == NULL ? 0 : files->count};
	route->take(route->arg, &upload);
	explicit_bzero(token, sizeof(token));
	if (request->state != TD_CALLING && request->http.want != AC_EXCHANGE_RESPONSE) {
		td_request_fail(request, 500, "the route's handler set no response");
	}
}

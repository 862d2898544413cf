/*
 * upload.h - HTTP routes of the daemon that receive files, or that respond asynchronously.
 *
 * The request body is written to temporary files as it arrives, so its size costs no memory. Each
 * part of a multipart/form-data body gets one file; any other body gets a single file. The files
 * are anonymous: a file that the handler does not keep is deleted with the request.
 *
 * Threads: the route's `take` runs on the HTTP server's own thread and must not block. It passes
 *          slow work to another thread, which responds with td_upload_respond.
 * Limits:  a body over bytes_max gets 413, more than TD_UPLOAD_PARTS files get 400, and more than
 *          TD_UPLOADS_MAX concurrent uploads get 503.
 */
#ifndef CMD_TROUPED_HTTP_UPLOAD_H
#define CMD_TROUPED_HTTP_UPLOAD_H

#include <troupe/route.h>

#define TD_UPLOAD_PARTS 8u
#define TD_UPLOADS_MAX  8u

struct td_upload_part {
	/* The name of the form field; "" if the body is not a multipart form. */
	const char *name;
	/* The file name that the client sent; "" if it sent none. */
	const char *filename;
	/* The temporary file, open for reading and writing at offset 0. -1 after td_upload_keep. */
	int fd;
	uint64_t size;
};

/* A completely received upload, as passed to the route's `take`. It is valid only during that
 * call. */
struct td_upload {
	const struct troupe_http_request *request; /* The request's path values, UUID and time. */
	/* The exchange to respond through, with troupe_http_respond and related functions. */
	struct troupe_http *http;
	struct td_upload_part *parts;
	uint32_t part_count;
	/* The caller's token in normalized form, or "" if there is none. troupe_http_caller returns
	 * the token's name. */
	const char *token;
};

struct td_upload_route {
	/* Method, path and documentation. Its `body` and `handle` are NULL. */
	struct troupe_route route;
	/* The largest request body; 0 if the route accepts no body. */
	uint64_t bytes_max;
	/* The field names of the files that the multipart form must have, as a NULL-terminated
	 * list, for the OpenAPI document. NULL if the route takes a single file. */
	const char *const *parts;
	/* A NULL-terminated list of aggregate types. The caller needs the permission to send
	 * commands to every entity of each type, which is checked before any of the body is
	 * stored. */
	const char *const *commands;
	/* Handles the upload. It either responds through upload->http, or calls td_upload_later to
	 * respond asynchronously. */
	void (*take)(void *arg, struct td_upload *upload);
	void *arg;
};

/* Takes ownership of the part's file, and returns its descriptor, which the caller must close.
 * Returns -1 if the file was taken before. */
int td_upload_keep(struct td_upload_part *part);

/* A deferred response. After td_upload_later, exactly one call of td_upload_respond must follow,
 * from any thread. The HTTP server does not finish closing before that call. */
struct td_upload_later;
struct td_upload_later *td_upload_later(struct td_upload *upload);
void td_upload_respond(struct td_upload_later *later, int status, const char *json, size_t size);

#endif

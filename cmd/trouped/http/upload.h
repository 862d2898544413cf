/*
 * upload.h - routes of the daemon itself that take files, or whose answer takes a while.
 *
 * The body is written to files as it comes, one for each part of a multipart/form-data body, else
 * one for all of it, so that it costs no memory however large it is. The files have no names: what
 * nobody keeps is gone with the request.
 *
 * Threads: take runs on the gateway's thread and must not block: work goes to a thread of the
 *          taker's, which responds by td_upload_respond.
 * Limits:  bytes_max for the body, TD_UPLOAD_PARTS files, TD_UPLOADS_MAX requests with files at
 *          once; what is over them is answered 413, 400 and 503.
 */
#ifndef CMD_TROUPED_HTTP_UPLOAD_H
#define CMD_TROUPED_HTTP_UPLOAD_H

#include <troupe/route.h>

#define TD_UPLOAD_PARTS 8u
#define TD_UPLOADS_MAX  8u

struct td_upload_part {
	const char *name;     /* of the form's field; "": the body is no form */
	const char *filename; /* as the client calls it; "": it did not say */
	int fd;               /* readable and writable, at its beginning; -1: taken */
	uint64_t size;
};

/* Borrowed for the call of take. */
struct td_upload {
	const struct troupe_http_request *request; /* path, uuid and time of it */
	struct troupe_http *http;                  /* troupe_http_respond and its kin */
	struct td_upload_part *parts;
	uint32_t part_count;
	const char *token; /* the caller's, clean; "": none. troupe_http_caller has its name */
};

struct td_upload_route {
	struct troupe_route route; /* its body and handle are NULL */
	uint64_t bytes_max;        /* of the body; 0: it takes none */
	/* Names of the files of a form, ends with NULL; NULL: one file, not in a form. For the
	 * OpenAPI document. */
	const char *const *parts;
	/* Aggregates that the caller must be allowed to command, every entity of them; ends with
	 * NULL. Looked at before a byte is kept. */
	const char *const *commands;
	/* Responds through upload->http, or calls td_upload_later. */
	void (*take)(void *arg, struct td_upload *upload);
	void *arg;
};

/* The file is the caller's from here on, to be closed; -1: it was taken. */
int td_upload_keep(struct td_upload_part *part);

/* The response comes later, from any thread, by exactly one call of respond. The gateway does not
 * close before. */
struct td_upload_later;
struct td_upload_later *td_upload_later(struct td_upload *upload);
void td_upload_respond(struct td_upload_later *later, int status, const char *json, size_t size);

#endif

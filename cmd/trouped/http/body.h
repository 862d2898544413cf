/*
 * body.h - what to do with the body of a request: keep it, unpack it, or write it to files.
 *
 * Threads: the gateway's.
 * Limits:  TD_BODY_MAX after unpacking, so that few bytes cannot become many; the route's own for
 *          files.
 */
#ifndef CMD_TROUPED_HTTP_BODY_H
#define CMD_TROUPED_HTTP_BODY_H

#include "cmd/trouped/http/request.h"

/* The most that the route takes, as it is sent. */
uint64_t td_body_limit(const struct td_request *request);
/* 413 with both sizes; sent 0: more than the limit, how much is not known. */
void td_body_too_large(struct td_request *request, uint64_t sent, uint64_t limit);
/* The header is there and the route is found. What cannot be taken is answered in the end. */
void td_body_begin(struct td_request *request);
/* False: the response is made and must be sent now, since the rest of the body may have no end. */
RT_NODISCARD bool td_body_feed(struct td_request *request, const char *data, size_t size);
void td_body_end(struct td_request *request);
void td_body_free(struct td_request *request);

/* json_body.c: the body as the message that the route wants. False: answered with what is wrong. */
RT_NODISCARD bool td_json_body_read(struct td_request *request);
/* Of a Content-Type; NULL: it was not given. */
bool td_content_type_is_json(const char *type);

/* upload.c: the body as files, and the route that takes them. */
/* A new file in a folder; -1 and errno. flags: O_TMPFILE, for one without a name. Some file systems
 * do not have those (overlayfs, NFS; 0 does as if this was one): then *out_path is its name, to be
 * removed at the end. A route that keeps the file has given it another name by then. */
int td_files_open(const char *dir, int flags, char **out_path);
/* Removes those that a crash has left. */
void td_files_sweep(const char *dir);
/* False: the caller lacks a right that the route needs, and the response says so. */
RT_NODISCARD bool td_files_allowed(struct td_request *request);
void td_files_begin(struct td_request *request);
void td_files_feed(struct td_request *request, const char *data, size_t size);
void td_files_end(struct td_request *request);
void td_files_free(struct td_request *request);
void td_files_serve(struct td_request *request);

#endif

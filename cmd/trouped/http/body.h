/*
 * body.h - receives the body of a request: buffers it, decompresses it, or writes it to files.
 *
 * Threads: the thread of the request's connection.
 * Limits:  TD_BODY_MAX bytes after decompression, against compression bombs. An upload route sets
 *          its own limit.
 */
#ifndef CMD_TROUPED_HTTP_BODY_H
#define CMD_TROUPED_HTTP_BODY_H

#include "cmd/trouped/http/request.h"

/* Returns the largest body that the request's route accepts, in bytes as sent. */
uint64_t td_body_limit(const struct td_request *request);
/* Responds with 413 and both sizes, unless there is a response already. `sent` is 0 if the body's
 * size is not known. */
void td_body_too_large(struct td_request *request, uint64_t sent, uint64_t limit);
/* Prepares to receive the body, once the header is parsed and the route is found. If the body is
 * unacceptable, the error response is sent after the body has been read. */
void td_body_begin(struct td_request *request);
/* Counts `size` bytes against the memory for bodies until the request ends. Returns false, and
 * responds with 503 or 429, if the node or the token has too little left. */
[[nodiscard]] bool td_body_reserve(struct td_request *request, size_t size);
/* Consumes a piece of the body. Returns false if an error response must be sent now, because the
 * rest of the body may be endless. */
[[nodiscard]] bool td_body_feed(struct td_request *request, const char *data, size_t size);
void td_body_end(struct td_request *request);
void td_body_free(struct td_request *request);

/* Parses the JSON body into the protobuf message that the route declares. Returns false if it is
 * invalid; the response then names the errors. */
[[nodiscard]] bool td_json_body_read(struct td_request *request);
/* Returns true if `type`, the value of Content-Type, denotes JSON or is NULL. */
bool td_content_type_is_json(const char *type);

/* ---- upload.c: bodies that are written to files ---- */
/* Creates a temporary file in `dir`. Returns its descriptor, or -1 with errno set. `flags` is
 * O_TMPFILE for an anonymous file. If the file system lacks O_TMPFILE (overlayfs, NFS; flags of 0
 * simulate that), the file gets a name, and *out_path is set to the path to remove at the end. A
 * route that keeps the file has given it another name by then. */
int td_files_open(const char *dir, int flags, char **out_path);
/* Removes the named upload files that a crash has left in `dir`. */
void td_files_sweep(const char *dir);
/* Returns false, and responds with 403, if the caller lacks a permission that the upload route
 * requires. */
[[nodiscard]] bool td_files_allowed(struct td_request *request);
void td_files_begin(struct td_request *request);
void td_files_feed(struct td_request *request, const char *data, size_t size);
void td_files_end(struct td_request *request);
void td_files_free(struct td_request *request);
void td_files_serve(struct td_request *request);

#endif

/*
 * pages.h - serves the static files of the web UI, which are compiled into the program from web/.
 *
 * web/x.html is served at /x.html and at /x, and web/index.html at /. To add a file, put it into
 * web/, or into cmd/examples/web/ if it belongs to an example. Responses have an ETag, so that a
 * browser with a current copy gets 304.
 */
#ifndef CMD_TROUPED_HTTP_PAGES_H
#define CMD_TROUPED_HTTP_PAGES_H

#include "cmd/trouped/http/request.h"

/* Returns true, and sets the response, if there is a static file for `path`. */
bool td_pages_show(struct td_request *request, const char *path);
/* Returns true if the example applications are loaded; false with --examples no. */
bool td_pages_have_examples(const struct td_http_server *server);

#endif

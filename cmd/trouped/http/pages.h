/*
 * pages.h - files that are served as they are: those in pages/, compiled into the program.
 *
 * pages/x.html is at /x.html and at /x, web/index.html at /. To add one, put it there. They have
 * an ETag, and nothing else is asked for by a browser that has them.
 */
#ifndef CMD_TROUPED_HTTP_PAGES_H
#define CMD_TROUPED_HTTP_PAGES_H

#include "cmd/trouped/http/request.h"

/* True: there is one at the path, and it is the response. */
bool td_pages_show(struct td_request *request, const char *path);
/* False with --examples no. */
bool td_pages_have_examples(const struct td_http_server *server);

#endif

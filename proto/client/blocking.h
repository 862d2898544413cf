/* blocking.h - the responses that the blocking calls return. */
#ifndef PROTO_CLIENT_BLOCKING_H
#define PROTO_CLIENT_BLOCKING_H

#include <troupe/client.h>

/* Copies a response with all that it points to. troupe_answer_free frees the copy. */
void pr_blocking_keep(struct troupe_answer *out, const struct troupe_answer *answer);

#endif

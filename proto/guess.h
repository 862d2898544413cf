/*
 * guess.h - guesses what a client has sent in place of protobuf, so that an error can say so.
 *
 * Use a guess only to word an error, never to decide whether input is accepted.
 *
 * Threads: any thread may call this function.
 */
#ifndef PROTO_GUESS_H
#define PROTO_GUESS_H

#include "runtime/base/bytes.h"

enum pr_format {
	PR_FORMAT_BINARY, /* has a control character other than whitespace, or is not UTF-8 */
	PR_FORMAT_JSON,   /* text that begins like an object or an array */
	PR_FORMAT_TEXT    /* any other text, including the empty one */
};

enum pr_format pr_format_guess(struct rt_bytes bytes);

#endif

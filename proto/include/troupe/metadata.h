/*
 * metadata.h - the caller's own metadata on a command, such as the acting user, the tenant or a
 * correlation id. The command's events keep it, and timers, effects and process managers pass it
 * on. Metadata is the caller's claim: the node does not verify it. See docs/metadata.md.
 *
 * Commands and events carry metadata as the text of a JSON object. Functions that set metadata take
 * a list of keys and values, which they encode themselves.
 *
 * Threads: any thread may call troupe_metadata, which is a pure function.
 * Limits:  at most 16 keys that match [A-Za-z0-9_.-]{1,64}, and at most 2,048 bytes as JSON. Values
 *          are UTF-8.
 *
 * This header includes no other Troupe header, and is installed as <troupe/metadata.h>.
 */
#ifndef TROUPE_METADATA_H
#define TROUPE_METADATA_H

#include <stddef.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The size of a buffer that holds any value, with its NUL. */
#define TROUPE_METADATA_SIZE 2048u

/* Builds a NULL-terminated list of alternating keys and values, which lives until the end of the
 * enclosing block: TROUPE_METADATA("user", name, "tenant", "acme"). C++ needs a named array
 * instead. */
#define TROUPE_METADATA(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Copies the value of `key` into `value`, and returns `value`. Returns NULL if there is no such
 * key. `metadata` is the member of that name of a command or an event, and may be NULL.
 *
 *     char user[TROUPE_METADATA_SIZE];
 *     if (troupe_metadata(command->metadata, "user", user) == NULL) {
 *             return troupe_refuse(out, "the command names no user");
 *     }
 */
const char *troupe_metadata(
	const char *metadata, const char *key, char value[TROUPE_METADATA_SIZE]);

#ifdef __cplusplus
}
#endif

#endif

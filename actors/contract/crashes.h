/*
 * crashes.h - notes of the crashes of a cluster's nodes, and what they bar.
 *
 * A note has keys that stand for what was being done (crash_blame.h). A key is barred once two notes of a
 * build that is loaded here have it. Notes never change and the newest are kept, so nodes that pass
 * them on in any order come to the same list.
 *
 * Threads: any. A process has one list.
 * Limits:  AC_CRASHES_MAX notes. Bytes of a file or a peer are checked; a damaged note is left out.
 */
#ifndef ACTORS_CONTRACT_CRASHES_H
#define ACTORS_CONTRACT_CRASHES_H

#include <stdatomic.h>

#include "proto/json.h"
#include "runtime/base/crash.h"

#define AC_CRASHES_MAX 100u
#define AC_CRASH_BYTES 512u /* of a note in a file or a frame: docs/storage.md */

struct ac_crash {
	uint64_t time_ms;
	uint64_t instance; /* random, of the process that ended */
	uint64_t build;    /* of the code that ended it: build_id.h */
	uint64_t keys[2];  /* the second is wider, or 0; it counts where the first ones differ */
	uint64_t command;  /* hash of the command id */
	char text[RT_CRASH_TEXT];
};

/* Async-signal-safe. */
void ac_crash_encode(const struct ac_crash *crash, uint8_t out[AC_CRASH_BYTES]);
/* Takes encoded notes, one behind the other. True: the list has changed. */
bool ac_crashes_merge(struct rt_bytes notes);
/* Returns the size. */
size_t ac_crashes_encode(uint8_t out[AC_CRASHES_MAX * AC_CRASH_BYTES]);

extern _Atomic bool
	ac_crashes_any_quarantined; /* false: no key is barred, so none need be worked out */
/* True: the key is barred; `why` says what happened and what to do. command: only if one of its notes
 * has this one; 0: whichever they have. */
bool ac_crashes_is_quarantined(uint64_t key, uint64_t command, struct rt_errinfo *why);
/* Adds a JSON string for each thing that is barred to a list with commas. */
void ac_crashes_add_alerts(struct pr_buffer *list);

#endif

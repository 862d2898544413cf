/*
 * crashes.h - the list of crash notes of a cluster's nodes, and the quarantine that follows from
 * them.
 *
 * A note has keys that identify what the node was working on (crash_blame.h). A key is quarantined
 * once it appears in two notes of a build that is loaded in this process. Notes never change and
 * the newest are kept, so nodes that exchange them in any order end up with the same list.
 *
 * A stored note has a MurmurHash64A of the rest, and then the members of struct ac_crash in order.
 * Numbers are u64, little endian, and the text is the last log line, padded with zeroes.
 *
 * Threads: any thread. Each process has one list.
 * Limits:  AC_CRASHES_MAX notes. Bytes from a file or a peer are validated, and a damaged note is
 *          ignored.
 */
#ifndef ACTORS_MODULE_CRASHES_H
#define ACTORS_MODULE_CRASHES_H

#include <stdatomic.h>

#include "proto/json.h"
#include "runtime/base/crash.h"

#define AC_CRASHES_MAX 100u
/* size of an encoded struct ac_crash in a file or frame */
#define AC_CRASH_BYTES 512u

struct ac_crash {
	uint64_t time_ms;
	uint64_t instance; /* random id of the process that crashed */
	uint64_t build;    /* id of the build (program or module) whose code crashed */
	/* keys[0] is a hash of what the crashing code was working on. keys[1] is 0 or a broader
	 * hash, such as of the request without its entity id. Two crashes with the same keys[1]
	 * count towards quarantining that key only if their keys[0] differ. */
	uint64_t keys[2];
	uint64_t command; /* hash of the command id */
	char text[RT_CRASH_TEXT];
};

/* Encodes the description of a crash (a "note") for a file or a peer. Async-signal-safe. */
void ac_crash_encode(const struct ac_crash *crash, uint8_t out[AC_CRASH_BYTES]);
/* Merges concatenated results of ac_crash_encode into this process's list of crashes. Returns true
 * if the list changed. */
bool ac_crashes_merge(struct rt_bytes notes);
/* Encodes all notes of the list into `out`, and returns the number of bytes written. */
size_t ac_crashes_encode(uint8_t out[AC_CRASHES_MAX * AC_CRASH_BYTES]);

/* False while crashes have quarantined nothing, so that callers can skip computing the keys for
 * ac_crashes_is_quarantined. */
extern _Atomic bool ac_crashes_any_quarantined;
/* Returns true if the key, which identifies what a node was working on when it crashed, is
 * quarantined; `why` then says what happened and what to do. If `command`, the hash of a command
 * id, is not 0, one of the key's crash notes must also have that hash. */
bool ac_crashes_is_quarantined(uint64_t key, uint64_t command, struct rt_errinfo *why);
/* Appends an alert for each quarantined item, as JSON strings, to a comma-separated list. */
void ac_crashes_add_alerts(struct pr_buffer *list);

#endif

/*
 * attempt.h - one try of an effect: its request, the redirects that follow, and the verdict.
 *
 * Threads: the loop's.
 * Limits:  5 redirects, all within the effect's timeout. Of an answer 16 KiB are kept and 1 MiB is
 *          read, both counted after decompression. Connections take at most half of the descriptors
 *          that are not the store's.
 *
 * libcurl looks up each name in a thread that cannot be cancelled. A try that times out meanwhile
 * is reported at once, but stays in `lookups` until the thread ends, so that threads are counted.
 */
#ifndef CMD_TROUPED_EFFECTS_ATTEMPT_H
#define CMD_TROUPED_EFFECTS_ATTEMPT_H

#include <sys/queue.h>

#include "cmd/trouped/effects/allowlist.h"
#include "cmd/trouped/effects/breaker.h"
#include "cmd/trouped/effects/curl_transfers.h"
#include "cmd/trouped/effects/secrets.h"
#include "proto/timers.pb-c.h"

#define TD_ATTEMPT_ERROR_BYTES 401u

/* What all tries share. */
struct td_attempts {
	struct td_transfers transfers;
	struct td_allowlist allow;
	struct td_secrets_file secrets;
	const char *authorities;  /* a file; NULL: libcurl knows of none */
	uint32_t connections_max; /* for the caller to keep: tries in flight */
	LIST_HEAD(, td_attempt) lookups;
	uint32_t lookup_count, lookups_max;
};

/* Texts are UTF-8, and without secrets. */
struct td_attempt_result {
	Troupe__Timers__Verdict verdict;
	enum td_outcome outcome;
	bool deferred; /* it could not begin for lack of a descriptor or a thread: no verdict */
	bool not_sent;
	uint32_t status;
	uint64_t retry_after_ms;
	char *body; /* owned; NULL: none */
	char error[TD_ATTEMPT_ERROR_BYTES];
};

struct td_attempt;

/* Sets up `transfers` and the limits. */
void td_attempts_open(struct td_attempts *tries, uv_loop_t *loop);
/* No try is in flight. The loop has to run once more. */
void td_attempts_close(struct td_attempts *tries);

/* False: it may not be sent, and *out says why. */
bool td_attempt_is_allowed(const struct td_allowlist *allow, const Troupe__Timers__Task *task,
	struct td_attempt_result *out);
/* For a task that may. It and *out are borrowed until done, which runs once and later; the try
 * is gone then. preferred: it may use the last quarter of the lookup threads. */
struct td_attempt *td_attempt_start(struct td_attempts *tries, const Troupe__Timers__Task *task,
	bool preferred, struct td_attempt_result *out, void (*done)(void *arg), void *arg);
/* In place of done. */
void td_attempt_cancel(struct td_attempt *attempt);

void td_attempt_result_set(struct td_attempt_result *result, Troupe__Timers__Verdict verdict,
	const char *format, ...) RT_PRINTF(3, 4);

#endif

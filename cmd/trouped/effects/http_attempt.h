/*
 * http_attempt.h - one attempt to deliver an effect: its HTTP request, any redirects, and the
 * verdict.
 *
 * libcurl resolves each name in a thread that cannot be cancelled. An attempt that times out during
 * the lookup is reported at once, but stays in `lookups` until that thread ends, so that the
 * threads remain counted.
 *
 * Threads:  the effects thread.
 * Limits:   5 redirects, all within the effect's timeout. Of a response, 16 KiB are kept and 1 MiB
 *           is read, both counted after decompression. Connections use at most half of the file
 *           descriptors that are not reserved for the store.
 */
#ifndef CMD_TROUPED_EFFECTS_HTTP_ATTEMPT_H
#define CMD_TROUPED_EFFECTS_HTTP_ATTEMPT_H

#include <sys/queue.h>

#include "cmd/trouped/effects/allowlist.h"
#include "cmd/trouped/effects/curl_transfers.h"
#include "cmd/trouped/effects/secrets.h"
#include "cmd/trouped/effects/url_circuit_breakers.h"
#include "proto/timers.pb-c.h"

#define TD_ATTEMPT_ERROR_BYTES 401u

/* The state and the limits that all attempts share. */
struct td_attempts {
	struct td_transfers transfers;
	struct td_allowlist allow;
	struct td_secrets_file secrets;
	const char *authorities;  /* path of the CA file; NULL if libcurl has no default */
	uint32_t connections_max; /* maximum attempts in flight; the caller must enforce it */
	LIST_HEAD(, td_attempt) lookups;
	uint32_t lookup_count, lookups_max;
};

/* The result of one attempt. Its strings are valid UTF-8, with secrets masked. */
struct td_attempt_result {
	Troupe__Timers__Verdict verdict;
	enum td_outcome outcome;
	/* The attempt could not start for lack of a file descriptor or a thread, so `verdict` does
	 * not apply. */
	bool deferred;
	bool not_sent;
	uint32_t status;
	uint64_t retry_after_ms;
	char *body; /* the response body; owned; NULL if there is none */
	char error[TD_ATTEMPT_ERROR_BYTES];
};

struct td_attempt;

/* Opens `transfers`, and derives the limits from the available file descriptors. */
void td_attempts_open(struct td_attempts *tries, uv_loop_t *loop);
/* Closes the shared state; no attempt may be in flight. The loop must run once more to close the
 * handles. */
void td_attempts_close(struct td_attempts *tries);

/* Returns true if the task's URL and headers are valid and its host is allowed. Otherwise writes
 * the reason to *out. */
bool td_attempt_is_allowed(const struct td_allowlist *allow, const Troupe__Timers__Task *task,
	struct td_attempt_result *out);
/* Starts an attempt for a task that td_attempt_is_allowed has accepted. `task` and `out` are
 * borrowed until `done` runs, which happens once and later; the attempt is invalid from then on. A
 * `preferred` attempt may also use the last quarter of the DNS lookup threads. */
struct td_attempt *td_attempt_start(struct td_attempts *tries, const Troupe__Timers__Task *task,
	bool preferred, struct td_attempt_result *out, void (*done)(void *arg), void *arg);
/* Aborts an attempt. Its `done` callback does not run. */
void td_attempt_cancel(struct td_attempt *attempt);

void td_attempt_result_set(struct td_attempt_result *result, Troupe__Timers__Verdict verdict,
	const char *format, ...) RT_PRINTF(3, 4);

#endif

/*
 * try.h - one try of an effect: its request, the redirects that follow, and the verdict.
 *
 * Threads: the loop's.
 * Limits:  5 redirects, all within the effect's timeout. Of an answer 16 KiB are kept and 1 MiB is
 *          read.
 */
#ifndef CMD_TROUPED_EFFECTS_TRY_H
#define CMD_TROUPED_EFFECTS_TRY_H

#include "cmd/trouped/effects/allow.h"
#include "cmd/trouped/effects/breaker.h"
#include "cmd/trouped/effects/secrets.h"
#include "cmd/trouped/effects/transfers.h"
#include "proto/timers.pb-c.h"

#define TD_TRIED_ERROR 401u

/* What all tries share. */
struct td_tries {
	struct td_transfers transfers;
	struct td_allow allow;
	struct td_secrets_file secrets;
	const char *authorities; /* a file; NULL: libcurl knows of none */
};

/* Texts are UTF-8, and without secrets. */
struct td_tried {
	Troupe__Timers__Verdict verdict;
	enum td_sign sign;
	uint32_t status;
	uint64_t retry_after_ms;
	char *body; /* owned; NULL: none */
	char error[TD_TRIED_ERROR];
};

struct td_try;

/* False: it may not be sent, and *out says why. */
bool td_try_may(
	const struct td_allow *allow, const Troupe__Timers__Task *task, struct td_tried *out);
/* For a task that may. It and *out are borrowed until done, which runs once and later; the try
 * is gone then. */
struct td_try *td_try_start(struct td_tries *tries, const Troupe__Timers__Task *task,
	struct td_tried *out, void (*done)(void *arg), void *arg);
/* In place of done. */
void td_try_cancel(struct td_try *attempt);

void td_tried_say(struct td_tried *tried, Troupe__Timers__Verdict verdict, const char *format, ...)
	RT_PRINTF(3, 4);

#endif

/*
 * read_share.h - divides the readers' time between reads that commands wait for, and low-priority
 * reads. Private to this module.
 *
 * A low-priority read, such as a page of an old feed, takes far longer than loading an
 * entity, so the division is by time and not by the number of reads. While both kinds wait,
 * low-priority reads get a quarter of the time. Otherwise either kind may use all threads.
 *
 * Threads: the caller serializes all calls.
 */
#ifndef PERSISTENCE_READ_READ_SHARE_H
#define PERSISTENCE_READ_READ_SHARE_H

#include <stdint.h>

#define PS_READ_SHARE          4
/* A waiting low-priority read may start once low-priority reads have earned this much credit
 * (credit_ns), which accrues while other reads run ahead of them. */
#define PS_READ_SHARE_SLICE_NS INT64_C(1000000)
/* credit_ns stays between this value and its negative */
#define PS_READ_SHARE_MAX_NS   INT64_C(50000000)

struct ps_read_share { /* zero it to initialize */
	/* reading time that low-priority reads have earned while other reads ran ahead of them */
	int64_t credit_ns;
};

/* Returns true if a low-priority read should start although other reads wait. The credit is then
 * reset, so that the other threads do not all start low-priority reads too. */
static inline bool ps_read_share_take(struct ps_read_share *share)
{
	const bool due = share->credit_ns >= PS_READ_SHARE_SLICE_NS;
	share->credit_ns = due ? 0 : share->credit_ns;
	return due;
}

/* Updates the credit of low-priority reads after a read that took took_ns. Call it only if reads of
 * the other priority were waiting when that read started. */
static inline void ps_read_share_note(
	struct ps_read_share *share, bool low_priority, int64_t took_ns)
{
	const int64_t credit_ns =
		share->credit_ns +
		(low_priority ? PS_READ_SHARE_SLICE_NS - took_ns : took_ns / (PS_READ_SHARE - 1));
	share->credit_ns = credit_ns > PS_READ_SHARE_MAX_NS    ? PS_READ_SHARE_MAX_NS
			   : credit_ns < -PS_READ_SHARE_MAX_NS ? -PS_READ_SHARE_MAX_NS
							       : credit_ns;
}

#endif

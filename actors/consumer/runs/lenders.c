/*
 * lenders.c - enforces the cluster-wide concurrency and rate limits of steps. A thread needs one
 * permit for each attempt of a limited step, and borrows it from here (permits.c).
 *
 * Each limit's name and key hash to one shard, whose leader is the lender and keeps its counts only
 * in memory. A borrowing thread that is silent for a whole lease loses its permits. A new leader
 * lends nothing for one lease, by which time all borrowers have reported what they hold. Borrowers
 * are served round-robin, so steps on different threads start in no particular order.
 */
#include "actors/consumer/runs/runs_core.h"
#include "actors/entity/reply.h"

#define POLL_MS     1000u
/* Timers fire late, so permits that became due up to this long ago are still granted. */
#define BURST_US    10000u
#define LENDERS_MAX 65536u

struct borrower {
	TAILQ_ENTRY(borrower) in_lender;
	uint64_t engine, number, heard_ms;
	uint32_t held, wanted;
	struct ac_call *call;
};

struct ac_lender {
	struct ac_link link;
	LIST_ENTRY(ac_lender) in_shard;
	struct ac_run_shard *shard;
	Troupe__Runs__Limit *limit;
	/* the threads that borrow permits for steps under this limit; the one that has waited
	 * longest is first */
	TAILQ_HEAD(, borrower) borrowers;
	uint64_t next_us; /* when the rate allows the next permit */
	struct rt_timer timer;
};

static void borrower_answer(
	const struct ac_lender *lender, struct borrower *borrower, uint32_t permits)
{
	Troupe__Runs__Lent lent = TROUPE__RUNS__LENT__INIT;
	struct ac_call *call = borrower->call;
	if (call != NULL) {
		lent.permits = permits;
		borrower->held += permits;
		borrower->call = NULL;
		ac_reply_message(call, &lent.base);
		ac_answer(lender->shard->runs->host, call);
	}
}

static void lender_free(struct ac_lender *lender)
{
	struct ac_runs *runs = lender->shard->runs;
	struct borrower *borrower, *next;
	TAILQ_FOREACH_SAFE (borrower, &lender->borrowers, in_lender, next) {
		if (borrower->call != NULL) {
			ac_call_fail(borrower->call, TROUPE__CODE__CODE_UNAVAILABLE,
				"the leader has changed");
			ac_answer(runs->host, borrower->call);
		}
		free(borrower);
	}
	rt_timer_stop(runs->options.thread, &lender->timer);
	ac_table_remove(&runs->lenders, &lender->link);
	LIST_REMOVE(lender, in_shard);
	troupe__runs__limit__free_unpacked(lender->limit, NULL);
	free(lender);
}

void ac_lenders_leave(struct ac_run_shard *shard)
{
	struct ac_lender *lender, *next;
	LIST_FOREACH_SAFE (lender, &shard->lenders, in_shard, next) {
		lender_free(lender);
	}
}

/* Returns how many of `most` permits the rate limit allows now, and charges them to it. */
static uint32_t lender_pace(struct ac_lender *lender, uint64_t now_ms, uint32_t most)
{
	const uint64_t now_us = now_ms * 1000, interval_us = lender->limit->interval_us;
	if (interval_us == 0 || most == 0) {
		return most;
	}
	if (lender->next_us + BURST_US < now_us) {
		lender->next_us = now_us;
	}
	const uint64_t allowed =
		lender->next_us <= now_us ? (now_us - lender->next_us) / interval_us + 1 : 0;
	most = allowed < most ? (uint32_t)allowed : most;
	lender->next_us += most * interval_us;
	return most;
}

static void lender_lend(struct ac_lender *lender, uint64_t now_ms)
{
	const uint32_t concurrent =
		lender->limit->concurrent != 0 ? lender->limit->concurrent : UINT32_MAX;
	struct borrower *borrower, *next;
	uint64_t held = 0;
	uint32_t waiting = 0;
	/* NOLINTBEGIN(clang-analyzer-unix.Malloc): freed borrowers have left the list */
	TAILQ_FOREACH (borrower, &lender->borrowers, in_lender) {
		held += lender->limit->concurrent != 0 ? borrower->held : 0;
		waiting += borrower->call != NULL;
	}
	/* NOLINTEND(clang-analyzer-unix.Malloc) */
	TAILQ_FOREACH_SAFE (borrower, &lender->borrowers, in_lender, next) {
		if (borrower->call == NULL || held >= concurrent || waiting == 0) {
			continue;
		}
		const uint64_t share = (concurrent - held + waiting - 1) / waiting;
		const uint32_t permits = lender_pace(lender, now_ms,
			share < borrower->wanted ? (uint32_t)share : borrower->wanted);
		waiting--;
		if (permits > 0) {
			held += lender->limit->concurrent != 0 ? permits : 0;
			TAILQ_REMOVE(&lender->borrowers, borrower, in_lender);
			TAILQ_INSERT_TAIL(&lender->borrowers, borrower, in_lender);
			borrower_answer(lender, borrower, permits);
		}
	}
}

static void lender_run(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_lender *lender = RT_CONTAINER(timer, struct ac_lender, timer);
	const struct ac_run_shard *shard = lender->shard;
	const uint64_t now_ms = rt_thread_now_ms(thread);
	/* Lend no permits until an earlier leader's have expired. The first term has no such
	 * leader. */
	const uint64_t open_ms = shard->shard->term > 1 ? shard->led_ms + AC_PERMIT_LEASE_MS : 0;
	const uint64_t paced_ms = (lender->next_us + 999) / 1000;
	uint64_t next_ms = now_ms + POLL_MS;
	struct borrower *borrower, *next;
	TAILQ_FOREACH_SAFE (borrower, &lender->borrowers, in_lender, next) {
		if (borrower->wanted == 0 || now_ms >= borrower->heard_ms + POLL_MS) {
			borrower_answer(lender, borrower, 0);
		}
		if (borrower->call == NULL && now_ms >= borrower->heard_ms + AC_PERMIT_LEASE_MS) {
			TAILQ_REMOVE(&lender->borrowers, borrower, in_lender);
			free(borrower);
		}
	}
	if (now_ms >= open_ms) {
		lender_lend(lender, now_ms);
	}
	if (TAILQ_EMPTY(&lender->borrowers) && now_ms >= paced_ms) {
		lender_free(lender);
		return;
	}
	const uint64_t times[] = {open_ms, (lender->next_us + 999) / 1000};
	for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++) {
		next_ms = times[i] > now_ms && times[i] < next_ms ? times[i] : next_ms;
	}
	rt_timer_start(thread, timer, next_ms - now_ms);
}

static struct ac_lender *lender_get(struct ac_run_shard *shard, const Troupe__Runs__Limit *limit)
{
	struct ac_table *table = &shard->runs->lenders;
	const uint64_t hash = ac_limit_hash(limit);
	struct ac_lender *lender;
	for (struct ac_link *link = NULL; (link = ac_table_find(table, hash, link)) != NULL;) {
		lender = RT_CONTAINER(link, struct ac_lender, link);
		if (lender->shard == shard && ac_limit_is_same(lender->limit, limit)) {
			return lender;
		}
	}
	if (table->count >= LENDERS_MAX) {
		return NULL;
	}
	lender = RT_MUST(calloc(1, sizeof(*lender)));
	lender->shard = shard;
	lender->limit = pr_copy(&limit->base, NULL);
	TAILQ_INIT(&lender->borrowers);
	rt_timer_init(&lender->timer, lender_run);
	LIST_INSERT_HEAD(&shard->lenders, lender, in_shard);
	ac_table_add(table, &lender->link, hash);
	return lender;
}

static void lender_take(
	struct ac_lender *lender, const Troupe__Runs__Borrow *borrow, struct ac_call *call)
{
	struct ac_runs *runs = lender->shard->runs;
	struct borrower *borrower = TAILQ_FIRST(&lender->borrowers);
	while (borrower != NULL && borrower->engine != borrow->engine) {
		borrower = TAILQ_NEXT(borrower, in_lender);
	}
	if (borrower == NULL) {
		borrower = RT_MUST(calloc(1, sizeof(*borrower)));
		borrower->engine = borrow->engine;
		TAILQ_INSERT_TAIL(&lender->borrowers, borrower, in_lender);
	}
	if (borrow->number < borrower->number) {
		ac_answer(runs->host, call);
		return;
	}
	borrower_answer(lender, borrower, 0);
	borrower->number = borrow->number;
	borrower->heard_ms = ac_runs_now_ms(runs);
	borrower->held = borrow->held;
	borrower->wanted = borrow->wanted;
	borrower->call = call;
	lender->limit->concurrent = borrow->limit->concurrent;
	lender->limit->interval_us = borrow->limit->interval_us < AC_RUN_NEVER_MS
					     ? borrow->limit->interval_us
					     : AC_RUN_NEVER_MS;
	rt_timer_start(runs->options.thread, &lender->timer, 0);
}

void ac_lender_borrow(struct ac_run_shard *shard, struct ac_call *call)
{
	Troupe__Runs__Borrow *borrow = ac_payload_unpack(call, &troupe__runs__borrow__descriptor);
	struct ac_lender *lender = NULL;
	if (borrow != NULL && (borrow->limit == NULL || ac_limit_defect(borrow->limit) != NULL)) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field limit: is missing or malformed");
	} else if (borrow != NULL && (lender = lender_get(shard, borrow->limit)) == NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_BUSY, "the node lends for %u keys already",
			LENDERS_MAX);
	}
	if (lender != NULL) {
		lender_take(lender, borrow, call);
	} else {
		ac_answer(shard->runs->host, call);
	}
	troupe__runs__borrow__free_unpacked(borrow, NULL);
}

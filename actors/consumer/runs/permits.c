/*
 * permits.c - gets permits for this thread's steps that have a concurrency or rate limit. Each
 * attempt of such a step needs one permit from the shard leader that enforces the limit
 * (lenders.c).
 *
 * Each Borrow call states the totals that the thread holds and wants, so a lost call does no harm.
 * A newer call replaces the call in flight, whose response is then ignored.
 */
#include "actors/consumer/runs/runs_core.h"
#include "proto/validate.h"

#define RENEW_MS   1000u
/* a Borrow call in flight for longer than this is a long poll, which a newer call may replace */
#define REPLACE_MS 10u
#define RETRY_MS   100u

struct ac_permits {
	struct ac_link link;
	LIST_ENTRY(ac_permits) in_runs;
	struct ac_runs *runs;
	Troupe__Runs__Limit *limit;
	TAILQ_HEAD(, ac_op) waiting;
	uint32_t wanted, held;
	/* Permits (slots of a concurrency limit) of step attempts that may still be running,
	 * although this thread has dropped their runs. They count as held until `lingering_ms`, by
	 * when the runs' new leader has reported them as its own. */
	uint32_t lingering;
	uint64_t lingering_ms;

	struct ac_request *request;
	/* `held` and `wanted` as last reported to the shard leader that enforces the limit */
	uint32_t told_held, told_wanted;
	uint64_t sent_ms, retry_ms;
	struct rt_timer timer;
};

const char *ac_limit_defect(const Troupe__Runs__Limit *limit)
{
	return !ac_run_process_is_good(rt_bytes_str(limit->name)) || strlen(limit->key) > PR_ID_MAX
		       ? "a limit needs a name like that of a process manager, and a key of at "
			 "most 128 bytes"
		       : NULL;
}

uint64_t ac_limit_hash(const Troupe__Runs__Limit *limit)
{
	return rt_hash_mix(rt_hash(limit->name, strlen(limit->name)) * 31 +
			   rt_hash(limit->key, strlen(limit->key)));
}

bool ac_limit_is_same(const Troupe__Runs__Limit *a, const Troupe__Runs__Limit *b)
{
	return strcmp(a->name, b->name) == 0 && strcmp(a->key, b->key) == 0;
}

static void permits_free(struct ac_permits *permits)
{
	ac_request_cancel(&permits->request);
	rt_timer_stop(permits->runs->options.thread, &permits->timer);
	ac_table_remove(&permits->runs->permits, &permits->link);
	LIST_REMOVE(permits, in_runs);
	troupe__runs__limit__free_unpacked(permits->limit, NULL);
	free(permits);
}

static void permits_wake(struct ac_permits *permits)
{
	rt_timer_start(permits->runs->options.thread, &permits->timer, 0);
}

static void permits_answered(void *owner, const struct ac_call *call)
{
	struct ac_permits *permits = owner;
	Troupe__Runs__Lent *lent = call->out.code == TROUPE__CODE__CODE_OK
					   ? pr_validate_unpack(&troupe__runs__lent__descriptor,
						     NULL, call->out.payload)
					   : NULL;
	struct ac_op *op;
	permits_wake(permits);
	if (lent == NULL) {
		permits->retry_ms = ac_runs_now_ms(permits->runs) + RETRY_MS;
		permits->told_held = UINT32_MAX;
		return;
	}
	permits->told_held += lent->permits;
	permits->told_wanted = 0;
	for (uint32_t i = 0; i < lent->permits && (op = TAILQ_FIRST(&permits->waiting)) != NULL;
		i++) {
		TAILQ_REMOVE(&permits->waiting, op, in_permits);
		permits->wanted--;
		permits->held++;
		op->has_permit = true;
		ac_run_wake(op->run);
	}
	troupe__runs__lent__free_unpacked(lent, NULL);
}

static void permits_send(struct ac_permits *permits)
{
	struct ac_runs *runs = permits->runs;
	Troupe__Runs__Borrow borrow = TROUPE__RUNS__BORROW__INIT;
	borrow.limit = permits->limit;
	borrow.engine = runs->id;
	borrow.number = ++runs->borrows;
	borrow.held = permits->told_held = permits->held + permits->lingering;
	borrow.wanted = permits->told_wanted = permits->wanted;
	permits->sent_ms = ac_runs_now_ms(runs);
	ac_request_cancel(&permits->request);
	ac_runs_request(runs, &permits->request,
		(uint32_t)(permits->link.hash % runs->options.shard_count), &borrow.base,
		permits_answered, permits);
}

static void permits_run(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_permits *permits = RT_CONTAINER(timer, struct ac_permits, timer);
	const uint64_t now_ms = rt_thread_now_ms(thread);
	permits->lingering = now_ms < permits->lingering_ms ? permits->lingering : 0;
	const uint32_t held = permits->held + permits->lingering;
	const bool counts = permits->limit->concurrent != 0;
	const bool has_news = (counts && held != permits->told_held) ||
			      (permits->request == NULL ? permits->wanted > 0
							: permits->wanted < permits->told_wanted);
	if (held + permits->wanted == 0 && permits->request == NULL &&
		(!has_news || permits->told_held == UINT32_MAX)) {
		permits_free(permits);
		return;
	}
	uint64_t at_ms = !has_news
				 ? permits->sent_ms + (permits->request != NULL ? 2 : 1) * RENEW_MS
			 : permits->request != NULL ? permits->sent_ms + REPLACE_MS
						    : now_ms;
	at_ms = at_ms > permits->retry_ms ? at_ms : permits->retry_ms;
	if (at_ms <= now_ms) {
		permits_send(permits);
		at_ms = now_ms + RENEW_MS;
	}
	rt_timer_start(thread, timer, at_ms - now_ms);
}

/* Finds or creates the permit state for the step's limit. Returns NULL if it has no limit. */
static struct ac_permits *permits_of(const struct ac_op *op)
{
	const Troupe__Runs__Limit *limit = op->options != NULL ? op->options->limit : NULL;
	struct ac_runs *runs = ac_run_engine(op->run);
	struct ac_permits *permits;
	if (limit == NULL || (limit->concurrent == 0 && limit->interval_us == 0)) {
		return NULL;
	}
	const uint64_t hash = ac_limit_hash(limit);
	for (struct ac_link *link = NULL;
		(link = ac_table_find(&runs->permits, hash, link)) != NULL;) {
		permits = RT_CONTAINER(link, struct ac_permits, link);
		if (ac_limit_is_same(permits->limit, limit)) {
			permits->limit->concurrent = limit->concurrent;
			permits->limit->interval_us = limit->interval_us;
			return permits;
		}
	}
	permits = RT_MUST(calloc(1, sizeof(*permits)));
	permits->runs = runs;
	permits->limit = pr_copy(&limit->base, NULL);
	TAILQ_INIT(&permits->waiting);
	rt_timer_init(&permits->timer, permits_run);
	LIST_INSERT_HEAD(&runs->all_permits, permits, in_runs);
	ac_table_add(&runs->permits, &permits->link, hash);
	return permits;
}

bool ac_permit_take(struct ac_op *op)
{
	if (op->permits != NULL) {
		return op->has_permit;
	}
	op->permits = permits_of(op);
	if (op->permits != NULL) {
		TAILQ_INSERT_TAIL(&op->permits->waiting, op, in_permits);
		op->permits->wanted++;
		permits_wake(op->permits);
	}
	return op->permits == NULL;
}

void ac_permit_assume(struct ac_op *op)
{
	op->permits = permits_of(op);
	if (op->permits != NULL) {
		op->has_permit = true;
		op->permits->held++;
		permits_wake(op->permits);
	}
}

void ac_permit_return(struct ac_op *op, bool lingers)
{
	struct ac_permits *permits = op->permits;
	if (permits == NULL) {
		return;
	}
	if (!op->has_permit) {
		TAILQ_REMOVE(&permits->waiting, op, in_permits);
		permits->wanted--;
	} else if (lingers) {
		permits->lingering++;
		permits->lingering_ms = ac_runs_now_ms(permits->runs) + AC_PERMIT_LEASE_MS;
	}
	permits->held -= op->has_permit;
	op->permits = NULL;
	op->has_permit = false;
	permits_wake(permits);
}

void ac_permits_stop(struct ac_runs *runs)
{
	struct ac_permits *permits, *next;
	LIST_FOREACH_SAFE (permits, &runs->all_permits, in_runs, next) {
		permits_free(permits);
	}
}

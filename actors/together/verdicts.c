/*
 * verdicts.c - remembers the verdict (commit or abort) of each part of a transaction but the first.
 * The shard of the previous part, the "source", holds a lock and resends the part until it learns
 * the verdict. So the verdict is kept until the source has released that lock.
 *
 * The shard thread periodically asks each source for its locks, and forgets the verdicts that no
 * lock waits for. A duplicate of a part whose verdict was forgotten may still be in flight. So an
 * arriving part is "in doubt" unless its lock at the source is newer than the locks of all
 * forgotten verdicts. A part in doubt is decided only if a fresh list from the source still
 * contains its lock.
 */
#include <stdio.h>

#include "actors/together/together_core.h"
#include "proto/shard_offsets.h"
#include "runtime/base/array.h"

#define BUCKETS_LEAST 64u
/* How often to clear the rows of verdicts that no lock waits for. A row that is cleared before it
 * is indexed never has to be written to the index. */
#define FORGET_MS     100u
#define SOURCES_MAX   32u   /* most other shards that one record may depend on */
#define FORGET_MAX    1024u /* most stored verdicts that one log record deletes */

/* ---- the hash table of verdicts ---- */

/* Transaction ids are already keyed hashes, so they are not hashed again. */
static struct ac_verdict_bucket *verdicts_bucket(
	const struct ac_together *together, const uint8_t *id, uint32_t position)
{
	return &together->buckets[(rt_get_le(id, 4) + position) & together->mask];
}

static void verdicts_link(struct ac_together *together, struct ac_verdict *verdict)
{
	LIST_INSERT_HEAD(
		verdicts_bucket(together, verdict->together.id, verdict->together.position),
		verdict, bucket);
}

static void verdicts_grow(struct ac_together *together)
{
	struct ac_verdict_bucket *old = together->buckets;
	const uint32_t old_size = old != NULL ? together->mask + 1 : 0;
	together->mask = (old != NULL ? 2 * old_size : BUCKETS_LEAST) - 1;
	together->buckets = RT_MUST(calloc((size_t)together->mask + 1, sizeof(*old)));
	for (uint32_t i = 0; i < old_size; i++) {
		for (struct ac_verdict *verdict; (verdict = LIST_FIRST(&old[i])) != NULL;) {
			LIST_REMOVE(verdict, bucket);
			verdicts_link(together, verdict);
		}
	}
	free(old);
}

struct ac_verdict *ac_verdict_find(
	const struct ac_together *together, const uint8_t key[AC_TXN_KEY])
{
	const uint32_t position = key[PR_TOGETHER_ID];
	struct ac_verdict *verdict = together->buckets == NULL
					     ? NULL
					     : LIST_FIRST(verdicts_bucket(together, key, position));
	while (verdict != NULL && (verdict->together.position != position ||
					  memcmp(verdict->together.id, key, PR_TOGETHER_ID) != 0)) {
		verdict = LIST_NEXT(verdict, bucket);
	}
	return verdict;
}

struct ac_verdict *ac_verdict_new(
	struct ac_together *together, struct ac_shard *shard, const struct ps_together *of)
{
	struct ac_verdict *verdict = RT_MUST(malloc(sizeof(*verdict)));
	*verdict = (struct ac_verdict){.shard = shard, .together = *of};
	if (together->buckets == NULL || together->verdict_count > together->mask) {
		verdicts_grow(together);
	}
	verdicts_link(together, verdict);
	together->verdict_count++;
	return verdict;
}

static struct ac_source *verdicts_source(
	const struct ac_together *together, const struct ac_verdict *verdict)
{
	return &together->sources[verdict->together.cause_shard];
}

static void verdicts_list(struct ac_together *together, struct ac_verdict *verdict)
{
	struct ac_source *source = verdicts_source(together, verdict);
	verdict->round = source->round;
	verdict->is_listed = true;
	TAILQ_INSERT_TAIL(&source->verdicts, verdict, place);
	ac_together_wake(together);
}

static void verdicts_unlist(struct ac_together *together, struct ac_verdict *verdict)
{
	if (verdict->is_listed) {
		TAILQ_REMOVE(&verdicts_source(together, verdict)->verdicts, verdict, place);
		verdict->is_listed = false;
	}
}

void ac_verdict_free(struct ac_together *together, struct ac_verdict *verdict)
{
	verdicts_unlist(together, verdict);
	LIST_REMOVE(verdict, bucket);
	together->verdict_count--;
	free(verdict);
}

void ac_verdict_keep(struct ac_together *together, struct ac_verdict *verdict, uint64_t offset)
{
	verdict->txn = NULL;
	verdict->offset = offset;
	verdicts_list(together, verdict);
}

/* ---- the locks of a source ---- */

/* Responds with the shard's commit offset, and one key for each lock in the shard. The key
 * identifies the next part of the lock's transaction, whose verdict the lock waits for. */
void ac_verdicts_list_locks(
	struct ac_together *together, struct ac_shard *shard, struct ac_call *call)
{
	uint8_t *keys = RT_MUST(malloc((size_t)shard->lock_count * AC_TXN_KEY + 1)), *at = keys;
	const struct ac_txn *txn;
	TAILQ_FOREACH (txn, &together->shards[shard->index].all, place) {
		if (txn->lock.shard != NULL) {
			ac_txn_key(&txn->part.together, at);
			at[PR_TOGETHER_ID]++;
			at += AC_TXN_KEY;
		}
	}
	call->out.code = TROUPE__CODE__CODE_OK;
	call->out.offset = shard->committed;
	ac_call_payload_take(call, keys, (size_t)(at - keys));
	ac_shard_answer(shard, call);
}

/* Flags the stored verdicts that no lock can ask for any more. The shard of the previous part
 * (`source`) has just listed its locks. A verdict is flagged if it was stored before that list was
 * requested, and no listed lock waits for it. */
static void verdicts_mark_released(struct ac_source *source, uint64_t offset)
{
	struct ac_verdict *verdict;
	source->offset = offset;
	if (source->floor == UINT64_MAX && source->round != source->blind_round) {
		source->floor = offset;
	}
	TAILQ_FOREACH (verdict, &source->verdicts, place) {
		if (verdict->txn == NULL && verdict->round != source->round &&
			!verdict->is_locked) {
			verdict->is_released = source->home->has_released = true;
		}
		verdict->is_locked = verdict->is_locked && verdict->txn != NULL;
	}
}

/* Clears the stored rows of as many verdicts from the start of `all` as belong to one shard and fit
 * into one record, and returns their number. Each verdict was kept for a lock in the previous
 * part's shard. The record's depends_on names the offsets at which those shards reported the locks
 * as gone, so that no restore includes the record without the releases of these locks. */
static size_t verdicts_forget(struct ac_together *together, struct ac_verdict **all, size_t count)
{
	struct ac_shard *shard = all[0]->shard;
	struct pr_buffer *rows = &together->scratch;
	struct pr_shard_offsets causes = {0};
	char cause[PR_SHARD_OFFSETS_BYTES];
	size_t done = 0;
	rows->size = 0;
	for (; done < count && done < FORGET_MAX && causes.count < SOURCES_MAX &&
		all[done]->shard == shard;
		done++) {
		struct ac_source *source = verdicts_source(together, all[done]);
		const uint64_t lock = all[done]->together.cause_offset;
		if (causes.count == 0 || causes.at[causes.count - 1].shard != source->shard) {
			causes.at[causes.count++] =
				(struct pr_shard_offset){source->shard, source->offset};
		}
		source->floor = lock > source->floor ? lock : source->floor;
		ac_row_put(&all[done]->together, (struct ps_timer){0}, rows);
		ac_verdict_free(together, all[done]);
	}
	const struct ps_record record = {.term = shard->term,
		.kind = PS_KIND_COMMAND,
		.time_ms = ac_host_wall_ms(shard->host),
		.pid = rt_bytes_str(PS_TOGETHER_PID),
		.first_seq = 1,
		.depends_on = rt_bytes_of(cause, pr_shard_offsets_print(&causes, cause)),
		.timers = rt_bytes_of(rows->data, rows->size)};
	const uint64_t written = ac_shard_append(shard, &record, NULL);
	RT_ASSERT(written != 0);
	return done;
}

static int verdicts_compare(const void *left, const void *right)
{
	const struct ac_verdict *a = *(struct ac_verdict *const *)left,
				*b = *(struct ac_verdict *const *)right;
	if (a->shard != b->shard) {
		return a->shard->index < b->shard->index ? -1 : 1;
	}
	if (a->together.cause_shard != b->together.cause_shard) {
		return a->together.cause_shard < b->together.cause_shard ? -1 : 1;
	}
	return (a->offset > b->offset) - (a->offset < b->offset);
}

static void verdicts_forget_released(struct ac_together *together)
{
	struct ac_verdict **all = NULL, *verdict;
	size_t count = 0, cap = 0;
	together->has_released = false;
	for (uint32_t i = 0; i < together->options.shard_count; i++) {
		TAILQ_FOREACH (verdict, &together->sources[i].verdicts, place) {
			if (verdict->is_released && together->options.is_open(verdict->shard)) {
				RT_ARRAY_GROW(all, cap, count + 1);
				all[count++] = verdict;
			}
		}
	}
	if (count > 0) {
		qsort(all, count, sizeof(struct ac_verdict *), verdicts_compare);
	}
	for (size_t from = 0; from < count;) {
		from += verdicts_forget(together, all + from, count - from);
	}
	free(all);
}

/* Handles the parts in doubt, which may be late duplicates. Decides each one for which `source`,
 * the shard of the previous part, has confirmed that part's lock, and fails the others. The loop is
 * safe: deciding a part may append verdicts to the list, but removes no other verdict. */
static void verdicts_end_doubts(struct ac_source *source, const struct pr_answer *list)
{
	for (struct ac_verdict *verdict = TAILQ_FIRST(&source->verdicts), *next;
		verdict != NULL && verdict->round != source->round; verdict = next) {
		struct ac_txn *txn = verdict->txn;
		next = TAILQ_NEXT(verdict, place);
		if (txn != NULL && verdict->is_locked) {
			verdict->is_locked = false;
			verdicts_unlist(source->home, verdict);
			/* The part may have run before, because `troupe cluster recover` can bring
			 * back a released lock. So look for its stored result first. */
			txn->part.lookup = AC_PART_BY_TRANSACTION;
			ac_part_decide(txn);
		} else if (txn != NULL) {
			ac_response_fail(txn, TROUPE__CODE__CODE_BUSY,
				"shard %u has not confirmed its lock%s%.*s", source->shard,
				list->error.size > 0 ? ": " : "", RT_BYTES_ARG(list->error));
			ac_txn_free(txn);
		}
	}
}

static void verdicts_ask(struct ac_source *source);

static void verdicts_answered(void *owner, const struct ac_call *call)
{
	struct ac_source *source = owner;
	const struct rt_bytes keys = call->out.payload;
	if (call->out.code == TROUPE__CODE__CODE_OK) {
		for (size_t at = 0; at + AC_TXN_KEY <= keys.size; at += AC_TXN_KEY) {
			struct ac_verdict *verdict = ac_verdict_find(source->home, keys.data + at);
			if (verdict != NULL && verdict->is_listed &&
				verdict->round != source->round) {
				verdict->is_locked = true;
			}
		}
		verdicts_mark_released(source, call->out.offset);
	}
	verdicts_end_doubts(source, &call->out);
	if (source->is_due) {
		verdicts_ask(source);
	}
}

static void verdicts_ask(struct ac_source *source)
{
	char id[12];
	if (source->request != NULL) {
		return;
	}
	snprintf(id, sizeof(id), "%u", source->shard);
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_QUERY,
		.type = rt_bytes_str(AC_LOCKS_TYPE),
		.id = rt_bytes_str(id),
		.name = rt_bytes_str("List")};
	source->round++;
	source->is_due = false;
	ac_request_send(&source->home->port, &source->request, &in, verdicts_answered, source);
}

void ac_verdicts_admit(struct ac_txn *txn)
{
	struct ac_source *source = verdicts_source(txn->home, txn->verdict);
	/* A step within one shard is sent before its lock is committed, so its offset proves
	 * nothing once it has left the thread that holds that lock. */
	const bool is_stray =
		source->shard == txn->shard->index && !ac_request_is_local(txn->caller);
	if (!is_stray && txn->part.together.cause_offset > source->floor) {
		txn->part.lookup = AC_PART_NEVER;
		ac_part_decide(txn);
		return;
	}
	txn->state = AC_TXN_IN_DOUBT;
	verdicts_list(txn->home, txn->verdict);
	source->is_due = true;
	verdicts_ask(source);
}

/* ---- life cycle ---- */

/* A new leader cannot know which verdicts earlier leaders have discarded. So it resets each source
 * shard's `floor`, the offset above which no lock's verdict was discarded. Until that offset is
 * known again, any arriving part may be a late duplicate of a part whose verdict is gone. */
void ac_verdicts_lead(struct ac_together *together)
{
	for (uint32_t i = 0; i < together->options.shard_count; i++) {
		together->sources[i].floor = UINT64_MAX;
		together->sources[i].blind_round = together->sources[i].round;
	}
}

void ac_verdicts_leave(struct ac_together *together, const struct ac_shard *shard)
{
	for (uint32_t i = 0; together->verdict_count > 0 && i < together->options.shard_count;
		i++) {
		struct ac_verdict *verdict, *next;
		TAILQ_FOREACH_SAFE (verdict, &together->sources[i].verdicts, place, next) {
			if (verdict->shard == shard) {
				ac_verdict_free(together, verdict);
			}
		}
	}
}

void ac_verdicts_tick(struct ac_together *together)
{
	const uint64_t now_ms = ac_together_now_ms(together);
	if (together->has_released && !ac_together_host(together)->read_only) {
		verdicts_forget_released(together);
	}
	if (now_ms < together->forget_ms) {
		return;
	}
	together->forget_ms = now_ms + FORGET_MS + together->options.shard_count / 2;
	for (uint32_t i = 0; i < together->options.shard_count; i++) {
		if (!TAILQ_EMPTY(&together->sources[i].verdicts)) {
			verdicts_ask(&together->sources[i]);
		}
	}
}

/* part.c - passes one part (command) of a transaction to its entity, and writes the result: a lock
 * if the part is accepted and more parts follow, and otherwise the verdict. */
#include "actors/catalog/declared.h"
#include "actors/entity/reply.h"
#include "actors/together/together_core.h"
#include "proto/json_value.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

#define SHARD_TXNS_MAX  4096u
#define SHARD_BYTES_MAX (32u << 20)
#define PART_BYTES_MAX  (256u << 10)
#define PART_TOO_LARGE  "the record of a command that is sent together is over 256 KiB"
/* A later part fails if its entity cannot start it within this time, because the entities of the
 * earlier parts are locked meanwhile. */
#define PART_WAIT_MS    2000u

/* ---- records ---- */

void ac_row_put(const struct ps_together *of, struct ps_timer row, struct pr_buffer *out)
{
	uint8_t key[AC_TXN_KEY], small[1024];
	char name[2 * AC_TXN_KEY];
	ac_txn_key(of, key);
	rt_put_hex(name, rt_bytes_of(key, sizeof(key)));
	row.name = rt_bytes_of(name, sizeof(name));
	row.pid = rt_bytes_str(PS_TOGETHER_PID);
	if (row.what.size > 0) {
		row.queue = rt_bytes_str(PS_TOGETHER_QUEUE);
		/* The row is stored as a timer that never fires; a due time of 0 would clear it. */
		row.due_ms = 1;
	}
	const size_t size = ps_timer_size(&row);
	uint8_t *packed = size <= sizeof(small) ? small : RT_MUST(malloc(size));
	ps_timer_put(packed, &row);
	pr_buffer_add(out, (const char *)packed, size);
	RT_ASSERT(!out->failed);
	free(packed == small ? NULL : packed);
}

void ac_part_conclude(struct ac_txn *txn, struct ps_record *record,
	const struct ps_together *together, uint8_t packed[PS_TOGETHER_BYTES])
{
	struct pr_buffer *timers = &txn->home->scratch;
	uint8_t verdict[PS_TOGETHER_BYTES];
	timers->size = 0;
	pr_buffer_add(timers, (const char *)record->timers.data, record->timers.size);
	if (!ac_txn_is_first(txn)) {
		ac_row_put(together,
			(struct ps_timer){.what = ps_together_pack(&txn->part.together, verdict),
				.is_new = txn->lock.shard == NULL},
			timers);
	} else if (txn->lock.shard != NULL) {
		ac_row_put(together, (struct ps_timer){0}, timers);
	}
	record->timers = rt_bytes_of(timers->data, timers->size);
	record->together = ps_together_pack(together, packed);
}

static struct rt_bytes part_pack_next(const struct ac_txn *txn)
{
	struct ac_step next = txn->step;
	next.together = txn->part.together;
	next.together.position++;
	next.together.cause_shard = txn->shard->index;
	next.together.cause_offset = txn->shard->tail + 1;
	return ac_step_pack(&next, 1);
}

/* Appends the record that locks the entity for this part of the transaction. That record has a row
 * which holds `head`, the record that the command would have written outside a transaction. Returns
 * NULL, or an error text. */
static const char *part_prepare(struct ac_txn *txn, struct ac_entity *entity,
	struct ps_record *head, const struct ac_decision *decision)
{
	struct ac_call *call = &txn->call;
	struct pr_buffer *timers = &txn->home->scratch;
	uint8_t together[PS_TOGETHER_BYTES];
	struct ps_record lock = {.term = head->term,
		.kind = PS_KIND_COMMAND,
		.time_ms = head->time_ms,
		.pid = head->pid,
		.first_seq = head->first_seq,
		.depends_on = head->depends_on,
		.catalog_mark = head->catalog_mark,
		.together = ps_together_pack(&txn->part.together, together)};
	head->catalog_mark = 0;
	head->together = lock.together;
	const size_t size = ps_record_size(head, decision->events);
	uint8_t *prepared = RT_MUST(malloc(size));
	ps_record_encode(prepared, head, decision->events);
	const struct ps_timer row = {.to = head->pid,
		.what = rt_bytes_of(prepared, size),
		.payload = part_pack_next(txn),
		.is_new = true};
	timers->size = 0;
	ac_row_put(&txn->part.together, row, timers);
	lock.timers = rt_bytes_of(timers->data, timers->size);
	const uint64_t offset = ac_shard_append(txn->shard, &lock, NULL);
	if (offset == 0) {
		rt_bytes_free(row.what);
		rt_bytes_free(row.payload);
		return "no memory for the record";
	}
	const bool is_locked = ac_chain_lock(txn, row.what, row.payload, entity);
	RT_ASSERT(is_locked);
	txn->state = AC_TXN_PREPARING;
	call->out.seq = entity->seq + decision->event_count;
	call->out.events = decision->event_count;
	ac_reply_put(call, decision->reply_type, decision->reply, NULL);
	if (txn->target_shard == txn->shard->index) {
		/* The next part's record follows in this log, so it cannot commit without the
		 * lock. The request is local, and never reaches a leader that lacks the lock. */
		txn->is_out = false;
		ac_chain_send(txn);
	} else {
		ac_shard_hold(txn->shard, AC_PENDING_RECORD, offset, entity, call);
	}
	return NULL;
}

static const char *part_write(struct ac_entity *entity, struct ac_call *call,
	struct ps_record *head, const struct ac_decision *decision)
{
	struct ac_txn *txn = (struct ac_txn *)call;
	struct ps_together *together = &txn->part.together;
	uint8_t packed[PS_TOGETHER_BYTES];
	if (ps_record_size(head, decision->events) > PART_BYTES_MAX) {
		return PART_TOO_LARGE;
	}
	together->events += decision->event_count;
	if (decision->refusal != NULL) {
		together->code = TROUPE__CODE__CODE_REFUSED;
		together->failed = together->position;
	} else if (!txn->part.is_last) {
		return part_prepare(txn, entity, head, decision);
	}
	const struct ac_key key = ac_key_of(entity->hash, call->in.command_id);
	ac_part_conclude(txn, head, together, packed);
	const char *wrong = ac_decision_append(entity, call, &key, head, decision);
	if (wrong == NULL) {
		txn->state = AC_TXN_ENDING;
		ac_response_send_early(txn);
	}
	return wrong;
}

/* Stores the failure of a transaction's part other than the first, before the failure is reported.
 * Otherwise a duplicate of the same "$Part" call could still be accepted after the earlier parts
 * have been discarded. */
static void part_write_failure(struct ac_txn *txn)
{
	struct ac_host *host = txn->shard->host;
	struct ac_call *call = &txn->call;
	uint8_t packed[PS_TOGETHER_BYTES];
	if (host->read_only && !ac_reserve_take(&host->reserve, AC_RESERVE_ABORTS, 0)) {
		ac_response_fail(txn, TROUPE__CODE__CODE_UNAVAILABLE, "its disk is full");
		ac_txn_free(txn);
		return;
	}
	struct ps_record record = {.term = txn->shard->term,
		.kind = PS_KIND_COMMAND,
		.time_ms = ac_host_wall_ms(host),
		.pid = rt_bytes_str(PS_TOGETHER_PID),
		.first_seq = 1};
	ac_part_conclude(txn, &record, &txn->part.together, packed);
	call->out.offset = ac_shard_append(txn->shard, &record, NULL);
	RT_ASSERT(call->out.offset != 0);
	txn->state = AC_TXN_ENDING;
	txn->is_out = true;
	ac_shard_hold(txn->shard, AC_PENDING_RECORD, call->out.offset, NULL, call);
}

/* ---- handling the entity's result ---- */

/* Handles a transaction's part for which the entity wrote no record, because the part's command
 * failed or is a retry. */
static void part_take_unwritten(struct ac_txn *txn)
{
	struct ps_together *together = &txn->part.together;
	const struct pr_answer *out = &txn->call.out;
	txn->is_retry = out->repeated;
	if (!txn->is_retry && !txn->step.recalls) {
		RT_ASSERT(out->code != TROUPE__CODE__CODE_OK);
		together->code = out->code;
		together->failed = together->position;
	}
	if (txn->is_retry || txn->verdict == NULL) {
		ac_response_send(txn);
	} else {
		part_write_failure(txn);
	}
}

static void part_end(struct ac_txn *txn)
{
	if (txn->verdict != NULL) {
		txn->verdict->together = txn->part.together;
		ac_verdict_keep(txn->home, txn->verdict, txn->call.out.offset);
		txn->verdict = NULL;
	}
	ac_lock_end(&txn->lock, false);
	ac_response_send(txn);
}

void ac_part_done(struct ac_call *call)
{
	struct ac_txn *txn = (struct ac_txn *)call;
	txn->is_out = false;
	if (txn->is_left || txn->part.is_handed_back) {
		RT_ASSERT(txn->is_left || txn->state == AC_TXN_DECIDING);
		if (txn->caller != NULL) {
			/* Nothing was written for this call, so it can be routed again. */
			ac_hand_back(txn->shard->host, txn->caller);
			txn->caller = NULL;
		}
		ac_txn_free(txn);
	} else if (txn->state == AC_TXN_DECIDING) {
		part_take_unwritten(txn);
	} else if (txn->state == AC_TXN_PREPARING) {
		ac_chain_send(txn);
	} else {
		part_end(txn);
	}
}

/* ---- passing a part to its entity ---- */

/* Returns the shard of a later part if another transaction has failed to reach that shard, and
 * otherwise UINT32_MAX. The caller then fails this transaction, instead of locking one more entity
 * that would wait for that shard. */
static uint32_t part_find_unreachable(const struct ac_txn *txn)
{
	for (uint32_t i = 1; i < txn->step.parts.count; i++) {
		const uint32_t shard = ac_chain_shard_of(txn->home, &txn->step.parts.at[i]);
		if (txn->home->sources[shard].unreachable > 0) {
			return shard;
		}
	}
	return UINT32_MAX;
}

/* Admission check: returns false, with txn->call failed, if the part cannot start now. */
static bool part_may_start(struct ac_txn *txn)
{
	const struct ac_shard_txns *txns = &txn->home->shards[txn->shard->index];
	struct ac_call *call = &txn->call;
	const uint32_t unreachable = part_find_unreachable(txn);
	if (ac_registry_known(txn->shard->host->codec.registry, call->in.type) == NULL) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, 100,
			"the leader of shard %u does not know the type %.*s; nothing was written",
			txn->shard->index, RT_BYTES_ARG(call->in.type));
	} else if (unreachable != UINT32_MAX) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, 100,
			"shard %u, which one of the commands needs, cannot be reached; nothing was "
			"written",
			unreachable);
	} else if (!txn->part.is_last &&
		   (txns->count > SHARD_TXNS_MAX || txns->bytes > SHARD_BYTES_MAX)) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, 20,
			"shard %u has too many transactions in flight; retry later",
			txn->shard->index);
	}
	return call->out.code == TROUPE__CODE__CODE_OK;
}

void ac_part_decide(struct ac_txn *txn)
{
	const struct pr_part *part = &txn->step.parts.at[0];
	struct ac_call *call = &txn->call;
	uint8_t pid[PS_PID_MAX];
	call->in = txn->step.caller;
	call->in.type = part->type;
	call->in.id = part->id;
	call->in.name = part->name;
	call->in.payload = part->payload;
	call->in.expected = part->expected;
	call->in.json = part->json;
	const size_t pid_size = ac_call_pid(call, pid).size;
	call->hash = rt_hash(pid, pid_size);
	call->deadline_ms = ac_txn_is_first(txn) ? txn->caller->deadline_ms
						 : ac_together_now_ms(txn->home) + PART_WAIT_MS;
	txn->part.write = part_write;
	txn->part.is_last = txn->step.parts.count == 1;
	txn->state = AC_TXN_DECIDING;
	txn->is_out = true;
	if (part_may_start(txn)) {
		ac_shard_call(txn->shard, call);
	} else {
		ac_part_done(call);
	}
}

/* ---- calls ---- */

/* Returns the content hash that distinguishes a retry from a different call with the same id. The
 * hash never equals AC_CONTENT_GIVEN, which identifies the commands of process managers. */
static uint32_t part_hash_all(struct rt_arena *arena, const struct pr_parts *parts)
{
	uint64_t sum = 0;
	for (const struct pr_part *part = parts->at; part < parts->at + parts->count; part++) {
		const struct rt_bytes names[] = {part->type, part->id, part->name};
		struct rt_bytes payload = part->payload;
		struct rt_errinfo info;
		uint64_t hash;
		if (!part->json || pr_json_take_object(arena, &payload, &hash, &info) != RT_OK) {
			hash = rt_hash(part->payload.data, part->payload.size);
		}
		for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
			sum = rt_hash_mix(sum + rt_hash(names[i].data, names[i].size));
		}
		sum = rt_hash_mix(sum + hash);
	}
	rt_arena_reset(arena);
	return (uint32_t)sum | 3;
}

static void part_make_id(struct ac_together *together, struct ac_shard *shard, uint8_t *id)
{
	uint64_t seed[] = {
		shard->index, shard->term, ac_host_wall_ms(shard->host), together->begun++, 0};
	for (; seed[4] < PR_TOGETHER_ID / 8; seed[4]++) {
		id = rt_put_le(id, rt_hash_keyed(shard->secret, seed, sizeof(seed)), 8);
	}
}

void ac_part_begin_first(struct ac_together *together, struct ac_shard *shard, struct ac_call *call)
{
	const struct pr_call *in = &call->in;
	struct rt_errinfo info;
	struct ac_step step = {.caller = {.command_id = in->command_id,
				       .depends_on = in->depends_on,
				       .by = in->by,
				       .metadata = in->metadata,
				       .after = in->after,
				       .settled = in->settled,
				       .content = in->content,
				       .permissions = in->permissions,
				       .fingerprint = in->fingerprint,
				       .trace = in->trace}};
	const rt_err err = pr_parts_read(in->payload, PR_PARTS_MIN, &step.parts, &info);
	RT_ASSERT(err == RT_OK); /* sh_calls_check has validated the payload */
	if (in->content == 0) {
		step.caller.content = part_hash_all(&shard->host->codec.arena, &step.parts);
	}
	step.together.parts = step.parts.count;
	part_make_id(together, shard, step.together.id);
	struct ac_txn *txn = ac_txn_new(together, shard, ac_step_pack(&step, 0));
	for (uint32_t i = 0; i < step.parts.count; i++) {
		txn->step.parts.at[i].index = step.parts.at[i].index;
	}
	txn->caller = call;
	ac_part_decide(txn);
}

/* Handles a duplicate of a part that is running or has a verdict, so that no part is decided twice.
 * Returns false if the part is new. */
static bool part_take_known(struct ac_together *together, struct ac_shard *shard,
	struct ac_call *call, const struct ps_together *of)
{
	uint8_t key[AC_TXN_KEY];
	ac_txn_key(of, key);
	struct ac_verdict *verdict = ac_verdict_find(together, key);
	if (verdict != NULL && verdict->txn != NULL) {
		ac_response_fail(verdict->txn, TROUPE__CODE__CODE_UNKNOWN, "it was sent again");
		verdict->txn->caller = call;
	} else if (verdict != NULL) {
		ac_response_verdict(
			shard, call, &verdict->together, verdict->offset, &(struct pr_buffer){0});
	}
	return verdict != NULL;
}

void ac_part_begin_later(struct ac_together *together, struct ac_shard *shard, struct ac_call *call)
{
	struct ac_step step;
	if (!ac_step_read(call->in.payload, &step) || step.together.position == 0 ||
		step.together.cause_shard >= together->options.shard_count ||
		!rt_bytes_equal(step.parts.at[0].type, call->in.type) ||
		!rt_bytes_equal(step.parts.at[0].id, call->in.id)) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "the step is malformed");
		ac_answer(shard->host, call);
		return;
	}
	if (!step.recalls && part_take_known(together, shard, call, &step.together)) {
		return;
	}
	struct ac_txn *txn = ac_txn_new(together, shard, rt_bytes_dup(call->in.payload));
	txn->caller = call;
	if (step.recalls) {
		txn->part.lookup = AC_PART_ONLY_LOOKUP;
		ac_part_decide(txn);
	} else {
		txn->verdict = ac_verdict_new(together, shard, &step.together);
		txn->verdict->txn = txn;
		ac_verdicts_admit(txn);
	}
}

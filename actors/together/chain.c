/* chain.c - sends a transaction's remaining parts to the next entity, retries until a verdict
 * (commit or abort) comes back, and then releases this part's lock. A lock never ends in any other
 * way, because the last part may have committed. */
#include "actors/together/together_core.h"
#include "proto/field.h"
#include "runtime/base/backoff.h"
#include "runtime/base/hash.h"
#include "runtime/base/text.h"

#define RETRY_MS     10u /* first retry backoff; doubles with each attempt */
#define RETRY_MAX_MS 500u

uint32_t ac_chain_shard_of(const struct ac_together *together, const struct pr_part *part)
{
	uint8_t pid[PS_PID_MAX], *at = rt_bytes_put(pid, part->type);
	*at++ = '|';
	at = rt_bytes_put(at, part->id);
	return together->options.shard_of(
		rt_hash(pid, (size_t)(at - pid)), together->options.shard_count);
}

bool ac_chain_lock(struct ac_txn *txn, struct rt_bytes prepared, struct rt_bytes next,
	struct ac_entity *entity)
{
	struct ps_record record;
	struct ac_step step;
	txn->prepared = prepared;
	txn->next = next;
	txn->home->shards[txn->shard->index].bytes += prepared.size + next.size;
	if (ps_record_decode(prepared, &record) != RT_OK || !ac_step_read(next, &step) ||
		!ps_together_unpack(record.together, &txn->part.together)) {
		return false;
	}
	txn->is_settled = step.caller.settled;
	txn->target = step.parts.at[0];
	txn->target_shard = ac_chain_shard_of(txn->home, &txn->target);
	txn->locked_ms = ac_together_now_ms(txn->home);
	ac_lock_begin(&txn->lock, txn->shard, record.pid, entity);
	txn->call.hash = txn->lock.hash;
	return true;
}

void ac_chain_set_unreachable(struct ac_txn *txn, bool is_unreachable)
{
	txn->home->sources[txn->target_shard].unreachable +=
		(uint32_t)is_unreachable - txn->is_unreachable;
	txn->is_unreachable = is_unreachable;
}

/* Builds the record that releases the lock of an aborted part. A process manager that retries the
 * transaction must get the same result, so the record of the transaction's first part stores that
 * there was a refusal. The reason is stored only with the part that refused, so that erasing that
 * entity also erases the reason. */
static struct ps_record chain_discard(const struct ac_txn *txn, const struct ps_record *prepared)
{
	struct ps_record record = {.kind = PS_KIND_COMMAND,
		.time_ms = ac_host_wall_ms(txn->shard->host),
		.pid = prepared->pid,
		.first_seq = prepared->first_seq};
	if (ac_txn_is_first(txn) && txn->is_settled &&
		txn->part.together.code == TROUPE__CODE__CODE_REFUSED) {
		record.command_id = prepared->command_id;
		record.depends_on = prepared->depends_on;
		record.content = prepared->content;
		record.by = prepared->by;
		record.permissions = prepared->permissions;
		record.fingerprint = prepared->fingerprint;
		record.refusal = rt_bytes_str(AC_OTHER_REFUSED);
	}
	return record;
}

static void chain_release(struct ac_txn *txn, const struct pr_answer *from)
{
	struct ps_together together = txn->part.together;
	uint8_t packed[PS_TOGETHER_BYTES];
	struct ps_record prepared;
	const rt_err err = ps_record_decode(txn->prepared, &prepared);
	RT_ASSERT(err == RT_OK); /* ac_chain_lock has already decoded this record */
	const bool fails = together.code != TROUPE__CODE__CODE_OK;
	struct ps_record record = fails ? chain_discard(txn, &prepared) : prepared;
	together.cause_shard = from->shard;
	together.cause_offset = from->offset;
	record.term = txn->shard->term;
	ac_part_conclude(txn, &record, &together, packed);
	txn->state = AC_TXN_ENDING;
	txn->is_out = true;
	txn->call.out.offset = txn->shard->tail + 1;
	/* Respond first, because the calls that the release resumes may drop the shard. */
	ac_response_send_early(txn);
	ac_lock_release(&txn->lock, &txn->call, &record, fails && prepared.event_count > 0);
}

/* Copies the verdict and the later parts' responses from `from` into the transaction. Returns false
 * if `from` has no verdict for this transaction. */
static bool chain_take_verdict(struct ac_txn *txn, const struct pr_answer *from)
{
	struct ps_together *together = &txn->part.together, verdict;
	struct rt_bytes rest = from->payload, packed;
	struct pr_answer answer;
	if (from->code != TROUPE__CODE__CODE_OK ||
		pr_item_next(&rest, AC_STEP_VERDICT, &packed) != 1 ||
		!ps_together_unpack(packed, &verdict) ||
		memcmp(verdict.id, together->id, PR_TOGETHER_ID) != 0 ||
		verdict.parts != together->parts) {
		return false;
	}
	together->code = verdict.code;
	together->failed = verdict.failed;
	together->events = verdict.events;
	for (rest = from->payload; pr_answers_next(&rest, &answer) == 1;) {
		ac_response_add(txn, (uint32_t)answer.call_id, &answer);
	}
	return true;
}

static void chain_answered(void *owner, const struct ac_call *call)
{
	struct ac_txn *txn = owner;
	ac_chain_set_unreachable(txn, call->out.code == TROUPE__CODE__CODE_UNAVAILABLE);
	if (chain_take_verdict(txn, &call->out)) {
		chain_release(txn, &call->out);
		return;
	}
	const struct rt_bytes error = rt_text_truncate(call->out.error, sizeof(txn->error) - 1);
	*rt_bytes_put(txn->error, error) = '\0';
	/* Keep only the cause: what follows a ';' is advice for clients, such as to retry. */
	txn->error[strcspn(txn->error, ";")] = '\0';
	txn->retry_ms = ac_together_now_ms(txn->home) +
			rt_backoff_ms(txn->attempts++, RETRY_MS, RETRY_MAX_MS);
}

void ac_chain_request(
	struct ac_txn *txn, const struct pr_part *part, struct rt_bytes step, ac_request_done *done)
{
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND,
		.type = part->type,
		.id = part->id,
		.name = rt_bytes_str(AC_PART_COMMAND),
		.payload = step,
		.trace.maker = PR_TRACE_NODE};
	struct ac_request_port port = txn->home->port;
	port.is_local = txn->state == AC_TXN_LOCKED && txn->target_shard == txn->shard->index;
	ac_request_send(&port, &txn->request, &in, done, txn);
}

void ac_chain_send(struct ac_txn *txn)
{
	txn->state = AC_TXN_LOCKED;
	ac_chain_request(txn, &txn->target, txn->next, chain_answered);
}

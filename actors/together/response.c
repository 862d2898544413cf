/*
 * response.c - responds to the previous part with a verdict, or to the caller with the responses of
 * all parts.
 *
 * Each record holds only its own entity's reply, so that deleting or erasing an entity removes all
 * its replies. The replies travel back to the first part with the verdict. After a retry or a
 * change of leader some replies are missing. The first part then "recalls" them: it asks the other
 * parts' shards to read the replies from their records.
 */
#include <stdarg.h>
#include <stdio.h>

#include "actors/together/together_core.h"
#include "proto/buffer_fields.h"
#include "runtime/base/text.h"

#define REASON_MAX PS_REFUSAL_MAX

static void response_put(struct pr_buffer *out, const struct pr_answer *answer)
{
	uint8_t small[256];
	const size_t size = pr_answer_size(answer);
	uint8_t *packed = size <= sizeof(small) ? small : RT_MUST(malloc(size));
	pr_answer_put(packed, answer);
	pr_buffer_add(out, (const char *)packed, size);
	RT_ASSERT(!out->failed);
	free(packed == small ? NULL : packed);
}

void ac_response_add(struct ac_txn *txn, uint32_t position, const struct pr_answer *answer)
{
	struct pr_answer own = *answer;
	own.call_id = position;
	response_put(&txn->answers, &own);
}

static bool response_find(const struct ac_txn *txn, uint32_t position, struct pr_answer *out)
{
	struct rt_bytes rest = rt_bytes_of(txn->answers.data, txn->answers.size);
	while (pr_answers_next(&rest, out) == 1) {
		if (out->call_id == position) {
			return true;
		}
	}
	return false;
}

static struct ac_call *response_take_caller(struct ac_txn *txn)
{
	struct ac_call *caller = txn->caller;
	txn->caller = NULL;
	return caller;
}

void ac_response_fail(struct ac_txn *txn, uint32_t code, const char *format, ...)
{
	struct ac_call *caller = response_take_caller(txn);
	char text[2 * AC_TXN_ERROR_CHARS];
	va_list args;
	if (caller == NULL) {
		return;
	}
	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	ac_call_fail(caller, code, "%s", text);
	ac_answer(txn->shard->host, caller);
}

void ac_response_verdict(struct ac_shard *shard, struct ac_call *call,
	const struct ps_together *verdict, uint64_t offset, struct pr_buffer *answers)
{
	uint8_t packed[PS_TOGETHER_BYTES];
	pr_buffer_bytes(answers, AC_STEP_VERDICT, ps_together_pack(verdict, packed));
	RT_ASSERT(!answers->failed);
	call->out.code = TROUPE__CODE__CODE_OK;
	call->out.offset = offset;
	ac_call_payload_take(call, (uint8_t *)answers->data, answers->size);
	*answers = (struct pr_buffer){0};
	ac_answer(shard->host, call);
}

/* ---- responding to the transaction's caller ---- */

static void response_send_all(struct ac_txn *txn, const struct pr_answer *answers)
{
	struct ac_call *caller = response_take_caller(txn);
	struct pr_buffer all = {0};
	for (uint32_t index = 0; index < txn->step.parts.count; index++) {
		uint32_t position = 0;
		while (txn->step.parts.at[position].index != index) {
			position++;
		}
		struct pr_answer answer = answers[position];
		answer.call_id = index;
		answer.repeated = txn->is_retry;
		response_put(&all, &answer);
	}
	caller->out.code = TROUPE__CODE__CODE_OK;
	caller->out.offset = answers[0].offset;
	caller->out.seq = answers[0].seq;
	caller->out.events = txn->part.together.events;
	caller->out.repeated = txn->is_retry;
	ac_call_payload_take(caller, (uint8_t *)all.data, all.size);
	txn->home->committed += !txn->is_retry;
	ac_answer(txn->shard->host, caller);
}

static void response_send_failure(struct ac_txn *txn, uint32_t position, struct pr_answer answer)
{
	struct ac_call *caller = response_take_caller(txn);
	struct pr_buffer one = {0};
	char reason[REASON_MAX + 1];
	*rt_bytes_put(reason, rt_text_truncate(answer.error, REASON_MAX)) = '\0';
	answer.call_id = txn->step.parts.at[position].index;
	response_put(&one, &answer);
	ac_call_refuse(caller, answer.code, reason, rt_bytes_of(one.data, one.size));
	pr_buffer_clear(&one);
	caller->out.seq = answer.seq;
	caller->out.retry_after_ms = answer.retry_after_ms;
	caller->out.repeated = txn->is_retry;
	txn->home->failed += !txn->is_retry;
	ac_answer(txn->shard->host, caller);
}

static void response_complete(struct ac_txn *txn);

/* Handles the stored response that was fetched from the shard of another part of the transaction.
 * If the stored reply has been removed, a process manager gets an empty reply instead of an error,
 * because it needs the outcome to continue. */
static void response_recalled(void *owner, const struct ac_call *call)
{
	struct ac_txn *txn = owner;
	const uint32_t code = txn->part.together.code;
	struct rt_bytes rest = call->out.payload;
	struct pr_answer answer;
	if (call->out.code != TROUPE__CODE__CODE_OK || pr_answers_next(&rest, &answer) != 1) {
		answer = call->out;
		answer.code = TROUPE__CODE__CODE_UNKNOWN;
	}
	if (answer.code == TROUPE__CODE__CODE_GONE && txn->is_settled) {
		answer = (struct pr_answer){.code = code,
			.shard = answer.shard,
			.error = rt_bytes_str(
				code != TROUPE__CODE__CODE_OK ? AC_OTHER_REFUSED : "")};
	}
	if (answer.code == code) {
		ac_response_add(txn, txn->recalled, &answer);
	} else if (answer.code == TROUPE__CODE__CODE_GONE) {
		ac_response_fail(txn, answer.code,
			"the commands have taken effect, but a reply has been removed since");
	} else {
		ac_response_fail(txn, TROUPE__CODE__CODE_UNKNOWN,
			"cannot read the stored response of one of the commands; repeat with the "
			"same command id: %.*s",
			RT_BYTES_ARG(rt_text_truncate(answer.error, AC_TXN_ERROR_CHARS)));
	}
	response_complete(txn);
}

static void response_recall(struct ac_txn *txn, uint32_t position)
{
	struct ac_step step = {.caller = txn->step.caller,
		.parts = {{txn->step.parts.at[position]}, 1},
		.together = txn->part.together,
		.recalls = true};
	step.together.position = position;
	const struct rt_bytes packed = ac_step_pack(&step, 0);
	txn->state = AC_TXN_RECALLING;
	txn->recalled = position;
	ac_chain_request(txn, &step.parts.at[0], packed, response_recalled);
	rt_bytes_free(packed);
}

/* Fills `answers` with the parts' responses, indexed by part. The caller needs all of them if the
 * transaction succeeded, and otherwise only the failed part's. Returns the index of the first
 * needed response that is missing, or 0 if none is missing. */
static uint32_t response_collect(const struct ac_txn *txn, struct pr_answer answers[PR_PARTS_MAX])
{
	const struct ps_together *together = &txn->part.together;
	for (uint32_t i = 0; i < together->parts; i++) {
		if ((together->code == TROUPE__CODE__CODE_OK || i == together->failed) &&
			!response_find(txn, i, &answers[i])) {
			RT_ASSERT(i > 0);
			return i;
		}
	}
	return 0;
}

static void response_complete(struct ac_txn *txn)
{
	const struct ps_together *together = &txn->part.together;
	const bool fails = together->code != TROUPE__CODE__CODE_OK;
	struct pr_answer answers[PR_PARTS_MAX] = {0};
	const uint32_t missing = txn->caller != NULL ? response_collect(txn, answers) : 0;
	if (txn->caller == NULL) {
		/* The caller has already timed out, so no response is sent. */
	} else if (missing != 0 &&
		   (!fails || (txn->is_settled && together->code == TROUPE__CODE__CODE_REFUSED))) {
		response_recall(txn, missing);
		return;
	} else if (missing != 0) {
		ac_response_fail(txn, TROUPE__CODE__CODE_UNAVAILABLE,
			"one of the commands has failed while its shard changed its leader; "
			"nothing was written");
	} else if (fails || answers[0].code != TROUPE__CODE__CODE_OK) {
		response_send_failure(txn, together->failed, answers[together->failed]);
	} else {
		response_send_all(txn, answers);
	}
	ac_txn_free(txn);
}

static void response_add_own(struct ac_txn *txn)
{
	const struct ps_together *together = &txn->part.together;
	const bool is_wanted = together->code == TROUPE__CODE__CODE_OK ||
			       together->failed == together->position || txn->step.recalls;
	if (is_wanted && txn->message.size > 0) {
		ac_response_add(txn, together->position, &txn->call.out);
	}
}

static void response_send_verdict(struct ac_txn *txn)
{
	response_add_own(txn);
	ac_response_verdict(txn->shard, response_take_caller(txn), &txn->part.together,
		txn->call.out.offset, &txn->answers);
}

void ac_response_send_early(struct ac_txn *txn)
{
	if (txn->caller != NULL && ac_request_is_local(txn->caller)) {
		response_send_verdict(txn);
	}
}

void ac_response_send(struct ac_txn *txn)
{
	if (ac_txn_is_first(txn)) {
		response_add_own(txn);
		response_complete(txn);
		return;
	}
	if (txn->caller != NULL) {
		response_send_verdict(txn);
	}
	ac_txn_free(txn);
}

/*
 * rpc_transfer.c - encodes and decodes the messages of `bench/rpc --transfers`.
 */
#include <string.h>

#include "bench/rpc.h"
#include "proto/together.h"

#define CENTS_FIELD 0x08u /* field 1, varint: the amount of a command, or the balance of a reply */

static struct rt_bytes transfer_text(const char *text)
{
	return (struct rt_bytes){(const uint8_t *)text, strlen(text)};
}

static uint8_t *transfer_put_part(
	uint8_t *at, const char *id, const char *name, struct rt_bytes payload)
{
	struct pr_call part = {
		.type = transfer_text(RPC_TYPE),
		.id = transfer_text(id),
		.name = transfer_text(name),
		.payload = payload,
	};
	return pr_call_put(at, &part);
}

void rpc_transfer_prepare(struct rpc_caller *caller, const char *payer)
{
	static const uint8_t cent[] = {CENTS_FIELD, 1};
	uint8_t *at = transfer_put_part(
		caller->parts, payer, "WithdrawAtm", (struct rt_bytes){cent, sizeof(cent)});
	at = transfer_put_part(at, caller->id, caller->command, caller->sent);
	caller->command = PR_TOGETHER_COMMAND;
	caller->sent = (struct rt_bytes){caller->parts, (size_t)(at - caller->parts)};
	if (strcmp(payer, caller->id) < 0) {
		caller->id = payer; /* The shard of the smallest part serves the call. */
	}
}

void rpc_transfer_seqs(struct rt_bytes reply, uint64_t seqs[2])
{
	for (uint32_t i = 0; i < 2; i++) {
		struct pr_answer part;
		if (pr_answers_next(&reply, &part) != 1 || part.call_id != i || part.events != 1) {
			rpc_fail("transfer", "the response does not have one event for each part");
		}
		seqs[i] = part.seq;
	}
}

struct rt_bytes rpc_transfer_funds(struct rpc_caller *caller)
{
	caller->parts[0] = CENTS_FIELD;
	uint8_t *end = pr_varint_put(caller->parts + 1, RPC_FUNDS);
	return (struct rt_bytes){caller->parts, (size_t)(end - caller->parts)};
}

uint64_t rpc_transfer_balance(struct rt_bytes reply)
{
	uint64_t balance = 0;
	if (reply.size > 0 &&
		(reply.data[0] != CENTS_FIELD ||
			pr_varint_get(reply.data + 1, reply.data + reply.size, &balance) == NULL)) {
		rpc_fail("balance", "malformed");
	}
	return balance;
}

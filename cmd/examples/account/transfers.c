/*
 * transfers.c - the saga that completes a transfer. For each TransferDebited event it sends
 * CreditTransfer to the receiving account, and compensates with RevertTransfer if that is refused.
 */
#include <troupe/projection.h>
#include <troupe/rules.h>

#include "cmd/examples/account/account.h"
#include "cmd/examples/account/account.pb-c.h"
#include "cmd/examples/account/application.h"

enum {
	CREDIT,
	REVERT
};

static void transfers_react(const struct troupe_view_event *event, struct troupe_orders *orders)
{
	const Account__TransferDebited *debit =
		TROUPE_AS(account__transfer_debited, event->message);
	if (debit == NULL) {
		return;
	}
	Account__CreditTransfer credit = ACCOUNT__CREDIT_TRANSFER__INIT;
	credit.transfer_id = debit->transfer_id;
	credit.from = (char *)(uintptr_t)event->id;
	credit.amount = debit->amount;
	credit.debit_seq = event->seq;
	troupe_order(orders, CREDIT, "account", debit->to, "CreditTransfer", &credit.base);
}

/* Receives the result of each command that this process manager sent. If the credit was refused,
 * for example because the receiving account is not open, returns the money to the sender. */
static void transfers_outcome(const struct troupe_view_event *event,
	const struct troupe_outcome *outcome, struct troupe_orders *orders)
{
	const Account__TransferDebited *debit = (const void *)event->message;
	if (!outcome->refused || outcome->tag != CREDIT) {
		return;
	}
	Account__RevertTransfer revert = ACCOUNT__REVERT_TRANSFER__INIT;
	revert.transfer_id = debit->transfer_id;
	revert.to = debit->to;
	revert.amount = debit->amount;
	revert.debit_seq = event->seq;
	revert.reason = (char *)(uintptr_t)outcome->error;
	troupe_order(orders, REVERT, "account", event->id, "RevertTransfer", &revert.base);
}

static const char *const types[] = {"account", NULL};

const struct troupe_process account_transfers_process = {.name = "transfers",
	.types = types,
	.tag = ACCOUNT_TRANSFER_TAG,
	.react = transfers_react,
	.outcome = transfers_outcome};

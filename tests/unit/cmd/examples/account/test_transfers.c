/* Transfers as one account sees them, and what the process manager orders. */
/* Threads: one. */
#include <stdlib.h>
#include <string.h>

#include "cmd/examples/account/account.h"
#include "cmd/examples/account/account.pb-c.h"
#include "tests/support/given.h"

static struct troupe_test *t;

static void given_account(int64_t balance)
{
	Account__AccountOpened opened = ACCOUNT__ACCOUNT_OPENED__INIT;
	Account__MoneyDeposited deposited = ACCOUNT__MONEY_DEPOSITED__INIT;
	t = troupe_test_aggregate(&account_aggregate, "alice");
	troupe_given(t, &opened.base);
	deposited.amount = deposited.balance = balance;
	troupe_given(t, &deposited.base);
}

static void transfer(const char *to, int64_t amount, const char *id)
{
	Account__Transfer command = ACCOUNT__TRANSFER__INIT;
	command.to = (char *)(uintptr_t)to;
	command.amount = amount;
	command.transfer_id = (char *)(uintptr_t)id;
	troupe_when(t, &command.base);
}

static void credit(const char *from, uint64_t debit_seq, int64_t amount)
{
	Account__CreditTransfer command = ACCOUNT__CREDIT_TRANSFER__INIT;
	command.transfer_id = (char *)(uintptr_t)"t";
	command.from = (char *)(uintptr_t)from;
	command.debit_seq = debit_seq;
	command.amount = amount;
	troupe_when(t, &command.base);
}

static void revert(uint64_t debit_seq, int64_t amount)
{
	Account__RevertTransfer command = ACCOUNT__REVERT_TRANSFER__INIT;
	command.transfer_id = (char *)(uintptr_t)"t";
	command.to = (char *)(uintptr_t)"bob";
	command.debit_seq = debit_seq;
	command.amount = amount;
	troupe_when(t, &command.base);
}

static void then_balance(int64_t balance)
{
	Account__Standing reply = ACCOUNT__STANDING__INIT;
	reply.balance = balance;
	troupe_then_reply(t, &reply.base);
}

static void takes_the_money_at_once(void **unused)
{
	(void)unused;
	Account__TransferDebited debited = ACCOUNT__TRANSFER_DEBITED__INIT;
	given_account(100);
	transfer("bob", 30, "");
	debited.transfer_id = (char *)(uintptr_t)"alice:3";
	debited.to = (char *)(uintptr_t)"bob";
	debited.amount = 30;
	debited.balance = 70;
	troupe_then(t, &debited.base);
	transfer("bob", 70, "mine");
	debited.transfer_id = (char *)(uintptr_t)"mine";
	debited.amount = 70;
	debited.balance = 0;
	troupe_then(t, &debited.base);
	troupe_when_replayed(t);
	troupe_when_restored(t);
	troupe_test_free(t);
}

static void refuses_what_cannot_be_sent(void **unused)
{
	(void)unused;
	char longer[ACCOUNT_TRANSFER_ID_MAX + 2];
	memset(longer, 'x', sizeof(longer) - 1);
	longer[sizeof(longer) - 1] = '\0';
	given_account(100);
	transfer("alice", 30, "");
	troupe_then_refused(t, "same account");
	troupe_then_reply(t, TROUPE_MESSAGE(account__sent, .balance = 100));
	transfer("bob", 101, "");
	troupe_then_refused(t, "insufficient funds");
	troupe_then_reply(t, TROUPE_MESSAGE(account__sent, .balance = 100));
	transfer("bob", 0, "");
	troupe_then_refused(t, "amount must be above 0");
	transfer("", 1, "");
	troupe_then_refused(t, "to must be an account");
	transfer("bob", 1, longer);
	troupe_then_refused(t, "transfer_id is longer than 200 bytes");
	troupe_test_free(t);
}

/* A step may come again when its command id is long forgotten. */
static void takes_a_transfer_once_for_ever(void **unused)
{
	(void)unused;
	given_account(100);
	credit("bob", 7, 5);
	troupe_then_accepted(t, 1);
	credit("carol", 3, 5);
	troupe_then_accepted(t, 1);
	troupe_when_replayed(t);
	troupe_when_restored(t);
	credit("bob", 7, 5);
	troupe_then_accepted(t, 0);
	then_balance(110);
	credit("bob", 6, 5);
	troupe_then_accepted(t, 0);
	credit("bob", 8, 5);
	troupe_then_accepted(t, 1);
	then_balance(115);
	revert(9, 20);
	troupe_then_accepted(t, 1);
	troupe_when_restored(t);
	revert(9, 20);
	troupe_then_accepted(t, 0);
	then_balance(135);
	revert(12, 1);
	troupe_then_accepted(t, 1);
	troupe_test_free(t);
}

static void remembers_who_paid_last(void **unused)
{
	(void)unused;
	char name[8] = "p000";
	given_account(1);
	for (uint32_t i = 0; i < ACCOUNT_PAYERS_KEPT + 5; i++) {
		name[2] = (char)('0' + i / 10);
		name[3] = (char)('0' + i % 10);
		credit(name, 5, 1);
		troupe_then_accepted(t, 1);
		credit("p000", 5 + i + 1, 1); /* stays, as it pays again and again */
		troupe_then_accepted(t, 1);
	}
	troupe_when_restored(t);
	credit("p000", 5, 1);
	troupe_then_accepted(t, 0);
	credit(name, 5, 1);
	troupe_then_accepted(t, 0);
	credit("p001", 5, 1);
	troupe_then_accepted(t, 1);
	troupe_test_free(t);
}

static void calls_impossible_transfers_contradictions(void **unused)
{
	(void)unused;
	Account__TransferDebited debited = ACCOUNT__TRANSFER_DEBITED__INIT;
	given_account(100);
	debited.amount = 130;
	debited.balance = -30;
	troupe_then_contradicts(t, &debited.base);
	troupe_test_free(t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(takes_the_money_at_once),
		cmocka_unit_test(refuses_what_cannot_be_sent),
		cmocka_unit_test(takes_a_transfer_once_for_ever),
		cmocka_unit_test(remembers_who_paid_last),
		cmocka_unit_test(calls_impossible_transfers_contradictions),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * account.c - the aggregate "account": a bank account, and the example to read first.
 *
 * The runtime calls these callbacks, which use no clock, I/O or threads:
 *   decide         validates a command against the state, and emits events or refuses the command
 *   evolve         applies one event to the state, both for new events and during replay
 *   answer         responds to a query without changing the state
 *   save, restore  convert the state to and from a snapshot
 * The tables at the end of the file register the callbacks and the messages of account.proto.
 */
#include "cmd/examples/account/account.h"

#include <string.h>
#include <troupe/rules.h>

#include "cmd/examples/account/account.pb-c.h"
#include "cmd/examples/account/payers.h"

#define SEQ_DIGITS 20u

/* Indexes into the tables `commands`, `events` and `queries` at the end of this file. */
enum {
	OPEN,
	DEPOSIT,
	WRITE_CHECK,
	WITHDRAW_ATM,
	TRANSFER,
	CREDIT_TRANSFER,
	REVERT_TRANSFER
};
enum {
	ACCOUNT_OPENED,
	MONEY_DEPOSITED,
	CHECK_WRITTEN,
	ATM_WITHDRAWN,
	TRANSFER_DEBITED,
	TRANSFER_CREDITED,
	TRANSFER_REVERTED
};
enum {
	BALANCE,
	LEDGER
};

/* One ledger entry: the change of the balance in cents, and its Account__Kind. */
struct entry {
	int64_t delta;
	uint8_t kind;
};

/* The state of one account. Every event after AccountOpened is one ledger entry. So an entry stores
 * neither its sequence number, which follows from its place in the ring, nor its balance, which
 * follows from the current balance and the deltas of the later entries. */
struct account {
	bool open;
	/* Length, index of the oldest entry and capacity of `ring`, a ring buffer that grows to
	 * ACCOUNT_LEDGER_KEPT entries. */
	uint16_t kept, first, cap;
	int64_t balance;
	uint64_t deposits, checks, withdrawals, transfers, last_seq;
	uint64_t reverted_seq; /* debit_seq of the newest outgoing transfer that was reverted */
	struct entry *ring;
	struct account_payers payers;
};

static uint64_t entry_count(const struct account *account)
{
	return account->deposits + account->checks + account->withdrawals + account->transfers;
}

static struct entry *ring_at(const struct account *account, uint32_t index)
{
	return &account->ring[(account->first + index) % account->cap];
}

static void ring_grow(struct account *account)
{
	/* A plain realloc is enough: `first` stays 0 until the ring has its maximum size, so the
	 * entries have not wrapped around yet. */
	account->cap = account->cap == 0 ? 4 : (uint16_t)(account->cap * 2u);
	account->ring = troupe_realloc(account->ring, account->cap * sizeof *account->ring);
}

static void ring_push(struct account *account, uint8_t kind, int64_t delta)
{
	if (account->kept == ACCOUNT_LEDGER_KEPT) {
		account->first = (uint16_t)((account->first + 1u) % account->cap);
		account->kept--;
	} else if (account->kept == account->cap) {
		ring_grow(account);
	}
	*ring_at(account, account->kept) = (struct entry){.delta = delta, .kind = kind};
	account->kept++;
}

static void account_done(void *state)
{
	struct account *account = state;
	troupe_free(account->ring);
	account_payers_free(&account->payers);
}

/* ---- commands ------------------------------------------------------------------------------ */

static void reply_balance(struct troupe_out *out, int64_t balance)
{
	troupe_reply(out, TROUPE_MESSAGE(account__standing, .balance = balance));
}

static bool decide_open(const struct account *account, struct troupe_out *out)
{
	if (account->open) {
		reply_balance(out, account->balance);
		return troupe_refuse(out, "account is open already");
	}
	TROUPE_EMIT(out, account__account_opened);
	reply_balance(out, 0);
	return true;
}

static bool decide_deposit(
	const struct account *account, const Account__Deposit *command, struct troupe_out *out)
{
	int64_t balance;
	if (command->amount <= 0) {
		return troupe_refuse(out, "amount must be above 0");
	}
	if (strlen(command->ref) > ACCOUNT_REF_MAX) {
		return troupe_refuse(out, "ref is longer than %u bytes", ACCOUNT_REF_MAX);
	}
	if (__builtin_add_overflow(account->balance, command->amount, &balance)) {
		reply_balance(out, account->balance);
		return troupe_refuse(out, "balance would be too large");
	}
	TROUPE_EMIT(out, account__money_deposited, .amount = command->amount, .balance = balance,
		.ref = command->ref);
	reply_balance(out, balance);
	return true;
}

/* Returns true if amount is positive and the balance covers it. Otherwise refuses the command and
 * returns false. */
static bool can_pay(const struct account *account, int64_t amount, struct troupe_out *out)
{
	if (amount <= 0) {
		return troupe_refuse(out, "amount must be above 0");
	}
	if (amount > account->balance) {
		reply_balance(out, account->balance);
		return troupe_refuse(out, "insufficient funds");
	}
	return true;
}

static bool decide_check(
	const struct account *account, const Account__WriteCheck *command, struct troupe_out *out)
{
	if (!can_pay(account, command->amount, out)) {
		return false;
	}
	const int64_t balance = account->balance - command->amount;
	TROUPE_EMIT(out, account__check_written, .number = command->number,
		.amount = command->amount, .balance = balance);
	reply_balance(out, balance);
	return true;
}

static bool decide_atm(
	const struct account *account, const Account__WithdrawAtm *command, struct troupe_out *out)
{
	if (!can_pay(account, command->amount, out)) {
		return false;
	}
	const int64_t balance = account->balance - command->amount;
	TROUPE_EMIT(out, account__atm_withdrawn, .amount = command->amount, .balance = balance);
	reply_balance(out, balance);
	return true;
}

/* ---- transfers ----
 * A transfer is a saga. TransferDebited takes the money from the sending account. Then the process
 * manager in transfers.c causes either TransferCredited at the receiving account or, if that
 * account refuses, TransferReverted at the sending account. */
/* Writes the default transfer id, "ACCOUNT_ID:SEQ", to out and returns out. The id is unique
 * because no other event of the account has this sequence number. */
static char *name_transfer(const char *account_id, uint64_t seq, char *out)
{
	char digits[SEQ_DIGITS];
	size_t count = 0;
	size_t size = strlen(account_id);
	for (; seq > 0; seq /= 10) {
		digits[count++] = (char)('0' + seq % 10);
	}
	memcpy(out, account_id, size);
	out[size++] = ':';
	while (count > 0) {
		out[size++] = digits[--count];
	}
	out[size] = '\0';
	return out;
}

static const char *check_transfer(const char *from, const Account__Transfer *command)
{
	size_t size = strlen(command->to);
	if (strcmp(from, command->to) == 0) {
		return "same account";
	}
	if (size == 0 || size > ACCOUNT_ID_MAX) {
		return "to must be an account";
	}
	return strlen(command->transfer_id) > ACCOUNT_TRANSFER_ID_MAX
		       ? "transfer_id is longer than 200 bytes"
		       : NULL;
}

static bool decide_transfer(
	const struct account *account, const struct troupe_command *command, struct troupe_out *out)
{
	const Account__Transfer *transfer = (const void *)command->message;
	char made[ACCOUNT_ID_MAX + SEQ_DIGITS + 2];
	char *id = transfer->transfer_id;
	const char *wrong = check_transfer(command->entity_id, transfer);
	if (wrong != NULL) {
		reply_balance(out, account->balance);
		return troupe_refuse(out, "%s", wrong);
	}
	if (!can_pay(account, transfer->amount, out)) {
		return false;
	}
	if (id[0] == '\0') {
		id = name_transfer(command->entity_id, account->last_seq + 1, made);
	}
	const int64_t balance = account->balance - transfer->amount;
	TROUPE_EMIT(out, account__transfer_debited, .transfer_id = id, .to = transfer->to,
		.amount = transfer->amount, .balance = balance);
	troupe_reply(out, TROUPE_MESSAGE(account__sent, .balance = balance, .transfer_id = id));
	return true;
}

/* Returns true if amount is positive and can be added to the balance without overflow. Otherwise
 * refuses the command and returns false. */
static bool can_take(const struct account *account, int64_t amount, struct troupe_out *out)
{
	int64_t balance;
	if (amount <= 0) {
		return troupe_refuse(out, "amount must be above 0");
	}
	if (__builtin_add_overflow(account->balance, amount, &balance)) {
		return troupe_refuse(out, "balance would be too large");
	}
	return true;
}

static bool decide_credit(const struct account *account, const Account__CreditTransfer *command,
	struct troupe_out *out)
{
	const struct account_payer *payer = account_payers_find(&account->payers, command->from);
	if (payer != NULL && command->debit_seq <= payer->seq) {
		reply_balance(out, account->balance); /* a duplicate: already credited */
		return true;
	}
	if (!can_take(account, command->amount, out)) {
		return false;
	}
	const int64_t balance = account->balance + command->amount;
	TROUPE_EMIT(out, account__transfer_credited, .transfer_id = command->transfer_id,
		.from = command->from, .amount = command->amount, .balance = balance,
		.debit_seq = command->debit_seq);
	reply_balance(out, balance);
	return true;
}

static bool decide_revert(const struct account *account, const Account__RevertTransfer *command,
	struct troupe_out *out)
{
	if (command->debit_seq <= account->reverted_seq) {
		reply_balance(out, account->balance);
		return true;
	}
	if (!can_take(account, command->amount, out)) {
		return false;
	}
	const int64_t balance = account->balance + command->amount;
	TROUPE_EMIT(out, account__transfer_reverted, .transfer_id = command->transfer_id,
		.to = command->to, .amount = command->amount, .balance = balance,
		.debit_seq = command->debit_seq, .reason = command->reason);
	reply_balance(out, balance);
	return true;
}

static bool account_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const struct account *account = state;
	const void *message = command->message;
	if (command->index == OPEN) {
		return decide_open(account, out);
	}
	if (!account->open) {
		return troupe_refuse(out, "account is not open");
	}
	switch (command->index) {
	case DEPOSIT:
		return decide_deposit(account, message, out);
	case WRITE_CHECK:
		return decide_check(account, message, out);
	case WITHDRAW_ATM:
		return decide_atm(account, message, out);
	case TRANSFER:
		return decide_transfer(account, command, out);
	case CREDIT_TRANSFER:
		return decide_credit(account, message, out);
	case REVERT_TRANSFER:
		return decide_revert(account, message, out);
	default:
		return troupe_refuse(out, "unknown command");
	}
}

/* ---- events -------------------------------------------------------------------------------- */

/* Adds delta to the balance, increments *count and appends a ledger entry. balance is the new
 * balance that the event recorded. Returns false if the event contradicts the state: the account is
 * not open, or the sum overflows, is negative or differs from balance. */
static bool account_apply(
	struct account *account, uint8_t kind, uint64_t *count, int64_t delta, int64_t balance)
{
	int64_t sum;
	if (!account->open || __builtin_add_overflow(account->balance, delta, &sum) ||
		sum != balance || sum < 0) {
		return false;
	}
	account->balance = sum;
	(*count)++;
	ring_push(account, kind, delta);
	return true;
}

static bool apply_deposit(struct account *account, const Account__MoneyDeposited *event)
{
	return event->amount > 0 && account_apply(account, ACCOUNT__KIND__DEPOSIT,
					    &account->deposits, event->amount, event->balance);
}

static bool apply_check(struct account *account, const Account__CheckWritten *event)
{
	return event->amount > 0 && account_apply(account, ACCOUNT__KIND__CHECK, &account->checks,
					    -event->amount, event->balance);
}

static bool apply_atm(struct account *account, const Account__AtmWithdrawn *event)
{
	return event->amount > 0 && account_apply(account, ACCOUNT__KIND__ATM,
					    &account->withdrawals, -event->amount, event->balance);
}

static bool apply_debit(struct account *account, const Account__TransferDebited *event)
{
	return event->amount > 0 && account_apply(account, ACCOUNT__KIND__TRANSFER_OUT,
					    &account->transfers, -event->amount, event->balance);
}

static bool apply_credit(struct account *account, const Account__TransferCredited *event)
{
	account_payers_note(&account->payers, event->from, event->debit_seq);
	return event->amount > 0 && account_apply(account, ACCOUNT__KIND__TRANSFER_IN,
					    &account->transfers, event->amount, event->balance);
}

static bool apply_revert(struct account *account, const Account__TransferReverted *event)
{
	bool later = event->debit_seq > account->reverted_seq;
	account->reverted_seq = event->debit_seq;
	return later && event->amount > 0 &&
	       account_apply(account, ACCOUNT__KIND__TRANSFER_REVERTED, &account->transfers,
		       event->amount, event->balance);
}

static bool account_evolve(void *state, const struct troupe_event *event)
{
	struct account *account = state;
	const void *message = event->message;
	account->last_seq = event->seq;
	switch (event->index) {
	case ACCOUNT_OPENED:
		if (account->open) {
			return false;
		}
		account->open = true;
		return true;
	case MONEY_DEPOSITED:
		return apply_deposit(account, message);
	case CHECK_WRITTEN:
		return apply_check(account, message);
	case ATM_WITHDRAWN:
		return apply_atm(account, message);
	case TRANSFER_DEBITED:
		return apply_debit(account, message);
	case TRANSFER_CREDITED:
		return apply_credit(account, message);
	case TRANSFER_REVERTED:
		return apply_revert(account, message);
	default:
		return false;
	}
}

/* Tags the transfer events, so that a feed, view or process manager can read only those events. */
static void account_tags(const struct troupe_event *event, struct troupe_out *out)
{
	if (event->index >= TRANSFER_DEBITED) {
		troupe_tag(out, ACCOUNT_TRANSFER_TAG);
	}
}

/* ---- queries ------------------------------------------------------------------------------- */

static void answer_ledger(
	const struct account *account, const Account__Ledger *query, struct troupe_out *out)
{
	Account__Entry entries[ACCOUNT_LEDGER_KEPT];
	Account__Entry *list[ACCOUNT_LEDGER_KEPT];
	Account__LedgerPage page = ACCOUNT__LEDGER_PAGE__INIT;
	uint64_t oldest = account->last_seq - account->kept + 1;
	uint32_t limit = query->limit == 0 ? ACCOUNT_LEDGER_KEPT : query->limit;
	/* one past the page's newest entry, counted from the oldest entry that is kept */
	uint32_t end = account->kept;
	uint32_t start = 0;
	if (query->from_seq > oldest) {
		start = query->from_seq - oldest < end ? (uint32_t)(query->from_seq - oldest) : end;
	}
	if (end - start > limit) {
		end = start + limit;
	}
	int64_t balance = account->balance;
	for (uint32_t i = account->kept; i-- > start;) {
		const struct entry *kept = ring_at(account, i);
		if (i < end) {
			Account__Entry *entry = &entries[i - start];
			account__entry__init(entry);
			entry->seq = oldest + i;
			entry->kind = (Account__Kind)kept->kind;
			entry->delta = kept->delta;
			entry->balance = balance;
			list[i - start] = entry;
		}
		balance -= kept->delta;
	}
	page.entries = list;
	page.n_entries = end - start;
	page.oldest_kept_seq = account->kept == 0 ? 0 : oldest;
	page.older_in_events = entry_count(account) > account->kept;
	page.more = end < account->kept;
	page.balance = account->balance;
	troupe_reply(out, &page.base);
}

static bool account_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	const struct account *account = state;
	if (!account->open) {
		return troupe_refuse(out, "account is not open");
	}
	if (query == BALANCE) {
		reply_balance(out, account->balance);
	} else {
		answer_ledger(account, (const void *)message, out);
	}
	return true;
}

/* ---- snapshots ----------------------------------------------------------------------------- */

static void account_save(const void *state, struct troupe_out *out)
{
	const struct account *account = state;
	Account__Kind kinds[ACCOUNT_LEDGER_KEPT];
	int64_t deltas[ACCOUNT_LEDGER_KEPT];
	char *payers[ACCOUNT_PAYERS_KEPT];
	uint64_t payer_seqs[ACCOUNT_PAYERS_KEPT];
	Account__State saved = ACCOUNT__STATE__INIT;
	for (uint32_t i = 0; i < account->kept; i++) {
		kinds[i] = (Account__Kind)ring_at(account, i)->kind;
		deltas[i] = ring_at(account, i)->delta;
	}
	for (uint32_t i = 0; i < account->payers.count; i++) {
		payers[i] = account->payers.list[i].id;
		payer_seqs[i] = account->payers.list[i].seq;
	}
	saved.n_payers = saved.n_payer_seqs = account->payers.count;
	saved.payers = payers;
	saved.payer_seqs = payer_seqs;
	saved.reverted_seq = account->reverted_seq;
	saved.transfers = account->transfers;
	saved.open = account->open;
	saved.balance = account->balance;
	saved.deposits = account->deposits;
	saved.checks = account->checks;
	saved.withdrawals = account->withdrawals;
	saved.last_seq = account->last_seq;
	saved.n_kept_kinds = saved.n_kept_deltas = account->kept;
	saved.kept_kinds = kinds;
	saved.kept_deltas = deltas;
	troupe_reply(out, &saved.base);
}

static bool account_restore(void *state, const ProtobufCMessage *snapshot)
{
	struct account *account = state;
	const Account__State *saved = (const void *)snapshot;
	if (saved->n_kept_kinds != saved->n_kept_deltas || saved->balance < 0 ||
		saved->n_kept_kinds > ACCOUNT_LEDGER_KEPT ||
		saved->n_kept_kinds > saved->last_seq || saved->n_payers != saved->n_payer_seqs ||
		saved->n_payers > ACCOUNT_PAYERS_KEPT) {
		return false;
	}
	account->open = saved->open;
	account->balance = saved->balance;
	account->deposits = saved->deposits;
	account->checks = saved->checks;
	account->withdrawals = saved->withdrawals;
	account->transfers = saved->transfers;
	account->reverted_seq = saved->reverted_seq;
	account->last_seq = saved->last_seq;
	for (size_t i = 0; i < saved->n_payers; i++) {
		account_payers_note(&account->payers, saved->payers[i], saved->payer_seqs[i]);
	}
	for (size_t i = 0; i < saved->n_kept_kinds; i++) {
		ring_push(account, (uint8_t)saved->kept_kinds[i], saved->kept_deltas[i]);
	}
	return saved->n_kept_kinds <= entry_count(account);
}

static const struct troupe_command_type commands[] = {
	[OPEN] = {"Open", &account__open__descriptor, &account__standing__descriptor},
	[DEPOSIT] = {"Deposit", &account__deposit__descriptor, &account__standing__descriptor},
	[WRITE_CHECK] = {"WriteCheck", &account__write_check__descriptor,
		&account__standing__descriptor},
	[WITHDRAW_ATM] = {"WithdrawAtm", &account__withdraw_atm__descriptor,
		&account__standing__descriptor},
	[TRANSFER] = {"Transfer", &account__transfer__descriptor, &account__sent__descriptor},
	[CREDIT_TRANSFER] = {"CreditTransfer", &account__credit_transfer__descriptor,
		&account__standing__descriptor},
	[REVERT_TRANSFER] = {"RevertTransfer", &account__revert_transfer__descriptor,
		&account__standing__descriptor},
	{0},
};
static const struct troupe_event_type events[] = {
	[ACCOUNT_OPENED] = {"AccountOpened", 1, &account__account_opened__descriptor, NULL},
	[MONEY_DEPOSITED] = {"MoneyDeposited", 1, &account__money_deposited__descriptor, NULL},
	[CHECK_WRITTEN] = {"CheckWritten", 1, &account__check_written__descriptor, NULL},
	[ATM_WITHDRAWN] = {"AtmWithdrawn", 1, &account__atm_withdrawn__descriptor, NULL},
	[TRANSFER_DEBITED] = {"TransferDebited", 1, &account__transfer_debited__descriptor, NULL},
	[TRANSFER_CREDITED] = {"TransferCredited", 1, &account__transfer_credited__descriptor,
		NULL},
	[TRANSFER_REVERTED] = {"TransferReverted", 1, &account__transfer_reverted__descriptor,
		NULL},
	{0},
};
static const struct troupe_query_type queries[] = {
	[BALANCE] = {"Balance", &account__balance__descriptor, &account__standing__descriptor},
	[LEDGER] = {"Ledger", &account__ledger__descriptor, &account__ledger_page__descriptor},
	{0},
};

const struct troupe_aggregate account_aggregate = {
	.name = "account",
	.state_size = sizeof(struct account),
	.commands = commands,
	.queries = queries,
	.events = events,
	.done = account_done,
	.decide = account_decide,
	.evolve = account_evolve,
	.answer = account_answer,
	.tags = account_tags,
	.snapshot = &account__state__descriptor,
	.snapshot_version = 2,
	.save = account_save,
	.restore = account_restore,
};

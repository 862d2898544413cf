/*
 * views.c - the four SQL projections of the bank example. Each declares its tables and its named
 * queries, and has a function that turns one event into upserts of rows.
 */
#include "cmd/examples/account/views.h"

#include <string.h>

#include "cmd/examples/account/account.h"
#include "cmd/examples/account/account.pb-c.h"

/* What an account event changes, in a form that is common to all event types. */
struct change {
	const char *kind;
	bool opens;
	int64_t delta, balance;
	int64_t flying;       /* change of the total amount in transit between accounts */
	const char *ref;      /* the reference of a deposit; NULL for other events */
	uint64_t number;      /* the number of a check; 0 for other events */
	const char *transfer; /* the transfer id; NULL if the event is not part of a transfer */
};

/* Converts an account event to a struct change. Returns false if the event type is unknown. */
static bool read_change(const ProtobufCMessage *message, struct change *out)
{
	if (message->descriptor == &account__account_opened__descriptor) {
		*out = (struct change){.kind = "opened", .opens = true};
	} else if (message->descriptor == &account__money_deposited__descriptor) {
		const Account__MoneyDeposited *event = (const void *)message;
		*out = (struct change){.kind = "deposit",
			.delta = event->amount,
			.balance = event->balance,
			.ref = event->ref};
	} else if (message->descriptor == &account__check_written__descriptor) {
		const Account__CheckWritten *event = (const void *)message;
		*out = (struct change){.kind = "check",
			.delta = -event->amount,
			.balance = event->balance,
			.number = event->number};
	} else if (message->descriptor == &account__atm_withdrawn__descriptor) {
		const Account__AtmWithdrawn *event = (const void *)message;
		*out = (struct change){
			.kind = "atm", .delta = -event->amount, .balance = event->balance};
	} else if (message->descriptor == &account__transfer_debited__descriptor) {
		const Account__TransferDebited *event = (const void *)message;
		*out = (struct change){.kind = "transfer-out",
			.delta = -event->amount,
			.balance = event->balance,
			.flying = event->amount,
			.transfer = event->transfer_id};
	} else if (message->descriptor == &account__transfer_credited__descriptor) {
		const Account__TransferCredited *event = (const void *)message;
		*out = (struct change){.kind = "transfer-in",
			.delta = event->amount,
			.balance = event->balance,
			.flying = -event->amount,
			.transfer = event->transfer_id};
	} else if (message->descriptor == &account__transfer_reverted__descriptor) {
		const Account__TransferReverted *event = (const void *)message;
		*out = (struct change){.kind = "transfer-reverted",
			.delta = event->amount,
			.balance = event->balance,
			.flying = -event->amount,
			.transfer = event->transfer_id};
	} else {
		return false;
	}
	return true;
}

static const char *const types[] = {"account", NULL};

/* ---- bank_totals ---- */
enum {
	TOTALS,
	KINDS
};
static const struct troupe_column totals_columns[] = {{"bank", TROUPE_TEXT, TROUPE_KEY},
	{"accounts", TROUPE_INTEGER, TROUPE_ADD}, {"total", TROUPE_INTEGER, TROUPE_ADD},
	{"events", TROUPE_INTEGER, TROUPE_ADD}, {"changed_ms", TROUPE_INTEGER, TROUPE_MAX},
	{"in_flight", TROUPE_INTEGER, TROUPE_ADD}, {0}};
static const struct troupe_column kinds_columns[] = {{"kind", TROUPE_TEXT, TROUPE_KEY},
	{"events", TROUPE_INTEGER, TROUPE_ADD}, {"amount", TROUPE_INTEGER, TROUPE_ADD}, {0}};
static const struct troupe_table totals_tables[] = {
	[TOTALS] = {"totals", totals_columns, NULL}, [KINDS] = {"kinds", kinds_columns, NULL}, {0}};
static const struct troupe_view_query totals_queries[] = {
	{"totals", "SELECT accounts, total, in_flight, events, changed_ms FROM totals", NULL},
	{"bank",
		"SELECT total, accounts, in_flight AS \"inFlight\" FROM totals UNION ALL "
		"SELECT 0, 0, 0 WHERE NOT EXISTS (SELECT 1 FROM totals)",
		NULL},
	{"kinds", "SELECT kind, events, amount FROM kinds ORDER BY kind", NULL}, {0}};

static bool project_totals(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	struct change change;
	if (!read_change(event->message, &change)) {
		return troupe_tx_fail(tx, "unknown event %s", event->manifest);
	}
	const struct troupe_value totals[] = {troupe_text("all"), troupe_integer(change.opens),
		troupe_integer(change.delta), troupe_integer(1),
		troupe_integer((int64_t)event->time_ms), troupe_integer(change.flying)};
	const struct troupe_value kind[] = {
		troupe_text(change.kind), troupe_integer(1), troupe_integer(change.delta)};
	return troupe_tx_put(tx, TOTALS, totals) && troupe_tx_put(tx, KINDS, kind);
}

const struct troupe_projection account_totals_projection = {.name = "bank_totals",
	.version = 2,
	.types = types,
	.tables = totals_tables,
	.queries = totals_queries,
	.project = project_totals};

/* ---- account_list ---- */
static const struct troupe_column accounts_columns[] = {{"id", TROUPE_TEXT, TROUPE_KEY},
	{"balance", TROUPE_INTEGER, TROUPE_SET}, {"last_seq", TROUPE_INTEGER, TROUPE_SET},
	{"opened_ms", TROUPE_INTEGER, TROUPE_KEEP}, {"changed_ms", TROUPE_INTEGER, TROUPE_SET},
	{"last_kind", TROUPE_TEXT, TROUPE_SET}, {0}};
static const char *const accounts_indexes[] = {"balance, id", NULL};
static const struct troupe_table accounts_tables[] = {
	{"accounts", accounts_columns, accounts_indexes}, {0}};
static const struct troupe_parameter by_id[] = {{"id", TROUPE_TEXT, NULL}, {0}};
static const struct troupe_parameter by_page[] = {
	{"after", TROUPE_TEXT, "\"\""}, {"limit", TROUPE_INTEGER, "100"}, {0}};
static const struct troupe_parameter by_wealth[] = {
	{"below", TROUPE_INTEGER, "9223372036854775807"}, {"after", TROUPE_TEXT, "\"\""},
	{"limit", TROUPE_INTEGER, "100"}, {0}};
#define ACCOUNT_ROW "SELECT id, balance, last_seq, opened_ms, changed_ms, last_kind FROM accounts "
static const struct troupe_view_query accounts_queries[] = {
	{"account", ACCOUNT_ROW "WHERE id = $1", by_id},
	/* Keyset pagination: for the next page, pass the last row's id as `after`. */
	{"accounts", ACCOUNT_ROW "WHERE id > $1 ORDER BY id LIMIT $2", by_page},
	/* For the next page, pass the last row's balance as `below` and its id as `after`. */
	{"richest",
		ACCOUNT_ROW "WHERE balance < $1 OR (balance = $1 AND id > $2) "
			    "ORDER BY balance DESC, id LIMIT $3",
		by_wealth},
	{0}};

static bool project_list(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	struct change change;
	if (strcmp(event->manifest, TROUPE_DELETED) == 0) {
		return troupe_tx_delete(
			tx, 0, (const struct troupe_value[]){troupe_text(event->id)});
	}
	if (!read_change(event->message, &change)) {
		return troupe_tx_fail(tx, "unknown event %s", event->manifest);
	}
	const struct troupe_value time_ms = troupe_integer((int64_t)event->time_ms);
	const struct troupe_value row[] = {troupe_text(event->id), troupe_integer(change.balance),
		troupe_integer((int64_t)event->seq), time_ms, time_ms, troupe_text(change.kind)};
	return troupe_tx_put(tx, 0, row);
}

const struct troupe_projection account_list_projection = {.name = "account_list",
	.version = 1,
	.types = (const char *const[]){"account", TROUPE_DELETED, NULL},
	.tables = accounts_tables,
	.queries = accounts_queries,
	.project = project_list};

/* ---- account_ledger ---- */
static const struct troupe_column ledger_columns[] = {{"account", TROUPE_TEXT, TROUPE_KEY},
	{"seq", TROUPE_INTEGER, TROUPE_KEY}, {"kind", TROUPE_TEXT, TROUPE_SET},
	{"delta", TROUPE_INTEGER, TROUPE_SET}, {"balance", TROUPE_INTEGER, TROUPE_SET},
	{"time_ms", TROUPE_INTEGER, TROUPE_SET}, {"ref", TROUPE_TEXT, TROUPE_SET},
	{"number", TROUPE_INTEGER, TROUPE_SET}, {"transfer", TROUPE_TEXT, TROUPE_SET}, {0}};
static const struct troupe_table ledger_tables[] = {{"entries", ledger_columns, NULL}, {0}};
static const struct troupe_parameter by_seq[] = {{"id", TROUPE_TEXT, NULL},
	{"from", TROUPE_INTEGER, "0"}, {"limit", TROUPE_INTEGER, "100"}, {0}};
static const struct troupe_view_query ledger_queries[] = {
	{"ledger",
		"SELECT seq AS \"sequenceNr\", kind, delta, balance, time_ms AS \"timeMs\", ref, "
		"number, transfer AS \"transferId\" FROM entries "
		"WHERE account = $1 AND seq >= $2 ORDER BY seq LIMIT $3",
		by_seq},
	{0}};

static bool project_ledger(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	struct change change;
	if (!read_change(event->message, &change)) {
		return troupe_tx_fail(tx, "unknown event %s", event->manifest);
	}
	const struct troupe_value none = {.type = TROUPE_NULL};
	const struct troupe_value row[] = {troupe_text(event->id),
		troupe_integer((int64_t)event->seq), troupe_text(change.kind),
		troupe_integer(change.delta), troupe_integer(change.balance),
		troupe_integer((int64_t)event->time_ms), troupe_text(change.ref),
		change.number == 0 ? none : troupe_integer((int64_t)change.number),
		troupe_text(change.transfer)};
	return change.opens || troupe_tx_put(tx, 0, row);
}

const struct troupe_projection account_ledger_projection = {.name = "account_ledger",
	.version = 1,
	.types = types,
	.tables = ledger_tables,
	.queries = ledger_queries,
	.project = project_ledger};

/* ---- transfers ---- */
enum {
	PENDING,
	DONE,
	REVERTED
};
static const struct troupe_column transfers_columns[] = {{"id", TROUPE_TEXT, TROUPE_KEY},
	{"source", TROUPE_TEXT, TROUPE_KEEP}, {"target", TROUPE_TEXT, TROUPE_KEEP},
	{"amount", TROUPE_INTEGER, TROUPE_KEEP}, {"stage", TROUPE_INTEGER, TROUPE_MAX},
	{"reason", TROUPE_TEXT, TROUPE_KEEP}, {"began_ms", TROUPE_INTEGER, TROUPE_MIN},
	{"changed_ms", TROUPE_INTEGER, TROUPE_MAX}, {0}};
static const char *const transfers_indexes[] = {"stage, began_ms, id", "began_ms, id", NULL};
static const struct troupe_table transfers_tables[] = {
	{"transfers", transfers_columns, transfers_indexes}, {0}};
static const struct troupe_parameter by_limit[] = {{"limit", TROUPE_INTEGER, "100"}, {0}};
/* Selects a transfer, with the column names that HTTP clients see as JSON keys. */
#define TRANSFER_ROW                                                                       \
	"SELECT id AS \"transferId\", source AS \"from\", target AS \"to\", amount, CASE " \
	"stage WHEN 0 THEN 'pending' WHEN 1 THEN 'done' ELSE 'reverted' END AS state, "    \
	"reason, began_ms AS \"beganMs\", changed_ms AS \"changedMs\" FROM transfers "
static const struct troupe_view_query transfers_queries[] = {
	{"transfer", TRANSFER_ROW "WHERE id = $1", by_id},
	/* Lists pending transfers, oldest first. A transfer that stays in this list is stuck. */
	{"pending", TRANSFER_ROW "WHERE stage = 0 ORDER BY began_ms, id LIMIT 100", NULL},
	{"latest", TRANSFER_ROW "ORDER BY began_ms DESC, id DESC LIMIT $1", by_limit}, {0}};

/* NOLINTNEXTLINE(readability-function-size): the parameters are the columns of one row */
static bool put_transfer(const struct troupe_view_event *event, struct troupe_tx *tx,
	const char *id, const char *source, const char *target, int64_t amount, int64_t stage,
	const char *reason)
{
	const struct troupe_value time_ms = troupe_integer((int64_t)event->time_ms);
	const struct troupe_value row[] = {troupe_text(id), troupe_text(source),
		troupe_text(target), troupe_integer(amount), troupe_integer(stage),
		troupe_text(reason), time_ms, time_ms};
	return troupe_tx_put(tx, 0, row);
}

static bool project_transfer(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	if (event->message->descriptor == &account__transfer_debited__descriptor) {
		const Account__TransferDebited *debit = (const void *)event->message;
		return put_transfer(event, tx, debit->transfer_id, event->id, debit->to,
			debit->amount, PENDING, NULL);
	}
	if (event->message->descriptor == &account__transfer_credited__descriptor) {
		const Account__TransferCredited *credit = (const void *)event->message;
		return put_transfer(event, tx, credit->transfer_id, credit->from, event->id,
			credit->amount, DONE, NULL);
	}
	if (event->message->descriptor == &account__transfer_reverted__descriptor) {
		const Account__TransferReverted *revert = (const void *)event->message;
		return put_transfer(event, tx, revert->transfer_id, event->id, revert->to,
			revert->amount, REVERTED, revert->reason);
	}
	return troupe_tx_fail(tx, "unknown event %s", event->manifest);
}

const struct troupe_projection account_transfers_projection = {.name = "transfers",
	.version = 1,
	.types = types,
	.tag = ACCOUNT_TRANSFER_TAG,
	.tables = transfers_tables,
	.queries = transfers_queries,
	.project = project_transfer};

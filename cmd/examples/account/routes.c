/*
 * routes.c - the HTTP handlers of the bank example, and their route table.
 *
 * A handler never blocks. At step 0 it validates the request and starts a command or a query. The
 * runtime then calls the handler again, with the result in request->answer, and the handler
 * responds. If an account refuses a command, the response is 422, with the reason and the balance.
 */
#include "cmd/examples/account/account.pb-c.h"
#include "cmd/examples/account/application.h"
#include "cmd/examples/account/http.pb-c.h"

#define LEDGER_PAGE 100

/* ---- POST /accounts ---- */
static void open_account(const struct troupe_http_request *request, struct troupe_http *http)
{
	if (request->step == 0) {
		Account__Open command = ACCOUNT__OPEN__INIT;
		troupe_http_command(http, "account", request->uuid, "Open", &command.base);
		return;
	}
	Account__Http__Opened opened = ACCOUNT__HTTP__OPENED__INIT;
	opened.accountid = (char *)(uintptr_t)request->uuid;
	troupe_http_respond(http, 201, &opened.base);
}

/* ---- POST /accounts/{id}/... ---- */
static void account_http_respond_refused(
	const char *error, int64_t balance, struct troupe_http *http)
{
	Account__Http__Refused refused = ACCOUNT__HTTP__REFUSED__INIT;
	refused.error = (char *)(uintptr_t)error;
	refused.balance = balance;
	troupe_http_respond(http, 422, &refused.base);
}

static void respond_booked(const struct troupe_http_answer *answer, struct troupe_http *http)
{
	const Account__Standing *standing = (const void *)answer->message;
	if (answer->refused) {
		account_http_respond_refused(answer->error, standing->balance, http);
		return;
	}
	Account__Http__Booked booked = ACCOUNT__HTTP__BOOKED__INIT;
	booked.balance = standing->balance;
	booked.sequencenr = answer->seq;
	troupe_http_respond(http, 200, &booked.base);
}

static void account_http_book(const struct troupe_http_request *request, struct troupe_http *http,
	const char *command, int64_t amount)
{
	if (request->step > 0) {
		respond_booked(&request->answer, http);
	} else if (amount <= 0) {
		troupe_http_invalid(http, "amount", "must be above 0");
	} else {
		troupe_http_command(http, "account", request->path[0], command, request->body);
	}
}

static void account_http_deposit(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	account_http_book(request, http, "Deposit",
		((const Account__Deposit *)(const void *)request->body)->amount);
}

static void write_check(const struct troupe_http_request *request, struct troupe_http *http)
{
	account_http_book(request, http, "WriteCheck",
		((const Account__WriteCheck *)(const void *)request->body)->amount);
}

static void account_http_withdraw(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	account_http_book(request, http, "WithdrawAtm",
		((const Account__WithdrawAtm *)(const void *)request->body)->amount);
}

/* ---- GET /accounts/{id} ---- */
static void show_account(const struct troupe_http_request *request, struct troupe_http *http)
{
	if (request->step == 0) {
		Account__Balance query = ACCOUNT__BALANCE__INIT;
		troupe_http_query(http, "account", request->path[0], "Balance", &query.base);
		return;
	}
	if (!request->answer.found || request->answer.refused) {
		troupe_http_fail(http, 404, "there is no such account");
		return;
	}
	Account__Http__Account account = ACCOUNT__HTTP__ACCOUNT__INIT;
	account.accountid = (char *)(uintptr_t)request->path[0];
	account.balance =
		((const Account__Standing *)(const void *)request->answer.message)->balance;
	account.sequencenr = request->answer.seq;
	troupe_http_respond(http, 200, &account.base);
}

/* ---- transfers ---- */
static void account_http_transfer(
	const struct troupe_http_request *request, struct troupe_http *http)
{
	const Account__Http__TransferRequest *wanted = (const void *)request->body;
	if (request->step > 0 && request->answer.refused) {
		const Account__Sent *sent = (const void *)request->answer.message;
		account_http_respond_refused(request->answer.error, sent->balance, http);
	} else if (request->step > 0) {
		Account__Http__TransferAccepted accepted = ACCOUNT__HTTP__TRANSFER_ACCEPTED__INIT;
		accepted.transferid = (char *)(uintptr_t)request->uuid;
		troupe_http_respond(http, 202, &accepted.base);
	} else if (wanted->from[0] == '\0') {
		troupe_http_invalid(http, "from", "must be an account");
	} else if (wanted->to[0] == '\0') {
		troupe_http_invalid(http, "to", "must be an account");
	} else if (wanted->amount <= 0) {
		troupe_http_invalid(http, "amount", "must be above 0");
	} else {
		Account__Transfer command = ACCOUNT__TRANSFER__INIT;
		command.to = wanted->to;
		command.amount = wanted->amount;
		command.transfer_id = (char *)(uintptr_t)request->uuid;
		troupe_http_command(http, "account", wanted->from, "Transfer", &command.base);
	}
}

/* ---- routes that read views ---- */
/* Responds with the rows of a view's result, {"rows":[...],"position":"..."}: with the whole array
 * or, if `one` is set, with its only row (404 if there is none). A position never contains a
 * bracket, so the last ']' closes the array. */
static void respond_rows(
	const struct troupe_http_answer *answer, struct troupe_http *http, bool one)
{
	const char *rows = answer->json + sizeof("{\"rows\":") - 1;
	const char *end = answer->json + answer->json_size;
	if (!answer->found || answer->refused) {
		troupe_http_fail(http, 503, "%s", answer->error);
		return;
	}
	while (end[-1] != ']') {
		end--;
	}
	if (one && end - rows == 2) {
		troupe_http_fail(http, 404, "not found, or not yet in the view");
	} else {
		troupe_http_respond_text(
			http, 200, NULL, rows + one, (size_t)(end - rows) - (one ? 2 : 0));
	}
}

static void show_transfer(const struct troupe_http_request *request, struct troupe_http *http)
{
	if (request->step > 0) {
		respond_rows(&request->answer, http, true);
	} else {
		troupe_http_forward(http, "transfers", "transfer");
	}
}

static void show_bank(const struct troupe_http_request *request, struct troupe_http *http)
{
	if (request->step > 0) {
		respond_rows(&request->answer, http, true);
	} else {
		troupe_http_view(http, "bank_totals", "bank", NULL);
	}
}

static void show_ledger(const struct troupe_http_request *request, struct troupe_http *http)
{
	Account__Http__LedgerPart question = ACCOUNT__HTTP__LEDGER_PART__INIT;
	if (request->step > 0) {
		respond_rows(&request->answer, http, false);
		return;
	}
	question.id = (char *)(uintptr_t)request->path[0];
	question.limit = LEDGER_PAGE;
	if (troupe_http_number(http, "from", 0, INT64_MAX, &question.from) &&
		troupe_http_number(http, "limit", 0, INT64_MAX, &question.limit)) {
		troupe_http_ask(http, "account_ledger", "ledger", &question.base);
	}
}

static const struct troupe_http_field ledger_parameters[] = {
	{"from", "sequence number of the first entry (default: the beginning)"},
	{"limit", "maximum number of entries (default: 100)"}, {0}};

const struct troupe_route account_routes[] = {
	{"POST", "/accounts", "Opens an account.", NULL, &account__http__opened__descriptor, NULL,
		open_account},
	{"POST", "/accounts/{id}/deposits", "Deposits money.", &account__deposit__descriptor,
		&account__http__booked__descriptor, NULL, account_http_deposit},
	{"POST", "/accounts/{id}/checks", "Pays by check; its number may be left out.",
		&account__write_check__descriptor, &account__http__booked__descriptor, NULL,
		write_check},
	{"POST", "/accounts/{id}/withdrawals", "Withdraws cash.",
		&account__withdraw_atm__descriptor, &account__http__booked__descriptor, NULL,
		account_http_withdraw},
	{"GET", "/accounts/{id}", "Returns an account's balance.", NULL,
		&account__http__account__descriptor, NULL, show_account},
	{"GET", "/accounts/{id}/ledger", "Lists an account's transactions.", NULL, NULL,
		ledger_parameters, show_ledger},
	{"POST", "/transfers", "Sends money from one account to another.",
		&account__http__transfer_request__descriptor,
		&account__http__transfer_accepted__descriptor, NULL, account_http_transfer},
	{"GET", "/transfers/{id}", "Returns a transfer's state: pending, done or reverted.", NULL,
		NULL, NULL, show_transfer},
	{"GET", "/bank", "Returns the total of all balances, and the amount in transit.", NULL,
		NULL, NULL, show_bank},
	{0},
};

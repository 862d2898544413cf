/* The program of the protocol rows, as a module for `troupe work`; see ../README.md. */
#include <stdio.h>
#include <string.h>
#include <troupe/application.h>

#include "protocol.pb-c.h"

enum command {
	DEPOSIT,
	WITHDRAW,
	NOTE,
	FAIL,
	GUARD,
	CLOSE,
	REMIND,
	FORGET,
	NOTIFY,
	NOTIFIED,
	TRANSFER
};
enum tag {
	MOVE,
	REPORT
};

static bool change(const Bank__Wallet *wallet, int amount, struct troupe_out *out)
{
	if (wallet->balance + amount < 0) {
		return troupe_refuse(out, "only %d left [InsufficientFunds {\"balance\":%d}]",
			wallet->balance, wallet->balance);
	}
	troupe_reply(out, TROUPE_MESSAGE(bank__funds, .balance = wallet->balance + amount));
	return TROUPE_EMIT(out, bank__changed, .amount = amount);
}

static bool note(const Bank__Text *text, struct troupe_out *out)
{
	size_t size = strlen(text->text);
	char *whole = troupe_format("%*s", (int)(size * text->times), "");
	for (size_t i = 0; i < text->times; i++) {
		memcpy(whole + i * size, text->text, size);
	}
	return TROUPE_EMIT(out, bank__noted, .text = whole);
}

static bool notify(const Bank__Notice *notice, struct troupe_out *out)
{
	const struct troupe_effect effect = {.method = "PUT",
		.url = notice->url,
		.headers = (const char *[]){"X-Suite: yes", NULL},
		.json = TROUPE_MESSAGE(bank__body, .ref = notice->ref),
		.tries = 2,
		.command = "Notified",
		.message = TROUPE_MESSAGE(bank__response, .ref = notice->ref)};
	troupe_effect_handling(out, &effect, (const uint32_t[]){402, 0});
	return true;
}

static bool decide(const void *state, const struct troupe_command *in, struct troupe_out *out)
{
	const Bank__Reminder *reminder = TROUPE_AS(bank__reminder, in->message);
	const Bank__Response *got = TROUPE_AS(bank__response, in->message);
	switch (in->index) {
	case DEPOSIT:
		return change(state, TROUPE_AS(bank__amount, in->message)->amount, out);
	case WITHDRAW:
		return change(state, -TROUPE_AS(bank__amount, in->message)->amount, out);
	case NOTE:
		return note(TROUPE_AS(bank__text, in->message), out);
	case FAIL: /* C has no exceptions, so the defect is an undeclared event. */
		return TROUPE_EMIT(out, bank__funds, .balance = 1);
	case CLOSE:
		troupe_delete(out);
		return true;
	case REMIND:
		troupe_timer_after(out, reminder->name, TROUPE_SECONDS(reminder->seconds), "Note",
			TROUPE_MESSAGE(bank__text, .text = reminder->name, .times = 1));
		return true;
	case FORGET:
		troupe_timer_clear(out, reminder->name);
		return true;
	case NOTIFY:
		return notify(TROUPE_AS(bank__notice, in->message), out);
	case NOTIFIED:
		return TROUPE_EMIT(out, bank__noted,
			.text = troupe_format("%s %s %d %d %s", got->ref,
				got->ok ? "done" : "failed", got->status, got->tries, got->body));
	case TRANSFER:
		return troupe_accept(out, in->message);
	default:
		return true;
	}
}

static bool evolve(void *state, const struct troupe_event *event)
{
	Bank__Wallet *wallet = state;
	const Bank__Changed *changed = TROUPE_AS(bank__changed, event->message);
	const Bank__Noted *noted = TROUPE_AS(bank__noted, event->message);
	if (changed != NULL) {
		wallet->balance += changed->amount;
	} else if (noted != NULL) {
		TROUPE_APPEND(wallet, notes, troupe_format("%s", noted->text));
	}
	return true;
}

static bool answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	const Bank__Wallet *wallet = state;
	troupe_reply(out, TROUPE_MESSAGE(bank__funds, .balance = wallet->balance));
	return true;
}

TROUPE_RULES(wallets, .name = "wallet", .state = &bank__wallet__descriptor,
	.commands = &bank__commands__descriptor, .queries = &bank__queries__descriptor,
	.events = &bank__event__descriptor, .decide = decide, .evolve = evolve, .answer = answer);

const struct troupe_never_alone troupe_never_alone[] = {{"wallet", "Guard"}, {0}};

static void react(const struct troupe_view_event *event, struct troupe_orders *out)
{
	const Bank__Requested *request = TROUPE_AS(bank__requested, event->message);
	if (request != NULL) {
		const ProtobufCMessage *amount =
			TROUPE_MESSAGE(bank__amount, .amount = request->amount);
		const struct troupe_part parts[] = {{"wallet", request->to, "Deposit", amount},
			{"wallet", event->id, "Withdraw", amount}};
		troupe_order_together(out, MOVE, parts, 2);
	}
}

static void outcome(const struct troupe_view_event *event, const struct troupe_outcome *result,
	struct troupe_orders *out)
{
	char text[32];
	if (result->tag != MOVE) {
		return;
	}
	if (result->refused) {
		snprintf(text, sizeof(text), "refused part %d", result->refused_part);
	} else {
		snprintf(text, sizeof(text), "moved, %d left",
			TROUPE_AS(bank__funds, result->parts[1].reply)->balance);
	}
	troupe_order(out, REPORT, "wallet", event->id, "Note",
		TROUPE_MESSAGE(bank__text, .text = text, .times = 1));
}

static const char *const followed[] = {"wallet", NULL};
static const struct troupe_process transfer = {
	.name = "transfer", .types = followed, .react = react, .outcome = outcome};
static const struct troupe_aggregate *const aggregates[] = {&wallets.aggregate, NULL};
static const struct troupe_process *const processes[] = {&transfer, NULL};

const struct troupe_application troupe_application = {.abi = TROUPE_APPLICATION_ABI,
	.name = "wallets",
	.aggregates = aggregates,
	.processes = processes};

/*
 * commands.c - the aggregate "calculator_commands", the durable command queue of one value. The
 * queued commands are in its events; its state only counts them.
 */
#include "cmd/examples/calculator/commands.h"

#include <troupe/rules.h>

#include "cmd/examples/calculator/calculator.pb-c.h"

enum {
	SUBMIT,
	SETTLE
};
enum {
	SUBMITTED,
	ACCEPTED,
	REJECTED
};

struct queue {
	uint64_t waiting;
};

static bool decide_submit(
	const struct queue *queue, const Calculator__Submit *command, struct troupe_out *out)
{
	if ((command->create == NULL) == (command->update == NULL)) {
		return troupe_refuse(out, "needs either create or update");
	}
	if (queue->waiting >= CALCULATOR_WAITING_MAX) {
		return troupe_refuse(out, "too many commands wait for this value");
	}
	return TROUPE_EMIT(out, calculator__command_submitted, .command_id = command->command_id,
		.create = command->create, .update = command->update);
}

static bool decide_settle(
	const struct queue *queue, const Calculator__Settle *command, struct troupe_out *out)
{
	if (queue->waiting == 0) {
		return troupe_refuse(out, "no command waits");
	}
	if (command->event_id != NULL) {
		return TROUPE_EMIT(out, calculator__command_accepted,
			.command_id = command->command_id, .event_id = command->event_id);
	}
	return TROUPE_EMIT(out, calculator__command_rejected, .command_id = command->command_id,
		.reason = command->reason);
}

static bool submission_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const void *message = command->message;
	return command->index == SUBMIT ? decide_submit(state, message, out)
					: decide_settle(state, message, out);
}

static bool submission_evolve(void *state, const struct troupe_event *event)
{
	struct queue *queue = state;
	if (event->index == SUBMITTED) {
		queue->waiting++;
		return true;
	}
	return queue->waiting-- > 0;
}

static bool submission_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	const struct queue *queue = state;
	(void)query;
	(void)message;
	troupe_reply(out, TROUPE_MESSAGE(calculator__waiting_reply, .commands = queue->waiting));
	return true;
}

static void submission_save(const void *state, struct troupe_out *out)
{
	(void)submission_answer(state, 0, NULL, out);
}

static bool submission_restore(void *state, const ProtobufCMessage *snapshot)
{
	((struct queue *)state)->waiting =
		((const Calculator__WaitingReply *)(const void *)snapshot)->commands;
	return true;
}

static const struct troupe_command_type commands[] = {
	[SUBMIT] = {"Submit", &calculator__submit__descriptor, NULL},
	[SETTLE] = {"Settle", &calculator__settle__descriptor, NULL},
	{0},
};
static const struct troupe_event_type events[] = {
	[SUBMITTED] = {"CommandSubmitted", 1, &calculator__command_submitted__descriptor, NULL},
	[ACCEPTED] = {"CommandAccepted", 1, &calculator__command_accepted__descriptor, NULL},
	[REJECTED] = {"CommandRejected", 1, &calculator__command_rejected__descriptor, NULL},
	{0},
};
static const struct troupe_query_type queries[] = {
	{"Waiting", &calculator__waiting__descriptor, &calculator__waiting_reply__descriptor},
	{0},
};

const struct troupe_aggregate calculator_commands_aggregate = {
	.name = "calculator_commands",
	.state_size = sizeof(struct queue),
	.commands = commands,
	.queries = queries,
	.events = events,
	.decide = submission_decide,
	.evolve = submission_evolve,
	.answer = submission_answer,
	.snapshot = &calculator__waiting_reply__descriptor,
	.snapshot_version = 1,
	.save = submission_save,
	.restore = submission_restore,
};

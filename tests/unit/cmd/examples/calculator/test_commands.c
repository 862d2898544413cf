/* Commands that wait for their turn, and who carries them out. */
/* Threads: one. */
#include <stdio.h>
#include <troupe/projection.h>

#include "cmd/examples/calculator/application.h"
#include "cmd/examples/calculator/calculator.pb-c.h"
#include "cmd/examples/calculator/commands.h"
#include "tests/support/given.h"

static struct troupe_test *t;

static char *text(const char *constant)
{
	return (char *)(uintptr_t)constant;
}

static void submit(const char *id)
{
	Calculator__Submit command = CALCULATOR__SUBMIT__INIT;
	Calculator__Create create = CALCULATOR__CREATE__INIT;
	create.value = 3;
	command.command_id = text(id);
	command.create = &create;
	troupe_when(t, &command.base);
}

static void settle(const char *id, const char *event_id, const char *reason)
{
	Calculator__Settle command = CALCULATOR__SETTLE__INIT;
	command.command_id = text(id);
	command.event_id = text(event_id);
	command.reason = text(reason);
	troupe_when(t, &command.base);
}

static void tells_what_became_of_each(void **unused)
{
	(void)unused;
	Calculator__CommandAccepted accepted = CALCULATOR__COMMAND_ACCEPTED__INIT;
	Calculator__CommandRejected rejected = CALCULATOR__COMMAND_REJECTED__INIT;
	t = troupe_test_aggregate(&calculator_commands_aggregate, "v1");
	submit("c1");
	troupe_then_accepted(t, 1);
	submit("c2");
	troupe_then_accepted(t, 1);
	settle("c1", "v1:1", NULL);
	accepted.command_id = text("c1");
	accepted.event_id = text("v1:1");
	troupe_then(t, &accepted.base);
	troupe_when_replayed(t);
	troupe_when_restored(t);
	settle("c2", NULL, "too large");
	rejected.command_id = text("c2");
	rejected.reason = text("too large");
	troupe_then(t, &rejected.base);
	settle("c2", NULL, "too large");
	troupe_then_refused(t, "no command waits");
	troupe_test_free(t);
}

static void needs_one_thing_to_do(void **unused)
{
	(void)unused;
	Calculator__Submit command = CALCULATOR__SUBMIT__INIT;
	t = troupe_test_aggregate(&calculator_commands_aggregate, "v1");
	command.command_id = text("c1");
	troupe_when(t, &command.base);
	troupe_then_refused(t, "needs either create or update");
	troupe_test_free(t);
}

static void has_room_for_so_many(void **unused)
{
	(void)unused;
	Calculator__WaitingReply full = CALCULATOR__WAITING_REPLY__INIT;
	t = troupe_test_aggregate(&calculator_commands_aggregate, "v1");
	full.commands = CALCULATOR_WAITING_MAX;
	troupe_given_state(t, 1, &full.base);
	submit("c1");
	troupe_then_refused(t, "too many commands wait for this value");
	troupe_test_free(t);
}

static void when_submitted(void)
{
	t = troupe_test_application(&calculator_application);
	troupe_test_entity(t, "calculator_commands", "v1");
	Calculator__Update update = CALCULATOR__UPDATE__INIT;
	update.operation = CALCULATOR__OPERATION__MULTIPLY;
	update.value = 3;
	troupe_when_event(t, TROUPE_MESSAGE(calculator__command_submitted, .command_id = text("c1"),
				     .update = &update));
	update.parent_id = text("c1");
	troupe_then_ordered(t, "calculator", "v1", "Update", &update.base);
}

/* Neither what becomes of that nor its event needs anything more. */
static void then_settled(const ProtobufCMessage *settle)
{
	troupe_then_ordered(t, "calculator_commands", "v1", "Settle", settle);
	troupe_when_outcome(t, NULL);
	troupe_when(t, settle);
	troupe_then_accepted(t, 1);
	troupe_then_no_orders(t);
	troupe_test_free(t);
}

static void carries_out_and_settles(void **unused)
{
	(void)unused;
	when_submitted();
	troupe_when_outcome(t, &(struct troupe_outcome){.seq = 1204});
	then_settled(TROUPE_MESSAGE(
		calculator__settle, .command_id = text("c1"), .event_id = text("v1:1204")));
}

static void settles_a_refusal_with_its_reason(void **unused)
{
	(void)unused;
	when_submitted();
	troupe_when_outcome(t, &(struct troupe_outcome){.refused = true, .error = "too large"});
	then_settled(TROUPE_MESSAGE(
		calculator__settle, .command_id = text("c1"), .reason = text("too large")));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(tells_what_became_of_each),
		cmocka_unit_test(needs_one_thing_to_do),
		cmocka_unit_test(has_room_for_so_many),
		cmocka_unit_test(carries_out_and_settles),
		cmocka_unit_test(settles_a_refusal_with_its_reason),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}

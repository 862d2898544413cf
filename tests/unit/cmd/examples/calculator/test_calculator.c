/* Threads: one. */
#include <math.h>

#include "cmd/examples/calculator/calculator.h"
#include "cmd/examples/calculator/calculator.pb-c.h"
#include "tests/support/given.h"

static struct troupe_test *t;

static void create(double number)
{
	Calculator__Create command = CALCULATOR__CREATE__INIT;
	command.value = number;
	troupe_when(t, &command.base);
}

static void update(Calculator__Operation operation, double operand)
{
	Calculator__Update command = CALCULATOR__UPDATE__INIT;
	command.operation = operation;
	command.value = operand;
	troupe_when(t, &command.base);
}

static void given_value(double number)
{
	t = troupe_test_aggregate(&calculator_aggregate, "v1");
	create(number);
	troupe_then_accepted(t, 1);
}

static void then_value(double number)
{
	Calculator__Result reply = CALCULATOR__RESULT__INIT;
	reply.value = number;
	troupe_then_reply(t, &reply.base);
}

static void multiplies_3_by_3(void **unused)
{
	(void)unused;
	Calculator__ValueCreated created = CALCULATOR__VALUE_CREATED__INIT;
	Calculator__ValueUpdated updated = CALCULATOR__VALUE_UPDATED__INIT;
	Calculator__Value query = CALCULATOR__VALUE__INIT;
	given_value(3);
	created.parent_id = (char *)(uintptr_t)"c-1";
	created.value = 3;
	troupe_then(t, &created.base);
	troupe_given_command_id(t, "c-2", 3);
	update(CALCULATOR__OPERATION__MULTIPLY, 3);
	updated.parent_id = (char *)(uintptr_t)"c-2";
	updated.operation = CALCULATOR__OPERATION__MULTIPLY;
	updated.operand = 3;
	updated.value = 9;
	troupe_then(t, &updated.base);
	then_value(9);
	troupe_when_replayed(t);
	troupe_when_restored(t);
	troupe_when(t, &query.base);
	then_value(9);
	troupe_test_free(t);
}

static void adds_and_multiplies_in_order(void **unused)
{
	(void)unused;
	given_value(2);
	update(CALCULATOR__OPERATION__ADD, 1);
	update(CALCULATOR__OPERATION__MULTIPLY, 10);
	then_value(30);
	update(CALCULATOR__OPERATION__ADD, -0.5);
	then_value(29.5);
	update(CALCULATOR__OPERATION__MULTIPLY, 0);
	then_value(0);
	troupe_when_replayed(t);
	troupe_test_free(t);
}

static void refuses_to_create_twice(void **unused)
{
	(void)unused;
	given_value(1);
	create(1);
	troupe_then_refused(t, "value with id v1 exists already");
	troupe_test_free(t);
}

static void refuses_to_update_what_does_not_exist(void **unused)
{
	(void)unused;
	Calculator__Value query = CALCULATOR__VALUE__INIT;
	t = troupe_test_aggregate(&calculator_aggregate, "v1");
	update(CALCULATOR__OPERATION__ADD, 1);
	troupe_then_refused(t, "value with id v1 does not exist");
	troupe_when(t, &query.base);
	troupe_then_refused(t, "calculator/v1 has no events");
	troupe_test_free(t);
}

static void refuses_results_that_are_not_finite(void **unused)
{
	(void)unused;
	given_value(1e308);
	update(CALCULATOR__OPERATION__MULTIPLY, 10);
	troupe_then_refused(t, "the result is too large");
	update(CALCULATOR__OPERATION__ADD, 1e308);
	troupe_then_refused(t, "the result is too large");
	update(CALCULATOR__OPERATION__MULTIPLY, -10);
	troupe_then_refused(t, "the result is too large");
	troupe_test_free(t);
}

static void refuses_operands_that_are_not_finite(void **unused)
{
	(void)unused;
	static const double bad[] = {NAN, INFINITY, -INFINITY};
	given_value(1);
	for (int i = 0; i < 3; i++) {
		create(bad[i]);
		troupe_then_refused(t, "value must be a finite number");
		update(CALCULATOR__OPERATION__ADD, bad[i]);
		troupe_then_refused(t, "value must be a finite number");
		update(CALCULATOR__OPERATION__MULTIPLY, bad[i]);
		troupe_then_refused(t, "value must be a finite number");
	}
	troupe_test_free(t);
}

static void refuses_operations_it_does_not_know(void **unused)
{
	(void)unused;
	given_value(1);
	update((Calculator__Operation)4, 2);
	troupe_then_refused(t, "operation must be ADD or MULTIPLY");
	troupe_test_free(t);
}

static void names_binary_command_ids_in_hex(void **unused)
{
	(void)unused;
	Calculator__ValueCreated created = CALCULATOR__VALUE_CREATED__INIT;
	t = troupe_test_aggregate(&calculator_aggregate, "v1");
	troupe_given_command_id(t, "\x00\xff\x7f", 3);
	create(1);
	created.parent_id = (char *)(uintptr_t)"00ff7f";
	created.value = 1;
	troupe_then(t, &created.base);
	troupe_test_free(t);
}

static void calls_impossible_events_contradictions(void **unused)
{
	(void)unused;
	Calculator__ValueCreated created = CALCULATOR__VALUE_CREATED__INIT;
	Calculator__ValueUpdated updated = CALCULATOR__VALUE_UPDATED__INIT;
	t = troupe_test_aggregate(&calculator_aggregate, "v1");
	created.parent_id = updated.parent_id = (char *)(uintptr_t)"c";
	updated.operation = CALCULATOR__OPERATION__ADD;
	troupe_then_contradicts(t, &updated.base);
	created.value = INFINITY;
	troupe_then_contradicts(t, &created.base);
	created.value = 1;
	troupe_given(t, &created.base);
	troupe_then_contradicts(t, &created.base);
	updated.value = NAN;
	troupe_then_contradicts(t, &updated.base);
	troupe_test_free(t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(multiplies_3_by_3),
		cmocka_unit_test(adds_and_multiplies_in_order),
		cmocka_unit_test(refuses_to_create_twice),
		cmocka_unit_test(refuses_to_update_what_does_not_exist),
		cmocka_unit_test(refuses_results_that_are_not_finite),
		cmocka_unit_test(refuses_operands_that_are_not_finite),
		cmocka_unit_test(refuses_operations_it_does_not_know),
		cmocka_unit_test(names_binary_command_ids_in_hex),
		cmocka_unit_test(calls_impossible_events_contradictions),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}

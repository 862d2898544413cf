/* Threads: one. */
#include <stdio.h>

#include "persistence/pid_table.h"
#include "tests/support/test.h"

#define KEYS 700u

struct entry {
	struct rt_bytes pid;
	uint32_t number;
};

static struct rt_bytes key_of(uint32_t number)
{
	static char text[16];
	snprintf(text, sizeof(text), "a|%u", number);
	return rt_bytes_str(text);
}

static void removing_an_entry_leaves_all_others(void **state)
{
	(void)state;
	struct ps_pid_table table = {.entry_size = sizeof(struct entry)};
	for (uint32_t i = 0; i < KEYS; i++) {
		((struct entry *)ps_pid_table_put(&table, key_of(i)))->number = i;
	}
	for (uint32_t gone = 0; gone < KEYS; gone++) {
		ps_pid_table_remove(&table, key_of(gone));
		ps_pid_table_remove(&table, key_of(gone));
		assert_null(ps_pid_table_find(&table, key_of(gone)));
		assert_int_equal(table.count, KEYS - gone - 1);
		for (uint32_t i = gone + 1; i < KEYS; i++) {
			const struct entry *entry = ps_pid_table_find(&table, key_of(i));
			assert_true(entry != NULL && entry->number == i);
		}
	}
	assert_int_equal(((struct entry *)ps_pid_table_put(&table, key_of(1)))->number, 0);
	ps_pid_table_clear(&table);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(removing_an_entry_leaves_all_others)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* A process that is killed in the middle of commits leaves rows and offsets that agree, and nothing
 * less than what it was told is committed. */
/* Threads: one. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "runtime/base/random.h"
#include "tests/support/postgres.h"
#include "tests/support/viewbed.h"

#define ROUNDS    20
#define PER_BATCH 37

static struct rt_random dice;

/* Goes on where the view stands: 37 events of a shard for each batch, each adds one to an item.
 * Tells of every commit. Asserts nothing: it is not the process of the test. */
static void write_for_ever(struct viewbed *bed, int told)
{
	struct ps_view *view = NULL;
	struct rt_errinfo info = {0};
	bool mine[BED_SHARDS];
	uint64_t offsets[BED_SHARDS];
	if (ps_view_open(&bed->options, &view, NULL, &info) != RT_OK ||
		ps_view_share(view, 10000, mine, NULL, &info) != RT_OK ||
		ps_view_offsets(view, offsets, &info) != RT_OK) {
		fprintf(stderr, "writer: %s\n", info.text);
		_exit(1);
	}
	for (uint64_t total = 0;; total += PER_BATCH) {
		uint32_t shard = rt_random_below(&dice, BED_SHARDS);
		if (ps_view_begin(view, &info) != RT_OK) {
			break;
		}
		for (int i = 0; i < PER_BATCH; i++) {
			offsets[shard]++;
			if (!bed_add(view, rt_random_below(&dice, 5000), 1)) {
				break;
			}
			ps_view_advance(view, shard, offsets[shard], 0);
		}
		if (ps_view_commit(view, &info) != RT_OK) {
			break;
		}
		uint64_t now = total + PER_BATCH;
		if (write(told, &now, sizeof(now)) != (ssize_t)sizeof(now)) {
			break;
		}
	}
	fprintf(stderr, "writer: %s\n", info.text);
	_exit(1);
}

/* The sum of the offsets, which is the sum of the rows. */
static uint64_t check(struct viewbed *bed)
{
	char text[64];
	uint64_t offsets[BED_SHARDS];
	uint64_t total = 0;
	struct rt_errinfo info = {0};
	if (viewbed_query(bed, "SELECT coalesce(sum(sum), 0) AS n FROM item", text, sizeof(text),
		    offsets, &info) != RT_OK) {
		fail_msg("%s", info.text);
	}
	for (uint32_t i = 0; i < BED_SHARDS; i++) {
		total += offsets[i];
	}
	assert_int_equal(strtoull(text, NULL, 10), total);
	return total;
}

static void rows_and_offsets_agree_after_a_kill(void **state)
{
	struct viewbed *bed = *state;
	uint64_t before = 0;
	rt_random_seed(&dice, 20261129);
	ps_view_close(viewbed_alone(bed));
	for (int round = 0; round < ROUNDS; round++) {
		int pipes[2];
		uint64_t told = 0;
		assert_int_equal(pipe(pipes), 0);
		(void)rt_random_next(&dice);
		(void)fflush(NULL);
		pid_t pid = fork();
		if (pid == 0) {
			close(pipes[0]);
			write_for_ever(bed, pipes[1]);
		}
		close(pipes[1]);
		if (round == ROUNDS - 1) { /* At least one commit, however busy the machine is. */
			assert_int_equal(read(pipes[0], &told, sizeof(told)), sizeof(told));
		}
		usleep(20000 + rt_random_below(&dice, 100000));
		kill(pid, SIGKILL);
		while (read(pipes[0], &told, sizeof(told)) == (ssize_t)sizeof(told)) {
		}
		close(pipes[0]);
		int status = 0;
		assert_int_equal(waitpid(pid, &status, 0), pid);
		assert_true(WIFSIGNALED(status));
		uint64_t now = check(bed);
		assert_true(now >= before + told);
		before = now;
	}
	assert_true(before > 0);
	ps_view_close(viewbed_alone(bed));
}

static void a_server_that_died_is_found_again(void **state)
{
	struct viewbed *bed = *state;
	struct rt_errinfo info = {0};
	bool mine[BED_SHARDS];
	uint64_t offsets[BED_SHARDS];
	if (!bed->postgres) {
		skip();
	}
	struct ps_view *view = viewbed_alone(bed);
	viewbed_begin(view);
	assert_true(bed_add(view, 1, 1));
	ps_view_advance(view, 0, 1, 0);
	viewbed_commit(view);
	viewbed_begin(view);
	assert_true(bed_add(view, 1, 1));
	ps_view_advance(view, 0, 2, 0);
	postgres_kill();
	assert_err(ps_view_commit(view, &info), RT_E_IO);
	assert_err(ps_view_begin(view, &info), RT_E_UNAVAILABLE);
	assert_non_null(strstr(info.text, "PostgreSQL: "));
	assert_err(ps_view_share(view, 10000, mine, NULL, &info), RT_E_UNAVAILABLE);
	postgres_restart();
	assert_err(ps_view_share(view, 10000, mine, NULL, &info), RT_OK);
	assert_err(ps_view_offsets(view, offsets, &info), RT_OK);
	assert_int_equal(offsets[0], 1);
	viewbed_begin(view);
	struct troupe_value key = troupe_integer(1);
	struct troupe_value row[ITEM_COLUMNS];
	assert_int_equal(troupe_tx_get(ps_view_tx(view), BED_ITEM, &key, row), 1);
	assert_true(bed_add(view, 1, 1));
	ps_view_advance(view, 0, 2, 0);
	viewbed_commit(view);
	assert_int_equal(check(bed), 2);
	/* While project() asks for a row: the database's fault, not the event's. */
	viewbed_begin(view);
	postgres_kill();
	assert_int_equal(troupe_tx_get(ps_view_tx(view), BED_ITEM, &key, row), -1);
	assert_true(ps_view_unavailable(view));
	ps_view_rollback(view);
	postgres_restart();
	viewbed_begin(view);
	assert_int_equal(troupe_tx_get(ps_view_tx(view), BED_ITEM, &key, row), 1);
	assert_int_equal(row[ITEM_SUM].integer, 2);
	viewbed_commit(view);
	ps_view_close(view);
}

static const struct CMUnitTest tests[] = {
	cmocka_unit_test_setup(rows_and_offsets_agree_after_a_kill, viewbed_setup),
	cmocka_unit_test_setup(a_server_that_died_is_found_again, viewbed_setup),
};
VIEWBED_MAIN(tests)

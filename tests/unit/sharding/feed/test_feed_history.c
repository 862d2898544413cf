/* Positions of a store that is put back from a copy, as people do it: the stopped node's folder. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/event_page.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"
#include "tests/support/coin.h"
#include "tests/support/nodecall.h"
#include "tests/support/test.h"

#define SHARDS 8u

static const struct troupe_aggregate *const aggregates[] = {&coin_aggregate, NULL};

typedef char position[PR_POSITION_MAX(SHARDS)];

static void open_node(struct t_node *t)
{
	t_node_open(t, aggregates, &(struct sh_node_options){.shard_count = SHARDS, .threads = 2});
}

static void deposit(struct t_node *t, unsigned count)
{
	char path[32];
	for (unsigned i = 0; i < count; i++) {
		snprintf(path, sizeof(path), "coin/e%u", i % 16);
		assert_int_equal(t_call(t, TROUPE__KIND__KIND_COMMAND, path, "Deposit",
					 "{\"amount\":1}", NULL, 0),
			0);
	}
}

struct asked {
	uint32_t code, events;
	char error[512];
	position at;
};

static struct asked ask(struct t_node *t, const char *from, bool marked, int shard)
{
	uint8_t bytes[1024];
	uint32_t shards[1] = {(uint32_t)shard};
	struct asked asked = {0};
	struct t_call call = {0};
	Troupe__ReadFeed request = TROUPE__READ_FEED__INIT;
	request.position = (char *)(uintptr_t)from;
	request.marked = marked;
	request.n_shards = shard >= 0;
	request.shards = shards;
	assert_true(troupe__read_feed__get_packed_size(&request) <= sizeof(bytes));
	size_t size = troupe__read_feed__pack(&request, bytes);
	t_submit(t, &call, TROUPE__KIND__KIND_PING, "coin/a", "", "");
	t_wait(&call);
	call.call.in = (struct pr_call){
		.kind = TROUPE__KIND__KIND_FEED, .payload = rt_bytes_of(bytes, size)};
	sh_node_submit(t->node, &call.call);
	asked.code = t_wait(&call);
	memcpy(asked.error, call.error, sizeof(asked.error));
	struct pr_page page;
	if (asked.code == 0) {
		assert_true(pr_page_read(call.call.out.payload, &page));
		assert_true(page.position.size < sizeof(asked.at));
		memcpy(asked.at, page.position.data, page.position.size);
		asked.events = page.events;
	}
	t_end(&call);
	return asked;
}

static void copy_folder(const char *from, const char *to)
{
	char command[256];
	snprintf(command, sizeof(command), "rm -rf '%s' && cp -a '%s' '%s'", to, from, to);
	assert_int_equal(system(command), 0);
}

static void put_back(struct t_node *t, const char *copy)
{
	t_node_close(t);
	copy_folder(copy, t->dir);
	t_node_reopen(t);
}

static void a_position_of_another_past_is_gone(void **state)
{
	(void)state;
	struct t_node t;
	char copy[80];
	open_node(&t);
	snprintf(copy, sizeof(copy), "%s.copy", t.dir);
	deposit(&t, 40);
	struct asked before = ask(&t, "end", true, -1);
	assert_int_equal(before.code, 0);
	assert_memory_equal(before.at, "f2.", 3);
	t_node_close(&t);
	copy_folder(t.dir, copy);
	t_node_reopen(&t);
	assert_int_equal(ask(&t, before.at, true, -1).code, 0);
	deposit(&t, 40);
	struct asked after = ask(&t, before.at, true, -1);
	assert_int_equal(after.code, 0);
	assert_true(after.events > 40);

	/* The same offsets are there again, with other events. */
	put_back(&t, copy);
	deposit(&t, 60);
	struct asked old = ask(&t, after.at, false, -1);
	assert_int_equal(old.code, TROUPE__CODE__CODE_GONE);
	assert_non_null(strstr(old.error, "shard 0: offset "));
	assert_non_null(strstr(old.error, "restored from a backup"));
	for (int i = 0; i < (int)SHARDS; i++) {
		assert_int_equal(ask(&t, after.at, true, i).code, TROUPE__CODE__CODE_GONE);
	}

	/* A position of before the copy is still good. */
	struct asked good = ask(&t, before.at, true, -1);
	assert_int_equal(good.code, 0);
	assert_true(good.events > 60);
	t_node_remove(&t);
	snprintf(copy, sizeof(copy), "rm -rf '%s.copy'", t.dir);
	assert_int_equal(system(copy), 0);
}

static void a_position_beyond_the_log_is_gone(void **state)
{
	(void)state;
	struct t_node t;
	open_node(&t);
	deposit(&t, 40);
	uint64_t at[SHARDS];
	position far;
	struct asked end = ask(&t, "end", false, -1);
	assert_memory_equal(end.at, "f1.", 3);
	assert_int_equal(ask(&t, end.at, false, -1).code, 0);
	assert_true(pr_position_parse(end.at, at, SHARDS));
	at[5]++;
	pr_position_print(at, SHARDS, far);
	struct asked beyond = ask(&t, far, false, -1);
	assert_int_equal(beyond.code, TROUPE__CODE__CODE_GONE);
	assert_non_null(strstr(beyond.error, "shard 5: offset "));
	assert_int_equal(ask(&t, far, false, 4).code, 0); /* that shard is not asked for */
	t_node_remove(&t);
}

/* Each start begins a term: there are more of them than marks that are remembered. */
static void every_place_keeps_its_mark(void **state)
{
	(void)state;
	struct t_node t;
	position places[8];
	open_node(&t);
	for (int life = 0; life < 8; life++) {
		deposit(&t, 10);
		struct asked end = ask(&t, "end", true, -1);
		assert_int_equal(end.code, 0);
		memcpy(places[life], end.at, sizeof(end.at));
		t_node_reopen(&t);
	}
	for (int life = 7; life >= 0; life--) {
		uint64_t at[SHARDS];
		uint32_t marks[SHARDS];
		assert_int_equal(ask(&t, places[life], true, -1).code, 0);
		assert_true(pr_position_parse_marked(places[life], at, marks, SHARDS));
		for (uint32_t shard = 0; shard < SHARDS; shard++) {
			position other;
			uint32_t mark = marks[shard];
			marks[shard] = mark == 1 ? 2 : 1;
			pr_position_print_marked(at, marks, SHARDS, other);
			marks[shard] = mark;
			assert_int_equal(ask(&t, other, true, -1).code, TROUPE__CODE__CODE_GONE);
		}
	}
	t_node_remove(&t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_position_of_another_past_is_gone),
		cmocka_unit_test(a_position_beyond_the_log_is_gone),
		cmocka_unit_test(every_place_keeps_its_mark),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}

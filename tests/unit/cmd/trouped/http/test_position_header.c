/* What X-Position and X-Depends-On may say. */
#include <string.h>

#include "cmd/trouped/http/position_header.h"
#include "tests/support/test.h"

static struct td_position position;

static enum td_position_read first(const char *text)
{
	td_position_begin(&position, text);
	return td_position_next(&position);
}

/* The event that was read is at a place of its own; the text ends behind it. */
static void assert_event(const char *type, const char *id, uint64_t seq)
{
	assert_int_equal(position.type.size, strlen(type));
	assert_memory_equal(position.type.data, type, position.type.size);
	assert_int_equal(position.id.size, strlen(id));
	assert_memory_equal(position.id.data, id, position.id.size);
	assert_int_equal(position.seq, seq);
}

static void assert_places(const char *expected)
{
	char token[PR_POSITION_MAX(SH_SHARDS_MAX)];
	pr_position_print(position.offsets, SH_SHARDS_MAX, token);
	assert_string_equal(token, expected);
}

static void names_an_event_by_its_entity(void **state)
{
	(void)state;
	assert_int_equal(first("account|a:b|c:7"), TD_POSITION_EVENT);
	assert_event("account", "a:b|c", 7); /* the node refuses such an id */
	td_position_add(&position, (struct pr_shard_offset){3, 9});
	assert_int_equal(td_position_next(&position), TD_POSITION_END);
	assert_places("f1....9");
}

static void takes_lists_of_all_forms(void **state)
{
	(void)state;
	assert_int_equal(first("5:2, f1..4...6 ,account|x:1,5:1"), TD_POSITION_EVENT);
	td_position_add(&position, (struct pr_shard_offset){1, 3});
	assert_int_equal(td_position_next(&position), TD_POSITION_END);
	assert_places("f1..4...6.2"); /* the highest of each shard */
}

static void refuses_what_is_none_of_them(void **state)
{
	(void)state;
	const char *const wrong[] = {"x", "1", "1:", ":1", "account|", "account|x",
		"account|x:", "account|x:y", "account|:1", "|x:1", "account|x:0",
		"account|x:1234567890123456789", "1:1,,2:2", "f1.x", "1024:1"};
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		assert_int_equal(first(wrong[i]), TD_POSITION_MALFORMED);
	}
	assert_int_equal(first(""), TD_POSITION_END);
}

static const char *const ids[] = {"Smith,Ann", "a:1,5", "52:30,13:24", "Zo\xc3\xab", "\xe5\xa4\xa7",
	"100%", "%41", "a%2Cb", "say\"so\"", "a\\b", "x/y;z=1", ",", ":", "a,b,c"};

static void carries_every_id_in_ascii(void **state)
{
	(void)state;
	struct pr_buffer text = {0};
	for (size_t i = 0; i < sizeof(ids) / sizeof(ids[0]); i++) {
		td_position_write(&text, rt_bytes_str("account"), rt_bytes_str(ids[i]), i + 1);
	}
	pr_buffer_add(&text, "", 1);
	for (const char *at = text.data; *at != '\0'; at++) {
		assert_true(*at > ' ' && *at < 0x7f);
	}
	td_position_begin(&position, text.data);
	for (size_t i = 0; i < sizeof(ids) / sizeof(ids[0]); i++) {
		assert_int_equal(td_position_next(&position), TD_POSITION_EVENT);
		assert_event("account", ids[i], i + 1);
	}
	assert_int_equal(td_position_next(&position), TD_POSITION_END);
	pr_buffer_clear(&text);
}

static void reads_ids_that_were_written_as_they_are(void **state)
{
	(void)state;
	assert_int_equal(first("account|Smith,Ann:1,account|Zo\xc3\xab:2"), TD_POSITION_EVENT);
	assert_event("account", "Smith,Ann", 1);
	assert_int_equal(td_position_next(&position), TD_POSITION_EVENT);
	assert_event("account", "Zo\xc3\xab", 2);
	assert_int_equal(first("account|100%:3"), TD_POSITION_EVENT);
	assert_event("account", "100%", 3);
}

static void holds_as_many_shards_as_there_can_be(void **state)
{
	(void)state;
	static uint64_t offsets[SH_SHARDS_MAX];
	char token[PR_POSITION_MAX(SH_SHARDS_MAX)];
	for (uint32_t i = 0; i < SH_SHARDS_MAX; i++) {
		offsets[i] = (UINT64_C(1) << 40) + i;
	}
	pr_position_print(offsets, SH_SHARDS_MAX, token);
	assert_int_equal(first(token), TD_POSITION_END);
	assert_memory_equal(position.offsets, offsets, sizeof(offsets));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(names_an_event_by_its_entity),
		cmocka_unit_test(takes_lists_of_all_forms),
		cmocka_unit_test(refuses_what_is_none_of_them),
		cmocka_unit_test(carries_every_id_in_ascii),
		cmocka_unit_test(reads_ids_that_were_written_as_they_are),
		cmocka_unit_test(holds_as_many_shards_as_there_can_be),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}

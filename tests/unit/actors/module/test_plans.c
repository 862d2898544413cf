/* What a decision may ask for, the keys of effects, and what an outcome's command is told. */
#include <jansson.h>
#include <stdio.h>

#include "actors/catalog/declared.h"
#include "actors/module/plans.h"
#include "proto/field.h"
#include "proto/validate.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

static const char declaration[] =
	"{\"name\":\"t\",\"protobuf\":%s,\"commands\":[{\"name\":\"Told\",\"message\":\"Told\"}],"
	"\"messages\":[{\"name\":\"Told\",\"fields\":["
	"{\"name\":\"ok\",\"type\":\"bool\",\"number\":1},"
	"{\"name\":\"status\",\"type\":\"string\",\"number\":2},"
	"{\"name\":\"body\",\"type\":\"string\",\"number\":3},"
	"{\"name\":\"tries\",\"type\":\"int64\",\"number\":300}]}]}";

static struct ac_registry *registry;
static const struct ac_type *types[2]; /* JSON, protobuf */
static struct rt_arena arena;
static struct ac_planning planning;
static struct rt_errinfo info;

static int set_up(void **state)
{
	(void)state;
	registry = ac_registry_new();
	rt_arena_init(&arena, 0, 0);
	for (int i = 0; i < 2; i++) {
		char text[500];
		struct rt_bytes packed;
		snprintf(text, sizeof(text), declaration, i == 0 ? "false" : "true");
		assert_err(pr_json_parse(&troupe__work__type__descriptor, rt_bytes_str(text),
				   &packed, &info),
			RT_OK);
		void *type = pr_validate_unpack(&troupe__work__type__descriptor, NULL, packed);
		assert_err(ac_registry_declare(registry, type, &types[i], &info), RT_OK);
		protobuf_c_message_free_unpacked(type, NULL);
		rt_bytes_free(packed);
	}
	planning = (struct ac_planning){.type = types[0],
		.pid = rt_bytes_str("t|1"),
		.command_id = rt_bytes_str("c-1"),
		.time_ms = 1000,
		.after_ms = 1500};
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	rt_arena_done(&arena);
	ac_registry_free(registry);
	return 0;
}

/* Of an Outcome as JSON; *out is its last timer. */
static rt_err plan(const char *outcome, struct ps_timer *out)
{
	struct rt_bytes packed, timers, one;
	assert_err(pr_json_parse(&troupe__work__outcome__descriptor, rt_bytes_str(outcome), &packed,
			   &info),
		RT_OK);
	rt_err err = ac_plans_read(&planning, packed, &arena, &timers, &info);
	while (err == RT_OK && ps_timers_next(&timers, &one, out)) {
	}
	rt_bytes_free(packed);
	return err;
}

static struct ps_timer planned(const char *outcome)
{
	struct ps_timer timer = {0};
	assert_err(plan(outcome, &timer), RT_OK);
	return timer;
}

static void assert_text(struct rt_bytes found, const char *expected)
{
	assert_string_equal(rt_arena_copy(&arena, found.data, found.size), expected);
}

#define TIMER(...)  "{\"timers\":[" #__VA_ARGS__ "]}"
#define EFFECT(...) "{\"effects\":[" #__VA_ARGS__ "]}"

static void times_and_destinations_are_worked_out(void **state)
{
	(void)state;
	assert_int_equal(
		planned(TIMER({"name" : "a", "command" : "Told", "after_ms" : 7})).due_ms, 1507);
	assert_int_equal(planned(TIMER({"name" : "a", "command" : "Told", "at_ms" : 7})).due_ms, 7);
	assert_int_equal(planned(TIMER({"name" : "a", "at_ms" : 7})).due_ms, 0);
	assert_text(
		planned(EFFECT({"url" : "HTTPS://Mail.Example?a@b"})).queue, "mail.example:443");
	assert_text(planned(EFFECT({"url" : "http://[::1]:080/"})).queue, "[::1]:80");
}

static void what_is_wrong_is_named(void **state)
{
	(void)state;
	static const char *const rows[][2] = {
		{TIMER({"name" : "$a", "command" : "Told"}), "a leading $, found \"$a\""},
		{TIMER({"name" : "a", "command" : "Tell"}), "timer a: t has no command \"Tell\""},
		{TIMER({"name" : "a", "command" : "Told", "after_ms" : "18446744073709551615"}),
			"beyond the year 9999"},
		{TIMER({"name" : "a", "command" : "Told", "payload" : "WzFd"}), "timer a: "},
		{EFFECT({"url" : "ftp://a/"}), "expected http://"},
		{EFFECT({"url" : "http://me:secret@a/"}), "has a user or password"},
		{EFFECT({"url" : "http://a\\@b/"}), "byte 9 must be percent-encoded as %5C"},
		{EFFECT({"url" : "http://a/b c"}), "byte 11 must be percent-encoded as %20"},
		{EFFECT({"url" : "http://a:65536/"}), "a port from 1 to 65535"},
		{EFFECT({"url" : "http://a%2eb/"}), "expected a host"},
		{EFFECT({"url" : "http:///"}), "expected a host"},
		{EFFECT({"url" : "http://a", "method" : "post"}), "found \"post\""},
		{EFFECT({"url" : "http://a", "headers" : ["X: secret\r\nY: 2"]}),
			"header 1: the header's value must not contain control"},
		{EFFECT({"url" : "http://a", "headers" : ["secret"]}),
			"header 1: expected Name: value"},
		{EFFECT({"url" : "http://a", "headers" : ["Webhook-Id: 1"]}),
			"header 1: only the node may set"},
		{EFFECT({"url" : "http://a", "done" : [99]}), "found 99"},
		{EFFECT({"url" : "http://a", "timeout_ms" : 300001}),
			"timeout_ms: 300001, at most 300000"},
		{EFFECT({"url" : "http://a", "payload" : "e30="}), "no command for it"},
	};
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct ps_timer timer;
		if (plan(rows[i][0], &timer) == RT_OK || strstr(info.text, rows[i][1]) == NULL ||
			strstr(info.text, "secret@") != NULL ||
			strstr(info.text, "secret\r") != NULL) {
			fail_msg("%s: %s", rows[i][0], info.text);
		}
	}
}

/* The tests of the Python and TypeScript packages read the same cases. */
static void headers_follow_the_rules_of_all_languages(void **state)
{
	(void)state;
	json_t *cases = json_load_file("tests/fixtures/effect_headers.json", 0, NULL);
	assert_true(json_array_size(cases) > 0);
	for (size_t i = 0; i < json_array_size(cases); i++) {
		const char *name, *value;
		int valid;
		char line[100];
		assert_int_equal(json_unpack(json_array_get(cases, i), "{s:s,s:s,s:b}", "name",
					 &name, "value", &value, "valid", &valid),
			0);
		snprintf(line, sizeof(line), "%s: %s", name, value);
		if ((ac_effect_check_header(line) == NULL) != (valid != 0)) {
			fail_msg("%s", line);
		}
	}
	json_decref(cases);
}

static void a_key_follows_from_the_command_and_not_from_its_time(void **state)
{
	(void)state;
	struct rt_bytes keys[6] = {planned(EFFECT({"url" : "http://a"})).name};
	planning.time_ms++;
	assert_true(rt_bytes_equal(planned(EFFECT({"url" : "http://a"})).name, keys[0]));
	keys[1] = planned(EFFECT({"url" : "http://a"}, {"url" : "http://a"})).name;
	keys[2] = planned(EFFECT({"url" : "http://a/b"})).name;
	planning.seq++;
	keys[3] = planned(EFFECT({"url" : "http://a"})).name;
	planning.pid = rt_bytes_str("t|2");
	keys[4] = planned(EFFECT({"url" : "http://a"})).name;
	planning.command_id = rt_bytes_str("c-2");
	keys[5] = planned(EFFECT({"url" : "http://a"})).name;
	for (size_t i = 1; i < 6; i++) {
		for (size_t k = 0; k < i; k++) {
			assert_false(rt_bytes_equal(keys[i], keys[k]));
		}
	}
}

static void an_outcome_fills_the_fields_of_its_names_and_types(void **state)
{
	(void)state;
	const struct ac_outcome outcome = {true, 201, 3, rt_bytes_str("a\"b"), rt_bytes_str("")};
	struct ps_timer effect = {.command = rt_bytes_str("Told"),
		.json = true,
		.payload = rt_bytes_str(
			"{ \"status\":\"x,\\\"}\", \"ok\" : false,\"more\":{\"ok\":[1,2]} }")};
	assert_text(ac_outcome_payload(types[0], &effect, &outcome, &arena),
		"{\"ok\":true,\"body\":\"a\\\"b\",\"tries\":3,\"status\":\"x,\\\"}\",\"more\":{"
		"\"ok\":[1,2]} }");
	effect = (struct ps_timer){
		.command = effect.command, .payload = rt_bytes_str("\x12\x01x\x1a\x01y")};
	struct pr_buffer text = {0};
	assert_err(pr_json_print(ac_type_aggregate(types[1])->commands[0].message,
			   ac_outcome_payload(types[1], &effect, &outcome, &arena), &text, &info),
		RT_OK);
	assert_text(rt_bytes_of(text.data, text.size),
		"{\"ok\":true,\"status\":\"x\",\"body\":\"a\\\"b\",\"tries\":3}");
	pr_buffer_clear(&text);
}

/* A worker's bytes are not trusted: what passes is a record that every follower reads. */
static void whatever_passes_can_be_stored(void **state)
{
	(void)state;
	static const char outcome[] =
		"{\"timers\":[{\"name\":\"a\",\"command\":\"Told\",\"payload\":\"e30=\",\"at_ms\":"
		"9}],"
		"\"effects\":[{\"url\":\"http://[::1]:8/\",\"headers\":[\"A: b\"],\"done\":[204],"
		"\"command\":\"Told\",\"payload\":\"e30=\"}]}";
	struct rt_bytes packed, timers;
	struct rt_random random;
	uint32_t passed = 0;
	rt_random_seed(&random, 26);
	assert_err(pr_json_parse(&troupe__work__outcome__descriptor, rt_bytes_str(outcome), &packed,
			   &info),
		RT_OK);
	for (uint32_t run = 0; run < 20000; run++) {
		uint8_t *bytes = memcpy(malloc(packed.size), packed.data, packed.size);
		for (uint32_t i = 0; i <= run % 3; i++) {
			bytes[rt_random_next(&random) % packed.size] =
				(uint8_t)rt_random_next(&random);
		}
		planning.type = types[run % 2];
		if (ac_plans_read(&planning, rt_bytes_of(bytes, packed.size), &arena, &timers,
			    &info) == RT_OK) {
			assert_true(ps_timers_check(timers));
			passed++;
		}
		free(bytes);
		rt_arena_reset(&arena);
	}
	assert_in_range(passed, 300, 15000);
	rt_bytes_free(packed);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(times_and_destinations_are_worked_out),
		CASE(what_is_wrong_is_named),
		CASE(headers_follow_the_rules_of_all_languages),
		CASE(a_key_follows_from_the_command_and_not_from_its_time),
		CASE(an_outcome_fills_the_fields_of_its_names_and_types),
		CASE(whatever_passes_can_be_stored),
	};
	return cmocka_run_group_tests_name("actors/plans", tests, NULL, NULL);
}

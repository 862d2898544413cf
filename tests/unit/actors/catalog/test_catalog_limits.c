/* The shares of the catalog, and what comes back when releases are dropped. */
/* Threads: one. */
#include <stdio.h>

#include "actors/catalog/catalog.h"
#include "actors/catalog/declared_core.h"
#include "actors/catalog/features.h"
#include "actors/catalog/releases.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "tests/support/test.h"

#define BUDGET (1024u * 1024u)

static struct rt_errinfo info;
static struct ac_registry *registry;
static struct {
	struct rt_bytes *at;
	size_t count, cap;
} entries;

/* A release of a type with protobuf: its event has the field f<number>, beside so many others. */
static struct rt_bytes pack(const char *name, unsigned number, unsigned fields, const char *entry)
{
	struct pr_buffer json = {0};
	struct rt_bytes packed = {0};
	pr_buffer_printf(&json,
		"{\"name\":\"%s\",\"protobuf\":true,\"events\":[{\"name\":\"E%u\",\"message\":"
		"\"M\"}],"
		"\"catalog\":%s,\"messages\":[{\"name\":\"M\",\"fields\":[",
		name, number, entry);
	for (unsigned i = 0; i < fields; i++) {
		pr_buffer_printf(
			&json, "{\"name\":\"x%u\",\"type\":\"bool\",\"number\":%u},", i, i + 2);
	}
	pr_buffer_printf(&json, "{\"name\":\"f%u\",\"type\":\"int32\",\"number\":1}]}]}", number);
	assert_err(pr_json_parse(&troupe__work__type__descriptor, rt_bytes_of(json.data, json.size),
			   &packed, &info),
		RT_OK);
	pr_buffer_clear(&json);
	return packed;
}

static void append(struct rt_bytes packed)
{
	RT_ARRAY_GROW(entries.at, entries.cap, entries.count + 1);
	entries.at[entries.count++] = packed;
	assert_true(ac_catalog_take(registry, entries.count, packed));
}

static rt_err hold(const char *by, struct rt_bytes packed, const struct ac_type **out)
{
	Troupe__Work__Type *said =
		pr_validate_unpack(&troupe__work__type__descriptor, NULL, packed);
	rt_err err = ac_registry_hold(registry, said, rt_bytes_str(by), out, &info);
	troupe__work__type__free_unpacked(said, NULL);
	return err;
}

/* As a node takes a hello. */
static bool hello(const char *by, const char *name, unsigned number, unsigned fields)
{
	char entry[64];
	const struct ac_type *type = NULL;
	snprintf(entry, sizeof(entry), "{\"timeMs\":1,\"by\":\"%s\"}", by);
	struct rt_bytes packed = pack(name, number, fields, entry);
	assert_err(hold(by, packed, &type), RT_OK);
	bool admitted = ac_catalog_admit(registry, &type, 1, rt_bytes_str(by), &info) == RT_OK;
	if (admitted) {
		append(packed);
	} else {
		rt_bytes_free(packed);
	}
	ac_registry_release(registry, type);
	return admitted;
}

static void drop(const char *name, unsigned number, unsigned fields)
{
	append(pack(name, number, fields, "{\"timeMs\":2,\"dropped\":true}"));
}

static void restart(void)
{
	ac_registry_free(registry);
	registry = ac_registry_new();
	registry->budget_bytes = BUDGET;
	ac_catalog_load(registry, entries.at, entries.count);
}

static void assert_has(const char *text, const char *part)
{
	if (strstr(text, part) == NULL) {
		fail_msg("\"%s\" lacks \"%s\"", text, part);
	}
}

static void assert_status_has(const char *part)
{
	struct pr_buffer text = {0};
	ac_catalog_status(registry, &text);
	pr_buffer_add(&text, "", 1);
	assert_has(text.data, part);
	pr_buffer_clear(&text);
}

static unsigned fill_type(const char *by, const char *name)
{
	unsigned count = 0;
	while (hello(by, name, count, 50)) {
		assert_true(++count < 1000);
	}
	return count;
}

static const char *numbered(unsigned number)
{
	static char name[16];
	snprintf(name, sizeof(name), "t%u", number);
	return name;
}

static void a_type_that_has_used_its_share_shuts_out_no_other(void **state)
{
	(void)state;
	fill_type("", "small");
	assert_has(info.text, "type small: its releases take");
	assert_status_has("\"usedPercent\":100,\"fullest\":\"type small\"");
	uint64_t bytes = ac_registry_declared_bytes(registry);
	assert_false(hello("", "small", 5000, 50));
	assert_int_equal(ac_registry_declared_bytes(registry), bytes);
	assert_true(hello("", "job", 0, 50));
	assert_true(hello("", "small", 0, 50)); /* a rollback */
}

static void one_token_cannot_fill_the_catalog_with_many_types(void **state)
{
	(void)state;
	for (unsigned i = 0; fill_type("wide", numbered(i)) > 0; i++) {
		assert_true(i < 100);
	}
	assert_has(info.text, "the releases of token wide would take");
	restart();
	assert_false(hello("wide", "more", 0, 50));
	assert_true(hello("other", "job", 0, 50));
}

/* As the coordinator shows a release again: its entry names no token. */
static bool repeat(const char *name, unsigned number, unsigned fields)
{
	const struct ac_type *type = NULL;
	struct rt_bytes packed = pack(name, number, fields, "{\"timeMs\":3}");
	assert_err(hold("", packed, &type), RT_OK);
	bool admitted = ac_catalog_may_repeat(registry, type);
	if (admitted) {
		append(packed);
	} else {
		rt_bytes_free(packed);
	}
	ac_registry_release(registry, type);
	return admitted;
}

static void one_token_cannot_fill_the_catalog_with_rollbacks(void **state)
{
	(void)state;
	for (unsigned i = 0; i < 12; i++) {
		assert_true(hello("wide", numbered(i / 2), i % 2, 50));
	}
	assert_true(repeat("t5", 0, 50));
	for (unsigned i = 0; i < 6; i++) {
		for (unsigned count = 0; repeat(numbered(i), count % 2, 50); count++) {
			assert_true(count < 1000);
		}
	}
	assert_true(hello("other", "job", 0, 50));
	restart();
	assert_false(repeat("t5", 1, 50));
	assert_true(hello("other", "job", 1, 50));
	assert_true(repeat("job", 0, 50));
}

static void retirements_leave_room_for_the_next_release(void **state)
{
	(void)state;
	unsigned count = 0;
	assert_true(hello("", "job", 0, 1));
	while (ac_catalog_may_retire(registry, ac_registry_known(registry, rt_bytes_str("job")))) {
		assert_true(repeat("job", 0, 1));
		count++;
	}
	assert_true(count > 0);
	assert_true(hello("", "job", 1, 1));
}

static void one_token_cannot_take_all_names_and_dropped_ones_are_free(void **state)
{
	(void)state;
	unsigned count = 0;
	registry->budget_bytes = 64 * BUDGET;
	while (hello("wide", numbered(count), 0, 0)) {
		count++;
	}
	assert_int_equal(count, AC_DECLARED_MAX * 3 / 4);
	while (hello("", numbered(count), 0, 0)) {
		count++;
	}
	assert_int_equal(count, AC_DECLARED_MAX);
	drop("t0", 0, 0);
	assert_false(hello("", "job", 0, 0));
	assert_has(info.text, "until `troupe cluster upgrade`");
	ac_features_raise(registry, AC_FEATURE_LEVEL);
	assert_true(hello("", "job", 0, 0));
	assert_int_equal(ac_release_current(registry, rt_bytes_str("job"))->number, 1);
	assert_false(hello("", "more", 0, 0));
}

static void a_drop_returns_the_share_at_once_and_the_memory_at_the_next_start(void **state)
{
	(void)state;
	unsigned count = fill_type("", "small");
	for (unsigned i = 1; i < count; i++) {
		drop("small", i, 50);
	}
	assert_true(hello("", "small", 1, 50)); /* dropped, and entered again */
	uint64_t bytes = ac_registry_declared_bytes(registry);
	restart();
	assert_true(ac_registry_declared_bytes(registry) < bytes * 2 / 3);
	const struct ac_release *current = ac_release_current(registry, rt_bytes_str("small"));
	assert_int_equal(current->number, count + 1);
	assert_int_equal(ac_type_declaration(current->type)->messages[0]->n_fields, 51);
	assert_true(hello("", "small", 2, 50));
	assert_int_equal(ac_release_current(registry, rt_bytes_str("small"))->number, count + 2);
}

static void events_of_a_dropped_release_stay_readable_after_a_start(void **state)
{
	(void)state;
	assert_true(hello("", "t", 7, 0));
	drop("t", 7, 0);
	restart();
	const ProtobufCMessageDescriptor *message =
		ac_catalog_message(registry, rt_bytes_str("t"), rt_bytes_str("E7"), 1);
	assert_int_equal(message->n_fields, 1);
	assert_string_equal(message->fields[0].name, "f7");
	assert_true(
		ac_release_all_dropped(registry, ac_registry_known(registry, rt_bytes_str("t"))));
}

static void one_token_cannot_hold_all_memory_for_unentered_declarations(void **state)
{
	(void)state;
	const struct ac_type *held[1000], *other = NULL;
	unsigned count = 0;
	struct rt_bytes packed = pack("t", count, 50, "{}");
	while (hold("greedy", packed, &held[count]) == RT_OK) {
		assert_true(++count < 1000);
		rt_bytes_free(packed);
		packed = pack("t", count, 50, "{}");
	}
	assert_err(hold("other", packed, &other), RT_OK);
	ac_registry_release(registry, other);
	while (count > 0) {
		ac_registry_release(registry, held[--count]);
	}
	assert_int_equal(ac_registry_declared_bytes(registry), 0);
	rt_bytes_free(packed);
}

static int begin(void **state)
{
	(void)state;
	restart();
	return 0;
}

static int end(void **state)
{
	(void)state;
	while (entries.count > 0) {
		rt_bytes_free(entries.at[--entries.count]);
	}
	free(entries.at);
	memset(&entries, 0, sizeof(entries));
	ac_registry_free(registry);
	registry = NULL;
	return 0;
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(a_type_that_has_used_its_share_shuts_out_no_other),
		CASE(one_token_cannot_fill_the_catalog_with_many_types),
		CASE(one_token_cannot_fill_the_catalog_with_rollbacks),
		CASE(retirements_leave_room_for_the_next_release),
		CASE(one_token_cannot_take_all_names_and_dropped_ones_are_free),
		CASE(a_drop_returns_the_share_at_once_and_the_memory_at_the_next_start),
		CASE(events_of_a_dropped_release_stay_readable_after_a_start),
		CASE(one_token_cannot_hold_all_memory_for_unentered_declarations),
	};
	return cmocka_run_group_tests_name("actors/catalog_limits", tests, NULL, NULL);
}

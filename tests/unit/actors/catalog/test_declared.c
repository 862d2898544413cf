/* Threads: one. */
#include <stdio.h>

#include "actors/call/call.h"
#include "actors/catalog/catalog.h"
#include "actors/catalog/example_names.h"
#include "actors/catalog/personal.h"
#include "actors/module/codec.h"
#include "cmd/examples/account/account.h"
#include "cmd/examples/account/application.h"
#include "proto/event_page.h"
#include "proto/validate.h"
#include "runtime/base/clock.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

#define assert_ok(call) assert_err((call), RT_OK)

static struct rt_errinfo info;
static struct ac_registry *registry;

static int begin(void **state)
{
	(void)state;
	registry = ac_registry_new();
	return 0;
}

static int end(void **state)
{
	(void)state;
	ac_registry_free(registry);
	return 0;
}

/* JSON is written with ' here. Good until the next call. */
static const char *quoted(const char *text)
{
	static char json[4096];
	snprintf(json, sizeof(json), "%s", text);
	for (char *at = json; (at = strchr(at, '\'')) != NULL;) {
		*at = '"';
	}
	return json;
}

static struct rt_bytes pack(const ProtobufCMessageDescriptor *descriptor, const char *text)
{
	struct rt_bytes packed = {0};
	assert_ok(pr_json_parse(descriptor, rt_bytes_str(quoted(text)), &packed, &info));
	return packed;
}

/* NULL: refused. */
static const struct ac_type *declare_packed(struct rt_bytes packed)
{
	const struct ac_type *type = NULL;
	Troupe__Work__Type *said =
		pr_validate_unpack(&troupe__work__type__descriptor, NULL, packed);
	bool good = said != NULL && ac_registry_declare(registry, said, &type, &info) == RT_OK;
	troupe__work__type__free_unpacked(said, NULL);
	return good ? type : NULL;
}

static const struct ac_type *declare(const char *text)
{
	struct rt_bytes packed = pack(&troupe__work__type__descriptor, text);
	const struct ac_type *type = declare_packed(packed);
	rt_bytes_free(packed);
	return type;
}

static void enter(const char *text)
{
	struct rt_bytes packed = pack(&troupe__work__type__descriptor, text);
	assert_true(ac_catalog_take(registry, ac_catalog_read_begin(registry).had + 1, packed));
	rt_bytes_free(packed);
}

static void assert_json(struct pr_buffer *text, const char *expected)
{
	pr_buffer_add(text, "", 1);
	assert_string_equal(text->data, quoted(expected));
	pr_buffer_clear(text);
}

#define FIELDS(fields) \
	"{'name':'t','protobuf':true,'messages':[{'name':'M','fields':[" fields "]}]}"

static void a_refusal_says_where_and_what(void **state)
{
	(void)state;
	static const char *const cases[][2] = {
		{"{'name':'Order'}", "type 'Order': the name must match"},
		{"{'name':'$catalog'}", "the name must match"},
		{"{'name':'account'}", "the name is taken"},
		{"{'name':'t','commands':[{'name':'a b'}]}",
			"type t: command 'a b': the name must match"},
		{"{'name':'t','queries':[{'name':'Q'},{'name':'Q'}]}",
			"query 'Q': the name is declared twice"},
		{"{'name':'t','queries':[{'name':'Q','reply':'R'}]}", "'R' is not among"},
		{"{'name':'t','events':[{'name':'E','oldest':2}]}",
			"is 2, which is above the current version 1"},
		{"{'name':'t','protobuf':true,'events':[{'name':'E'}]}",
			"a message must be declared"},
		{"{'name':'t','protobuf':true,'events':[{'name':'E','version':3,'oldest':1}]}",
			"from 1 up to but excluding 3, but has 0"},
		{"{'name':'t','messages':[{'name':'M'},{'name':'A'},{'name':'M'}]}",
			"is declared twice"},
		{"{'name':'t','messages':[{'name':'string'}]}", "reserved for a scalar"},
		{"{'name':'t','enums':[{'name':'E'}]}", "enum 'E': the enum has no values"},
		{FIELDS("{'name':'a','type':'int'}"),
			"message 'M': field 'a': the type 'int' is neither"},
		{FIELDS("{'name':'a','type':'bool'}"), "the field number must be"},
		{FIELDS("{'name':'a','type':'any','number':1}"), "for JSON only"},
		{FIELDS("{'name':'a','type':'M','number':1},{'name':'b','type':'M','number':1}"),
			"field number 1 is already used by a"},
	};
	assert_ok(ac_registry_add(registry, &account_aggregate, &info));
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		assert_null(declare(cases[i][0]));
		if (strstr(info.text, quoted(cases[i][1])) == NULL) {
			fail_msg("%s: %s", cases[i][0], info.text);
		}
	}
}

static void the_same_declaration_is_the_same_type(void **state)
{
	(void)state;
	const struct ac_type *type = declare(
		"{'name':'t','events':[{'name':'E'}],'messages':[{'name':'A'},{'name':'B'}]}");
	assert_non_null(type);
	assert_ptr_equal(type, declare("{'name':'t','events':[{'name':'E','version':1}],'messages':"
				       "[{'name':'B'},{'name':'A'}]}"));
	assert_null(ac_registry_known(registry, rt_bytes_str("t")));
	ac_registry_publish(registry, type);
	assert_ptr_equal(ac_registry_known(registry, rt_bytes_str("t")), type);
	assert_null(ac_registry_find(registry, rt_bytes_str("t")));
}

static void reads_the_versions_from_the_oldest_on(void **state)
{
	(void)state;
	const struct ac_type *type =
		declare("{'name':'t','events':[{'name':'E','version':3,'oldest':2}]}");
	for (uint32_t version = 1; version <= 4; version++) {
		int index;
		assert_err(ac_type_reads(type, rt_bytes_str("E"), version, &index, &info),
			version == 2 || version == 3 ? RT_OK : RT_E_VERSION);
	}
}

static const char rich[] =
	"{'name':'t','protobuf':true,'commands':[{'name':'C','message':'M','reply':'M'}],"
	"'events':[{'name':'E','version':2,'oldest':1,'message':'M','older':['M']}],"
	"'enums':[{'name':'K','values':['Z','LOW','A','ALIAS','B'],'numbers':[0,-5,1,1,9]}],"
	"'messages':[{'name':'M','fields':[{'name':'far','type':'double','number':300},"
	"{'name':'text','type':'string','number':1},{'name':'n','type':'sint64','number':2},"
	"{'name':'kinds','type':'K','number':3,'repeated':true},"
	"{'name':'x','type':'string','number':5,'oneof':1},"
	"{'name':'maybe','type':'bytes','number':6,'optional':true},"
	"{'name':'y','type':'M','number':7,'oneof':1},"
	"{'name':'z','type':'bytes','number':8,'oneof':1},"
	"{'name':'more','type':'M','number':9,'repeated':true}]}]}";
static const char sample[] = "{'text':'a','n':-2,'kinds':['ALIAS','B'],'maybe':'','y':{'x':''},'"
			     "more':[{'z':'AQ=='}],'far':2}";

static void descriptors_read_and_write_protobuf(void **state)
{
	(void)state;
	static const uint8_t wire[] = {0x0a, 1, 'a', 0x10, 3, 0x1a, 2, 1, 9, 0x32, 0, 0x3a, 2, 0x2a,
		0, 0x4a, 3, 0x42, 1, 1, 0xe1, 0x12, 0, 0, 0, 0, 0, 0, 0, 0x40};
	const ProtobufCMessageDescriptor *descriptor =
		ac_type_aggregate(declare(rich))->commands[0].message;
	struct rt_bytes packed = pack(descriptor, sample);
	assert_true(rt_bytes_equal(packed, rt_bytes_of(wire, sizeof(wire))));
	ProtobufCMessage *message = pr_validate_unpack(descriptor, NULL, packed);
	uint8_t again[256];
	assert_true(rt_bytes_equal(
		packed, rt_bytes_of(again, protobuf_c_message_pack(message, again))));
	struct pr_buffer text = {0};
	pr_json_print_message(message, &text);
	assert_json(&text,
		"{'text':'a','n':-2,'kinds':['A','B'],'maybe':'',"
		"'y':{'text':'','n':0,'kinds':[],'x':'','more':[],'far':0},"
		"'more':[{'text':'','n':0,'kinds':[],'z':'AQ==','more':[],'far':0}],'far':2}");
	protobuf_c_message_free_unpacked(message, NULL);
	rt_bytes_free(packed);
	/* Of a oneof the last member on the wire counts. */
	assert_ok(pr_json_print(descriptor, rt_bytes_str("\x2a\x01q\x42\x01\x01"), &text, &info));
	assert_json(&text, "{'text':'','n':0,'kinds':[],'z':'AQ==','more':[],'far':0}");
}

#define PROGRAM(event, version, field)                          \
	"{'name':'t','protobuf':true,'events':[{'name':'" event \
	"','message':'M','version':" version                    \
	"}],'messages':[{'name':'M','fields':[{'name':'" field "','type':'int32','number':1}]}]}"

static void an_older_program_is_shown_only_when_it_is_entered_again(void **state)
{
	(void)state;
	const char *old = PROGRAM("E", "1", "a"), *new = PROGRAM("E", "2", "b");
	struct ac_catalog_event events[AC_CATALOG_EVENTS];
	enter(new);
	enter(old);
	assert_ptr_equal(ac_registry_known(registry, rt_bytes_str("t")), declare(new));
	enter(old);
	assert_ptr_equal(ac_registry_known(registry, rt_bytes_str("t")), declare(old));
	assert_int_equal(ac_catalog_events(registry, declare(old), events), 1);
	assert_ptr_equal(events[0].type, declare(new));
}

static void events_that_were_ever_declared_stay_readable(void **state)
{
	(void)state;
	struct ac_codec codec;
	struct pr_buffer text = {0};
	struct ps_event stored = {
		.manifest = rt_bytes_str("E"), .payload = rt_bytes_str("\x08\x07")};
	enter(PROGRAM("E", "1", "a"));
	enter(PROGRAM("E", "3", "b"));
	enter(PROGRAM("Other", "1", "c"));
	ac_codec_init(&codec, registry);
	for (stored.version = 1; stored.version <= 3; stored.version++) {
		assert_err(ac_codec_print(&codec, rt_bytes_str("t"), &stored, &text, &info),
			stored.version == 2 ? RT_E_NOTFOUND : RT_OK);
	}
	stored.payload = rt_bytes_str("{ }");
	assert_ok(ac_codec_print(&codec, rt_bytes_str("unheard"), &stored, &text, &info));
	assert_json(&text, "{'a':7}{'b':7}{ }");
	ac_codec_done(&codec);
}

static void a_copy_of_another_past_is_read_anew(void **state)
{
	(void)state;
	enter("{'name':'t'}");
	const struct ac_catalog_read read = ac_catalog_read_begin(registry);
	assert_false(ac_catalog_read_end(registry, &read, rt_bytes_str(""), true));
	assert_true(ac_catalog_read_end(registry, &read, rt_bytes_str(""), false));
	assert_int_equal(ac_catalog_read_begin(registry).had, 0);

	enter("{'name':'t'}");
	const struct pr_event other = {.seq = 1, .payload = rt_bytes_str("\x0a\x01u")};
	uint8_t page[64];
	size_t size = (size_t)(pr_event_put(page, &other, pr_event_body_size(&other)) - page);
	assert_true(ac_catalog_read_end(registry, &read, rt_bytes_of(page, size), true));
	assert_int_equal(ac_catalog_read_begin(registry).had, 0);
}

static void a_need_is_met_by_the_entries_or_by_a_later_read_from_the_coordinator(void **state)
{
	(void)state;
	const struct rt_bytes empty = rt_bytes_str("");
	const struct ac_catalog_read earlier = ac_catalog_read_begin(registry);
	const struct ac_catalog_need need = ac_catalog_need(registry, 2);
	const struct ac_catalog_read later = ac_catalog_read_begin(registry);
	assert_false(ac_catalog_read_end(registry, &earlier, empty, false));
	assert_false(ac_catalog_read_end(registry, &later, empty, true));
	assert_true(ac_catalog_is_behind(registry) && !ac_catalog_meets(registry, need));
	assert_false(ac_catalog_read_end(registry, &later, empty, false));
	assert_true(!ac_catalog_is_behind(registry) && ac_catalog_meets(registry, need));

	const struct ac_catalog_need next = ac_catalog_need(registry, 1);
	assert_false(ac_catalog_meets(registry, next));
	enter("{'name':'t'}");
	assert_true(ac_catalog_meets(registry, next));
}

static void assert_account(enum ac_example_state state, bool is_changing)
{
	assert_int_equal(ac_example_state(registry, rt_bytes_str("account")), state);
	assert_int_equal(ac_example_is_changing(registry), is_changing);
}

static void only_a_fence_makes_an_example_wait_for_the_catalog(void **state)
{
	(void)state;
	assert_ok(ac_registry_add_example(registry, &account_application, &info));
	const struct ac_catalog_need need = ac_catalog_need(registry, 1);
	assert_account(AC_EXAMPLE_FREE, false);
	ac_example_note_fence(registry, need);
	assert_account(AC_EXAMPLE_UNSURE, true);
	const struct ac_catalog_read read = ac_catalog_read_begin(registry);
	assert_false(ac_catalog_read_end(registry, &read, rt_bytes_str(""), false));
	assert_account(AC_EXAMPLE_FREE, false);
}

static void an_abandoned_reservation_is_freed_but_a_taken_name_is_not(void **state)
{
	(void)state;
	const uint64_t began_ms = rt_clock_now_ms();
	assert_ok(ac_registry_add_example(registry, &account_application, &info));
	enter("{'name':'account','catalog':{'example':3}}");
	assert_account(AC_EXAMPLE_RESERVED, true);
	assert_null(ac_example_to_free(registry, began_ms + 29000));
	assert_string_equal(ac_example_to_free(registry, rt_clock_now_ms() + 31000), "account");
	enter("{'name':'account','catalog':{'example':1}}");
	assert_account(AC_EXAMPLE_FREE, false);

	enter("{'name':'account','catalog':{'example':3}}");
	enter("{'name':'account','catalog':{'example':4}}");
	enter("{'name':'account','catalog':{'example':1}}");
	assert_account(AC_EXAMPLE_TAKEN, false);
	assert_int_equal(ac_example_taken_at(registry), 4);
	assert_null(ac_example_to_free(registry, UINT64_MAX));
}

static struct rt_bytes mutate(struct rt_random *random, struct rt_bytes from, uint8_t *to)
{
	memcpy(to, from.data, from.size);
	for (uint64_t left = 1 + rt_random_next(random) % 2; left > 0; left--) {
		uint64_t dice = rt_random_next(random);
		to[dice % from.size] = (uint8_t)(dice >> 63 ? (dice >> 32) % 12
							    : from.data[(dice >> 32) % from.size]);
	}
	return rt_bytes_of(to, from.size);
}

/* False: the bytes are no such message. */
static bool says_the_same_when_packed_again(
	const ProtobufCMessageDescriptor *descriptor, struct rt_bytes bytes)
{
	ProtobufCMessage *message = pr_validate_unpack(descriptor, NULL, bytes);
	struct pr_buffer before = {0}, after = {0};
	uint8_t again[1024];
	if (message == NULL) {
		return false;
	}
	pr_json_print_message(message, &before);
	assert_ok(pr_json_print(descriptor,
		rt_bytes_of(again, protobuf_c_message_pack(message, again)), &after, &info));
	assert_true(rt_bytes_equal(
		rt_bytes_of(before.data, before.size), rt_bytes_of(after.data, after.size)));
	pr_buffer_clear(&before);
	pr_buffer_clear(&after);
	protobuf_c_message_free_unpacked(message, NULL);
	return true;
}

static void a_damaged_declaration_is_refused_or_works(void **state)
{
	const char *given = getenv("SEED");
	uint64_t seed = given != NULL ? strtoull(given, NULL, 10) : 1;
	struct rt_bytes said = pack(&troupe__work__type__descriptor, rich);
	struct rt_bytes payload =
		pack(ac_type_aggregate(declare(rich))->commands[0].message, sample);
	struct rt_random random;
	uint8_t bytes[1024];
	uint32_t read = 0;
	print_message("SEED=%llu\n", (unsigned long long)seed);
	rt_random_seed(&random, seed);
	for (uint32_t round = 0; round < 20000; round++) {
		const struct ac_type *type = declare_packed(mutate(&random, said, bytes));
		if (type == NULL) {
			continue;
		}
		struct ac_call call = {.in.json = true};
		ac_registry_publish(registry, type);
		ac_registry_describe(registry, &call);
		assert_int_equal(call.out.code, 0);
		ac_call_clear(&call);
		const ProtobufCMessageDescriptor *message =
			ac_catalog_message(registry, rt_bytes_str("t"), rt_bytes_str("E"), 1);
		for (uint32_t i = 0; message != NULL && i < 10; i++) {
			read += says_the_same_when_packed_again(
				message, mutate(&random, payload, bytes));
		}
		end(state);
		begin(state);
	}
	assert_true(read > 1000);
	rt_bytes_free(said);
	rt_bytes_free(payload);
}

static void a_newer_marker_replaces_an_older_one_unless_their_routes_are_disjoint(void **state)
{
	(void)state;
	static const struct {
		const char *one, *other;
		size_t count;
	} cases[] = {
		{"['pay',{'kind':'card'},'no']", "['pay',{'kind':['card']},'no']", 1},
		{"[true,'pay',true,{'kind':'card'},true,'no']",
			"[{'v':[1]},'pay',{'kind':['debit','card'],'x':[2]},'no']", 1},
		{"['pay',{'kind':'1'},'no']", "['pay',{'kind':[1]},'no']", 1},
		{"[{'kind':'a'},'pay','no']", "['pay',{'kind':'b'},'no']", 1},
		{"['pay',[],1,'no']", "['pay',0,[],'no']", 1},
		{"['pay',1,'no']", "[true,'pay',1,true,'no']", 1},
		{"['pay',1,'no']", "", 1},
		{"['pay',[],0,'no']", "[true,'pay',[],1,true,'no']", 2},
		{"['pay',{'kind':'1'},'no']", "['pay',{'kind':[2]},'no']", 2},
		{"[true,'pay',true,{'kind':'card'},true,'no']",
			"[{'v':[1]},'pay',[],{'kind':['voucher']},'no']", 2},
	};
	for (size_t i = 0; i < 2 * sizeof(cases) / sizeof(cases[0]); i++) {
		Troupe__Work__Personal one = TROUPE__WORK__PERSONAL__INIT, other = one,
				       *marks[] = {&one, &other};
		struct ac_personal all = {0};
		one.route = strdup(quoted(cases[i / 2].one));
		other.route = strdup(quoted(cases[i / 2].other));
		ac_personal_merge(&all, (struct ac_personal){&marks[i % 2], 1}, true);
		ac_personal_merge(&all, (struct ac_personal){&marks[1 - i % 2], 1}, true);
		assert_int_equal(all.count, cases[i / 2].count);
		free(all.marks);
		free(one.route);
		free(other.route);
	}
}

/* The event E has a tuple, and F has no schema. */
#define MARKED(marker)                                                                            \
	"{'name':'t','events':[{'name':'E','message':'M'},{'name':'F'}],'messages':[{'name':'M'," \
	"'fields':[{'name':'pair','type':'any','repeated':true,'tuple':[{'type':'string'},"       \
	"{'type':'any'}]}]}],'personal':[{'subject':'customer'," marker "}]}"

static void a_marker_is_checked_as_it_will_be_stored(void **state)
{
	(void)state;
	assert_non_null(declare(MARKED("'event':'E','field':'pair.1.name','by':'../who'")));
	assert_null(declare(MARKED("'event':'E','field':'pair.1.name','by':'../../who'")));
	assert_non_null(declare(MARKED("'event':'F','field':'pay[kind=card].no'")));
	assert_null(declare(MARKED("'event':'F','field':'[kind=card].no'")));
}

static void a_route_has_at_most_256_steps(void **state)
{
	(void)state;
	for (int steps = 256; steps <= 257; steps++) {
		struct pr_buffer text = {0};
		char type[2048];
		for (int i = 1; i < steps; i++) {
			pr_buffer_str(&text, "true,");
		}
		snprintf(type, sizeof(type),
			MARKED("'event':'F','field':'no','route':'[%.*s\\'no\\']'"), (int)text.size,
			(const char *)text.data);
		assert_int_equal(declare(type) != NULL, steps == 256);
		pr_buffer_clear(&text);
	}
	assert_non_null(strstr(info.text, "257 steps"));
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(a_refusal_says_where_and_what),
		CASE(the_same_declaration_is_the_same_type),
		CASE(reads_the_versions_from_the_oldest_on),
		CASE(descriptors_read_and_write_protobuf),
		CASE(an_older_program_is_shown_only_when_it_is_entered_again),
		CASE(events_that_were_ever_declared_stay_readable),
		CASE(a_copy_of_another_past_is_read_anew),
		CASE(a_need_is_met_by_the_entries_or_by_a_later_read_from_the_coordinator),
		CASE(only_a_fence_makes_an_example_wait_for_the_catalog),
		CASE(an_abandoned_reservation_is_freed_but_a_taken_name_is_not),
		CASE(a_damaged_declaration_is_refused_or_works),
		CASE(a_newer_marker_replaces_an_older_one_unless_their_routes_are_disjoint),
		CASE(a_marker_is_checked_as_it_will_be_stored),
		CASE(a_route_has_at_most_256_steps),
	};
	return cmocka_run_group_tests_name("actors/declared", tests, NULL, NULL);
}

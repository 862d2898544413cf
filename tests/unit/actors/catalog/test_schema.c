/* Threads: one. */
#include <stdio.h>

#include "actors/catalog/catalog.h"
#include "actors/catalog/releases.h"
#include "actors/catalog/shapes.h"
#include "proto/json_load.h"
#include "proto/validate.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

static struct rt_errinfo info;
static struct ac_registry *registry;
static struct rt_arena arena;

static int begin(void **state)
{
	(void)state;
	registry = ac_registry_new();
	rt_arena_init(&arena, 0, 0);
	return 0;
}

static int end(void **state)
{
	(void)state;
	ac_registry_free(registry);
	rt_arena_done(&arena);
	return 0;
}

/* JSON is written with ' for " and with ` for \". */
static struct rt_bytes json(const char *text)
{
	char *out = rt_arena_alloc(&arena, 2 * strlen(text) + 1), *at = out;
	for (; *text != '\0'; text++) {
		if (*text == '`') {
			*at++ = '\\';
		}
		*at++ = *text == '\'' || *text == '`' ? '"' : *text;
	}
	*at = '\0';
	return rt_bytes_str(out);
}

enum entry {
	NOT_ENTERED,
	CHECKED,
	UNCHECKED,
	DROPPED
};

/* A type whose event E and command C have these fields. */
static const struct ac_type *release(enum entry entry, const char *fields, const char *more)
{
	char text[2048];
	const struct ac_type *type = NULL;
	struct rt_bytes packed = {0};
	snprintf(text, sizeof(text),
		"{'name':'t',%s%s'commands':[{'name':'C','message':'M'}],'events':[{'name':'E','"
		"message':'M'}],"
		"'enums':[{'name':'AB','values':['a','b'],'numbers':[0,1]},{'name':'A','values':['"
		"a'],'numbers':[0]}],"
		"'messages':[{'name':'M','fields':[%s]},"
		"{'name':'P','fields':[{'name':'x','type':'int64','number':1}]},"
		"{'name':'Q','fields':[{'name':'x','type':'int64','number':1},"
		"{'name':'y','type':'int64','number':2,'optional':true,'default_json':'0'}]}]}",
		more,
		entry == CHECKED   ? "'catalog':{'time_ms':1},"
		: entry == DROPPED ? "'catalog':{'dropped':true},"
				   : "",
		fields);
	assert_err(
		pr_json_parse(&troupe__work__type__descriptor, json(text), &packed, &info), RT_OK);
	Troupe__Work__Type *said =
		pr_validate_unpack(&troupe__work__type__descriptor, NULL, packed);
	assert_err(ac_registry_declare(registry, said, &type, &info), RT_OK);
	if (entry != NOT_ENTERED) {
		assert_true(
			ac_catalog_take(registry, ac_catalog_read_begin(registry).had + 1, packed));
	}
	troupe__work__type__free_unpacked(said, NULL);
	rt_bytes_free(packed);
	return type;
}

#define NEW      "'code':'c',"
#define PROTOBUF "'code':'c','protobuf':true,"

static struct ac_message event(struct rt_bytes payload)
{
	return (struct ac_message){.kind = AC_MESSAGE_EVENT,
		.name = rt_bytes_str("E"),
		.payload = payload,
		.version = 1};
}

/* What the reader does with the payload; "" if it reads it. */
static const char *verdict(
	const struct ac_type *reader, const struct ac_type *before, struct rt_bytes payload)
{
	const struct ac_message message = event(payload);
	struct ac_misread why;
	struct pr_buffer text = {0};
	if (ac_schema_breaks(reader, before, &message, &why)) {
		ac_schema_describe(&message, &why, &text);
	}
	const char *said = rt_arena_copy(&arena, text.data, text.size);
	pr_buffer_clear(&text);
	return said;
}

#define A(rest)  "{'name':'a','number':1,'type':" rest "}"
#define B(rest)  "{'name':'b','number':2,'type':" rest "}"
#define INT      "'int64'"
#define TEXT     "'string'"
#define ZERO     INT ",'optional':true,'default_json':'0'"
#define LIST     ",'repeated':true"
#define UNION(x) "'any','choices':[" x "]"

static const struct change {
	const char *before, *after, *payload,
		*verdict; /* verdict NULL: no payload can be misread */
} changes[] = {
	{A(INT), A(INT) "," B(ZERO), "{'a':1}", NULL},
	{A(INT), A(INT ",'nullable':true"), "{'a':1}", NULL},
	{A(INT), A("'double'"), "{'a':1}", NULL},
	{A("'A'"), A("'AB'"), "{'a':'a'}", NULL},
	{A("'AB'"), A(TEXT), "{'a':'b'}", NULL},
	{A("'P'" LIST), A("'Q'" LIST), "{'a':[{'x':1}]}", NULL},
	{A(INT), A(UNION("{'type':'string'},{'type':'int64'}")), "{'a':1}", NULL},
	{A("'M','nullable':true"), A("'M','nullable':true") "," B(ZERO), "{'a':{'a':null}}", NULL},
	{A(INT) "," B(ZERO), A(INT), "{'a':1,'b':0.0}", ""},
	{A(INT) "," B(ZERO), A(INT), "{'a':1,'b':2}", "lacks field b of event E"},
	{A(ZERO), B(ZERO), "{'a':5}", "lacks field a of event E (renamed to b?)"},
	{A(INT), A(INT) "," B(INT), "{'a':1}", "requires field b of event E"},
	{A(ZERO), A(INT), "{}", "requires field a of event E"},
	{A(ZERO), A(INT), "{'a':0}", ""},
	{A(ZERO), A(INT ",'optional':true,'default_json':'5'"), "{}",
		"has another default for field a of event E"},
	{A(INT), A(TEXT), "{'a':1}", "has another type for field a of event E"},
	{A(TEXT), A(INT), "{'a':'1'}", "has another type for field a of event E"},
	{A("'double'"), A(INT), "{'a':1.5}", "has another type for field a of event E"},
	{A(INT) "," B(ZERO), A(INT), "{'a':'9007199254740993'}", ""},
	{A(INT ",'nullable':true"), A(INT), "{'a':null}",
		"has another type for field a of event E"},
	{A(INT), A(INT LIST), "{'a':1}", "has another type for field a of event E"},
	{A(TEXT ",'format':'date'"), A(TEXT ",'format':'date-time'"), "{'a':'2030-01-31'}",
		"has another type for field a of event E"},
	{A(TEXT), A(TEXT ",'format':'uuid'"), "{'a':'ann'}",
		"has another type for field a of event E"},
	{A(TEXT), A(TEXT ",'format':'time'"), "{'a':'09:30'}", ""},
	{A(TEXT), A(TEXT ",'format':'time'"), "{'a':'ann'}",
		"has another type for field a of event E"},
	{A(TEXT), A(TEXT ",'format':'duration'"), "{'a':'-P1D'}", ""},
	{A(TEXT), A(TEXT ",'format':'duration'"), "{'a':'ann'}",
		"has another type for field a of event E"},
	{A(TEXT), A(TEXT ",'format':'uri'"), "{'a':'https://a.example'}", ""},
	{A(TEXT), A(TEXT ",'format':'uri'"), "{'a':'ann'}",
		"has another type for field a of event E"},
	{A(TEXT), A(TEXT ",'format':'ip'"), "{'a':'fe80::1%lo'}", ""},
	{A(TEXT), A(TEXT ",'format':'ip'"), "{'a':'ann'}",
		"has another type for field a of event E"},
	{A("'AB'"), A("'A'"), "{'a':'a'}", ""},
	{A("'AB'"), A("'A'"), "{'a':'b'}", "lacks the value b of field a of event E"},
	{A(INT ",'constants':['1','2']"), A(INT ",'constants':['1']"), "{'a':2}",
		"lacks the value 2 of field a of event E"},
	{A("'Q'" LIST), A("'P'" LIST), "{'a':[{'x':1,'y':0},{'x':1,'y':2}]}",
		"lacks field a.y of event E"},
	{A("'any','map':true,'item':{'type':'Q'" LIST "}"),
		A("'any','map':true,'item':{'type':'P'" LIST "}"), "{'a':{'k':[{'x':1,'y':2}]}}",
		"lacks field a.y of event E"},
	{A(INT ",'map':true"), A(INT ",'map':true,'key':{'type':'int64'}"), "{'a':{'k':1}}",
		"has another type for field a of event E"},
	{A("'any'" LIST ",'tuple':[{'type':'int64'},{'type':'string'}]"),
		A("'any'" LIST ",'tuple':[{'type':'string'},{'type':'int64'}]"), "{'a':[1,'x']}",
		"has another type for field a of event E"},
	{A(UNION("{'type':'Q'},{'type':'string'}")), A(UNION("{'type':'string'},{'type':'P'}")),
		"{'a':{'x':1,'y':0}}", ""},
	{A(UNION("{'type':'Q'},{'type':'string'}")), A(UNION("{'type':'string'},{'type':'P'}")),
		"{'a':{'x':1,'y':3}}", "has another type for field a of event E"},
	{A("'any'"), A(INT), "{'a':[]}", "has another type for field a of event E"},
};

static void each_change_of_json_is_safe_or_named(void **state)
{
	(void)state;
	for (const struct change *each = changes; each < changes + sizeof(changes) / sizeof(*each);
		each++) {
		const struct ac_type *before = release(NOT_ENTERED, each->before, NEW);
		const struct ac_type *after = release(NOT_ENTERED, each->after, NEW);
		print_message("%s -> %s\n", each->before, each->after);
		assert_string_equal(verdict(after, before, json(each->payload)),
			each->verdict != NULL ? each->verdict : "");
		assert_int_equal(ac_schema_covers(after, before, AC_MESSAGE_EVENT, 0),
			each->verdict == NULL);
	}
}

static void each_change_of_protobuf_is_safe_or_named(void **state)
{
	(void)state;
	static const struct change all[] = {
		{A("'int32'"), A(INT) "," B(TEXT), "\x08\x07", NULL},
		{A(INT), "{'name':'renamed','number':1,'type':'int64'}", "\x08\x07", NULL},
		{A(INT) "," B(INT), A(INT), "\x08\x07", ""},
		{A(INT) "," B(INT), A(INT), "\x10\x07", "lacks field b of event E"},
		{A(INT), A("'sint64'"), "\x08\x07", "has another type for field a of event E"},
		{A(INT), A("'int32'"), "\x08\x07", ""},
		{A(INT), A("'int32'"), "\x08\xff\xff\xff\xff\x7f",
			"has another type for field a of event E"},
		{A(INT) "," B(INT),
			"{'name':'b','number':1,'type':'int64'},{'name':'a','number':2,'type':'"
			"int64'}",
			"\x08\x07", "has another type for field a of event E"},
		{A("'AB'" LIST), A("'A'" LIST), "\x0a\x01\x01",
			"lacks the value b of field a of event E"},
		{A("'Q'"), A("'P'"), "\x0a\x02\x10\x01", "lacks field a.y of event E"},
	};
	for (const struct change *each = all; each < all + sizeof(all) / sizeof(*each); each++) {
		const struct ac_type *before = release(NOT_ENTERED, each->before, PROTOBUF);
		const struct ac_type *after = release(NOT_ENTERED, each->after, PROTOBUF);
		print_message("%s -> %s\n", each->before, each->after);
		assert_string_equal(verdict(after, before, rt_bytes_str(each->payload)),
			each->verdict != NULL ? each->verdict : "");
		assert_int_equal(ac_schema_covers(after, before, AC_MESSAGE_EVENT, 0),
			each->verdict == NULL);
	}
}

static void what_an_older_package_left_open_is_no_change(void **state)
{
	(void)state;
	const char *vague = A(TEXT) "," B("'any'" LIST);
	const struct ac_type *exact = release(NOT_ENTERED,
		A(TEXT ",'format':'date'") "," B("'any'" LIST ",'item':{'type':'P'" LIST "}"), NEW);
	assert_true(ac_schema_covers(exact, release(NOT_ENTERED, vague, ""), AC_MESSAGE_EVENT, 0));
	assert_false(
		ac_schema_covers(exact, release(NOT_ENTERED, vague, NEW), AC_MESSAGE_EVENT, 0));
}

/* What the reader is given; NULL: it misreads the event. */
static const char *given(const struct ac_type *reader, const char *payload)
{
	const struct ac_message message = event(json(payload));
	struct ac_fit fit;
	return ac_release_reads(reader, &message, &arena, &fit) ? (const char *)fit.payload.data
								: NULL;
}

static void defaults_are_left_out_and_all_else_keeps_its_text(void **state)
{
	(void)state;
	const struct ac_type *old =
		release(CHECKED, A("'P'" LIST) ",{'name':'c','type':'any'}", NEW);
	release(CHECKED, A("'Q'" LIST) "," B(ZERO) ",{'name':'c','type':'any'}", NEW);
	assert_string_equal(
		given(old,
			"{ 'b':0, 'a':[{'y' : 0,'x':1}, {'x':2}], 'c' : [0.1,{},[ ],'`,}\\\\'] }"),
		json("{'a':[{'x':1},{'x':2}],'c' :[0.1,{},[],'`,}\\\\']}").data);
	assert_null(given(old, "{'a':[],'b':1,'c':0}"));
	assert_string_equal(given(old, "{'nobody':1}"), json("{'nobody':1}").data);
}

static void a_field_removed_before_there_were_checks_stays_removed(void **state)
{
	(void)state;
	const char *noted = "{'a':1,'b':'note'}", *with_fee = "{'a':1,'fee':2}";
	const char *third = A(INT) ",{'name':'fee','type':'int64','optional':true}";
	release(UNCHECKED, A(INT) "," B(TEXT), "");
	const struct ac_type *second = release(UNCHECKED, A(INT), "");
	const struct ac_type *last = release(UNCHECKED, third, "");
	assert_non_null(given(second, noted));
	assert_null(given(second, with_fee));
	assert_ptr_equal(ac_release_current(registry, rt_bytes_str("t"))->type, last);
	assert_non_null(given(release(CHECKED, third, NEW), noted));
}

static void a_dropped_release_counts_no_longer_and_may_come_again(void **state)
{
	(void)state;
	const struct ac_type *old = release(CHECKED, A(INT), NEW);
	const struct ac_type *new = release(CHECKED, A(INT) "," B(ZERO), NEW);
	assert_null(given(old, "{'a':1,'b':2}"));
	release(DROPPED, A(INT) "," B(ZERO), NEW);
	assert_non_null(given(old, "{'a':1,'b':2}"));
	assert_ptr_equal(ac_registry_known(registry, rt_bytes_str("t")), old);
	release(DROPPED, A(INT), NEW);
	assert_true(ac_release_all_dropped(registry, old));
	release(CHECKED, A(INT) "," B(ZERO), NEW);
	assert_int_equal(ac_release_number(new), 3);
	assert_false(ac_release_all_dropped(registry, new));
}

static void a_payload_that_is_covered_is_never_a_misread(void **state)
{
	(void)state;
	const size_t count = sizeof(changes) / sizeof(changes[0]);
	uint32_t covered = 0;
	for (size_t i = 0; i < count; i++) {
		const struct ac_type *writer = release(NOT_ENTERED, changes[i].before, NEW);
		for (size_t k = 0; k < count; k++) {
			const struct ac_type *reader = release(NOT_ENTERED, changes[k].after, NEW);
			if (ac_schema_covers(reader, writer, AC_MESSAGE_EVENT, 0)) {
				assert_string_equal(
					verdict(reader, writer, json(changes[i].payload)), "");
				covered++;
			}
		}
	}
	assert_true(covered > 100);
}

static void damaged_payloads_are_read_or_not_and_stay_json(void **state)
{
	(void)state;
	const struct ac_type *old =
		release(CHECKED, A("'P'" LIST) ",{'name':'c','type':'any'}", NEW);
	const char *sample = "{'b':0,'a':[{'y':0,'x':1},{'x':2}],'c':['`,:',{'':{}}]}",
		   *alphabet = "{}[],:'\\ 01x";
	struct rt_random random;
	uint32_t changed = 0;
	release(CHECKED, A("'Q'" LIST) "," B(ZERO) ",{'name':'c','type':'any'}", NEW);
	rt_random_seed(&random, 1);
	for (int round = 0; round < 20000; round++) {
		char text[80];
		snprintf(text, sizeof(text), "%s", sample);
		for (int i = 0; i <= round % 3; i++) {
			text[rt_random_next(&random) % strlen(sample)] =
				alphabet[rt_random_next(&random) % strlen(alphabet)];
		}
		const char *out = given(old, text);
		if (out != NULL && strcmp(out, (const char *)json(text).data) != 0) {
			const struct ac_message message = event(rt_bytes_str(out));
			assert_true(ac_schema_fits(old, &message, &(struct ac_misread){0}));
			changed++;
		}
		rt_arena_reset(&arena);
	}
	assert_true(changed > 500);
}

/* ---- the check of calls and new events ---- */
static const struct ac_type *declared(const char *messages)
{
	char text[2048];
	const struct ac_type *type = NULL;
	struct rt_bytes packed = {0};
	snprintf(text, sizeof(text),
		"{'name':'t','code':'c','commands':[{'name':'C','message':'M'}],"
		"'events':[{'name':'E','message':'M'}],'enums':[{'name':'AB','values':['a','b']},"
		"{'name':'Odd','values':['\\u00e9\\n\\ud83d\\ude00/']}],'messages':[%s,"
		"{'name':'P','fields':[{'name':'x','type':'int64'}]},"
		"{'name':'Card','fields':[{'name':'c','type':'AB','optional':true},"
		"{'name':'by','type':'string','constants':['`card`']}]},"
		"{'name':'Cash','fields':[{'name':'by','type':'int64','constants':['1','2']}]}]}",
		messages);
	assert_err(
		pr_json_parse(&troupe__work__type__descriptor, json(text), &packed, &info), RT_OK);
	Troupe__Work__Type *said =
		pr_validate_unpack(&troupe__work__type__descriptor, NULL, packed);
	assert_err(ac_registry_declare(registry, said, &type, &info), RT_OK);
	troupe__work__type__free_unpacked(said, NULL);
	rt_bytes_free(packed);
	return type;
}

#define M(fields) "{'name':'M','fields':[" fields "]}"
#define MAP       ",'map':true"
#define PAYMENT   UNION("{'type':'Card'},{'type':'Cash'}")

static struct ac_message command(struct rt_bytes payload)
{
	return (struct ac_message){
		.kind = AC_MESSAGE_COMMAND, .name = rt_bytes_str("C"), .payload = payload};
}

static const char *call_error(const struct ac_type *type, const char *payload, uint32_t leniency)
{
	const struct ac_message message = command(json(payload));
	return ac_shapes_check_call(type, &message, leniency, &info) == RT_OK ? "" : info.text;
}

static const char *event_error(const struct ac_type *type, const char *payload)
{
	return ac_shapes_check_event(type, 0, json(payload), &info) == RT_OK ? "" : info.text;
}

static void assert_said(const char *said, const char *right)
{
	assert_string_equal(said, (const char *)json(right).data);
}

static void a_call_is_told_which_field_contradicts_the_declaration(void **state)
{
	(void)state;
	static const struct {
		const char *messages, *payload, *error;
	} cases[] = {
		{M(A(INT) "," B(ZERO)), " { 'b' : 7.0 ,\n'\\u0061' : '-9223372036854775808' } ",
			""},
		{M(A(INT LIST)), "{'a':[1e3,-0,'007','\\u0031',9223372036854775807]}", ""},
		{M(A(INT)), "{'a':1.9}", "field a: expected an integer, found 1.9"},
		{M(A(INT)), "{'a':''}", "field a: expected an integer, found ''"},
		{M(A(INT)), "{'a':1e30}",
			"field a: expected an integer from -2^63 to 2^63 - 1, found 1e30"},
		{M(A(INT)), "{'a':'9223372036854775808'}",
			"field a: expected an integer from -2^63 to 2^63 - 1, found "
			"'9223372036854775808'"},
		{M(A("'uint32'")), "{'a':-1}",
			"field a: expected an unsigned 32-bit integer, found -1"},
		{M(A(INT)), "{}", "field a: missing"},
		{M(A(INT) "," B(ZERO)), "{'a':1,'b':null}",
			"field b: expected an integer, found null"},
		{M(A(INT) "," B(ZERO)), "{'a':1,'c':0}", "field c: no such field; there are a, b"},
		{M(A("'double'")), "{'a':'1'}", "field a: expected a number, found '1'"},
		{M(A("'bool'")), "{'a':[true]}", "field a: expected true or false, found a list"},
		{M(A(TEXT ",'format':'decimal'") "," B(TEXT ",'format':'date'")),
			"{'a':1.5,'b':' x'}", ""},
		{M(A("'any'") "," B(TEXT)), "{'a':{'}':['`]',null]},'b':7}",
			"field b: expected text, found 7"},
		{M(A(TEXT LIST)), "{'a':['\\\\','`','\\\\`',1]}",
			"field a[3]: expected text, found 1"},
		{M("{'name':'\\\\n','type':'bool'}"), "{'\\n':true}",
			"field \\n: no such field; there are \\n"},
		{M(A("'int32'")), "{'a':2147483648}",
			"field a: expected a 32-bit integer, found 2147483648"},
		{M(A("'P'" LIST)), "{'a':[{'x':1},{'x':{}}]}",
			"field a[1].x: expected an integer, found an object"},
		{M(A("'P'" LIST ",'nullable':true")), "{'a':[null]}",
			"field a[0]: expected an object, found null"},
		{M(A(INT LIST MAP)), "{'a':[{'k':true}]}",
			"field a[0]['k']: expected an integer, found true"},
		{M(A(INT MAP ",'key':{'type':'int64'}")), "{'a':{'1':1,'x':1}}",
			"field a['x']: expected an integer as the key, found 'x'"},
		{M(A("'AB'")), "{'a':'c'}", "field a: expected one of 'a', 'b', found 'c'"},
		{M(A("'Odd'")), "{'a':'\\u00E9\\u000a\\ud83d\\ude00\\/'}", ""},
		{M(A("'any'" LIST ",'tuple':[{'type':'bool'},{'type':'AB'}]")),
			"{'a':[true,'a',1]}",
			"field a: expected a list of 2 items, found a list of 3"},
		{M(A(PAYMENT)), "{'a':{'by':2.0}}", ""},
		{M(A(PAYMENT)), "{'a':{'c':1,'by':'card'}}",
			"field a.c: expected one of 'a', 'b', found 1"},
		{M(A(PAYMENT)), "{'a':{'by':3}}",
			"field a.by: expected one of 'card', 1, 2, found 3"},
		{M(A(PAYMENT)), "{'a':{}}", "field a.by: missing"},
		{M(A(UNION("{'type':'P'},{'type':'M'},{'type':'bool'}"))), "{'a':{'a':{'x':1}}}",
			""},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		assert_said(call_error(declared(cases[i].messages), cases[i].payload, 0),
			cases[i].error);
	}
}

static void a_call_passes_where_its_worker_may_be_lenient(void **state)
{
	(void)state;
	const struct ac_type *type = declared(M(A(INT) "," B("'P'")));
	const uint32_t typescript = ac_shapes_leniency("typescript");
	assert_said(call_error(type, "{'a':true,'b':{'x':null}}", typescript), "");
	assert_said(call_error(type, "{'a':'x','b':7}", typescript),
		"field b: expected an object, found 7");
	assert_said(call_error(type, "{'a':1,'b':{}}", typescript), "field b.x: missing");
	assert_said(call_error(type, "{'b':{}}", ac_shapes_leniency("python")), "");
	assert_said(call_error(type, "{'c':[],'a':1,'b':{'x':1}}", ac_shapes_leniency("")), "");
	assert_int_equal(ac_shapes_leniency("java"), 0);
	type = declared(M(A(TEXT LIST) "," B(PAYMENT)));
	assert_said(call_error(type, "{'a':[12.5],'b':{'by':1}}", ac_shapes_leniency("")), "");
	assert_said(call_error(type, "{'a':[null]}", ac_shapes_leniency("")),
		"field a[0]: expected text, found null");
	assert_said(call_error(type, "{'b':{'c':'a'},'a':[1]}", ac_shapes_leniency("python")),
		"field a[0]: expected text, found 1");
}

static void the_error_of_an_event_quotes_no_data(void **state)
{
	(void)state;
	const struct ac_type *type = declared(M(A(TEXT MAP ",'format':'date'")));
	assert_said(event_error(type, "{'a':{'ann':'2030-01-31'}}"), "");
	assert_said(
		event_error(type, "{'a':{'ann':7}}"), "field a[*]: expected text, found a number");
	assert_said(event_error(type, "{'a':{'ann':'today'}}"),
		"field a[*]: expected text in the format date, found text");
	assert_said(event_error(type, "{'a':{},'a':{}}"), "field a: given twice");
}

/* Without a bound, the first payload takes 3^31 steps. */
static void deep_payloads_take_bounded_work(void **state)
{
	(void)state;
	const struct ac_type *ambiguous =
		declared(M(A(UNION("{'type':'M'},{'type':'M'},{'type':'M'}"))));
	struct pr_buffer text = {0};
	for (uint32_t i = 0; i < 100000; i++) {
		pr_buffer_str(&text, "{\"a\":");
	}
	struct rt_bytes all = rt_bytes_of(text.data, text.size);
	assert_err(
		ac_shapes_check_event(ambiguous, 0, rt_bytes_of(text.data, 31 * 5), &info), RT_OK);
	assert_err(ac_shapes_check_event(declared(M(A("'M'"))), 0, all, &info), RT_E_INVAL);
	pr_buffer_clear(&text);
}

/* The oracle is ac_schema_fits, which walks a parsed tree. Broken JSON must only not be overrun. */
static void the_check_of_text_agrees_with_that_of_trees(void **state)
{
	(void)state;
	static const char *const sample[] = {"{", "'a'", ":[", "{", "'by'", ":", "'card'", ",",
		"'c'", ":", "'a'", "},", "null", ",{'by':", "1", "}],", "'b'", ":{", "'1'", ":[",
		"true", ",", "'t'", "]},", "'x'", ":", "1.5", ",", "'m'", ":", "{'a':[],'b':{}}",
		"}"};
	static const char *const words[] = {"'a'", "'b'", "'c'", "'x'", "'m'", "'by'", "'card'",
		"'c\\u0061rd'", "'-2'", "'`]'", "'\\", "1", "2.0", "2.5", "-1e2", "true", "null",
		"[]", "{}", "[null]", "{'by':2}", "{'x':1}", " ", ""};
	const uint32_t length = sizeof(sample) / sizeof(sample[0]);
	const struct ac_type *type =
		declared(M(A("'any'" LIST ",'item':{'nullable':true,'type':" PAYMENT "}") "," B(
			"'any'" MAP ",'key':{'type':'int64'},'item':{'"
			"type':'any'" LIST ",'tuple':[{'type':'bool'},{'type':'string'}]"
			"}") ",{'name':'x','optional':true,'type'"
			     ":" UNION("{'type':'double'},{'type':'P'}"
				       ",{'type':'AB'" LIST "}") "},{'name':'m','type':'M',"
								 "'optional':true,'"
								 "nullable':true}"));
	const char *given_seed = getenv("SEED");
	const uint64_t seed = given_seed != NULL ? strtoull(given_seed, NULL, 10) : 1;
	struct rt_random random;
	uint32_t verdicts[2] = {0};
	print_message("SEED=%llu\n", (unsigned long long)seed);
	rt_random_seed(&random, seed);
	for (int round = 0; round < 30000; round++) {
		struct pr_buffer text = {0};
		for (uint32_t i = 0; i < length; i++) {
			pr_buffer_str(&text, rt_random_below(&random, length) > 0
						     ? sample[i]
						     : words[rt_random_below(&random,
							       sizeof(words) / sizeof(words[0]))]);
		}
		pr_buffer_add(&text, "", 1);
		const struct ac_message message = command(rt_bytes_dup(json(text.data)));
		const bool passes = ac_shapes_check_call(type, &message, 0, &info) == RT_OK;
		json_t *tree = NULL;
		if (pr_json_load(message.payload, &tree, &info) == RT_OK) {
			if (passes != ac_schema_fits(type, &message, &(struct ac_misread){0})) {
				fail_msg("%s %s", passes ? "passes" : "rejects", text.data);
			}
			verdicts[passes]++;
		}
		json_decref(tree);
		rt_bytes_free(message.payload);
		pr_buffer_clear(&text);
		rt_arena_reset(&arena);
	}
	assert_true(verdicts[false] > 1000 && verdicts[true] > 1000);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(each_change_of_json_is_safe_or_named),
		CASE(each_change_of_protobuf_is_safe_or_named),
		CASE(what_an_older_package_left_open_is_no_change),
		CASE(defaults_are_left_out_and_all_else_keeps_its_text),
		CASE(a_field_removed_before_there_were_checks_stays_removed),
		CASE(a_dropped_release_counts_no_longer_and_may_come_again),
		CASE(a_payload_that_is_covered_is_never_a_misread),
		CASE(damaged_payloads_are_read_or_not_and_stay_json),
		CASE(a_call_is_told_which_field_contradicts_the_declaration),
		CASE(a_call_passes_where_its_worker_may_be_lenient),
		CASE(the_error_of_an_event_quotes_no_data),
		CASE(deep_payloads_take_bounded_work),
		CASE(the_check_of_text_agrees_with_that_of_trees),
	};
	return cmocka_run_group_tests_name("actors/schema", tests, NULL, NULL);
}

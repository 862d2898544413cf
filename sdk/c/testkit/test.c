/* test.c - creates and frees a test, reports its failures, and formats messages for them. */
#include "sdk/c/testkit/test.h"

#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>

#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define SHOWN_BYTES 600 /* bytes of a text that a failure shows around the first difference */

static const char *step_file = "test";
static int step_line;
static void (*on_failure)(const char *file, int line, const char *text);

void troupe_test_at(const char *file, int line)
{
	step_file = file;
	step_line = line;
}

void troupe_test_on_failure(void (*fail)(const char *file, int line, const char *text))
{
	on_failure = fail;
}

void tk_fail(const char *format, ...)
{
	char text[4 * SHOWN_BYTES];
	va_list args;
	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	tk_state_leave();
	if (on_failure != NULL) {
		on_failure(step_file, step_line, text);
	}
	fprintf(stderr, "%s:%d: %s\n", step_file, step_line, text);
	exit(1); /* NOLINT(concurrency-mt-unsafe): a test has one thread */
}

void tk_must(rt_err err, const struct rt_errinfo *info)
{
	if (err != RT_OK) {
		tk_fail("%s", info->text);
	}
}

void tk_expect(const char *what, const char *expected, const char *found)
{
	size_t same = 0;
	for (; expected[same] == found[same]; same++) {
		if (expected[same] == '\0') {
			return;
		}
	}
	size_t from = same > SHOWN_BYTES / 2 ? same - SHOWN_BYTES / 2 : 0;
	const char *dots = from > 0 ? "..." : "";
	tk_fail("%s\n  expected: %s%.*s\n  found:    %s%.*s", what, dots, SHOWN_BYTES,
		expected + from, dots, SHOWN_BYTES, found + from);
}

/* Returns JSON in compact form with sorted keys, or a copy of other text. The caller frees it. */
static char *test_respell(const char *text)
{
	json_t *json = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
	char *spelt = json == NULL ? strdup(text) : json_dumps(json, JSON_COMPACT | JSON_SORT_KEYS);
	json_decref(json);
	return RT_MUST(spelt);
}

void tk_expect_json(const char *what, const char *expected, const char *found)
{
	char *one = test_respell(expected), *other = test_respell(found);
	tk_expect(what, one, other);
	free(one);
	free(other);
}

/* ---- memory and messages ---- */
void *tk_alloc(struct troupe_test *test, size_t size)
{
	return memset(RT_MUST(rt_arena_alloc(&test->arena, size)), 0, size);
}

const char *tk_copy(struct troupe_test *test, struct rt_bytes bytes)
{
	return bytes.size == 0 ? "" : RT_MUST(rt_arena_copy(&test->arena, bytes.data, bytes.size));
}

const char *tk_take(struct troupe_test *test, struct pr_buffer *text)
{
	if (text->failed) {
		tk_fail("cannot compare more than 16 MiB of text");
	}
	const char *copy = tk_copy(test, rt_bytes_of(text->data, text->size));
	pr_buffer_clear(text);
	return copy;
}

const char *tk_format(struct troupe_test *test, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	char *text = rt_text_vformat(format, args);
	va_end(args);
	const char *copy = tk_copy(test, rt_bytes_str(text));
	free(text);
	return copy;
}

struct rt_bytes tk_pack(struct troupe_test *test, const ProtobufCMessage *message)
{
	uint8_t *bytes = tk_alloc(test, protobuf_c_message_get_packed_size(message) + 1);
	return rt_bytes_of(bytes, protobuf_c_message_pack(message, bytes));
}

const ProtobufCMessage *tk_unpack(struct troupe_test *test,
	const ProtobufCMessageDescriptor *descriptor, struct rt_bytes bytes)
{
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, &test->arena};
	const ProtobufCMessage *message =
		protobuf_c_message_unpack(descriptor, &allocator, bytes.size, bytes.data);
	if (message == NULL) {
		tk_fail("the message is not a valid %s", descriptor->name);
	}
	return message;
}

void tk_out_check(const struct troupe_out *out)
{
	if (out->defect[0] != '\0') {
		tk_fail("%s: %s", out->aggregate->name, out->defect);
	}
}

const char *tk_show(struct troupe_test *test, const ProtobufCMessage *message)
{
	struct pr_buffer text = {0};
	if (message == NULL) {
		return "nothing";
	}
	pr_buffer_printf(&text, "%s ", message->descriptor->name);
	pr_json_print_message(tk_unpack(test, message->descriptor, tk_pack(test, message)), &text);
	return tk_take(test, &text);
}

const ProtobufCMessage *troupe_test_json(
	struct troupe_test *test, const ProtobufCMessageDescriptor *descriptor, const char *json)
{
	struct rt_errinfo info = {0};
	struct rt_bytes packed = {0};
	tk_must(pr_json_parse(descriptor, rt_bytes_str(json), &packed, &info), &info);
	const ProtobufCMessage *message = tk_unpack(test, descriptor, packed);
	rt_bytes_free(packed);
	return message;
}

/* ---- life cycle ---- */
struct troupe_test *troupe_test_application(const struct troupe_application *application)
{
	struct rt_errinfo info = {0};
	struct troupe_test *test = RT_MUST(calloc(1, sizeof(*test)));
	test->application = *application;
	test->application.name = application->name != NULL ? application->name : "under test";
	test->registry = ac_registry_new();
	test->time_ms = test->random = 1;
	TAILQ_INIT(&test->timers);
	rt_arena_init(&test->arena, 0, 0);
	ac_codec_init(&test->codec, test->registry);
	tk_must(ac_registry_add_application(test->registry, &test->application, &info), &info);
	tk_never_alone_load(test);
	return test;
}

struct troupe_test *troupe_test_aggregate(const struct troupe_aggregate *aggregate, const char *id)
{
	struct rt_errinfo info = {0};
	struct troupe_test *test = troupe_test_application(&(struct troupe_application){0});
	tk_must(ac_registry_add(test->registry, aggregate, &info), &info);
	tk_never_alone_load(test);
	test->is_one_aggregate = true;
	const struct ac_type *type =
		ac_registry_at(test->registry, ac_registry_count(test->registry) - 1);
	troupe_test_entity(test, ac_type_aggregate(type)->name, id);
	return test;
}

void troupe_test_free(struct troupe_test *test)
{
	for (struct tk_entity *entity = test->entities; entity != NULL; entity = entity->next) {
		tk_state_check_pointers(entity->state);
		tk_state_free(tk_state_replayed(entity));
		tk_state_free(tk_state_restored(entity));
		tk_state_free(entity->state);
	}
	tk_processes_free(test->processes);
	tk_routes_free(test->routes);
	ac_out_done(&test->out);
	ac_codec_done(&test->codec);
	ac_registry_free(test->registry);
	rt_arena_done(&test->arena);
	free(test->log);
	free(test);
}

void tk_begin_when(struct troupe_test *test)
{
	test->has_run = true;
	test->is_per_entity = false;
	test->refused_part = -1;
	test->before = test->log_count;
	test->answer = (struct troupe_http_answer){.found = true, .error = ""};
}

void troupe_given_time(struct troupe_test *test, uint64_t time_ms)
{
	test->time_ms = time_ms;
}

void troupe_given_random(struct troupe_test *test, uint64_t random)
{
	test->random = random;
}

void troupe_given_command_id(struct troupe_test *test, const void *id, size_t size)
{
	test->command_id = rt_bytes_of(tk_copy(test, rt_bytes_of(id, size)), size);
}

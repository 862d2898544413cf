/* The hand-written page against protobuf-c: same values in, same bytes out, same refusals. */
/* Threads: one. */
#include <stdlib.h>

#include "proto/event_page.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "tests/support/test.h"

static uint64_t seed = 0x9e3779b97f4a7c15u;

static uint64_t rnd(void)
{
	seed ^= seed << 13;
	seed ^= seed >> 7;
	seed ^= seed << 17;
	return seed;
}

static uint64_t rnd_number(void)
{
	return rnd() % 3 == 0 ? 0 : rnd() >> rnd() % 64;
}

static char *rnd_text(void)
{
	static const char *const texts[] = {"", "a", "account", "acc-000042", "Übung.π@/+=-",
		"a name that is longer than eight bytes", "\xf0\x9f\x8e\xad masks"};
	return (char *)(uintptr_t)texts[rnd() % (sizeof(texts) / sizeof(texts[0]))];
}

#define EVENTS 5
#define TAGS   3

/* A random page of protobuf-c's. */
struct sample {
	Troupe__EventPage page;
	Troupe__StoredEvent events[EVENTS], *list[EVENTS];
	char *tags[EVENTS][TAGS];
	uint8_t payload[300];
	uint8_t packed[16384];
	size_t size;
};

static void make(struct sample *s)
{
	troupe__event_page__init(&s->page);
	memset(s->payload, (int)rnd(), sizeof(s->payload));
	s->page.n_events = rnd() % (EVENTS + 1);
	s->page.events = s->list;
	for (size_t i = 0; i < s->page.n_events; i++) {
		Troupe__StoredEvent *event = s->list[i] = &s->events[i];
		troupe__stored_event__init(event);
		event->type = rnd_text();
		event->id = rnd_text();
		event->seq = rnd_number();
		event->shard = (uint32_t)rnd_number();
		event->offset = rnd_number();
		event->manifest = rnd_text();
		event->version = (uint32_t)rnd_number();
		event->payload = (ProtobufCBinaryData){rnd() % sizeof(s->payload), s->payload};
		event->time_ms = rnd_number();
		event->command_id = (ProtobufCBinaryData){rnd() % 17, s->payload};
		event->n_tags = rnd() % (TAGS + 1);
		event->tags = s->tags[i];
		for (size_t t = 0; t < event->n_tags; t++) {
			event->tags[t] = rnd_text();
		}
		event->index = (uint32_t)rnd_number();
	}
	s->page.position = rnd_text();
	s->page.next_seq = rnd_number();
	s->page.more = rnd() % 2 == 0;
	s->size = troupe__event_page__pack(&s->page, s->packed);
}

static void same_text(struct rt_bytes view, const char *text)
{
	assert_true(rt_bytes_equal(view, rt_bytes_str(text)));
}

static void same_bytes(struct rt_bytes view, ProtobufCBinaryData bytes)
{
	assert_true(rt_bytes_equal(view, rt_bytes_of(bytes.data, bytes.len)));
}

static void same_event(const struct pr_event *event, const Troupe__StoredEvent *expected)
{
	same_text(event->type, expected->type);
	same_text(event->id, expected->id);
	assert_int_equal(event->seq, expected->seq);
	assert_int_equal(event->shard, expected->shard);
	assert_int_equal(event->offset, expected->offset);
	same_text(event->manifest, expected->manifest);
	assert_int_equal(event->version, expected->version);
	same_bytes(event->payload, expected->payload);
	assert_int_equal(event->time_ms, expected->time_ms);
	same_bytes(event->command_id, expected->command_id);
	assert_int_equal(event->index, expected->index);
	struct rt_bytes cursor = event->tags;
	struct rt_bytes tag;
	for (size_t t = 0; t < expected->n_tags; t++) {
		assert_true(pr_event_next_tag(&cursor, &tag));
		same_text(tag, expected->tags[t]);
	}
	assert_false(pr_event_next_tag(&cursor, &tag));
}

static void reads_what_protobuf_packed(void **state)
{
	(void)state;
	struct sample s;
	for (int round = 0; round < 3000; round++) {
		make(&s);
		struct rt_bytes cursor = rt_bytes_of(s.packed, s.size);
		struct pr_page page;
		struct pr_event event;
		assert_true(pr_page_read(cursor, &page));
		same_text(page.position, s.page.position);
		assert_int_equal(page.next_seq, s.page.next_seq);
		assert_int_equal(page.more, s.page.more);
		assert_int_equal(page.events, s.page.n_events);
		for (size_t i = 0; i < s.page.n_events; i++) {
			assert_int_equal(pr_page_next(&cursor, &event), 1);
			same_event(&event, s.list[i]);
		}
		assert_int_equal(pr_page_next(&cursor, &event), 0);
	}
}

static void writes_what_protobuf_packs(void **state)
{
	(void)state;
	struct sample s;
	static uint8_t bytes[16384];
	for (int round = 0; round < 3000; round++) {
		make(&s);
		struct rt_bytes cursor = rt_bytes_of(s.packed, s.size);
		struct pr_page page;
		struct pr_event event;
		uint8_t *at = bytes;
		assert_true(pr_page_read(cursor, &page));
		while (pr_page_next(&cursor, &event) == 1) {
			size_t body = pr_event_body_size(&event);
			uint8_t *end = pr_event_put(at, &event, body);
			assert_in_range(end - at, body + 2, body + PR_EVENT_HEAD);
			at = end;
		}
		size_t rest = pr_page_rest_size(&page);
		assert_ptr_equal(pr_page_rest_put(at, &page), at + rest);
		at += rest;
		assert_int_equal(at - bytes, s.size);
		assert_memory_equal(bytes, s.packed, s.size);
	}
}

/* Tags of a record's event have another number and the same shape. */
static void tags_may_come_under_another_number(void **state)
{
	(void)state;
	const uint8_t run[] = {0x22, 1, 'a', 0x22, 2, 'b', 'c'};
	struct pr_event event = {.seq = 1, .tags = rt_bytes_of(run, sizeof(run))};
	uint8_t bytes[64];
	size_t size = (size_t)(pr_event_put(bytes, &event, pr_event_body_size(&event)) - bytes);
	Troupe__EventPage *page = troupe__event_page__unpack(NULL, size, bytes);
	assert_non_null(page);
	assert_int_equal(page->events[0]->n_tags, 2);
	assert_string_equal(page->events[0]->tags[0], "a");
	assert_string_equal(page->events[0]->tags[1], "bc");
	troupe__event_page__free_unpacked(page, NULL);
}

/* Cut off anywhere and with any byte changed: refused, or what protobuf-c says too. */
static void refuses_what_protobuf_refuses(void **state)
{
	(void)state;
	struct sample s;
	for (int round = 0; round < 400; round++) {
		make(&s);
		size_t size = s.size == 0 ? 0 : rnd() % s.size;
		if (rnd() % 2 == 0 && s.size > 0) {
			s.packed[rnd() % s.size] ^= (uint8_t)(1u << rnd() % 8);
			size = s.size;
		}
		struct rt_bytes bytes = rt_bytes_of(s.packed, size);
		struct pr_page page;
		struct pr_event event;
		bool good = pr_page_read(bytes, &page);
		int got = good ? 1 : -1;
		uint32_t events = 0;
		while (got == 1) {
			got = pr_page_next(&bytes, &event);
			events += got == 1;
		}
		bytes = rt_bytes_of(s.packed, size);
		bool guarded = pr_validate(&troupe__event_page__descriptor, bytes, NULL) == RT_OK;
		assert_true(guarded == (got == 0));
		if (guarded) {
			Troupe__EventPage *same = troupe__event_page__unpack(NULL, size, s.packed);
			assert_non_null(same);
			assert_int_equal(same->n_events, events);
			troupe__event_page__free_unpacked(same, NULL);
		}
	}
}

static void pages_behind_each_other_are_one(void **state)
{
	(void)state;
	struct sample s;
	do {
		make(&s);
	} while (s.page.n_events == 0);
	uint8_t two[2 * sizeof(s.packed)];
	memcpy(two, s.packed, s.size);
	memcpy(two + s.size, s.packed, s.size);
	struct rt_bytes cursor = rt_bytes_of(two, 2 * s.size);
	struct pr_page page;
	struct pr_event event;
	assert_true(pr_page_read(cursor, &page));
	assert_int_equal(page.events, 2 * s.page.n_events);
	for (size_t i = 0; i < 2 * s.page.n_events; i++) {
		assert_int_equal(pr_page_next(&cursor, &event), 1);
		same_event(&event, s.list[i % s.page.n_events]);
	}
	assert_int_equal(pr_page_next(&cursor, &event), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reads_what_protobuf_packed),
		cmocka_unit_test(writes_what_protobuf_packs),
		cmocka_unit_test(tags_may_come_under_another_number),
		cmocka_unit_test(refuses_what_protobuf_refuses),
		cmocka_unit_test(pages_behind_each_other_are_one),
	};
	return cmocka_run_group_tests_name("proto/event_page", tests, NULL, NULL);
}

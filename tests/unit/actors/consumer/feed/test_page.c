/* Threads: one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/consumer/feed/page.h"
#include "proto/troupe.pb-c.h"
#include "tests/support/test.h"

static char red[] = "red", none[] = "", blue[] = "blue", account[] = "account", opened[] = "Opened",
	    token[] = "f1.1..2", cause[] = "1:2";
static char *tags[] = {red, none, blue};
static const uint8_t payload[] = {8, 1, 0, 0xff};

static void fill(Troupe__StoredEvent *event, unsigned i)
{
	static char ids[8][8];
	troupe__stored_event__init(event);
	event->type = account;
	snprintf(ids[i], sizeof(ids[i]), "id%u", i);
	event->id = ids[i];
	event->seq = i + 1;
	event->shard = i;
	event->offset = 100 + i;
	event->manifest = i % 2 == 0 ? opened : none;
	event->version = i;
	event->payload.data = (uint8_t *)(uintptr_t)payload;
	event->payload.len = i % 3 == 0 ? sizeof(payload) : 0;
	event->time_ms = 1234567 + i;
	event->command_id = event->payload;
	event->tags = tags;
	event->n_tags = i % 4;
	event->depends_on = i % 5 == 0 ? cause : none;
	event->index = i;
}

/* EventPage of n events, packed, malloc'd with room for one more byte. */
static uint8_t *packed(unsigned n, size_t *out_size)
{
	Troupe__StoredEvent events[8];
	Troupe__StoredEvent *list[8];
	Troupe__EventPage page = TROUPE__EVENT_PAGE__INIT;
	for (unsigned i = 0; i < n; i++) {
		fill(&events[i], i);
		list[i] = &events[i];
	}
	page.events = list;
	page.n_events = n;
	page.position = n % 2 == 1 ? token : none;
	page.more = n % 2 == 1;
	uint8_t *bytes = malloc(troupe__event_page__get_packed_size(&page) + 1);
	*out_size = troupe__event_page__pack(&page, bytes);
	return bytes;
}

static void check(const struct ac_projection_page *page, unsigned n)
{
	assert_int_equal(page->count, n);
	assert_string_equal(page->position, n % 2 == 1 ? token : none);
	assert_int_equal(page->more, n % 2 == 1);
	for (unsigned i = 0; i < n; i++) {
		const struct ac_projection_event *event = &page->events[i];
		Troupe__StoredEvent wanted;
		fill(&wanted, i);
		assert_string_equal(event->type, wanted.type);
		assert_string_equal(event->id, wanted.id);
		assert_string_equal(event->manifest, wanted.manifest);
		assert_string_equal(event->depends_on, wanted.depends_on);
		assert_int_equal(event->seq, wanted.seq);
		assert_int_equal(event->offset, wanted.offset);
		assert_int_equal(event->shard, wanted.shard);
		assert_int_equal(event->version, wanted.version);
		assert_int_equal(event->index, wanted.index);
		assert_int_equal(event->time_ms, wanted.time_ms);
		assert_int_equal(event->payload.size, wanted.payload.len);
		assert_memory_equal(event->payload.data, payload, event->payload.size);
		assert_int_equal(event->command_id.size, wanted.command_id.len);
		assert_int_equal(event->tag_count, wanted.n_tags);
		for (size_t k = 0; k < event->tag_count; k++) {
			assert_string_equal(event->tags[k], tags[k]);
		}
	}
}

static void takes_apart_what_protobuf_packs(void **state)
{
	(void)state;
	struct ac_projection_page page = {0};
	for (unsigned n = 0; n <= 8; n++) {
		size_t size;
		uint8_t *bytes = packed(n, &size);
		assert_err(ac_projection_page_read(&page, bytes, size), RT_OK);
		check(&page, n);
	}
	ac_projection_page_done(&page);
}

/* Every prefix of a page, in memory of exactly that size. */
static void refuses_what_is_cut_off(void **state)
{
	(void)state;
	struct ac_projection_page page = {0};
	size_t whole;
	uint8_t *bytes = packed(7, &whole);
	unsigned refused = 0;
	for (size_t size = 0; size < whole; size++) {
		uint8_t *cut = malloc(size + 1);
		memcpy(cut, bytes, size);
		rt_err err = ac_projection_page_read(&page, cut, size);
		refused += err == RT_E_PROTO;
		assert_true(err == RT_OK || page.count == 0);
	}
	assert_true(refused > whole / 2);
	free(bytes);
	ac_projection_page_done(&page);
}

static void knows_an_event_beyond_the_last_shard(void **state)
{
	(void)state;
	struct ac_projection_page page = {0};
	size_t size;
	uint8_t *bytes = packed(5, &size);
	assert_err(ac_projection_page_read(&page, bytes, size), RT_OK);
	assert_true(ac_projection_page_fits(&page, 5));
	assert_false(ac_projection_page_fits(&page, 4));
	ac_projection_page_done(&page);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(takes_apart_what_protobuf_packs),
		cmocka_unit_test(knows_an_event_beyond_the_last_shard),
		cmocka_unit_test(refuses_what_is_cut_off),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}

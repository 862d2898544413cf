/* The hand-written Delivery against protobuf-c, and what a stranger may send. */
/* Threads: one. */
#include <string.h>

#include "proto/validate.h"
#include "sdk/c/queue/delivery.h"
#include "sdk/c/queue/queue.pb-c.h"
#include "tests/support/test.h"

#define MESSAGE_MAX 8192u

static char *text(const char *literal)
{
	return (char *)(uintptr_t)literal;
}

static Troupe__StoredEvent an_event(uint64_t seq)
{
	static char *tags[] = {(char *)(uintptr_t)"red", (char *)(uintptr_t)"green"};
	Troupe__StoredEvent event = TROUPE__STORED_EVENT__INIT;
	event.type = text("account");
	event.id = text("bob");
	event.seq = seq;
	event.shard = 52;
	event.offset = 1000 + seq;
	event.manifest = text("MoneyDeposited");
	event.version = 2;
	event.payload = (ProtobufCBinaryData){5, (uint8_t *)text("money")};
	event.time_ms = 1795209675323;
	event.command_id = (ProtobufCBinaryData){2, (uint8_t *)text("id")};
	event.tags = tags;
	event.n_tags = 2;
	return event;
}

/* Two events and a head, packed by protobuf-c. */
static struct rt_bytes a_delivery(uint8_t *room)
{
	Troupe__StoredEvent events[] = {an_event(7), an_event(8)};
	Troupe__StoredEvent *event_list[] = {&events[0], &events[1]};
	Troupe__Queue__Head head = TROUPE__QUEUE__HEAD__INIT;
	Troupe__Queue__Head *heads[] = {&head};
	Troupe__Queue__Delivery delivery = TROUPE__QUEUE__DELIVERY__INIT;
	head.type = text("note");
	head.id = text("n1");
	head.seq = 300;
	delivery.sender = text("s1");
	delivery.incarnation = UINT64_MAX - 5;
	delivery.number = 77;
	delivery.events = event_list;
	delivery.n_events = 2;
	delivery.heads = heads;
	delivery.n_heads = 1;
	size_t size = troupe__queue__delivery__pack(&delivery, room);
	assert_true(size <= MESSAGE_MAX);
	return rt_bytes_of(room, size);
}

static void assert_text(struct rt_bytes found, const char *expected)
{
	assert_true(rt_bytes_equal(found, rt_bytes_str(expected)));
}

static void reads_what_protobuf_writes(void **state)
{
	(void)state;
	uint8_t room[MESSAGE_MAX];
	struct rt_bytes message = a_delivery(room), cursor = message, body, tag;
	struct pr_delivery delivery;
	struct pr_event event;
	struct pr_head head;
	assert_true(pr_delivery_read(message, &delivery));
	assert_text(delivery.sender, "s1");
	assert_true(delivery.incarnation == UINT64_MAX - 5 && delivery.number == 77);
	assert_true(delivery.events == 2 && delivery.heads == 1);
	assert_int_equal(pr_item_next(&cursor, PR_DELIVERY_EVENT, &body), 1);
	assert_int_equal(pr_item_next(&cursor, PR_DELIVERY_EVENT, &body), 1);
	assert_true(pr_event_read(body, &event));
	assert_text(event.type, "account");
	assert_text(event.id, "bob");
	assert_text(event.manifest, "MoneyDeposited");
	assert_text(event.payload, "money");
	assert_text(event.command_id, "id");
	assert_true(event.seq == 8 && event.shard == 52 && event.offset == 1008);
	assert_true(event.version == 2 && event.time_ms == 1795209675323);
	cursor = event.tags;
	assert_true(pr_event_next_tag(&cursor, &tag));
	assert_text(tag, "red");
	assert_true(pr_event_next_tag(&cursor, &tag));
	assert_text(tag, "green");
	assert_false(pr_event_next_tag(&cursor, &tag));
	cursor = message;
	assert_int_equal(pr_item_next(&cursor, PR_DELIVERY_HEAD, &body), 1);
	assert_true(pr_head_read(body, &head));
	assert_text(head.id, "n1");
	assert_int_equal(head.seq, 300);
	assert_int_equal(pr_item_next(&cursor, PR_DELIVERY_HEAD, &body), 0);
}

static void writes_the_bytes_that_protobuf_writes(void **state)
{
	(void)state;
	uint8_t expected_room[MESSAGE_MAX], room[MESSAGE_MAX];
	struct rt_bytes expected = a_delivery(expected_room), cursor = expected, body;
	struct pr_delivery delivery;
	struct pr_head head = {rt_bytes_str("note"), rt_bytes_str("n1"), 300};
	assert_true(pr_delivery_read(expected, &delivery));
	uint8_t *at = pr_delivery_front_put(room, &delivery);
	assert_true(at - room <= (ptrdiff_t)PR_DELIVERY_FRONT_MAX);
	while (pr_item_next(&cursor, PR_DELIVERY_EVENT, &body) > 0) {
		at = pr_item_put(at, PR_DELIVERY_EVENT, body);
	}
	uint8_t *end = pr_head_put(at, &head);
	assert_int_equal(end - room, expected.size);
	assert_memory_equal(room, expected.data, expected.size);
}

static bool reads(struct rt_bytes message)
{
	struct pr_delivery delivery;
	return pr_delivery_read(message, &delivery);
}

static void refuses_what_is_cut_off_or_flipped_as_the_guard_does(void **state)
{
	(void)state;
	uint8_t room[MESSAGE_MAX], copy[MESSAGE_MAX];
	struct rt_bytes message = a_delivery(room);
	for (size_t size = 0; size < message.size; size++) {
		bool guard = pr_validate(&troupe__queue__delivery__descriptor,
				     rt_bytes_of(room, size), NULL) == RT_OK;
		assert_true(!reads(rt_bytes_of(room, size)) || guard);
	}
	for (size_t bit = 0; bit < message.size * 8; bit++) {
		memcpy(copy, room, message.size);
		copy[bit / 8] ^= (uint8_t)(1u << bit % 8);
		struct rt_bytes flipped = rt_bytes_of(copy, message.size);
		bool guard =
			pr_validate(&troupe__queue__delivery__descriptor, flipped, NULL) == RT_OK;
		assert_true(!reads(flipped) || guard);
	}
}

static size_t pack_one(uint8_t *room, const Troupe__StoredEvent *event)
{
	Troupe__StoredEvent copy = *event;
	Troupe__StoredEvent *events[] = {&copy};
	Troupe__Queue__Delivery delivery = TROUPE__QUEUE__DELIVERY__INIT;
	delivery.events = events;
	delivery.n_events = 1;
	return troupe__queue__delivery__pack(&delivery, room);
}

static void refuses_entities_that_cannot_be(void **state)
{
	(void)state;
	uint8_t room[MESSAGE_MAX];
	char long_id[200];
	Troupe__StoredEvent event = an_event(1);
	assert_true(reads(rt_bytes_of(room, pack_one(room, &event))));
	event.seq = 0;
	assert_false(reads(rt_bytes_of(room, pack_one(room, &event))));
	event = an_event(1);
	event.id = text("");
	assert_false(reads(rt_bytes_of(room, pack_one(room, &event))));
	memset(long_id, 'x', sizeof(long_id));
	long_id[129] = '\0';
	event.id = long_id;
	assert_false(reads(rt_bytes_of(room, pack_one(room, &event))));
	long_id[128] = '\0';
	assert_true(reads(rt_bytes_of(room, pack_one(room, &event))));
	event.id = text("a\xff");
	assert_false(reads(rt_bytes_of(room, pack_one(room, &event))));
}

static void skips_fields_of_later_versions(void **state)
{
	(void)state;
	uint8_t room[MESSAGE_MAX];
	struct rt_bytes message = a_delivery(room);
	static const uint8_t later[] = {15 << 3 | 2, 3, 'n', 'e', 'w'};
	memcpy(room + message.size, later, sizeof(later));
	assert_true(reads(rt_bytes_of(room, message.size + sizeof(later))));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reads_what_protobuf_writes),
		cmocka_unit_test(writes_the_bytes_that_protobuf_writes),
		cmocka_unit_test(refuses_what_is_cut_off_or_flipped_as_the_guard_does),
		cmocka_unit_test(refuses_entities_that_cannot_be),
		cmocka_unit_test(skips_fields_of_later_versions),
	};
	return cmocka_run_group_tests_name("sdk/c/queue/delivery", tests, NULL, NULL);
}

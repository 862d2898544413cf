/* Five relays on a network in memory, whose links can be broken in each direction. */
/* Threads: one. */
#include <string.h>

#include "sharding/transport/relay.h"
#include "tests/support/test.h"

#define NODES     5u
#define QUEUE_MAX 256u
#define ENOUGH    20 /* ticks */

struct node {
	uint64_t id;
	struct sh_relay *relay;
	bool is_old; /* it ignores wrapped frames */
	uint64_t refuses;
	bool broken[NODES + 1];
	char changes[64]; /* such as "-2+2" */
	char got[64];     /* such as "1a1b": origins and texts */
};

static struct {
	struct node nodes[NODES + 1];
	struct queued {
		uint64_t from, to;
		enum sh_lane lane;
		size_t size;
		uint8_t bytes[SH_RELAY_HEAD + 1];
	} queue[QUEUE_MAX];
	uint32_t count;
	uint64_t instances;
} the;

static void append(char *text, char first, char second)
{
	const size_t at = strlen(text);
	assert_true(at < 60);
	memcpy(text + at, (char[]){first, second, '\0'}, 3);
}

static bool is_up(void *arg, uint64_t to)
{
	return !((const struct node *)arg)->broken[to];
}

static rt_err enqueue(void *arg, uint64_t to, enum sh_lane lane, struct rt_bytes frame)
{
	const struct node *node = arg;
	if (node->broken[to]) {
		return RT_E_CLOSED;
	}
	assert_true(the.count < QUEUE_MAX && frame.size <= sizeof(the.queue[0].bytes));
	the.queue[the.count] =
		(struct queued){.from = node->id, .to = to, .lane = lane, .size = frame.size};
	memcpy(the.queue[the.count++].bytes, frame.data, frame.size);
	return RT_OK;
}

static bool admits(void *arg, uint64_t from, uint64_t instance)
{
	(void)instance;
	return ((const struct node *)arg)->refuses != from;
}

static void changed(void *arg, uint64_t other, bool up)
{
	append(((struct node *)arg)->changes, up ? '+' : '-', (char)('0' + other));
}

static void deliver(void)
{
	for (uint32_t i = 0; i < the.count; i++) {
		struct queued *one = &the.queue[i];
		struct node *node = &the.nodes[one->to];
		struct rt_bytes frame = rt_bytes_of(one->bytes, one->size);
		if (!node->is_old && sh_relay_receive(node->relay, one->lane, &one->from, &frame)) {
			assert_int_equal(one->lane, SH_LANE_BULK);
			append(node->got, (char)('0' + one->from), (char)frame.data[0]);
		}
	}
	the.count = 0;
}

static void tick(int times)
{
	for (int i = 0; i < times; i++) {
		for (uint64_t id = 1; id <= NODES; id++) {
			uint64_t others[NODES - 1];
			for (uint64_t k = 0; k < NODES - 1; k++) {
				others[k] = k + 1 < id ? k + 1 : k + 2;
			}
			sh_relay_tick(the.nodes[id].relay, others, NODES - 1);
		}
		deliver();
	}
}

static void start(uint64_t id)
{
	struct node *node = &the.nodes[id];
	sh_relay_free(node->relay);
	node->id = id;
	node->relay = sh_relay_new(&(struct sh_relay_options){.node = id,
		.instance = ++the.instances,
		.direct = {.send = enqueue, .up = is_up, .arg = node},
		.admits = admits,
		.changed = changed,
		.arg = node});
}

static void set_link(uint64_t from, uint64_t to, bool up)
{
	the.nodes[from].broken[to] = !up;
	sh_relay_changed(the.nodes[from].relay, to, up);
}

static const struct sh_wire *wire_of(uint64_t id)
{
	return sh_relay_wire(the.nodes[id].relay);
}

static uint64_t via(uint64_t from, uint64_t to)
{
	return wire_of(from)->via(wire_of(from)->arg, to);
}

static rt_err send_text(uint64_t from, uint64_t to, const char *text)
{
	return wire_of(from)->send(wire_of(from)->arg, to, SH_LANE_BULK, rt_bytes_str(text));
}

/* Node 1 cannot connect to node 2. */
static int setup(void **state)
{
	(void)state;
	memset(&the, 0, sizeof(the));
	for (uint64_t id = 1; id <= NODES; id++) {
		start(id);
	}
	set_link(1, 2, false);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	for (uint64_t id = 1; id <= NODES; id++) {
		sh_relay_free(the.nodes[id].relay);
	}
	return 0;
}

static void frames_arrive_once_and_in_order_from_their_origin(void **state)
{
	(void)state;
	tick(2);
	assert_err(send_text(1, 2, "a"), RT_E_CLOSED);
	tick(2);
	assert_err(send_text(1, 2, "b"), RT_OK);
	assert_err(send_text(1, 2, "c"), RT_OK);
	deliver();
	assert_true(wire_of(3)->relays(wire_of(3)->arg));
	tick(ENOUGH);
	assert_false(wire_of(3)->relays(wire_of(3)->arg));
	assert_string_equal(the.nodes[2].got, "1b1c");
	assert_string_equal(the.nodes[3].got, "");
	assert_string_equal(the.nodes[1].changes, "-2+2");
	assert_string_equal(the.nodes[2].changes, "");
}

static void each_change_of_the_way_is_a_broken_connection(void **state)
{
	(void)state;
	tick(ENOUGH);
	the.nodes[1].changes[0] = '\0';
	set_link(3, 2, false);
	tick(ENOUGH);
	assert_true(via(1, 2) > 3);
	start(2);
	tick(ENOUGH);
	set_link(1, 2, true);
	tick(ENOUGH);
	assert_string_equal(the.nodes[1].changes, "-2+2-2+2-2+2");
	assert_int_equal(via(1, 2), 0);
}

static void a_way_ends_with_its_first_link(void **state)
{
	(void)state;
	tick(ENOUGH);
	set_link(1, 3, false);
	assert_string_equal(the.nodes[1].changes, "-2+2-2-3");
}

static void old_nodes_are_passed_over(void **state)
{
	(void)state;
	the.nodes[3].is_old = the.nodes[4].is_old = true;
	tick(ENOUGH);
	assert_int_equal(via(1, 2), 5);
	the.nodes[2].is_old = true;
	tick(ENOUGH);
	assert_false(wire_of(1)->up(wire_of(1)->arg, 2));
}

static void a_refused_node_does_not_get_in_through_another(void **state)
{
	(void)state;
	tick(ENOUGH);
	the.nodes[2].refuses = 1;
	assert_err(send_text(1, 2, "a"), RT_OK);
	tick(ENOUGH);
	assert_string_equal(the.nodes[2].got, "");
	assert_int_equal(via(1, 2), 0);
}

static void a_frame_is_passed_on_only_once(void **state)
{
	(void)state;
	tick(ENOUGH);
	assert_err(send_text(1, 2, "a"), RT_OK);
	the.queue[0].from = 4;
	deliver();
	assert_string_equal(the.nodes[2].got, "");
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(frames_arrive_once_and_in_order_from_their_origin),
		CASE(each_change_of_the_way_is_a_broken_connection),
		CASE(a_way_ends_with_its_first_link),
		CASE(old_nodes_are_passed_over),
		CASE(a_refused_node_does_not_get_in_through_another),
		CASE(a_frame_is_passed_on_only_once),
	};
	return cmocka_run_group_tests_name("sharding/relay", tests, NULL, NULL);
}

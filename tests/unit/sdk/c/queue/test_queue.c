/* Receiver and sender over real sockets, against a node that is a log in memory. */
#include <nng/nng.h>
#include <nng/supplemental/util/platform.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <troupe/client.h>
#include <troupe/queue.h>
#include <unistd.h>

#include "sdk/c/queue/sender.h"
#include "tests/unit/sdk/c/queue/log_node.h"

#define PATIENCE_MS 20000u

/* A read model: how far each entity is, and what it says to the next deliveries. */
struct model {
	pthread_mutex_t lock;
	uint64_t seqs[LOG_ENTITIES];
	uint64_t taken, loads, wrong;
	uint32_t again, reload; /* so many deliveries are answered so */
	uint32_t unknown;       /* so many loads */
	uint64_t slow_ms;
};

static char queue_url[64], state_path[64];
static struct log_node *node;
static struct model model;
static struct troupe_queue *queue;

static uint32_t number_of(const char *id)
{
	return (uint32_t)strtoul(id + 1, NULL, 10);
}

static bool load(void *arg, const char *type, const char *id, uint64_t *seq)
{
	struct model *m = arg;
	pthread_mutex_lock(&m->lock);
	m->loads++;
	m->wrong += strcmp(type, "t") != 0 || id[0] != 'e';
	bool known = m->unknown == 0;
	m->unknown -= !known;
	*seq = m->seqs[number_of(id)];
	pthread_mutex_unlock(&m->lock);
	return known;
}

static bool is_right(const struct troupe_queue_event *e)
{
	return strcmp(e->type, "t") == 0 && strcmp(e->manifest, "Happened") == 0 &&
	       e->payload_size == 7 && memcmp(e->payload, "payload", 7) == 0 &&
	       e->command_id_size == 1 && e->tag_count == 2 && strcmp(e->tags[0], "red") == 0 &&
	       strcmp(e->tags[1], "blue") == 0 && e->offset == e->seq && e->version == 1 &&
	       e->shard == 0 && e->time_ms == 1000;
}

static enum troupe_queue_taken answer(struct model *m)
{
	if (m->again > 0) {
		m->again--;
		return TROUPE_QUEUE_AGAIN;
	}
	if (m->reload > 0) {
		m->reload--;
		return TROUPE_QUEUE_RELOAD;
	}
	return TROUPE_QUEUE_TAKEN;
}

static enum troupe_queue_taken deliver(
	void *arg, const struct troupe_queue_event *events, size_t count)
{
	struct model *m = arg;
	pthread_mutex_lock(&m->lock);
	uint64_t slow_ms = m->slow_ms;
	enum troupe_queue_taken taken = answer(m);
	for (size_t i = 0; i < count && taken == TROUPE_QUEUE_TAKEN; i++) {
		uint64_t *seq = &m->seqs[number_of(events[i].id)];
		m->wrong += events[i].seq != *seq + 1 || !is_right(&events[i]);
		*seq = events[i].seq;
		m->taken++;
	}
	pthread_mutex_unlock(&m->lock);
	if (slow_ms > 0) {
		nng_msleep((nng_duration)slow_ms);
	}
	return taken;
}

static void queue_open(uint32_t entities)
{
	char error[256] = "";
	const struct troupe_queue_options options = {.listen = queue_url,
		.node = log_node_url(node),
		.load = load,
		.deliver = deliver,
		.arg = &model,
		.entities = entities};
	queue = troupe_queue_open(&options, error, sizeof(error));
	assert_string_equal(error, "");
	assert_non_null(queue);
}

static int begin(void **state)
{
	(void)state;
	snprintf(queue_url, sizeof(queue_url), "ipc:///tmp/troupe-queue-%d", (int)getpid());
	snprintf(state_path, sizeof(state_path), "/tmp/troupe-queue-state-%d", (int)getpid());
	unlink(state_path);
	memset(&model, 0, sizeof(model));
	pthread_mutex_init(&model.lock, NULL);
	node = log_node_open();
	queue_open(0);
	return 0;
}

static int end(void **state)
{
	(void)state;
	troupe_queue_close(queue);
	log_node_close(node);
	unlink(state_path);
	pthread_mutex_destroy(&model.lock);
	return 0;
}

static uint64_t taken(void)
{
	pthread_mutex_lock(&model.lock);
	assert_int_equal(model.wrong, 0);
	uint64_t count = model.taken;
	pthread_mutex_unlock(&model.lock);
	return count;
}

static uint64_t seq_of(uint32_t entity)
{
	pthread_mutex_lock(&model.lock);
	uint64_t seq = model.seqs[entity];
	pthread_mutex_unlock(&model.lock);
	return seq;
}

static void wait_taken(uint64_t count)
{
	for (uint32_t waited = 0; taken() < count; waited++) {
		assert_true(waited < PATIENCE_MS);
		nng_msleep(1);
	}
	assert_int_equal(taken(), count);
}

/* Figures are shown at the end of a turn: those of the turn that delivered the newest event. */
static struct troupe_queue_stats stats(void)
{
	struct troupe_queue_stats s;
	troupe_queue_stats(queue, &s);
	for (uint32_t waited = 0; s.delivered < taken(); waited++) {
		assert_true(waited < PATIENCE_MS);
		nng_msleep(1);
		troupe_queue_stats(queue, &s);
	}
	return s;
}

static void log_many(uint32_t entity, uint64_t count)
{
	for (uint64_t i = 0; i < count; i++) {
		log_node_add(node, entity);
	}
}

/* ---- the receiver -------------------------------------------------------------------------- */

static void delivers_what_is_pushed(void **state)
{
	(void)state;
	nng_socket push = pusher_open(queue_url);
	log_many(1, 3);
	log_many(2, 1);
	push_event(push, 1, 1);
	push_event(push, 2, 1);
	push_event(push, 1, 2);
	push_event(push, 1, 2);
	push_event(push, 1, 3);
	wait_taken(4);
	struct troupe_queue_stats s = stats();
	assert_int_equal(s.delivered, 4);
	assert_int_equal(s.duplicates, 1);
	assert_int_equal(s.loads, 2);
	assert_int_equal(s.fetches, 0);
	nng_close(push);
}

static void reads_what_is_missing_from_the_node(void **state)
{
	(void)state;
	nng_socket push = pusher_open(queue_url);
	log_many(1, 10);
	push_event(push, 1, 1);
	push_event(push, 1, 8);
	push_event(push, 1, 9);
	wait_taken(9);
	push_head(push, 1, 10);
	wait_taken(10);
	struct troupe_queue_stats s = stats();
	assert_int_equal(s.gaps, 1);
	assert_int_equal(s.tails, 1);
	assert_int_equal(s.fetched, 7);
	assert_int_equal(s.fetches, 2);
	assert_int_equal(s.stashed_bytes, 0);
	nng_close(push);
}

static void a_long_absence_is_read_page_by_page(void **state)
{
	(void)state;
	nng_socket push = pusher_open(queue_url);
	log_many(3, 5000);
	push_head(push, 3, 5000);
	wait_taken(5000);
	assert_int_equal(log_node_reads(node), 5);
	nng_close(push);
}

static void a_gap_waits_for_a_node_that_is_away(void **state)
{
	(void)state;
	nng_socket push = pusher_open(queue_url);
	log_many(1, 4);
	log_many(2, 2);
	log_node_away(node, true);
	push_event(push, 1, 4);
	push_event(push, 2, 1);
	push_event(push, 2, 2);
	wait_taken(2); /* others go on */
	log_node_away(node, false);
	wait_taken(6);
	nng_close(push);
}

static void what_the_consumer_refuses_is_offered_again(void **state)
{
	(void)state;
	nng_socket push = pusher_open(queue_url);
	log_many(1, 2);
	model.again = 3;
	push_event(push, 1, 1);
	push_event(push, 1, 2);
	wait_taken(2);
	assert_int_equal(stats().refused, 3);
	nng_close(push);
}

static void another_consumer_moved_on(void **state)
{
	(void)state;
	nng_socket push = pusher_open(queue_url);
	log_many(1, 6);
	push_event(push, 1, 1);
	wait_taken(1);
	pthread_mutex_lock(&model.lock);
	model.seqs[1] = 4;
	model.reload = 1;
	pthread_mutex_unlock(&model.lock);
	push_event(push, 1, 2);
	push_event(push, 1, 3);
	push_event(push, 1, 4);
	push_event(push, 1, 5);
	push_event(push, 1, 6);
	wait_taken(3);
	assert_int_equal(seq_of(1), 6);
	nng_close(push);
}

static void another_consumer_went_back(void **state)
{
	(void)state;
	nng_socket push = pusher_open(queue_url);
	log_many(1, 5);
	for (uint64_t seq = 1; seq <= 4; seq++) {
		push_event(push, 1, seq);
	}
	wait_taken(4);
	pthread_mutex_lock(&model.lock);
	model.seqs[1] = 2;
	model.reload = 1;
	pthread_mutex_unlock(&model.lock);
	push_event(push, 1, 5);
	wait_taken(7);
	assert_int_equal(seq_of(1), 5);
	nng_close(push);
}

static void a_consumer_that_does_not_know_is_asked_again(void **state)
{
	(void)state;
	nng_socket push = pusher_open(queue_url);
	log_many(1, 1);
	model.unknown = 3;
	push_event(push, 1, 1);
	wait_taken(1);
	assert_int_equal(stats().loads, 1); /* of one entity */
	pthread_mutex_lock(&model.lock);
	assert_int_equal(model.loads, 4);
	pthread_mutex_unlock(&model.lock);
	nng_close(push);
}

static void goes_on_where_the_consumer_stands(void **state)
{
	(void)state;
	nng_socket push = pusher_open(queue_url);
	log_many(1, 5);
	model.seqs[1] = 3;
	push_event(push, 1, 3);
	push_event(push, 1, 4);
	push_event(push, 1, 5);
	wait_taken(2);
	nng_close(push);
}

static void forgets_quiet_entities_and_loads_them_again(void **state)
{
	(void)state;
	troupe_queue_close(queue);
	queue_open(4);
	nng_socket push = pusher_open(queue_url);
	for (uint64_t round = 1; round <= 2; round++) {
		for (uint32_t entity = 0; entity < 16; entity++) {
			log_node_add(node, entity);
			push_event(push, entity, round);
		}
	}
	wait_taken(32);
	struct troupe_queue_stats s = stats();
	assert_int_equal(s.entities, 4);
	assert_int_equal(s.loads, 32);
	nng_close(push);
}

static void survives_more_gaps_than_it_has_room_for(void **state)
{
	(void)state;
	troupe_queue_close(queue);
	queue_open(2);
	nng_socket push = pusher_open(queue_url);
	for (uint32_t entity = 0; entity < 16; entity++) {
		log_many(entity, 3);
		push_event(push, entity, 3);
	}
	wait_taken(48);
	nng_close(push);
}

static void drops_malformed_messages_whole(void **state)
{
	(void)state;
	nng_socket push = pusher_open(queue_url);
	uint8_t bytes[64] = {4 << 3 | 2, 0xff};
	log_many(1, 1);
	push_bytes(push, bytes, sizeof(bytes));
	push_bytes(push, "", 0);
	push_bytes(push, "hello", 5);
	push_event(push, 1, 1);
	wait_taken(1);
	struct troupe_queue_stats s = stats();
	assert_int_equal(s.messages, 4);
	assert_int_equal(s.malformed, 2);
	nng_close(push);
}

static void gives_up_what_nobody_has(void **state)
{
	(void)state;
	nng_socket push = pusher_open(queue_url);
	log_many(1, 1);
	push_head(push, 5, UINT64_MAX - 1);
	push_event(push, 6, 1000);
	push_event(push, 1, 1);
	wait_taken(1);
	for (uint32_t waited = 0; stats().given_up < 2; waited++) {
		assert_true(waited < PATIENCE_MS);
		nng_msleep(1);
	}
	nng_close(push);
}

static void says_why_it_cannot_open(void **state)
{
	(void)state;
	char error[128] = "";
	struct troupe_queue_options options = {
		.node = log_node_url(node), .load = load, .deliver = deliver};
	assert_null(troupe_queue_open(&options, error, sizeof(error)));
	assert_string_equal(error, "open: no URL is given; set `node`, and `listen` or `dial`");
	options.listen = "nonsense://";
	assert_null(troupe_queue_open(&options, error, sizeof(error)));
	assert_non_null(strstr(error, "nonsense://"));
	options.listen = queue_url; /* in use */
	assert_null(troupe_queue_open(&options, error, sizeof(error)));
	assert_non_null(strstr(error, queue_url));
	const struct troupe_credentials credentials = {.token = "troupe_cut"};
	assert_null(troupe_queue_open_with(&options, &credentials, error, sizeof(error)));
	assert_non_null(strstr(error, "cut off"));
	options.load = NULL;
	assert_null(troupe_queue_open(&options, NULL, 0));
}

/* ---- with the sender ----------------------------------------------------------------------- */

static struct pr_sender *sender_open(const char *from, size_t queue_bytes)
{
	struct pr_sender *sender = NULL;
	struct rt_errinfo info = {0};
	const struct pr_sender_options options = {.node = log_node_url(node),
		.push = queue_url,
		.from = from,
		.state = state_path,
		.heads_ms = 50,
		.page = 100,
		.queue_bytes = queue_bytes};
	assert_err(pr_sender_open(&options, &sender, &info), RT_OK);
	return sender;
}

static void a_sender_pushes_what_is_there_and_what_comes(void **state)
{
	(void)state;
	log_many(1, 1000);
	struct pr_sender *sender = sender_open("", 0);
	wait_taken(1000);
	log_many(2, 10);
	wait_taken(1010);
	pr_sender_close(sender);
	assert_int_equal(stats().fetched, 0);
	assert_int_equal(stats().messages_lost, 0);
}

static void from_the_end_only_what_comes(void **state)
{
	(void)state;
	log_many(1, 100);
	model.seqs[1] = 100;
	struct pr_sender *sender = sender_open("end", 0);
	struct pr_sender_stats s = {.pages = 0};
	while (s.pages == 0) { /* it knows where the end is */
		nng_msleep(1);
		pr_sender_stats(sender, &s);
		log_node_add(node, 2);
	}
	uint64_t last = log_node_add(node, 2);
	for (uint32_t waited = 0; taken() < 1 || seq_of(2) < last; waited++) {
		assert_true(waited < PATIENCE_MS);
		nng_msleep(1);
	}
	pr_sender_close(sender);
}

static void a_sender_that_comes_back_goes_on(void **state)
{
	(void)state;
	log_many(1, 250);
	struct pr_sender *sender = sender_open("", 0);
	wait_taken(250);
	pr_sender_close(sender);
	log_many(1, 50);
	sender = sender_open("end", 0); /* the state file goes before it */
	wait_taken(300);
	pr_sender_close(sender);
}

/* While nodes are upgraded one after the other, it may come to an older one. */
static void a_sender_goes_on_at_a_node_without_marks(void **state)
{
	(void)state;
	log_many(1, 100);
	model.seqs[1] = 16;
	struct pr_sender *sender = sender_open("f2.10-abcdef", 0);
	wait_taken(84);
	pr_sender_close(sender);
}

/* Nobody receives, so that all is dropped but a little; then somebody does. */
static void what_a_full_queue_drops_is_announced(void **state)
{
	(void)state;
	troupe_queue_close(queue);
	for (uint32_t i = 0; i < 20000; i++) {
		log_node_add(node, i % LOG_ENTITIES);
	}
	struct pr_sender *sender = sender_open("", (size_t)300 * 1024);
	struct pr_sender_stats s = {.pages = 0};
	while (s.events + s.dropped_events < 20000) {
		nng_msleep(1);
		pr_sender_stats(sender, &s);
	}
	assert_true(s.dropped_events > 0);
	queue_open(0);
	wait_taken(20000);
	pr_sender_close(sender);
}

static void a_receiver_that_comes_back_gets_the_rest(void **state)
{
	(void)state;
	struct pr_sender *sender = sender_open("", 0);
	log_many(1, 100);
	wait_taken(100);
	for (uint32_t round = 1; round <= 5; round++) {
		troupe_queue_close(queue);
		log_many(round, 100);
		queue_open(0);
		wait_taken(100 + 100 * round);
	}
	pr_sender_close(sender);
}

static void a_slow_consumer_gets_everything_in_the_end(void **state)
{
	(void)state;
	model.slow_ms = 3;
	struct pr_sender *sender = sender_open("", (size_t)300 * 1024);
	for (uint32_t i = 0; i < 20000; i++) {
		log_node_add(node, i % 7);
	}
	wait_taken(20000);
	pr_sender_close(sender);
}

static void a_sender_waits_for_a_node_and_a_receiver(void **state)
{
	(void)state;
	log_node_away(node, true);
	struct pr_sender *sender = sender_open("", 0);
	log_many(1, 10);
	for (uint32_t waited = 0; log_node_refused(node) == 0; waited++) {
		assert_true(waited < PATIENCE_MS);
		nng_msleep(1);
	}
	log_node_away(node, false);
	wait_taken(10);
	pr_sender_close(sender);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(delivers_what_is_pushed),
		TEST(reads_what_is_missing_from_the_node),
		TEST(a_long_absence_is_read_page_by_page),
		TEST(a_gap_waits_for_a_node_that_is_away),
		TEST(what_the_consumer_refuses_is_offered_again),
		TEST(another_consumer_moved_on),
		TEST(another_consumer_went_back),
		TEST(a_consumer_that_does_not_know_is_asked_again),
		TEST(goes_on_where_the_consumer_stands),
		TEST(forgets_quiet_entities_and_loads_them_again),
		TEST(survives_more_gaps_than_it_has_room_for),
		TEST(drops_malformed_messages_whole),
		TEST(gives_up_what_nobody_has),
		TEST(says_why_it_cannot_open),
		TEST(a_sender_pushes_what_is_there_and_what_comes),
		TEST(from_the_end_only_what_comes),
		TEST(a_sender_that_comes_back_goes_on),
		TEST(a_sender_goes_on_at_a_node_without_marks),
		TEST(what_a_full_queue_drops_is_announced),
		TEST(a_receiver_that_comes_back_gets_the_rest),
		TEST(a_slow_consumer_gets_everything_in_the_end),
		TEST(a_sender_waits_for_a_node_and_a_receiver),
	};
	return cmocka_run_group_tests_name("sdk/c/queue", tests, NULL, NULL);
}

/*
 * feed.c - measures how soon a subscriber receives an event, and how fast a reader catches up.
 *
 *   feed latency --url URL [--rate N] [--entities N] [--seconds S] [--poll MS] [--idle N]
 *   feed pages   --url URL [--lanes N] [--bytes N] [--shards N] [--passes N]
 *
 * latency: One client deposits into many accounts at a fixed rate. A second client reads the feed
 * by long polling or, with --poll, at a fixed interval. Each deposit carries its send time.
 *   sent_to_seen   from sending the command until the subscriber has the event
 *   sent_to_acked  from sending the command until the caller has its response, after the commit
 *   acked_to_seen  from that response until the subscriber has the event; 0 if the event was first
 * --idle N adds N subscribers, each with its own request, that wait for entities and tags that are
 * never written. --reads URL is the address that the subscribers use.
 *
 * pages: Reads the whole feed from the beginning and inspects each event. The shards are divided
 * into --lanes parts, and each part has one request in flight.
 */
#include <getopt.h>
#include <nng/nng.h>
#include <nng/protocol/reqrep0/req.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <troupe/client.h>
#include <unistd.h>

#include "proto/event_page.h"
#include "proto/field.h"
#include "proto/troupe.pb-c.h"
#include "proto/wire.h"
#include "runtime/base/clock.h"
#include "runtime/base/hist.h"
#include "runtime/base/random.h"

#define WAIT_MS       20000u
#define PACE_NS       200000u
#define LANES_MAX     8u
#define SHARDS_MAX    1024u
#define IDLE_A_SOCKET 200u
#define POSITION_MAX  (8u + 17u * SHARDS_MAX)

static struct {
	const char *url, *reads;
	uint32_t rate, entities, poll_ms, idle, lanes, bytes, shards, passes;
	double seconds;
	int server;
} options = {.rate = 5000,
	.entities = 10000,
	.seconds = 5,
	.lanes = 2,
	.bytes = 1u << 20,
	.shards = 64,
	.passes = 1};

[[noreturn]] static void fail(const char *what, const char *why)
{
	fprintf(stderr, "feed: %s: %s\n", what, why);
	_exit(1); /* from any thread */
}

static struct troupe_client *open_client(const char *url)
{
	char error[256] = "";
	struct troupe_client_options settings = {.url = url};
	struct troupe_client *client = troupe_client_open(&settings, error, sizeof(error));
	if (client == NULL) {
		fail("client", error);
	}
	return client;
}

static void nap_ns(uint64_t ns)
{
	struct timespec left = {(time_t)(ns / 1000000000u), (long)(ns % 1000000000u)};
	while (nanosleep(&left, &left) != 0) {
	}
}

static double cpu_seconds(int process)
{
	clockid_t clock;
	struct timespec spent = {0};
	if (process > 0 && clock_getcpuclockid(process, &clock) == 0) {
		(void)clock_gettime(clock, &spent);
	}
	return (double)spent.tv_sec + (double)spent.tv_nsec / 1e9;
}

/* ---- a reader: one request after the other ---- */
struct lane {
	struct troupe_client *client;
	uint32_t shards[SHARDS_MAX];
	size_t shard_count; /* 0: all */
	uint32_t wait_ms;
	char position[POSITION_MAX];
	uint8_t request[POSITION_MAX + 8 * SHARDS_MAX];
	void (*see)(struct lane *lane, const struct pr_event *event);
	bool (*next)(struct lane *lane, bool more); /* false: it is over */
	uint64_t events, bytes, pages, sum;
};

static void ask(struct lane *lane);

static void take_page(struct lane *lane, struct rt_bytes body)
{
	struct pr_page page;
	struct pr_event event;
	if (!pr_page_read(body, &page) || page.position.size >= sizeof(lane->position)) {
		fail("page", "malformed");
	}
	lane->bytes += body.size;
	lane->pages++;
	int got;
	while ((got = pr_page_next(&body, &event)) == 1) {
		lane->events++;
		lane->see(lane, &event);
	}
	if (got < 0) {
		fail("event", "malformed");
	}
	memcpy(lane->position, page.position.data, page.position.size);
	lane->position[page.position.size] = '\0';
	if (lane->next(lane, page.more)) {
		ask(lane);
	}
}

static void answered(void *arg, const struct troupe_answer *answer)
{
	if (answer->code == TROUPE_OK) {
		take_page(arg, rt_bytes_of(answer->payload, answer->payload_size));
	} else if (answer->code != TROUPE_E_CLOSED) {
		fail(troupe_code_name(answer->code), answer->error);
	}
}

static void ask(struct lane *lane)
{
	Troupe__ReadFeed read = TROUPE__READ_FEED__INIT;
	read.position = lane->position;
	read.wait_ms = lane->wait_ms;
	read.shards = lane->shards;
	read.n_shards = lane->shard_count;
	read.max_bytes = options.bytes;
	struct troupe_call call = {.kind = TROUPE_FEED,
		.payload = lane->request,
		.payload_size = troupe__read_feed__pack(&read, lane->request),
		.expected = -1,
		.timeout_ms = 2 * WAIT_MS};
	if (troupe_client_submit(lane->client, &call, answered, lane) != TROUPE_OK) {
		fail("submit", "refused");
	}
}

/* ---- pages ---- */
static _Atomic uint32_t lanes_left;

static void look(struct lane *lane, const struct pr_event *event)
{
	lane->sum += event->payload.size + event->seq;
}

static bool go_on(struct lane *lane, bool more)
{
	(void)lane;
	lanes_left -= !more;
	return more;
}

static void read_everything(struct lane *lanes)
{
	uint64_t start = rt_clock_now_ns();
	double before = cpu_seconds(options.server);
	double own = cpu_seconds(getpid());
	lanes_left = options.lanes;
	for (uint32_t i = 0; i < options.lanes; i++) {
		struct lane *lane = &lanes[i];
		*lane = (struct lane){.client = lane->client, .see = look, .next = go_on};
		for (uint32_t shard = i; options.lanes > 1 && shard < options.shards;
			shard += options.lanes) {
			lane->shards[lane->shard_count++] = shard;
		}
		ask(lane);
	}
	while (lanes_left > 0) {
		nap_ns(1000000);
	}
	double took = (double)(rt_clock_now_ns() - start) / 1e9;
	struct lane all = {0};
	for (uint32_t i = 0; i < options.lanes; i++) {
		all.events += lanes[i].events;
		all.bytes += lanes[i].bytes;
		all.pages += lanes[i].pages;
	}
	double count = all.events == 0 ? 1 : (double)all.events;
	printf("{\"bench\":\"feed.pages\",\"lanes\":%u,\"events\":%llu,\"value\":%.0f,"
	       "\"unit\":\"events/s\",\"mb_s\":%.1f,\"pages\":%llu,\"event_bytes\":%.0f,"
	       "\"server_ns\":%.0f,\"client_ns\":%.0f}\n",
		options.lanes, (unsigned long long)all.events, (double)all.events / took,
		(double)all.bytes / took / 1e6, (unsigned long long)all.pages,
		(double)all.bytes / count, (cpu_seconds(options.server) - before) * 1e9 / count,
		(cpu_seconds(getpid()) - own) * 1e9 / count);
	fflush(stdout);
}

static void pages(void)
{
	struct lane *lanes = calloc(options.lanes, sizeof(*lanes));
	if (lanes == NULL) {
		fail("lanes", "out of memory");
	}
	for (uint32_t i = 0; i < options.lanes; i++) {
		lanes[i].client = open_client(options.reads);
	}
	for (uint32_t i = 0; i < options.passes; i++) {
		read_everything(lanes);
	}
	for (uint32_t i = 0; i < options.lanes; i++) {
		troupe_client_close(lanes[i].client);
	}
	free(lanes);
}

/* ---- latency ---- */
/* A deposit says when it was sent and which one it is; when it was acknowledged stands here. */
struct deposit {
	_Atomic uint64_t sent_ns, acked_ns, seen_ns;
};
static struct deposit *deposits;
static uint32_t deposit_count;
static _Atomic uint32_t deposits_acked, deposits_seen, opened;
static _Atomic bool over;
static char run_name[32];

static void see_deposit(struct lane *lane, const struct pr_event *event)
{
	(void)lane;
	struct rt_bytes body = event->payload;
	struct pr_field field;
	while (pr_field_next(&body, &field) > 0) {
		unsigned long long run = 0;
		unsigned number = 0;
		char text[64] = "";
		if (field.number != 3 || field.bytes.size >= sizeof(text)) {
			continue;
		}
		memcpy(text, field.bytes.data, field.bytes.size);
		if (sscanf(text, "%llx-%u", &run, &number) == 2 && number < deposit_count &&
			run == strtoull(run_name, NULL, 16)) {
			if (deposits[number].seen_ns != 0) {
				fail("feed", "an event came twice");
			}
			deposits[number].seen_ns = rt_clock_now_ns();
			deposits_seen++;
		}
	}
}

static bool keep_reading(struct lane *lane, bool more)
{
	(void)lane;
	if (options.poll_ms > 0 && !more && !over) {
		nap_ns(options.poll_ms * UINT64_C(1000000));
	}
	return !over;
}

static void was_opened(void *arg, const struct troupe_answer *answer)
{
	(void)arg;
	if (answer->code != TROUPE_OK) {
		fail(troupe_code_name(answer->code), answer->error);
	}
	opened++;
}

static void was_acked(void *arg, const struct troupe_answer *answer)
{
	struct deposit *deposit = arg;
	if (answer->code != TROUPE_OK) {
		fail(troupe_code_name(answer->code), answer->error);
	}
	deposit->acked_ns = rt_clock_now_ns();
	deposits_acked++;
}

static void submit(struct troupe_client *client, const char *name, uint32_t entity,
	uint8_t *payload, size_t size, struct deposit *deposit)
{
	char id[64];
	snprintf(id, sizeof(id), "%s-%u", run_name, entity);
	struct troupe_call call = {.kind = TROUPE_COMMAND,
		.type = "account",
		.id = id,
		.name = name,
		.payload = payload,
		.payload_size = size,
		.expected = -1};
	int code = troupe_client_submit(
		client, &call, deposit == NULL ? was_opened : was_acked, deposit);
	if (code != TROUPE_OK) {
		fail("submit", troupe_code_name(code));
	}
}

static void send_deposit(struct troupe_client *client, struct rt_random *random, uint32_t number)
{
	uint8_t payload[96] = {0x08, 1, 0x12};
	int size = snprintf((char *)payload + 4, sizeof(payload) - 4, "%s-%010u-%040u", run_name,
		number, number);
	payload[3] = (uint8_t)size;
	deposits[number].sent_ns = rt_clock_now_ns();
	submit(client, "Deposit", rt_random_below(random, options.entities), payload,
		(size_t)size + 4, &deposits[number]);
}

static void send_all(struct troupe_client *client)
{
	struct rt_random random;
	rt_random_seed(&random, 1);
	uint64_t start = rt_clock_now_ns();
	for (uint32_t sent = 0; sent < deposit_count;) {
		uint64_t due = (rt_clock_now_ns() - start) * options.rate / 1000000000u;
		for (; sent < due && sent < deposit_count; sent++) {
			send_deposit(client, &random, sent);
		}
		nap_ns(PACE_NS);
	}
}

static void open_accounts(struct troupe_client *client)
{
	for (uint32_t i = 0; i < options.entities; i++) {
		while (i - opened > 4096) {
			nap_ns(1000000);
		}
		submit(client, "Open", i, NULL, 0, NULL);
	}
	while (opened < options.entities) {
		nap_ns(1000000);
	}
}

/* ---- subscribers for whom there is nothing ---- */
static void check(const char *what, int code)
{
	if (code != 0) {
		fail(what, nng_strerror(code));
	}
}

static void idle_one(nng_socket socket, uint32_t number)
{
	Troupe__ReadFeed read = TROUPE__READ_FEED__INIT;
	char name[32];
	uint8_t payload[128];
	nng_ctx ctx;
	nng_aio *aio;
	nng_msg *message;
	snprintf(name, sizeof(name), "nobody-%u", number);
	read.position = (char *)(uintptr_t)"end";
	read.wait_ms = 60000;
	if (number % 2 == 0) {
		read.type = (char *)(uintptr_t)"account";
		read.id = name;
	} else {
		read.tag = name;
	}
	struct pr_call call = {.call_id = number + 1,
		.kind = TROUPE__KIND__KIND_FEED,
		.payload = rt_bytes_of(payload, troupe__read_feed__pack(&read, payload))};
	check("context", nng_ctx_open(&ctx, socket));
	check("aio", nng_aio_alloc(&aio, NULL, NULL));
	check("message", nng_msg_alloc(&message, pr_call_size(&call)));
	pr_call_put(nng_msg_body(message), &call);
	nng_aio_set_msg(aio, message);
	nng_ctx_send(ctx, aio);
	nng_aio_wait(aio);
	check("send", nng_aio_result(aio));
	nng_ctx_recv(ctx, aio); /* its answer is not waited for */
}

static void idle_all(void)
{
	nng_socket socket = NNG_SOCKET_INITIALIZER;
	for (uint32_t i = 0; i < options.idle; i++) {
		if (i % IDLE_A_SOCKET == 0) {
			check("socket", nng_req0_open(&socket));
			check("no resend", nng_socket_set_ms(socket, NNG_OPT_REQ_RESENDTIME, -1));
			check("dial", nng_dial(socket, options.reads, NULL, 0));
		}
		idle_one(socket, i);
	}
}

static void print_hist(const char *name, const struct rt_hist *hist)
{
	printf(",\"%s_us\":{\"p50\":%.0f,\"p99\":%.0f,\"p999\":%.0f,\"max\":%.0f}", name,
		(double)rt_hist_percentile(hist, 50.0) / 1e3,
		(double)rt_hist_percentile(hist, 99.0) / 1e3,
		(double)rt_hist_percentile(hist, 99.9) / 1e3,
		(double)rt_hist_percentile(hist, 100.0) / 1e3);
}

static void report(double cpu)
{
	static struct rt_hist seen, acked, between;
	rt_hist_reset(&seen);
	rt_hist_reset(&acked);
	rt_hist_reset(&between);
	for (uint32_t i = 0; i < deposit_count; i++) {
		const struct deposit *one = &deposits[i];
		rt_hist_add(&seen, one->seen_ns - one->sent_ns);
		rt_hist_add(&acked, one->acked_ns - one->sent_ns);
		rt_hist_add(
			&between, one->seen_ns > one->acked_ns ? one->seen_ns - one->acked_ns : 0);
	}
	printf("{\"bench\":\"feed.latency\",\"rate\":%u,\"entities\":%u,\"poll_ms\":%u,\"idle\":%u,"
	       "\"events\":%u",
		options.rate, options.entities, options.poll_ms, options.idle, deposit_count);
	print_hist("sent_to_seen", &seen);
	print_hist("sent_to_acked", &acked);
	print_hist("acked_to_seen", &between);
	printf(",\"server_cpu\":%.3f}\n", cpu);
	fflush(stdout);
}

static void await_seen(void)
{
	uint64_t end = rt_clock_now_ns() + UINT64_C(30000000000);
	while ((deposits_seen < deposit_count || deposits_acked < deposit_count) &&
		rt_clock_now_ns() < end) {
		nap_ns(1000000);
	}
	if (deposits_seen < deposit_count) {
		fail("feed", "not every event was seen");
	}
}

static void latency(void)
{
	static struct lane lane;
	deposit_count = (uint32_t)(options.rate * options.seconds);
	deposits = calloc(deposit_count + 1, sizeof(*deposits));
	snprintf(run_name, sizeof(run_name), "%llx", (unsigned long long)rt_clock_wall_ms());
	struct troupe_client *writer = open_client(options.url);
	open_accounts(writer);
	idle_all();
	lane = (struct lane){.client = open_client(options.reads),
		.wait_ms = options.poll_ms > 0 ? 0 : WAIT_MS,
		.position = "end",
		.see = see_deposit,
		.next = keep_reading};
	ask(&lane);
	nap_ns(200000000);
	if (options.idle > 0) {
		double before = cpu_seconds(options.server);
		nap_ns(5000000000);
		printf("{\"bench\":\"feed.idle\",\"idle\":%u,\"value\":%.3f,\"unit\":\"%% of a "
		       "core\"}\n",
			options.idle, (cpu_seconds(options.server) - before) * 100 / 5);
	}
	double before = cpu_seconds(options.server);
	uint64_t start = rt_clock_now_ns();
	send_all(writer);
	await_seen();
	double took = (double)(rt_clock_now_ns() - start) / 1e9;
	report((cpu_seconds(options.server) - before) / took);
	over = true;
	troupe_client_close(lane.client);
	troupe_client_close(writer);
	free(deposits);
}

[[noreturn]] static void usage(int status)
{
	fprintf(status == 0 ? stdout : stderr,
		"usage: feed latency --url URL [--reads URL] [--rate N] [--entities N] [--seconds "
		"S]\n"
		"                    [--poll MS] [--idle N] [--server PID]\n"
		"       feed pages   --url URL [--lanes N] [--bytes N] [--shards N] [--passes "
		"N]\n");
	exit(status); /* NOLINT(concurrency-mt-unsafe): no other thread yet */
}

int main(int argc, char **argv)
{
	static const struct option names[] = {{"url", required_argument, NULL, 'u'},
		{"reads", required_argument, NULL, 'R'}, {"rate", required_argument, NULL, 'r'},
		{"entities", required_argument, NULL, 'e'},
		{"seconds", required_argument, NULL, 's'}, {"poll", required_argument, NULL, 'l'},
		{"idle", required_argument, NULL, 'i'}, {"lanes", required_argument, NULL, 'n'},
		{"bytes", required_argument, NULL, 'b'}, {"shards", required_argument, NULL, 'h'},
		{"passes", required_argument, NULL, 'a'}, {"server", required_argument, NULL, 'p'},
		{0}};
	uint32_t *numbers[128] = {['r'] = &options.rate,
		['e'] = &options.entities,
		['l'] = &options.poll_ms,
		['i'] = &options.idle,
		['n'] = &options.lanes,
		['b'] = &options.bytes,
		['h'] = &options.shards,
		['a'] = &options.passes};
	int name;
	while ((name = getopt_long(argc, argv, "", names, NULL)) != -1) {
		if (name == 'u') {
			options.url = optarg;
		} else if (name == 'R') {
			options.reads = optarg;
		} else if (name == 's') {
			options.seconds = atof(optarg);
		} else if (name == 'p') {
			options.server = atoi(optarg);
		} else if (name < 128 && numbers[name] != NULL) {
			*numbers[name] = (uint32_t)strtoul(optarg, NULL, 10);
		} else {
			usage(2);
		}
	}
	if (options.url == NULL || optind + 1 != argc || options.lanes == 0 ||
		options.lanes > LANES_MAX || options.shards > SHARDS_MAX || options.rate == 0) {
		usage(2);
	}
	options.reads = options.reads == NULL ? options.url : options.reads;
	signal(SIGPIPE, SIG_IGN);
	if (strcmp(argv[optind], "latency") == 0) {
		latency();
	} else if (strcmp(argv[optind], "pages") == 0) {
		pages();
	} else {
		usage(2);
	}
	return 0;
}

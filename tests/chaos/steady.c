/*
 * steady.c - an even load that can last for hours, through the C client library.
 *
 *     steady PREFIX ACCOUNTS PER_SECOND SLICE_MS QUERIES URL[,URL]...
 *
 * Opens the accounts PREFIX-0... and deposits a cent at a time; QUERIES percent of the calls ask
 * for a balance instead. One client per last argument. Calls are sent when they are due, whatever
 * is unanswered, and latency counts from then; with PER_SECOND 0, 256 callers go as fast as they are
 * answered. It prints a line for each slice of time when all calls that were due in it are over:
 *
 *     slice BEGIN_NS DONE FAILED LONGEST_US UP_TO_US:CALLS...        (CLOCK_MONOTONIC)
 *
 * SIGTERM ends the load. Then every account is read, and has to hold the cents that were
 * acknowledged, no more and no less: `end EVENTS WRONG`. An answer that shows less than what was
 * acknowledged before its call counts as wrong too.
 *
 * Threads: main submits what is due and prints; callbacks count. One lock.
 */
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <troupe/client.h>

#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/random.h"

#define CLIENTS_MAX 16u
#define CALLERS     256u
#define DEADLINE_MS 60000u
#define TICK_NS     250000
#define SAID_MAX    10u /* failures of a kind */
#define STEPS       64u /* buckets of a doubling of latency */
#define BUCKETS     (32u * STEPS)

struct slice {
	struct slice *next;
	uint64_t begin_ns, longest_us;
	uint32_t open, done, failed;
	uint32_t calls[BUCKETS];
};

struct call {
	struct slice *slice;
	struct troupe_client *client;
	uint64_t due_ns, least_seq;
	uint32_t account;
	bool query;
};

static struct {
	pthread_mutex_t lock;
	const char *prefix;
	uint32_t accounts, queries, under_way;
	uint64_t per_second, slice_ns, failed, wrong;
	uint64_t *events; /* that were acknowledged, by account */
	struct slice *oldest, *newest;
	struct rt_random random;
	bool ended;
} steady = {.lock = PTHREAD_MUTEX_INITIALIZER};

static volatile sig_atomic_t stopping;

static void on_stop(int number)
{
	(void)number;
	stopping = 1;
}

/* ---- slices ---- */
static uint32_t bucket_of(uint64_t us)
{
	uint32_t shift = 0;
	while (us >> shift >= 2 * STEPS) {
		shift++;
	}
	return shift * STEPS + (uint32_t)(us >> shift);
}

static uint64_t bucket_up_to(uint32_t bucket)
{
	uint32_t shift = bucket < STEPS ? 0 : bucket / STEPS - 1;
	return (uint64_t)(bucket - shift * STEPS + 1) << shift;
}

static struct slice *slice_at(uint64_t ns)
{
	while (ns >= steady.newest->begin_ns + steady.slice_ns) {
		struct slice *next = RT_MUST(calloc(1, sizeof(*next)));
		next->begin_ns = steady.newest->begin_ns + steady.slice_ns;
		steady.newest = steady.newest->next = next;
	}
	return steady.newest;
}

/* Not the newest one, which is not over. */
static void print_slices(void)
{
	for (;;) {
		pthread_mutex_lock(&steady.lock);
		struct slice *slice = steady.oldest;
		bool over = slice != steady.newest && slice->open == 0;
		steady.oldest = over ? slice->next : slice;
		pthread_mutex_unlock(&steady.lock);
		if (!over) {
			return;
		}
		printf("slice %" PRIu64 " %u %u %" PRIu64, slice->begin_ns, slice->done,
			slice->failed, slice->longest_us);
		for (uint32_t i = 0; i < BUCKETS; i++) {
			if (slice->calls[i] > 0) {
				printf(" %" PRIu64 ":%u", bucket_up_to(i), slice->calls[i]);
			}
		}
		printf("\n");
		fflush(stdout);
		free(slice);
	}
}

/* ---- calls ---- */
static struct troupe_call call_of(uint32_t account, const char *name, char id[64])
{
	snprintf(id, 64, "%s-%u", steady.prefix, account);
	return (struct troupe_call){
		.kind = strcmp(name, "Balance") == 0 ? TROUPE_QUERY : TROUPE_COMMAND,
		.type = "account",
		.id = id,
		.name = name,
		.expected = -1};
}

static void pause_a_tick(void)
{
	nanosleep(&(struct timespec){.tv_nsec = TICK_NS}, NULL);
}

static void submit(struct troupe_client *client, const struct troupe_call *call,
	troupe_answer_fn *done, void *arg)
{
	int code;
	while ((code = troupe_client_submit(client, call, done, arg)) == TROUPE_BUSY) {
		pause_a_tick(); /* Only main fills a queue. */
	}
	RT_ASSERT(code == 0);
}

static void begin_call(struct troupe_client *client, uint64_t due_ns);

static void answered(void *arg, const struct troupe_answer *answer)
{
	struct call *call = arg;
	uint64_t now = rt_clock_now_ns();
	uint64_t us = (now - call->due_ns) / 1000;
	bool good = answer->code == TROUPE_OK;
	pthread_mutex_lock(&steady.lock);
	if (!good && steady.failed++ < SAID_MAX) {
		fprintf(stderr, "steady: %s: %s\n", troupe_code_name(answer->code), answer->error);
	}
	struct slice *slice = call->slice;
	slice->done += good;
	slice->failed += !good;
	slice->calls[bucket_of(us)]++;
	slice->longest_us = us > slice->longest_us ? us : slice->longest_us;
	slice->open--;
	steady.events[call->account] += good && !call->query;
	steady.wrong += good && answer->seq < call->least_seq;
	bool again = steady.per_second == 0 && !steady.ended;
	pthread_mutex_unlock(&steady.lock);
	if (again) {
		begin_call(call->client, now);
	}
	pthread_mutex_lock(&steady.lock);
	steady.under_way--;
	pthread_mutex_unlock(&steady.lock);
	free(call);
}

static void begin_call(struct troupe_client *client, uint64_t due_ns)
{
	static const uint8_t a_cent[] = {1 << 3, 1};
	struct call *call = RT_MUST(malloc(sizeof(*call)));
	char id[64];
	pthread_mutex_lock(&steady.lock);
	*call = (struct call){.slice = slice_at(due_ns), .client = client, .due_ns = due_ns};
	call->account = rt_random_below(&steady.random, steady.accounts);
	call->query = rt_random_below(&steady.random, 100) < steady.queries;
	call->least_seq = steady.events[call->account] + !call->query;
	call->slice->open++;
	steady.under_way++;
	pthread_mutex_unlock(&steady.lock);
	struct troupe_call out = call_of(call->account, call->query ? "Balance" : "Deposit", id);
	out.payload = a_cent;
	out.payload_size = call->query ? 0 : sizeof(a_cent);
	submit(client, &out, answered, call);
}

static void wait_for_answers(void)
{
	for (bool all = false; !all; pause_a_tick()) {
		pthread_mutex_lock(&steady.lock);
		all = steady.under_way == 0;
		pthread_mutex_unlock(&steady.lock);
	}
}

/* ---- before and after ---- */
static void compared(void *arg, const struct troupe_answer *answer)
{
	const uint64_t *events = arg;
	pthread_mutex_lock(&steady.lock);
	if ((answer->code != TROUPE_OK || answer->seq != *events) && steady.wrong++ < SAID_MAX) {
		fprintf(stderr, "steady: %s-%td: %s, %" PRIu64 " events, not %" PRIu64 "\n",
			steady.prefix, events - steady.events, troupe_code_name(answer->code),
			answer->seq, *events);
	}
	steady.under_way--;
	pthread_mutex_unlock(&steady.lock);
}

/* Each answer has to show the events that the account is known to have. */
static void call_every_account(struct troupe_client *client, const char *name)
{
	char id[64];
	steady.under_way = steady.accounts;
	for (uint32_t i = 0; i < steady.accounts; i++) {
		struct troupe_call call = call_of(i, name, id);
		submit(client, &call, compared, &steady.events[i]);
	}
	wait_for_answers();
}

static void run(struct troupe_client **clients, uint32_t count)
{
	uint64_t begin = rt_clock_now_ns();
	steady.oldest = steady.newest = RT_MUST(calloc(1, sizeof(struct slice)));
	steady.oldest->begin_ns = begin;
	for (uint32_t i = 0; steady.per_second == 0 && i < CALLERS; i++) {
		begin_call(clients[i % count], begin);
	}
	for (uint64_t sent = 0; !stopping; print_slices()) {
		uint64_t now = rt_clock_now_ns();
		while (steady.per_second > 0) {
			uint64_t due =
				begin + (uint64_t)((double)sent * 1e9 / (double)steady.per_second);
			if (due > now) {
				break;
			}
			begin_call(clients[sent++ % count], due);
		}
		nanosleep(&(struct timespec){.tv_nsec = TICK_NS * (steady.per_second > 0 ? 1 : 80)},
			NULL);
	}
	pthread_mutex_lock(&steady.lock);
	steady.ended = true;
	pthread_mutex_unlock(&steady.lock);
	wait_for_answers();
	print_slices();
}

int main(int argc, char **argv)
{
	if (argc < 7 || argc > 6 + (int)CLIENTS_MAX) {
		fprintf(stderr,
			"steady PREFIX ACCOUNTS PER_SECOND SLICE_MS QUERIES URL[,URL]...\n");
		return 2;
	}
	prctl(PR_SET_PDEATHSIG, SIGKILL); /* a run that fails leaves nothing behind */
	signal(SIGTERM, on_stop);
	signal(SIGPIPE, SIG_IGN);
	steady.prefix = argv[1];
	steady.accounts = (uint32_t)strtoul(argv[2], NULL, 10);
	steady.per_second = strtoull(argv[3], NULL, 10);
	steady.slice_ns = strtoull(argv[4], NULL, 10) * 1000000;
	steady.queries = (uint32_t)strtoul(argv[5], NULL, 10);
	RT_ASSERT(steady.accounts > 0 && steady.slice_ns > 0);
	steady.events = RT_MUST(calloc(steady.accounts, sizeof(*steady.events)));
	rt_random_seed(&steady.random, 1);
	struct troupe_client *clients[CLIENTS_MAX];
	uint32_t count = (uint32_t)argc - 6;
	for (uint32_t i = 0; i < count; i++) {
		char error[200] = "";
		const struct troupe_client_options options = {
			.url = argv[6 + i], .timeout_ms = DEADLINE_MS};
		if ((clients[i] = troupe_client_open(&options, error, sizeof(error))) == NULL) {
			fprintf(stderr, "steady: %s\n", error);
			return 1;
		}
	}
	for (uint32_t i = 0; i < steady.accounts; i++) {
		steady.events[i] = 1;
	}
	call_every_account(clients[0], "Open");
	run(clients, count);
	call_every_account(clients[0], "Balance");
	uint64_t events = 0;
	for (uint32_t i = 0; i < steady.accounts; i++) {
		events += steady.events[i];
	}
	printf("end %" PRIu64 " %" PRIu64 "\n", events, steady.wrong);
	for (uint32_t i = 0; i < count; i++) {
		troupe_client_close(clients[i]);
	}
	return 0;
}

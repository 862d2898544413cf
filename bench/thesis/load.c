/*
 * The two scenarios of docs/flight-benchmark.md against nodes of this machine; run.py starts it.
 *
 *   load write USERS LEGS FIRST STEP_USERS STEP_S PORT...
 *   load read RATE RAMP_S HOLD_S COUNTED_S FOLDER PORT...
 *
 * FIRST: the number of the first user. FOLDER has a file for each check, with what its page has to
 * begin with.
 */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

#include "bench/thesis/line.h"
#include "runtime/base/assert.h"

#define LINES_MAX  17576u /* carriers of three letters */
#define READ_LINES 2048u  /* to each node */
#define NODES_MAX  64
#define CHECKS     3u
#define NEW_YEAR   1767225600 /* 2026-01-01T00:00Z */

static struct line *lines;
static uint16_t ports[NODES_MAX];
static uint32_t nodes;
static bool writes;

static void make_lines(uint32_t count)
{
	lines = RT_MUST(calloc(count, sizeof(*lines)));
	for (uint32_t i = 0; i < count; i++) {
		lines[i] = (struct line){.port = ports[i % nodes], .fd = -1};
	}
	lines_init(lines, count);
}

static uint64_t to_ns(double seconds)
{
	return (uint64_t)(seconds * 1e9);
}

/* ---- writing: each user asks when the last answer is there ---- */
struct user {
	uint32_t step; /* 0: the rotation; then its legs, the airplane, the assignment */
	char carrier[4], rotation[37], airplane[37];
	char legs_path[64];
};

static struct user *users;
static uint32_t legs;
static char (*leg_texts)[200]; /* behind the carrier; they are the same for all */

static void make_legs(void)
{
	leg_texts = RT_MUST(calloc(legs + 1, sizeof(*leg_texts)));
	for (uint32_t k = 0; k < legs; k++) {
		char departs[24], arrives[24];
		time_t at = NEW_YEAR + (time_t)k * 120 * 60;
		strftime(departs, sizeof(departs), "%FT%TZ", gmtime(&at));
		at += 80 * 60;
		strftime(arrives, sizeof(arrives), "%FT%TZ", gmtime(&at));
		snprintf(leg_texts[k], sizeof(leg_texts[k]),
			"\",\"flightNumber\":%u,\"departureAirport\":\"%s\",\"arrivalAirport\":\"%"
			"s\","
			"\"dayOfOrigin\":\"%.10s\",\"departure\":\"%s\",\"arrival\":\"%s\"}",
			k + 1, k % 2 == 0 ? "AAA" : "BBB", k % 2 == 0 ? "BBB" : "AAA", departs,
			departs, arrives);
	}
}

static void user_ask(struct line *line, struct user *user)
{
	char body[256], path[80];
	uint64_t now = lines_now_ns();
	if (user->step == 0) {
		line_ask(line, "POST", "/rotations", "{}", now);
	} else if (user->step <= legs) {
		strcpy(stpcpy(stpcpy(body, "{\"carrier\":\""), user->carrier),
			leg_texts[user->step - 1]);
		line_ask(line, "POST", user->legs_path, body, now);
	} else if (user->step == legs + 1) {
		snprintf(body, sizeof(body), "{\"registration\":\"T-%s\"}", user->carrier);
		line_ask(line, "POST", "/airplanes", body, now);
	} else {
		snprintf(path, sizeof(path), "/airplanes/%s/rotation", user->airplane);
		snprintf(body, sizeof(body), "{\"rotationId\":\"%s\"}", user->rotation);
		line_ask(line, "PUT", path, body, now);
	}
}

/* The status, the id, and that the entity has taken just this command since the last one. */
static bool user_take(struct user *user, const char *body, unsigned status)
{
	const char *seq = strstr(body, "\"sequenceNr\":");
	uint32_t wanted = user->step <= legs ? user->step + 1 : user->step - legs;
	if (status != (user->step == legs + 2 ? 200 : 201) || seq == NULL ||
		strtoul(seq + 13, NULL, 10) != wanted) {
		return false;
	}
	if (user->step == 0) {
		bool good = sscanf(body, "{\"rotationId\":\"%36[0-9a-f-]", user->rotation) == 1;
		snprintf(user->legs_path, sizeof(user->legs_path), "/rotations/%s/legs",
			user->rotation);
		return good;
	}
	return user->step != legs + 1 ||
	       sscanf(body, "{\"airplaneId\":\"%36[0-9a-f-]", user->airplane) == 1;
}

static void user_answered(struct line *line, unsigned status)
{
	struct user *user = &users[line - lines];
	if (!user_take(user, line->body.data, status)) {
		line_note_bad(line, status);
		line_close(line);
		return;
	}
	line_note_good(line);
	if (++user->step < legs + 3) {
		user_ask(line, user);
	} else {
		line_close(line);
	}
}

static void run_writes(uint32_t count, uint32_t first, uint32_t step_users, double step_s)
{
	users = RT_MUST(calloc(count, sizeof(*users)));
	make_legs();
	make_lines(count);
	for (uint32_t begun = 0; begun < count || lines_asking() > 0;) {
		uint32_t step = begun / step_users, number = first + begun;
		uint64_t due = begun < count ? to_ns(step * step_s) : UINT64_MAX;
		lines_wait(due);
		if (lines_now_ns() >= due) {
			struct user *user = &users[begun];
			snprintf(user->carrier, sizeof(user->carrier), "%c%c%c",
				'A' + number / 676 % 26, 'A' + number / 26 % 26, 'A' + number % 26);
			user_ask(&lines[begun++], user);
		}
	}
}

/* ---- reading: requests come when they are due, whatever became of the others ---- */
static const char *const checks[CHECKS] = {"continuity", "ground-time", "designators"};
static struct pr_buffer pages[CHECKS];
static uint8_t *asked; /* of each line: the check */
static struct {
	struct line *free[READ_LINES];
	uint32_t count;
} pools[NODES_MAX];

static void read_pages(const char *folder)
{
	for (uint32_t i = 0; i < CHECKS; i++) {
		char bytes[4096];
		snprintf(bytes, sizeof(bytes), "%s/%s", folder, checks[i]);
		FILE *file = fopen(bytes, "rb");
		if (file == NULL) {
			perror(bytes);
			exit(2);
		}
		for (size_t got; (got = fread(bytes, 1, sizeof(bytes), file)) > 0;) {
			pr_buffer_add(&pages[i], bytes, got);
		}
		fclose(file);
	}
}

static void reader_answered(struct line *line, unsigned status)
{
	const struct pr_buffer *page = &pages[asked[line - lines]];
	uint32_t node = (uint32_t)(line - lines) % nodes;
	if (status == 200 && line->body.size > page->size &&
		memcmp(line->body.data, page->data, page->size) == 0) {
		line_note_good(line);
	} else {
		line_note_bad(line, status);
	}
	pools[node].free[pools[node].count++] = line;
}

/* When so many requests have been due, if the rate rises evenly from 1 and then stays. */
static double due_s(double count, double rate, double ramp_s)
{
	double in_ramp = (1 + rate) / 2 * ramp_s;
	return count >= in_ramp ? ramp_s + (count - in_ramp) / rate
				: 2 * count / (1 + sqrt(1 + 2 * (rate - 1) / ramp_s * count));
}

static void run_reads(double rate, double ramp_s, double hold_s, double counted_s)
{
	asked = RT_MUST(calloc(READ_LINES, nodes));
	make_lines(READ_LINES * nodes);
	for (uint32_t i = READ_LINES * nodes; i-- > 0;) {
		pools[i % nodes].free[pools[i % nodes].count++] = &lines[i];
	}
	lines_count_from(to_ns(ramp_s + hold_s - counted_s));
	for (uint64_t sent = 0;;) {
		uint64_t due = to_ns(due_s((double)sent, rate, ramp_s));
		uint32_t node = (uint32_t)(sent / CHECKS % nodes);
		bool more = due < to_ns(ramp_s + hold_s), can = more && pools[node].count > 0;
		if (!more && lines_asking() == 0) {
			return;
		}
		lines_wait(can ? due : UINT64_MAX);
		if (can && lines_now_ns() >= due) {
			struct line *line = pools[node].free[--pools[node].count];
			char path[64];
			asked[line - lines] = (uint8_t)(sent++ % CHECKS);
			snprintf(path, sizeof(path), "/checks/%s?limit=100",
				checks[asked[line - lines]]);
			line_ask(line, "GET", path, NULL, due);
		}
	}
}

void line_answered(struct line *line, unsigned status)
{
	(writes ? user_answered : reader_answered)(line, status);
}

static double number_within(const char *text, double least, double most)
{
	char *end;
	double number = strtod(text, &end);
	if (end == text || *end != '\0' || !(number >= least && number <= most)) {
		fprintf(stderr, "load: expected a number from %g to %g, found \"%s\"\n", least,
			most, text);
		exit(2);
	}
	return number;
}

int main(int argc, char **argv)
{
	struct rlimit files;
	writes = argc > 1 && strcmp(argv[1], "write") == 0;
	if (argc < 8 || argc > 7 + NODES_MAX || (!writes && strcmp(argv[1], "read") != 0)) {
		fputs("usage: load write USERS LEGS FIRST STEP_USERS STEP_S PORT...\n"
		      "       load read RATE RAMP_S HOLD_S COUNTED_S FOLDER PORT...\n",
			stderr);
		return 2;
	}
	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		(void)setrlimit(RLIMIT_NOFILE, &files);
	}
	for (int i = 7; i < argc; i++) {
		ports[nodes++] = (uint16_t)number_within(argv[i], 1, 65535);
	}
	if (writes) {
		uint32_t count = (uint32_t)number_within(argv[2], 1, LINES_MAX);
		legs = (uint32_t)number_within(argv[3], 0, 9999);
		run_writes(count, (uint32_t)number_within(argv[4], 0, LINES_MAX - count),
			(uint32_t)number_within(argv[5], 1, LINES_MAX),
			number_within(argv[6], 0, 3600));
	} else {
		double hold_s = number_within(argv[4], 0.01, 86400);
		read_pages(argv[6]);
		run_reads(number_within(argv[2], 1, 1e6), number_within(argv[3], 0, 86400), hold_s,
			number_within(argv[5], 0.01, hold_s));
	}
	lines_report();
	return 0;
}

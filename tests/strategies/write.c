/*
 * write.c - writes numbers into a node, in order per entity:
 *
 *     write URL CSV PREFIX RATE SKIP COUNT
 *
 * CSV has lines "entity,seq,payload" under a header; lines SKIP to SKIP + COUNT go, RATE of them a
 * second (0: as fast as they are answered), to entities named PREFIX and the number. An entity has
 * one command at a time; what comes meanwhile goes into its next one. Ends with a line of JSON.
 *
 * Threads: main releases lines; callbacks of the library answer and send on. One lock.
 */
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <troupe/client.h>

#include "proto/wire.h"
#include "runtime/base/clock.h"

#define ENTITIES_MAX  65536u
#define PER_COMMAND   100u
#define IN_FLIGHT_MAX 2048u
#define TIMEOUT_MS    60000u

struct line {
	uint32_t entity, next; /* next line of the same entity that waits; 0: none */
	uint64_t payload;
};

struct entity {
	uint32_t number;
	uint32_t first, last; /* lines that wait, counted from 1 */
	uint32_t sent;        /* in the command under way */
	uint64_t seq;
};

static struct {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	struct troupe_client *client;
	struct line *lines;
	struct entity entities[ENTITIES_MAX];
	const char *prefix;
	uint32_t in_flight;
	uint64_t released, done, commands;
	int failed; /* code */
} w = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

static void send_next(struct entity *e);

static void answered(void *arg, const struct troupe_answer *answer)
{
	struct entity *e = arg;
	pthread_mutex_lock(&w.lock);
	w.in_flight--;
	if (answer->code == TROUPE_OK) {
		e->seq = answer->seq;
		w.done += e->sent;
	} else if (w.failed == 0) {
		w.failed = answer->code;
		fprintf(stderr, "write: %s: %s\n", troupe_code_name(answer->code), answer->error);
	}
	e->sent = 0;
	if (w.failed == 0 && e->first != 0) {
		send_next(e);
	}
	pthread_cond_signal(&w.changed);
	pthread_mutex_unlock(&w.lock);
}

/* Add{payloads}, packed. */
static size_t put_payloads(struct entity *e, uint8_t *at)
{
	uint8_t body[PER_COMMAND * 10], *end = body;
	for (e->sent = 0; e->first != 0 && e->sent < PER_COMMAND; e->sent++) {
		struct line *line = &w.lines[e->first];
		end = pr_varint_put(end, line->payload);
		e->first = line->next;
	}
	e->last = e->first == 0 ? 0 : e->last;
	uint8_t *begin = at;
	*at++ = 1 << 3 | 2;
	at = pr_varint_put(at, (uint64_t)(end - body));
	memcpy(at, body, (size_t)(end - body));
	return (size_t)(at - begin) + (size_t)(end - body);
}

/* Under the lock. */
static void send_next(struct entity *e)
{
	uint8_t payload[PER_COMMAND * 10 + 8];
	char id[64];
	snprintf(id, sizeof(id), "%s%" PRIu32, w.prefix, e->number);
	const struct troupe_call call = {.kind = TROUPE_COMMAND,
		.type = "sample",
		.id = id,
		.name = "Add",
		.payload_size = put_payloads(e, payload),
		.payload = payload,
		.expected = (int64_t)e->seq,
		.timeout_ms = TIMEOUT_MS};
	int code = troupe_client_submit(w.client, &call, answered, e);
	if (code != TROUPE_OK) {
		w.failed = code;
		return;
	}
	w.in_flight++;
	w.commands++;
}

static void release(uint32_t at)
{
	struct line *line = &w.lines[at];
	struct entity *e = &w.entities[line->entity];
	e->number = line->entity;
	if (e->last != 0) {
		w.lines[e->last].next = at;
	} else {
		e->first = at;
	}
	e->last = at;
	w.released++;
	if (e->sent == 0) {
		send_next(e);
	}
}

static void sleep_until_ns(uint64_t until)
{
	uint64_t now = rt_clock_now_ns();
	if (until > now) {
		const struct timespec pause = {
			(time_t)((until - now) / 1000000000), (long)((until - now) % 1000000000)};
		nanosleep(&pause, NULL);
	}
}

/* In millisecond steps, so that a rate is smooth. */
static void release_all(uint32_t count, uint64_t rate)
{
	uint64_t began = rt_clock_now_ns();
	uint32_t at = 0;
	while (at < count && w.failed == 0) {
		uint64_t due =
			rate == 0 ? count : (rt_clock_now_ns() - began) * rate / 1000000000 + 1;
		pthread_mutex_lock(&w.lock);
		while (w.in_flight >= IN_FLIGHT_MAX && w.failed == 0) {
			pthread_cond_wait(&w.changed, &w.lock);
		}
		for (uint32_t n = 0; at < count && at < due && n < 1000; n++) {
			release(++at);
		}
		pthread_mutex_unlock(&w.lock);
		if (at >= due) {
			sleep_until_ns(rt_clock_now_ns() + 1000000);
		}
	}
	pthread_mutex_lock(&w.lock);
	while (w.in_flight > 0) {
		pthread_cond_wait(&w.changed, &w.lock);
	}
	pthread_mutex_unlock(&w.lock);
}

static uint32_t read_lines(const char *path, uint64_t skip, uint64_t count)
{
	char text[128];
	uint32_t found = 0;
	FILE *file = fopen(path, "r");
	w.lines = calloc(count + 1, sizeof(*w.lines));
	if (file == NULL || w.lines == NULL || fgets(text, sizeof(text), file) == NULL) {
		perror(path);
		exit(2);
	}
	while (found < count && fgets(text, sizeof(text), file) != NULL) {
		struct line line = {.next = 0};
		if (skip > 0) {
			skip--;
		} else if (sscanf(text, "%" SCNu32 ",%*u,%" SCNu64, &line.entity, &line.payload) ==
				   2 &&
			   line.entity < ENTITIES_MAX) {
			w.lines[++found] = line;
		}
	}
	fclose(file);
	return found;
}

int main(int argc, char **argv)
{
	if (argc != 7) {
		fprintf(stderr, "usage: write URL CSV PREFIX RATE SKIP COUNT\n");
		return 2;
	}
	const struct troupe_client_options options = {.url = argv[1]};
	w.prefix = argv[3];
	uint32_t count =
		read_lines(argv[2], strtoull(argv[5], NULL, 10), strtoull(argv[6], NULL, 10));
	w.client = troupe_client_open(&options, NULL, 0);
	if (w.client == NULL) {
		return 2;
	}
	uint64_t began = rt_clock_now_ns();
	release_all(count, strtoull(argv[4], NULL, 10));
	printf("{\"events\":%" PRIu64 ",\"commands\":%" PRIu64 ",\"seconds\":%.3f}\n", w.done,
		w.commands, (double)(rt_clock_now_ns() - began) / 1e9);
	troupe_client_close(w.client);
	free(w.lines);
	return w.failed == 0 && w.done == count ? 0 : 1;
}

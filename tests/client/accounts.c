/*
 * accounts.c - the C caller of tests/integration/routing.py: accounts URL PREFIX.
 *
 * For each line of input it sends that command at once, REPEATS times, to each of ACCOUNTS accounts.
 * It prints the sequence numbers of the responses on one line, with 0 for a failure.
 */
#include <inttypes.h>
#include <semaphore.h>
#include <stdio.h>
#include <string.h>
#include <troupe/client.h>

enum {
	ACCOUNTS = 24,
	REPEATS = 4
};

static sem_t answered;

static void note(void *arg, const struct troupe_answer *answer)
{
	*(uint64_t *)arg = answer->code == TROUPE_OK ? answer->seq : 0;
	sem_post(&answered);
}

static void send_round(struct troupe_client *client, const char *prefix, bool opens)
{
	uint64_t seqs[ACCOUNTS * REPEATS] = {0};
	const unsigned count = ACCOUNTS * (opens ? 1 : REPEATS);
	const char *payload = opens ? "{}" : "{\"amount\":1}";
	for (unsigned i = 0; i < count; i++) {
		char id[64];
		snprintf(id, sizeof(id), "%s%u", prefix, i % ACCOUNTS);
		const struct troupe_call call = {.type = "account",
			.id = id,
			.name = opens ? "Open" : "Deposit",
			.payload = payload,
			.payload_size = strlen(payload),
			.json = true,
			.expected = -1};
		if (troupe_client_submit(client, &call, note, &seqs[i]) != TROUPE_OK) {
			sem_post(&answered);
		}
	}
	for (unsigned i = 0; i < count; i++) {
		sem_wait(&answered);
	}
	for (unsigned i = 0; i < count; i++) {
		printf("%" PRIu64 "%c", seqs[i], i + 1 < count ? ' ' : '\n');
	}
	fflush(stdout);
}

int main(int count, char **words)
{
	char line[256] = "usage: accounts URL PREFIX";
	const struct troupe_client_options options = {.url = words[1], .timeout_ms = 60000};
	struct troupe_client *client =
		count == 3 ? troupe_client_open(&options, line, sizeof(line)) : NULL;
	if (client == NULL) {
		fprintf(stderr, "%s\n", line);
		return 1;
	}
	sem_init(&answered, 0, 0);
	while (fgets(line, sizeof(line), stdin) != NULL) {
		send_round(client, words[2], strcmp(line, "Open\n") == 0);
	}
	troupe_client_close(client);
	return 0;
}

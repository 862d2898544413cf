/* What <troupe/client.h> and <troupe/queue.h> have for safe nodes.
 *
 *   client NODE CA SHOP READER REVOKED RECEIVER    three tokens, and where a sender pushes to */
#include <semaphore.h>
#include <stdio.h>
#include <string.h>
#include <troupe/client.h>
#include <troupe/queue.h>

_Static_assert(TROUPE_UNAUTHENTICATED == 13 && TROUPE_FORBIDDEN == 14, "codes of the wire");

static char **words;
static sem_t came;

static void check(const char *what, const char *token, const char *ca, int wanted)
{
	char error[200] = "";
	const struct troupe_client_options options = {.url = words[1], .timeout_ms = 60000};
	const struct troupe_credentials credentials = {token, ca};
	struct troupe_client *client = troupe_client_open_with(&options, &credentials, error, sizeof error);
	const struct troupe_call call = {.kind = TROUPE_COMMAND, .type = "stock", .id = "tea", .name = "Add",
		.payload = "{\"quantity\":1}", .payload_size = 14, .json = true, .expected = -1};
	struct troupe_answer answer;
	if (client == NULL) {
		printf("FAILED %s: %s\n", what, error);
		return;
	}
	int code = troupe_client_call(client, &call, &answer);
	printf(code == wanted ? "ok %s\n" : "FAILED %s: %s\n", what, troupe_code_name(code));
	troupe_answer_free(&answer);
	troupe_client_close(client);
}

static bool load(void *arg, const char *type, const char *id, uint64_t *seq)
{
	(void)arg, (void)type, (void)id;
	*seq = 0;
	return true;
}

static enum troupe_queue_taken deliver(void *arg, const struct troupe_queue_event *events, size_t count)
{
	(void)arg;
	for (size_t i = 0; i < count; i++) {
		if (events[i].fetched && events[i].seq == 1 && strcmp(events[i].id, "tea") == 0) {
			sem_post(&came);
		}
	}
	return TROUPE_QUEUE_TAKEN;
}

int main(int count, char **given)
{
	words = given;
	if (count != 7 || sem_init(&came, 0, 0) != 0) {
		return 2;
	}
	check("a token with the right", words[3], words[2], TROUPE_OK);
	check("a token without it", words[4], words[2], TROUPE_FORBIDDEN);
	check("a revoked token", words[5], words[2], TROUPE_UNAUTHENTICATED);
	check("no token", "", words[2], TROUPE_UNAUTHENTICATED);
	check("another authority", words[3], "", TROUPE_E_CONNECT);

	/* The sender begins behind the first event of stock/tea, so that has to be read from the node. */
	const struct troupe_queue_options options = {
		.listen = words[6], .node = words[1], .load = load, .deliver = deliver};
	struct troupe_queue *queue =
		troupe_queue_open_with(&options, &(struct troupe_credentials){words[4], words[2]}, NULL, 0);
	if (queue == NULL) {
		return 2;
	}
	sem_wait(&came);
	puts("ok a receiver reads what it missed, with its token");
	troupe_queue_close(queue);
	return 0;
}

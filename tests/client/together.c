/*
 * together.c - sends JSON commands together with the C client, and prints what it can read of the
 * response: for tests/integration/together_c.py.
 *
 *     together URL call|submit COMMAND_ID [TYPE ID COMMAND JSON EXPECTED]...
 */
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <troupe/client.h>
#include <troupe/metadata.h>

#define PARTS_MAX 9

static void together_print(void *printed, const struct troupe_answer *answer)
{
	struct troupe_answer part;
	printf("%s failed=%d events=%u repeated=%d %s\n", troupe_code_name(answer->code),
		troupe_answer_failed_part(answer), answer->events, answer->repeated, answer->error);
	for (size_t i = 0; i < PARTS_MAX; i++) {
		if (troupe_answer_part(answer, i, &part)) {
			printf("%zu seq=%llu %.*s\n", i, (unsigned long long)part.seq,
				(int)part.payload_size,
				part.payload_size > 0 ? (const char *)part.payload : "");
		}
	}
	sem_post(printed);
}

int main(int argc, char **argv)
{
	struct troupe_call parts[PARTS_MAX];
	struct troupe_answer answer;
	sem_t printed;
	struct troupe_client *client =
		argc < 4 ? NULL
			 : troupe_client_open(
				   &(struct troupe_client_options){.url = argv[1]}, NULL, 0);
	if (client == NULL) {
		return 2;
	}
	struct troupe_together together = {.parts = parts,
		.command_id = argv[3],
		.command_id_size = strlen(argv[3]),
		.context.metadata = TROUPE_METADATA("user", "ann")};
	for (char **at = argv + 4; at + 5 <= argv + argc && together.count < PARTS_MAX; at += 5) {
		parts[together.count++] = (struct troupe_call){.type = at[0],
			.id = at[1],
			.name = at[2],
			.payload = at[3],
			.payload_size = strlen(at[3]),
			.json = true,
			.expected = strtoll(at[4], NULL, 10)};
	}
	sem_init(&printed, 0, 0);
	if (strcmp(argv[2], "call") == 0) {
		troupe_client_call_together(client, &together, &answer);
		together_print(&printed, &answer);
		troupe_answer_free(&answer);
	} else if (troupe_client_submit_together(client, &together, together_print, &printed) ==
		   TROUPE_OK) {
		sem_wait(&printed);
	}
	troupe_client_close(client);
	return 0;
}

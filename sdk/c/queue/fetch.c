/* fetch.c - reads an entity's missing events from a node. */
#include "sdk/c/queue/fetch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/field.h"
#include "sdk/c/queue/sequence.h"

static void fetch_answered(void *arg, const struct troupe_answer *answer)
{
	struct pr_fetch *fetch = arg;
	fetch->code = answer->code;
	snprintf(fetch->error, sizeof(fetch->error), "%s",
		answer->code != TROUPE_OK ? answer->error : "");
	if (answer->code == TROUPE_OK && answer->payload_size > 0) {
		uint8_t *page = malloc(answer->payload_size);
		if (page != NULL) {
			memcpy(page, answer->payload, answer->payload_size);
			fetch->page = rt_bytes_of(page, answer->payload_size);
		} else {
			fetch->code = TROUPE_BUSY;
		}
	}
	fetch->done(fetch);
}

int pr_fetch_start(struct troupe_client *client, struct pr_entity *entity, uint64_t from,
	uint32_t limit, void (*done)(struct pr_fetch *fetch), void *owner)
{
	struct pr_fetch *fetch = malloc(sizeof(*fetch));
	if (fetch == NULL) {
		return TROUPE_BUSY;
	}
	*fetch = (struct pr_fetch){.done = done, .owner = owner, .entity = entity};
	uint8_t request[24]; /* ReadEvents */
	uint8_t *end = pr_number_put(request, 1, from);
	end = pr_number_put(end, 2, limit);
	const struct troupe_call call = {.kind = TROUPE_EVENTS,
		.type = entity->type,
		.id = entity->id,
		.payload = request,
		.payload_size = (size_t)(end - request),
		.expected = -1};
	int code = troupe_client_submit(client, &call, fetch_answered, fetch);
	if (code != TROUPE_OK) {
		free(fetch);
	}
	return code;
}

void pr_fetch_free(struct pr_fetch *fetch)
{
	rt_bytes_free(fetch->page);
	free(fetch);
}

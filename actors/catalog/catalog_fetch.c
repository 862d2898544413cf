/* catalog_fetch.c - reads the catalog through a client connection, for programs that are not
 * nodes. */
#include "actors/catalog/catalog.h"

#define FETCH_MS 500u

bool ac_catalog_fetch(const struct ac_registry *registry, struct troupe_client *client)
{
	int code = TROUPE_OK;
	for (bool again = true; again;) {
		const struct ac_catalog_read read = ac_catalog_read_begin(registry);
		const struct troupe_call call = {.kind = TROUPE_EVENTS,
			.type = AC_CATALOG_TYPE,
			.id = AC_CATALOG_ID,
			.payload = read.payload,
			.payload_size = read.size,
			.expected = -1,
			.timeout_ms = FETCH_MS};
		struct troupe_answer answer;
		code = troupe_client_call(client, &call, &answer);
		again = code == TROUPE_OK &&
			ac_catalog_read_end(registry, &read,
				rt_bytes_of(answer.payload, answer.payload_size), false);
		troupe_answer_free(&answer);
	}
	/* NOT_FOUND comes from a Troupe version that has no catalog. */
	return code == TROUPE_OK || code == TROUPE_NOT_FOUND;
}

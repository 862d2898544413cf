/* deleted.c - asks each shard for the deleted entities whose ids are free again, by reading all
 * pages of the query "Deleted". */
#include "cmd/troupe/import/deleted.h"

#include <stdio.h>

#include "actors/call/owners.h"
#include "actors/call/sweep_calls.h"
#include "proto/pack.h"
#include "proto/validate.h"

struct deleted_entity {
	struct rt_bytes hash;
	uint64_t until_ms;
};

static void deleted_take(struct ps_pid_table *deleted, const Troupe__Sweeps__Freed *page)
{
	for (size_t i = 0; i < page->n_entities; i++) {
		const Troupe__Sweeps__Subjects *entities = page->entities[i];
		for (size_t k = 0; k < entities->n_ids; k++) {
			struct deleted_entity *entity = ps_pid_table_put(
				deleted, rt_bytes_of(&entities->ids[k], sizeof(uint64_t)));
			entity->until_ms = entities->until_ms;
		}
	}
}

/* Asks shard 0, 1, 2 and so on for its deleted entities, until BAD_REQUEST. That is the response
 * for a shard that does not exist, and also from a node that does not know the query. */
enum tr_exit tr_deleted_fetch(
	const struct tr_options *options, struct troupe_client *client, struct ps_pid_table *out)
{
	Troupe__Sweeps__Cursor cursor = TROUPE__SWEEPS__CURSOR__INIT;
	Troupe__Sweeps__Freed *page = NULL;
	enum tr_exit code = TR_DONE;
	uint32_t shard = 0;
	out->entry_size = sizeof(struct deleted_entity);
	do {
		char id[12];
		snprintf(id, sizeof(id), "%u", shard);
		const struct rt_bytes payload = pr_pack(&cursor.base);
		const struct troupe_call call = {.kind = TROUPE_QUERY,
			.type = AC_SWEEPS_TYPE,
			.id = id,
			.name = "Deleted",
			.payload = payload.data,
			.payload_size = payload.size,
			.expected = -1};
		struct troupe_answer answer;
		const int result = troupe_client_call(client, &call, &answer);
		/* Ignore a missing permission: the import's first call reports it more clearly. */
		const bool ends = result == TROUPE_BAD_REQUEST || result == TROUPE_NOT_FOUND ||
				  result == TROUPE_FORBIDDEN;
		code = ends ? TR_DONE : tr_client_report(options, &answer);
		troupe__sweeps__freed__free_unpacked(page, NULL);
		page = result != TROUPE_OK
			       ? NULL
			       : pr_validate_unpack_large(&troupe__sweeps__freed__descriptor, NULL,
					 tr_payload(&answer));
		if (page != NULL) {
			deleted_take(out, page);
			cursor.after = page->next;
			shard += page->next[0] == '\0';
		}
		troupe_answer_free(&answer);
		rt_bytes_free(payload);
	} while (page != NULL);
	return code;
}

bool tr_deleted_has(const struct ps_pid_table *deleted, const struct pr_event *event)
{
	char pid[2 * PS_PID_MAX];
	if (deleted->count == 0) {
		return false;
	}
	snprintf(pid, sizeof(pid), "%.*s|%.*s", RT_BYTES_ARG(event->type), RT_BYTES_ARG(event->id));
	const uint64_t hash = ac_id_hash(rt_bytes_str(pid));
	const struct deleted_entity *entity =
		ps_pid_table_find(deleted, rt_bytes_of(&hash, sizeof(hash)));
	return entity != NULL && event->time_ms < entity->until_ms;
}

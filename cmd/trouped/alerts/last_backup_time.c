/* last_backup_time.c - queries the meta group in the background for the time of the cluster's last
 * completed backup. */
#include "cmd/trouped/alerts/last_backup_time.h"

#include "actors/access/access.h"
#include "actors/access/access.pb-c.h"
#include "actors/catalog/registry.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/clock.h"

#define QUERY_MS   1000u
/* Also refresh at this interval, because a node without a replica of the meta group does not see
 * that group's log grow. */
#define REFRESH_MS 30000u

/* Handles the query's response, on any thread. */
static void last_backup_answered(struct ac_call *call)
{
	struct td_last_backup *last = (struct td_last_backup *)call;
	const struct pr_answer *answer = &call->out;
	bool missing = answer->code == TROUPE__CODE__CODE_NOT_FOUND;
	Troupe__Access__Backup *backup =
		answer->code == TROUPE__CODE__CODE_OK
			? pr_validate_unpack(
				  &troupe__access__backup__descriptor, NULL, answer->payload)
			: NULL;
	/* AC_NO_TYPE means that the meta group's leader runs an old release, which does not have
	 * this entity, so the time stays unknown. */
	if (backup != NULL || (missing && !rt_bytes_has_prefix(answer->error, AC_NO_TYPE))) {
		last->time_ms = backup != NULL ? backup->time_ms : 0;
		last->known = true;
	}
	last->failed = backup == NULL && !missing;
	troupe__access__backup__free_unpacked(backup, NULL);
	ac_call_clear(call);
	last->in_flight = false;
}

void td_last_backup_refresh(struct td_last_backup *last, struct sh_node *node, uint64_t meta_offset)
{
	uint64_t now_ms = rt_clock_now_ms();
	if (last->in_flight ||
		(!last->failed && meta_offset == last->meta_offset && now_ms < last->due_ms)) {
		return;
	}
	last->meta_offset = meta_offset;
	last->due_ms = now_ms + REFRESH_MS;
	last->in_flight = true;
	last->call = (struct ac_call){.in = {.kind = TROUPE__KIND__KIND_QUERY,
					      .type = rt_bytes_str(AC_BACKUPS_TYPE),
					      .id = rt_bytes_str(AC_BACKUPS_ID),
					      .name = rt_bytes_str("Last"),
					      .trace.maker = PR_TRACE_NODE},
		.deadline_ms = now_ms + QUERY_MS,
		.done = last_backup_answered};
	sh_node_submit(node, &last->call);
}

void td_last_backup_print(const struct td_last_backup *last, struct pr_buffer *fields)
{
	if (last->known) {
		pr_json_raw(fields, PR_FIELD(backup), "{");
		pr_json_uint(fields, PR_FIELD(lastMs), last->time_ms);
		pr_buffer_str(fields, "},");
	}
}

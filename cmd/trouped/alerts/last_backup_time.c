/* last_backup_time.c - queries the meta group in the background for the time of the cluster's last
 * completed backup. */
#include "cmd/trouped/alerts/last_backup_time.h"

#include "actors/access/access.h"
#include "actors/access/access.pb-c.h"
#include "actors/catalog/registry.h"
#include "cmd/trouped/alerts/alert_list.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/clock.h"
#include "runtime/base/instant.h"

#define QUERY_MS   1000u
/* Also refresh at this interval, because a node without a replica of the meta group does not see
 * that group's log grow. */
#define REFRESH_MS 30000u

static bool last_backup_is_overdue(const struct td_last_backup *last)
{
	const uint64_t stalls_ms = last->stalls_ms;
	return stalls_ms != 0 && rt_clock_wall_ms() > stalls_ms;
}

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
		last->stalls_ms = backup != NULL && backup->max_age_ms != 0
					  ? backup->time_ms + backup->max_age_ms
					  : 0;
		last->stalled = last_backup_is_overdue(last);
		last->maintenance_fails = backup != NULL && backup->maintenance_fails;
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
	if (last->in_flight || (!last->failed && !last_backup_is_overdue(last) &&
				       meta_offset == last->meta_offset && now_ms < last->due_ms)) {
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

void td_last_backup_check(const struct td_last_backup *last, struct td_alert_list *out)
{
	char time[RT_INSTANT_CHARS];
	rt_instant_print(last->time_ms, time);
	if (last->stalled) {
		td_alert_list_add(out, TD_BACKUP_STALLED,
			"The continuous backup has confirmed nothing since %s; read its output, or "
			"start it again; for its options: troupe backup --help",
			time);
	} else if (last->maintenance_fails) {
		td_alert_list_add(out, TD_BACKUP_STALLED,
			"The continuous backup is current, but cannot merge its files, begin a set "
			"or remove an expired one; its output says why; for its options: troupe "
			"backup --help");
	}
}

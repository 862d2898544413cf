/* recover_access.c - copies the events of the tokens and the audit trail into the meta group's new
 * log. */
#include "sharding/node/recover_access.h"

#include "actors/access/access.h"
#include "persistence/record.h"

struct keeping {
	struct sh_meta_log *log; /* NULL: the trail is measured */
	uint64_t trail_bytes;    /* that are still to come */
	uint64_t trail_bytes_max;
	uint64_t tokens_seq, trail_seq; /* of the last event that was kept */
};

static void recover_access_keep(struct sh_meta_log *log, struct ps_record record, uint64_t *seq)
{
	struct ps_event_out *events = RT_MUST(calloc(record.event_count, sizeof(*events)));
	struct ps_event event;
	for (uint32_t i = 0; ps_record_next_event(&record.events, &event); i++) {
		events[i] = (struct ps_event_out){.manifest = event.manifest,
			.version = event.version,
			.payload = event.payload};
	}
	record.first_seq = *seq + 1;
	*seq += record.event_count;
	sh_meta_log_add(log, record, events);
	free(events);
}

static bool recover_access_take(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct keeping *keeping = arg;
	struct ps_record record;
	(void)offset;
	if (ps_record_decode(bytes, &record) != RT_OK || record.event_count == 0) {
		return true;
	}
	bool of_trail = rt_bytes_is(record.pid, AC_AUDIT_LOG_TYPE "|" AC_AUDIT_LOG_ID);
	if (keeping->log == NULL) {
		keeping->trail_bytes += of_trail ? bytes.size : 0;
	} else if (of_trail) {
		if (keeping->trail_bytes <= keeping->trail_bytes_max) {
			recover_access_keep(keeping->log, record, &keeping->trail_seq);
		}
		keeping->trail_bytes -= bytes.size;
	} else if (rt_bytes_is(record.pid, AC_TOKENS_TYPE "|" AC_TOKENS_ID)) {
		recover_access_keep(keeping->log, record, &keeping->tokens_seq);
	}
	return true;
}

rt_err sh_access_records(struct ps_store *store, uint64_t trail_bytes, struct sh_meta_log *log,
	struct rt_errinfo *info)
{
	struct keeping keeping = {.trail_bytes_max = trail_bytes};
	RT_TRY(sh_meta_log_read(store, recover_access_take, &keeping, info));
	keeping.log = log;
	return sh_meta_log_read(store, recover_access_take, &keeping, info);
}

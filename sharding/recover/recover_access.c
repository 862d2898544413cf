/* recover_access.c - copies the events of the tokens, the audit log and the erasures into the meta
 * group's new log. */
#include "sharding/recover/recover_access.h"

#include "actors/access/access.h"
#include "actors/system/stored_state.h"
#include "persistence/pid_table.h"
#include "persistence/record.h"
#include "persistence/sweep/sweep_range.h"
#include "runtime/base/array.h"

struct kept_entity {
	struct rt_bytes pid;
	uint64_t seq; /* sequence number of the last event that was kept */
	/* Offset of the entity's last carry: a record whose events alone give the whole
	 * state. A backup may have only some of the records before it. */
	uint64_t carry;
};

struct keeping {
	struct sh_meta_log *log; /* NULL in the first pass, which decides what to keep */
	uint64_t trail_bytes;    /* bytes of the audit log that are still to be visited */
	uint64_t trail_bytes_max;
	struct ps_pid_table entities;
	struct ps_sweep_range *ranges; /* the offset ranges of all sweeps */
	size_t range_count, range_cap;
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

static void recover_access_note_range(
	struct keeping *keeping, uint64_t offset, struct rt_bytes bytes)
{
	struct ps_sweep_record sweep = {.offset = offset};
	if (ps_sweep_record_unpack(bytes, &sweep)) {
		RT_ARRAY_GROW(keeping->ranges, keeping->range_cap, keeping->range_count + 1);
		keeping->ranges[keeping->range_count++] = sweep.range;
	}
}

/* Returns true if a sweep removed this record. A backup made before the sweep still has it. */
static bool recover_access_is_swept(
	const struct keeping *keeping, uint64_t offset, const struct ps_record *record)
{
	bool is = false;
	for (size_t i = keeping->range_count; !is && i-- > 0;) {
		const struct ps_sweep_range *range = &keeping->ranges[i];
		is = offset >= range->from && offset <= range->upto &&
		     ps_sweep_range_effect(range, offset, record) == PS_SWEEP_REMOVES;
	}
	return is;
}

static bool recover_access_take(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct keeping *keeping = arg;
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK) {
		return true;
	}
	if (record.kind == PS_KIND_SWEEP_RANGE && keeping->log == NULL) {
		recover_access_note_range(keeping, offset, bytes);
	}
	if (record.event_count == 0) {
		return true;
	}
	bool of_trail = rt_bytes_is(record.pid, AC_AUDIT_LOG_TYPE "|" AC_AUDIT_LOG_ID);
	const struct ac_stored_kind *kind = ac_stored_kind_of(AC_PLACE_META_GROUP, record.pid);
	if (kind == NULL || kind->recovery != AC_RECOVERY_KEEPS) {
		return true;
	}
	struct kept_entity *entity = ps_pid_table_put(&keeping->entities, record.pid);
	if (keeping->log == NULL) {
		keeping->trail_bytes += of_trail ? bytes.size : 0;
		entity->carry = record.boundary == PS_BOUNDARY_BEGINS ? offset : entity->carry;
	} else if (of_trail) {
		if (keeping->trail_bytes <= keeping->trail_bytes_max &&
			!recover_access_is_swept(keeping, offset, &record)) {
			recover_access_keep(keeping->log, record, &entity->seq);
		}
		keeping->trail_bytes -= bytes.size;
	} else if (offset >= entity->carry) {
		recover_access_keep(keeping->log, record, &entity->seq);
	}
	return true;
}

static rt_err recover_access_read_store(
	void *store, ps_visit_fn *visit, void *visit_arg, struct rt_errinfo *info)
{
	return sh_meta_log_read(store, visit, visit_arg, info);
}

struct sh_meta_source sh_meta_source_of(struct ps_store *store)
{
	return (struct sh_meta_source){recover_access_read_store, store};
}

rt_err sh_access_records(struct sh_meta_source source, uint64_t trail_bytes,
	struct sh_meta_log *log, struct rt_errinfo *info)
{
	struct keeping keeping = {
		.trail_bytes_max = trail_bytes, .entities.entry_size = sizeof(struct kept_entity)};
	rt_err err = source.read(source.arg, recover_access_take, &keeping, info);
	keeping.log = log;
	err = err == RT_OK ? source.read(source.arg, recover_access_take, &keeping, info) : err;
	ps_pid_table_clear(&keeping.entities);
	while (keeping.range_count > 0) {
		ps_sweep_range_done(&keeping.ranges[--keeping.range_count]);
	}
	free(keeping.ranges);
	return err;
}

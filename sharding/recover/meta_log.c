/* meta_log.c - reads the meta group's old log, and encodes the records of its new log. */
#include "sharding/recover/meta_log.h"

#include "runtime/base/clock.h"

void sh_meta_log_add(
	struct sh_meta_log *log, struct ps_record record, const struct ps_event_out *events)
{
	record.term = log->term;
	uint8_t *bytes = RT_MUST(malloc(ps_record_size(&record, events)));
	size_t size = (size_t)(ps_record_encode(bytes, &record, events) - bytes);
	rt_byte_list_add(&log->records, rt_bytes_of(bytes, size));
}

void sh_meta_log_add_event(struct sh_meta_log *log, const char *pid, uint64_t seq, const char *name,
	struct rt_bytes payload)
{
	const struct ps_event_out event = {
		.manifest = rt_bytes_str(name), .version = 1, .payload = payload};
	const struct ps_record record = {.kind = PS_KIND_COMMAND,
		.time_ms = rt_clock_wall_ms(),
		.pid = rt_bytes_str(pid),
		.first_seq = seq,
		.event_count = 1};
	sh_meta_log_add(log, record, &event);
}

rt_err sh_meta_log_read(
	struct ps_store *store, ps_visit_fn *visit, void *arg, struct rt_errinfo *info)
{
	uint32_t meta = ps_store_shard_count(store);
	uint64_t first = ps_store_first_offset(store, meta);
	uint64_t last = ps_store_last_offset(store, meta);
	if (last == 0 || first > last) {
		return RT_OK;
	}
	return ps_store_read(store, meta, first, last, visit, arg, info);
}

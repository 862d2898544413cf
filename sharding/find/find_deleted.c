/* find_deleted.c - recognizes deleted entities, whose records stay in the log until a sweep. */

#include "sharding/find/find_core.h"

static bool deleted_note_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct sh_find_deleted *deleted = arg;
	struct ps_record record;
	(void)offset;
	if (ps_record_decode(bytes, &record) == RT_OK && record.boundary == PS_BOUNDARY_ENDS) {
		(void)ps_pid_table_put(&deleted->read, record.pid);
	}
	return true;
}

rt_err sh_find_deleted_open(
	struct sh_find_deleted *deleted, struct sh_find_job *finding, struct ps_store *store)
{
	const uint64_t indexed = ps_store_index_watermark(store, finding->shard);
	struct ps_offsets first = {.max = 1};
	*deleted = (struct sh_find_deleted){
		.finding = finding, .store = store, .read.entry_size = sizeof(struct rt_bytes)};
	RT_TRY(ps_store_tagged(store, finding->shard, rt_bytes_str(PS_DELETED_EVENT), 1, indexed,
		&first, &finding->info));
	free(first.at);
	deleted->ids = first.count > 0 ? ps_ids_open(store, finding->shard) : NULL;
	return indexed >= finding->committed
		       ? RT_OK
		       : ps_store_read(store, finding->shard, indexed + 1, finding->committed,
				 deleted_note_record, deleted, &finding->info);
}

static rt_err deleted_read_last(struct sh_find_deleted *deleted, struct rt_bytes pid)
{
	struct sh_find_job *finding = deleted->finding;
	struct ps_offsets offsets = {.max = SIZE_MAX};
	RT_TRY(ps_store_index(deleted->store, &(struct ps_id){.shard = finding->shard, .pid = pid},
		ps_ids_last_row(deleted->ids, pid), &offsets, &finding->info));
	const uint64_t last = offsets.count > 0 ? offsets.at[offsets.count - 1] : 0;
	free(offsets.at);
	return last == 0 ? RT_OK
			 : ps_store_read(deleted->store, finding->shard, last, last,
				   deleted_note_record, deleted, &finding->info);
}

bool sh_find_is_deleted(struct sh_find_deleted *deleted, struct rt_bytes pid)
{
	if (deleted->ids != NULL && deleted->err == RT_OK &&
		ps_pid_table_find(&deleted->read, pid) == NULL) {
		deleted->err = deleted_read_last(deleted, pid);
	}
	return ps_pid_table_find(&deleted->read, pid) != NULL;
}

rt_err sh_find_deleted_close(struct sh_find_deleted *deleted, rt_err err)
{
	const rt_err closed =
		deleted->ids != NULL ? ps_ids_close(deleted->ids, &deleted->finding->info) : RT_OK;
	ps_pid_table_clear(&deleted->read);
	return err != RT_OK ? err : deleted->err != RT_OK ? deleted->err : closed;
}

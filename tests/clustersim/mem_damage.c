/* mem_damage.c - damaged blocks, and reads that fail or hang. Each block is a table file of its own. */
#include <stdio.h>
#include <stdlib.h>

#include "tests/clustersim/mem_inside.h"

static void damage_name(const struct mem_damage *damage, char out[PS_FILE_NAME_BYTES])
{
	snprintf(out, PS_FILE_NAME_BYTES, "%06u.sst", damage->file);
}

struct mem_damages *mem_disk_damages(struct mem_disk *disk)
{
	return &disk->damages;
}

bool mem_damage_covers(const struct mem_damage *damage, uint32_t shard, uint64_t offset)
{
	return damage->family == PS_LOG && damage->shard == shard && damage->from <= offset &&
	       offset <= damage->upto;
}

rt_err mem_disk_notice(struct mem_disk *disk, struct mem_damage *damage, struct rt_errinfo *info)
{
	char file[PS_FILE_NAME_BYTES], why[100];
	damage_name(damage, file);
	snprintf(why, sizeof(why), "block checksum mismatch in db/%s", file);
	damage->noticed_us = damage->is_noticed ? damage->noticed_us : mem_now_us(disk);
	damage->is_noticed = true;
	ps_health_note_read(&disk->store->base, damage->shard, RT_E_CORRUPT, why);
	return rt_errinfo_set(info, RT_E_CORRUPT, "%s", why);
}

void mem_disk_repair(struct mem_disk *disk, struct mem_damage *damage)
{
	char file[PS_FILE_NAME_BYTES];
	struct ps_damage noted;
	damage_name(damage, file);
	for (uint32_t i = 0;
		disk->store != NULL && ps_health_get_damage(&disk->store->base, i, &noted); i++) {
		if (strcmp(noted.file, file) == 0) {
			ps_health_forget_damage(&disk->store->base, i);
		}
	}
	*damage = disk->damages.items[--disk->damages.count];
}

void mem_damage_wipe(struct mem_disk *disk, uint32_t shard)
{
	for (uint32_t i = disk->damages.count; i-- > 0;) {
		if (disk->damages.items[i].shard == shard) {
			mem_disk_repair(disk, &disk->damages.items[i]);
		}
	}
}

void mem_disk_upset_reads(struct mem_disk *disk, uint64_t fail_until_us, uint64_t hang_until_us)
{
	if (disk->store != NULL) {
		disk->store->reads_fail_until = fail_until_us;
		disk->store->reads_hang_until = hang_until_us;
	}
}

bool mem_disk_hangs(const struct mem_disk *disk)
{
	const struct mem_store *store = disk->store;
	const uint64_t until_us = disk->stalled_until > store->reads_hang_until
					  ? disk->stalled_until
					  : store->reads_hang_until;
	for (uint32_t i = 0; until_us > mem_now_us(disk) && i < store->heap_count; i++) {
		const struct mem_event *event = &store->heap[i];
		if (event->at >= until_us &&
			(event->kind == MEM_EV_WRITE || event->kind == MEM_EV_READ)) {
			return true;
		}
	}
	return false;
}

rt_err mem_read(struct ps_store *base, enum ps_family family, uint32_t shard, uint64_t offset,
	struct rt_errinfo *info)
{
	struct mem_disk *disk = mem_store_of(base)->disk;
	struct mem_damages *damages = &disk->damages;
	if (mem_store_of(base)->reads_fail_until > *disk->options.now_us && mem_chance(disk, 20)) {
		ps_health_note_read(base, shard, RT_E_IO, "Input/output error");
		return rt_errinfo_set(info, RT_E_IO, "Input/output error");
	}
	for (struct mem_damage *one = damages->items; one < damages->items + damages->count;
		one++) {
		if (family == PS_LOG ? mem_damage_covers(one, shard, offset)
				     : one->family == family && one->shard == shard) {
			const rt_err err = mem_disk_notice(disk, one, info);
			return damages->is_lenient ? RT_OK : err;
		}
	}
	return RT_OK;
}

uint64_t mem_disk_committed(const struct mem_disk *disk, uint32_t shard)
{
	const struct mem_log *log = &disk->image.logs[shard];
	uint64_t offset = mem_log_last(log);
	while (offset >= log->first && !mem_log_at(log, offset)->committed) {
		offset--;
	}
	return offset;
}

uint64_t mem_disk_swept(const struct mem_disk *disk, uint32_t shard)
{
	return disk->image.swept[shard].applied;
}

/* The log is left as if it had just been installed. */
static void damage_drop_derived(struct mem_image *image, uint32_t shard)
{
	struct mem_log *log = &image->logs[shard];
	for (struct mem_record **at = log->items; at < log->items + log->count; at++) {
		struct mem_record *old = *at;
		if (old->swept || old->unindexed) {
			*at = mem_record_new(rt_bytes_of(old->bytes, old->size));
			(*at)->committed = old->committed;
			mem_record_drop(old);
		}
	}
	image->watermarks[shard] = log->first - 1;
	mem_swept_done(&image->swept[shard]);
}

bool mem_damage_open(struct mem_disk *disk)
{
	struct mem_damages *damages = &disk->damages;
	bool rebuilds = false;
	for (uint32_t i = damages->count; i-- > 0;) {
		damages->items[i].is_noticed = false;
		if (damages->items[i].is_dropped) {
			rebuilds = rebuilds || damages->items[i].family != PS_SNAPSHOTS;
			mem_snapshots_done(&disk->image.snapshots);
			mem_caches_erase(disk);
			mem_disk_repair(disk, &damages->items[i]);
		}
	}
	for (uint32_t shard = 0; rebuilds && shard < disk->log_count; shard++) {
		damage_drop_derived(&disk->image, shard);
	}
	return rebuilds;
}

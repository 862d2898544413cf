/* synced.c - reads and writes the file SYNCED. */
#include "persistence/journal/synced.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "persistence/files.h"
#include "persistence/key.h"
#include "runtime/base/hash.h"

#define SLOT_BYTES 16u

static uint64_t synced_check(const struct ps_synced *synced, uint64_t number)
{
	return rt_hash_mix(number + synced->seed);
}

rt_err ps_synced_set(struct ps_synced *synced, uint64_t number, struct rt_errinfo *info)
{
	uint8_t slot[SLOT_BYTES];
	ps_put_u64(ps_put_u64(slot, number), synced_check(synced, number));
	RT_TRY(ps_file_write_at(synced->fd, synced->path, synced->turn * SLOT_BYTES,
		rt_bytes_of(slot, sizeof(slot)), info));
	synced->number = number;
	synced->turn = !synced->turn;
	return RT_OK;
}

rt_err ps_synced_sync(const struct ps_synced *synced, struct rt_errinfo *info)
{
	return ps_file_sync(synced->fd, synced->path, info);
}

static rt_err synced_load(struct ps_synced *synced, struct rt_errinfo *info)
{
	uint8_t slots[2][SLOT_BYTES];
	bool found = false;
	RT_TRY(ps_file_read_at(synced->fd, synced->path, 0, slots, sizeof(slots), info));
	for (unsigned i = 0; i < 2; i++) {
		uint64_t number = ps_get_u64(slots[i]);
		if (ps_get_u64(slots[i] + 8) == synced_check(synced, number) &&
			number >= synced->number) {
			found = true;
			synced->number = number;
			synced->turn = !i;
		}
	}
	return found ? RT_OK
		     : rt_errinfo_set(info, RT_E_CORRUPT,
			       "%s: the file is damaged, or belongs to another store",
			       synced->path);
}

rt_err ps_synced_open(struct ps_synced *synced, const struct ps_journal_dir *home, bool create,
	struct rt_errinfo *info)
{
	*synced = (struct ps_synced){
		.path = ps_path(home->dir, PS_SYNCED_NAME), .seed = rt_hash(home->id, 32)};
	synced->fd = open(synced->path, O_RDWR | O_CLOEXEC | (create ? O_CREAT : 0), 0640);
	if (synced->fd < 0) {
		return errno == ENOENT
			       ? rt_errinfo_set(info, RT_E_CORRUPT, "%s is missing", synced->path)
			       : ps_file_failed(info, "open", synced->path, -errno);
	}
	if (!create) {
		return synced_load(synced, info);
	}
	RT_TRY(ps_synced_set(synced, 0, info));
	RT_TRY(ps_synced_set(synced, 0, info));
	return ps_synced_sync(synced, info);
}

void ps_synced_close(struct ps_synced *synced)
{
	if (synced->path != NULL && synced->fd >= 0) {
		close(synced->fd);
	}
	free(synced->path);
	synced->path = NULL;
}

/* read.c - decompresses, verifies and visits the records in a backup's blocks. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

#include "persistence/backup/layout.h"
#include "persistence/files.h"
#include "persistence/record.h"
#include "proto/field.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

static rt_err block_damaged(const struct ps_backup_part *part, const struct ps_backup_block *block,
	const char *how, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_CORRUPT,
		"%s: backup %u is damaged: the block at byte %" PRIu64
		" (shard %u, offsets %" PRIu64 " to %" PRIu64 ") %s",
		part->path, part->number, block->at, block->log, block->first,
		block->first + block->count - 1, how);
}

static rt_err block_open_file(
	struct ps_backup *backup, const struct ps_backup_part *part, struct rt_errinfo *info)
{
	struct ps_backup_files *files = backup->files;
	RT_ASSERT(files->next.path == NULL);
	if (files->fd >= 0 && (files->part == part->number || !backup->is_dir)) {
		return RT_OK;
	}
	if (files->fd >= 0) {
		(void)close(files->fd);
	}
	files->part = part->number;
	files->fd = open(part->path, O_RDONLY | O_CLOEXEC);
	return files->fd >= 0 ? RT_OK : ps_file_failed(info, "open", part->path, -errno);
}

/* out: borrowed until the next block is read; it has as many records as the table says. */
static rt_err block_unpack(struct ps_backup *backup, const struct ps_backup_part *part,
	const struct ps_backup_block *block, struct rt_bytes *out, struct rt_errinfo *info)
{
	struct ps_backup_files *files = backup->files;
	RT_TRY(block_open_file(backup, part, info));
	RT_TRY(ps_file_read_at(files->fd, part->path, block->at, files->packed, block->size, info));
	if (ps_part_crc(rt_bytes_of(files->packed, block->size)) != block->crc) {
		return block_damaged(part, block, "fails its checksum", info);
	}
	files->unpacker = files->unpacker != NULL ? files->unpacker : RT_MUST(ZSTD_createDCtx());
	size_t size = ZSTD_decompressDCtx(
		files->unpacker, files->plain, block->plain_size, files->packed, block->size);
	if (size != block->plain_size) {
		return block_damaged(part, block, "cannot be unpacked", info);
	}
	*out = rt_bytes_of(files->plain, size);
	struct rt_bytes rest = *out, record;
	uint32_t count = 0;
	int got;
	while ((got = pr_item_next(&rest, PS_PART_RECORD, &record)) == 1) {
		count++;
	}
	return got == 0 && count == block->count
		       ? RT_OK
		       : block_damaged(part, block, "does not have these records", info);
}

struct reading {
	struct ps_backup *backup;
	uint32_t log;
	uint64_t from;
	ps_visit_fn *visit;
	void *arg;
	bool more;
};

static rt_err reading_show(struct reading *reading, const struct ps_backup_part *part,
	const struct ps_backup_block *block, struct rt_errinfo *info)
{
	struct rt_bytes rest, record;
	RT_TRY(block_unpack(reading->backup, part, block, &rest, info));
	for (uint64_t offset = block->first;
		reading->more && pr_item_next(&rest, PS_PART_RECORD, &record) == 1; offset++) {
		reading->more =
			offset < reading->from || reading->visit(reading->arg, offset, record);
	}
	return RT_OK;
}

static rt_err reading_show_part(
	struct reading *reading, const struct ps_backup_part *part, struct rt_errinfo *info)
{
	for (uint32_t i = 0; reading->more && i < part->block_count; i++) {
		const struct ps_backup_block *block = &part->blocks[i];
		if (block->log == reading->log && block->first + block->count > reading->from) {
			RT_TRY(reading_show(reading, part, block, info));
		}
	}
	return RT_OK;
}

rt_err ps_backup_read(struct ps_backup *backup, const struct ps_backup_span *span,
	ps_visit_fn *visit, void *arg, struct rt_errinfo *info)
{
	struct reading reading = {backup, span->log, span->from, visit, arg, true};
	RT_ASSERT(span->last < backup->part_count && span->log < backup->log_count);
	for (uint32_t i = 0; reading.more && i <= span->last; i++) {
		if (span->out_part != NULL) {
			*span->out_part = i;
		}
		if (backup->parts[i].ends[span->log].offset >= span->from) {
			RT_TRY(reading_show_part(&reading, &backup->parts[i], info));
		}
	}
	return RT_OK;
}

rt_err ps_backup_verify(struct ps_backup *backup, uint32_t index, struct rt_errinfo *info)
{
	const struct ps_backup_part *part = &backup->parts[index];
	for (uint32_t i = 0; i < part->block_count; i++) {
		const struct ps_backup_block *block = &part->blocks[i];
		const struct ps_backup_end *end = &part->ends[block->log];
		struct rt_bytes rest, bytes;
		struct ps_record record;
		RT_TRY(block_unpack(backup, part, block, &rest, info));
		for (uint64_t at = block->first; pr_item_next(&rest, PS_PART_RECORD, &bytes) == 1;
			at++) {
			if (ps_record_decode(bytes, &record) != RT_OK ||
				(at == end->offset &&
					rt_hash(bytes.data, bytes.size) != end->hash)) {
				return block_damaged(part, block, "has a wrong record", info);
			}
		}
	}
	return RT_OK;
}

/* read.c - decrypts, decompresses, verifies and visits the records in a backup's blocks. */
#include <inttypes.h>

#include "persistence/backup/storage.h"
#include "persistence/record.h"
#include "proto/field.h"
#include "runtime/base/assert.h"

static rt_err block_damaged(const struct ps_backup_part *part, const struct ps_backup_block *block,
	const char *how, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_CORRUPT,
		"%s: backup %u is damaged: the block at byte %" PRIu64
		" (shard %u, offsets %" PRIu64 " to %" PRIu64 ") %s",
		part->path, part->number, block->at, block->log, block->first,
		block->first + block->count - 1, how);
}

static bool block_decrypt(const struct ps_backup *backup, const struct ps_backup_part *part,
	const struct ps_backup_block *block, size_t *size)
{
	const struct ps_backup_files *files = backup->files;
	uint8_t place[PS_PART_PLACE_BYTES];
	RT_ASSERT(part->traits.has_master || files->cipher != NULL);
	struct ps_cipher *own = part->traits.has_master ? ps_keys_unwrap(backup, part) : NULL;
	struct ps_cipher *cipher = part->traits.has_master ? own : files->cipher;
	const bool good =
		cipher != NULL && ps_cipher_decrypt(cipher, ps_part_block_place(part, block, place),
					  files->packed, size);
	ps_cipher_free(own);
	return good;
}

/* Reads and decompresses a block, and checks its number of records. *out is valid until the next
 * block is read. */
static rt_err block_unpack(struct ps_backup *backup, struct ps_backup_part *part,
	const struct ps_backup_block *block, enum ps_storage_use use, struct rt_bytes *out,
	struct rt_errinfo *info)
{
	struct ps_backup_files *files = backup->files;
	RT_ASSERT(!backup->newest_only);
	RT_TRY(ps_storage_read(files->storage, part, use, block->at,
		(struct iovec){files->packed, block->size}, info));
	if (ps_part_crc(rt_bytes_of(files->packed, block->size)) != block->crc) {
		return block_damaged(part, block, "has a wrong checksum", info);
	}
	size_t packed_size = block->size;
	if (part->key.set != 0 && !block_decrypt(backup, part, block, &packed_size)) {
		return block_damaged(part, block, "was altered after it was encrypted", info);
	}
	files->unpacker = files->unpacker != NULL ? files->unpacker : RT_MUST(ZSTD_createDCtx());
	size_t size = ZSTD_decompressDCtx(
		files->unpacker, files->plain, block->plain_size, files->packed, packed_size);
	if (size != block->plain_size) {
		return block_damaged(part, block, "cannot be decompressed", info);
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
		       : block_damaged(part, block, "has the wrong number of records", info);
}

/* Passes a block's records from offset `from` on to the visitor. Returns false if it stops. */
static bool block_visit(const struct ps_backup_block *block, struct rt_bytes records, uint64_t from,
	ps_visit_fn *visit, void *arg)
{
	struct rt_bytes record;
	for (uint64_t offset = block->first; pr_item_next(&records, PS_PART_RECORD, &record) == 1;
		offset++) {
		if (offset >= from && !visit(arg, offset, record)) {
			return false;
		}
	}
	return true;
}

rt_err ps_backup_read_span(struct ps_backup *backup, const struct ps_backup_span *span,
	ps_visit_fn *visit, void *arg, struct rt_errinfo *info)
{
	RT_ASSERT(span->last < backup->part_count && span->log < backup->log_count);
	for (uint32_t i = 0; i <= span->last; i++) {
		struct ps_backup_part *part = &backup->parts[i];
		if (span->out_part != NULL) {
			*span->out_part = i;
		}
		bool has_wanted = part->ends[span->log].offset >= span->from;
		for (uint32_t k = 0; has_wanted && k < part->block_count; k++) {
			const struct ps_backup_block *block = &part->blocks[k];
			struct rt_bytes records;
			if (block->log != span->log || block->first + block->count <= span->from) {
				continue;
			}
			RT_TRY(block_unpack(backup, part, block, PS_READ_AND_KEEP, &records, info));
			if (!block_visit(block, records, span->from, visit, arg)) {
				return RT_OK;
			}
		}
	}
	return RT_OK;
}

rt_err ps_backup_read(struct ps_backup *backup, uint32_t log, uint64_t from, ps_visit_fn *visit,
	void *arg, struct rt_errinfo *info)
{
	const struct ps_backup_span span = {log, backup->part_count - 1, from, NULL};
	return ps_backup_read_span(backup, &span, visit, arg, info);
}

rt_err ps_backup_verify(struct ps_backup *backup, uint32_t index, struct rt_errinfo *info)
{
	struct ps_backup_part *part = &backup->parts[index];
	for (uint32_t i = 0; i < part->block_count; i++) {
		const struct ps_backup_block *block = &part->blocks[i];
		const struct ps_backup_end *end = &part->ends[block->log];
		struct rt_bytes rest, bytes;
		struct ps_record record;
		RT_TRY(block_unpack(backup, part, block, PS_READ_ONCE, &rest, info));
		for (uint64_t at = block->first; pr_item_next(&rest, PS_PART_RECORD, &bytes) == 1;
			at++) {
			if (ps_record_decode(bytes, &record) != RT_OK ||
				(at == end->offset && ps_backup_hash(part, bytes) != end->hash)) {
				return block_damaged(
					part, block, "contains an invalid record", info);
			}
		}
	}
	return RT_OK;
}

/*
 * layout.h - the binary format of a backup's part, and the state that reading and writing share.
 * Private to this directory.
 *
 *   header (512 bytes) | blocks | table, padded to a multiple of 512 bytes
 *
 * The header is written twice: first without a size, and again complete once everything after it is
 * synced. It has a disk sector to itself, so a power cut leaves one of the two versions.
 */
#ifndef PERSISTENCE_BACKUP_LAYOUT_H
#define PERSISTENCE_BACKUP_LAYOUT_H

#include <zstd.h>

#include "persistence/backup/backup.h"

#define PS_PART_HEAD      512u
#define PS_PART_RECORD    1u                   /* the field of a block */
#define PS_PART_PLAIN_MAX (4u * 1024u * 1024u) /* of a block */
#define PS_PART_ENDING    ".backup"

struct ps_part_head {
	uint32_t number, log_count, block_count;
	uint32_t table_crc, before_crc;
	uint64_t size; /* of the whole part; 0: it is not finished */
	uint64_t time_ms;
	char cluster[PS_BACKUP_CLUSTER + 1];
	uint32_t crc; /* of these bytes */
};

struct ps_backup_files {
	int lock; /* below 0: none */
	int fd;   /* of the part that was read last, or is written; likewise */
	uint32_t part;
	uint8_t *packed, *plain; /* room for a block */
	ZSTD_CCtx *packer;
	ZSTD_DCtx *unpacker;
	struct ps_backup_part next; /* that is begun; its path is NULL when there is none */
};

uint32_t ps_part_crc(struct rt_bytes bytes);
void ps_part_head_encode(struct ps_part_head *head, uint8_t out[PS_PART_HEAD]);
/* RT_E_NOTFOUND: these are not the bytes of one. RT_E_CORRUPT; RT_E_VERSION. */
RT_NODISCARD rt_err ps_part_head_decode(
	const uint8_t bytes[PS_PART_HEAD], struct ps_part_head *out, struct rt_errinfo *info);
/* The least that the table of such a part takes. */
uint64_t ps_part_table_size(const struct ps_part_head *head);
/* malloc'd, and filled up. part->bytes: head and blocks. */
struct rt_bytes ps_part_table_encode(const struct ps_backup_part *part, uint32_t log_count);
/* part: with its ends as those of the part before, which become its own. False: it contradicts
 * them, or the head. alone: the part before is unknown and the ends are zeroes; then the offsets of
 * its blocks mean nothing. */
bool ps_part_table_decode(struct rt_bytes table, const struct ps_part_head *head, bool alone,
	struct ps_backup_part *part);

/* ---- open.c ---- */
struct ps_backup *ps_backup_new(const char *path, bool is_dir);
RT_NODISCARD rt_err ps_backup_load(
	struct ps_backup *backup, uint32_t most, struct rt_errinfo *info);
RT_NODISCARD rt_err ps_backup_load_newest(struct ps_backup *backup, struct rt_errinfo *info);
/* The part behind those that there are, without blocks. */
struct ps_backup_part ps_backup_next_part(const struct ps_backup *backup);
void ps_backup_part_done(struct ps_backup_part *part);
/* ---- write.c ---- */
void ps_backup_give_up(struct ps_backup *backup);

#endif

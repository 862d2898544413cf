/*
 * layout.h - the binary format of a backup's part, and the state that reading and writing share.
 * Private to this directory.
 *
 *   header (512 bytes) | blocks | table, padded to a multiple of 512 bytes
 *
 * The header is written twice: first without a size, and again complete once everything after it is
 * synced. It has a disk sector to itself, so a power cut leaves one of the two versions.
 *
 * Numbers are little-endian, and checksums are CRC-32. Format 1 is written for an unencrypted first
 * set, format 2 for other sets, and format 3 by `--follow` and `--master-key`.
 *
 *   header  "Troupe backup\r\n\0"
 *           u32: the format, the part's number, the number of logs, the number of blocks, the
 *                checksum of the table, and the checksum of the previous part's header
 *           u64: the size (0 while unfinished), and the time in Unix milliseconds
 *           the cluster id, and as u64 the time of the set's first part, or 0
 *           from format 2:
 *             u32: the number of the set's first part, and the number of earlier sets
 *             u64: the key family (ps_backup_key_id.set), which is random for each backup, and the
 *                  key's fingerprint, which is the first eight bytes of its SHA-256
 *           in format 3:
 *             u32: flags (1: a full copy, 2: a master key), the first part of a merged file, and
 *                  the header checksum of the part that this file substitutes for
 *             u64: the random id of a `--follow`
 *             the part's key, encrypted like a block, with the cluster id as additional data
 *           zero padding, and the checksum of this header
 *
 *   block   a zstd frame with a protobuf message, whose repeated field 1 has consecutive records
 *           (record.proto) of one log. If the key family is not 0, the frame is encrypted
 *           (cipher.h). The additional authenticated data is the part's number and the log as u32,
 *           the first offset as u64, and the number of records as u32.
 *
 *   table   zero padding, so that the part ends at a multiple of 512
 *           for each log, u64: its last offset in each of the three rounds in which the backup
 *             asked for it, and a hash of its last record. The hash is MurmurHash64A, or in an
 *             encrypted part the first eight bytes of SHA-256.
 *           for each block, u32: the log, the number of records, the size, the uncompressed size
 *             and the checksum
 *           for each earlier set that is kept: its first part as u32, and that part's time as u64
 *           u32: the length of the padding
 */
#ifndef PERSISTENCE_BACKUP_LAYOUT_H
#define PERSISTENCE_BACKUP_LAYOUT_H

#include <zstd.h>

#include "persistence/backup/backup.h"
#include "persistence/backup/cipher.h"
#include "persistence/backup/names.h"

#define PS_PART_HEAD       512u
#define PS_PART_RECORD     1u                   /* field number of the records in a block */
#define PS_PART_PLAIN_MAX  (4u * 1024u * 1024u) /* size limit of an uncompressed block */
#define PS_PART_STORED_MAX (ZSTD_COMPRESSBOUND(PS_PART_PLAIN_MAX) + PS_CIPHER_OVERHEAD)
#define PS_PART_ENDING     ".backup"

struct ps_part_head {
	uint32_t number, log_count, block_count;
	uint32_t table_crc, before_crc;
	uint64_t size; /* bytes of the whole part; 0 while it is unfinished */
	uint64_t time_ms;
	char cluster[PS_BACKUP_CLUSTER + 1];
	struct ps_backup_generation generation;
	uint32_t earlier_count;
	struct ps_backup_key_id key;
	struct ps_backup_traits traits;
	uint32_t crc; /* as in struct ps_backup_part */
};

struct ps_backup_files {
	struct ps_storage *storage;
	struct ps_listing listing; /* a directory's files, when they were last listed */
	uint32_t most;             /* the number that ps_backup_open was given */
	uint32_t before_crc;       /* for the header of the part being written */
	uint8_t *packed, *plain;   /* buffers for one block, compressed and not */
	ZSTD_CCtx *packer;
	ZSTD_DCtx *unpacker;
	struct ps_cipher
		*cipher; /* has the key of the set, or of the part being written; may be NULL */
	struct ps_backup_part next; /* the part being written; its path is NULL if there is none */
};

static inline bool ps_part_is_substitute(const struct ps_backup_traits *traits)
{
	return traits->merged_from != 0 || traits->is_full_copy;
}

uint32_t ps_part_crc(struct rt_bytes bytes);
void ps_part_head_encode(struct ps_part_head *head, uint8_t out[PS_PART_HEAD]);
/* Decodes a header. Returns RT_E_NOTFOUND if the bytes are not a header at all, RT_E_CORRUPT if it
 * is damaged, and RT_E_VERSION if its format is unknown. */
rt_err ps_part_head_decode(
	const uint8_t bytes[PS_PART_HEAD], struct ps_part_head *out, struct rt_errinfo *info);
/* Returns the size of the part's block table without padding. */
uint64_t ps_part_table_size(const struct ps_part_head *head);
/* Returns the padded block table, malloc'd. part->bytes must be the size of header and blocks. */
struct rt_bytes ps_part_table_encode(const struct ps_backup_part *part, uint32_t log_count);
/* Decodes a part's block table. part->ends has each log's last offset: in the previous part on
 * entry, and in this part on return. Returns false if the table contradicts those offsets or the
 * header. If `alone` is set, the previous part is unknown and the offsets start as zeros. */
bool ps_part_table_decode(struct rt_bytes table, const struct ps_part_head *head, bool alone,
	struct ps_backup_part *part);
/* Returns the bytes that tie an encrypted block to its place: its part, log and offsets. */
#define PS_PART_PLACE_BYTES 20u
struct rt_bytes ps_part_block_place(const struct ps_backup_part *part,
	const struct ps_backup_block *block, uint8_t out[PS_PART_PLACE_BYTES]);

/* ---- open.c ---- */
rt_err ps_backup_new(
	const char *path, bool is_dir, struct ps_backup **out, struct rt_errinfo *info);
/* Reads the block tables of one backup set's parts, up to number `most`, as ps_backup_open
 * describes. Reads only the last of them if backup->newest_only is set. Succeeds with no parts if
 * the backup is empty. */
rt_err ps_backup_load(struct ps_backup *backup, uint32_t most, struct rt_errinfo *info);
/* Replaces the loaded parts by part `before` and those that follow it up to `last`. The records of
 * `before` cannot be read. Uses the last listing. */
rt_err ps_backup_load_range(
	struct ps_backup *backup, uint32_t before, uint32_t last, struct rt_errinfo *info);
/* Returns an empty part for this file, whose logs end where those of the last part do. */
struct ps_backup_part ps_backup_new_part(
	const struct ps_backup *backup, const struct ps_listed *file);
void ps_backup_part_done(struct ps_backup_part *part);
void ps_backup_drop_parts(struct ps_backup *backup);
/* ---- keys.c ---- */
/* Creates a key in the directory `keys` for the backup set that begins with `part`, and sets
 * part->key. The key is durable on return. A key left by an interrupted backup is reused. */
rt_err ps_keys_create(const char *keys, struct ps_backup_part *part, struct ps_cipher **out,
	struct rt_errinfo *info);
/* Creates a key for this part alone, and stores it in the part, encrypted with the first master key. */
rt_err ps_keys_wrap(const struct ps_backup *backup, struct ps_backup_part *part,
	struct ps_cipher **out, struct rt_errinfo *info);
/* Returns a cipher with the key that the part stores, or NULL if that key was altered. */
struct ps_cipher *ps_keys_unwrap(const struct ps_backup *backup, const struct ps_backup_part *part);
/* ---- seal.c ---- */
/* Sets backup->sealed_by from the listing, and removes the seal from the listing. */
rt_err ps_seal_find(struct ps_backup *backup, struct rt_errinfo *info);
/* ---- write.c ---- */
/* Starts a merged file that substitutes for all loaded parts but the first. */
rt_err ps_backup_begin_merged(struct ps_backup *backup, struct rt_errinfo *info);
void ps_backup_give_up(struct ps_backup *backup);

#endif

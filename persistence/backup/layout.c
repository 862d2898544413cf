/* layout.c - encodes and decodes the header and the block table of a backup's part, which is what
 * one full or incremental run writes. */
#include "persistence/backup/layout.h"

#include <zlib.h>

#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

/* Format 2 adds multiple backup sets and encryption, and format 3 struct ps_backup_traits. A part
 * has the lowest format that suffices, so that older releases can still read it. */
#define FORMAT_MAX       3u
#define FLAG_FULL_COPY   1u
#define FLAG_MASTER      2u
#define GENERATION_BYTES 12u
#define LOGS_MAX         1025u
#define END_BYTES        32u
#define BLOCK_BYTES      20u
#define CRC_AT           (PS_PART_HEAD - 4u)

static const char magic[16] = "Troupe backup\r\n";

uint32_t ps_part_crc(struct rt_bytes bytes)
{
	return (uint32_t)crc32_z(0, bytes.data, bytes.size);
}

static uint64_t layout_take(const uint8_t **at, unsigned size)
{
	*at += size;
	return rt_get_le(*at - size, size);
}

void ps_part_head_encode(struct ps_part_head *head, uint8_t out[PS_PART_HEAD])
{
	memset(out, 0, PS_PART_HEAD);
	memcpy(out, magic, sizeof(magic));
	const struct ps_backup_traits *traits = &head->traits;
	const bool substitutes = ps_part_is_substitute(traits);
	const uint32_t format = substitutes || traits->has_master || traits->follower != 0 ? 3
				: head->generation.first == 1 && head->key.set == 0        ? 1
											   : 2;
	uint8_t *at = rt_put_le(out + sizeof(magic), format, 4);
	at = rt_put_le(at, head->number, 4);
	at = rt_put_le(at, head->log_count, 4);
	at = rt_put_le(at, head->block_count, 4);
	at = rt_put_le(at, head->table_crc, 4);
	at = rt_put_le(at, head->before_crc, 4);
	at = rt_put_le(at, head->size, 8);
	at = rt_put_le(at, head->time_ms, 8);
	at = rt_bytes_put(at, rt_bytes_of(head->cluster, PS_BACKUP_CLUSTER));
	at = rt_put_le(at, head->generation.time_ms, 8);
	if (format > 1) {
		at = rt_put_le(rt_put_le(at, head->generation.first, 4), head->earlier_count, 4);
		at = rt_put_le(rt_put_le(at, head->key.set, 8), head->key.fingerprint, 8);
	}
	if (format > 2) {
		at = rt_put_le(at,
			(traits->is_full_copy ? FLAG_FULL_COPY : 0) |
				(traits->has_master ? FLAG_MASTER : 0),
			4);
		at = rt_put_le(
			rt_put_le(at, traits->merged_from, 4), substitutes ? head->crc : 0, 4);
		at = rt_put_le(at, traits->follower, 8);
		rt_bytes_put(at, rt_bytes_of(traits->wrapped, sizeof(traits->wrapped)));
	}
	const uint32_t crc = ps_part_crc(rt_bytes_of(out, CRC_AT));
	rt_put_le(out + CRC_AT, crc, 4);
	head->crc = substitutes ? head->crc : crc;
}

/* Decodes the fields of format 3. Returns false if they contradict the others. */
static bool layout_take_traits(const uint8_t *at, struct ps_part_head *head)
{
	struct ps_backup_traits *traits = &head->traits;
	const uint64_t flags = layout_take(&at, 4);
	traits->is_full_copy = (flags & FLAG_FULL_COPY) != 0;
	traits->has_master = (flags & FLAG_MASTER) != 0;
	traits->merged_from = (uint32_t)layout_take(&at, 4);
	const uint32_t original_crc = (uint32_t)layout_take(&at, 4);
	head->crc = ps_part_is_substitute(traits) ? original_crc : head->crc;
	traits->follower = layout_take(&at, 8);
	memcpy(traits->wrapped, at, sizeof(traits->wrapped));
	return flags <= (FLAG_FULL_COPY | FLAG_MASTER) &&
	       (!traits->has_master || head->key.set != 0) &&
	       (!traits->is_full_copy || head->generation.first == head->number);
}

/* Returns true if `bytes` begin with a backup's magic number. Tolerates two wrong bytes, so that a
 * flipped bit is reported as damage and not as a file that is no backup. */
static bool layout_has_magic(const uint8_t *bytes)
{
	uint32_t other = 0;
	for (size_t i = 0; i < sizeof(magic); i++) {
		other += bytes[i] != (uint8_t)magic[i];
	}
	return other <= 2;
}

rt_err ps_part_head_decode(
	const uint8_t bytes[PS_PART_HEAD], struct ps_part_head *out, struct rt_errinfo *info)
{
	const uint8_t *at = bytes + sizeof(magic);
	*out = (struct ps_part_head){.crc = (uint32_t)rt_get_le(bytes + CRC_AT, 4)};
	if (!layout_has_magic(bytes)) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"the file does not begin with the header of a Troupe backup");
	}
	if (out->crc != ps_part_crc(rt_bytes_of(bytes, CRC_AT))) {
		return rt_errinfo_set(info, RT_E_CORRUPT, "the header's checksum is wrong");
	}
	uint32_t format = (uint32_t)layout_take(&at, 4);
	if (format < 1 || format > FORMAT_MAX) {
		return rt_errinfo_set(info, RT_E_VERSION,
			"the backup has format %u, but this program reads only formats 1 to %u",
			format, FORMAT_MAX);
	}
	out->number = (uint32_t)layout_take(&at, 4);
	out->log_count = (uint32_t)layout_take(&at, 4);
	out->block_count = (uint32_t)layout_take(&at, 4);
	out->table_crc = (uint32_t)layout_take(&at, 4);
	out->before_crc = (uint32_t)layout_take(&at, 4);
	out->size = layout_take(&at, 8);
	out->time_ms = layout_take(&at, 8);
	memcpy(out->cluster, at, PS_BACKUP_CLUSTER);
	at += PS_BACKUP_CLUSTER;
	out->generation = (struct ps_backup_generation){.first = 1, .time_ms = layout_take(&at, 8)};
	if (format > 1) {
		out->generation.first = (uint32_t)layout_take(&at, 4);
		out->earlier_count = (uint32_t)layout_take(&at, 4);
		out->key.set = layout_take(&at, 8);
		out->key.fingerprint = layout_take(&at, 8);
	}
	bool fits = out->size == 0 || (out->size % PS_PART_HEAD == 0 &&
					      out->size >= PS_PART_HEAD + ps_part_table_size(out));
	fits = fits && (format < 3 || layout_take_traits(at, out));
	return fits && out->log_count >= 2 && out->log_count <= LOGS_MAX &&
			       out->generation.first >= 1 && out->generation.first <= out->number &&
			       strspn(out->cluster, "0123456789abcdef") == strlen(out->cluster)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_CORRUPT, "the header's fields are inconsistent");
}

uint64_t ps_part_table_size(const struct ps_part_head *head)
{
	return (uint64_t)head->log_count * END_BYTES + (uint64_t)head->block_count * BLOCK_BYTES +
	       (uint64_t)head->earlier_count * GENERATION_BYTES + 4;
}

/* The padding comes first and its length last, so that a reader finds the table from the part's
 * end. */
struct rt_bytes ps_part_table_encode(const struct ps_backup_part *part, uint32_t log_count)
{
	const struct ps_part_head head = {.log_count = log_count,
		.block_count = part->block_count,
		.earlier_count = part->earlier_count};
	uint64_t least = ps_part_table_size(&head);
	uint64_t zeroes = (PS_PART_HEAD - (part->bytes + least) % PS_PART_HEAD) % PS_PART_HEAD;
	uint8_t *table = RT_MUST(calloc(1, zeroes + least));
	uint8_t *at = table + zeroes;
	for (uint32_t i = 0; i < log_count; i++) {
		const struct ps_backup_end *end = &part->ends[i];
		at = rt_put_le(rt_put_le(at, end->first_asked, 8), end->second_asked, 8);
		at = rt_put_le(rt_put_le(at, end->offset, 8), end->hash, 8);
	}
	for (uint32_t i = 0; i < part->block_count; i++) {
		const struct ps_backup_block *block = &part->blocks[i];
		at = rt_put_le(rt_put_le(at, block->log, 4), block->count, 4);
		at = rt_put_le(rt_put_le(at, block->size, 4), block->plain_size, 4);
		at = rt_put_le(at, block->crc, 4);
	}
	for (uint32_t i = 0; i < part->earlier_count; i++) {
		at = rt_put_le(
			rt_put_le(at, part->earlier[i].first, 4), part->earlier[i].time_ms, 8);
	}
	rt_put_le(at, zeroes, 4);
	return rt_bytes_of(table, zeroes + least);
}

static bool layout_take_block(const uint8_t **at, uint32_t log_count, struct ps_backup_part *part)
{
	struct ps_backup_block *block = &part->blocks[part->block_count++];
	block->log = (uint32_t)layout_take(at, 4);
	block->count = (uint32_t)layout_take(at, 4);
	block->size = (uint32_t)layout_take(at, 4);
	block->plain_size = (uint32_t)layout_take(at, 4);
	block->crc = (uint32_t)layout_take(at, 4);
	if (block->log >= log_count || block->count == 0 || block->plain_size > PS_PART_PLAIN_MAX ||
		block->size > PS_PART_STORED_MAX) {
		return false;
	}
	block->at = part->at + part->bytes;
	block->first = part->ends[block->log].offset + 1;
	part->ends[block->log].offset += block->count;
	part->bytes += block->size;
	part->records += block->count;
	return true;
}

/* Decodes the list of earlier backup sets. Returns false unless they ascend and precede this
 * set. */
static bool layout_take_earlier(
	const uint8_t **at, const struct ps_part_head *head, struct ps_backup_part *part)
{
	uint32_t previous = 0;
	part->earlier = RT_MUST(calloc(head->earlier_count + 1ull, sizeof(*part->earlier)));
	while (part->earlier_count < head->earlier_count) {
		struct ps_backup_generation *generation = &part->earlier[part->earlier_count++];
		generation->first = (uint32_t)layout_take(at, 4);
		generation->time_ms = layout_take(at, 8);
		if (generation->first <= previous) {
			return false;
		}
		previous = generation->first;
	}
	return previous < head->generation.first;
}

bool ps_part_table_decode(struct rt_bytes table, const struct ps_part_head *head, bool alone,
	struct ps_backup_part *part)
{
	const uint8_t *ends = table.data + table.size - ps_part_table_size(head);
	const uint8_t *at = ends + (size_t)head->log_count * END_BYTES;
	bool good = true;
	part->blocks = RT_MUST(calloc(head->block_count + 1ull, sizeof(*part->blocks)));
	for (uint32_t i = 0; good && i < head->block_count; i++) {
		good = layout_take_block(&at, head->log_count, part);
	}
	good = good && layout_take_earlier(&at, head, part);
	for (uint32_t i = 0; good && alone && i < head->block_count; i++) {
		const size_t log = part->blocks[i].log;
		part->blocks[i].first +=
			rt_get_le(ends + log * END_BYTES + 16, 8) - part->ends[log].offset;
	}
	for (uint32_t i = 0; good && i < head->log_count; i++) {
		struct ps_backup_end *end = &part->ends[i];
		end->first_asked = layout_take(&ends, 8);
		end->second_asked = layout_take(&ends, 8);
		const uint64_t offset = layout_take(&ends, 8);
		good = (alone ? offset >= end->offset : offset == end->offset) &&
		       end->first_asked <= end->second_asked && end->second_asked <= offset;
		end->offset = offset;
		end->hash = layout_take(&ends, 8);
	}
	part->bytes += table.size;
	return good && part->bytes == head->size;
}

struct rt_bytes ps_part_block_place(const struct ps_backup_part *part,
	const struct ps_backup_block *block, uint8_t out[PS_PART_PLACE_BYTES])
{
	uint8_t *at = rt_put_le(rt_put_le(out, part->number, 4), block->log, 4);
	rt_put_le(rt_put_le(at, block->first, 8), block->count, 4);
	return rt_bytes_of(out, PS_PART_PLACE_BYTES);
}

/* Encrypted backups use SHA-256. The block table is never encrypted, and rt_hash can be inverted,
 * which would reveal eight bytes of the record. */
uint64_t ps_backup_hash(const struct ps_backup_part *part, struct rt_bytes record)
{
	return part->key.set != 0 ? ps_cipher_digest(record) : rt_hash(record.data, record.size);
}

/* The files of a backup: what was added comes back, and no damage goes unseen. */
/* Threads: one. */
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "persistence/backup/layout.h"
#include "persistence/files.h"
#include "persistence/record.h"
#include "proto/buffer_fields.h"
#include "runtime/base/file.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

#define LOGS    3u
#define CLUSTER "0123456789abcdef0123456789abcdef"

struct bed {
	char dir[40], path[64], keys[64];
	struct ps_backup_plan plan;
	struct rt_errinfo info;
};

static int make_bed(void **state)
{
	struct bed *bed = calloc(1, sizeof(*bed));
	strcpy(bed->dir, "/tmp/troupe-test-XXXXXX");
	assert_non_null(mkdtemp(bed->dir));
	snprintf(bed->path, sizeof(bed->path), "%s/%s", bed->dir, (const char *)*state);
	snprintf(bed->keys, sizeof(bed->keys), "%s/keys", bed->dir);
	bed->plan.keys = strstr(*state, "encrypted") != NULL ? bed->keys : NULL;
	*state = bed;
	return 0;
}

static int remove_bed(void **state)
{
	struct bed *bed = *state;
	assert_int_equal(rt_tree_remove(bed->dir), 0);
	free(bed);
	return 0;
}

/* A record says in its time where it belongs. */
static void add_records(struct ps_backup *backup, uint32_t log, uint64_t from, uint64_t upto)
{
	struct pr_buffer text = {0};
	for (uint64_t offset = from; offset <= upto; offset++) {
		const struct ps_record record = {
			.term = 1, .kind = PS_KIND_NOOP, .time_ms = log * 1000 + offset};
		uint8_t bytes[32];
		pr_buffer_bytes(&text, PS_PART_RECORD,
			rt_bytes_of(
				bytes, (size_t)(ps_record_encode(bytes, &record, NULL) - bytes)));
	}
	assert_err(ps_backup_add(backup, log, rt_bytes_of(text.data, text.size), NULL), RT_OK);
	pr_buffer_clear(&text);
}

/* Logs 0 and 2 get ten records, in two blocks each. Log 1 stays empty. */
static struct ps_backup *begin_part(struct bed *bed)
{
	struct ps_backup *backup = NULL;
	assert_err(ps_backup_lock(bed->path, false, &backup, NULL), RT_OK);
	assert_err(ps_backup_begin(backup, CLUSTER, LOGS, &bed->plan, NULL), RT_OK);
	uint64_t before = bed->plan.full ? 0 : backup->part_count * 10u;
	for (uint64_t from = before + 1; from < before + 10; from += 5) {
		add_records(backup, 0, from, from + 4);
		add_records(backup, 2, from, from + 4);
	}
	return backup;
}

static void add_part(struct bed *bed)
{
	const struct ps_backup_end asked[LOGS] = {{.first_asked = 3, .second_asked = 4}};
	struct ps_backup *backup = begin_part(bed);
	assert_err(ps_backup_finish(backup, 77, asked, NULL), RT_OK);
	ps_backup_close(backup);
}

/* out_parts: of a backup that is sound. */
static rt_err verify_all(struct bed *bed, uint32_t *out_parts)
{
	struct ps_backup *backup = NULL;
	rt_err err = ps_backup_open(bed->path, UINT32_MAX, &backup, &bed->info);
	err = err == RT_OK ? ps_backup_unlock(backup, bed->plan.keys, bed->plan.masters, &bed->info)
			   : err;
	for (uint32_t i = 0; err == RT_OK && i < backup->part_count; i++) {
		err = ps_backup_verify(backup, i, &bed->info);
		*out_parts = i + 1;
	}
	ps_backup_close(backup);
	return err;
}

static bool expect_next(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	uint64_t *last = arg;
	struct ps_record record;
	assert_err(ps_record_decode(bytes, &record), RT_OK);
	assert_int_equal(offset, ++*last);
	assert_int_equal(record.time_ms, 2000 + offset);
	return offset < 27;
}

static void what_was_added_comes_back_from_any_offset(void **state)
{
	struct bed *bed = *state;
	struct ps_backup *backup = NULL;
	for (int i = 0; i < 3; i++) {
		add_part(bed);
	}
	assert_err(ps_backup_open(bed->path, UINT32_MAX, &backup, NULL), RT_OK);
	assert_err(ps_backup_unlock(backup, bed->plan.keys, bed->plan.masters, NULL), RT_OK);
	assert_string_equal(backup->cluster, CLUSTER);
	assert_int_equal(backup->parts[1].time_ms, 77);
	assert_int_equal(backup->parts[1].records, 20);
	assert_int_equal(backup->parts[1].ends[0].first_asked, 3);
	assert_int_equal(backup->parts[1].ends[0].second_asked, 4);
	for (uint64_t from = 1; from <= 20; from++) {
		for (uint32_t part = 1; part < 3; part++) {
			const struct ps_backup_span span = {.log = 2, .last = part, .from = from};
			uint64_t last = from - 1;
			assert_err(ps_backup_read_span(backup, &span, expect_next, &last, NULL),
				RT_OK);
			assert_int_equal(last, part == 1 ? 20 : 27);
		}
	}
	ps_backup_close(backup);
}

static int open_second(const struct bed *bed, char name[96], off_t *out_size)
{
	struct stat file;
	assert_int_equal(stat(bed->path, &file), 0);
	snprintf(name, 96, "%s%s", bed->path, S_ISDIR(file.st_mode) ? "/000002.backup" : "");
	int fd = open(name, O_RDWR);
	assert_int_equal(fstat(fd, &file), 0);
	*out_size = file.st_size;
	return fd;
}

static void flip(int fd, off_t at, unsigned bits)
{
	uint8_t byte;
	assert_int_equal(pread(fd, &byte, 1, at), 1);
	byte ^= (uint8_t)bits;
	assert_int_equal(pwrite(fd, &byte, 1, at), 1);
}

static void a_flipped_bit_in_any_byte_is_refused_by_name(void **state)
{
	struct bed *bed = *state;
	char name[96];
	off_t size;
	uint32_t parts = 0;
	add_part(bed);
	add_part(bed);
	int fd = open_second(bed, name, &size);
	for (off_t at = 0; at < size; at++) {
		flip(fd, at, 1u << at % 8);
		assert_err(verify_all(bed, &parts), RT_E_CORRUPT);
		assert_non_null(strstr(bed->info.text, name));
		flip(fd, at, 1u << at % 8);
	}
	assert_err(verify_all(bed, &parts), RT_OK);
	close(fd);
}

static void a_part_that_is_cut_short_is_damaged(void **state)
{
	struct bed *bed = *state;
	char name[96];
	off_t size;
	uint32_t parts = 0;
	add_part(bed);
	add_part(bed);
	int fd = open_second(bed, name, &size);
	off_t begin = strcmp(name, bed->path) == 0 ? size / 2 : -1;
	while (--size > begin) {
		assert_int_equal(ftruncate(fd, size), 0);
		assert_err(verify_all(bed, &parts), RT_E_CORRUPT);
	}
	close(fd);
}

/* As after kill -9: nothing is cleared away. */
static void a_part_that_is_not_finished_is_absent_and_is_written_anew(void **state)
{
	struct bed *bed = *state;
	struct ps_backup *other = NULL;
	for (uint32_t finished = 0; finished < 2; finished++) {
		uint32_t parts = 0;
		struct ps_backup *backup = begin_part(bed);
		add_records(backup, 1, 1, 500);
		assert_err(ps_backup_lock(bed->path, false, &other, NULL), RT_E_FENCED);
		ps_backup_part_done(&backup->files->next);
		ps_backup_close(backup);
		assert_err(verify_all(bed, &parts), finished == 0 ? RT_E_NOTFOUND : RT_OK);
		assert_int_equal(parts, finished);
		add_part(bed);
		assert_err(verify_all(bed, &parts), RT_OK);
		assert_int_equal(parts, finished + 1);
	}
}

/* Replaces a part's block table, with checksums that fit. */
static void forge_table(const struct ps_backup_part *part)
{
	struct ps_backup_part forged = *part;
	struct ps_part_head head;
	uint8_t bytes[PS_PART_HEAD];
	const struct ps_backup_block *last = &part->blocks[part->block_count - 1];
	forged.bytes = last->at + last->size;
	const struct rt_bytes table = ps_part_table_encode(&forged, LOGS);
	int fd = open(part->path, O_RDWR);
	assert_int_equal(pread(fd, bytes, sizeof(bytes), 0), sizeof(bytes));
	assert_err(ps_part_head_decode(bytes, &head, NULL), RT_OK);
	head.table_crc = ps_part_crc(table);
	ps_part_head_encode(&head, bytes);
	assert_int_equal(pwrite(fd, bytes, sizeof(bytes), 0), sizeof(bytes));
	assert_int_equal(pwrite(fd, table.data, table.size, (off_t)forged.bytes), table.size);
	rt_bytes_free(table);
	close(fd);
}

static void expect_altered(struct bed *bed)
{
	uint32_t parts = 0;
	assert_err(verify_all(bed, &parts), RT_E_CORRUPT);
	assert_non_null(strstr(bed->info.text, "was altered after it was encrypted"));
}

static void an_encrypted_block_cannot_be_changed_or_moved(void **state)
{
	struct bed *bed = *state;
	struct ps_backup *backup = NULL;
	uint8_t stored[256];
	uint32_t parts = 0;
	add_part(bed);
	assert_err(ps_backup_open(bed->path, 1, &backup, NULL), RT_OK);
	struct ps_backup_part *part = &backup->parts[0];
	struct ps_backup_block *block = &part->blocks[0];
	const uint32_t crc = block->crc;
	int fd = open(part->path, O_RDWR);
	for (uint32_t i = 0; i < block->size; i++) {
		flip(fd, (off_t)block->at + i, 1);
		assert_int_equal(pread(fd, stored, block->size, (off_t)block->at), block->size);
		block->crc = ps_part_crc(rt_bytes_of(stored, block->size));
		forge_table(part);
		expect_altered(bed);
		flip(fd, (off_t)block->at + i, 1);
	}
	block->crc = crc;
	forge_table(part);
	assert_err(verify_all(bed, &parts), RT_OK);
	part->blocks[0].log = 2;
	part->blocks[1].log = 0;
	forge_table(part);
	expect_altered(bed);
	close(fd);
	ps_backup_close(backup);
}

static void generations_that_are_listed_out_of_order_are_damage(void **state)
{
	struct bed *bed = *state;
	struct ps_backup *backup = NULL;
	uint32_t parts = 0;
	bed->plan.full = true;
	for (int i = 0; i < 3; i++) {
		add_part(bed);
	}
	assert_err(ps_backup_open(bed->path, UINT32_MAX, &backup, NULL), RT_OK);
	assert_int_equal(backup->parts[0].earlier_count, 2);
	for (uint32_t first = 0; first < 5; first++) {
		backup->parts[0].earlier[1].first = first;
		forge_table(&backup->parts[0]);
		assert_err(verify_all(bed, &parts), first == 2 ? RT_OK : RT_E_CORRUPT);
	}
	ps_backup_close(backup);
}

static void only_names_that_a_backup_writes_have_a_number(void **state)
{
	static const char *const others[] = {"", "1.backup", "0000001.backup", "000001.backup.tmp",
		"+00001.backup", " 00001.backup", "old/000001.backup", "4294967297.backup", "lock"};
	(void)state;
	assert_int_equal(ps_backup_number_of("000036.backup"), 36);
	assert_int_equal(ps_backup_number_of("1000000.backup"), 1000000);
	for (size_t i = 0; i < sizeof(others) / sizeof(*others); i++) {
		assert_int_equal(ps_backup_number_of(others[i]), 0);
	}
}

/* The checksums are made to fit, so the parser alone stands between a table and the memory. */
static void a_table_that_lies_is_refused_or_harmless(void **state)
{
	struct bed *bed = *state;
	struct rt_random random;
	struct ps_part_head head;
	uint8_t good[2 * PS_PART_HEAD], bytes[sizeof(good)];
	uint32_t parts = 0, refused = 0;
	add_part(bed);
	int fd = open(bed->path, O_RDWR);
	assert_int_equal(pread(fd, good, sizeof(good), 0), sizeof(good));
	assert_err(ps_part_head_decode(good, &head, NULL), RT_OK);
	assert_int_equal(head.size, sizeof(good));
	size_t least = ps_part_table_size(&head),
	       table = least + rt_get_le(good + sizeof(good) - 4, 4);
	rt_random_seed(&random, 1);
	for (int round = 0; round < 3000; round++) {
		struct ps_part_head lie = head;
		uint64_t dice = rt_random_next(&random);
		memcpy(bytes, good, sizeof(good));
		bytes[sizeof(bytes) - 5 - dice % (least - 4)] = (uint8_t)(dice >> 32);
		lie.block_count += round % 7 == 0 ? (uint32_t)(dice >> 40) >> dice % 24 : 0;
		lie.log_count += round % 11 == 0 ? (uint32_t)(dice >> 52) : 0;
		lie.table_crc = ps_part_crc(rt_bytes_of(bytes + sizeof(bytes) - table, table));
		ps_part_head_encode(&lie, bytes);
		assert_int_equal(pwrite(fd, bytes, sizeof(bytes), 0), sizeof(bytes));
		rt_err err = verify_all(bed, &parts);
		assert_true(err == RT_OK || err == RT_E_CORRUPT);
		refused += err == RT_E_CORRUPT;
	}
	assert_in_range(refused, 2500, 2999);
	close(fd);
}

#define IN(test, name) {#test "_in_" name, test, make_bed, remove_bed, (void *)(uintptr_t)name}

int main(void)
{
	const struct CMUnitTest tests[] = {
		IN(what_was_added_comes_back_from_any_offset, "a_folder"),
		IN(what_was_added_comes_back_from_any_offset, "a.file"),
		IN(a_flipped_bit_in_any_byte_is_refused_by_name, "a_folder"),
		IN(a_flipped_bit_in_any_byte_is_refused_by_name, "a.file"),
		IN(a_part_that_is_cut_short_is_damaged, "a_folder"),
		IN(a_part_that_is_cut_short_is_damaged, "a.file"),
		IN(a_part_that_is_not_finished_is_absent_and_is_written_anew, "a_folder"),
		IN(a_part_that_is_not_finished_is_absent_and_is_written_anew, "a.file"),
		IN(what_was_added_comes_back_from_any_offset, "an_encrypted_folder"),
		IN(what_was_added_comes_back_from_any_offset, "an_encrypted.file"),
		IN(a_flipped_bit_in_any_byte_is_refused_by_name, "an_encrypted_folder"),
		IN(a_part_that_is_not_finished_is_absent_and_is_written_anew,
			"an_encrypted_folder"),
		IN(an_encrypted_block_cannot_be_changed_or_moved, "an_encrypted_folder"),
		IN(generations_that_are_listed_out_of_order_are_damage, "a_folder"),
		cmocka_unit_test(only_names_that_a_backup_writes_have_a_number),
		IN(a_table_that_lies_is_refused_or_harmless, "a.file"),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* The journal by itself: what a power cut may leave of its end, and what only damage does. */
/* Threads: one. */
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/unit/persistence/world.h"

#define ID          "0123456789abcdef0123456789abcdef"
#define SMALL       (16u * PS_PAGE) /* of a segment */
#define FIRST_BYTES (256u * 1024u)

/* Each group has one record of shard 0, whose offset is the group's number. */
struct bed {
	struct world *world; /* for its folder */
	struct ps_journal_dir home;
	struct ps_journal *journal;
	struct ps_start start;
	struct rt_errinfo info;
	uint64_t replayed;                             /* the last group */
	uint64_t at[1000], segment[1000], place[1000]; /* of each */
};

static rt_err count_group(void *arg, uint64_t number, struct rt_bytes entries, uint64_t place_at)
{
	struct bed *bed = arg;
	(void)entries, (void)place_at;
	assert_int_equal(number, ++bed->replayed);
	return RT_OK;
}

static rt_err reopen(struct bed *bed)
{
	const struct ps_journal_options options = {.home = bed->home,
		.log_count = 1,
		.start = bed->start,
		.replay = count_group,
		.arg = bed};
	ps_journal_close(bed->journal);
	bed->journal = NULL;
	bed->replayed = bed->start.group - 1;
	return ps_journal_open(&options, &bed->journal, &bed->info);
}

static void append_bytes(struct bed *bed, struct rt_bytes record, uint64_t count)
{
	struct ps_journal *journal = bed->journal;
	uint64_t number = journal->number + 1;
	ps_journal_begin(journal, 1 + count, count * record.size, &bed->info);
	bed->at[number] = journal->at;
	bed->segment[number] = journal->segments[journal->current]->number;
	ps_journal_add_run(journal, &(struct ps_run){.from = number, .count = count});
	for (uint64_t i = 0; i < count; i++) {
		bed->place[number + i] = ps_journal_add_record(
			journal, &(struct ps_log_row){.offset = number + i, .record = record});
	}
	assert_err(ps_journal_end(journal), RT_OK);
}

static void append(struct bed *bed, size_t size)
{
	static uint8_t record[PS_RECORD_MAX];
	memset(record, 0x41 + (int)(bed->journal->number % 26), size);
	append_bytes(bed, rt_bytes_of(record, size), 1);
}

static void commit(struct bed *bed, uint32_t groups, size_t size)
{
	for (uint32_t i = 0; i < groups; i++) {
		append(bed, size);
		assert_err(ps_journal_sync(bed->journal, &bed->info), RT_OK);
	}
}

static void overwrite(struct bed *bed, uint64_t segment, uint64_t at, struct rt_bytes bytes)
{
	char *path = ps_segment_path(&bed->home, segment);
	int fd = open(path, O_WRONLY | O_CLOEXEC);
	assert_int_equal(pwrite(fd, bytes.data, bytes.size, (off_t)at), bytes.size);
	close(fd);
	free(path);
}

static void lose(struct bed *bed, uint64_t group, uint64_t at, size_t size)
{
	static const uint8_t zeros[PS_PAGE];
	overwrite(bed, bed->segment[group], bed->at[group] + at, rt_bytes_of(zeros, size));
}

/* As after a power cut: the file is a moment behind. */
static void forget_syncs(struct bed *bed)
{
	for (int i = 0; i < 2; i++) {
		assert_err(ps_synced_set(&bed->journal->synced, 0, NULL), RT_OK);
	}
}

static void then_refused(struct bed *bed, const char *file, uint64_t group)
{
	char place[60];
	assert_err(reopen(bed), RT_E_CORRUPT);
	snprintf(place, sizeof(place), "group %llu at byte ", (unsigned long long)group);
	if (strstr(bed->info.text, file) == NULL || strstr(bed->info.text, place) == NULL) {
		fail_msg("not %s, %s: %s", file, place, bed->info.text);
	}
}

static void fill_first_segment(struct bed *bed)
{
	assert_err(ps_journal_provide(bed->journal, SMALL, NULL), RT_OK);
	while (bed->journal->current == 0) {
		commit(bed, 1, 10000);
	}
}

/* ---- the end ---- */

static void any_pages_of_an_unsynced_group_may_be_missing(void **state)
{
	struct bed *bed = *state;
	commit(bed, 3, 100);
	for (unsigned missing = 1; missing < 16; missing++) {
		append(bed, 4 * PS_PAGE - 200);
		for (unsigned page = 0; page < 4; page++) {
			if (missing >> page & 1) {
				lose(bed, 4, page * PS_PAGE, PS_PAGE);
			}
		}
		assert_err(reopen(bed), RT_OK);
		assert_int_equal(bed->replayed, 3);
	}
}

static void a_whole_group_behind_a_torn_one_never_comes_back(void **state)
{
	struct bed *bed = *state;
	commit(bed, 3, 100);
	append(bed,
		PS_PAGE - bed->journal->at % PS_PAGE - PS_GROUP_HEAD - 11); /* to the page's end */
	append(bed, 100);
	assert_int_equal(bed->at[5] % PS_PAGE, 0);
	lose(bed, 4, 100, 512);
	assert_err(reopen(bed), RT_OK);
	assert_int_equal(bed->replayed, 3);
	commit(bed, 1, bed->at[5] - bed->at[4] - PS_GROUP_HEAD - 11); /* of the same size */
	assert_int_equal(bed->journal->at, bed->at[5]);
	assert_err(reopen(bed), RT_OK);
	assert_int_equal(bed->replayed, 4);
}

static void a_torn_first_group_of_a_segment_is_cut(void **state)
{
	struct bed *bed = *state;
	fill_first_segment(bed);
	uint64_t last = bed->journal->number;
	forget_syncs(bed);
	lose(bed, last, 5000, 512);
	assert_err(reopen(bed), RT_OK);
	assert_int_equal(bed->replayed, last - 1);
	commit(bed, 3, 10000);
	assert_err(reopen(bed), RT_OK);
	assert_int_equal(bed->replayed, last + 2);
}

static void the_last_group_is_not_cut_once_it_was_synced(void **state)
{
	struct bed *bed = *state;
	commit(bed, 4, 100);
	lose(bed, 4, 0, PS_PAGE);
	then_refused(bed, "000001.journal", 4);
}

/* ---- damage, while the file SYNCED does not tell ---- */

static void a_later_group_says_that_a_damaged_one_was_synced(void **state)
{
	struct bed *bed = *state;
	commit(bed, 50, 1000);
	forget_syncs(bed);
	lose(bed, 20, 0, PS_PAGE); /* and the heads of the next three */
	then_refused(bed, "000001.journal", 20);
	char at[40];
	snprintf(at, sizeof(at), "byte %llu ", (unsigned long long)bed->at[20]);
	assert_non_null(strstr(bed->info.text, at));
	then_refused(bed, "000001.journal", 20); /* nothing was cut */
}

static void so_does_one_in_the_next_segment(void **state)
{
	struct bed *bed = *state;
	fill_first_segment(bed);
	uint64_t last = bed->journal->number;
	forget_syncs(bed);
	lose(bed, last - 1, 100, 1);
	then_refused(bed, "000001.journal", last - 1);
}

static void damage_at_the_start_of_a_segment_names_that_one(void **state)
{
	struct bed *bed = *state;
	fill_first_segment(bed);
	uint64_t first = bed->journal->number;
	commit(bed, 2, 100);
	lose(bed, first, 100, 1);
	then_refused(bed, "/000002.journal: ", first);
	lose(bed, first, 0, 8);
	then_refused(bed, "000002.journal", first);
}

static void a_missing_segment_is_named(void **state)
{
	struct bed *bed = *state;
	fill_first_segment(bed);
	uint64_t first = bed->journal->number;
	assert_int_equal(unlink(bed->journal->segments[1]->path), 0);
	assert_err(reopen(bed), RT_E_CORRUPT);
	assert_non_null(strstr(bed->info.text, "000002.journal is missing"));
	char *spare = ps_segment_path(&bed->home, 3);
	assert_int_equal(unlink(spare), 0);
	free(spare);
	then_refused(bed, "000002.journal", first);
}

static void a_segment_of_another_store_is_refused(void **state)
{
	struct bed *bed = *state;
	struct ps_segment *segment;
	const struct ps_journal_dir other = {bed->home.dir, "ffffffffffffffffffffffffffffffff"};
	assert_err(ps_segment_make(&other, 2, SMALL, &segment, NULL), RT_OK);
	ps_segment_close(segment);
	assert_err(reopen(bed), RT_E_CORRUPT);
	assert_non_null(strstr(bed->info.text, "000002.journal: belongs to another store"));
}

static void a_record_is_checked_whenever_it_is_read(void **state)
{
	struct bed *bed = *state;
	commit(bed, 3, 100);
	struct ps_fetch fetch = {.count = 3,
		.offsets = {1, 2, 3},
		.places = {bed->place[1], bed->place[2], bed->place[3]}};
	assert_err(ps_journal_fetch(bed->journal, &fetch, NULL), RT_OK);
	assert_int_equal(fetch.records[2].size, 100);
	assert_int_equal(fetch.records[2].data[99], 'C');
	fetch.offsets[2] = 4;
	assert_err(ps_journal_fetch(bed->journal, &fetch, NULL), RT_E_CORRUPT);
	fetch.offsets[2] = 3;
	lose(bed, 2, 100, 1);
	assert_err(ps_journal_fetch(bed->journal, &fetch, &bed->info), RT_E_CORRUPT);
	assert_non_null(strstr(bed->info.text, "000001.journal: byte "));
	assert_non_null(strstr(bed->info.text, "offset 2 "));
	free(fetch.memory);
}

/* ---- segments ---- */

static uint64_t inode_of(const struct ps_segment *segment)
{
	struct stat file;
	assert_int_equal(fstat(segment->fd, &file), 0);
	return file.st_ino;
}

/* Groups of a page each, so that old ones stand exactly where new ones end. */
static void what_a_recycled_segment_had_is_not_read(void **state)
{
	struct bed *bed = *state;
	fill_first_segment(bed);
	uint64_t inode = inode_of(bed->journal->segments[1]);
	int again = 0;
	for (uint32_t i = 0; i < 150; i++) {
		commit(bed, 1, PS_PAGE - PS_GROUP_HEAD - 16);
		const struct ps_segment *current = bed->journal->segments[bed->journal->current];
		again += current->number > 2 && inode_of(current) == inode;
		bed->start = (struct ps_start){current->number, current->first_group};
		assert_err(ps_journal_drop(bed->journal, current->number, SMALL, 4 * SMALL, NULL),
			RT_OK);
		assert_err(ps_journal_provide(bed->journal, SMALL, NULL), RT_OK);
		uint64_t last = bed->journal->number;
		assert_err(reopen(bed), RT_OK);
		assert_int_equal(bed->replayed, last);
		assert_true(bed->journal->bytes <= 3 * SMALL);
	}
	assert_true(again > 0);
}

static void a_sync_does_not_change_the_size_of_the_file(void **state)
{
	struct bed *bed = *state;
	struct stat file;
	assert_int_equal(fstat(bed->journal->segments[0]->fd, &file), 0);
	assert_true(file.st_blocks * 512 >= FIRST_BYTES); /* no holes */
	fill_first_segment(bed);
	assert_int_equal(fstat(bed->journal->segments[0]->fd, &file), 0);
	assert_int_equal(file.st_size, FIRST_BYTES);
}

static void a_group_may_be_larger_than_any_segment(void **state)
{
	struct bed *bed = *state;
	static uint8_t record[PS_RECORD_MAX];
	memset(record, 'x', sizeof(record));
	commit(bed, 1, 100);
	append_bytes(bed, rt_bytes_of(record, sizeof(record)), 3);
	struct ps_fetch fetch = {
		.count = 2, .offsets = {3, 4}, .places = {bed->place[3], bed->place[4]}};
	assert_err(ps_journal_fetch(bed->journal, &fetch, NULL), RT_OK);
	assert_memory_equal(fetch.records[1].data, record, sizeof(record));
	free(fetch.memory);
	commit(bed, 1, 100);
	assert_err(reopen(bed), RT_OK);
	assert_int_equal(bed->replayed, 3);
}

/* Positions count round and round. */
static void records_are_found_where_the_count_begins_anew(void **state)
{
	struct bed *bed = *state;
	bed->journal->segments[0]->base = (UINT64_MAX >> PS_PLACE_SIZE_BITS) - FIRST_BYTES / 2;
	fill_first_segment(bed);
	struct ps_fetch fetch = {.count = bed->journal->number};
	for (size_t i = 0; i < fetch.count; i++) {
		fetch.offsets[i] = i + 1;
		fetch.places[i] = bed->place[i + 1];
	}
	assert_true(fetch.places[fetch.count - 1] < fetch.places[0]);
	assert_err(ps_journal_fetch(bed->journal, &fetch, NULL), RT_OK);
	free(fetch.memory);
}

static int setup(void **state)
{
	struct bed *bed = calloc(1, sizeof(*bed));
	assert_non_null(bed);
	bed->world = world_new();
	bed->home = (struct ps_journal_dir){bed->world->dir, ID};
	bed->start = (struct ps_start){1, 1};
	assert_err(ps_journal_create(&bed->home, NULL), RT_OK);
	assert_err(reopen(bed), RT_OK);
	*state = bed;
	return 0;
}

static int teardown(void **state)
{
	struct bed *bed = *state;
	ps_journal_close(bed->journal);
	world_free(bed->world);
	free(bed);
	return 0;
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(any_pages_of_an_unsynced_group_may_be_missing),
		TEST(a_whole_group_behind_a_torn_one_never_comes_back),
		TEST(a_torn_first_group_of_a_segment_is_cut),
		TEST(the_last_group_is_not_cut_once_it_was_synced),
		TEST(a_later_group_says_that_a_damaged_one_was_synced),
		TEST(so_does_one_in_the_next_segment),
		TEST(damage_at_the_start_of_a_segment_names_that_one),
		TEST(a_missing_segment_is_named),
		TEST(a_segment_of_another_store_is_refused),
		TEST(a_record_is_checked_whenever_it_is_read),
		TEST(what_a_recycled_segment_had_is_not_read),
		TEST(a_sync_does_not_change_the_size_of_the_file),
		TEST(a_group_may_be_larger_than_any_segment),
		TEST(records_are_found_where_the_count_begins_anew),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}

/* page_checksums.c - wraps the reads and writes of SQLite's default VFS. The layouts and the frame
 * checksum follow sqlite.org/fileformat2.html (1.3, 4.1, 4.2) and walformat.html (2.1). */
#include "persistence/view/page_checksums.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "persistence/files.h"
#include "persistence/repair/sectors.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "runtime/base/log.h"
#include "runtime/base/text.h"

#define SUM_SIZE      8
#define TRAILER_AT    (PS_PAGE_SIZE - SUM_SIZE)
#define RESERVED_AT   20 /* offset of the reserved bytes count in the database header */
#define LAST_WRITER   96 /* offset of the last writer's SQLite version in that header */
#define PAGE_MIN      512
#define LOCK_PAGE_AT  0x40000000 /* SQLite's lock-byte page, which it never writes */
#define WAL_HEADER    32
#define WAL_SALT_AT   16
#define FRAME_HEADER  24
#define FRAME_SIZE    (FRAME_HEADER + PS_PAGE_SIZE)
#define FRAME_SALT_AT 8
#define FRAME_SUM_AT  16
#define INDEX_BYTES   32768
/* the unit in which pages' lowest allowed versions are read and written */
#define FLOORS_BYTES  1024

/* Markers that this VFS writes at LAST_WRITER to say that the file has checksums. SHIM_MARKER
 * stands for the older format, that of SQLite's checksum shim. A Troupe release that knows only
 * SHIM_MARKER takes MARKER for an SQLite version, and reads the file without checks. No single bit
 * flip turns either marker into a real version. */
#define MARKER       0x003c5452u
#define SHIM_MARKER  0x54525650u
#define VERSION_MIN  3000000u
#define VERSION_LAST 0x002fffffu

/* The positions of the frame counts in the WAL index, in 32-bit words. */
enum wal_count {
	WAL_COMMITTED = 4,
	WAL_COPIED = 24,
	WAL_TO_COPY = 32
};

enum file_state {
	FILE_UNREAD,
	FILE_NEW,
	FILE_CHECKED,
	FILE_UNCHECKED
};

/* The checksum layer's state for one open file. It is stored directly after the default VFS's file
 * struct, so the methods that this layer does not override work on the same pointer, without
 * wrappers. */
struct checked_file {
	sqlite3_io_methods methods; /* must be the first member */
	const sqlite3_io_methods *base;
	struct checked_file *database; /* for a WAL, its database; otherwise this struct */
	sqlite3_file *database_file;   /* SQLite's file object for `database` */
	const char *name;
	/* Used only if the file is a database, not a WAL: */
	enum file_state state;
	bool has_room; /* true if the page size and reserved bytes leave space for checksums */
	bool is_shim, rejects_zeros;
	bool is_new;       /* this connection builds the file, without a WAL */
	int versions;      /* descriptor of the PS_PAGE_VERSIONS file, or -1 */
	sqlite3_file *wal; /* NULL unless it is open */
	bool is_checkpointing;
	int checkpoint_rc; /* once a checkpoint meets damage, all later writes fail */
	int read_rc;       /* the result code of the last failed read */
	sqlite3_int64 scrub_at;
	/* Caches one part of the file of floors (each page's lowest allowed version), unless
	 * floors_at is -1. Other connections raise floors, so the cache is dropped whenever this
	 * connection's locks change. */
	uint8_t floors[FLOORS_BYTES];
	off_t floors_at;
	bool has_new_floors;
	/* Used only for a WAL: */
	uint8_t header[FRAME_HEADER]; /* header of the frame that is being written */
	/* file offset of the page that follows `header`; 0 once that page is written */
	sqlite3_int64 page_at;
	sqlite3_int64 chained_to; /* committed frames before this offset have valid checksums */
	/* WAL frames before this offset have valid checksums, including the frames of the open
	 * transaction. It is 0 if that transaction has rewritten a frame. */
	sqlite3_int64 summed_to;
	/* running checksum of the WAL, as of the last frame before the offset summed_to */
	uint32_t sum[2];
};

static sqlite3_vfs *base_vfs;

static struct checked_file *pages_file_of(const sqlite3_file *file)
{
	return (struct checked_file *)(void *)file->pMethods;
}

static uint32_t pages_word(const uint8_t *at, bool is_big_endian)
{
	uint32_t word;
	memcpy(&word, at, sizeof(word));
	return is_big_endian ? be32toh(word) : le32toh(word);
}

static void pages_add(uint32_t sum[2], const uint8_t *bytes, size_t size, bool is_big_endian)
{
	uint32_t first = sum[0], second = sum[1];
	for (size_t at = 0; at < size; at += 8) {
		first += pages_word(bytes + at, is_big_endian) + second;
		second += pages_word(bytes + at + 4, is_big_endian) + first;
	}
	sum[0] = first;
	sum[1] = second;
}

/* Computes a page's last 8 bytes: its version and checksum. That checksum is never 0, so a page of
 * zeros is invalid. In the older format of SQLite's checksum shim, the bytes are a plain
 * checksum. */
static void pages_make_trailer(const struct checked_file *database, const uint8_t *page,
	uint32_t number, uint32_t version, uint8_t out[SUM_SIZE])
{
	uint32_t sum[2] = {0, 0};
	pages_add(sum, page, TRAILER_AT, false);
	if (!database->is_shim) {
		const uint64_t place = rt_hash_mix((uint64_t)number << 32 | version);
		sum[1] = (uint32_t)rt_hash_mix(((uint64_t)sum[0] << 32 | sum[1]) ^ place) | 1;
		sum[0] = version;
	}
	memcpy(out, (uint32_t[]){htole32(sum[0]), htole32(sum[1])}, SUM_SIZE);
}

static bool pages_is_sound(
	const struct checked_file *database, const uint8_t *page, uint32_t number)
{
	static const uint8_t zeros[PS_PAGE_SIZE];
	uint8_t trailer[SUM_SIZE];
	pages_make_trailer(database, page, number, pages_word(page + TRAILER_AT, false), trailer);
	return memcmp(trailer, page + TRAILER_AT, SUM_SIZE) == 0 &&
	       !(database->rejects_zeros && memcmp(page, zeros, PS_PAGE_SIZE) == 0);
}

/* Recognizes the database's first page by its magic string, with which no other page can begin. */
static bool pages_is_first(const uint8_t *page)
{
	return memcmp(page, "SQLite format 3", 16) == 0;
}

/* ---- bad sectors ---- */
/* Returns true if the disk can read the view's file CURRENT, which is on the same disk as
 * `name`. */
static bool pages_disk_works(const char *name)
{
	struct rt_errinfo ignored = {0};
	/* SQLite has made the name absolute, so it contains a slash. */
	char *path = rt_text_format("%.*s/CURRENT", (int)(strrchr(name, '/') - name), name);
	const bool works = ps_sectors_probe(path, &ignored) == RT_OK;
	free(path);
	return works;
}

/* Reads from `file` or, if that is NULL, from the side file that holds each page's lowest allowed
 * version (PS_PAGE_VERSIONS). SQLite would report every EIO as corruption, although the disk may
 * recover. Here EIO counts as damage only if it repeats while other reads succeed. */
static int pages_fetch(
	const struct checked_file *self, sqlite3_file *file, void *to, int size, sqlite3_int64 at)
{
	for (uint32_t i = 0; i < PS_SECTOR_TRIES; i++) {
		const int rc = file != NULL ? self->base->xRead(file, to, size, at)
			       : pread(self->versions, to, (size_t)size, at) >= 0 ? SQLITE_OK
			       : errno == EIO ? SQLITE_IOERR_CORRUPTFS
					      : SQLITE_IOERR_READ;
		if (rc == SQLITE_OK || rc == SQLITE_IOERR_SHORT_READ) {
			return rc;
		}
		if (rc != SQLITE_IOERR_CORRUPTFS || !pages_disk_works(self->name)) {
			return SQLITE_IOERR_READ;
		}
	}
	rt_log(RT_LOG_WARN, "view", "%s%s: the disk cannot read the bytes at offset %lld",
		self->name, file != NULL ? "" : PS_PAGE_VERSIONS, at);
	return SQLITE_IOERR_DATA;
}

/* ---- versions ---- */
static bool pages_has_versions(const struct checked_file *database)
{
	return database->state == FILE_CHECKED && !database->is_shim && database->versions >= 0;
}

static int pages_write_floors(struct checked_file *database)
{
	const bool is_written = !database->has_new_floors ||
				pwrite(database->versions, database->floors, FLOORS_BYTES,
					database->floors_at) == FLOORS_BYTES;
	database->has_new_floors = false;
	database->floors_at = is_written ? database->floors_at : -1;
	return is_written ? SQLITE_OK : errno == ENOSPC ? SQLITE_FULL : SQLITE_IOERR_WRITE;
}

/* Reads a page's floor: the lowest version that the page may have, or 0 if none is recorded. */
static int pages_get_floor(struct checked_file *database, uint32_t number, uint32_t *out)
{
	const off_t at = (off_t)number * 4, part_at = at - at % FLOORS_BYTES;
	*out = 0;
	if (!pages_has_versions(database)) {
		return SQLITE_OK;
	}
	if (part_at != database->floors_at) {
		int rc = pages_write_floors(database);
		memset(database->floors, 0, FLOORS_BYTES);
		rc = rc == SQLITE_OK
			     ? pages_fetch(database, NULL, database->floors, FLOORS_BYTES, part_at)
			     : rc;
		database->floors_at = rc == SQLITE_OK ? part_at : -1;
		if (rc != SQLITE_OK) {
			return rc;
		}
	}
	*out = pages_word(database->floors + at % FLOORS_BYTES, false);
	return SQLITE_OK;
}

/* Records the page's current version number as its floor: the lowest version that a later read of
 * the page may find. Call pages_get_floor for the page first, and pages_write_floors afterwards. */
static void pages_put_floor(struct checked_file *database, uint32_t number, const uint8_t *page)
{
	memcpy(database->floors + (off_t)number * 4 % FLOORS_BYTES, page + TRAILER_AT, 4);
	database->has_new_floors = true;
}

/* Returns true if the version number in the page's trailer is older than `lowest`; false if
 * `lowest` is 0. Version numbers wrap around, and compare as in RFC 1982. */
static bool pages_is_older(const uint8_t *page, uint32_t lowest)
{
	return lowest != 0 && pages_word(page + TRAILER_AT, false) - lowest > INT32_MAX;
}

/* ---- frames ---- */
static uint32_t pages_count_frames(sqlite3_file *file, enum wal_count which)
{
	volatile void *index = NULL;
	(void)pages_file_of(file)->base->xShmMap(file, 0, INDEX_BYTES, 0, &index);
	return index != NULL ? ((volatile uint32_t *)index)[which] : 0;
}

/* Returns the byte offset of a frame in the WAL. The first frame is number 0. */
static sqlite3_int64 pages_frame_at(uint32_t frame)
{
	return WAL_HEADER + (sqlite3_int64)frame * FRAME_SIZE;
}

/* Reads bytes of the WAL that must exist, so a short read counts as damage. */
static int pages_fetch_whole(sqlite3_file *wal, void *to, int size, sqlite3_int64 at)
{
	const int rc = pages_fetch(pages_file_of(wal), wal, to, size, at);
	return rc == SQLITE_IOERR_SHORT_READ ? SQLITE_IOERR_DATA : rc;
}

/* Returns false if the frame's salt differs from the WAL's, which means that the frame predates the
 * last reset of the WAL. Frames of an open transaction may have no salt yet. */
static bool pages_is_current(const uint8_t *header, const uint8_t *salt)
{
	return memcmp(header + FRAME_SALT_AT, salt, SUM_SIZE) == 0 ||
	       pages_word(header + FRAME_SALT_AT, true) == 0;
}

/* Finds the number of the page at an offset of a database or WAL. */
static int pages_find_number(sqlite3_file *file, sqlite3_int64 at, uint32_t *out)
{
	const struct checked_file *self = pages_file_of(file);
	uint8_t header[FRAME_HEADER], salt[SUM_SIZE];
	*out = (uint32_t)(at / PS_PAGE_SIZE + 1);
	if (self == self->database) {
		return SQLITE_OK;
	}
	int rc = pages_fetch_whole(file, header, FRAME_HEADER, at - FRAME_HEADER);
	rc = rc == SQLITE_OK ? pages_fetch_whole(file, salt, SUM_SIZE, WAL_SALT_AT) : rc;
	if (rc != SQLITE_OK) {
		return rc;
	}
	*out = pages_word(header, true);
	return pages_is_current(header, salt) ? SQLITE_OK : SQLITE_IOERR_DATA;
}

static int pages_raise_floor(struct checked_file *database, uint32_t index, const uint8_t *salt)
{
	uint8_t frame[FRAME_SIZE];
	const uint8_t *page = frame + FRAME_HEADER;
	int rc = pages_fetch_whole(database->wal, frame, FRAME_SIZE, pages_frame_at(index));
	if (rc != SQLITE_OK) {
		return rc;
	}
	uint32_t number = pages_word(frame, true), lowest = 0;
	rc = pages_is_current(frame, salt) && pages_is_sound(database, page, number)
		     ? pages_get_floor(database, number, &lowest)
		     : SQLITE_IOERR_DATA;
	if (rc == SQLITE_OK && !pages_is_older(page, lowest)) {
		pages_put_floor(database, number, page);
	}
	return rc;
}

/* Verifies the frames that a checkpoint will copy, and durably stores their versions as the lowest
 * that these pages may have, so that a lost write is detected. At this point SQLite has synced the
 * WAL, copied no page, and has no reader of an older snapshot. */
static int pages_raise_floors(sqlite3_file *file)
{
	struct checked_file *database = pages_file_of(file);
	const uint32_t end = pages_count_frames(file, WAL_TO_COPY);
	uint8_t salt[SUM_SIZE];
	database->floors_at = -1;
	int rc = pages_fetch_whole(database->wal, salt, SUM_SIZE, WAL_SALT_AT);
	for (uint32_t i = pages_count_frames(file, WAL_COPIED); i < end && rc == SQLITE_OK; i++) {
		rc = pages_raise_floor(database, i, salt);
	}
	const int written = pages_write_floors(database);
	rc = rc == SQLITE_OK ? written : rc;
	return rc != SQLITE_OK || fdatasync(database->versions) == 0 ? rc : SQLITE_IOERR_FSYNC;
}

/* ---- reading ---- */
/* Decides from the header whether the file's checksums are verified. They are ignored only if
 * another program has replaced this VFS's marker with an SQLite 3 version number, so a damaged
 * marker does not disable them. */
static void pages_note_header(struct checked_file *database, const uint8_t *page, int size)
{
	const uint32_t writer = pages_word(page + LAST_WRITER, true);
	const bool is_foreign = writer >= VERSION_MIN && writer <= VERSION_LAST;
	database->is_shim = writer == SHIM_MARKER;
	database->has_room = size == PS_PAGE_SIZE && page[RESERVED_AT] == SUM_SIZE;
	database->state =
		is_foreign || database->state == FILE_UNCHECKED ? FILE_UNCHECKED : FILE_CHECKED;
}

static int pages_verify(sqlite3_file *file, const uint8_t *page, sqlite3_int64 at)
{
	struct checked_file *database = pages_file_of(file)->database;
	uint32_t number, lowest = 0;
	int rc = pages_find_number(file, at, &number);
	rc = rc == SQLITE_OK ? pages_get_floor(database, number, &lowest) : rc;
	if (rc != SQLITE_OK) {
		return rc;
	}
	return pages_is_sound(database, page, number) && !pages_is_older(page, lowest)
		       ? SQLITE_OK
		       : SQLITE_IOERR_DATA;
}

static int pages_read_checked(sqlite3_file *file, void *to, int size, sqlite3_int64 at)
{
	const struct checked_file *self = pages_file_of(file);
	struct checked_file *database = self->database;
	uint8_t whole[PS_PAGE_SIZE];
	/* Newer SQLite versions read just the start of an overflow page, bypassing their cache. */
	const bool is_part = self == database && database->state == FILE_CHECKED && at > 0 &&
			     at % PS_PAGE_SIZE == 0 && size < PS_PAGE_SIZE;
	uint8_t *page = is_part ? whole : to;
	const int count = is_part ? PS_PAGE_SIZE : size;
	const int rc = pages_fetch(self, file, page, count, at);
	if (rc != SQLITE_OK && rc != SQLITE_IOERR_SHORT_READ) {
		/* Remember the damage, because SQLite ignores the failure of an automatic
		 * checkpoint. */
		if (database->is_checkpointing && rc == SQLITE_IOERR_DATA) {
			database->checkpoint_rc = rc;
		}
		return rc;
	}
	if (is_part) {
		memcpy(to, page, (size_t)size);
	}
	/* Pages that a WAL checkpoint reads are not verified: it copies their checksums too, so
	 * damage stays detectable. */
	if (database->is_checkpointing && database->checkpoint_rc != SQLITE_OK) {
		return database->checkpoint_rc;
	}
	if (count < PAGE_MIN || (count & (count - 1)) != 0 || database->is_checkpointing) {
		return rc;
	}
	if ((at == 0 || self != database) && pages_is_first(page)) {
		pages_note_header(database, page, count);
	}
	if (database->state != FILE_CHECKED) {
		return rc;
	}
	return count == PS_PAGE_SIZE ? pages_verify(file, page, at) : SQLITE_IOERR_DATA;
}

static int pages_read(sqlite3_file *file, void *to, int size, sqlite3_int64 at)
{
	const int rc = pages_read_checked(file, to, size, at);
	if (rc != SQLITE_OK && rc != SQLITE_IOERR_SHORT_READ) {
		pages_file_of(file)->database->read_rc = rc;
	}
	return rc;
}

/* ---- writing ---- */
/* Extends the running checksum over a frame, and stores the result in the frame's header. A WAL's
 * checksums use the byte order of the machine that created it. */
static void pages_sum_frame(uint32_t sum[2], uint8_t frame[FRAME_SIZE])
{
	pages_add(sum, frame, 8, BYTE_ORDER == BIG_ENDIAN);
	pages_add(sum, frame + FRAME_HEADER, PS_PAGE_SIZE, BYTE_ORDER == BIG_ENDIAN);
	memcpy(frame + FRAME_SUM_AT, (uint32_t[]){htobe32(sum[0]), htobe32(sum[1])}, SUM_SIZE);
}

/* Recomputes SQLite's running checksum over the frames in the WAL file, from wal->chained_to up to
 * the file offset `end`, and rewrites each stored checksum that is wrong. */
static int pages_chain_frames(sqlite3_file *file, sqlite3_int64 end)
{
	struct checked_file *wal = pages_file_of(file);
	uint8_t frame[FRAME_SIZE], stored[SUM_SIZE];
	const sqlite3_int64 before = wal->chained_to == WAL_HEADER
					     ? WAL_HEADER - SUM_SIZE
					     : wal->chained_to - FRAME_SIZE + FRAME_SUM_AT;
	int rc = pages_fetch(wal, file, frame, SUM_SIZE, before);
	wal->sum[0] = pages_word(frame, true);
	wal->sum[1] = pages_word(frame + 4, true);
	for (sqlite3_int64 at = wal->chained_to; rc == SQLITE_OK && at < end; at += FRAME_SIZE) {
		rc = pages_fetch(wal, file, frame, FRAME_SIZE, at);
		memcpy(stored, frame + FRAME_SUM_AT, SUM_SIZE);
		pages_sum_frame(wal->sum, frame);
		if (rc == SQLITE_OK && memcmp(frame + FRAME_SUM_AT, stored, SUM_SIZE) != 0) {
			rc = wal->base->xWrite(
				file, frame + FRAME_SUM_AT, SUM_SIZE, at + FRAME_SUM_AT);
		}
	}
	wal->chained_to = rc == SQLITE_OK ? end : wal->chained_to;
	wal->summed_to = rc == SQLITE_OK ? end : 0;
	return rc == SQLITE_OK || rc == SQLITE_FULL || rc == SQLITE_IOERR_DATA ? rc
									       : SQLITE_IOERR_WRITE;
}

/* Writes a page to the WAL. SQLite writes a frame's header and then its page, or only the page if
 * the transaction has written it before. SQLite computes the frame's checksum before this VFS
 * stamps the page, and each checksum continues the previous one. So all checksums are recomputed,
 * or recovery would drop the frames: at once for frames written in order, otherwise at the
 * commit. */
static int pages_write_frame(sqlite3_file *file, const uint8_t *page, sqlite3_int64 at)
{
	struct checked_file *wal = pages_file_of(file);
	const sqlite3_int64 frame_at = at - FRAME_HEADER, end = at + PS_PAGE_SIZE;
	const bool has_header = at == wal->page_at;
	int rc = SQLITE_OK;
	wal->page_at = 0;
	wal->chained_to = frame_at < wal->chained_to ? frame_at : wal->chained_to;
	/* This is a transaction's first WAL frame. Another program may have appended frames since
	 * our last transaction, so bring their checksums up to date. */
	if (frame_at == pages_frame_at(pages_count_frames(wal->database_file, WAL_COMMITTED))) {
		rc = pages_chain_frames(file, frame_at);
	}
	const bool is_next = has_header && frame_at == wal->summed_to;
	if (rc == SQLITE_OK && is_next) {
		uint8_t frame[FRAME_SIZE];
		memcpy(frame, wal->header, FRAME_HEADER);
		memcpy(frame + FRAME_HEADER, page, PS_PAGE_SIZE);
		pages_sum_frame(wal->sum, frame);
		rc = wal->base->xWrite(
			file, frame + FRAME_SUM_AT, SUM_SIZE + PS_PAGE_SIZE, at - SUM_SIZE);
	} else if (rc == SQLITE_OK) {
		rc = wal->base->xWrite(file, page, PS_PAGE_SIZE, at);
	}
	wal->summed_to = rc == SQLITE_OK && is_next ? end : 0;
	/* Only the WAL frame that commits a transaction has a nonzero database size in its
	 * header. */
	if (rc != SQLITE_OK || !has_header || pages_word(wal->header + 4, true) == 0) {
		return rc;
	}
	wal->chained_to = is_next ? end : wal->chained_to;
	return is_next ? SQLITE_OK : pages_chain_frames(file, end);
}

/* Writes the version and checksum into a page. A page's floor is its version at the last
 * checkpoint. In the WAL, the new version is the floor plus the frame's number. That exceeds all
 * earlier versions, because floors never fall, and have caught up with all frames by the time the
 * WAL is reset. A write to a file that is neither new nor in WAL mode may be rolled back, and so
 * does not raise the version. */
static int pages_stamp(sqlite3_file *file, uint8_t *page, sqlite3_int64 at)
{
	struct checked_file *self = pages_file_of(file), *database = self->database;
	uint32_t number = pages_word(self->header, true), version = 0;
	const bool is_known = self != database && at == self->page_at;
	int rc = is_known ? SQLITE_OK : pages_find_number(file, at, &number);
	rc = rc == SQLITE_OK ? pages_get_floor(database, number, &version) : rc;
	if (rc != SQLITE_OK) {
		return rc;
	}
	version += self != database ? (uint32_t)(at / FRAME_SIZE + 1) : self->is_new;
	if (pages_is_first(page)) {
		const uint32_t marker = htobe32(database->is_shim ? SHIM_MARKER : MARKER);
		memcpy(page + LAST_WRITER, &marker, sizeof(marker));
	}
	pages_make_trailer(database, page, number, version, page + TRAILER_AT);
	if (self->is_new && pages_has_versions(database)) {
		pages_put_floor(database, number, page);
	}
	return pages_write_floors(database);
}

static int pages_write(sqlite3_file *file, const void *from, int size, sqlite3_int64 at)
{
	struct checked_file *self = pages_file_of(file), *database = self->database;
	uint8_t page[PS_PAGE_SIZE];
	if (database->checkpoint_rc == SQLITE_IOERR_DATA) {
		return SQLITE_IOERR_DATA;
	}
	if (size == PS_PAGE_SIZE && database->state == FILE_NEW && pages_is_first(from)) {
		database->has_room = ((const uint8_t *)from)[RESERVED_AT] == SUM_SIZE;
		database->state = database->has_room ? FILE_CHECKED : FILE_UNCHECKED;
	}
	if (size == PS_PAGE_SIZE && database->state == FILE_CHECKED &&
		!database->is_checkpointing) {
		from = memcpy(page, from, PS_PAGE_SIZE);
		const int rc = pages_stamp(file, page, at);
		if (rc != SQLITE_OK) {
			return rc;
		}
	}
	if (self != database && size == FRAME_HEADER) {
		memcpy(self->header, from, FRAME_HEADER);
		self->page_at = at + FRAME_HEADER;
	}
	return self != database && database->has_room && size == PS_PAGE_SIZE
		       ? pages_write_frame(file, from, at)
		       : self->base->xWrite(file, from, size, at);
}

/* ---- the VFS ---- */
static int pages_control(sqlite3_file *file, int op, void *arg)
{
	struct checked_file *self = pages_file_of(file);
	if (op == SQLITE_FCNTL_CKPT_START || op == SQLITE_FCNTL_CKPT_DONE) {
		self->is_checkpointing = op == SQLITE_FCNTL_CKPT_START;
	}
	if (op == SQLITE_FCNTL_CKPT_START && self->checkpoint_rc != SQLITE_IOERR_DATA) {
		self->checkpoint_rc =
			pages_has_versions(self) ? pages_raise_floors(file) : SQLITE_OK;
	}
	return self->base->xFileControl(file, op, arg);
}

/* Maps the WAL index and locks it in memory. It has no checksums, so damage would go unnoticed if
 * the kernel evicted it and reread it from the disk. */
static int pages_map_index(
	sqlite3_file *file, int region, int size, int extends, volatile void **out)
{
	const int rc = pages_file_of(file)->base->xShmMap(file, region, size, extends, out);
	if (rc == SQLITE_OK && *out != NULL) {
		(void)mlock((const void *)(uintptr_t)*out,
			(size_t)size); /* NOLINT(performance-no-int-to-ptr) */
	}
	return rc;
}

/* SQLite's xShmLock. Also drops the cached lowest allowed versions of pages, by which lost writes
 * are detected, because other connections may raise them. Every transaction and checkpoint takes
 * this lock, and so rereads those versions. */
static int pages_lock_index(sqlite3_file *file, int first, int count, int flags)
{
	pages_file_of(file)->floors_at = -1;
	return pages_file_of(file)->base->xShmLock(file, first, count, flags);
}

static int pages_close(sqlite3_file *file)
{
	const struct checked_file *self = pages_file_of(file);
	self->database->wal = NULL;
	if (self->versions >= 0) {
		close(self->versions);
	}
	return self->base->xClose(file);
}

/* Opens the file that holds each page's lowest allowed version; a page below it reveals a lost
 * write. The file is created only for a new database, because in an existing database, page
 * versions that restart from zero would look too old. */
static int pages_open_versions(struct checked_file *database, const char *name, int flags)
{
	char *path = ps_concat(name, PS_PAGE_VERSIONS);
	database->is_new = (flags & SQLITE_OPEN_CREATE) != 0;
	const int mode = database->is_new                       ? O_RDWR | O_CREAT | O_TRUNC
			 : (flags & SQLITE_OPEN_READWRITE) != 0 ? O_RDWR
								: O_RDONLY;
	database->versions = open(path, mode | O_CLOEXEC, 0644);
	const bool is_open = database->versions >= 0 || (errno == ENOENT && !database->is_new);
	free(path);
	return is_open ? SQLITE_OK : SQLITE_CANTOPEN;
}

static int pages_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *file, int flags, int *out)
{
	const int rc = base_vfs->xOpen(base_vfs, name, file, flags, out);
	if (rc != SQLITE_OK || (flags & (SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_WAL)) == 0) {
		return rc;
	}
	struct checked_file *self = (void *)((char *)file + vfs->szOsFile - sizeof(*self));
	*self = (struct checked_file){.methods = *file->pMethods,
		.base = file->pMethods,
		.name = name,
		.database_file =
			(flags & SQLITE_OPEN_WAL) != 0 ? sqlite3_database_file_object(name) : file,
		.versions = -1,
		.floors_at = -1,
		.chained_to = WAL_HEADER};
	self->methods.iVersion = 2; /* version 2 has no memory-mapped reads */
	self->methods.xRead = pages_read;
	self->methods.xWrite = pages_write;
	self->methods.xFileControl = pages_control;
	self->methods.xShmMap = pages_map_index;
	self->methods.xClose = pages_close;
	self->methods.xShmLock = pages_lock_index;
	file->pMethods = &self->methods;
	self->database = pages_file_of(self->database_file);
	self->database->wal = self != self->database ? file : NULL;
	return self != self->database ? SQLITE_OK : pages_open_versions(self, name, flags);
}

static void pages_register(void)
{
	static sqlite3_vfs vfs;
	base_vfs = RT_MUST(sqlite3_vfs_find(NULL));
	vfs = *base_vfs;
	vfs.zName = "troupe";
	vfs.szOsFile = (base_vfs->szOsFile + 7) / 8 * 8 + (int)sizeof(struct checked_file);
	vfs.xOpen = pages_open;
	const int rc = sqlite3_vfs_register(&vfs, 0);
	RT_ASSERT(rc == SQLITE_OK);
}

const char *ps_pages_vfs(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	pthread_once(&once, pages_register);
	return "troupe";
}

static sqlite3_file *pages_database_of(sqlite3 *db)
{
	sqlite3_file *file = NULL;
	(void)sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER, (void *)&file);
	return RT_MUST(file);
}

int ps_pages_reserve(sqlite3 *db)
{
	int reserved = SUM_SIZE;
	pages_file_of(pages_database_of(db))->state = FILE_NEW;
	/* Without secure_delete, SQLite may read a freed page that it has never written. */
	const int rc = sqlite3_exec(
		db, "PRAGMA page_size=4096; PRAGMA secure_delete=ON", NULL, NULL, NULL);
	return rc != SQLITE_OK
		       ? rc
		       : sqlite3_file_control(db, "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved);
}

bool ps_pages_are_checked(sqlite3 *db)
{
	return pages_file_of(pages_database_of(db))->state == FILE_CHECKED;
}

int ps_pages_take_failure(sqlite3 *db)
{
	struct checked_file *database = pages_file_of(pages_database_of(db));
	const int rc = database->read_rc;
	database->read_rc = SQLITE_OK;
	return rc;
}

void ps_pages_reject_zeros(sqlite3 *db, bool rejects)
{
	pages_file_of(pages_database_of(db))->rejects_zeros = rejects;
}

/* Returns true if the WAL has the page, so that its copy in the database is not in use. */
static bool pages_is_superseded(sqlite3_file *file, sqlite3_int64 at)
{
	sqlite3_file *wal = pages_file_of(file)->wal;
	for (uint32_t i = wal != NULL ? pages_count_frames(file, WAL_COMMITTED) : 0; i > 0; i--) {
		uint32_t number;
		if (pages_find_number(wal, pages_frame_at(i - 1) + FRAME_HEADER, &number) ==
				SQLITE_OK &&
			number == at / PS_PAGE_SIZE + 1) {
			return true;
		}
	}
	return false;
}

bool ps_pages_scrub(sqlite3 *db, uint32_t count)
{
	sqlite3_file *file = pages_database_of(db);
	struct checked_file *self = pages_file_of(file);
	uint8_t page[PS_PAGE_SIZE];
	sqlite3_int64 size = 0;
	(void)self->base->xFileSize(file, &size);
	for (uint32_t i = 0; i < count && self->state == FILE_CHECKED; i++) {
		const sqlite3_int64 at = self->scrub_at < size ? self->scrub_at : 0;
		self->scrub_at = at + PS_PAGE_SIZE;
		if (at != LOCK_PAGE_AT &&
			pages_read(file, page, PS_PAGE_SIZE, at) == SQLITE_IOERR_DATA &&
			!pages_is_superseded(file, at)) {
			return false;
		}
		if (i >= size / PS_PAGE_SIZE) {
			break;
		}
	}
	return true;
}

/* page_checksums.c - wraps the reads and writes of SQLite's default VFS. The layouts and the checksum
 * are those of sqlite.org/fileformat2.html, sections 1.3, 4.1 and 4.2. */
#include "persistence/view/page_checksums.h"

#include <endian.h>
#include <pthread.h>
#include <string.h>

#include "runtime/base/assert.h"

#define SUM_SIZE     8
#define RESERVED_AT  20 /* in the database header */
#define LAST_WRITER  96 /* the same */
#define MARKER       "TRVP"
#define PAGE_MIN     512
#define WAL_HEADER   32
#define FRAME_HEADER 24
#define FRAME_SIZE   (FRAME_HEADER + PS_PAGE_SIZE)
#define FRAME_SUM_AT 16

enum file_state {
	FILE_UNREAD,
	FILE_NEW,
	FILE_CHECKED,
	FILE_UNCHECKED
};

/* Lies behind the default VFS's own file, so that its other methods need no wrappers. */
struct checked_file {
	sqlite3_io_methods methods; /* must be the first member */
	const sqlite3_io_methods *base;
	struct checked_file *database; /* itself, unless this is a WAL */
	/* Of a database: */
	enum file_state state;
	bool has_room; /* its pages have the size and the reserved bytes of a checked file */
	bool is_checkpointing, rejects_zeros;
	sqlite3_int64 scrub_at;
	/* Of a WAL: */
	bool is_commit;           /* the frame that is being written ends a transaction */
	sqlite3_int64 chained_to; /* the frames before this offset have valid frame checksums */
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

static void pages_sum(const uint8_t *page, uint8_t out[SUM_SIZE])
{
	uint32_t sum[2] = {0, 0};
	pages_add(sum, page, PS_PAGE_SIZE - SUM_SIZE, false);
	memcpy(out, (uint32_t[]){htole32(sum[0]), htole32(sum[1])}, SUM_SIZE);
}

/* No other page can begin like the first one. */
static bool pages_is_first(const uint8_t *page)
{
	return memcmp(page, "SQLite format 3", 16) == 0;
}

/* ---- reading ---- */
/* Only a version number of SQLite 3 ends the checks, so that damage to the marker does not. */
static void pages_note_header(struct checked_file *database, const uint8_t *page, int size)
{
	const bool is_foreign = pages_word(page + LAST_WRITER, true) / 1000000 == 3;
	database->has_room = size == PS_PAGE_SIZE && page[RESERVED_AT] == SUM_SIZE;
	database->state =
		is_foreign || database->state == FILE_UNCHECKED ? FILE_UNCHECKED : FILE_CHECKED;
}

static bool pages_is_sound(const struct checked_file *database, const uint8_t *page)
{
	static const uint8_t zeros[PS_PAGE_SIZE];
	uint8_t sum[SUM_SIZE];
	pages_sum(page, sum);
	return memcmp(sum, page + PS_PAGE_SIZE - SUM_SIZE, SUM_SIZE) == 0 &&
	       !(database->rejects_zeros && memcmp(page, zeros, PS_PAGE_SIZE) == 0);
}

static int pages_read(sqlite3_file *file, void *to, int size, sqlite3_int64 at)
{
	const struct checked_file *self = pages_file_of(file);
	struct checked_file *database = self->database;
	uint8_t whole[PS_PAGE_SIZE];
	/* Newer versions of SQLite read the start of an overflow page past their cache. */
	const bool is_part = self == database && database->state == FILE_CHECKED && at > 0 &&
			     at % PS_PAGE_SIZE == 0 && size < PS_PAGE_SIZE;
	uint8_t *page = is_part ? whole : to;
	const int count = is_part ? PS_PAGE_SIZE : size;
	const int rc = self->base->xRead(file, page, count, at);
	if (rc != SQLITE_OK && rc != SQLITE_IOERR_SHORT_READ) {
		/* SQLite would report EIO as corruption, although the disk may come back. */
		return SQLITE_IOERR_READ;
	}
	if (is_part) {
		memcpy(to, page, (size_t)size);
	}
	/* A checkpoint copies pages with their checksums, so it hides no damage. */
	if (count < PAGE_MIN || (count & (count - 1)) != 0 || database->is_checkpointing) {
		return rc;
	}
	if ((at == 0 || self != database) && pages_is_first(page)) {
		pages_note_header(database, page, count);
	}
	const bool is_damaged = database->state == FILE_CHECKED &&
				(count != PS_PAGE_SIZE || !pages_is_sound(database, page));
	return is_damaged ? SQLITE_IOERR_DATA : rc;
}

/* ---- writing ---- */
/* SQLite computes a frame's checksum before it hands over the page, and each such checksum continues
 * the one before. This computes them again for the frames up to `end`, or a recovery would drop
 * those. It also covers the frames that another program has appended since the last commit. */
static int pages_chain_frames(sqlite3_file *file, sqlite3_int64 end)
{
	struct checked_file *wal = pages_file_of(file);
	uint8_t frame[FRAME_SIZE];
	const sqlite3_int64 before = wal->chained_to == WAL_HEADER
					     ? WAL_HEADER - SUM_SIZE
					     : wal->chained_to - FRAME_SIZE + FRAME_SUM_AT;
	int rc = wal->base->xRead(file, frame, SUM_SIZE, before);
	uint32_t sum[2] = {pages_word(frame, true), pages_word(frame + 4, true)};
	for (sqlite3_int64 at = wal->chained_to; rc == SQLITE_OK && at < end; at += FRAME_SIZE) {
		rc = wal->base->xRead(file, frame, FRAME_SIZE, at);
		/* A WAL has the byte order of the machine that began it. */
		pages_add(sum, frame, 8, BYTE_ORDER == BIG_ENDIAN);
		pages_add(sum, frame + FRAME_HEADER, PS_PAGE_SIZE, BYTE_ORDER == BIG_ENDIAN);
		const uint32_t stored[2] = {htobe32(sum[0]), htobe32(sum[1])};
		if (rc == SQLITE_OK && memcmp(frame + FRAME_SUM_AT, stored, SUM_SIZE) != 0) {
			rc = wal->base->xWrite(file, stored, SUM_SIZE, at + FRAME_SUM_AT);
		}
	}
	wal->chained_to = rc == SQLITE_OK ? end : wal->chained_to;
	return rc == SQLITE_OK || rc == SQLITE_FULL ? rc : SQLITE_IOERR_WRITE;
}

/* SQLite writes a frame as its header and then its page. */
static int pages_write_frame(sqlite3_file *file, const uint8_t *from, int size, sqlite3_int64 at)
{
	struct checked_file *wal = pages_file_of(file);
	const int rc = wal->base->xWrite(file, from, size, at);
	if (size == FRAME_HEADER) {
		wal->is_commit = pages_word(from + 4, true) != 0;
	}
	if (size != PS_PAGE_SIZE) {
		return rc;
	}
	const bool is_commit = wal->is_commit;
	wal->is_commit = false;
	if (at - FRAME_HEADER < wal->chained_to) {
		wal->chained_to = at - FRAME_HEADER;
	}
	return rc == SQLITE_OK && is_commit ? pages_chain_frames(file, at + size) : rc;
}

static int pages_write(sqlite3_file *file, const void *from, int size, sqlite3_int64 at)
{
	const struct checked_file *self = pages_file_of(file);
	struct checked_file *database = self->database;
	uint8_t page[PS_PAGE_SIZE];
	if (size == PS_PAGE_SIZE && database->state == FILE_NEW && pages_is_first(from)) {
		database->has_room = ((const uint8_t *)from)[RESERVED_AT] == SUM_SIZE;
		database->state = database->has_room ? FILE_CHECKED : FILE_UNCHECKED;
	}
	if (size == PS_PAGE_SIZE && database->state == FILE_CHECKED &&
		!database->is_checkpointing) {
		from = memcpy(page, from, PS_PAGE_SIZE);
		if (pages_is_first(page)) {
			memcpy(page + LAST_WRITER, MARKER, sizeof(MARKER) - 1);
		}
		pages_sum(page, page + PS_PAGE_SIZE - SUM_SIZE);
	}
	return self != database && database->has_room ? pages_write_frame(file, from, size, at)
						      : self->base->xWrite(file, from, size, at);
}

/* ---- the VFS ---- */
static int pages_control(sqlite3_file *file, int op, void *arg)
{
	struct checked_file *self = pages_file_of(file);
	if (op == SQLITE_FCNTL_CKPT_START || op == SQLITE_FCNTL_CKPT_DONE) {
		self->is_checkpointing = op == SQLITE_FCNTL_CKPT_START;
	}
	return self->base->xFileControl(file, op, arg);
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
		.database = (flags & SQLITE_OPEN_WAL) != 0
				    ? pages_file_of(sqlite3_database_file_object(name))
				    : self,
		.chained_to = WAL_HEADER};
	self->methods.iVersion = 2; /* without memory-mapped reads */
	self->methods.xRead = pages_read;
	self->methods.xWrite = pages_write;
	self->methods.xFileControl = pages_control;
	file->pMethods = &self->methods;
	return SQLITE_OK;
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
	const int rc = sqlite3_exec(db, "PRAGMA page_size=4096", NULL, NULL, NULL);
	return rc != SQLITE_OK
		       ? rc
		       : sqlite3_file_control(db, "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved);
}

bool ps_pages_are_checked(sqlite3 *db)
{
	return pages_file_of(pages_database_of(db))->state == FILE_CHECKED;
}

void ps_pages_reject_zeros(sqlite3 *db, bool rejects)
{
	pages_file_of(pages_database_of(db))->rejects_zeros = rejects;
}

bool ps_pages_scrub(sqlite3 *db, uint32_t count)
{
	sqlite3_file *file = pages_database_of(db);
	struct checked_file *self = pages_file_of(file);
	uint8_t page[PS_PAGE_SIZE];
	int rc = SQLITE_OK;
	for (uint32_t i = 0; i < count && rc == SQLITE_OK && self->state == FILE_CHECKED; i++) {
		rc = pages_read(file, page, PS_PAGE_SIZE, self->scrub_at);
		self->scrub_at = rc == SQLITE_IOERR_SHORT_READ ? 0 : self->scrub_at + PS_PAGE_SIZE;
	}
	return rc != SQLITE_IOERR_DATA;
}

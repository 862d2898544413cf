/*
 * page_checksums.h - an SQLite VFS that writes a checksum into each page, and verifies it at each
 * read. Private to this directory.
 *
 * The last 8 bytes of a page are its version, which rises with each write, and a checksum of the
 * content, the version and the page's number. Pages in the WAL have these bytes too, so any program
 * may checkpoint.
 *
 * A file beside the database has a *floor* for each page: the page's version in the snapshot that
 * the last checkpoint began to copy. A page older than its floor is damaged. This detects a lost
 * write, and also the loss of WAL frames that the database file depends on. If no page is below its
 * floor, a truncated WAL still yields one committed snapshot. Floors that are missing or too low
 * only weaken the check.
 *
 * Older files keep the format of SQLite's checksum VFS shim (sqlite.org/cksumvfs.html) until they
 * are rebuilt. Its checksum covers only the content.
 *
 * A program without this VFS leaves stale checksums in the pages that it writes, which must not be
 * mistaken for damage. SQLite puts its version number into the header whenever it writes the first
 * page, and this VFS replaces that number with a marker. A file is *checked* while it has the
 * marker. Once another program has written the first page, the file is never checked again.
 *
 * Threads: the same rules as for the SQLite connection.
 * Failure: a read of a damaged page or of a bad sector returns SQLITE_IOERR_DATA.
 */
#ifndef PERSISTENCE_VIEW_PAGE_CHECKSUMS_H
#define PERSISTENCE_VIEW_PAGE_CHECKSUMS_H

#include <sqlite3.h>
#include <stdint.h>

#define PS_PAGE_SIZE     4096
/* Suffix of the file that stores the lowest version that each page may have, to detect lost
 * writes. */
#define PS_PAGE_VERSIONS "-versions"

/* Registers the VFS once, and returns its name. The other functions need a connection that uses
 * it. */
const char *ps_pages_vfs(void);
/* Enables checksums for a new, empty database. Returns an SQLite result code. */
int ps_pages_reserve(sqlite3 *db);
/* Returns true if the file's checksums are verified. The connection must have read the database. */
bool ps_pages_are_checked(sqlite3 *db);
/* Returns the result code of the last read that failed since the last call, or SQLITE_OK. */
int ps_pages_take_failure(sqlite3 *db);
/* Sets whether a page of zeros counts as damage; in the older format of SQLite's checksum shim such
 * a page has a valid checksum. Only a free page or the end of a long BLOB can be all zeros, so
 * enable this only if neither is read. */
void ps_pages_reject_zeros(sqlite3 *db, bool rejects);
/* Verifies the next `count` pages of the database file, bypassing the WAL and SQLite's cache, and
 * wraps around at the end. Returns false if a checksum failed, perhaps in an unused page. */
bool ps_pages_scrub(sqlite3 *db, uint32_t count);

#endif

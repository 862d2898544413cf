/*
 * page_checksums.h - an SQLite VFS that writes a checksum into each page, and verifies it at each
 * read. Private to this directory.
 *
 * The last 8 bytes of a page are its version, which rises with each write, and a checksum of the
 * content, the version and the page's number. Pages in the WAL have them too, so any program may
 * checkpoint.
 *
 * A file beside the database has a *floor* for each page: its version in the snapshot that the last
 * checkpoint began to copy. An older page is damage. That reveals a lost write, and also the loss of
 * frames that the database file depends on. If no page is below its floor, a WAL that was cut short
 * still yields one committed snapshot. Floors that are missing or too low only weaken the check.
 *
 * Files of the first format keep it until they are rebuilt. It is that of SQLite's checksum VFS shim
 * (sqlite.org/cksumvfs.html), and covers only the content.
 *
 * A program without this VFS leaves stale checksums in the pages that it writes, which must not be
 * taken for damage. SQLite puts its version number into the header whenever it writes the first
 * page, and this VFS replaces that number by a marker. A file is *checked* while it has the marker.
 * Once another program has written the first page, the file is read without checks for good.
 *
 * Threads: as the connection.
 * Failure: a read of a damaged page or of a bad sector returns SQLITE_IOERR_DATA.
 */
#ifndef PERSISTENCE_VIEW_PAGE_CHECKSUMS_H
#define PERSISTENCE_VIEW_PAGE_CHECKSUMS_H

#include <sqlite3.h>
#include <stdbool.h>
#include <stdint.h>

#define PS_PAGE_SIZE     4096
#define PS_PAGE_VERSIONS "-versions" /* ends the name of the file with the floors */

/* Registers the VFS once, and returns its name. The other functions need a connection with it. */
const char *ps_pages_vfs(void);
/* Makes a new, empty database a checked one. Returns an SQLite result code. */
int ps_pages_reserve(sqlite3 *db);
/* The connection must have read the database. */
bool ps_pages_are_checked(sqlite3 *db);
/* Returns the result code of the last read that failed since the last call, or SQLITE_OK. */
int ps_pages_take_failure(sqlite3 *db);
/* In the shim's format, a page of zeros has a valid checksum. Only a free page or the end of a long
 * BLOB can be one, so a caller that reads neither can have such pages rejected. */
void ps_pages_reject_zeros(sqlite3 *db, bool rejects);
/* Reads up to `count` pages of the database file, past the WAL and SQLite's cache, and starts over
 * after the last one. Returns false if a checksum failed, perhaps in a page that is not in use. */
bool ps_pages_scrub(sqlite3 *db, uint32_t count);

#endif

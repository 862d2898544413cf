/*
 * assert_handler.h - handles a failed assert() in any library that is linked into trouped.
 *
 * Debian builds RocksDB with assertions on. One assertion fails when a thread uses a file on which
 * another thread has just seen a write or sync fail, which can happen a moment before the daemon
 * learns of that failure. The handler then exits as for any storage failure. Another assertion
 * fails when RocksDB reads ahead in a truncated file. The handler then restarts the program, which
 * finds and repairs that file. Every other assertion aborts the process.
 *
 * Threads:  any.
 */
#ifndef CMD_TROUPED_ASSERT_HANDLER_H
#define CMD_TROUPED_ASSERT_HANDLER_H

/* The exit code of the process after a storage failure. */
#define TD_EXIT_STORAGE 70

/* Replaces the C library's __assert_fail, which a failed assert() calls. */
[[noreturn]] void td_assertion_failed(const char *what, const char *file, unsigned line,
	const char *function) __asm__("__assert_fail");

#endif

/*
 * assert_handler.h - a failed assertion of a library, of which some only mean that the storage failed.
 *
 * Debian's RocksDB is built with its assertions on. One of them is met when a thread comes to a
 * file of which another has just seen a write or sync fail: a moment before the failure is known
 * here, if that thread is quicker. The process then ends as it does on any failed storage; on all
 * other assertions it aborts.
 *
 * Threads: any. It is the program's answer to assert() for every library that is linked to it.
 */
#ifndef CMD_TROUPED_ASSERT_HANDLER_H
#define CMD_TROUPED_ASSERT_HANDLER_H

#define TD_EXIT_STORAGE 70

/* As the C library calls it. */
_Noreturn void td_assertion_failed(const char *what, const char *file, unsigned line,
	const char *function) __asm__("__assert_fail");

#endif

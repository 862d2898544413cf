/*
 * shutdown.h - what ends the process: a signal, storage that fails, a cluster that refuses the node
 * or has let it go. And with which exit code.
 *
 * Threads: those that take `arg`, which they do not look at, from any; the rest from the main one.
 */
#ifndef CMD_TROUPED_SHUTDOWN_H
#define CMD_TROUPED_SHUTDOWN_H

#include <stdbool.h>
#include <stdint.h>

/* Catches the signals. Until `started` one of them ends the process after 4 s at the latest. */
void td_shutdown_catch_signals(void);
void td_shutdown_end_startup(void);

void td_shutdown_on_storage_failure(void *arg, const char *why);
void td_shutdown_on_refused(void *arg, const char *why);
void td_shutdown_on_left(void *arg);
bool td_shutdown_requested(void *arg);
bool td_shutdown_has_left(void);

/* False: the end came first. */
bool td_shutdown_sleep(uint32_t ms);
/* Waits for it, and logs why it came. Returns the exit code. */
int td_shutdown_await(void);
/* The node stops now. If that takes too long, the process ends with this code all the same. */
void td_shutdown_begin(int code);
/* After it has stopped: the code, or that of a failure meanwhile. */
int td_shutdown_exit_code(int code);

#endif

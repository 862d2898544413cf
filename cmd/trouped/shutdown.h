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
void td_ending_watch(void);
void td_ending_started(void);

void td_ending_failed(void *arg, const char *why);
void td_ending_refused(void *arg, const char *why);
void td_ending_left(void *arg);
bool td_ending_has_come(void *arg);
bool td_ending_has_left(void);

/* False: the end came first. */
bool td_ending_wait(uint32_t ms);
/* Waits for it, and logs why it came. Returns the exit code. */
int td_ending_await(void);
/* The node stops now. If that takes too long, the process ends with this code all the same. */
void td_ending_begin(int code);
/* After it has stopped: the code, or that of a failure meanwhile. */
int td_ending_code(int code);

#endif

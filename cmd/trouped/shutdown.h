/*
 * shutdown.h - decides when the process exits, and with which exit code.
 *
 * A shutdown is caused by a signal, by a storage failure, by the cluster refusing this node, by the
 * node having left its cluster, or by a repair that needs a restart.
 *
 * Threads:  the functions that take `arg`, which they ignore, may be called from any thread. Call
 *           the others from the main thread.
 */
#ifndef CMD_TROUPED_SHUTDOWN_H
#define CMD_TROUPED_SHUTDOWN_H

#include <stdint.h>

/* Installs the handlers for SIGTERM and SIGINT. Until td_shutdown_end_startup is called, such a
 * signal ends the process within 4 s even if startup is still running. */
void td_shutdown_catch_signals(void);
void td_shutdown_end_startup(void);

/* These callbacks for the node each request a shutdown, and record its cause. */
void td_shutdown_on_storage_failure(void *arg, const char *why);
void td_shutdown_on_refused(void *arg, const char *why);
void td_shutdown_on_restart(void *arg, const char *why);
void td_shutdown_on_left(void *arg);
bool td_shutdown_requested(void *arg);
bool td_shutdown_has_left(void);

/* Sleeps for up to `ms` milliseconds. Returns false, early, if a shutdown has been requested. */
bool td_shutdown_sleep(uint32_t ms);
/* Blocks until a shutdown is requested, logs the cause, and returns the exit code. */
int td_shutdown_await(void);
/* Starts the shutdown deadline: if stopping the node takes longer than 4.7 s, the process exits
 * with `code` anyway. */
void td_shutdown_begin(int code);
/* Copies the arguments and the environment for a restart, before secrets are removed from them.
 * Call it before there are threads. */
void td_shutdown_remember_start(char *const *argv);
/* Executes the program again in the same process, so that a repair needs no supervisor, if the node
 * has requested a restart and no stop signal has arrived. This also happens when the shutdown
 * deadline expires, so the function is async-signal-safe. */
void td_shutdown_restart_if_asked(void);
/* Returns the final exit code after the node has stopped: `code`, or TD_EXIT_STORAGE if storage
 * failed during an otherwise clean shutdown. */
int td_shutdown_exit_code(int code);

#endif

/*
 * restart.h - executes the program again in the same process, so that a repair needs no supervisor.
 *
 * Threads: td_restart_remember runs before there are threads. td_restart_now is async-signal-safe.
 */
#ifndef CMD_TROUPED_RESTART_H
#define CMD_TROUPED_RESTART_H

#include <signal.h>

/* Copies the arguments and the environment, before secrets are removed from them. */
void td_restart_remember(char *const *argv);
/* Executes the program again. Returns only if that fails, or a handler has set *stop_signal. */
void td_restart_now(const volatile sig_atomic_t *stop_signal);

#endif

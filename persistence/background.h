/*
 * background.h - the priority of the store's threads that commands do not wait for at once. Private
 * to this module.
 *
 * Commands go first, but on busy cores each of these threads keeps a quarter of one. With less the
 * journal would fill, or RocksDB would take no more files, and the writer would stand still for as
 * long as other processes keep the cores busy.
 *
 * Threads: any.
 */
#ifndef PERSISTENCE_BACKGROUND_H
#define PERSISTENCE_BACKGROUND_H

#define PS_BACKGROUND_NICENESS 5

/* Lowers the priority of the calling thread, for good. */
void ps_background_enter(void);
/* Starts the thread that runs the compactions of all stores of the process, unless it runs. */
void ps_background_compactions(void);

#endif

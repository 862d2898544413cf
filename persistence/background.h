/*
 * background.h - lowers the priority of the store's background threads, which commands do not
 * directly wait for. Private to this module.
 *
 * Commands go first, but on busy cores each background thread still gets a quarter of a core. With
 * less, the journal would fill up or RocksDB would stop accepting files, and the writer would stall
 * for as long as other processes keep the cores busy.
 *
 * Threads: any thread may call these functions.
 */
#ifndef PERSISTENCE_BACKGROUND_H
#define PERSISTENCE_BACKGROUND_H

#define PS_BACKGROUND_NICENESS 5
/* A merge of all command ids can take minutes. RocksDB uses the second thread when new files pile up
 * meanwhile, and would stop all writes without it. */
#define PS_COMPACTIONS         2
#define PS_COMPACTIONS_TEXT    "2"

/* Lowers the priority of the calling thread, for good. */
void ps_background_enter(void);
/* Starts the threads that run the compactions of all stores of the process, unless they run. */
void ps_background_compactions(void);

#endif

/*
 * background.h - lowers the priority of the store's background threads, which commands do not
 * directly wait for. Private to this module.
 *
 * Commands go first, but on busy cores each background thread still gets a quarter of a core. With
 * less, the journal would fill up or RocksDB would stop accepting files, and the writer would stall
 * for as long as other processes keep the cores busy.
 *
 * A compaction of command ids also rests four fifths of the time, and less when files pile up. With
 * a low priority alone it costs a third of the rate of commands, and a setting of RocksDB's rate
 * limiter suits only one machine and load.
 *
 * Threads: any thread may call these functions.
 */
#ifndef PERSISTENCE_BACKGROUND_H
#define PERSISTENCE_BACKGROUND_H

#include <stdint.h>

#define PS_BACKGROUND_NICENESS 5
/* The number of compaction threads. Compacting all command ids can take minutes, and so can the
 * index. RocksDB uses more than one thread only when new files pile up meanwhile, and would stall
 * all writes if none were free. */
#define PS_COMPACTIONS         3
#define PS_COMPACTIONS_TEXT    "3"

/* Permanently lowers the priority of the calling thread. */
void ps_background_enter(void);
/* Starts the compaction threads that all stores of the process share, unless they are running. */
void ps_background_compactions(void);
/* Returns how long a compaction should sleep, in percent of the time that it works, while its
 * column family has this many files in level 0. The result falls to 0 as files pile up. */
uint32_t ps_background_rest_percent(uint64_t files);
/* Called by a compaction for each row. Sleeps now and then, for at most a few milliseconds. */
void ps_background_pace(uint32_t rest_percent);

#endif

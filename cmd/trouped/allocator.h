/*
 * allocator.h - makes glibc's malloc return free memory to the system.
 *
 * Each of malloc's arenas otherwise stays as large as it has ever been, because a few live blocks
 * pin its end. The resident size then creeps up to the sum of all arenas' peaks, and does not fall
 * when entities are passivated.
 *
 * With this, the node needs neither jemalloc nor tcmalloc.
 *
 * Threads: the main thread.
 */
#ifndef CMD_TROUPED_ALLOCATOR_H
#define CMD_TROUPED_ALLOCATOR_H

/* Sets malloc's thresholds. Call it before any other thread starts. */
void td_allocator_configure(void);
/* Releases the free pages inside the arenas periodically. Returns when a shutdown is requested. */
void td_allocator_trim_until_shutdown(void);

#endif

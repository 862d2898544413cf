/*
 * descriptors.h - reserves file descriptors for the store.
 *
 * The kernel hands out the lowest free descriptor. The highest descriptors therefore stay free for
 * the store, as long as all other code closes any socket whose number is at or above the ceiling.
 *
 * Threads: any.
 */
#ifndef RUNTIME_BASE_DESCRIPTORS_H
#define RUNTIME_BASE_DESCRIPTORS_H

/* Returns how many descriptors the process may have (ulimit -n). */
int rt_descriptors_limit(void);
/* Returns the first descriptor number that is reserved for the store. The reserve is an eighth of
 * the limit, between 128 and 4,096, but never more than half of the limit. */
int rt_descriptors_ceiling(void);
/* Returns true if the lowest free descriptor is at least `count` below the ceiling. */
bool rt_descriptors_available(int count);
/* Creates a socket like socket(2), with close-on-exec. Fails with EMFILE instead of using a
 * descriptor that is reserved for the store. */
int rt_descriptors_socket(int family, int type, int protocol);

#endif

/*
 * descriptors.h - the file descriptors that are reserved for the store.
 *
 * The kernel hands out the lowest free descriptor. So the highest ones stay free for the store as
 * long as every other part closes a socket whose number is at or above the ceiling.
 *
 * Threads: any.
 */
#ifndef RUNTIME_BASE_DESCRIPTORS_H
#define RUNTIME_BASE_DESCRIPTORS_H

#include <stdbool.h>

/* Returns how many descriptors the process may have (ulimit -n). */
int rt_descriptors_limit(void);
/* Returns the limit less the reserve: an eighth, from 128 to 4,096, but at most half. */
int rt_descriptors_ceiling(void);
/* Returns true if the lowest free descriptor is at least `count` below the ceiling. */
bool rt_descriptors_available(int count);
/* Like socket(2), with close-on-exec, but fails with EMFILE rather than use the reserve. */
int rt_descriptors_socket(int family, int type, int protocol);

#endif

/*
 * throttle.h - decides how long a backup pauses between pages, from the node's CPU use.
 *
 * A low priority in the node would be no substitute, because a starved thread may hold a lock that
 * commands need.
 */
#ifndef CMD_TROUPE_BACKUP_THROTTLE_H
#define CMD_TROUPE_BACKUP_THROTTLE_H

#include <stdint.h>

/* The node's CPU time so far, divided by its number of cores: in total (busy_us), and for reading
 * pages of records (pages_us). The node sends both with each page. */
struct tr_load_sample {
	uint64_t node, busy_us, pages_us, at_ns;
};

struct tr_throttle {
	struct tr_load_sample last;
	double rest; /* seconds of pause for each second of work */
	double owed_ms;
};

/* Returns a new throttle, which treats the node as busy until its load has been measured. */
struct tr_throttle tr_throttle_begin(void);
void tr_throttle_look(struct tr_throttle *throttle, const struct tr_load_sample *now);
/* Returns how long a backup pauses after a page of records that took took_ns: at most a second. */
unsigned tr_throttle_pause_ms(struct tr_throttle *throttle, uint64_t took_ns);

#endif

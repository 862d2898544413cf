/* throttle.h - decides how long a backup pauses between pages, from the CPU use that the node reports. */
#ifndef CMD_TROUPE_BACKUP_THROTTLE_H
#define CMD_TROUPE_BACKUP_THROTTLE_H

#include <stdint.h>

/* What a page says of its node: the CPU time for each core so far, in all and for reading pages. */
struct tr_load_sample {
	uint64_t node, busy_us, pages_us, at_ns;
};

struct tr_throttle {
	struct tr_load_sample last;
	double rest; /* for each second of work */
	double owed_ms;
};

/* The node counts as busy until its load has been measured. */
struct tr_throttle tr_throttle_begin(void);
void tr_throttle_look(struct tr_throttle *throttle, const struct tr_load_sample *now);
/* Returns the pause after a page that took took_ns, which is at most a second. */
unsigned tr_throttle_pause_ms(struct tr_throttle *throttle, uint64_t took_ns);

#endif

/* stored_kinds.h - troupe verify --kinds: counts a stopped node's data by the rows of the table of stored
 * state (actors/system/stored_state.h). */
#ifndef CMD_TROUPE_STORED_KINDS_H
#define CMD_TROUPE_STORED_KINDS_H

#include "cmd/troupe/options.h"

/* Prints a line of JSON for each row. Returns TR_REFUSED, and names it, if some data has no row. */
enum tr_exit tr_stored_kinds_count(const char *dir);

#endif

/* stored_kinds.h - troupe verify --kinds: counts a stopped node's data for each kind of stored
 * state that actors/system/stored_state.h lists. */
#ifndef CMD_TROUPE_STORED_KINDS_H
#define CMD_TROUPE_STORED_KINDS_H

#include "cmd/troupe/options.h"

/* Prints a line of JSON for each kind. Reports data of an unlisted kind, and returns TR_REFUSED. */
enum tr_exit tr_stored_kinds_count(const char *dir);

#endif

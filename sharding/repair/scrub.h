/*
 * scrub.h - finds damaged data before a call needs it. A pass verifies the checksums of the journal
 * and of all table files, compares each committed log with its other replicas, and reads the views.
 * Between passes, the thread looks for missing files, and hashes ranges for the passes of other
 * nodes.
 *
 * The file "scrub" stores the progress, so that a pass continues after a restart.
 *
 * Threads: the scrub has a dedicated thread. The thread that starts the node calls the life-cycle
 *          functions, and any thread may call the others.
 */
#ifndef SHARDING_REPAIR_SCRUB_H
#define SHARDING_REPAIR_SCRUB_H

#include "actors/call/call.h"
#include "proto/json.h"
#include "runtime/base/err.h"

struct sh_node;

/* ---- the life cycle, in this order ---- */
struct sh_scrub *sh_scrub_new(struct sh_node *node);
/* Call it once the store and the transport are open. */
rt_err sh_scrub_start(struct sh_scrub *scrub, struct rt_errinfo *info);
void sh_scrub_stop(struct sh_scrub *scrub);
void sh_scrub_free(struct sh_scrub *scrub);

/* Handles a received SH_FRAME_SCRUB. */
void sh_scrub_take_frame(struct sh_scrub *scrub, uint64_t from, struct rt_bytes frame);
void sh_scrub_add_status(struct sh_scrub *scrub, struct pr_buffer *text);
/* Serves the admitted CLUSTER call "scrub": begins a new pass, and responds with the status. */
void sh_scrub_answer(struct sh_scrub *scrub, struct ac_call *call);

#endif

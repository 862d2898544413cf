/*
 * scrub.h - finds damage before a call meets it. A pass verifies the checksums of the journal and of
 * all table files, compares each committed log with its other replicas, and reads the views. Between
 * passes, the thread looks for missing files, and hashes ranges for the passes of other nodes.
 *
 * The file "scrub" has the progress, so that a pass goes on after a restart.
 *
 * Threads: the scrub has a thread of its own. The thread that starts the node calls the functions of
 *          the life cycle, and any thread the others.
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
RT_NODISCARD rt_err sh_scrub_start(struct sh_scrub *scrub, struct rt_errinfo *info);
void sh_scrub_stop(struct sh_scrub *scrub);
void sh_scrub_free(struct sh_scrub *scrub);

/* Takes an SH_FRAME_SCRUB; implements `scrub` of struct sh_peers_options. */
void sh_scrub_take_frame(void *node, uint64_t from, struct rt_bytes frame);
void sh_scrub_add_status(struct sh_scrub *scrub, struct pr_buffer *text);
/* Responds to an admitted CLUSTER "scrub": begins a new pass, and returns the scrub's status. */
void sh_scrub_answer(struct sh_scrub *scrub, struct ac_call *call);

#endif

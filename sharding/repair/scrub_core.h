/* scrub_core.h - private declarations that scrub.c and scrub_compare.c share. */
#ifndef SHARDING_REPAIR_SCRUB_CORE_H
#define SHARDING_REPAIR_SCRUB_CORE_H

#include "persistence/repair/scrub.h"
#include "sharding/node/node_core.h"
#include "sharding/repair/scrub.h"

/* The numbers of the file "scrub", in its order. */
enum sh_scrub_number {
	SH_SCRUB_PASSES,   /* that are complete */
	SH_SCRUB_ENDED_MS, /* of the last complete pass */
	/* The others describe the pass that is running, or else the last. */
	SH_SCRUB_BEGAN_MS,
	SH_SCRUB_IS_RUNNING,
	SH_SCRUB_FINDINGS,
	SH_SCRUB_SKIPPED,
	SH_SCRUB_HAS_DIFFERED,
	SH_SCRUB_TABLE,      /* the number of the last table that was read */
	SH_SCRUB_LAST_TABLE, /* later ones were written during the pass */
	SH_SCRUB_SHARD,
	SH_SCRUB_OFFSET, /* up to which that shard has been compared */
	SH_SCRUB_PERCENT,
	SH_SCRUB_NUMBERS
};

struct sh_scrub_progress {
	uint64_t of[SH_SCRUB_NUMBERS];
	char finding[RT_ERRINFO_TEXT]; /* the last */
	/* Where replicas differ and none can be blamed. It stays until a pass finds no such place. */
	char differs[RT_ERRINFO_TEXT];
};

enum sh_scrub_message_kind {
	SH_SCRUB_REQUEST = 1,
	SH_SCRUB_HASHED,
	SH_SCRUB_NOT_STORED,
	SH_SCRUB_NOT_NOW /* the replica is being swept, or is damaged */
};

/* A request for the hash of the records from..last, or the response, whose `last` may be lower. */
struct sh_scrub_message {
	uint64_t node; /* the peer; it is not sent */
	uint64_t kind, id, shard, from, last, sweep, hash;
};

struct sh_scrub_peers {
	uint64_t nodes[SH_CLUSTER_NODES_MAX];
	uint32_t count;
};

struct sh_scrub {
	struct sh_node *node;
	uv_thread_t thread;
	bool has_thread;

	/* The scrub's thread; times are monotonic. */
	struct sh_scrub_progress progress;
	struct sh_scrub_peers silent; /* are not asked again in this pass */
	uint64_t resumed_ns, resumed_cpu_ns, saved_ms;
	uint64_t records, busy_ns; /* the sum of all offsets, and until when its last rise counts */
	uint64_t sized_ns, sizing_ns; /* when the sizes were last checked, and how long that took */
	bool is_whole;                /* by that check */

	uv_mutex_t lock; /* guards the rest */
	uv_cond_t wake;
	bool is_stopping, is_asked, has_news;
	struct sh_scrub_progress shown;
	uint64_t id; /* of this node's current request */
	/* At most one of each kind for each peer. */
	struct sh_scrub_message requests[SH_CLUSTER_NODES_MAX], responses[SH_CLUSTER_NODES_MAX];
	uint32_t request_count, response_count;
};

/* ---- scrub.c ---- */
/* Rests in proportion to the work since the last rest. Returns false if the scrub is stopping. */
bool sh_scrub_pace(struct sh_scrub *scrub);
/* Waits up to wait_ms for a message, and does what cannot wait for the end of a pass. Returns false
 * if the pass is to be given up. */
bool sh_scrub_yield(struct sh_scrub *scrub, uint32_t wait_ms);
/* Returns false if a file is missing or cut. Checks that anew, unless that takes too much time. */
bool sh_scrub_is_whole(struct sh_scrub *scrub);
void sh_scrub_note_finding(struct sh_scrub *scrub, const char *text);

/* ---- scrub_compare.c ---- */
/* Responds to the requests that are waiting. */
void sh_scrub_serve(struct sh_scrub *scrub);
/* Compares the log at which the progress stands. Returns false like sh_scrub_yield. */
bool sh_scrub_compare(struct sh_scrub *scrub);

#endif

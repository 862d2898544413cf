/* scrub_core.h - private declarations that scrub.c and scrub_compare.c share. */
#ifndef SHARDING_REPAIR_SCRUB_CORE_H
#define SHARDING_REPAIR_SCRUB_CORE_H

#include "persistence/repair/scrub.h"
#include "runtime/base/background.h"
#include "sharding/node/node_core.h"
#include "sharding/repair/scrub.h"

/* The numbers in the progress file "scrub", in the order in which they are stored. */
enum sh_scrub_number {
	SH_SCRUB_PASSES,   /* number of completed passes */
	SH_SCRUB_ENDED_MS, /* when the last completed pass ended */
	/* The remaining numbers describe the running pass, or else the last pass. */
	SH_SCRUB_BEGAN_MS,
	SH_SCRUB_IS_RUNNING,
	SH_SCRUB_FINDINGS,
	SH_SCRUB_SKIPPED,
	SH_SCRUB_HAS_DIFFERED,
	SH_SCRUB_TABLE, /* number of the last table file that was read */
	/* The highest table file number when the pass began. Files with higher numbers are
	 * skipped. */
	SH_SCRUB_LAST_TABLE,
	SH_SCRUB_SHARD,
	/* the current shard (SH_SCRUB_SHARD) has been compared with its other replicas up to this
	 * offset */
	SH_SCRUB_OFFSET,
	SH_SCRUB_PERCENT,
	SH_SCRUB_NUMBERS
};

struct sh_scrub_progress {
	uint64_t of[SH_SCRUB_NUMBERS];
	char finding[RT_ERRINFO_TEXT]; /* text of the last finding */
	/* A message that says where the replicas' logs differ, if it is unknown which replica is
	 * damaged. The text stays until a scrub pass finds no such difference. */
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
	uint64_t node; /* the peer's id; not part of the frame */
	uint64_t kind, id, shard, from, last, sweep, hash;
};

struct sh_scrub_peers {
	uint64_t nodes[SH_CLUSTER_NODES_MAX];
	uint32_t count;
};

struct sh_scrub {
	struct sh_node *node;

	/* Only the scrub's thread uses these fields; times are monotonic. */
	struct sh_scrub_progress progress;
	/* peers that did not respond, and are not asked again in this pass of the scrub */
	struct sh_scrub_peers silent;
	uint64_t resumed_ns, resumed_cpu_ns, saved_ms;
	/* The sum of all shards' last offsets, and the time until which the node counts as busy
	 * because that sum rose. */
	uint64_t records, busy_ns;
	uint64_t sized_ns, sizing_ns; /* when file sizes were last checked, and how long it took */
	/* the last check of file sizes found no missing or truncated file */
	bool is_whole;

	struct rt_background thread; /* its lock guards the fields below */
	bool is_asked, has_news;
	struct sh_scrub_progress shown;
	uint64_t id; /* id of this node's current request */
	/* Received messages: at most one request and one response per peer. */
	struct sh_scrub_message requests[SH_CLUSTER_NODES_MAX], responses[SH_CLUSTER_NODES_MAX];
	uint32_t request_count, response_count;
};

/* ---- scrub.c ---- */
/* Sleeps in proportion to the work since the last pause. Returns false if the scrub is stopping. */
bool sh_scrub_pace(struct sh_scrub *scrub);
/* Waits up to wait_ms for a message. Also saves the progress, checks file sizes and serves peers,
 * which cannot wait for the end of a pass. Returns false if the pass is to be abandoned. */
bool sh_scrub_yield(struct sh_scrub *scrub, uint32_t wait_ms);
/* Returns false if a file of the store is missing or truncated. Reuses the last result if checking
 * again would take too large a share of the time. */
bool sh_scrub_is_whole(struct sh_scrub *scrub);
void sh_scrub_note_finding(struct sh_scrub *scrub, const char *text);

/* ---- scrub_compare.c ---- */
/* Responds to the peers' waiting requests for hashes. */
void sh_scrub_serve(struct sh_scrub *scrub);
/* Compares the log of the shard that the scrub has reached, progress.of[SH_SCRUB_SHARD], with its
 * other replicas. Returns false if the scrub's pass is to be abandoned. */
bool sh_scrub_compare(struct sh_scrub *scrub);

#endif

/*
 * find_core.h - private declarations shared by the files of the entity search (find.h).
 *
 *   find.c       parses the call and its scopes, and runs the reader job
 *   find_ids.c   lists entities by id
 *   find_text.c  searches the text of events
 */
#ifndef SHARDING_FIND_FIND_CORE_H
#define SHARDING_FIND_FIND_CORE_H

#include "actors/access/permissions.h"
#include "sharding/find/find.h"

/* One scope of a search, narrowed to the requested id prefix. */
struct sh_find_scope {
	struct ac_pattern type, id;
};

struct sh_find_job {
	struct ps_job job; /* first */
	struct ac_host *host;
	struct ac_call *call;
	void (*done)(struct ac_host *host, struct ac_call *call);
	const struct ac_registry *registry;
	uint32_t shard;
	uint64_t committed;
	Troupe__Find__Search *search;
	struct sh_find_scope *scopes;
	size_t scope_count;

	/* The reader thread's. Each hit is one allocation. */
	Troupe__Find__Found found;
	Troupe__Find__Hit *hits[SH_FIND_LIST_HITS + 1];
	rt_err err;
	struct rt_errinfo info;
};

bool sh_find_covers(const struct sh_find_job *finding, struct rt_bytes type, struct rt_bytes id);
/* texts: type, id, event, excerpt; copied. */
Troupe__Find__Hit *sh_find_hit_new(const struct rt_bytes texts[4]);

RT_NODISCARD rt_err sh_find_ids(struct sh_find_job *finding, struct ps_store *store);
RT_NODISCARD rt_err sh_find_text(struct sh_find_job *finding, struct ps_store *store);

#endif

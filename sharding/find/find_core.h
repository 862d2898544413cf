/*
 * find_core.h - private declarations shared by the files of the entity search (find.h).
 *
 *   find.c          parses the call and its scopes, and runs the reader job
 *   find_ids.c      lists entities by id
 *   find_text.c     searches the text of events
 *   find_deleted.c  recognizes deleted entities
 */
#ifndef SHARDING_FIND_FIND_CORE_H
#define SHARDING_FIND_FIND_CORE_H

#include "actors/access/permissions.h"
#include "persistence/index/ids.h"
#include "persistence/pid_table.h"
#include "sharding/find/find.h"

/* A pair of patterns for the types and ids to search, narrowed to the requested id prefix. */
struct sh_find_scope {
	struct ac_pattern type, id;
};

struct sh_find_job {
	struct ps_job job; /* must be the first member */
	struct ac_host *host;
	struct ac_call *call;
	void (*done)(struct ac_host *host, struct ac_call *call);
	const struct ac_registry *registry;
	uint32_t shard;
	uint64_t committed;
	Troupe__Find__Search *search;
	struct sh_find_scope *scopes;
	size_t scope_count;

	/* The reader thread writes these fields. Each hit is one allocation. */
	Troupe__Find__Found found;
	Troupe__Find__Hit *hits[SH_FIND_LIST_HITS + 1];
	rt_err err;
	struct rt_errinfo info;
};

bool sh_find_covers(const struct sh_find_job *finding, struct rt_bytes type, struct rt_bytes id);
/* Allocates a hit with copies of `texts`, which are the type, id, event name and excerpt. */
Troupe__Find__Hit *sh_find_hit_new(const struct rt_bytes texts[4]);

struct sh_find_deleted {
	struct sh_find_job *finding;
	struct ps_store *store;
	struct ps_pid_table read; /* the entities whose tombstones have been read */
	/* for lookups in the entity index; NULL if the index has no tombstone, so none are
	 * needed */
	struct ps_ids *ids;
	rt_err err;
};
/* Call sh_find_deleted_close even if the open fails. It returns `err` if that is an error, or else
 * the first error of the lookups or of closing. */
rt_err sh_find_deleted_open(
	struct sh_find_deleted *deleted, struct sh_find_job *finding, struct ps_store *store);
bool sh_find_is_deleted(struct sh_find_deleted *deleted, struct rt_bytes pid);
rt_err sh_find_deleted_close(struct sh_find_deleted *deleted, rt_err err);

rt_err sh_find_ids(struct sh_find_job *finding, struct ps_store *store);
rt_err sh_find_text(struct sh_find_job *finding, struct ps_store *store);

#endif

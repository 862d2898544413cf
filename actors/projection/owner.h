/*
 * owner.h - which cluster a generation of a view belongs to.
 *
 * A cluster id alone cannot tell: a copy of a data directory has the id of its original. So the owner
 * of a generation is a cluster id and the end of that cluster's feed, with the marks of its terms
 * (proto/position.h). The feed of every other history refuses that position. Each start of a cluster
 * begins new terms, so an owner whose marks are those of this feed's end is this running cluster.
 *
 * Threads:  any.
 * Blocking: the functions with a source ask the feed.
 */
#ifndef ACTORS_PROJECTION_OWNER_H
#define ACTORS_PROJECTION_OWNER_H

#include "actors/projection/feed_source.h"
#include "persistence/view/view.h"

struct ac_projection_owner {
	char cluster[AC_PROJECTION_ID_MAX]; /* "": not known */
	uint64_t home; /* of the node that stored it: host and data directory */
	uint32_t shard_count;
	uint64_t *offsets; /* the feed's end */
	uint32_t *marks;
};

void ac_projection_owner_init(struct ac_projection_owner *owner, uint32_t shard_count);
void ac_projection_owner_done(struct ac_projection_owner *owner); /* fine when all is zero */
/* Sets offsets and marks to the feed's end. timeout_ms 0: the usual. */
RT_NODISCARD rt_err ac_projection_owner_fetch(struct ac_projection_owner *owner,
	struct ac_projection_source *source, uint32_t timeout_ms, struct rt_errinfo *info);
/* "CLUSTER HOME POSITION", malloc'd. */
char *ac_projection_owner_print(const struct ac_projection_owner *owner);
/* False: the text is empty or malformed, or its position has another number of shards. The cluster
 * and the home are set as far as they can be read. */
bool ac_projection_owner_parse(struct ac_projection_owner *owner, const char *text);
/* Is every shard of these marks in the term that it has at the owner? */
bool ac_projection_owner_has_terms(const struct ac_projection_owner *owner, const uint32_t *marks);

/* *out: the position is in the feed's history. RT_E_UNAVAILABLE: the feed cannot tell now. */
RT_NODISCARD rt_err ac_projection_feed_has(struct ac_projection_source *source,
	const struct ac_projection_feed_request *position, bool *out, struct rt_errinfo *info);

/* What a slot is to this node. */
enum ac_projection_verdict {
	AC_SLOT_EMPTY,
	AC_SLOT_OURS,
	/* It would be ours or abandoned, but has a writer that has not shown to be of this cluster. */
	AC_SLOT_UNPROVEN,
	/* Of another history, and left behind: this node's store has replaced the one that filled it. */
	AC_SLOT_ABANDONED,
	AC_SLOT_FOREIGN
};

struct ac_projection_slot_check {
	enum ac_projection_verdict verdict;
	bool proven;       /* this running cluster has claimed it or writes it */
	bool claimed;      /* it has an owner; releases before owners stored none */
	bool rows_foreign; /* its offsets are not in this history */
	uint64_t recency;  /* the sum of the owner's offsets, which grows from claim to claim */
	char cluster[AC_PROJECTION_ID_MAX]; /* of its owner; "": not known */
};

/* self has the feed's end of a moment ago. is_private: the view lies in the node's data directory. */
RT_NODISCARD rt_err ac_projection_owner_check_slot(const struct ac_projection_owner *self,
	bool is_private, struct ac_projection_source *source, const struct ps_view_probe *probe,
	struct ac_projection_slot_check *out, struct rt_errinfo *info);

#endif

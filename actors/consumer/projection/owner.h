/*
 * owner.h - decides which cluster a generation of a view belongs to.
 *
 * A generation is one build of a view's tables, and a slot is one of the places for a view in its
 * database (runner_slot.c). The cluster id alone cannot identify the owner, because a copy of a
 * data directory has the id of its original. So the owner is a cluster id together with the end of
 * that cluster's feed, including the marks of its Raft terms (proto/position.h). The feed of any
 * other history rejects that position. Each start of a cluster begins new terms, so an owner with
 * the same marks as this feed's end is this running cluster.
 *
 * Threads:  any.
 * Blocking: the functions that take a source read the feed.
 */
#ifndef ACTORS_CONSUMER_PROJECTION_OWNER_H
#define ACTORS_CONSUMER_PROJECTION_OWNER_H

#include "actors/consumer/projection/feed_source.h"
#include "persistence/view/view.h"

struct ac_projection_owner {
	char cluster[AC_PROJECTION_ID_MAX]; /* The cluster id; "" if not known. */
	/* A hash of the host name and data directory of the node that recorded this cluster as the
	 * view's owner. */
	uint64_t home;
	uint32_t shard_count;
	/* The position of the feed's end, one offset for each shard. */
	uint64_t *offsets;
	uint32_t *marks;
};

void ac_projection_owner_init(struct ac_projection_owner *owner, uint32_t shard_count);
/* Frees the owner's arrays. A zeroed struct is allowed. */
void ac_projection_owner_done(struct ac_projection_owner *owner);
/* Sets owner->offsets and owner->marks to the position of the feed's current end. A timeout_ms of 0
 * selects the default timeout of `source`. */
rt_err ac_projection_owner_fetch(struct ac_projection_owner *owner,
	struct ac_projection_source *source, uint32_t timeout_ms, struct rt_errinfo *info);
/* Returns the owner as the malloc'd text that the view stores: "CLUSTER HOME POSITION", where HOME
 * is the hash of the node's host name and data directory. */
char *ac_projection_owner_print(const struct ac_projection_owner *owner);
/* Parses the text "CLUSTER HOME POSITION" from ac_projection_owner_print. Returns false if it is
 * empty or malformed, or if POSITION has another number of shards than `owner`. The fields
 * `cluster` and `home` are still set as far as they could be read. */
bool ac_projection_owner_parse(struct ac_projection_owner *owner, const char *text);
/* Returns true if `marks` equal the owner's marks, which means that every shard is in the same Raft
 * term. */
bool ac_projection_owner_has_terms(const struct ac_projection_owner *owner, const uint32_t *marks);

/* Says who owns the view in a slot of the database, from this node's point of view. */
enum ac_projection_verdict {
	AC_SLOT_EMPTY,
	AC_SLOT_OURS,
	/* The verdict would be AC_SLOT_OURS or AC_SLOT_ABANDONED, but some process still holds a
	 * lease on the slot's view, and nothing shows yet that the lease holder belongs to this
	 * cluster. */
	AC_SLOT_UNPROVEN,
	/* Nobody uses the view in the slot, and it was built from other logs than this cluster's:
	 * this node's store has replaced the store that the view was built from. */
	AC_SLOT_ABANDONED,
	AC_SLOT_FOREIGN
};

struct ac_projection_slot_check {
	enum ac_projection_verdict verdict;
	/* True if this very cluster, as it runs now, is known to have claimed the slot or to write
	 * to it. */
	bool proven;
	/* True if the slot records which cluster owns it. Older Troupe versions recorded no
	 * owner. */
	bool claimed;
	/* The offsets stored in the slot's view belong to another history than this cluster's
	 * logs. */
	bool rows_foreign;
	/* The sum of the feed offsets that the owning cluster stored when it claimed the slot.
	 * Offsets only grow, so a later claim has a higher sum. */
	uint64_t recency;
	/* The cluster id of the slot's owner; "" if not known. */
	char cluster[AC_PROJECTION_ID_MAX];
};

/* Decides which cluster owns the view in the slot that `probe` describes, reading the feed if
 * necessary, and fills *out. `self` describes this cluster, and must hold a recently fetched end
 * position of its feed. is_private is true if the view is stored in the node's data directory. */
rt_err ac_projection_owner_check_slot(const struct ac_projection_owner *self, bool is_private,
	struct ac_projection_source *source, const struct ps_view_probe *probe,
	struct ac_projection_slot_check *out, struct rt_errinfo *info);

#endif

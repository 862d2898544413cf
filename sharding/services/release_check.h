/*
 * release_check.h - searches the cluster for stored data that a new release (a version of a
 * worker's declaration) would misread.
 *
 * Usually the declarations show that a release reads everything that its predecessor reads, and
 * then no search is needed. Otherwise the check scans the type's events and its pending timers,
 * schedules and effects until it finds an incompatible item. A search that is not finished after 20
 * s counts as having found one, because adding a new version of the event is always a safe
 * alternative.
 *
 * Threads: any thread may start a check. `done` runs once, on any thread, possibly before
 *          sh_release_check returns.
 */
#ifndef SHARDING_SERVICES_RELEASE_CHECK_H
#define SHARDING_SERVICES_RELEASE_CHECK_H

#include "actors/catalog/releases.h"
#include "sharding/node/node.h"

enum sh_check_goal {
	SH_CHECK_MISREAD, /* find a stored message that `before` can read and `reader` cannot */
	/* Test whether the type's first event is in another encoding (JSON or protobuf) than
	 * `reader` uses. */
	SH_CHECK_ENCODING,
	SH_CHECK_ANY, /* find any stored event of the aggregate type that `before` declares */
	/* Prepare for `reader` to take over a built-in example's type name: append a fence record
	 * to every shard, which stops the example from writing there (example_names.h), or else
	 * find a shard whose leader already has events of the type. */
	SH_CHECK_FENCE
};

enum sh_check_result {
	SH_CHECK_CLEAN,
	SH_CHECK_FOUND,
	SH_CHECK_FAILED /* the check failed because the cluster could not be read */
};

struct sh_check {
	enum sh_check_goal goal;
	const struct ac_type *reader, *before;
	/* for SH_CHECK_FENCE: the catalog's length, to write into the record by which each shard
	 * stops serving a built-in example's type (example_names.h) */
	uint64_t mark;
	/* Programming language for which to word the advice, borrowed until `done`; NULL for no
	 * advice. */
	const char *language;
	/* Receives the result. With SH_CHECK_FOUND, text describes the incompatibility ("lacks
	 * field...") for the goal MISREAD, or names an entity for the goal ANY. With
	 * SH_CHECK_FAILED, text is the error. */
	void (*done)(void *arg, enum sh_check_result result, const char *text);
	void *arg;
};

void sh_release_check(struct sh_node *node, const struct sh_check *check);

#endif

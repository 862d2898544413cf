/*
 * release_check.h - searches the cluster for something stored that a release would misread.
 *
 * Most releases read all that the one before them does, which their declarations show; then nothing
 * is searched. Otherwise the events of the type and its pending timers, schedules and effects are
 * read until one is found. A search that is not over after 20 s counts as one that has found
 * something, since a new version of an event is always safe.
 *
 * Threads: start on any; `done` runs once, on any thread, maybe from inside.
 */
#ifndef SHARDING_NODE_RELEASE_CHECK_H
#define SHARDING_NODE_RELEASE_CHECK_H

#include "actors/contract/releases.h"
#include "sharding/node/node.h"

enum sh_check_goal {
	SH_CHECK_MISREAD,  /* a message that `before` reads and `reader` does not */
	SH_CHECK_ENCODING, /* the first event of the reader's type, if it is in the other encoding */
	SH_CHECK_ANY       /* any event of the type of `before` */
};

enum sh_check_result {
	SH_CHECK_CLEAN,
	SH_CHECK_FOUND,
	SH_CHECK_FAILED /* the cluster could not be read */
};

struct sh_check {
	enum sh_check_goal goal;
	const struct ac_type *reader, *before;
	const char *language; /* of the advice, borrowed until done; NULL: none is wanted */
	/* text: of MISREAD what the reader does ("lacks field..."), of ANY an entity; why it has failed. */
	void (*done)(void *arg, enum sh_check_result result, const char *text);
	void *arg;
};

void sh_release_check(struct sh_node *node, const struct sh_check *check);

#endif

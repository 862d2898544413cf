/* options.h - the options that all projections and read models of a process share. */
#ifndef ACTORS_CONSUMER_PROJECTION_OPTIONS_H
#define ACTORS_CONSUMER_PROJECTION_OPTIONS_H

#include <stdint.h>

struct ac_registry;

struct ac_projections_options {
	const struct ac_registry *registry; /* must outlive the projections */
	const char *view_url;
	/* The URLs of the nodes to read the feed from, separated by commas. */
	const char *feed_url;
	/* This process's name, which must be unique among the processes that share a view. */
	const char *instance;
	/* The cluster's number of shards; 0 to ask the node that serves the feed. */
	uint32_t shard_count;
	/* The projections and read models to run, as a NULL-terminated list of names. NULL runs
	 * all. */
	const char *const *names;
	/* A hash of the host name and the data directory, by which a node recognizes the views that
	 * it wrote itself. */
	uint64_t home;
	/* True if the views are stored inside the node's data directory. */
	bool is_private;
	/* A view created before this Unix time may have applied a bad log record: one that, as the
	 * scrub found, differed on this node from the other replicas. */
	uint64_t outvoted_ms;
	/* The reserve of free space on the views' disk. A backlog of events is not applied while
	 * less than half of it is free. */
	uint64_t reserve_bytes;
	/* Called on the thread of a runner or a read model, with no lock held, whenever its view or
	 * state has advanced. May be NULL. */
	void (*moved)(void *arg);
	void *arg;
};

#endif

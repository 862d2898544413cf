/*
 * usage.h - counts the committed records of a store by aggregate type, a slice at a time.
 *
 * A *pass* reads every log up to where it was committed when the pass began. The counts are kept
 * for each log, so a later pass reads only new records, and a wiped log is counted again by itself.
 * Nothing is stored, and writing a record costs nothing extra.
 *
 * Threads:  one at a time.
 * Blocking: ps_usage_count reads the store.
 * Memory:   about 100 bytes for each type in each log.
 */
#ifndef PERSISTENCE_INDEX_USAGE_H
#define PERSISTENCE_INDEX_USAGE_H

#include "persistence/store.h"

/* The type under which Raft's own entries are counted. */
#define PS_USAGE_RAFT "$raft"

struct ps_type_usage {
	struct rt_bytes type; /* malloc'd */
	uint64_t entities;    /* entities that have at least one event */
	uint64_t events, records;
	uint64_t bytes; /* size of the records, before compression */
};

/* A list sorted by the bytes of the types' names. A zeroed struct is an empty list. */
struct ps_type_usages {
	struct ps_type_usage *at;
	size_t count, cap;
};
void ps_type_usages_done(struct ps_type_usages *types);

struct ps_usage;

/* The store is borrowed until ps_usage_free, which does nothing for NULL. */
struct ps_usage *ps_usage_new(struct ps_store *store);
void ps_usage_free(struct ps_usage *usage);

/* Begins a pass: a count of all logs up to their committed offsets. It continues where an
 * unfinished pass has stopped. */
void ps_usage_begin(struct ps_usage *usage);
/* Continues the pass that ps_usage_begin started: reads and counts records until their sizes add up
 * to `bytes`, or all logs are counted. Returns RT_E_CORRUPT or RT_E_IO if a record cannot be read;
 * the next call then fails at the same record. */
rt_err ps_usage_count(struct ps_usage *usage, size_t bytes, struct rt_errinfo *info);

struct ps_usage_sum {
	struct ps_type_usages types;
	uint64_t counted, records; /* records counted so far, and to count in all */
	uint32_t shards;           /* shards that have records in this store */
};
/* Adds up the counts of all logs. The caller frees out->types. */
void ps_usage_sum(const struct ps_usage *usage, struct ps_usage_sum *out);

#endif

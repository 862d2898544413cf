/*
 * meta_log.h - reads the meta group's old log and collects the records of its new log, for a
 * recovery (recover.h).
 */
#ifndef SHARDING_RECOVER_META_LOG_H
#define SHARDING_RECOVER_META_LOG_H

#include "persistence/record.h"
#include "persistence/store.h"
#include "runtime/base/array.h"

/* The new log. Free its records with rt_byte_list_done. */
struct sh_meta_log {
	uint64_t term; /* the Raft term that every record gets */
	struct rt_byte_list records;
};

/* Encodes the record and its events, with the log's term, and appends the result to the log. */
void sh_meta_log_add(
	struct sh_meta_log *log, struct ps_record record, const struct ps_event_out *events);
/* Appends a record of the entity `pid` with one event, of version 1 and sequence number `seq`. */
void sh_meta_log_add_event(struct sh_meta_log *log, const char *pid, uint64_t seq, const char *name,
	struct rt_bytes payload);
/* Passes every record of the meta group's log in the store to `visit`, as ps_store_read does. */
rt_err sh_meta_log_read(
	struct ps_store *store, ps_visit_fn *visit, void *arg, struct rt_errinfo *info);

#endif

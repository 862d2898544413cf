/*
 * table.h - the inlets as the leader of their shard has them in memory.
 *
 * They are stored as timer rows of the inactive queue "$inlets", with the persistence id
 * "$inlets|NAME". A row's `what` is an Inlet, a Position or a Message. Its due time gives the order
 * of loading: an inlet's settings, its position, and its parked messages from the oldest on.
 *
 * Threads: the shard's thread, except that a reader thread fills the table while `is_loading`.
 */
#ifndef ACTORS_INLETS_TABLE_H
#define ACTORS_INLETS_TABLE_H

#include "actors/call/inlet_calls.h"
#include "actors/inlets/inlets.h"
#include "proto/inlets.pb-c.h"

struct ac_parked_message {
	uint64_t key, number;
	Troupe__Inlets__Message *message;
	size_t bytes;
	bool is_redriven;
	bool is_ahead; /* of the stored position, so that it may be read again */
};

struct ac_inlet {
	char name[PR_TYPE_MAX + 1];
	Troupe__Inlets__Inlet *settings;    /* NULL if the slot is free */
	Troupe__Inlets__Position *position; /* or NULL */
	struct ac_parked_message *parked;
	size_t parked_count, parked_cap, parked_bytes;
	/* The rest is not stored. */
	uint64_t revision, changed_ms;
	char owner[160];
	uint64_t owned_ms, renewed_ms;  /* when the owner last had no error, and last reported */
	Troupe__Inlets__Status *report; /* the one that the status shows, or NULL */
	uint64_t reported_ms, done, rejected, refused;
	bool is_well;      /* it runs or is paused */
	uint64_t since_ms; /* when that last changed */
};

struct ac_inlets {
	struct ps_job job; /* must be first, for casts */
	struct ps_barrier barrier;
	struct ac_shard *shard;
	struct ac_host *host;
	uint64_t term;    /* in which the table was loaded; 0 if it is not */
	uint64_t written; /* the offset of the last record */
	bool is_loading;
	rt_err err;
	struct rt_errinfo info;
	struct pr_buffer rows; /* changes that are not appended yet */
	uint32_t row_count;
	struct ac_inlet all[AC_INLETS_MAX];
};

/* Returns true if the table is that of the shard's term. Otherwise starts to load it. */
bool ac_inlet_table_is_loaded(struct ac_inlets *inlets);
/* Returns the inlet or NULL. An empty name finds a free slot. */
struct ac_inlet *ac_inlet_table_find(struct ac_inlets *inlets, struct rt_bytes name);
struct ac_parked_message *ac_inlet_table_find_parked(
	const struct ac_inlet *inlet, const Troupe__Inlets__Message *message);
/* Stores or removes the row of an Inlet, a Position or a Message for the inlet that the call names.
 * `value` may be the table's own, and is then freed. */
void ac_inlet_table_change(struct ac_inlets *inlets, const struct ac_call *call,
	const ProtobufCMessage *value, bool removes);
/* Appends a record with the changes so far, and with the call's causes. If that fails, `term`
 * becomes 0. */
void ac_inlet_table_write(struct ac_inlets *inlets, const struct ac_call *call);

#endif

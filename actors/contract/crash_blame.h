/*
 * crash_blame.h - what is to blame if a function of an application ends the process, and the refusal of
 *           what has done so twice (crashes.h).
 *
 * Call ac_blame_call, _entity, _replay, _event or _upcast before the function `what`, and
 * rt_crash_leave after it. They only store pointers: text and keys are worked out at a crash.
 *
 * Threads: any; what is being done is a thread's own.
 * Memory:  arguments are borrowed until rt_crash_leave.
 */
#ifndef ACTORS_CONTRACT_CRASH_BLAME_H
#define ACTORS_CONTRACT_CRASH_BLAME_H

#include <troupe/application.h>

#include "actors/contract/call.h"
#include "actors/contract/crashes.h"
#include "persistence/record.h"

/* A command or query: these words to this entity, under whichever command id. seq: of the entity. */
void ac_blame_call(const char *what, const struct troupe_aggregate *aggregate,
	const struct pr_call *call, uint64_t seq);
/* The entity, whatever is asked of it. */
void ac_blame_entity(
	const char *what, const struct troupe_aggregate *aggregate, struct rt_bytes pid);
/* Likewise, for evolve of a stored event. */
void ac_blame_replay(const struct troupe_aggregate *aggregate, const struct ps_record *record,
	const struct ps_event *stored, uint64_t seq);
/* The event, for this function of one reader: a process manager, projection or model. Its name is the
 * pointer from its declaration, which tells the module. RT_E_INVAL: barred; do not call. */
RT_NODISCARD rt_err ac_blame_event(const char *what, const char *reader,
	const struct troupe_view_event *event, struct rt_errinfo *info);
/* Every stored event with these bytes, for all readers. RT_E_INVAL: barred; do not call. */
RT_NODISCARD rt_err ac_blame_upcast(const struct troupe_aggregate *aggregate, struct rt_bytes id,
	const struct ps_event *stored, struct rt_errinfo *info);

/* True: the call has failed as QUARANTINED. For a call on its way to an entity: a command that may be
 * the repeat of one that succeeded passes, since it is owed its first answer. */
bool ac_blame_refuses(struct ac_call *call);
/* Likewise for a command that is about to be decided, so is no such repeat. */
bool ac_blame_refuses_decision(struct ac_call *call, uint64_t seq);

/* Who gets the note of this process, without its instance, in the signal handler. NULL: nobody. */
void ac_blame_report_to(void (*report)(struct ac_crash *crash));

#endif

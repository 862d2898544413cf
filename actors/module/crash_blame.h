/*
 * crash_blame.h - records which call, entity or event an application's function is working on, so
 * that a crash can be attributed to it. Also refuses work that is quarantined because it has
 * crashed a node twice (crashes.h).
 *
 * Call ac_blame_call, _entity, _replay, _event or _upcast before running the application's
 * function, whose name is `what`, and call rt_crash_leave afterwards. These functions only store
 * pointers; the crash report and its keys are computed in the signal handler.
 *
 * Threads: any thread; each thread has its own record of what it is running.
 * Memory:  the arguments are borrowed until rt_crash_leave.
 */
#ifndef ACTORS_MODULE_CRASH_BLAME_H
#define ACTORS_MODULE_CRASH_BLAME_H

#include <troupe/application.h>

#include "actors/call/call.h"
#include "actors/module/crashes.h"
#include "persistence/record.h"

/* Attributes a crash to a command or query: the same name and payload sent to the same entity,
 * whatever the command id. `seq` is the entity's sequence number. */
void ac_blame_call(const char *what, const struct troupe_aggregate *aggregate,
	const struct pr_call *call, uint64_t seq);
/* Attributes a crash to the entity as a whole, whichever call it is handling. */
void ac_blame_entity(
	const char *what, const struct troupe_aggregate *aggregate, struct rt_bytes pid);
/* Attributes a crash to the entity, while its evolve function replays a stored event. */
void ac_blame_replay(const struct troupe_aggregate *aggregate, const struct ps_record *record,
	const struct ps_event *stored, uint64_t seq);
/* Attributes a crash to an event in the function `what` of one process manager, projection or read
 * model. `reader` must be the name pointer from that consumer's declaration, because its address
 * identifies the module. Returns RT_E_INVAL if the event is quarantined for this function; the
 * caller must not run the function then. */
rt_err ac_blame_event(const char *what, const char *reader, const struct troupe_view_event *event,
	struct rt_errinfo *info);
/* Attributes a crash in an upcaster to the stored event's bytes, so that a quarantine covers every
 * event with the same bytes, whoever reads it. Returns RT_E_INVAL if such events are quarantined;
 * the caller must not run the upcaster then. */
rt_err ac_blame_upcast(const struct troupe_aggregate *aggregate, struct rt_bytes id,
	const struct ps_event *stored, struct rt_errinfo *info);

/* Checks a call on its way to an entity. Returns true, with the call failed as QUARANTINED, if the
 * call or its entity is quarantined. A command that may be the retry of a successful one passes,
 * because it must get the original response. */
bool ac_blame_refuses(struct ac_call *call);
/* Like ac_blame_refuses, for a command that is about to be decided and so is known not to be a
 * retry. `seq` is the entity's sequence number. */
bool ac_blame_refuses_decision(struct ac_call *call, uint64_t seq);

/* Sets the function that the signal handler calls with the description of a crash of this process.
 * The description's field `instance` is not filled in. NULL turns the reporting off. */
void ac_blame_report_to(void (*report)(struct ac_crash *crash));

#endif

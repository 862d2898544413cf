/*
 * fault.h - notices that a module's code has failed: by a signal, by exit, or by not returning.
 *
 * The memory of the process cannot be trusted afterwards. It may tell others what happened; then it
 * has to end with tr_fault_end, and no code of a module runs in between.
 *
 * Threads: one of a process runs modules, and only that one calls these.
 */
#ifndef CMD_TROUPE_WORK_FAULT_H
#define CMD_TROUPE_WORK_FAULT_H

#include "runtime/base/annot.h"
#include "runtime/base/crash.h"

#define TR_EXIT_RESTART 75 /* of a child that has said why it ends: it is started again at once */

#define TR_FAULT_KINDS 256u

/* How often each fault has come. It is in memory that outlives the processes. */
struct tr_fault_counts {
	struct tr_fault_count {
		uint64_t key, count, logged_ms;
	} at[TR_FAULT_KINDS];
};

/* Without this call, the counts end with the process. */
void tr_fault_count_in(struct tr_fault_counts *counts);
/* Logs the text as an error, unless the fault is a repeat of an earlier one with the same key. Of
 * repeats it logs the 10th, the 100th and so on, and one a minute, each with the count. */
void tr_fault_log(uint64_t key, const char *module, const char *text);
/* A key for faults of this kind in that function or message of the entity's type. */
uint64_t tr_fault_key(struct rt_bytes kind, struct rt_bytes entity, struct rt_bytes name);

/* From now on `failed` is called, from a signal handler, when code between rt_crash_enter and
 * rt_crash_leave fails or uses up most of the patience. It must not return. */
void tr_fault_watch(uint32_t turn_timeout_ms, void (*failed)(void));
/* The time for a function begins anew. */
void tr_fault_reset_timer(void);
/* "ended by signal 11 in decide of order/7, Place"; NULL: nothing has failed. */
const char *tr_fault_text(void);
/* Logs the stack and, last, that text, unless the fault is a repeat. */
RT_NORETURN void tr_fault_end(void);

#endif

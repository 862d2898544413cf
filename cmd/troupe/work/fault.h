/*
 * fault.h - detects that a module's code has crashed, called exit, or hung.
 *
 * After a fault the memory of the process cannot be trusted. The process may report the fault, and
 * must then end with tr_fault_end without running any more code of a module.
 *
 * Threads: only one thread of a process runs modules, and only that thread calls these functions.
 */
#ifndef CMD_TROUPE_WORK_FAULT_H
#define CMD_TROUPE_WORK_FAULT_H

#include "runtime/base/annot.h"
#include "runtime/base/crash.h"

/* Exit code of a child that has reported its fault; the parent restarts it at once. */
#define TR_EXIT_RESTART 75

#define TR_FAULT_KINDS 256u

/* How often each fault has occurred. It is kept in shared memory, which outlives the child
 * processes. */
struct tr_fault_counts {
	struct tr_fault_count {
		uint64_t key, count, logged_ms;
	} at[TR_FAULT_KINDS];
};

/* Makes this process count faults in `counts`. By default the counts are lost when the process
 * ends. */
void tr_fault_count_in(struct tr_fault_counts *counts);
/* Logs the text as an error the first time that `key` occurs. Repeats are logged with their count,
 * but only the 10th, the 100th and so on, and one a minute. */
void tr_fault_log(uint64_t key, const char *module, const char *text);
/* Returns a key for tr_fault_log, made from the kind of fault, the type of the entity ("type/id")
 * and the name of the function or message. */
uint64_t tr_fault_key(struct rt_bytes kind, struct rt_bytes entity, struct rt_bytes name);

/* Starts watching for faults. `failed` is called, from a signal handler, when code between
 * rt_crash_doing and rt_crash_done crashes or runs for most of turn_timeout_ms. `failed` must not
 * return. */
void tr_fault_watch(uint32_t turn_timeout_ms, void (*failed)(void));
/* Restarts the timer that detects a hang. Call it before each function of a module. */
void tr_fault_reset_timer(void);
/* Describes the fault, such as "ended by signal 11 in decide of order/7, Place". Returns NULL if
 * there has been no fault. */
const char *tr_fault_text(void);
/* Logs the stack trace and then the fault's description, and exits with TR_EXIT_RESTART. If the
 * same fault keeps recurring, most repeats are not logged. */
[[noreturn]] void tr_fault_end(void);

#endif

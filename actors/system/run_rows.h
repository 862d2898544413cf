/*
 * run_rows.h - the keys and queues of the timer rows in which a shard stores runs (run_rows.proto).
 *
 *   row         persistence id   name                           queue
 *   Checkpoint  $runs|all        PROCESS                        $runs
 *   Head        $run|TYPE|ID     PROCESS/OFFSET.INDEX           $runs/PROCESS/STATE
 *   Op          $run|TYPE|ID     PROCESS/OFFSET.INDEX/OP        $runs
 *   backlog     $run|TYPE|ID     PROCESS                        $runs/PROCESS/open
 *   Watched     $runs|all        $watched                       $runs
 *   Watch       $watch|TYPE|ID   PROCESS/OFFSET.INDEX/OP/S.R    $runs/$watches
 *
 * STATE is open, waiting, queued or ended. Numbers are in hex and have fixed widths, so names sort
 * in the order of the log. A backlog row is empty, and says that the entity has queued runs. A
 * leader keeps all open runs in memory, and every run after the checkpoint is open. The due time of
 * a waiting run is when it wakes, that of an ended run when it expires, and that of a queued run is
 * its offset. PROCESS is the process manager's name, or an alias for it (ac_run_process_in_rows).
 *
 * The records that set these rows belong to AC_RUNS_PID, and have no events. Their `depends_on` has
 * the positions of the commands and awaited events whose outcomes they record.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_SYSTEM_RUN_ROWS_H
#define ACTORS_SYSTEM_RUN_ROWS_H

#include "actors/system/run_rows.pb-c.h"
#include "persistence/record.h"
#include "persistence/timer.h"
#include "proto/wire.h"

#define AC_RUNS_TYPE          "$runs"
/* the id that addresses all shards; other ids are shard numbers */
#define AC_RUNS_ALL           "all"
#define AC_RUNS_PAYLOAD_MAX   (320u * 1024u)
#define AC_RUNS_PID           AC_RUNS_TYPE "|" AC_RUNS_ALL
#define AC_RUN_PID_PREFIX     "$run|"
#define AC_WATCH_PID_PREFIX   "$watch|"
#define AC_WATCHED_NAME       "$watched"
#define AC_WATCHES_QUEUE      AC_RUNS_TYPE "/$watches"
#define AC_PROCESS_NAME_MAX   64u
#define AC_PROCESS_ALIAS_SIZE 9u
#define AC_RUN_NO_OP          UINT32_MAX
#define AC_RUN_NEVER_MS       (UINT64_C(1) << 47) /* due time of a run that only an event wakes */

enum ac_run_queue {
	AC_RUN_QUEUE_NONE,
	AC_RUN_QUEUE_OPEN,
	AC_RUN_QUEUE_WAITING,
	AC_RUN_QUEUE_QUEUED,
	AC_RUN_QUEUE_ENDED
};

/* The parts of a row's name. */
struct ac_run_name {
	struct rt_bytes process;
	uint64_t offset; /* of the run's triggering event; 0 for a checkpoint or backlog row */
	uint32_t index;
	uint32_t op; /* AC_RUN_NO_OP unless the row is an Op or a Watch */
};

/* Returns true for the persistence ids under which the rows of runs, of watches and of consumers'
 * positions are stored. These rows use the storage format of timers, but are not real timers. */
static inline bool ac_runs_own_row(struct rt_bytes pid)
{
	return rt_bytes_has_prefix(pid, "$run") || rt_bytes_has_prefix(pid, AC_WATCH_PID_PREFIX) ||
	       rt_bytes_has_prefix(pid, "$consumers|");
}

/* These three functions format a row's persistence id, name and queue in the buffer `at`, and
 * return the bytes written. `entity` is "TYPE|ID". */
struct rt_bytes ac_run_pid(const char *prefix, struct rt_bytes entity, char at[PS_PID_MAX]);
struct rt_bytes ac_run_name_print(const struct ac_run_name *name, char at[PS_TIMER_NAME_MAX]);
struct rt_bytes ac_run_queue_print(
	struct rt_bytes process, enum ac_run_queue queue, char at[PS_QUEUE_MAX]);
/* Returns true if the name of a process manager or a limit is valid inside a row's name. */
bool ac_run_process_is_good(struct rt_bytes name);
/* Returns how rows spell a process manager's name. That is the name itself if it is valid there.
 * Otherwise it is an alias in `at`: '|' and the name's ac_process_key in hex. An alias stays as it
 * is. */
struct rt_bytes ac_run_process_in_rows(struct rt_bytes name, char at[AC_PROCESS_ALIAS_SIZE]);
/* Returns the ac_process_key of the process manager that has this name or alias. */
uint32_t ac_run_process_key(struct rt_bytes process);
/* Returns false if the name is malformed. */
bool ac_run_name_parse(struct rt_bytes text, struct ac_run_name *out);
/* Parses the name of a queue of stored rows. Returns AC_RUN_QUEUE_NONE unless the queue holds runs'
 * main rows (Head), or backlog rows, which say that an entity has queued runs. */
enum ac_run_queue ac_run_queue_parse(struct rt_bytes text);

/* The error text of a run that a restore has suspended. The text is stored with the run, and is how
 * such runs are recognized. */
#define AC_RUN_HELD_FOR_ERASURE                                                               \
	"its journal may hold values that were erased after the restore point, and it could " \
	"send them; skip or cancel the run, or continue it"
/* The prefix of the error if an operator has continued a run that a restore suspended
 * (AC_RUN_HELD_FOR_ERASURE), and the run's replay differs from its stored operations. */
#define AC_RUN_HAS_STAND_INS "the run's event has stand-ins for erased values"

#endif

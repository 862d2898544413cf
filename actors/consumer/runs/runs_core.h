/*
 * runs_core.h - private declarations of actors/consumer/runs/.
 *
 *   runs.c        life cycle, the dispatch of calls, and the loop
 *   manager.c     a process manager on this thread: its registration, and which worker gets a run
 *   sessions.c    the calls Open, Poll and Send
 *   partition.c   a process manager in one shard: its runs in memory, and each entity's order
 *   triggers.c, stored_runs.c   fill a partition from events, and from rows
 *   run.c         the state machine of a run; endings.c ends a run
 *   ops.c         operations, and the order of their outcomes
 *   replay.c      matches a worker's operations against the stored ones, and delivers outcomes
 *   commands.c, steps.c, waits.c   carry out the operations
 *   permits.c     gets permits for steps with a concurrency or rate limit; lenders.c grants them
 *   watches.c     notifies runs in any shard of the events that they wait for in this shard
 *   rows.c        writes runs and checkpoints to the log
 *   loads.c       reads rows and records, one job at a time for each shard
 *   modules.c     acts as the worker for the node's C modules; module_status.c reports on them
 *   module_wait.c stores since when a module's process manager has waited for the feature `runs`
 *   renames.c     keeps a renamed module from handling all events again
 *   adoption.c    copies the operations of an event that was begun before the feature `runs`
 *   redo.c        resends commands that a recovery has lost
 *   asks.c, lists.c, status.c, describe.c   the calls of clients and operators
 *
 * Nothing here chains callbacks. An input changes state and wakes a run or the loop, which then
 * does whatever that state allows.
 *
 * Fields that end in _ms hold the cluster's time if they are in a row, and otherwise the thread's
 * monotonic time.
 */
#ifndef ACTORS_CONSUMER_RUNS_RUNS_CORE_H
#define ACTORS_CONSUMER_RUNS_RUNS_CORE_H

#include "actors/consumer/runs/runs_state.h"

/* ---- runs.c ---- */
void ac_runs_wake(struct ac_runs *runs);
void ac_run_shard_wake(struct ac_run_shard *shard);
/* Returns the longest prefix that is valid UTF-8 and has at most AC_RUN_TEXT bytes. */
struct rt_bytes ac_runs_text(struct rt_bytes value);
struct rt_bytes ac_runs_valid_text(struct rt_bytes value, size_t most);
/* Replaces the owned string *text with a copy of `value`. *text may be NULL or protobuf's static
 * empty string, and becomes the latter if `value` is empty. */
void ac_runs_keep_string(char **text, struct rt_bytes value);
void ac_runs_keep_text(char **text, struct rt_bytes value); /* truncates with ac_runs_text */
void ac_runs_keep_bytes(ProtobufCBinaryData *data, struct rt_bytes value);
/* Returns true if a line of `permissions` grants `verb` on the entity. A permission to send
 * commands counts only if it covers all command names. Empty `permissions` allow everything. */
bool ac_runs_may(struct rt_bytes permissions, enum ac_verb verb, struct rt_bytes entity);
/* Sends a call to the engine that leads `shard`. */
void ac_runs_request(struct ac_runs *runs, struct ac_request **slot, uint32_t shard,
	const ProtobufCMessage *message, ac_request_done *done, void *owner);

/* ---- manager.c ---- */
/* Returns the process manager, and creates it if necessary. Returns NULL, with the call failed, if
 * the name is invalid or there are too many process managers. */
struct ac_manager *ac_manager_get(struct ac_runs *runs, const char *name, struct ac_call *call);
struct ac_manager *ac_manager_new(struct ac_runs *runs, const char *name);
/* Returns the process manager with this name or alias, or NULL. */
struct ac_manager *ac_manager_find(const struct ac_runs *runs, struct rt_bytes name);
void ac_manager_free(struct ac_manager *manager);
/* Starts rereading the process manager's registry entry, and its progress in the built-in entity
 * process/NAME. Returns a number that manager->refreshed reaches when both have been read. */
uint64_t ac_manager_refresh(struct ac_manager *manager);
void ac_manager_run(struct ac_manager *manager);
/* Frees a process manager that is not registered and that nothing has used for a while. */
void ac_manager_tick(struct ac_manager *manager);
/* Wakes all runs in memory. With `retries`, halted runs are replayed without backoff. */
void ac_manager_wake_runs(struct ac_manager *manager, bool retries);
/* Returns true if new runs may start. */
bool ac_manager_is_active(const struct ac_manager *manager);
bool ac_manager_is_full(const struct ac_manager *manager);
bool ac_manager_is_json(const struct ac_manager *manager);
/* Returns true if session `a` runs a newer release than session `b`. */
bool ac_run_session_is_newer(const struct ac_run_session *a, const struct ac_run_session *b);
/* Returns the worker that gets the shard's new runs, or NULL. */
struct ac_run_session *ac_manager_owner(
	const struct ac_manager *manager, const struct ac_run_shard *shard);
/* Returns a worker of an older release on which to retry a run that has halted (stopped with an
 * error) `failures` times. The connected releases take turns. Returns NULL if it is the newest
 * release's turn, or if no older release is connected. */
struct ac_run_session *ac_manager_older(const struct ac_manager *manager, uint32_t failures);
struct ac_run_session *ac_manager_session(const struct ac_manager *manager, uint64_t worker);
bool ac_run_selection_has(const struct ac_run_selection *selection, const struct ps_record *record);

/* ---- sessions.c ---- */
bool ac_run_session_open(struct ac_ask *ask);
/* Creates a session, which then owns `join`. `in` has the worker's token and permissions. */
struct ac_run_session *ac_run_session_new(struct ac_manager *manager,
	const Troupe__Runs__Open *open, Troupe__Consumers__Join *join, const struct pr_call *in);
/* Returns the run that the session's worker knows by `ticket`, the id of one execution of the run's
 * function. Returns NULL if that execution is over. */
struct ac_run *ac_run_session_run(const struct ac_run_session *session, uint64_t ticket);
void ac_run_session_take(struct ac_run *run, const Troupe__Runs__ToNode *message);
/* Wakes the shards whose runs wait for a session to have capacity. */
void ac_run_sessions_wake_ready(const struct ac_manager *manager);
void ac_run_session_poll(struct ac_run_shard *shard, struct ac_call *call);
void ac_run_session_send(struct ac_run_shard *shard, struct ac_call *call);
enum ac_run_session_end {
	AC_SESSION_LEFT,    /* the worker has left, and no longer executes any step of its runs */
	AC_SESSION_DROPPED, /* the worker may continue in another session */
	AC_SESSION_LOST
};
void ac_run_session_end(struct ac_run_session *session, enum ac_run_session_end how);
void ac_run_session_tell(struct ac_run_session *session, const Troupe__Runs__ToWorker *message);
bool ac_run_session_has_capacity(const struct ac_run_session *session);
/* Ends the sessions whose lease has expired, and responds to polls. */
void ac_run_sessions_serve(struct ac_manager *manager);

/* ---- partition.c, triggers.c, stored_runs.c ---- */
struct ac_run_entity *ac_run_entity_get(struct ac_partition *partition, struct rt_bytes pid);
void ac_run_entity_set_backlog(struct ac_run_entity *entity, bool backlog, uint64_t loaded);
void ac_run_entity_go_on(struct ac_run_entity *entity);
void ac_partition_insert(struct ac_partition *partition, struct ac_run *run, struct rt_bytes pid);
void ac_partition_new(struct ac_manager *manager, struct ac_run_shard *shard);
/* Frees the partition (one process manager's state in one shard) and its runs. Unwritten changes
 * are lost, as in a crash. */
void ac_partition_free(struct ac_partition *partition);
void ac_partition_run(struct ac_partition *partition);
void ac_partition_record(
	struct ac_partition *partition, uint64_t offset, const struct ps_record *record);
/* Skips ahead to the position that the entity process/NAME stores, if that is past this partition's
 * own checkpoint. */
void ac_partition_follow_progress(struct ac_partition *partition);
/* Iterates over the in-memory runs of the events in the record at `offset`. Pass the previous
 * result as `after`, or NULL to begin. Returns NULL at the end. */
struct ac_run *ac_partition_find(
	const struct ac_partition *partition, uint64_t offset, const struct ac_run *after);
struct ac_run *ac_partition_find_at(
	const struct ac_partition *partition, uint64_t offset, uint32_t index);
/* Returns the run that these loaded rows describe. If it is not in memory, adds it to the
 * partition, the state of one process manager in one shard. */
struct ac_run *ac_partition_take(struct ac_partition *partition, const struct ac_found *found);
/* Stops this run from blocking the runs for later events of the same entity, so that they can
 * start. */
void ac_partition_release(struct ac_run *run);
void ac_run_entity_changed(struct ac_run_entity *entity);
void ac_run_entity_tidy(struct ac_run_entity *entity);
/* Frees those runs of the partition (one process manager's runs in one shard) that have nothing to
 * do and no unsaved changes. */
void ac_partition_retire(struct ac_partition *partition);
/* Returns true if the partition (one process manager in one shard) is about to read the events up
 * to this offset. */
bool ac_partition_is_reading(const struct ac_partition *partition, uint64_t offset);
/* Returns the shortest time for which any ended run of the partition (one process manager's runs in
 * one shard) was to be kept. */
uint64_t ac_partition_keep_ms(const struct ac_partition *partition);
/* Returns the offset up to which all runs have ended or no longer block their entities. */
uint64_t ac_partition_reached(const struct ac_partition *partition);
extern const struct ac_load_kind ac_load_start, ac_load_events, ac_load_due, ac_load_backlog;

/* ---- run.c, endings.c ---- */
void ac_run_unready(struct ac_run *run);
void ac_run_free_ops(struct ac_run *run);
void ac_run_back_off(struct ac_run *run);
struct ac_run *ac_run_new(uint64_t offset, uint32_t index, struct rt_bytes page);
struct ac_run *ac_run_restore(const struct ac_found *found);
void ac_run_free(struct ac_run *run);
void ac_run_wake(struct ac_run *run);
void ac_run_advance(struct ac_run *run);
/* These return true if the time has come, on the cluster's clock or the thread's monotonic clock.
 * Otherwise they schedule the run to advance again at that time. Call them only during
 * ac_run_advance. */
bool ac_run_is_time(struct ac_run *run, uint64_t cluster_ms);
bool ac_run_is_after(struct ac_run *run, uint64_t monotonic_ms);
void ac_run_add_bytes(struct ac_run *run, size_t bytes);
/* Gives the run to a worker. Halts the run instead if the worker cannot execute it. */
void ac_run_start(struct ac_run *run, struct ac_run_session *session);
/* Ends the current execution of the run's function in its worker, without telling the worker. */
void ac_run_detach(struct ac_run *run);
/* Ends the current execution of the run's function in its worker, if there is one, and tells the
 * worker. */
void ac_run_evict(struct ac_run *run, const char *error);
/* Clears the run's halt, after a replay has got past the failure. */
void ac_run_recover(struct ac_run *run);
void ac_run_halt(struct ac_run *run, bool differs, const char *format, ...) RT_PRINTF(3, 4);
void ac_run_note_error(struct ac_run *run, struct rt_bytes error);
/* Handles the worker's END message. */
void ac_run_finish(struct ac_run *run, const Troupe__Runs__ToNode *message);
/* Ends the run now, whatever it is doing. */
void ac_run_end(struct ac_run *run, Troupe__Runs__Ending ending);
void ac_run_skip(struct ac_run *run);
/* Returns the queue that the run's row belongs in, and its due time there. */
enum ac_run_queue ac_run_queue_of(const struct ac_run *run, uint64_t *out_due_ms);
/* Returns true if an operation has been failing for AC_RUN_STALL_MS, or if the function has hung
 * for that long with no operation pending. */
bool ac_run_is_retrying(const struct ac_run *run);

/* ---- ops.c ---- */
struct ac_op *ac_op_new(const Troupe__Rows__Op *row);
void ac_op_free(struct ac_op *op);
/* Copies the payload, metadata, traceparent and `by`. */
void ac_op_set_content(struct ac_op *op, const Troupe__Rows__Op *row);
/* Releases what a finished operation has left elsewhere, once its outcome is committed: a step's
 * attempt in its worker, or a wait's watch in the shard of the awaited entity. */
void ac_op_clean_up(struct ac_op *op);
/* Appends the operation to the run's operations in memory. */
void ac_op_append(struct ac_run *run, struct ac_op *op);
/* Marks the operation as needing to be written to the log. If `gates` is true, it is written at
 * once, and the operation makes no progress until that write is committed. */
void ac_op_changed(struct ac_op *op, bool gates);
/* Finishes a pending operation with this outcome. Cancels its call in flight, and returns any
 * permit that it holds for a concurrency limit. */
void ac_op_settle(struct ac_op *op, Troupe__Runs__Outcome outcome);
/* Notes a failure of op->request, and sets the time of its retry. */
void ac_op_failed(struct ac_op *op, const struct ac_call *call);
/* Returns true if `outcome`, an event or a reply, is small enough to be stored with the operation
 * (AC_OUTCOME_MAX). Otherwise records a failure of the operation, and returns false. */
bool ac_op_can_keep(struct ac_op *op, struct rt_bytes outcome);
/* Does what is due for all operations of the run. */
void ac_ops_run(struct ac_run *run);
const Troupe__Journal__Entry *ac_op_entry(struct ac_op *op);
/* Writes a description of the operation for an error message, including how it differs from
 * `other`, which may be NULL. */
void ac_op_describe(struct ac_op *op, struct ac_op *other, char out[AC_ENTRY_TEXT]);

/* ---- replay.c ---- */
/* Handles an operation that the worker requests: matches it to a stored one, or holds it back for
 * ac_replay_admit. */
void ac_replay_claim(struct ac_run *run, const Troupe__Runs__ToNode *message);
/* Returns the operation that the worker knows by this number. Returns NULL if there is none, or if
 * it is new and ac_replay_admit has not added it to the run yet. */
struct ac_op *ac_replay_op(const struct ac_run *run, uint32_t number);
void ac_replay_cancel(struct ac_run *run, uint32_t number);
/* Adds to the run the requested operations that matched no stored one. Halts the run instead if
 * such an operation seems to replace a stored one. */
void ac_replay_admit(struct ac_run *run);
/* Sends the worker the outcomes that are ready, in their stored order. */
void ac_replay_deliver(struct ac_run *run);
/* Call this when the run's function has returned. Halts the run and returns false if the function
 * has requested a new operation in place of a stored one, or has requested nothing although the run
 * had begun to sleep or wait. */
bool ac_replay_may_end(struct ac_run *run);
/* Ends the effect of `troupe process continue`. The stored operations that the code has left out so
 * far stay accepted, but a difference that a later deploy causes halts the run again. */
void ac_replay_end_continue(struct ac_run *run);
void ac_replay_reset(struct ac_run *run);

/* ---- commands.c, steps.c, waits.c ---- */
#define AC_RUN_COMMAND_ID 16u
#define AC_RUN_STEP_KEY   32u
void ac_command_id(const struct ac_run *run, uint32_t slot, uint8_t out[AC_RUN_COMMAND_ID]);
void ac_command_run(struct ac_op *op);
void ac_command_send(struct ac_op *op, ac_request_done *done);
/* Copies a command's final response into its row, but does not set the field `outcome`. */
void ac_command_take_response(struct ac_op *op, const struct pr_answer *out);
/* Asks the shard of the call's target entity whether its deduplication window still reaches back to
 * `since_ms`. The response is REFUSED if it may not. */
void ac_command_ask_remembers(struct ac_runs *runs, struct ac_request **slot,
	const struct pr_call *in, uint64_t since_ms, ac_request_done *done, void *owner);
bool ac_ask_remembers(struct ac_ask *ask);
void ac_step_run(struct ac_op *op);
/* Handles the worker's ATTEMPTED message, which has an attempt's result or error. */
void ac_step_attempted(struct ac_op *op, const Troupe__Runs__ToNode *message);
void ac_step_fail(struct ac_op *op, struct rt_bytes error, bool is_final);
bool ac_step_is_bounded(const struct ac_op *op); /* true if it has a limit on attempts or time */
/* Replaces the options and timeout of the stored step `op` by those of `now`, which is the same
 * step as the current replay has requested it. */
void ac_step_take_options(struct ac_op *op, struct ac_op *now);
/* Tells the worker that ran the step's last attempt to abort and forget that attempt. */
void ac_step_forget(struct ac_op *op);
void ac_wait_run(struct ac_op *op);
/* Asks the shard of the awaited entity to remove this wait's watch. If the request is lost, the
 * watch expires. */
void ac_wait_unwatch(struct ac_op *op);
bool ac_wait_wake(struct ac_ask *ask);
/* Returns true if `name` is in `names`, a wait's comma-separated list of event names. */
bool ac_wait_names_have(const char *names, struct rt_bytes name);

/* ---- permits.c, lenders.c ---- */
/* Returns true if the step's concurrency or rate limit allows it to start an attempt. Otherwise the
 * step's run is woken when the limit allows that. */
bool ac_permit_take(struct ac_op *op);
/* Makes the step hold one permit of its concurrency limit without requesting it, because the step's
 * attempt was already started under an earlier leader. */
void ac_permit_assume(struct ac_op *op);
/* Gives back the step's permit, or withdraws its request for one. With `lingers`, which means that
 * the attempt may still be running, the permit counts as held for AC_PERMIT_LEASE_MS more. */
void ac_permit_return(struct ac_op *op, bool lingers);
void ac_permits_stop(struct ac_runs *runs);
/* Returns why the limit is invalid, or NULL. */
const char *ac_limit_defect(const Troupe__Runs__Limit *limit);
uint64_t ac_limit_hash(const Troupe__Runs__Limit *limit);
bool ac_limit_is_same(const Troupe__Runs__Limit *a, const Troupe__Runs__Limit *b);
void ac_lender_borrow(struct ac_run_shard *shard, struct ac_call *call);
void ac_lenders_leave(struct ac_run_shard *shard);

/* ---- watches.c ---- */
/* Returns false, with the call failed, if the watch is malformed. */
bool ac_watch_check(
	const Troupe__Runs__Watch *watch, const struct ac_runs *runs, struct ac_call *call);
bool ac_watches_store(struct ac_ask *ask);
void ac_watches_record(struct ac_run_shard *shard, uint64_t offset, const struct ps_record *record);
void ac_watches_run(struct ac_run_shard *shard);
bool ac_watches_are_busy(const struct ac_run_shard *shard);
/* Returns why the runs that wait for this shard's events are not woken, or NULL. */
const char *ac_watches_problem(const struct ac_run_shard *shard);
void ac_watches_leave(struct ac_run_shard *shard);
extern const struct ac_load_kind ac_load_watches;

/* ---- rows.c ---- */
/* Marks the run's row dirty. The row is written at once if `is_urgent`, and otherwise soon. */
void ac_run_changed(struct ac_run *run, bool is_urgent);
void ac_partition_flush_in(struct ac_partition *partition, uint64_t after_ms);
/* Notes that the partition's next record depends on the record at `offset` in `shard`. */
void ac_partition_add_cause(struct ac_partition *partition, uint32_t shard, uint64_t offset);
/* Writes the changed runs of a partition (one process manager in one shard), and advances its
 * checkpoint. Returns false if it cannot write now. */
bool ac_partition_flush(struct ac_partition *partition);
/* Like ac_partition_flush, but may postpone writing a run that a worker is busy with, so that one
 * write also covers the run's next change. */
void ac_partition_flush_due(struct ac_partition *partition);
/* Returns true if the partition should be flushed now, because its checkpoint could then advance
 * past the oldest run that holds it back. If a flush is already scheduled, returns true only if
 * that run is queued behind another run. */
bool ac_partition_must_pass(const struct ac_partition *partition);
/* Notes that the record being built depends on the record at `offset` in the shard `other`. */
void ac_run_rows_add_cause(struct ac_run_shard *shard, uint32_t other, uint64_t offset);
/* Returns true if runs may write about `bytes` of rows now: this node leads the shard, and the
 * shard accepts writes. While disk space is low, the bytes are charged to the disk reserve. */
bool ac_run_rows_may_write(struct ac_run_shard *shard, size_t bytes);
/* Adds a row to the log record that is being built. Runs are stored in the format of timers, so a
 * row whose due time is 0 deletes the stored row of that name. */
void ac_run_rows_add(struct ac_run_shard *shard, const struct ps_timer *row);
/* Appends the record being built, unless it is empty. Returns the shard's last offset. */
uint64_t ac_run_rows_write(struct ac_run_shard *shard);

/* ---- loads.c ---- */
void ac_loads_run(struct ac_run_shard *shard);
void ac_loads_leave(struct ac_run_shard *shard);
/* The next three functions allocate in the load's arena. */
void *ac_load_alloc(struct ac_run_load *load, size_t size);
struct rt_bytes ac_load_copy(struct ac_run_load *load, struct rt_bytes bytes);
/* Returns NULL, with load->err set, if the row is malformed. */
void *ac_load_unpack(struct ac_run_load *load, const ProtobufCMessageDescriptor *descriptor,
	struct rt_bytes what);
/* Sets up `load`, a read of runs from disk, to read the partition: one process manager's runs in
 * one shard. */
void ac_load_set_partition(struct ac_run_load *load, struct ac_partition *partition);
/* The next four functions run on a reader thread. The first two append runs to load->found, at most
 * load->most of them. */
rt_err ac_load_queue(
	struct ac_run_load *load, enum ac_run_queue queue, struct ps_due from, uint64_t until_ms);
/* Reads the entity's runs whose names begin with `prefix`, starting at the name `from`. If `queue`
 * is not AC_RUN_QUEUE_NONE, reads only runs in that queue. */
rt_err ac_load_entity(struct ac_run_load *load, struct rt_bytes entity, struct rt_bytes prefix,
	struct rt_bytes from, enum ac_run_queue queue);
/* Reads and unpacks one of the rows that belong to no entity, and are stored under the persistence
 * id AC_RUNS_PID, such as a process manager's checkpoint. *out is NULL if no row has this name. */
rt_err ac_load_own_row(struct ac_run_load *load, struct rt_bytes name,
	const ProtobufCMessageDescriptor *descriptor, void **out);
/* Returns event `seq` of a record as an EventPage in the arena; empty if the record lacks it. */
struct rt_bytes ac_load_page(struct ac_run_load *load, uint64_t offset,
	const struct ps_record *record, uint64_t seq, bool json);

/* ---- modules.c ---- */
void ac_modules_init(struct ac_runs *runs);
void ac_modules_done(struct ac_runs *runs);
struct ac_module *ac_modules_find(const struct ac_runs *runs, const char *name);
/* Once the feature `runs` is on, creates for each process manager in a C module its struct
 * ac_manager, and a session like a worker's. */
void ac_modules_run(struct ac_runs *runs);
/* Returns a registration for the module, like a worker's in the registry. The caller frees it. */
Troupe__Consumer__Registration *ac_module_registration(
	const struct ac_module *module, const Troupe__Consumer__Table *registry);
/* Handles the messages that the engine has queued for a C module's session, by calling the
 * functions of the module's process manager. */
void ac_module_serve(struct ac_run_session *session);
bool ac_module_is_full(const struct ac_module *module);
void ac_module_drop_job(struct ac_run *run);

/* ---- module_wait.c ---- */
/* Call this repeatedly while a C module's process manager waits for the cluster to enable the
 * feature `runs`. Stores the time at which the wait began in the registry of consumers, unless such
 * a time is stored already. */
void ac_module_wait_note(struct ac_module *module);
/* Returns the Unix time that ac_module_wait_note has stored, which is one minute before the module
 * began to wait for the feature `runs`. Returns 0 if none is stored, as after a brief wait. */
uint64_t ac_module_wait_since_ms(
	const struct ac_module *module, const Troupe__Consumer__Table *registry);

/* ---- renames.c ---- */
/* Looks for a process manager's former name: one that the node no longer has, and under which code
 * with the hash `likeness` has handled this shard's events. If the process manager has a
 * checkpoint, `own`, looks instead for such a name that has started after it. Runs on a reader
 * thread. */
rt_err ac_renames_find(struct ac_run_load *load, const struct ac_registry *registry,
	uint64_t likeness, const Troupe__Rows__Checkpoint *own, struct ac_rename *out);
/* Stores the C module's current code hash in the process manager's checkpoint. A rename is later
 * detected as a new name with the same hash. Call it when the process manager's state in a shard
 * has been loaded. */
void ac_renames_check(struct ac_partition *partition);
/* Writes a message that says why a module's process manager gets no events if it appears to have
 * been renamed, and what the operator should do. */
void ac_renames_explain(const struct ac_partition *partition, char *out, size_t size);
bool ac_ask_start(struct ac_ask *ask);

/* ---- adoption.c ---- */
/* Returns false while the commands and steps that an older node or worker began for the run's event
 * are still being read from the built-in entity type "$journal" (process/journal.h). */
bool ac_adoption_is_done(struct ac_run *run);
/* Returns the earliest time at which a node or worker of an older Troupe version may have sent
 * commands for the run's event. Returns 0 if none can have, or if an operator has accepted the risk
 * with the command Continue (runs.proto). */
uint64_t ac_adoption_doubt_ms(const struct ac_run *run);
void ac_adoption_drop(struct ac_run *run);
/* Reads from `table` which events beyond the process manager's checkpoint are already finished.
 * Nodes recorded these before the feature `runs` was enabled. ac_adoption_has_finished tests
 * whether an event is among them. */
void ac_adoption_take_finished(struct ac_manager *manager, const Troupe__Consumer__Table *table);
bool ac_adoption_has_finished(const struct ac_manager *manager, uint32_t shard, uint64_t offset);

/* ---- redo.c ---- */
/* Resends the run's commands that were lost in a `troupe cluster recover`, if any. Returns true if
 * the run may go on. */
bool ac_redo_is_done(struct ac_run *run);
/* After a recovery, a command may have taken effect although the run's stored operation for it is
 * lost (Head.unjournaled). These two halt the run and return false if its function now sends the
 * command with that number to another entity, or ends without sending it. */
bool ac_redo_admits(struct ac_run *run, struct ac_op *op);
bool ac_redo_may_end(struct ac_run *run);

/* ---- asks.c, lists.c, status.c ---- */
/* Takes ownership of the call and its message, and retries `handle` until it returns true. */
void ac_ask_add(struct ac_run_shard *shard, struct ac_call *call, void *message,
	bool (*handle)(struct ac_ask *ask));
void ac_asks_run(struct ac_run_shard *shard);
void ac_asks_wake(struct ac_run_shard *shard);
void ac_asks_leave(struct ac_run_shard *shard);
/* Wakes the calls that wait for this run. Returns true if there are any. */
bool ac_asks_notify(const struct ac_run *run);
void ac_ask_wake(struct ac_ask *ask);
/* Returns true once the disk read that the call `ask` needs is done, and otherwise requests that
 * read. `kind` has the callbacks that carry it out, which get the call as load->ask. If the call
 * ends before the read does, kind->finish does not run. After kind->finish, loads.c calls
 * ac_ask_loaded, which marks the read as done and wakes the call. */
bool ac_ask_is_loaded(struct ac_ask *ask, const struct ac_load_kind *kind);
void ac_ask_loaded(struct ac_ask *ask);
/* Delays the call's response until everything that the shard has written is committed. */
void ac_ask_answer_later(struct ac_ask *ask);
/* Returns the loaded state, in this shard, of the process manager that the call names. Returns NULL
 * if the call must wait, or if it has failed, in which case ask->is_done is set. */
struct ac_partition *ac_ask_partition(struct ac_ask *ask);
/* Returns false, with the call failed, unless the caller's token covers the entity. */
bool ac_ask_may(struct ac_ask *ask, enum ac_verb verb, struct rt_bytes entity);
bool ac_ask_wait(struct ac_ask *ask);
bool ac_ask_result(struct ac_ask *ask);
bool ac_ask_change(struct ac_ask *ask); /* handles Cancel, Skip and Continue */
bool ac_ask_list(struct ac_ask *ask);
/* handles a Runs call that lists the runs of the events at one log offset */
bool ac_ask_list_at(struct ac_ask *ask);
bool ac_ask_status(struct ac_ask *ask);
extern const struct ac_load_kind ac_load_asks;
/* Responds to the call with the runs that handle the events at the log offset that its request (the
 * Ask message) names. */
void ac_lists_reply_at(struct ac_ask *ask, struct ac_partition *partition, bool with_results);

/* ---- describe.c ---- */
struct ac_run_view {
	struct rt_bytes process, entity;
	uint32_t shard;
	bool with_operations, with_result;
};
/* Describes a run for operators, in the arena. */
Troupe__Runs__Run *ac_run_describe(
	const struct ac_run *run, const struct ac_run_view *view, struct rt_arena *arena);
/* The next two functions need run->partition, the process manager's state in the run's shard, to be
 * set. */
struct ac_run_view ac_run_view_of(const struct ac_run *run, bool with_operations);
Troupe__Runs__Run *ac_run_describe_own(
	const struct ac_run *run, bool with_operations, struct rt_arena *arena);
#define AC_RUN_LABEL (4 * PR_ID_MAX + 37u)
/* Writes "NAME SHARD:OFFSET", the arguments that name the run in `troupe process skip` and similar
 * commands. Returns `out`. */
const char *ac_run_label(const struct ac_run *run, char out[AC_RUN_LABEL]);
const char *ac_run_state(const struct ac_run *run);
bool ac_run_is_stuck(const struct ac_run *run);

#endif

/*
 * runs_core.h - private declarations of actors/consumer/runs/.
 *
 *   runs.c        life cycle, the dispatch of calls, and the loop
 *   manager.c     a process manager on this thread: its registration, and which worker gets a run
 *   sessions.c    the calls Open, Poll and Send
 *   partition.c   a process manager in one shard: its runs in memory, and the order within an entity
 *   triggers.c, stored_runs.c   fill a partition from events, and from rows
 *   run.c         the states of a run; endings.c ends it
 *   ops.c         operations, and the order of their outcomes
 *   replay.c      matches a worker's operations against the journal, and delivers outcomes
 *   commands.c, steps.c, waits.c   carry out the operations
 *   permits.c     borrows the permits of limits; lenders.c lends them
 *   watches.c     tells runs in any shard of the events that they wait for in this one
 *   rows.c        writes runs and checkpoints to the log
 *   loads.c       reads rows and records, one job at a time for each shard
 *   modules.c     stands in for a worker of the node's C modules; module_status.c reports on them
 *   renames.c     holds a module's process manager whose name has changed
 *   adoption.c    copies the journal of an event that was begun before the feature `runs`
 *   redo.c        sends commands again that a recovery has lost
 *   asks.c, lists.c, status.c, describe.c   the calls of clients and operators
 *
 * Nothing here chains callbacks. An input changes state and wakes a run or the loop, which then does
 * whatever that state allows.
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
/* Returns the longest prefix of at most AC_RUN_TEXT bytes that may go into a protobuf string. */
struct rt_bytes ac_runs_text(struct rt_bytes value);
struct rt_bytes ac_runs_valid_text(struct rt_bytes value, size_t most);
/* Replaces an owned string, which may be NULL or protobuf's empty string. An empty value leaves that
 * empty string. */
void ac_runs_keep_string(char **text, struct rt_bytes value);
void ac_runs_keep_text(char **text, struct rt_bytes value); /* keeps ac_runs_text of the value */
void ac_runs_keep_bytes(ProtobufCBinaryData *data, struct rt_bytes value);
/* Returns true if one of the lines is a permission with this verb that covers the entity and, for
 * commands, all their names. No lines allow everything. */
bool ac_runs_may(struct rt_bytes permissions, enum ac_verb verb, struct rt_bytes entity);
/* Sends a call to the runs of a shard. */
void ac_runs_request(struct ac_runs *runs, struct ac_request **slot, uint32_t shard,
	const ProtobufCMessage *message, ac_request_done *done, void *owner);

/* ---- manager.c ---- */
/* Returns the process manager, and creates it if necessary. Returns NULL, with the call failed, if the
 * name is invalid or there are too many. */
struct ac_manager *ac_manager_get(struct ac_runs *runs, const char *name, struct ac_call *call);
struct ac_manager *ac_manager_new(struct ac_runs *runs, const char *name);
struct ac_manager *ac_manager_find(const struct ac_runs *runs, struct rt_bytes name);
void ac_manager_free(struct ac_manager *manager);
/* Starts a refresh, and returns the value that `refreshed` has after it. */
uint64_t ac_manager_refresh(struct ac_manager *manager);
void ac_manager_run(struct ac_manager *manager);
/* Frees a process manager that is not registered and that nothing has used for a while. */
void ac_manager_tick(struct ac_manager *manager);
/* Wakes all runs in memory. With `retries`, halted ones are replayed at once. */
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
/* Returns the worker of an older release that is to try a run after this many halts, or NULL. */
struct ac_run_session *ac_manager_older(const struct ac_manager *manager, uint32_t failures);
struct ac_run_session *ac_manager_session(const struct ac_manager *manager, uint64_t worker);
bool ac_run_selection_has(const struct ac_run_selection *selection, const struct ps_record *record);

/* ---- sessions.c ---- */
bool ac_run_session_open(struct ac_ask *ask);
/* Takes the Join. `in` has the worker's token and permissions. */
struct ac_run_session *ac_run_session_new(struct ac_manager *manager,
	const Troupe__Runs__Open *open, Troupe__Consumers__Join *join, const struct pr_call *in);
/* Returns the session's run with this ticket, or NULL if that execution is over. */
struct ac_run *ac_run_session_run(const struct ac_run_session *session, uint64_t ticket);
void ac_run_session_take(struct ac_run *run, const Troupe__Runs__ToNode *message);
/* Wakes the shards whose runs wait for a session to have capacity. */
void ac_run_sessions_wake_ready(const struct ac_manager *manager);
void ac_run_session_poll(struct ac_run_shard *shard, struct ac_call *call);
void ac_run_session_send(struct ac_run_shard *shard, struct ac_call *call);
enum ac_run_session_end {
	AC_SESSION_LEFT,    /* no attempt is running */
	AC_SESSION_DROPPED, /* the worker may go on with another session */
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
/* Drops all that is in memory. What is not written yet is lost, as it is in a crash. */
void ac_partition_free(struct ac_partition *partition);
void ac_partition_run(struct ac_partition *partition);
void ac_partition_record(
	struct ac_partition *partition, uint64_t offset, const struct ps_record *record);
/* Goes on from the position in process/NAME, if that is ahead. */
void ac_partition_follow_progress(struct ac_partition *partition);
/* Returns the next run in memory at this offset after `after`, which may be NULL. */
struct ac_run *ac_partition_find(
	const struct ac_partition *partition, uint64_t offset, const struct ac_run *after);
struct ac_run *ac_partition_find_at(
	const struct ac_partition *partition, uint64_t offset, uint32_t index);
/* Returns the run of these rows, and brings it into memory if it is not there. */
struct ac_run *ac_partition_take(struct ac_partition *partition, const struct ac_found *found);
/* Lets the entity's later runs start. */
void ac_partition_release(struct ac_run *run);
void ac_run_entity_changed(struct ac_run_entity *entity);
void ac_run_entity_tidy(struct ac_run_entity *entity);
/* Takes the runs out of memory that have nothing to do but are only rows. */
void ac_partition_retire(struct ac_partition *partition);
/* Returns true if the partition is about to read the events up to this offset. */
bool ac_partition_is_reading(const struct ac_partition *partition, uint64_t offset);
/* Returns the shortest time for which the partition has kept an ended run. */
uint64_t ac_partition_keep_ms(const struct ac_partition *partition);
/* Returns the offset up to which all runs have ended or are released. */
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
/* While the run advances: return true if the time has come, and otherwise make it advance again then. */
bool ac_run_is_time(struct ac_run *run, uint64_t cluster_ms);
bool ac_run_is_after(struct ac_run *run, uint64_t monotonic_ms);
void ac_run_add_bytes(struct ac_run *run, size_t bytes);
/* Gives the run to a worker, unless the worker cannot take it, in which case the run halts. */
void ac_run_start(struct ac_run *run, struct ac_run_session *session);
/* Ends the execution in the worker, without telling the worker. */
void ac_run_detach(struct ac_run *run);
/* Ends the execution in the worker, if there is one, and tells the worker. */
void ac_run_evict(struct ac_run *run, const char *error);
/* Ends a halt, because a replay has got past it. */
void ac_run_recover(struct ac_run *run);
void ac_run_halt(struct ac_run *run, bool differs, const char *format, ...) RT_PRINTF(3, 4);
void ac_run_note_error(struct ac_run *run, struct rt_bytes error);
/* Takes the worker's END. */
void ac_run_finish(struct ac_run *run, const Troupe__Runs__ToNode *message);
/* Ends the run now, whatever it is doing. */
void ac_run_end(struct ac_run *run, Troupe__Runs__Ending ending);
void ac_run_skip(struct ac_run *run);
/* Returns the queue that the run's row belongs in, and its due time there. */
enum ac_run_queue ac_run_queue_of(const struct ac_run *run, uint64_t *out_due_ms);
/* Returns true if, for AC_RUN_STALL_MS, an operation has been failing, or the function has hung outside
 * all operations. */
bool ac_run_is_retrying(const struct ac_run *run);

/* ---- ops.c ---- */
struct ac_op *ac_op_new(const Troupe__Rows__Op *row);
void ac_op_free(struct ac_op *op);
/* Copies the payload, metadata, traceparent and `by`. */
void ac_op_set_content(struct ac_op *op, const Troupe__Rows__Op *row);
/* Once the outcome is committed, tells the worker or the shard that still has a part of the operation. */
void ac_op_clean_up(struct ac_op *op);
/* Appends the operation to the journal in memory. */
void ac_op_append(struct ac_run *run, struct ac_op *op);
/* Notes that the row has changed. With `gates`, it is written at once, and the operation waits for
 * the commit. */
void ac_op_changed(struct ac_op *op, bool gates);
/* Gives a pending operation its outcome, and stops what it was doing. */
void ac_op_settle(struct ac_op *op, Troupe__Runs__Outcome outcome);
/* Notes a failure of op->request, and sets the time of its retry. */
void ac_op_failed(struct ac_op *op, const struct ac_call *call);
/* Returns false, having noted a failure, if an event or a reply is too large to be an outcome. */
bool ac_op_can_keep(struct ac_op *op, struct rt_bytes outcome);
/* Does what is due for all operations of the run. */
void ac_ops_run(struct ac_run *run);
const Troupe__Journal__Entry *ac_op_entry(struct ac_op *op);
/* Describes the operation for a message, and how it differs from `other`, which may be NULL. */
void ac_op_describe(struct ac_op *op, struct ac_op *other, char out[AC_ENTRY_TEXT]);

/* ---- replay.c ---- */
/* Takes an operation of the worker. */
void ac_replay_claim(struct ac_run *run, const Troupe__Runs__ToNode *message);
/* Returns the journal's operation with this number in the worker, or NULL. */
struct ac_op *ac_replay_op(const struct ac_run *run, uint32_t number);
void ac_replay_cancel(struct ac_run *run, uint32_t number);
/* Admit the held operations or halt the run, and deliver outcomes. */
void ac_replay_admit(struct ac_run *run);
void ac_replay_deliver(struct ac_run *run);
/* Halts the run, and returns false, if it ends without an operation that it has replaced. */
bool ac_replay_may_end(struct ac_run *run);
/* Limits an operator's Continue to the differences so far, because the run may outlive further deploys. */
void ac_replay_end_continue(struct ac_run *run);
void ac_replay_reset(struct ac_run *run);

/* ---- commands.c, steps.c, waits.c ---- */
#define AC_RUN_COMMAND_ID 16u
#define AC_RUN_STEP_KEY   32u
void ac_command_id(const struct ac_run *run, uint32_t slot, uint8_t out[AC_RUN_COMMAND_ID]);
void ac_command_run(struct ac_op *op);
void ac_command_send(struct ac_op *op, ac_request_done *done);
/* Copies a final response into the row, apart from its outcome. */
void ac_command_take_response(struct ac_op *op, const struct pr_answer *out);
bool ac_ask_remembers(struct ac_ask *ask);
void ac_step_run(struct ac_op *op);
/* Takes the worker's ATTEMPTED. */
void ac_step_attempted(struct ac_op *op, const Troupe__Runs__ToNode *message);
void ac_step_fail(struct ac_op *op, struct rt_bytes error, bool is_final);
bool ac_step_is_bounded(const struct ac_op *op); /* by tries or a timeout */
/* Takes the options with which a replay has repeated a step. */
void ac_step_take_options(struct ac_op *op, struct ac_op *now);
/* Tells the worker that has had an attempt to abort and forget it. */
void ac_step_forget(struct ac_op *op);
void ac_wait_run(struct ac_op *op);
/* Asks the entity's shard to remove the watch. If that is lost, the watch expires. */
void ac_wait_unwatch(struct ac_op *op);
bool ac_wait_wake(struct ac_ask *ask);
/* Returns true if the name is one of a wait's names. */
bool ac_wait_names_have(const char *names, struct rt_bytes name);

/* ---- permits.c, lenders.c ---- */
/* Returns true if the step may start an attempt. Otherwise its run is woken when it may. */
bool ac_permit_take(struct ac_op *op);
/* Counts an attempt that an earlier leader has started. */
void ac_permit_assume(struct ac_op *op);
/* With `lingers`, the attempt may still be running, so the permit stays taken for a lease. */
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
/* Notes that the run's row has changed. It is written at once if `is_urgent`, and otherwise soon. */
void ac_run_changed(struct ac_run *run, bool is_urgent);
void ac_partition_flush_in(struct ac_partition *partition, uint64_t after_ms);
/* Notes that the next record rests on a record of another shard. */
void ac_partition_add_cause(struct ac_partition *partition, uint32_t shard, uint64_t offset);
/* Writes the changed runs, and moves the checkpoint. Returns false if nothing may be written now. */
bool ac_partition_flush(struct ac_partition *partition);
/* Does the same, but leaves out the runs whose functions are about to change them again. */
void ac_partition_flush_due(struct ac_partition *partition);
/* Returns true if the checkpoint can pass the first run of the window, and no flush is coming for that. */
bool ac_partition_must_pass(const struct ac_partition *partition);
/* Notes that the record that is being built rests on a record of another shard. */
void ac_run_rows_add_cause(struct ac_run_shard *shard, uint32_t other, uint64_t offset);
/* Returns true if the shard may get about this many bytes of rows now. */
bool ac_run_rows_may_write(struct ac_run_shard *shard, size_t bytes);
/* Adds a row to the record that is being built. A row without a due time is cleared. */
void ac_run_rows_add(struct ac_run_shard *shard, const struct ps_timer *row);
/* Appends that record, unless it is empty, and returns the shard's last offset. */
uint64_t ac_run_rows_write(struct ac_run_shard *shard);

/* ---- loads.c ---- */
void ac_loads_run(struct ac_run_shard *shard);
void ac_loads_leave(struct ac_run_shard *shard);
/* These three allocate in the load's arena. */
void *ac_load_alloc(struct ac_run_load *load, size_t size);
struct rt_bytes ac_load_copy(struct ac_run_load *load, struct rt_bytes bytes);
/* Returns NULL, with load->err set, if the row is malformed. */
void *ac_load_unpack(struct ac_run_load *load, const ProtobufCMessageDescriptor *descriptor,
	struct rt_bytes what);
/* Makes the load one for this partition's runs. */
void ac_load_set_partition(struct ac_run_load *load, struct ac_partition *partition);
/* The next four run on the reader thread. The first two add to load->found, up to load->most runs. */
rt_err ac_load_queue(
	struct ac_run_load *load, enum ac_run_queue queue, struct ps_due from, uint64_t until_ms);
/* Reads the entity's runs whose names begin with `prefix`, from the name `from` on. If `queue` is not
 * AC_RUN_QUEUE_NONE, reads only runs in that queue. */
rt_err ac_load_entity(struct ac_run_load *load, struct rt_bytes entity, struct rt_bytes prefix,
	struct rt_bytes from, enum ac_run_queue queue);
/* Reads a row of AC_RUNS_PID. *out is NULL if there is none. */
rt_err ac_load_own_row(struct ac_run_load *load, struct rt_bytes name,
	const ProtobufCMessageDescriptor *descriptor, void **out);
/* Returns one event of a record as an EventPage in the arena, or nothing if the record lacks it. */
struct rt_bytes ac_load_page(struct ac_run_load *load, uint64_t offset,
	const struct ps_record *record, uint64_t seq, bool json);

/* ---- modules.c ---- */
void ac_modules_init(struct ac_runs *runs);
void ac_modules_done(struct ac_runs *runs);
struct ac_module *ac_modules_find(const struct ac_runs *runs, const char *name);
/* Gives each module its process manager and its session, once the feature `runs` is on. */
void ac_modules_run(struct ac_runs *runs);
/* Returns what the registry would have for a worker. The caller frees it. */
Troupe__Consumer__Registration *ac_module_registration(const struct ac_module *module);
/* Runs the module's functions for the messages of its session. */
void ac_module_serve(struct ac_run_session *session);
bool ac_module_is_full(const struct ac_module *module);
void ac_module_drop_job(struct ac_run *run);

/* ---- renames.c ---- */
/* On the reader thread: returns a process manager that the node no longer has, and that has handled
 * events of the shard with this likeness. The name is empty if there is none. */
rt_err ac_renames_find(struct ac_run_load *load, const struct ac_registry *registry,
	uint64_t likeness, char out[AC_PROCESS_NAME_MAX + 1]);
/* Holds a partition that has just been loaded, or stores the likeness of its module. */
void ac_renames_check(struct ac_partition *partition);
/* Says why a held partition gets no events, and what to do. */
void ac_renames_explain(const struct ac_partition *partition, char *out, size_t size);
bool ac_ask_start(struct ac_ask *ask);

/* ---- adoption.c ---- */
/* Returns false while the run's journal is being read from "$journal". */
bool ac_adoption_is_done(struct ac_run *run);
void ac_adoption_drop(struct ac_run *run);
/* Takes the table of the events that the old engine has finished beyond its checkpoint. */
void ac_adoption_take_finished(struct ac_manager *manager, const Troupe__Consumer__Table *table);
bool ac_adoption_has_finished(const struct ac_manager *manager, uint32_t shard, uint64_t offset);

/* ---- redo.c ---- */
/* Does what a recovery has left for a run of an entity with `has_redo`. Returns true if it may go on. */
bool ac_redo_is_done(struct ac_run *run);
/* Halt the run, and return false, if a new operation or its end contradicts Head.unjournaled. */
bool ac_redo_admits(struct ac_run *run, struct ac_op *op);
bool ac_redo_may_end(struct ac_run *run);

/* ---- asks.c, lists.c, status.c ---- */
/* Takes the call and its message, and runs `handle` until that returns true. */
void ac_ask_add(struct ac_run_shard *shard, struct ac_call *call, void *message,
	bool (*handle)(struct ac_ask *ask));
void ac_asks_run(struct ac_run_shard *shard);
void ac_asks_wake(struct ac_run_shard *shard);
void ac_asks_leave(struct ac_run_shard *shard);
/* Wakes the calls that wait for this run, and returns true if there are some. */
bool ac_asks_notify(const struct ac_run *run);
void ac_ask_wake(struct ac_ask *ask);
/* Returns true once the call's read is done, and otherwise asks for it. The kind finds the call in
 * load->ask, and its `finish` calls ac_ask_loaded. */
bool ac_ask_is_loaded(struct ac_ask *ask, const struct ac_load_kind *kind);
void ac_ask_loaded(struct ac_ask *ask);
/* Sends the call's response once all that the shard has written is committed. */
void ac_ask_answer_later(struct ac_ask *ask);
/* Returns the running partition that the call's Ask names, or NULL if the call has to wait or, with
 * `is_done`, has failed. */
struct ac_partition *ac_ask_partition(struct ac_ask *ask);
/* Returns false while the runs at the Ask's offset are not all in memory. */
bool ac_ask_has_runs(struct ac_ask *ask, struct ac_partition *partition);
/* Returns false, with the call failed, unless the caller's token covers the entity. */
bool ac_ask_may(struct ac_ask *ask, enum ac_verb verb, struct rt_bytes entity);
bool ac_ask_wait(struct ac_ask *ask);
bool ac_ask_result(struct ac_ask *ask);
bool ac_ask_change(struct ac_ask *ask); /* Cancel, Skip and Continue */
bool ac_ask_list(struct ac_ask *ask);
bool ac_ask_list_at(struct ac_ask *ask); /* Runs with an offset */
bool ac_ask_status(struct ac_ask *ask);
extern const struct ac_load_kind ac_load_asks;
/* Sets the call's response to the runs at the Ask's offset. */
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
/* These two are for a run in memory. */
struct ac_run_view ac_run_view_of(const struct ac_run *run, bool with_operations);
Troupe__Runs__Run *ac_run_describe_own(
	const struct ac_run *run, bool with_operations, struct rt_arena *arena);
const char *ac_run_state(const struct ac_run *run);
bool ac_run_is_stuck(const struct ac_run *run);

#endif

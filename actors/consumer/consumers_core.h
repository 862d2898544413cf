/*
 * consumers_core.h - private declarations of the consumer service (consumers.h).
 *
 *   consumers.c       life cycle, the dispatch of calls, and the loop that runs consumers
 *   claims.c          who owns a name, the order of releases, and the registry's limits
 *   registry.c        loads and saves the entries of the registry, which all home shards share
 *   handover.c        moves the consumers from the meta group to their home shards, at an upgrade
 *   session.c         Join, Poll and Report; leases; which worker gets which shard
 *   scope.c           detects that a projection's workers have other feed permissions
 *   stream.c          reads the feed ahead into a queue for each shard
 *   event_readers.c   keeps an event from a release that would misread it
 *   start_position.c  finds the feed position of "now" or of a given time
 *   projection.c      delivers transactions to projections
 *   subscription/     subscription.c keeps the position of a projection that has no database,
 *                     position_rows.c stores it in the home shard, and outlet.c adds outlets
 *   rebuild.c         decides when a projection's new tables may replace the live ones
 *   waiting_events.c  holds an event of a projection back until its causes are applied
 *   wait.c            the call Wait
 *   listing.c         the state of a consumer, and the call List
 *   settle.c          the variants of List that sweeps and erasures use to wait for consumers
 *   list_all.c        merges the lists of all home shards
 *   operator.c        the calls Pause, Resume, Skip, Continue, Remove and Order
 *   front.h           lists the files for process managers
 *
 * Nothing here chains callbacks. An input changes state and calls ac_consumer_wake; the loop then
 * does whatever that state allows. A call that cannot get its response yet waits as a struct
 * ac_consumer_waiter, and its handler runs again after each pass of the loop.
 */
#ifndef ACTORS_CONSUMER_CONSUMERS_CORE_H
#define ACTORS_CONSUMER_CONSUMERS_CORE_H

#include "actors/consumer/consumers_state.h"

/* ---- consumers.c ---- */
/* Creates a consumer, and takes ownership of `entry`. */
struct ac_consumer *ac_consumer_new(
	struct ac_consumers *host, Troupe__Consumer__Registration *entry);
void ac_consumer_free(struct ac_consumer *consumer);
/* Returns the registered process manager with this name, or NULL. */
struct ac_consumer *ac_consumers_find_process(struct ac_consumers *host, const char *name);
/* These schedule a pass of the loop: for the waiting calls only, or for this consumer too. */
void ac_consumers_wake(struct ac_consumers *host);
void ac_consumer_wake(struct ac_consumer *consumer);
void ac_consumers_answer(struct ac_consumers *host, struct ac_call *call);
uint32_t ac_consumers_home_of(struct rt_bytes name, uint32_t shard_count);
/* Fails all waiting calls, with an error that makes their callers retry. */
void ac_consumers_give_up(struct ac_consumers *host);
/* Fails the call. Returns true, so that a handler can `return ac_consumers_fail(...)`. */
bool ac_consumers_fail(struct ac_call *call, uint32_t code, const char *format, ...)
	RT_PRINTF(3, 4);
/* Replaces *text by a malloc'd copy of `value`, cut to 1,000 bytes at a character boundary. */
void ac_consumers_keep_text(char **text, struct rt_bytes value);
/* Replaces a string field of an unpacked protobuf message by a copy of `value`. */
void ac_consumers_set_field(char **field, struct rt_bytes value);

/* ---- registry.c ---- */
/* Starts a read of the registry of consumers if a read was requested, or else saves a registry
 * entry that has changed. */
void ac_claims_run(struct ac_consumers *host);
/* Returns true if all changed entries, and all positions written to the shard, are durable. */
bool ac_claims_are_saved(const struct ac_consumers *host);
/* Returns true if the consumers are loaded and, if `fresh` is set, the stored registry of consumers
 * was read after the waiter's call arrived. Otherwise requests a read of the registry. */
bool ac_claims_are_current(const struct ac_consumer_waiter *waiter, bool fresh);
/* Returns the registry entry of a process manager, or NULL. If another shard's leader serves that
 * process manager, the entry is only as recent as the last read of the registry. */
const Troupe__Consumer__Registration *ac_claims_find_process(
	struct ac_consumers *host, const char *name);
/* Discards the cached registry, because leadership has ended. */
void ac_claims_unload(struct ac_consumers *host);
/* Unpacks a row of the registry. The caller frees the entry. Returns NULL if it is malformed. */
Troupe__Consumer__Registration *ac_claims_unpack(const Troupe__Consumer__Row *row);

/* ---- handover.c ---- */
/* Returns false if the call must go to another instance of the consumer service. The meta group's
 * instance serves all consumers until the feature `runs` is on; then each consumer is served by the
 * shard that its name hashes to. */
bool ac_handover_admits(const struct ac_consumers *host, const struct ac_call *call);
/* Returns true for the consumer service on the meta group's leader once the feature `runs` is on.
 * Its loop then calls ac_handover_run, which moves the consumers to the leaders of data shards,
 * instead of running consumers, until none is left. */
bool ac_handover_has_begun(const struct ac_consumers *host);
void ac_handover_run(struct ac_consumers *host);
/* Returns true if the consumer's home shard (the shard that takes over serving it) must delay
 * loading, because the meta group's leader has yet to save this entry as handed over. */
bool ac_handover_awaits(struct ac_consumers *host, const Troupe__Consumer__Registration *entry);
/* Forwards a worker's Report to the meta group, while the consumer is still moving from there to
 * this shard. */
void ac_handover_relay(struct ac_consumer_waiter *waiter);

/* ---- claims.c ---- */
/* Returns true if the limits of the registry, of its token and of outlets allow the consumer, and
 * if it would not share its command ids with another process manager. */
bool ac_claims_fits(const struct ac_consumer *consumer);
/* Returns the number of outlets in the cluster, including those that other shards serve. */
uint32_t ac_claims_count_outlets(const struct ac_consumers *host);
/* Returns the consumer for a Join, and creates it if necessary. Fails the call and returns NULL if
 * the name is taken or the registry is full. */
struct ac_consumer *ac_claims_admit(struct ac_consumers *host, const char *name,
	const Troupe__Consumers__Join *join, struct ac_call *call, bool is_first_try);
/* Records the release of an admitted Join, and returns its number. */
uint32_t ac_claims_record(struct ac_consumer *consumer, const Troupe__Consumers__Join *join);
/* Returns the release of the workers to which the consumer's shards are assigned or, if no shard is
 * assigned, the newest release. */
const Troupe__Consumer__Release *ac_claims_current(const struct ac_consumer *consumer);
/* Returns true if the consumer has the key's name, kind and database, in any generation. */
bool ac_claims_is_of(const struct ac_consumer *consumer, const Troupe__Consumer__Registration *key);
void ac_claims_remove(struct ac_consumer *consumer);
/* Registers a rebuild that a worker of `live` has found in its database, unless that generation or a
 * later one is known. */
void ac_claims_note_unfinished(const struct ac_consumer *live, uint32_t generation);
/* Removes a projection that has no workers, if another generation or database has replaced it. */
void ac_claims_forget_replaced(struct ac_consumer *consumer);

/* ---- session.c ---- */
/* The handlers of calls, here and below, return false while the call has to wait. */
bool ac_consumer_join(struct ac_consumer_waiter *waiter);
bool ac_consumer_poll(struct ac_consumer_waiter *waiter);
bool ac_consumer_report(struct ac_consumer_waiter *waiter);
bool ac_consumer_step(struct ac_consumer_waiter *waiter);
bool ac_consumer_record(struct ac_consumer_waiter *waiter);
/* Fills in a Join's defaults. Fails the call and returns false if a field is invalid. */
bool ac_consumer_check_join(Troupe__Consumers__Join *join, struct ac_call *call);
/* Returns the session with this id. Fails the call and returns NULL if the session has ended or
 * belongs to another caller. */
struct ac_consumer_session *ac_consumer_session_find(
	struct ac_consumer_waiter *waiter, uint64_t id);
void ac_consumer_session_end(struct ac_consumer_session *session, const char *why);
/* Returns true if session `a` runs a newer release than session `b`. */
bool ac_consumer_session_is_newer(
	const struct ac_consumer_session *a, const struct ac_consumer_session *b);
/* Ends the consumer's sessions whose lease has expired, divides the shards among the remaining
 * workers, and starts reading the feed (ac_stream_open). */
void ac_consumer_assign(struct ac_consumer *consumer);
/* Responds to the polls for which there is work, and to polls that have timed out. */
void ac_consumer_serve(struct ac_consumer *consumer);

/* ---- scope.c ---- */

/* Parses feed permissions, one on each line. The caller frees the result, which has its own copy of
 * the text. */
struct ac_permission *ac_scope_parse(struct rt_bytes text, uint32_t *count);
/* Returns true if `permissions`, the feed permissions of a joining worker's token, exclude entities
 * whose events the consumer has received so far. */
bool ac_scope_is_narrowed(const struct ac_consumer *consumer, const Troupe__Consumers__Join *join,
	struct rt_bytes permissions);
/* Records the feed permissions of a joining worker. Sets `scope_has_changed` in the consumer's
 * registration if they cover a different set of entities than the permissions recorded before. */
void ac_scope_note(struct ac_consumer *consumer, const Troupe__Consumers__Join *join,
	struct rt_bytes permissions);
/* Clears the entry's `scope_has_changed`, and records the current workers' feed permissions as the
 * consumer's. Leaves the entry's `has_skipped` unchanged. */
void ac_scope_reset(struct ac_consumer *consumer);

/* ---- stream.c ---- */
/* Initializes a selection, which says what events a worker follows and may read, from the fields
 * `types`, `tag`, `json`, `forgets` and `changes` of the worker's Join call. */
void ac_selection_init(struct ac_selection *selection, const Troupe__Consumers__Join *join,
	struct rt_bytes permissions);
void ac_selection_done(struct ac_selection *selection);
bool ac_selection_equal(const struct ac_selection *a, const struct ac_selection *b);
/* Opens the consumer's stream (its reader of the feed), which must be closed. In each shard,
 * reading begins at the offset in that shard's field `origin`. */
void ac_stream_open(struct ac_consumer *consumer, const struct ac_selection *selection);
/* Closes the consumer's stream (its reader of the feed): rewinds the consumer, and drops all queued
 * events. Does nothing if the stream is already closed. */
void ac_stream_close(struct ac_consumer *consumer);
/* Reads ahead in the feed, for each shard whose queue of events has capacity. */
void ac_stream_run(struct ac_consumer *consumer);
/* Starts the next read of the feed soon and without long polling, because a caller waits for a
 * shard's read offset (`read`) to advance. */
void ac_stream_hurry(struct ac_consumer *consumer);
/* Lets a projection continue without the events that sweeps have removed so far. */
void ac_stream_accept_removals(struct ac_consumer *consumer);
void ac_stream_remove(struct ac_consumer *consumer, struct ac_queued_event *pending);
/* Parses the position at which a page of the feed ends; `marks` may be NULL. Returns false if the
 * position is malformed. */
bool ac_stream_page_end(
	const struct pr_page *page, uint32_t shard_count, uint64_t *offsets, uint32_t *marks);
/* Stops the consumer, because its position does not fit the log. Takes ownership of `why`. */
void ac_stream_set_gone(struct ac_consumer *consumer, char *why);

/* ---- event_readers.c ---- */
/* Returns true if this node's copy of the catalog has the releases that wrote the consumer's queued
 * events. Otherwise starts a read of the catalog, and wakes the consumer afterwards. */
bool ac_readers_are_ready(struct ac_consumer *consumer);

/* ---- start_position.c ---- */
/* Starts a search for the feed position just before the first events of `time_ms`. If that is 0,
 * searches for the end of the feed. */
struct ac_start *ac_start_new(struct ac_consumer *consumer, uint64_t time_ms);
/* Continues the search for a feed position that ac_start_new began, and wakes the consumer after
 * each read. Returns an offset for each shard, or NULL until the search is complete. */
const uint64_t *ac_start_run(struct ac_start *start);
/* Continues the search for the consumer's start position (consumer->start), if there is one.
 * Returns true when the search has just ended; each shard's `origin` then holds the offset at which
 * reading starts. */
bool ac_start_find_origin(struct ac_consumer *consumer);
void ac_start_free(struct ac_start **start); /* sets *start to NULL; it may already be NULL */

/* ---- the files of front.h ---- */
/* Creates consumer->front, the state with which the service handles the calls for a new process
 * manager (front.h). */
void ac_front_init(struct ac_consumer *consumer);
void ac_front_done(struct ac_consumer *consumer);
/* Returns true if a worker of this release is connected to any run engine. */
bool ac_front_runs_release(const struct ac_consumer *consumer, uint32_t release);
/* Returns false while a List call still waits for the engines to report the status of the process
 * managers that it lists. */
bool ac_front_are_surveyed(struct ac_consumer_waiter *waiter);
const char *ac_front_state(const struct ac_consumer *consumer);
/* Adds the status that the run engines have reported to the consumer's entry in a Listing. */
void ac_front_describe(const struct ac_consumer *consumer, Troupe__Consumers__Consumer *out,
	struct rt_arena *arena);
bool ac_front_start(struct ac_consumer_waiter *waiter);
bool ac_front_offsets(struct ac_consumer_waiter *waiter);
bool ac_front_store_skip(struct ac_consumer_waiter *waiter);

/* ---- projection.c ---- */
/* Prepares the projection to read the feed again. Drops its references to the queued events, which
 * the feed reader (stream.c) frees next, and sets each shard's `origin`, the offset at which
 * reading resumes. */
void ac_consumer_projection_rewind(struct ac_consumer *consumer);
/* Adopts the position that the worker with this Join has found in the projection's database. */
void ac_consumer_projection_set_position(
	struct ac_consumer *consumer, const Troupe__Consumers__Join *join, const char *position);
/* Returns, as malloc'd text, the projection's stored feed position or, if `to` is true, the
 * position that it will have after the current delivery. */
char *ac_consumer_projection_print(const struct ac_consumer *consumer, bool to);
/* Marks a failing event to be parked (dead-lettered) with its next delivery. */
void ac_consumer_projection_park(struct ac_consumer *consumer, struct ac_queued_event *pending);

/* ---- subscription.c ---- */
/* A subscription has no database, so this fills in the reserved database name and the generation in
 * its Join. Fails the call and returns false if the Join is invalid, or if the cluster does not
 * support subscriptions yet. */
bool ac_subscription_check(
	const struct ac_consumers *host, Troupe__Consumers__Join *join, struct ac_call *call);
/* Makes a new consumer a subscription. It starts at `position` or, if that is empty, where the Join
 * says. */
void ac_subscription_begin(
	struct ac_consumer *consumer, const Troupe__Consumers__Join *join, const char *position);
/* Records a new subscription's start position. Call it once the search for that position has set
 * `origin`, the start offset, for each of the consumer's shards. */
void ac_subscription_set_origin(struct ac_consumer *consumer);
/* Resumes a subscription from the position in its registry entry, unless that position belongs to
 * another cluster. */
void ac_subscription_resume(struct ac_consumer *consumer);
/* The next two functions do nothing unless the consumer is a subscription. */
/* Copies each shard's `stored` offset into the consumer's registry entry in memory.
 * ac_subscription_run saves that position when a save is due. */
void ac_subscription_note_position(struct ac_consumer *consumer, bool delivered);
/* Saves the position if that is due or, with `now`, at once. */
void ac_subscription_run(struct ac_consumer *consumer, bool now);
/* Executes an operator's instruction. Fails the call and returns false if it does not apply. */
bool ac_subscription_order(struct ac_consumer *consumer, const char *verb, struct ac_call *call);

/* Resumes a subscription that was just loaded from the registry. */
void ac_subscription_load(struct ac_consumer *consumer);
/* Updates or clears a subscription's position row. Call it after its registry entry was saved. */
void ac_subscription_note_saved(struct ac_consumer *consumer);
/* Returns the last position that is durable. */
const char *ac_subscription_saved_position(const struct ac_consumer *consumer);

/* ---- position_rows.c ---- */
/* Returns true once the rows that store subscriptions' positions in this shard are in memory.
 * Otherwise starts to read them. */
bool ac_position_rows_read(struct ac_consumers *host);
/* Returns the position that the shard's log stores for this subscription, or NULL if it has none.
 * The text is valid until ac_position_rows_prune, which deletes the stored positions that this
 * function has not returned. */
const char *ac_position_rows_take(const struct ac_consumer *consumer);
void ac_position_rows_prune(struct ac_consumers *host);
/* Discards the subscriptions' stored positions that ac_position_rows_read has loaded into
 * memory. */
void ac_position_rows_unload(struct ac_consumers *host);
/* Appends a record that stores the subscription's position or, if `position` is NULL, deletes the
 * stored one. Returns the record's offset, or 0 if the shard accepts no records now. */
uint64_t ac_position_rows_write(const struct ac_consumer *consumer, const char *position);

/* ---- outlet.c ---- */
bool ac_outlet_add(struct ac_consumer_waiter *waiter);
/* Returns the outlet with the call's name, or NULL. */
struct ac_consumer *ac_outlet_find(const struct ac_consumer_waiter *waiter);
/* Builds the Join message, with which a consumer's session begins, from an outlet's definition. The
 * fields that describe the session come from `given`. The caller owns the result. */
Troupe__Consumers__Join *ac_outlet_join_new(
	const Troupe__Consumers__Outlet *outlet, const Troupe__Consumers__Join *given);

/* ---- rebuild.c ---- */
/* Drives a projection's rebuild until it has caught up with the live tables, and so is ready to
 * replace them. Does nothing unless the consumer is a rebuild. */
void ac_rebuild_run(struct ac_consumer *consumer);
/* Resets a rebuild's catch-up state. Near its end a rebuild holds the live tables back at its own
 * offsets; this lets them advance freely again. */
void ac_rebuild_reset(struct ac_consumer *consumer);
/* `live` is the consumer that writes a projection's live tables. If it must wait for a rebuild to
 * catch up, returns the rebuild's shards, whose `stored` offsets `live` must not pass. Otherwise
 * returns NULL. */
const struct ac_consumer_shard *ac_rebuild_ceiling(const struct ac_consumer *live);

/* ---- waiting_events.c ---- */
/* Returns true if the causes of the record that begins with `first` are applied, or are in the
 * delivery that is being built. Stops waiting for a cause that still does not exist after
 * `limit_ms`. */
bool ac_waiting_is_over(
	struct ac_consumer *consumer, struct ac_queued_event *first, uint32_t limit_ms);
void ac_waiting_break_cycles(struct ac_consumer *consumer);
/* Releases the events that are waiting for their causes. Returns false if none is waiting. */
bool ac_waiting_skip(struct ac_consumer *consumer);

/* ---- wait.c ---- */
bool ac_consumer_wait(struct ac_consumer_waiter *waiter);
/* Returns the process manager with this name that runs in the nodes themselves, or NULL. */
const struct troupe_process *ac_consumers_in_node(
	const struct ac_consumers *host, const char *name);

/* ---- settle.c ---- */
/* Handles a List call (consumers.proto) whose `verb` is "reread", which drops the events that were
 * read ahead, or "current", which waits for subscriptions to catch up. Returns false while the call
 * must wait. */
bool ac_consumers_are_settled(struct ac_consumer_waiter *waiter);

/* Returns true if deliveries are suspended: the consumer is paused, or must reread its events. */
static inline bool ac_consumer_is_held(const struct ac_consumer *consumer)
{
	return consumer->entry->paused || consumer->stream.is_outdated;
}

/* ---- listing.c ---- */
void ac_consumer_update_state(struct ac_consumer *consumer);
/* Allocates a part of a Listing, and aborts the process if memory runs out. */
void *ac_listing_alloc(struct rt_arena *arena, size_t size);
/* Returns the oldest failing event or, if none fails, the oldest stalled event. Returns NULL if
 * there is neither. */
struct ac_queued_event *ac_consumer_stopped_at(const struct ac_consumer *consumer);
/* Responds with the consumers that match the call's name and kind. */
bool ac_consumer_list(struct ac_consumer_waiter *waiter);
bool ac_consumer_is_asked(
	const struct ac_consumer *consumer, const struct ac_consumer_waiter *waiter);

/* Returns true if a consumer's registry entry matches the kind of consumer and the database that
 * the request `ask` filters by. */
bool ac_registration_is_asked(
	const Troupe__Consumer__Registration *entry, const Troupe__Consumers__Ask *ask);
/* Fills in those fields of a consumer's status, `out`, that come from its registry entry and from
 * `release`. Borrows their strings. */
void ac_registration_describe(const Troupe__Consumer__Registration *entry,
	const Troupe__Consumer__Release *release, Troupe__Consumers__Consumer *out);

/* ---- list_all.c ---- */
/* Fails the List calls that still wait for responses from the shards that serve the consumers
 * (their home shards). */
void ac_list_jobs_end(struct ac_consumers *host);

/* ---- operator.c ---- */
bool ac_consumer_pause(struct ac_consumer_waiter *waiter);
bool ac_consumer_resume(struct ac_consumer_waiter *waiter);
bool ac_consumer_skip(struct ac_consumer_waiter *waiter);
bool ac_consumer_continue(struct ac_consumer_waiter *waiter);
bool ac_consumer_remove(struct ac_consumer_waiter *waiter);
bool ac_consumer_action(struct ac_consumer_waiter *waiter);
/* Completes the operator's instruction that the session was carrying out. `result` is NULL if the
 * session ended without a result. */
void ac_consumer_action_end(
	struct ac_consumer_session *session, const Troupe__Consumers__Result *result);

#endif

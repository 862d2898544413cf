/*
 * front_start.c - decides where a process manager with a new name starts.
 *
 * Progress and command ids are stored under the name. So a renamed process manager would handle all
 * past events again, and repeat their commands. A new name is therefore held as a *copy* if it has
 * the code of an *original* that has handled events, until the program or an operator says where it
 * starts. A worker that runs both has not renamed anything: one function may serve several process
 * managers, and all process managers of a C module have the same code.
 *
 * Once a copy has started after its original, the original is held in turn as a copy of that
 * *successor*, because a rollback would repeat the successor's commands.
 *
 * A module that runs in the nodes is not in the registry. Each shard detects and holds such copies
 * itself (actors/consumer/runs/renames.c), and Start is forwarded to the shards.
 */
#include <stdio.h>

#include "actors/consumer/front.h"
#include "actors/entity/reply.h"
#include "runtime/base/log.h"
#include "runtime/base/shell.h"

#define RETRY_MS  100u
/* If a process manager joins with the same code as one of another name, it may have been renamed.
 * Its Join waits this long to see whether the worker also calls under the old name. That news can
 * take a poll of the worker, a poll of its relay, and WATCH_MS. */
#define BESIDE_MS 3000u
#define WATCH_MS  200u

/* ---- the first position ---- */

/* Sets the registry entry's `copy_of`: the process manager of which this one seems to be a rename,
 * or "". Has the entry saved, unless the consumer's first Join is about to save it anyway. */
static void start_set_copy_of(struct ac_consumer *consumer, const char *name)
{
	Troupe__Consumer__Registration *entry = consumer->entry;
	if (strcmp(entry->copy_of, name) != 0) {
		ac_consumers_set_field(&entry->copy_of, rt_bytes_str(name));
		consumer->dirty = ac_consumer_is_listed(consumer);
	}
	consumer->front->decided = true;
	consumer->front->survey_ms = 0;
	ac_consumer_wake(consumer);
}

static void start_saved(void *owner, const struct ac_call *call)
{
	struct ac_consumer *consumer = owner;
	if (call->out.code == TROUPE__CODE__CODE_OK) {
		consumer->front->placing = false;
		start_set_copy_of(consumer, "");
	} else {
		consumer->front->retry_ms = ac_consumers_now_ms(consumer->host) + RETRY_MS;
	}
}

/* Starts at the feed's end if `now` is set, else at `time_ms`, or at the first event if that is
 * 0. */
static void start_at(struct ac_consumer *consumer, bool now, uint64_t time_ms)
{
	if (now || time_ms != 0) {
		consumer->start = ac_start_new(consumer, time_ms);
		consumer->front->placing = true;
		ac_consumer_wake(consumer);
	} else {
		start_set_copy_of(consumer, "");
	}
}

static void start_place(struct ac_consumer *consumer)
{
	struct ac_front *front = consumer->front;
	(void)ac_start_find_origin(consumer);
	if (consumer->start == NULL && front->request == NULL &&
		ac_consumers_now_ms(consumer->host) >= front->retry_ms) {
		ac_front_save_origin(consumer, &front->request, start_saved, consumer);
	}
}

/* ---- copies ---- */

char *ac_front_explain_copy(const struct ac_consumer *consumer, char out[AC_FRONT_TEXT])
{
	const char *name = consumer->entry->name, *original = consumer->entry->copy_of;
	const char *word = RT_SHELL_QUOTE(name);
	if (ac_front_is_replaced(consumer)) {
		(void)snprintf(out, AC_FRONT_TEXT,
			"%.128s gets no events, because %.128s has taken over from it. To roll "
			"back, go on where that has stopped: troupe process start %.520s --after "
			"%.520s",
			name, original, word, RT_SHELL_QUOTE(original));
		return out;
	}
	(void)snprintf(out, AC_FRONT_TEXT,
		"%.128s gets no events yet: it has the code of the process manager %.128s, which "
		"has handled events, and would handle them all again. If it was renamed, give it "
		"its old name, or go on where that stopped: troupe process start %.520s --after "
		"%.520s. Otherwise set its option start, or run: troupe process start %.520s now",
		name, original, word, RT_SHELL_QUOTE(original), word);
	return out;
}

/* Returns true if the joining process manager may be `entry` under a new name: `entry` is a process
 * manager with the Join's code, tag and types. Both lists of types are sorted. */
static bool start_has_code_of(
	const Troupe__Consumer__Registration *entry, const Troupe__Consumers__Join *join)
{
	bool same = false;
	for (size_t i = 0; !same && i < entry->n_releases; i++) {
		const Troupe__Consumer__Release *release = entry->releases[i];
		same = (strcmp(release->code, join->code) == 0 ||
			       (join->likeness != 0 && release->likeness == join->likeness)) &&
		       strcmp(release->tag, join->tag) == 0 && release->n_types == join->n_types;
		for (size_t k = 0; same && k < join->n_types; k++) {
			same = strcmp(release->types[k], join->types[k]) == 0;
		}
	}
	return same && join->code[0] != '\0' && !entry->projection &&
	       (entry->copy_of[0] == '\0' || entry->renames > 0);
}

/* Returns the entry's name if the entry has the same program code as the joining process manager,
 * and the name sorts after `previous` and before `best`. Otherwise returns `best`. */
static const char *start_prefer(const char *best, const Troupe__Consumer__Registration *entry,
	const Troupe__Consumers__Join *join, const char *previous)
{
	bool better = strcmp(entry->name, previous) > 0 &&
		      (best == NULL || strcmp(entry->name, best) < 0);
	return better && start_has_code_of(entry, join) ? entry->name : best;
}

/* Returns the first name after `previous` of a process manager that has the same code as the one in
 * the worker's Join request, or NULL. */
static const char *start_next_original(
	const struct ac_consumers *host, const Troupe__Consumers__Join *join, const char *previous)
{
	const struct ac_consumer *other;
	const char *best = NULL;
	TAILQ_FOREACH (other, &host->consumers, in_host) {
		best = other->removed ? best : start_prefer(best, other->entry, join, previous);
	}
	for (size_t i = 0; i < host->registry.other_count; i++) {
		best = start_prefer(best, host->registry.others[i], join, previous);
	}
	return best;
}

static void start_watch(struct ac_consumer *consumer, const char *original)
{
	struct ac_front *front = consumer->front;
	ac_survey_free(&front->original);
	front->original = ac_survey_new(consumer->host, consumer, original);
	front->original_serial = ac_survey_serial(consumer->host);
	front->original_ms = ac_consumers_now_ms(consumer->host) + WATCH_MS;
}

/* Returns true if `original`, a process manager with the same code as `consumer`, has handled
 * events. The event of the entity process/NAME that only stores its start position does not
 * count, unless a predecessor has handled the events before that position. */
static bool start_has_handled(const struct ac_consumer *consumer, const struct ac_survey *original)
{
	const Troupe__Consumer__Registration *other =
		ac_claims_find_process(consumer->host, original->name);
	bool handled =
		original->seq > (other != NULL && other->fresh && other->renames == 0 ? 1 : 0);
	for (uint32_t i = 0; !handled && i < original->shard_count; i++) {
		handled = original->shards[i].handled;
	}
	return handled;
}

/* Returns true if the worker with this name, label, code and instance also runs `original`, the
 * process manager that the new name may be a renaming of. A killed worker of the same name stays
 * listed until its lease ends. Older packages send no instance that would tell the two apart, so
 * the original's worker must then have been alive at some time in `alive`. */
static bool start_is_beside(const struct ac_survey *original, const char *name, const char *label,
	const char *code, uint64_t instance, struct ac_period alive)
{
	struct ac_survey_cursor cursor = {0};
	const Troupe__Runs__WorkerStatus *worker;
	while ((worker = ac_survey_next_worker(original, &cursor)) != NULL) {
		const struct ac_period other = ac_survey_alive(original, &cursor);
		/* An older node reports neither an age nor an instance. */
		const bool has_instance = worker->age_ms != 0 && (instance | worker->instance) != 0;
		const bool is_same =
			has_instance ? worker->instance == instance
				     : other.to_ms > alive.from_ms && alive.to_ms > other.from_ms;
		if (is_same && name[0] != '\0' && strcmp(worker->name, name) == 0 &&
			strcmp(worker->label, label) == 0 && strcmp(worker->code, code) == 0) {
			return true;
		}
	}
	return false;
}

/* Returns true if the process manager `name` has been replaced by one that also has the Join's
 * code. The search for an original then looks at that successor instead. */
static bool start_is_passed_on(
	struct ac_consumers *host, const char *name, const Troupe__Consumers__Join *join)
{
	const Troupe__Consumer__Registration *entry = ac_claims_find_process(host, name);
	entry = entry != NULL ? ac_claims_find_process(host, entry->copy_of) : NULL;
	return entry != NULL && entry->copy_of[0] == '\0' && start_has_code_of(entry, join);
}

/* Holds the process manager as a copy of front->original, or of the name that has replaced that. */
static void start_hold(struct ac_consumer *consumer)
{
	char text[AC_FRONT_TEXT];
	const char *name = consumer->front->original->name;
	const Troupe__Consumer__Registration *other = ac_claims_find_process(consumer->host, name);
	start_set_copy_of(
		consumer, other != NULL && other->copy_of[0] != '\0' ? other->copy_of : name);
	ac_survey_free(&consumer->front->original);
	rt_log(RT_LOG_WARN, "consumer", "%s", ac_front_explain_copy(consumer, text));
}

/* Decides whether a newly registered process manager is an existing one under a new name. Fetches,
 * one after the other, the status of each process manager that has the same code. */
static void start_check_copy(struct ac_consumer *consumer, const struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Join *join = waiter->message;
	struct ac_front *front = consumer->front;
	struct ac_survey *original = front->original;
	if (original != NULL && !ac_survey_is_complete(original, front->original_serial)) {
		return;
	}
	if (original != NULL && start_has_handled(consumer, original) &&
		!start_is_passed_on(consumer->host, original->name, join) &&
		!start_is_beside(original, join->worker, join->label, join->code, join->instance,
			(struct ac_period){waiter->began_ms, UINT64_MAX})) {
		uint64_t patience_ms = (waiter->deadline_ms - waiter->began_ms) / 2;
		if (ac_consumers_now_ms(consumer->host) - waiter->began_ms >=
			(patience_ms < BESIDE_MS ? patience_ms : BESIDE_MS)) {
			start_hold(consumer);
		}
		return;
	}
	const char *next =
		start_next_original(consumer->host, join, original != NULL ? original->name : "");
	if (next != NULL) {
		start_watch(consumer, next);
		(void)ac_survey_is_complete(front->original, front->original_serial);
	} else {
		start_set_copy_of(consumer, "");
	}
}

/* Starts a process manager that was held back because it looked like a renamed one, if its worker
 * runs the supposed old name too, which rules out a rename. The worker may have joined under that
 * name after the first check. */
static void start_review_copy(struct ac_consumer *consumer)
{
	struct ac_front *front = consumer->front;
	struct ac_survey_cursor cursor = {0};
	const Troupe__Runs__WorkerStatus *worker;
	if (front->original == NULL) {
		start_watch(consumer, consumer->entry->copy_of);
	}
	while ((worker = ac_survey_next_worker(front->survey, &cursor)) != NULL) {
		if (start_is_beside(front->original, worker->name, worker->label, worker->code,
			    worker->instance, ac_survey_alive(front->survey, &cursor))) {
			start_set_copy_of(consumer, "");
			return;
		}
	}
}

/* Holds the process manager if another name has taken over from it. */
static void start_check_successors(struct ac_consumer *consumer)
{
	const Troupe__Consumer__Registration *successor = ac_succession_find(consumer);
	if (successor != NULL) {
		consumer->entry->renames = successor->renames;
		start_set_copy_of(consumer, successor->name);
	}
}

void ac_front_start_run(struct ac_consumer *consumer)
{
	struct ac_front *front = consumer->front;
	uint64_t now = ac_consumers_now_ms(consumer->host);
	bool listed = ac_consumer_is_listed(consumer);
	if (listed && !front->placing) {
		start_check_successors(consumer);
	}
	if (front->placing) {
		start_place(consumer);
	} else if (consumer->entry->copy_of[0] != '\0' && !ac_front_is_replaced(consumer) &&
		   ac_survey_any_worker(front->survey) != NULL) {
		start_review_copy(consumer);
	} else if (listed) {
		ac_survey_free(&front->original);
	}
	if (front->original != NULL && now >= front->original_ms) {
		front->original_ms = now + (listed ? 5 * WATCH_MS : WATCH_MS);
		(void)ac_survey_is_complete(front->original, ac_survey_serial(consumer->host));
	}
}

/* ---- Join ---- */

bool ac_front_is_positioned(struct ac_consumer *consumer, struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Join *join = waiter->message;
	struct ac_front *front = consumer->front;
	bool says_where = join->start_beginning || join->start_now || join->start_time_ms != 0;
	if (front->placing) {
		return false;
	}
	start_check_successors(consumer);
	if (front->decided || ac_consumer_is_listed(consumer)) {
		/* A replaced name's option `start` was meant for its first start. */
		if (consumer->entry->copy_of[0] != '\0' && says_where &&
			!ac_front_is_replaced(consumer)) {
			start_at(consumer, join->start_now, join->start_time_ms);
		}
		return !front->placing;
	}
	if (!ac_survey_is_complete(ac_front_survey(consumer), ac_front_serial(waiter))) {
		return false;
	}
	/* `fresh` means that the process manager has never run without the feature `runs`. While
	 * that feature is off, a coordinator of an older version may still come to drive it. */
	consumer->entry->fresh = front->survey->seq == 0 && !ac_front_is_gated(waiter->host);
	if (front->survey->progress->n_offsets > 0) {
		start_set_copy_of(consumer, "");
	} else if (says_where) {
		start_at(consumer, join->start_now, join->start_time_ms);
	} else {
		start_check_copy(consumer, waiter);
	}
	return front->decided;
}

/* ---- Start ---- */

static bool start_refuse_again(struct ac_consumer_waiter *waiter)
{
	return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
		"cannot start %s: it has started already", waiter->name);
}

/* A new process manager can start at the checkpoints of another one, `old`. Fails the call and
 * returns true if that is not possible, because `old` is still running, has unfinished runs, or has
 * made no progress. */
static bool start_refuse_after(struct ac_consumer_waiter *waiter, const struct ac_survey *old)
{
	const Troupe__Runs__WorkerStatus *worker = ac_survey_any_worker(old);
	uint64_t sum = 0;
	bool is_unfinished = false, is_loaded = false;
	for (uint32_t i = 0; i < old->shard_count; i++) {
		const struct ac_survey_source *shard = &old->shards[i];
		is_loaded = is_loaded || (shard->status != NULL && shard->status->module);
		is_unfinished = is_unfinished || shard->reached < shard->checkpoint ||
				(shard->status != NULL &&
					(shard->status->waiting > 0 || shard->status->halted > 0));
		for (size_t k = 0; shard->status != NULL && k < shard->status->n_shards; k++) {
			is_unfinished = is_unfinished || shard->status->shards[k]->overtaken;
		}
		sum += ac_survey_checkpoint(old, i);
	}
	if (worker != NULL) {
		return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
			"cannot start %s after %s: the worker %s still runs that, so both would "
			"handle the next events; stop its workers first",
			waiter->name, old->name, worker->name);
	}
	if (is_loaded) {
		return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
			"cannot start %s after %s: a node still runs that, so both would handle "
			"the next events; finish the deploy first",
			waiter->name, old->name);
	}
	if (is_unfinished) {
		return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
			"cannot start %s after %s: that has unfinished runs, which only its own "
			"name can finish (troupe process runs %s); run its code until they have "
			"ended, and stop that with SIGTERM. Neither name would handle a run that "
			"you skip",
			waiter->name, old->name, RT_SHELL_QUOTE(old->name));
	}
	return sum == 0 && ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_NOT_FOUND,
				   "cannot start %s: no process manager \"%s\" has progress; "
				   "troupe process list shows them",
				   waiter->name, old->name);
}

/* Returns true if the process manager may start after `old`. It may not if a third name has
 * taken over from `old` and has no worker any more, because the caller then replaces that name.
 * Returns false while that is unknown, and with waiter->finished set if the call has failed. */
static bool start_is_after_newest(struct ac_consumer_waiter *waiter, const char *old)
{
	const Troupe__Consumer__Registration *entry = ac_claims_find_process(waiter->host, old);
	if (entry == NULL || entry->renames == 0 || entry->copy_of[0] == '\0' ||
		strcmp(entry->copy_of, waiter->name) == 0) {
		return true;
	}
	if (!ac_front_survey_name(waiter, entry->copy_of)) {
		return false;
	}
	waiter->finished =
		ac_survey_any_worker(waiter->survey) == NULL &&
		ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
			"cannot start %s after %s: %s has taken over from that, and its events "
			"would be handled again; use --after %s",
			waiter->name, old, entry->copy_of, RT_SHELL_QUOTE(entry->copy_of));
	ac_survey_free(&waiter->survey);
	return !waiter->finished;
}

/* Handles `start --after NAME`, which starts this process manager at the checkpoints of the process
 * manager NAME. Returns true if the call has failed. Advances waiter->stage once those checkpoints
 * are known. */
static bool start_after(struct ac_consumer *consumer, struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Ask *ask = waiter->message;
	struct ac_front *front = consumer->front;
	if (front->after != NULL && strcmp(front->after->name, ask->arguments) != 0) {
		ac_survey_free(&front->after);
	}
	if (front->after == NULL) {
		front->after = ac_survey_new(consumer->host, consumer, ask->arguments);
	}
	if (!ac_survey_is_complete(front->after, ac_front_serial(waiter)) ||
		!start_is_after_newest(waiter, ask->arguments)) {
		return waiter->finished;
	}
	bool refused = start_refuse_after(waiter, front->after);
	for (uint32_t i = 0; !refused && i < ac_consumer_shard_count(consumer); i++) {
		consumer->shards[i].origin = ac_survey_checkpoint(front->after, i);
	}
	ac_survey_free(&front->after);
	if (!refused) {
		ac_succession_record(consumer, ask->arguments);
	}
	front->placing = !refused;
	waiter->stage = 1;
	waiter->serial = 0;
	ac_consumer_wake(consumer);
	return refused;
}

/* The stages of the call Start, which sets where a C module's process manager begins in the
 * feed. */
enum {
	MODULE_FINDING,
	MODULE_PLACING,
	MODULE_STARTING
};

static void start_module_answered(void *owner, const struct ac_call *call)
{
	struct ac_consumer_waiter *waiter = owner;
	const uint32_t shard = waiter->starts[--waiter->start_count].shard;
	waiter->finished = call->out.code != TROUPE__CODE__CODE_OK &&
			   ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_UNAVAILABLE,
				   "cannot start %s in shard %u: %.*s", waiter->name, shard,
				   RT_BYTES_ARG(call->out.error));
	ac_consumers_wake(waiter->host);
}

/* Sets waiter->starts to the shards that wait for a start position, because the module's process
 * manager looks like an existing one under a new name (runs/renames.c). */
static void start_module_find(struct ac_consumer_waiter *waiter, uint64_t offset)
{
	waiter->starts = RT_MUST(calloc(waiter->survey->shard_count, sizeof(*waiter->starts)));
	for (uint32_t i = 0; i < waiter->survey->shard_count; i++) {
		if (waiter->survey->shards[i].needs_start) {
			waiter->starts[waiter->start_count++] =
				(struct pr_shard_offset){.shard = i, .offset = offset};
		}
	}
	ac_survey_free(&waiter->survey);
	waiter->serial = 0;
}

/* Handles the call Start for a process manager in a C module, by setting its start position in one
 * shard after the other. If the call fails halfway, a retry starts the remaining shards. */
static bool start_module(struct ac_consumer_waiter *waiter, bool now)
{
	const Troupe__Consumers__Ask *ask = waiter->message;
	const bool after = ask->arguments[0] != '\0';
	if (waiter->stage == MODULE_FINDING) {
		if (!ac_front_survey_name(waiter, waiter->name)) {
			return waiter->finished;
		}
		start_module_find(waiter, now ? UINT64_MAX : 0);
		if (waiter->start_count == 0) {
			return start_refuse_again(waiter);
		}
		waiter->stage = after ? MODULE_PLACING : MODULE_STARTING;
	}
	if (waiter->stage == MODULE_PLACING) {
		if (!ac_front_survey_name(waiter, ask->arguments)) {
			return waiter->finished;
		}
		if (start_refuse_after(waiter, waiter->survey)) {
			return true;
		}
		for (uint32_t i = 0; i < waiter->start_count; i++) {
			struct pr_shard_offset *place = &waiter->starts[i];
			place->offset = ac_survey_checkpoint(waiter->survey, place->shard);
		}
		waiter->stage = MODULE_STARTING;
	}
	if (waiter->request == NULL && waiter->start_count > 0) {
		ac_front_pass_on(waiter, "Start", waiter->starts[waiter->start_count - 1],
			ask->arguments, start_module_answered);
	}
	if (waiter->start_count == 0) {
		const Troupe__Consumers__Listing nothing = TROUPE__CONSUMERS__LISTING__INIT;
		ac_reply_message(waiter->call, &nothing.base);
	}
	return waiter->start_count == 0;
}

bool ac_front_start(struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Ask *ask = waiter->message;
	struct ac_consumer *consumer = ac_consumers_find_process(waiter->host, waiter->name);
	bool now = strcmp(ask->position, "now") == 0, after = ask->arguments[0] != '\0';
	const bool is_module = ac_front_is_module(waiter);
	if (consumer == NULL && !is_module) {
		return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_NOT_FOUND,
			"no worker has joined as the process manager \"%s\"", waiter->name);
	}
	if (waiter->stage > 0 && !is_module) {
		return !consumer->front->placing && ac_claims_are_saved(waiter->host) &&
		       ac_consumer_list(waiter);
	}
	if (after ? ask->position[0] != '\0' || !ac_id_is_good(rt_bytes_str(ask->arguments))
		  : !now && strcmp(ask->position, "beginning") != 0) {
		return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_BAD_REQUEST,
			"either set the field position to \"beginning\" or \"now\", or the field "
			"arguments to the name of a process manager");
	}
	if (is_module) {
		return start_module(waiter, now);
	}
	if (consumer->entry->copy_of[0] == '\0' || consumer->front->placing) {
		return start_refuse_again(waiter);
	}
	if (after) {
		return start_after(consumer, waiter);
	}
	start_at(consumer, now, 0);
	waiter->stage = 1;
	return false;
}

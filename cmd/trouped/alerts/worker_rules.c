/* worker_rules.c - raises alerts for types without a suitable worker, and for workers' consumers
 * and outlets that have stopped, stall or have no worker. */
#include "cmd/trouped/alerts/worker_rules.h"

#include <stdio.h>
#include <string.h>

#include "actors/consumer/process/gate.h"
#include "actors/system/consumer_table.h"
#include "actors/system/removal_log.h"
#include "actors/system/run_rows.h"
#include "cmd/text.h"
#include "cmd/trouped/alerts/sustained_rules.h"
#include "proto/status_fields.h"
#include "runtime/base/hash.h"
#include "runtime/base/shell.h"
#include "runtime/base/text.h"

#define ABSENT_MS      5000u /* long enough to ignore a worker's restart or a new leader */
/* How long a consumer may lack a worker before an alert. It is shorter than ABSENT_MS, because this
 * time starts only after the lease of the consumer's last worker has expired. */
#define UNOWNED_MS     3000u
#define PAUSED_MS      600000u
/* How long the alert about calls that no worker served lasts after the last such call. This is
 * longer than a call waits for a worker. */
#define UNSERVED_MS    8000u
#define DIFFERS_MS     3600000u /* how long the alert lasts after a state last differed */
#define WAITING_CHECKS 3u
#define QUEUED_MS      1000u
#define QUEUED_CHECKS  10u
#define EXCERPT_BYTES  400u

/* The beginning of a user's text, on one line. */
struct excerpt {
	char text[EXCERPT_BYTES + sizeof("...")];
};

/* Returns the size of the control character or bidirectional override at the start of a UTF-8
 * text, or 0 if the text starts with neither. */
static size_t worker_rules_unprintable(const unsigned char *at)
{
	bool turns = at[0] == 0xe2 && ((at[1] == 0x80 && at[2] >= 0xa8 && at[2] <= 0xae) ||
					      (at[1] == 0x81 && at[2] >= 0xa6 && at[2] <= 0xa9));
	return turns                                            ? 3
	       : at[0] == 0xc2 && at[1] >= 0x80 && at[1] < 0xa0 ? 2
								: at[0] < ' ' || at[0] == 0x7f;
}

static struct excerpt worker_rules_excerpt(
	const json_t *object, const char *name, const char *otherwise)
{
	struct excerpt out = {""};
	const char *text =
		cmd_text_of(object, name)[0] != '\0' ? cmd_text_of(object, name) : otherwise;
	size_t size = rt_text_truncate(rt_bytes_str(text), EXCERPT_BYTES).size;
	char *to = out.text;
	for (size_t i = 0; i < size;) {
		size_t unprintable = worker_rules_unprintable((const unsigned char *)text + i);
		*to++ = (char)(unprintable > 0 ? ' ' : text[i]);
		i += unprintable > 0 ? unprintable : 1;
	}
	snprintf(to, sizeof("..."), "%s", text[size] != '\0' ? "..." : "");
	return out;
}

/* ---- types ---- */

static void worker_rules_check_type(
	struct td_worker_type *seen, const json_t *type, struct td_alert_list *out)
{
	const char *name = cmd_text_of(type, PR_FIELD(name));
	unsigned long long unserved = td_count_of(type, PR_FIELD(unservedCalls));
	uint64_t hash = rt_hash(name, strlen(name));
	bool has_workers = td_count_of(type, PR_FIELD(workers)) > 0;
	if (seen->name_hash != hash) {
		*seen = (struct td_worker_type){.name_hash = hash};
	}
	seen->excused = has_workers && seen->had_workers ? seen->excused : unserved;
	seen->had_workers = has_workers;
	bool wait = td_sustained_for(&seen->waiting,
		has_workers && td_count_of(type, PR_FIELD(waitingCalls)) > 0, WAITING_CHECKS);
	bool fail = unserved > seen->excused &&
		    td_count_of(type, PR_FIELD(lastUnservedAgoMs)) < UNSERVED_MS;
	bool queue = td_sustained_for(&seen->queued,
		has_workers && td_count_of(type, PR_FIELD(oldestQueuedMs)) >= QUEUED_MS,
		QUEUED_CHECKS);
	struct rt_shell_word word;
	rt_shell_quote(name, &word);
	if (!has_workers && td_count_of(type, PR_FIELD(withoutWorkerMs)) >= ABSENT_MS) {
		td_alert_list_add(out, TD_WORKER_MISSING,
			"The type %s has no worker, or none that is connected to every node, so "
			"its calls fail; start a worker; to list the releases: troupe release list",
			word.text);
	} else if (wait || fail) {
		td_alert_list_add(out, TD_CALLS_UNSERVED,
			"Calls to the type %s wait or fail, since no connected worker can read "
			"them (%s); start a worker of a compatible release; to list the releases: "
			"troupe release list",
			word.text,
			worker_rules_excerpt(type, fail ? PR_FIELD(lastUnserved) : "",
				"the reason is shown once a call has timed out")
				.text);
	} else if (queue) {
		td_alert_list_add(out, TD_WORKERS_SATURATED,
			"Calls to the type %s keep waiting for over a second, since its workers "
			"are busy; start more workers, unless most calls go to one entity; to "
			"count them: troupe release list",
			word.text);
	}
	if (td_count_of(type, PR_FIELD(differences)) > 0 &&
		td_count_of(type, PR_FIELD(lastDifferenceAgoMs)) < DIFFERS_MS) {
		td_alert_list_add(out, TD_STATES_DIFFER,
			"The type %s has had wrong states (%s); make evolve depend only on "
			"the state and the event, and check what was decided since the deploy: "
			"troupe release list",
			word.text, worker_rules_excerpt(type, PR_FIELD(lastDifference), "").text);
	}
}

void td_worker_rules_check_types(
	struct td_worker_types *types, const json_t *list, struct td_alert_list *out)
{
	for (size_t i = 0; i < json_array_size(list) && i < AC_DECLARED_MAX; i++) {
		worker_rules_check_type(&types->all[i], json_array_get(list, i), out);
	}
}

/* ---- consumers ---- */

/* The text fragments from which the alerts about one consumer are built. */
struct wording {
	enum td_alert_kind kind;
	const char *verb; /* "process", "projection" or "outlet", as in the commands */
	bool has_tables;
	char who[1100], at[EXCERPT_BYTES + 16];
	char runs[800]; /* "; ", the number of stuck runs and how to list them; or "" */
	struct rt_shell_word name;
	struct excerpt error;
};

/* Returns true if `other` is the same projection in another database or generation. */
static bool worker_rules_is_sibling(const json_t *one, const json_t *other)
{
	return other != one && cmd_text_is(other, PR_FIELD(runsIn), "worker") &&
	       cmd_text_is(other, PR_FIELD(kind), cmd_text_of(one, PR_FIELD(kind))) &&
	       cmd_text_is(other, PR_FIELD(name), cmd_text_of(one, PR_FIELD(name)));
}

/* If the projection writes to several databases, names the database of `one` in the alert's text,
 * and adds --database to the `troupe` command that the alert suggests. */
static void worker_rules_add_database(const json_t *list, const json_t *one, struct wording *out)
{
	const char *database = cmd_text_of(one, PR_FIELD(database));
	bool several = false;
	for (size_t i = 0; database[0] != '\0' && i < json_array_size(list); i++) {
		const json_t *other = json_array_get(list, i);
		several = several || (worker_rules_is_sibling(one, other) &&
					     !cmd_text_is(other, PR_FIELD(database), database) &&
					     !cmd_text_is(other, PR_FIELD(database), ""));
	}
	if (several) {
		struct rt_shell_word word;
		size_t who = strlen(out->who), name = strlen(out->name.text);
		rt_shell_quote(database, &word);
		snprintf(out->who + who, sizeof(out->who) - who, " in %.520s", word.text);
		snprintf(out->name.text + name, sizeof(out->name.text) - name, " --database %.520s",
			word.text);
	}
}

static void worker_rules_count_runs(const json_t *one, struct wording *out)
{
	const unsigned long long halted = td_count_of(one, PR_FIELD(halted));
	const unsigned long long retrying = td_count_of(one, PR_FIELD(retrying));
	char first[64] = "", second[64] = "";
	if (halted > 0) {
		snprintf(first, sizeof(first), "%llu %s halted%s", halted,
			halted == 1 ? "run has" : "runs have", retrying > 0 ? " and " : "");
	}
	if (retrying > 0) {
		snprintf(second, sizeof(second), "%llu %s stalled", retrying,
			retrying == 1 ? "run is" : "runs are");
	}
	out->runs[0] = '\0';
	if (halted + retrying > 0) {
		snprintf(out->runs, sizeof(out->runs),
			"; %s%s (troupe process runs %.520s --state stuck shows why)", first,
			second, out->name.text);
	}
}

static void worker_rules_word(const json_t *one, struct wording *out)
{
	bool process = cmd_text_is(one, PR_FIELD(kind), "process");
	bool outlet = cmd_text_is(one, PR_FIELD(kind), "outlet");
	out->kind = process ? TD_PROCESS_STOPPED : outlet ? TD_OUTLET_STUCK : TD_PROJECTION_STUCK;
	out->verb = process ? "process" : outlet ? "outlet" : "projection";
	out->has_tables =
		!process && !outlet && !cmd_text_is(one, PR_FIELD(database), "subscription");
	rt_shell_quote(cmd_text_of(one, PR_FIELD(name)), &out->name);
	snprintf(out->who, sizeof(out->who), "The %s %.520s",
		process                                  ? "process manager"
		: cmd_flag_of(one, PR_FIELD(rebuilding)) ? "rebuild of the projection"
		: out->has_tables                        ? "projection"
		: outlet                                 ? "outlet"
							 : "subscription",
		out->name.text);
	snprintf(out->at, sizeof(out->at), "%s%s",
		cmd_text_is(one, PR_FIELD(stoppedEvent), "") ? "" : " at ",
		worker_rules_excerpt(one, PR_FIELD(stoppedEvent), "").text);
	out->error = worker_rules_excerpt(one, PR_FIELD(error), "no error is known");
	worker_rules_count_runs(one, out);
}

/* Returns true if a run differs from its stored operations because of a restore or a recovery, not
 * because of changed code. */
static bool worker_rules_is_after_recovery(const json_t *one)
{
	const char *error = cmd_text_of(one, PR_FIELD(error));
	return strstr(error, "a recovery has lost") != NULL ||
	       strstr(error, "after the restore point") != NULL;
}

static void worker_rules_say_stopped(
	const json_t *one, const struct wording *w, struct td_alert_list *out)
{
	const char *place = cmd_text_of(one, PR_FIELD(stoppedAt));
	if (cmd_flag_of(one, PR_FIELD(differs)) && worker_rules_is_after_recovery(one)) {
		const char *advice = strstr(w->error.text, ". Check its entities");
		advice = advice != NULL ? advice : strstr(w->error.text, "; skip or cancel");
		td_alert_list_add(out, w->kind,
			"%s has stopped%s (%.*s)%s; check the run's entities, and then end it with "
			"troupe process skip, or let it go on with its operations as they are: "
			"troupe process continue %s %s",
			w->who, w->at,
			advice != NULL ? (int)(advice - w->error.text) : (int)strlen(w->error.text),
			w->error.text, w->runs, w->name.text, place);
	} else if (rt_bytes_has_prefix(rt_bytes_str(w->error.text), AC_RUN_HAS_STAND_INS)) {
		td_alert_list_add(out, w->kind,
			"%s has stopped%s (" AC_RUN_HAS_STAND_INS
			", and no longer fits its stored operations)%s; "
			"do the rest by hand, and end it: troupe process skip %s %s",
			w->who, w->at, w->runs, w->name.text, place);
	} else if (cmd_flag_of(one, PR_FIELD(differs))) {
		/* Cut off the error's own advice, which is meant for the worker's log. */
		const char *advice = strstr(w->error.text, ". Deploy the earlier code");
		td_alert_list_add(out, w->kind,
			"%s has stopped%s (%.*s)%s; if the code has changed, start the "
			"release that began handling this event; if it uses random values or "
			"the clock, record them in a step; if the run stays halted, drop its "
			"remaining work with troupe process skip, or start the new operations "
			"too: troupe process continue %s %s",
			w->who, w->at,
			advice != NULL ? (int)(advice - w->error.text) : (int)strlen(w->error.text),
			w->error.text, w->runs, w->name.text, place);
	} else if (rt_bytes_has_prefix(rt_bytes_str(w->error.text), AC_MISSED_EVENTS)) {
		td_alert_list_add(out, w->kind,
			"%s has stopped, because a sweep has removed events before it got them; go "
			"on "
			"without them with troupe projection skip, or: troupe projection rebuild "
			"%s",
			w->who, w->name.text);
	} else if (w->kind == TD_PROCESS_STOPPED) {
		td_alert_list_add(out, w->kind,
			"%s has stopped%s (%s)%s; it resumes when a worker can handle that event; "
			"or "
			"skip the event: troupe process skip %s %s",
			w->who, w->at, w->error.text, w->runs, w->name.text, place);
	} else if (!w->has_tables) {
		td_alert_list_add(out, w->kind,
			"%s has stopped%s (%s); it resumes when that event is accepted; or leave "
			"the "
			"event out for good: troupe %s skip %s",
			w->who, w->at, w->error.text, w->verb, w->name.text);
	} else {
		td_alert_list_add(out, w->kind,
			"%s has stopped%s, and its tables fall behind (%s); it resumes when a "
			"worker can apply that event; or park the event: troupe projection skip %s",
			w->who, w->at, w->error.text, w->name.text);
	}
}

static void worker_rules_say_stalled(
	const json_t *one, const struct wording *w, struct td_alert_list *out)
{
	const char *place = cmd_text_of(one, PR_FIELD(stoppedAt));
	const struct excerpt why =
		worker_rules_excerpt(one, PR_FIELD(error), "its function has not returned");
	if (cmd_text_is(one, PR_FIELD(error), AC_GATE_WAITS)) {
		/* On a node that starts with an older version's store, process managers briefly
		 * wait for the feature `runs` to be enabled. So alert only if the wait lasts. */
		if (td_count_of(one, PR_FIELD(stateMs)) >= UNOWNED_MS) {
			td_alert_list_add(out, w->kind, "%s " AC_GATE_WAITS, w->who);
		}
	} else if (w->kind == TD_OUTLET_STUCK) {
		td_alert_list_add(out, w->kind,
			"%s cannot publish (%s); its events wait, and it retries by itself; for "
			"details: troupe outlet status %s",
			w->who,
			worker_rules_excerpt(
				one, PR_FIELD(error), "its destination does not respond")
				.text,
			w->name.text);
	} else if (w->runs[0] != '\0' && place[0] != '\0') {
		td_alert_list_add(out, w->kind,
			"%s is stalled%s (%s)%s; it resumes when that call succeeds; otherwise "
			"cancel the run with troupe process cancel, or skip the event: troupe "
			"process skip %s %s",
			w->who, w->at, why.text, w->runs, w->name.text, place);
	} else if (w->kind == TD_PROCESS_STOPPED && place[0] != '\0') {
		td_alert_list_add(out, w->kind,
			"%s is stalled%s (%s); it resumes when the call that it waits for returns; "
			"otherwise restart its worker, or skip the event: troupe process skip %s "
			"%s",
			w->who, w->at, why.text, w->name.text, place);
	} else {
		td_alert_list_add(out, w->kind,
			"%s is stalled%s (%s); it resumes when the call that it waits for returns; "
			"otherwise restart its worker; to find that worker: troupe %s %s%s",
			w->who, w->at, why.text, w->verb,
			w->kind == TD_PROCESS_STOPPED ? "list" : "status ",
			w->kind == TD_PROCESS_STOPPED ? "" : w->name.text);
	}
}

static void worker_rules_say_needs_start(
	const json_t *one, const struct wording *w, struct td_alert_list *out)
{
	struct rt_shell_word original;
	rt_shell_quote(cmd_text_of(one, PR_FIELD(copyOf)), &original);
	td_alert_list_add(out, w->kind,
		"%s gets no events, since it has the code of %s and would handle the same events "
		"again; if it is meant to be another one, start it with troupe process start %s "
		"now; if it was renamed, go on where the old name stopped: troupe "
		"process start %s --after %s",
		w->who, original.text, w->name.text, w->name.text, original.text);
}

/* Returns true if other workers write the same database as the projection entry `one`, in another
 * generation or version. Workers that report no database count too: they cannot reach their
 * database, and have their own alert. */
static bool worker_rules_is_replaced(const json_t *list, const json_t *one)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		const json_t *other = json_array_get(list, i);
		if (worker_rules_is_sibling(one, other) &&
			(cmd_text_is(
				 other, PR_FIELD(database), cmd_text_of(one, PR_FIELD(database))) ||
				cmd_text_is(other, PR_FIELD(database), "")) &&
			json_array_size(json_object_get(other, PR_FIELD(owners))) > 0 &&
			!cmd_text_is(other, PR_FIELD(state), "outdated") &&
			!cmd_text_is(other, PR_FIELD(state), "another history")) {
			return true;
		}
	}
	return false;
}

/* Adds an alert for a consumer that has no worker, whose tables were built by a higher version than
 * its workers run, or that has consumed events of another history, as after a restore. Returns
 * false if no alert was added. */
static bool worker_rules_say_unwritten(
	const json_t *one, const struct wording *w, struct td_alert_list *out)
{
	bool lasts = td_count_of(one, PR_FIELD(stateMs)) >= UNOWNED_MS;
	const char *successor = cmd_text_of(one, PR_FIELD(copyOf));
	if (cmd_text_is(one, PR_FIELD(state), "no worker") && lasts && successor[0] != '\0') {
		td_alert_list_add(out, w->kind,
			"%s was renamed to %s, and holds back deletions until its old name is "
			"removed; for details: troupe process status %s",
			w->who, RT_SHELL_QUOTE(successor), w->name.text);
	} else if (cmd_text_is(one, PR_FIELD(state), "no worker") && lasts) {
		td_alert_list_add(out, w->kind, "%s has no %s; for details: troupe %s %s %s",
			w->who,
			w->kind == TD_OUTLET_STUCK
				? "node, so its events wait; start a node with --effects-allow"
				: "worker, so its events wait; start a worker",
			w->verb, w->kind == TD_PROCESS_STOPPED ? "runs" : "status", w->name.text);
	} else if (cmd_text_is(one, PR_FIELD(state), "outdated") && lasts) {
		td_alert_list_add(out, w->kind,
			"%s is not updated, because its tables were built by a higher version than "
			"its workers have; start a worker of that version, or rebuild the tables "
			"with the current workers: troupe projection rebuild %s",
			w->who, w->name.text);
	} else if (cmd_text_is(one, PR_FIELD(state), "another history") && !w->has_tables &&
		   w->kind != TD_PROCESS_STOPPED) {
		td_alert_list_add(out, w->kind,
			"%s has delivered events of another history (%s); in a trial restore, "
			"leave it; if "
			"events were lost, %s; otherwise continue it: troupe %s take-over %s",
			w->who, w->error.text,
			w->kind == TD_OUTLET_STUCK ? "remove it and add it again"
						   : "empty its store and rebuild it",
			w->verb, w->name.text);
	} else if (cmd_text_is(one, PR_FIELD(state), "another history")) {
		td_alert_list_add(out, w->kind,
			"%s has rows of another history than the cluster's, as after a restore, "
			"and is not updated (%s); in a trial restore, give its workers another "
			"database; otherwise rebuild it: troupe projection rebuild %s",
			w->who, w->error.text, w->name.text);
	} else {
		return false;
	}
	return true;
}

static void worker_rules_check_consumer(
	const json_t *list, const json_t *one, struct td_alert_list *out)
{
	unsigned long long parked = td_count_of(one, PR_FIELD(parked));
	struct wording w;
	worker_rules_word(one, &w);
	worker_rules_add_database(list, one, &w);
	if (cmd_text_is(one, PR_FIELD(state), "stopped")) {
		worker_rules_say_stopped(one, &w, out);
	} else if (cmd_text_is(one, PR_FIELD(state), "stalled")) {
		worker_rules_say_stalled(one, &w, out);
	} else if (cmd_text_is(one, PR_FIELD(state), "needs start")) {
		worker_rules_say_needs_start(one, &w, out);
	} else if (cmd_flag_of(one, PR_FIELD(rebuilding)) &&
		   cmd_text_is(one, PR_FIELD(state), "no worker") &&
		   td_count_of(one, PR_FIELD(stateMs)) >= UNOWNED_MS &&
		   worker_rules_is_replaced(list, one)) {
		td_alert_list_add(out, w.kind,
			"%s has no worker, and its tables get no erasures; start a worker of its "
			"version, or drop them: troupe projection abort %s",
			w.who, w.name.text);
	} else if (worker_rules_is_replaced(list, one) ||
		   worker_rules_say_unwritten(one, &w, out)) {
		return;
	} else if (cmd_text_is(one, PR_FIELD(state), "paused") &&
		   td_count_of(one, PR_FIELD(stateMs)) >= PAUSED_MS) {
		td_alert_list_add(out, w.kind,
			"%s has been paused for over ten minutes; resume it: troupe %s resume %s",
			w.who, w.verb, w.name.text);
	} else if (cmd_text_is(one, PR_FIELD(error), AC_CONSUMER_SCOPE_CHANGED)) {
		td_alert_list_add(out, w.kind,
			"%s: " AC_CONSUMER_SCOPE_CHANGED "; give them the same permissions, then: "
			"troupe projection rebuild %s (skip goes on without those events)",
			w.who, w.name.text);
	} else if (parked > 0) {
		td_alert_list_add(out, w.kind,
			"%s lacks %llu event%s that it could not apply and has parked (troupe "
			"projection parked shows the errors, troupe projection drop discards the "
			"events); once the cause is fixed: troupe projection redrive %s",
			w.who, parked, parked == 1 ? "" : "s", w.name.text);
	}
}

void td_worker_rules_check_consumers(const json_t *list, struct td_alert_list *out)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		const json_t *one = json_array_get(list, i);
		if (cmd_text_is(one, PR_FIELD(runsIn), "worker") &&
			!cmd_text_is(one, PR_FIELD(state), "unknown")) {
			worker_rules_check_consumer(list, one, out);
		}
	}
}

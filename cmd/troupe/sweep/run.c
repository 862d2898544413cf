/* run.c - starts a sweep, follows the shards' leaders while they plan it,
 * and prints what it removes. */
#include <inttypes.h>
#include <unistd.h>
#include <uv.h>

#include "actors/call/sweep_calls.h"
#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/sweep/run_core.h"
#include "cmd/troupe/terminal.h"
#include "proto/pack.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/text.h"

#define COUNT(field, label) {offsetof(Troupe__Sweeps__Counts, field), label}
static const struct {
	size_t at;
	const char *label;
} count_lines[] = {COUNT(changed_events, "events changed"), COUNT(changed, "entities changed"),
	COUNT(stripped, "replies and reasons for refusals removed"),
	COUNT(records, "records removed"), COUNT(events, "events removed"),
	COUNT(bytes, "bytes removed, before compression"),
	COUNT(timers, "outdated records of timers, effects, schedules and runs"),
	COUNT(deleted, "deleted entities whose history goes"),
	COUNT(tombstones, "deleted entities whose id becomes free"),
	COUNT(expired, "entities whose old events go"),
	COUNT(old_events, "events that are older than their retention rule"),
	COUNT(carried, "entities that get the carry command"),
	COUNT(idle, "idle entities that are deleted"),
	COUNT(awaited, "entities whose events stay until a run has ended"),
	COUNT(runs, "runs that may hold the old values"),
	COUNT(spared, "entities that are left alone")};
#define COUNT_LINES (sizeof(count_lines) / sizeof(count_lines[0]))

enum tr_exit tr_sweep_call(const struct tr_options *options, struct troupe_client *client,
	const struct tr_sweep_call *call, void **out)
{
	if (client == NULL) {
		return TR_USAGE;
	}
	const struct rt_bytes payload =
		call->message != NULL ? pr_pack(call->message) : (struct rt_bytes){0};
	const struct troupe_call sent = {
		.kind = call->message != NULL && strcmp(call->name, "Status") != 0 ? TROUPE_COMMAND
										   : TROUPE_QUERY,
		.type = AC_SWEEPS_TYPE,
		.id = AC_SWEEPS_ALL,
		.name = call->name,
		.payload = payload.data,
		.payload_size = payload.size,
		.expected = -1};
	struct troupe_answer answer;
	enum tr_exit code = TR_UNAVAILABLE;
	if (troupe_client_call(client, &sent, &answer) == TROUPE_NOT_FOUND) {
		tr_terminal_error("the node is older than 0.12.0, and cannot remove data");
	} else {
		code = tr_client_report(options, &answer);
	}
	*out = code == TR_DONE ? pr_validate_unpack_large(call->response, NULL, tr_payload(&answer))
			       : NULL;
	if (code == TR_REFUSED) {
		tr_terminal_error("%s", answer.error);
	}
	troupe_answer_free(&answer);
	rt_bytes_free(payload);
	return code == TR_DONE && *out == NULL ? tr_client_malformed() : code;
}

Troupe__Sweeps__Removals *tr_sweep_removals(
	const struct tr_options *options, struct troupe_client *client)
{
	const struct tr_sweep_call call = {"Removals", NULL, &troupe__sweeps__removals__descriptor};
	void *removals = NULL;
	(void)tr_sweep_call(options, client, &call, &removals);
	return removals;
}

bool tr_sweep_has_reason(const struct tr_options *options)
{
	const struct rt_bytes why = rt_bytes_str(cmd_text_field(options->sweep.why));
	return (rt_text_trim(why).size > 0 && why.size <= AC_WHY_MAX) ||
	       TR_FAIL(false,
		       "this cannot be undone, so it needs a reason of up to %u bytes for the "
		       "audit "
		       "log: --why 'ticket 4711'",
		       AC_WHY_MAX);
}

static uint64_t *counts_field(Troupe__Sweeps__Counts *counts, size_t line)
{
	return (uint64_t *)(void *)((char *)counts + count_lines[line].at);
}

static void sweeping_take_pending(struct sweeping *sweeping, const Troupe__Sweeps__Shard *shard)
{
	sweeping->counts.pending += shard->counts->pending;
	if (shard->counts->pending > 0) {
		tr_terminal_error("shard %u has %" PRIu64
				  " pending timers, effects or schedules that may "
				  "hold the old values, such as %s; run this again once they have "
				  "ended or are dropped",
			shard->shard, shard->counts->pending, shard->pending_why);
		sweeping_fall_short(sweeping, LEFT_TIMERS);
	}
}

static void sweeping_take_findings(struct sweeping *sweeping, const Troupe__Sweeps__Shard *shard)
{
	struct pr_buffer *out = &sweeping->entities;
	for (size_t i = 0; i < shard->n_entities; i++, sweeping->listed++) {
		const Troupe__Sweeps__Finding *found = shard->entities[i];
		if (sweeping->options->json) {
			pr_buffer_str(out, out->size > 0 ? ",{" : "{");
			pr_json_text(out, "entity", found->entity);
			pr_json_uint(out, "events", found->events);
			if (found->blocked) {
				pr_json_bool(out, "blocked", true);
			}
			pr_buffer_str(out, "}");
		} else if (found->blocked) {
			tr_escape_printf(out,
				"%s: may have values to erase, but cannot be changed yet",
				found->entity);
			pr_buffer_str(out, "\n");
		} else {
			tr_escape_printf(out, "%s: %" PRIu64 " events have values to erase",
				found->entity, found->events);
			pr_buffer_str(out, "\n");
		}
	}
	if (shard->metadata[0] != '\0' && !sweeping->has_named_keys) {
		sweeping->has_named_keys = true;
		tr_terminal_error("metadata that is not marked as personal stays in the changed "
				  "events, such as: %s",
			shard->metadata);
	}
}

static void sweeping_take_rewrite(struct sweeping *sweeping, const Troupe__Sweeps__Shard *shard)
{
	sweeping->patched.offsets[shard->shard] = shard->patched;
	sweeping->counts.found += shard->counts->found;
	sweeping->counts.found_deleted += shard->counts->found_deleted;
	sweeping->patched.has_deleted = sweeping->counts.found_deleted > 0;
	for (size_t i = 0; i < shard->named.len && i < sizeof(sweeping->named); i++) {
		sweeping->named[i] |= shard->named.data[i];
	}
	bool has_all_copies = shard->n_copies < AC_COPIES_MAX;
	for (size_t i = 0; i < shard->n_copies; i++) {
		has_all_copies &= tr_subjects_add(sweeping->copies, rt_bytes_str(shard->copies[i]));
	}
	if (!has_all_copies) {
		tr_terminal_error(
			"shard %u may have more copies than are named here", shard->shard);
		sweeping_fall_short(sweeping, LEFT_COPIES);
	}
	if (shard->changed != NULL) {
		sweeping->changed[sweeping->changed_count++] = pr_copy(&shard->changed->base, NULL);
	}
	sweeping_take_findings(sweeping, shard);
	sweeping_take_pending(sweeping, shard);
}

static void sweeping_take_runs(struct sweeping *sweeping, const Troupe__Sweeps__Shard *shard)
{
	sweeping->counts.records += shard->counts->records;
	sweeping->counts.bytes += shard->counts->bytes;
	sweeping->counts.runs += shard->counts->runs;
	sweeping_take_pending(sweeping, shard);
	for (size_t i = 0; i < shard->n_holders; i++) {
		const Troupe__Sweeps__Holder *holder = shard->holders[i];
		tr_terminal_error("the run %s %u:%" PRIu64 " %s, and may hold the old values",
			holder->process, shard->shard, holder->offset,
			holder->ended ? "is kept after its end" : "has not ended");
	}
	if (shard->counts->runs > shard->n_holders || shard->partial) {
		tr_terminal_error("shard %u has further such runs", shard->shard);
	}
	if (shard->counts->runs > 0 || shard->partial) {
		sweeping_fall_short(sweeping, LEFT_RUNS);
	}
}

/* Most warnings come from every shard, and are printed once. */
static void sweeping_warn(struct sweeping *sweeping, const char *lines)
{
	for (size_t size; lines[0] != '\0'; lines += size + (lines[size] != '\0')) {
		size = strcspn(lines, "\n");
		if (json_object_getn(sweeping->warnings, lines, size) == NULL) {
			(void)json_object_setn_new_nocheck(
				sweeping->warnings, lines, size, json_true());
			tr_terminal_error("warning: %.*s", (int)size, lines);
		}
	}
}

static void sweeping_take_result(struct sweeping *sweeping, const Troupe__Sweeps__Shard *shard)
{
	sweeping->open[shard->shard] = false;
	sweeping->open_count--;
	if (shard->sweep != 0) {
		sweeping->sweeps[shard->shard] = shard->sweep;
	}
	if (shard->before_failure != NULL) {
		sweeping->counts.changed += shard->before_failure->changed;
		sweeping->counts.changed_events += shard->before_failure->changed_events;
	}
	if (shard->counts == NULL) {
		sweeping->left[LEFT_NODES] = sweeping->left[LEFT_ENTITIES] = true;
		sweeping->code = TR_FAIL(
			TR_UNAVAILABLE, "shard %u was not swept: %s", shard->shard, shard->error);
		return;
	}
	if (sweeping->is_for_runs) {
		sweeping_take_runs(sweeping, shard);
		return;
	}
	sweeping->partial = sweeping->partial || shard->partial;
	for (size_t i = 0; i < COUNT_LINES; i++) {
		*counts_field(&sweeping->counts, i) += *counts_field(shard->counts, i);
	}
	if (shard->counts->spared > 0 && !sweeping->options->import.replace) {
		tr_terminal_error("%s", shard->spared_why);
		if (shard->counts->spared > 1) {
			tr_terminal_error("shard %u has %" PRIu64 " more such problems",
				shard->shard, shard->counts->spared - 1);
		}
		sweeping_fall_short(sweeping, LEFT_ENTITIES);
	}
	sweeping_warn(sweeping, shard->warnings);
	if (shard->missed_by[0] != '\0') {
		tr_terminal_error(
			"subscription %s has no worker, and may miss events that are removed "
			"from shard %u",
			shard->missed_by, shard->shard);
	}
	if (shard->counts->awaited > 0) {
		tr_terminal_error("%s", shard->awaited_why);
		sweeping_fall_short(sweeping, LEFT_RUNS);
	}
	sweeping_take_rewrite(sweeping, shard);
}

static void sweeping_take_report(
	struct sweeping *sweeping, const Troupe__Sweeps__Report *report, uint64_t id)
{
	const bool gives_up =
		rt_clock_now_ms() - sweeping->heard_ms > sweeping->options->timeout_ms;
	bool heard = true;
	uint32_t percent = 0;
	sweeping->again_count = 0;
	for (size_t i = 0; i < report->n_shards; i++) {
		const Troupe__Sweeps__Shard *shard = report->shards[i];
		const bool is_silent = strcmp(shard->state, "unavailable") == 0;
		if (shard->shard >= TR_SHARDS_MAX || !sweeping->open[shard->shard]) {
			continue;
		}
		heard = heard && !is_silent;
		if (ac_sweep_has_ended(shard, id) || (is_silent && gives_up)) {
			sweeping_take_result(sweeping, shard);
		} else if (strcmp(shard->state, "idle") == 0 ||
			   ac_sweep_has_ended(shard, shard->id)) {
			sweeping->again[sweeping->again_count++] = shard->shard;
		} else if (shard->id == id) {
			percent += shard->percent;
		}
	}
	sweeping->heard_ms = heard ? rt_clock_now_ms() : sweeping->heard_ms;
	if (isatty(STDERR_FILENO) == 1 && sweeping->open_count > 0) {
		tr_terminal_progress("planning: %u %%",
			(100 * (sweeping->shard_count - sweeping->open_count) + percent) /
				sweeping->shard_count);
	}
}

/* Starts the sweep, and polls until every shard has a result. Each Start command adds an entry to
 * the audit log, so Start is resent only for the shards that no longer know the sweep, or did not
 * accept it. */
static enum tr_exit sweeping_plan(struct sweeping *sweeping, Troupe__Sweeps__Start start)
{
	Troupe__Sweeps__Start asked = TROUPE__SWEEPS__START__INIT;
	asked.id = start.id;
	for (bool first = true; first || sweeping->open_count > 0; first = false) {
		const bool starts = first || sweeping->again_count > 0;
		const struct tr_sweep_call call = {!starts                     ? "Status"
						   : ac_sweep_rewrites(&start) ? "Rewrite"
									       : "Start",
			starts ? &start.base : &asked.base, &troupe__sweeps__report__descriptor};
		Troupe__Sweeps__Report *report;
		const enum tr_exit code =
			tr_sweep_call(sweeping->options, sweeping->client, &call, (void **)&report);
		if (code != TR_DONE) {
			return code;
		}
		for (size_t i = 0; first && i < report->n_shards; i++) {
			bool *open = &sweeping->open[report->shards[i]->shard % TR_SHARDS_MAX];
			sweeping->shard_count = sweeping->open_count += !*open;
			*open = true;
		}
		sweeping_take_report(sweeping, report, start.id);
		troupe__sweeps__report__free_unpacked(report, NULL);
		start.shards = sweeping->again;
		start.n_shards = sweeping->again_count;
		uv_sleep(sweeping->open_count == 0 ? 0
			 : first                   ? TR_SWEEP_POLL_MS / 10
						   : TR_SWEEP_POLL_MS);
	}
	return TR_DONE;
}

static void sweeping_print(struct sweeping *sweeping, const Troupe__Sweeps__Start *start)
{
	const bool dry_run = start->dry_run;
	const size_t shown = ac_sweep_rewrites(start)
				     ? offsetof(Troupe__Sweeps__Counts, changed_events)
				     : offsetof(Troupe__Sweeps__Counts, records);
	struct pr_buffer text = {0};
	const ProtobufCMessageDescriptor *descriptor = &troupe__sweeps__counts__descriptor;
	if (sweeping->options->json) {
		pr_buffer_str(&text, "{");
		pr_json_bool(&text, "dry_run", dry_run);
		pr_json_bool(&text, "partial", sweeping->partial);
		for (unsigned i = 0; i < descriptor->n_fields; i++) {
			const char *field =
				(const char *)&sweeping->counts + descriptor->fields[i].offset;
			pr_json_uint(&text, descriptor->fields[i].name,
				*(const uint64_t *)(const void *)field);
		}
		pr_buffer_str(&text, "}\n");
	}
	for (size_t i = 0; !sweeping->options->json && i < COUNT_LINES; i++) {
		const uint64_t count = *counts_field(&sweeping->counts, i);
		if (count_lines[i].at == shown || count > 0) {
			pr_buffer_printf(&text, "%15s  %s\n", tr_format_integer(count).text,
				count_lines[i].label);
		}
	}
	(void)tr_print_text(&text);
	if (sweeping->partial) {
		tr_terminal_error("%s",
			!ac_sweep_rewrites(start)
				? "a shard has too many entities for one sweep; further sweeps "
				  "take the others"
			: dry_run ? "an entity has more such events than a dry run counts"
				  : "new events keep bringing the data back; stop their source, "
				    "and run this again");
	}
	if (dry_run) {
		tr_terminal_error("this was a dry run; nothing has changed");
	}
}

/* ---- the end of an erasure or redaction ---- */

/* Runs the second sweep of an erasure or redaction, which cleans up the operations that sagas' runs
 * have stored in all shards. It needs a new id, because a leader ignores the id of a sweep that it
 * has finished. */
static enum tr_exit sweeping_plan_runs(
	struct sweeping *sweeping, const Troupe__Sweeps__Start *first)
{
	Troupe__Sweeps__Start start = TROUPE__SWEEPS__START__INIT;
	start.id = first->id + 1;
	start.now = true;
	start.dry_run = first->dry_run;
	start.changed = sweeping->changed;
	start.n_changed = sweeping->changed_count;
	sweeping->is_for_runs = true;
	const enum tr_exit code = sweeping_plan(sweeping, start);
	if (sweeping->counts.runs > 0) {
		tr_terminal_error("wait for these runs, and run this again. Or end a run now: "
				  "`troupe process "
				  "cancel NAME SHARD:OFFSET` lets it compensate, and `troupe "
				  "process skip NAME "
				  "SHARD:OFFSET` does not. Skipping a run that has ended removes "
				  "what is kept of it");
	}
	return code;
}

static struct sweeping *sweeping_new(const struct tr_options *options, struct troupe_client *client)
{
	struct sweeping *sweeping = RT_MUST(calloc(1, sizeof(*sweeping)));
	sweeping->options = options;
	sweeping->client = client;
	sweeping->heard_ms = rt_clock_now_ms();
	sweeping->copies = tr_subjects_new();
	sweeping->warnings = RT_MUST(json_object());
	return sweeping;
}

static void sweeping_free(struct sweeping *sweeping)
{
	for (size_t i = 0; i < sweeping->changed_count; i++) {
		troupe__sweeps__changed__free_unpacked(sweeping->changed[i], NULL);
	}
	pr_buffer_clear(&sweeping->entities);
	tr_subjects_free(sweeping->copies);
	json_decref(sweeping->warnings);
	free(sweeping);
}

/* Reports the entities that are copies of an erased person's (subject's) entity, because other
 * entities may refer to that person by a copy's id. Copies are not erased automatically: by now, or
 * in this cluster, the original's id may belong to somebody else. */
static enum tr_exit sweeping_check_copies(
	struct sweeping *sweeping, const Troupe__Sweeps__Start *first)
{
	Troupe__Sweeps__Start start = TROUPE__SWEEPS__START__INIT;
	struct sweeping *trial = sweeping_new(sweeping->options, sweeping->client);
	start.id = first->id + 2;
	start.now = start.dry_run = trial->has_named_keys = true;
	(void)json_object_update(trial->warnings, sweeping->warnings);
	start.subjects = sweeping->copies->names;
	start.n_subjects = sweeping->copies->count;
	const enum tr_exit code = first->dry_run ? TR_DONE : sweeping_plan(trial, start);
	for (size_t i = 0; i < start.n_subjects; i++) {
		tr_terminal_error(
			"%s is a copy of a subject's entity; if it is the same person, erase "
			"it too",
			start.subjects[i]);
	}
	if (trial->counts.changed_events > 0) {
		tr_terminal_error("%" PRIu64 " events have values under the id of a copy",
			trial->counts.changed_events);
	}
	if (trial->counts.changed_events > 0 || trial->code != TR_DONE) {
		sweeping_fall_short(sweeping, LEFT_COPIES);
	}
	sweeping_free(trial);
	return code;
}

/* A leader takes two sweeps with the same id for one, so the id is random, and not made of the time.
 * It has 52 bits, which JSON's numbers hold. */
static uint64_t sweeping_new_id(void)
{
	uint64_t random;
	RT_ASSERT(uv_random(NULL, NULL, &random, sizeof(random), 0, NULL) == 0);
	return random >> 12 | UINT64_C(1) << 51;
}

enum tr_exit tr_sweep_run(const struct tr_options *options, Troupe__Sweeps__Start *start)
{
	struct sweeping *sweeping = sweeping_new(options, tr_client_open(options));
	start->id = sweeping_new_id();
	enum tr_exit code = sweeping_plan(sweeping, *start);
	if (code == TR_DONE && sweeping->changed_count > 0) {
		code = sweeping_plan_runs(sweeping, start);
	}
	if (code == TR_DONE && sweeping->copies->count > 0) {
		code = sweeping_check_copies(sweeping, start);
	}
	/* A sweep that ends a deleted entity's timers, or releases the unique values that the
	 * entity had reserved, leaves the tombstone in place. Making the entity's id reusable then
	 * takes a second sweep. */
	if (code == TR_DONE && start->frees && !start->dry_run &&
		sweeping->counts.tombstones == 0) {
		tr_sweeping_await_owners(sweeping);
		start->id++;
		code = sweeping_plan(sweeping, *start);
	}
	troupe_client_close(sweeping->client);
	if (isatty(STDERR_FILENO) == 1) {
		tr_terminal_clear_progress();
	}
	if (code == TR_DONE && start->lists) {
		code = tr_sweeping_print_findings(sweeping, start);
	} else if (code == TR_DONE) {
		sweeping_print(sweeping, start);
		if (start->frees && sweeping->counts.tombstones == 0 && !start->dry_run) {
			tr_terminal_error(
				"no id became free; is the entity deleted? Its tombstone also "
				"stays for a schedule, and for a consumer or an inlet that is "
				"behind");
			sweeping_fall_short(sweeping, LEFT_ENTITIES);
		}
		code = tr_sweeping_await(sweeping, start);
	}
	code = code == TR_DONE ? sweeping->code : code;
	sweeping_free(sweeping);
	return code;
}

enum tr_exit tr_sweep_quietly(const struct tr_options *options, struct troupe_client *client)
{
	Troupe__Sweeps__Start start = TROUPE__SWEEPS__START__INIT;
	struct sweeping *sweeping = sweeping_new(options, client);
	start.id = sweeping_new_id();
	start.now = start.retracted = true;
	const enum tr_exit code = sweeping_plan(sweeping, start);
	sweeping_free(sweeping);
	return code;
}

enum tr_exit tr_sweep(const struct tr_options *options)
{
	Troupe__Sweeps__Start start = TROUPE__SWEEPS__START__INIT;
	start.now = options->sweep.now;
	start.dry_run = options->dry_run;
	if (options->sweep.freed == NULL) {
		return tr_sweep_run(options, &start);
	}
	struct tr_entity entity;
	char pid[2 * PS_PID_MAX];
	if (!tr_entity_of(options->sweep.freed, &entity)) {
		return TR_USAGE;
	}
	snprintf(pid, sizeof(pid), "%s|%s", entity.type, entity.id);
	start.entity = pid;
	start.now = start.frees = true;
	return tr_sweep_run(options, &start);
}

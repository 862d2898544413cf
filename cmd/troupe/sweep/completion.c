/* completion.c - waits until a planned sweep has reached every replica and consumer, and reports
 * what may still hold the old values. */
#include <inttypes.h>
#include <uv.h>

#include "cmd/text.h"
#include "cmd/troupe/sweep/run_core.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/clock.h"

#define NAMED_MAX 10u /* how many subjects without events are printed by name */

static const char *const left_names[LEFT_KINDS] = {
	AC_LEFT_ENTITIES, "timers", "runs", "projections", "consumers", "nodes", "copies"};

/* Reports the subjects that no event names. A misspelt id cannot be told from a person without
 * data, so both are reported. */
static void sweeping_check_found(struct sweeping *sweeping, const Troupe__Sweeps__Start *start)
{
	size_t missed = 0;
	for (size_t i = 0; i < start->n_subjects; i++) {
		if ((sweeping->named[i / 8] >> i % 8 & 1) == 0 && missed++ < NAMED_MAX) {
			tr_terminal_error("no event names %s", start->subjects[i]);
		}
	}
	if (missed > NAMED_MAX) {
		tr_terminal_error("no event names %zu further subjects", missed - NAMED_MAX);
	}
	if (start->redaction != NULL && sweeping->counts.found == 0) {
		tr_terminal_error(
			"%s/%s has no events", start->redaction->type, start->redaction->id);
		missed++;
	}
	sweeping->unnamed = missed;
	if (missed > 0 && sweeping->code == TR_DONE) {
		sweeping->code = TR_REFUSED;
	}
	if (sweeping->partial && !start->dry_run) {
		sweeping_fall_short(sweeping, LEFT_ENTITIES);
	}
}

static void sweeping_check_projections(struct sweeping *sweeping)
{
	json_t *found = tr_projections_with_data(sweeping->options, &sweeping->patched);
	for (size_t i = 0; i < json_array_size(found); i++) {
		tr_terminal_error("projection %s %s", cmd_text_of(json_array_get(found, i), "name"),
			cmd_text_of(json_array_get(found, i), "problem"));
	}
	if (found == NULL || json_array_size(found) > 0) {
		sweeping_fall_short(sweeping, LEFT_PROJECTIONS);
	}
	json_decref(found);
}

static bool sweeping_store_receipt(
	const struct sweeping *sweeping, const Troupe__Sweeps__Start *start)
{
	Troupe__Sweeps__Outcome outcome = TROUPE__SWEEPS__OUTCOME__INIT;
	char *left[LEFT_KINDS];
	for (size_t i = 0; i < LEFT_KINDS; i++) {
		left[outcome.n_left] = cmd_text_field(left_names[i]);
		outcome.n_left += sweeping->left[i];
	}
	outcome.id = start->id;
	outcome.left = left;
	outcome.unnamed = sweeping->unnamed;
	outcome.entities = sweeping->counts.changed;
	outcome.events = sweeping->counts.changed_events;
	return tr_receipt_store(sweeping->options, &outcome);
}

void tr_sweeping_await_owners(struct sweeping *sweeping)
{
	const uint64_t until_ms = rt_clock_now_ms() + sweeping->options->timeout_ms;
	struct troupe_client *client = tr_client_open(sweeping->options);
	uint64_t owners = 1;
	for (bool goes_on = client != NULL; goes_on; uv_sleep(goes_on ? TR_SWEEP_POLL_MS : 0)) {
		Troupe__Sweeps__Removals *removals = tr_sweep_removals(sweeping->options, client);
		owners = removals != NULL ? removals->owners : owners;
		goes_on = removals != NULL && owners > 0 && rt_clock_now_ms() <= until_ms;
		troupe__sweeps__removals__free_unpacked(removals, NULL);
	}
	troupe_client_close(client);
	if (owners > 0) {
		tr_terminal_error("the unique values of deleted entities are not released yet; "
				  "their type needs a worker");
		sweeping_fall_short(sweeping, LEFT_ENTITIES);
	}
}

enum tr_exit tr_sweeping_print_findings(
	struct sweeping *sweeping, const Troupe__Sweeps__Start *start)
{
	const bool json = sweeping->options->json;
	struct pr_buffer text = {0};
	if (json) {
		pr_buffer_str(&text, "{");
		pr_json_uint(&text, "found", sweeping->counts.found);
		pr_json_uint(&text, "pending", sweeping->counts.pending);
		pr_json_uint(&text, "runs", sweeping->counts.runs);
		pr_json_raw(&text, "entities", "[");
	} else if (sweeping->counts.found == 0) {
		pr_buffer_str(&text, "No event names them.\n");
	}
	pr_buffer_add(&text, sweeping->entities.data, sweeping->entities.size);
	if (json) {
		pr_buffer_str(&text, "],\"receipts\":");
	} else if (sweeping->counts.found > sweeping->listed) {
		pr_buffer_printf(&text, "and %" PRIu64 " further entities\n",
			sweeping->counts.found - sweeping->listed);
	}
	const enum tr_exit code = tr_receipts_show(sweeping->options, start, &text);
	pr_buffer_str(&text, json ? "}\n" : "");
	(void)tr_print_text(&text);
	if (sweeping->counts.found > 0) {
		sweeping_check_projections(sweeping);
	}
	sweeping->code = sweeping->code == TR_REFUSED ? TR_DONE : sweeping->code;
	return code;
}

enum tr_exit tr_sweeping_await(struct sweeping *sweeping, const Troupe__Sweeps__Start *start)
{
	const bool rewrites = ac_sweep_rewrites(start);
	if (!rewrites && !start->dry_run && !sweeping->left[LEFT_ENTITIES]) {
		tr_sweeping_await_owners(sweeping);
	}
	enum tr_exit code =
		start->dry_run ? TR_DONE : tr_replicas_await(sweeping->options, sweeping->sweeps);
	if (rewrites && sweeping->code != TR_UNAVAILABLE) {
		tr_consumers_name_inlets(sweeping->options);
		sweeping_check_found(sweeping, start);
	}
	sweeping->left[LEFT_NODES] = sweeping->left[LEFT_NODES] || code != TR_DONE;
	if (rewrites && !start->dry_run && sweeping->counts.found > 0) {
		sweeping_check_projections(sweeping);
		if (!tr_consumers_reread(sweeping->options)) {
			sweeping_fall_short(sweeping, LEFT_CONSUMERS);
		}
	}
	if (!rewrites && !start->dry_run && start->now && sweeping->counts.events > 0) {
		tr_consumers_drop_read_ahead(sweeping->options);
	}
	if (rewrites && !start->dry_run && !sweeping_store_receipt(sweeping, start) &&
		code == TR_DONE) {
		code = TR_UNAVAILABLE;
	}
	const bool is_complete = code == TR_DONE && sweeping->code == TR_DONE;
	const bool is_part = sweeping->partial && start->entity[0] == '\0';
	const char *what = !rewrites                  ? (is_part ? "sweep of this part" : "sweep")
			   : start->redaction != NULL ? "redaction"
						      : "erasure";
	if (is_complete && !start->dry_run && !sweeping->options->json) {
		printf("The %s is complete on every node. %s\n", what,
			rewrites ? "Take a backup now, so that a restore repeats it."
				 : "Backups keep what they have until they expire.");
	} else if (!is_complete && !start->dry_run) {
		tr_terminal_error("the %s is not complete", what);
	}
	return code;
}

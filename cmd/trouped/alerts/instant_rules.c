/* instant_rules.c - raises alerts for a full or failing disk, stopped views, quarantined entities,
 * expiring tokens, mixed versions and a catalog that is nearly full. */
#include "cmd/trouped/alerts/instant_rules.h"

#include <stdio.h>
#include <string.h>

#include "actors/call/copy_command.h"
#include "cmd/text.h"
#include "proto/status_fields.h"
#include "runtime/base/instant.h"
#include "runtime/base/shell.h"

/* Gives a kind to each alert that other modules have written into the status field "attention".
 * Alerts about process managers and crashes concern the whole cluster, so their sentences name no
 * node. */
static void instant_attention(
	const json_t *attention, const struct td_alert_subject *subject, struct td_alert_list *out)
{
	for (size_t i = 0; i < json_array_size(attention); i++) {
		const char *text = json_string_value(json_array_get(attention, i));
		if (text == NULL) {
			continue;
		}
		if (rt_bytes_has_prefix(rt_bytes_str(text), "The process manager ") ||
			rt_bytes_has_prefix(rt_bytes_str(text), "A process manager ")) {
			td_alert_list_add(out, TD_PROCESS_STOPPED, "%s", text);
		} else if (rt_bytes_has_prefix(rt_bytes_str(text), "the certificate ")) {
			td_alert_list_add(out, TD_CERTIFICATE_ENDING, "%s%s", subject->on, text);
		} else {
			td_alert_list_add(out, TD_QUARANTINED,
				"%s; install that build, then restart the nodes one at a "
				"time: " TD_RESTART,
				text);
		}
	}
}

static void instant_disk(
	const json_t *store, const struct td_alert_subject *subject, struct td_alert_list *out)
{
	if (cmd_flag_of(store, PR_FIELD(spaceLow))) {
		td_alert_list_add(out, TD_DISK_FULL,
			"%sThe disk is full, so this node accepts no commands: %llu MiB are free "
			"and %llu are needed; enlarge the disk, or delete files other than the "
			"node's data; to check the free space: df -h %s",
			subject->on, td_count_of(store, PR_FIELD(freeBytes)) >> 20,
			td_count_of(store, PR_FIELD(lowBytes)) >> 20, subject->data.text);
	}
}

static void instant_damage(const char *damage, const char *stall,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	if (stall[0] == '\0') {
		td_alert_list_add(out, TD_DATA_DAMAGED,
			"%sStored data is damaged (%s), and the repair is in progress; look for "
			"the "
			"cause on that machine: journalctl -e -k",
			subject->on, damage);
	} else if (subject->nodes != 1) {
		/* The cluster has several nodes, or its size is not known yet (0). */
		td_alert_list_add(out, TD_DATA_DAMAGED,
			"%sStored data is damaged (%s), and the repair is stalled: %s. Keep this "
			"directory, and start or upgrade the other nodes. If none can read the "
			"data, "
			"restore a backup. If the disk is failing, add a node, " TD_DRAIN "%s",
			subject->on, damage, stall, subject->word);
	} else {
		td_alert_list_add(out, TD_DATA_DAMAGED,
			"%sStored data is damaged (%s) and cannot be repaired, so the calls that "
			"need "
			"it fail; restore a backup onto a sound disk; to list the damage, stop the "
			"node and run: troupe verify %s",
			subject->on, damage, subject->data.text);
	}
}

static void instant_sickness(
	const json_t *store, const struct td_alert_subject *subject, struct td_alert_list *out)
{
	const char *damage = cmd_text_of(store, PR_FIELD(damage));
	const char *refilling = cmd_text_of(store, PR_FIELD(refilling));
	if (refilling[0] != '\0') {
		td_alert_list_add(out, TD_DATA_DAMAGED,
			"%sThis node has lost data (%s), and the other nodes refill it; groups "
			"left: "
			"%llu. It does not vote until then, so keep all other nodes running. "
			"A majority of them must elect a leader of 0.18.0 or later; to see the "
			"leaders: troupe cluster status",
			subject->on, refilling, td_count_of(store, PR_FIELD(unfilled)));
	} else if (damage[0] != '\0') {
		instant_damage(damage, cmd_text_of(store, PR_FIELD(repairStall)), subject, out);
	} else if (cmd_flag_of(store, PR_FIELD(sick))) {
		td_alert_list_add(out, TD_NODE_SLOW,
			"%sThe disk is sick (%s), so other nodes lead the shards if they can; look "
			"for the cause on that machine: journalctl -e -k",
			subject->on, cmd_text_of(store, PR_FIELD(ailment)));
	}
}

static void instant_divergences(
	const json_t *status, const struct td_alert_subject *subject, struct td_alert_list *out)
{
	enum {
		NAMED_MAX = 20
	};
	const json_t *list =
		json_object_get(json_object_get(status, PR_FIELD(store)), PR_FIELD(divergences));
	const size_t count = json_array_size(list);
	struct pr_buffer named = {0};
	for (size_t i = 0; i < count && i < NAMED_MAX; i++) {
		const json_t *one = json_array_get(list, i);
		const unsigned long long rival = td_count_of(one, PR_FIELD(node));
		pr_buffer_printf(
			&named, "%s%llu", i > 0 ? ", " : "", td_count_of(one, PR_FIELD(shard)));
		if (i + 1 == NAMED_MAX ||
			rival != td_count_of(json_array_get(list, i + 1), PR_FIELD(node))) {
			pr_buffer_printf(&named, " with node %llu", rival);
		}
	}
	if (count > 0 && !named.failed) {
		td_alert_list_add(out, TD_HISTORIES_DIVERGED,
			"%sThis node has other committed records than a peer (shards %.*s%s), "
			"so those shards may serve no calls. Keep the data directories of all "
			"nodes: each history has commands that the other lacks. Stop all nodes, "
			"copy their directories, and choose the history that goes on. The other "
			"nodes join it from empty directories, after this has run on its node: "
			"troupe cluster recover DIR",
			subject->on, (int)named.size, named.data,
			count > NAMED_MAX ? ", and more" : "");
	}
	pr_buffer_clear(&named);
}

static void instant_frames(
	const json_t *status, const struct td_alert_subject *subject, struct td_alert_list *out)
{
	enum {
		LASTS_MS = 600000
	};
	if (td_count_of(status, PR_FIELD(damagedFrames)) > 0 &&
		td_count_of(status, PR_FIELD(lastDamagedAgoMs)) < LASTS_MS) {
		td_alert_list_add(out, TD_DATA_DAMAGED,
			"%sA message from node %llu was damaged on its way and has been discarded; "
			"check the network "
			"and the memory of both machines; to compare the replicas: troupe cluster "
			"check",
			subject->on, td_count_of(status, PR_FIELD(lastDamagedFrom)));
	}
}

static void instant_sweeps(
	const json_t *status, const struct td_alert_subject *subject, struct td_alert_list *out)
{
	const char *stall =
		cmd_text_of(json_object_get(status, PR_FIELD(store)), PR_FIELD(sweepStall));
	if (stall[0] != '\0') {
		td_alert_list_add(out, TD_SWEEP_STUCK,
			"%sA sweep is stalled, so removed data is still on the disk (%s); it goes "
			"on once the cause is gone: troupe sweep status",
			subject->on, stall);
	}
	if (cmd_sum_of(json_object_get(status, PR_FIELD(threads)), PR_FIELD(sweepsMissed)) > 0) {
		td_alert_list_add(out, TD_SWEEP_STUCK,
			"%sThe last sweep has left data that is due to go; to try again and see "
			"why: troupe sweep",
			subject->on);
	}
}

/* Adds an alert for a damaged view. The alert lasts ten minutes beyond the repair, because a small
 * view is rebuilt before anybody notices. */
static void instant_view_damage(
	const json_t *view, const struct td_alert_subject *subject, struct td_alert_list *out)
{
	enum {
		LASTS_MS = 600000
	};
	const char *name = cmd_text_of(view, PR_FIELD(name)),
		   *damage = cmd_text_of(view, PR_FIELD(damage)),
		   *obstacle = cmd_text_of(view, PR_FIELD(error));
	const bool is_damaged = cmd_text_is(view, PR_FIELD(state), "damaged");
	if (is_damaged && obstacle[0] != '\0') {
		td_alert_list_add(out, TD_DATA_DAMAGED,
			"%sThe view %s is damaged (%s) and serves no queries. It is not rebuilt "
			"automatically: %s; to rebuild it anyway: troupe projection rebuild %s%s",
			subject->on, name, damage, obstacle, name, subject->url);
	} else if (is_damaged) {
		td_alert_list_add(out, TD_DATA_DAMAGED,
			"%sThe view %s is damaged (%s), and serves no queries until the node has "
			"rebuilt it; to watch that: troupe projection status %s%s",
			subject->on, name, damage, name, subject->url);
	} else if (damage[0] != '\0' && td_count_of(view, PR_FIELD(lastDamagedAgoMs)) < LASTS_MS) {
		td_alert_list_add(out, TD_DATA_DAMAGED,
			"%sThe view %s was damaged (%s) and has been rebuilt; check the node's "
			"disk "
			"and memory, and free the damaged file: troupe projection drop-old %s%s",
			subject->on, name, damage, name, subject->url);
	}
}

static void instant_scrub(
	const json_t *scrub, const struct td_alert_subject *subject, struct td_alert_list *out)
{
	const char *differs = cmd_text_of(scrub, PR_FIELD(differs));
	if (differs[0] != '\0') {
		td_alert_list_add(out, TD_DATA_DAMAGED,
			"%sThe scrub has found that %s, and cannot tell which is right, so it "
			"repairs nothing. Keep all data directories, and start any node that is "
			"down; to compare them: troupe cluster check",
			subject->on, differs);
	}
	if (cmd_flag_of(scrub, PR_FIELD(overdue))) {
		td_alert_list_add(out, TD_SCRUB_OVERDUE,
			"%sNo scrub has ended for over twice the time of --scrub-every, so damage "
			"may go unnoticed; raise that option if a pass takes longer; to see the "
			"progress: troupe status --json%s",
			subject->on, subject->url);
	}
}

static void instant_projection(
	const json_t *view, const struct td_alert_subject *subject, struct td_alert_list *out)
{
	const char *name = cmd_text_of(view, PR_FIELD(name)),
		   *state = cmd_text_of(view, PR_FIELD(state));
	const char *error = cmd_text_of(view, PR_FIELD(error)),
		   *waits = cmd_text_of(view, PR_FIELD(waits));
	unsigned long long parked = td_count_of(view, PR_FIELD(parked));
	bool stopped = strcmp(state, "stopped") == 0;
	if (stopped && cmd_flag_of(view, PR_FIELD(inMemory))) {
		td_alert_list_add(out, TD_PROJECTION_STUCK,
			"%sThe read model %s has stopped (%s); install a build that fixes the "
			"error, then: " TD_RESTART,
			subject->on, name, error);
	} else if (stopped) {
		td_alert_list_add(out, TD_PROJECTION_STUCK,
			"%sThe view %s has stopped and serves stale data (%s); fix the cause and "
			"resume it, or skip the failing event: troupe projection skip %s%s",
			subject->on, name, error, name, subject->url);
	} else if (strcmp(state, "outdated") == 0 && !cmd_flag_of(view, PR_FIELD(rebuilding))) {
		td_alert_list_add(out, TD_PROJECTION_STUCK,
			"%sThe view %s was built by another version of its projection and is no "
			"longer updated; rebuild it: troupe projection rebuild %s%s",
			subject->on, name, name, subject->url);
	} else if (waits[0] != '\0' && strcmp(state, "running") == 0) {
		td_alert_list_add(out, TD_PROJECTION_STUCK,
			"%sThe view %s is stalled, waiting for earlier events (%s); if they will "
			"never arrive, continue without them: troupe projection skip %s%s",
			subject->on, name, waits, name, subject->url);
	} else if (parked == 0 && td_count_of(view, PR_FIELD(slot)) > 0) {
		const char *other = cmd_text_of(view, PR_FIELD(otherCluster));
		td_alert_list_add(out, TD_PROJECTION_STUCK,
			"%sThe view %s in this node's --view belongs to another cluster%s%s%s, so "
			"this cluster uses its own copy, %s@%llu, which programs that read the "
			"database directly do not see. In a trial restore, ignore this or use "
			"another --view. Only if the other cluster is gone for good: troupe "
			"projection take-over %s%s",
			subject->on, name, other[0] != '\0' ? " (" : "", other,
			other[0] != '\0' ? ")" : "", name, td_count_of(view, PR_FIELD(slot)), name,
			subject->url);
	} else if (parked > 0) {
		td_alert_list_add(out, TD_PROJECTION_STUCK,
			"%sThe view %s lacks %llu event%s that it could not apply and has parked "
			"(troupe projection parked shows the errors, troupe projection drop "
			"discards the events); once the cause is fixed: troupe projection redrive "
			"%s%s",
			subject->on, name, parked, parked == 1 ? "" : "s", name, subject->url);
	}
}

/* Adds one alert for all quarantined entities, except those that crashed a node, which have their
 * own alert; or else one for those that an import holds. */
static void instant_quarantined(const json_t *threads, bool are_held,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	const json_t *first = NULL;
	size_t count = 0;
	for (size_t i = 0; i < json_array_size(threads); i++) {
		const json_t *list =
			json_object_get(json_array_get(threads, i), PR_FIELD(quarantined));
		for (size_t k = 0; k < json_array_size(list); k++) {
			const json_t *entity = json_array_get(list, k);
			const char *reason = cmd_text_of(entity, PR_FIELD(reason));
			if (strstr(reason, "has ended a node twice") == NULL &&
				are_held == (strcmp(reason, AC_BEING_REPLACED) == 0)) {
				first = count++ == 0 ? entity : first;
			}
		}
	}
	if (count == 0) {
		return;
	}
	char name[RT_SHELL_WORD_BYTES / 4], more[48] = "";
	struct rt_shell_word word;
	snprintf(name, sizeof(name), "%s", cmd_text_of(first, PR_FIELD(entity)));
	char *bar = strchr(name, '|');
	if (bar != NULL) {
		*bar = '/';
	}
	rt_shell_quote(name, &word);
	if (are_held) {
		td_alert_list_add(out, TD_QUARANTINED,
			"%sThe entity %s accepts no calls: " AC_BEING_REPLACED, subject->on,
			word.text);
		return;
	}
	if (count > 1) {
		snprintf(more, sizeof(more), ", like %zu more,", count - 1);
	}
	td_alert_list_add(out, TD_QUARANTINED,
		"%sThe entity %s is quarantined%s and accepts no calls (%s); install a build that "
		"can replay its events (troupe events %s), then: " TD_RESTART,
		subject->on, word.text, more, cmd_text_of(first, PR_FIELD(reason)), word.text);
}

static void instant_issuers(
	const json_t *issuers, const struct td_alert_subject *subject, struct td_alert_list *out)
{
	for (size_t i = 0; i < json_array_size(issuers); i++) {
		const json_t *issuer = json_array_get(issuers, i);
		if (!cmd_text_is(issuer, PR_FIELD(error), "")) {
			td_alert_list_add(out, TD_ISSUER_UNREACHABLE,
				"%sThe keys of the issuer %s cannot be fetched (%s), so %s; for "
				"details: troupe status --json%s",
				subject->on, cmd_text_of(issuer, PR_FIELD(name)),
				cmd_text_of(issuer, PR_FIELD(error)),
				cmd_count_of(issuer, PR_FIELD(lastMs)) != 0
					? "JWTs with a new key fail"
					: "all its JWTs fail",
				subject->url);
		}
	}
}

/* Every node has the same tokens, so these alerts name no node and appear once per cluster. */
static void instant_tokens(const json_t *tokens, struct td_alert_list *out)
{
	const json_t *list = json_object_get(tokens, PR_FIELD(expiringSoon));
	for (size_t i = 0; i < json_array_size(list); i++) {
		const json_t *token = json_array_get(list, i);
		char when[RT_INSTANT_CHARS];
		struct rt_shell_word name;
		rt_shell_quote(cmd_text_of(token, PR_FIELD(name)), &name);
		rt_instant_print(td_count_of(token, PR_FIELD(expiresMs)), when);
		td_alert_list_add(out, TD_TOKEN_EXPIRING,
			"The token %s %s at %.10s %.8s UTC, and %s refused; give its callers a new "
			"token (troupe token add), then: troupe token revoke %s",
			name.text,
			cmd_flag_of(token, PR_FIELD(expired)) ? "has expired" : "expires", when,
			when + 11,
			cmd_flag_of(token, PR_FIELD(expired)) ? "its callers are"
							      : "then its callers are",
			name.text);
	}
}

static void instant_versions(const json_t *others, struct td_alert_list *out)
{
	if (json_array_size(others) > 0) {
		td_alert_list_add(out, TD_VERSIONS_DIFFER,
			"The nodes run different versions, which should happen only during an "
			"upgrade; finish the upgrade; to see each node's version: troupe cluster "
			"status");
	}
}

/* Adds an alert if the catalog is nearly full. Every node has the same catalog, so the alert's text
 * names no node. */
static void instant_catalog(const json_t *catalog, struct td_alert_list *out)
{
	enum {
		WARN_PERCENT = 80
	};
	unsigned long long percent = td_count_of(catalog, PR_FIELD(usedPercent));
	if (percent >= WARN_PERCENT) {
		td_alert_list_add(out, TD_CATALOG_FILLING,
			"The catalog of workers' releases is at %llu %% of its limit for %s, and "
			"at the limit new releases are refused; drop unused releases with troupe "
			"release drop; to find them: troupe release list",
			percent, cmd_text_of(catalog, PR_FIELD(fullest)));
	}
}

static void instant_inlets(const json_t *inlets, struct td_alert_list *out)
{
	const uint64_t patience_ms = 10000; /* a fail-over takes half as long */
	for (size_t i = 0; i < json_array_size(inlets); i++) {
		const json_t *inlet = json_array_get(inlets, i);
		const char *name = cmd_text_of(inlet, PR_FIELD(name));
		if (!cmd_text_is(inlet, PR_FIELD(state), "running") &&
			!cmd_text_is(inlet, PR_FIELD(state), "paused") &&
			cmd_count_of(inlet, PR_FIELD(stateMs)) >= patience_ms) {
			td_alert_list_add(out, TD_INLET_STUCK,
				"The inlet %s takes no messages; for the cause: troupe inlet "
				"status %s",
				name, name);
		} else if (cmd_count_of(inlet, PR_FIELD(parked)) > 0) {
			td_alert_list_add(out, TD_INLET_STUCK,
				"The inlet %s has parked messages; for the causes: troupe inlet "
				"parked %s",
				name, name);
		}
	}
}

void td_instant_rules_check(
	const json_t *status, const struct td_alert_subject *subject, struct td_alert_list *out)
{
	const json_t *views = json_object_get(status, PR_FIELD(projections));
	if (cmd_flag_of(status, PR_FIELD(stranded))) {
		td_alert_list_add(out, TD_NODE_DOWN, "%s", cmd_text_of(status, PR_FIELD(why)));
	}
	instant_attention(json_object_get(status, PR_FIELD(attention)), subject, out);
	instant_disk(json_object_get(status, PR_FIELD(store)), subject, out);
	instant_sickness(json_object_get(status, PR_FIELD(store)), subject, out);
	instant_divergences(status, subject, out);
	instant_frames(status, subject, out);
	instant_sweeps(status, subject, out);
	instant_scrub(json_object_get(status, PR_FIELD(scrub)), subject, out);
	for (size_t i = 0; i < json_array_size(views); i++) {
		instant_view_damage(json_array_get(views, i), subject, out);
		instant_projection(json_array_get(views, i), subject, out);
	}
	instant_quarantined(json_object_get(status, PR_FIELD(threads)), false, subject, out);
	instant_quarantined(json_object_get(status, PR_FIELD(threads)), true, subject, out);
	instant_tokens(json_object_get(status, PR_FIELD(tokens)), out);
	instant_issuers(json_object_get(status, PR_FIELD(issuers)), subject, out);
	instant_inlets(json_object_get(status, PR_FIELD(inlets)), out);
	instant_versions(json_object_get(status, PR_FIELD(otherVersions)), out);
	instant_catalog(json_object_get(status, PR_FIELD(catalog)), out);
}

/* alerts.c - the thread that evaluates all alert rules once a second, exchanges alerts with the
 * other nodes and logs changes; also adds the active alerts to a status. */
#include "cmd/trouped/alerts/alerts.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <uv.h>

#include "cmd/trouped/alerts/instant_rules.h"
#include "cmd/trouped/alerts/last_backup_time.h"
#include "cmd/trouped/alerts/peer_rules.h"
#include "cmd/trouped/alerts/status_probe.h"
#include "cmd/trouped/alerts/sustained_rules.h"
#include "cmd/trouped/alerts/worker_rules.h"
#include "cmd/trouped/consumers/consumers.h"
#include "runtime/base/assert.h"
#include "runtime/base/background.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "runtime/base/shell.h"
#include "sharding/node/node.h"

#define CHECK_NS  (1000 * RT_NS_PER_MS)
#define ATTENTION "{\"attention\":"

struct td_alerts {
	struct td_alerts_options options;
	_Atomic uint64_t silent_ms;
	struct td_last_backup last_backup;

	/* Only the alerts thread uses these fields. */
	struct td_sustained_rules sustained;
	struct td_worker_types types;
	struct td_peer_rules peer_rules;
	struct td_alert_list own; /* the alerts in this node's last gossip message */
	uint32_t logged;          /* one bit for each kind that has been logged as active */
	uint32_t gossip_round;
	struct td_status_probe probe;

	/* thread.lock guards the fields below. Only the alerts thread may read them without the
	 * lock. */
	struct rt_background thread;
	struct td_alert_subject subject;
	/* The alerts found by the last check. `instant` has those that one status alone shows
	 * (instant_rules.h); `lasting` has the others, including the alerts of other nodes. */
	struct td_alert_list instant, lasting;
	struct pr_buffer peers;
};

static void alerts_add_projections(const struct td_alerts *alerts, json_t *status)
{
	if (alerts->options.projections != NULL &&
		json_object_get(status, PR_FIELD(projections)) == NULL) {
		struct pr_buffer text = {0};
		alerts->options.projections(alerts->options.arg, &text);
		(void)json_object_set_new(status, PR_FIELD(projections), cmd_json_take(&text));
	}
}

/* ---- adding the alerts to a status ---- */

/* Returns the JSON text of a status after its opening brace, and after its leading field
 * "attention" (the alerts) if it has one. The fields are not reformatted, so numbers keep their
 * digits. */
static struct rt_bytes alerts_fields(struct rt_bytes status)
{
	size_t at = 1;
	if (status.size > strlen(ATTENTION) && rt_bytes_has_prefix(status, ATTENTION)) {
		json_error_t end;
		at = strlen(ATTENTION);
		json_decref(json_loadb((const char *)status.data + at, status.size - at,
			JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL, &end));
		at += (size_t)end.position + 1;
	}
	return rt_bytes_of(status.data + at, status.size - at);
}

/* Appends "consumers":[...] and a comma. */
static void alerts_add_consumers(struct td_consumers *consumers, const json_t *status,
	struct td_alert_list *all, struct pr_buffer *fields)
{
	json_t *list = td_consumers_list(consumers, status);
	char *text = RT_MUST(json_dumps(list, JSON_COMPACT));
	td_worker_rules_check_consumers(list, all);
	pr_json_raw(fields, PR_FIELD(consumers), text);
	pr_buffer_str(fields, ",");
	free(text);
	json_decref(list);
}

static void alerts_gather(struct td_alerts *alerts, json_t *status, struct td_alert_list *all,
	struct pr_buffer *fields)
{
	alerts_add_projections(alerts, status);
	uv_mutex_lock(&alerts->thread.lock);
	if (json_object_get(status, PR_FIELD(threads)) == NULL &&
		json_object_get(status, PR_FIELD(store)) != NULL) {
		td_alert_list_add_all(all, &alerts->instant);
	} else {
		td_instant_rules_check(status, &alerts->subject, all);
	}
	td_alert_list_add_all(all, &alerts->lasting);
	pr_buffer_add(fields, alerts->peers.data, alerts->peers.size);
	uv_mutex_unlock(&alerts->thread.lock);
	td_last_backup_print(&alerts->last_backup, fields);
	td_last_backup_check(&alerts->last_backup, all);
	if (alerts->options.consumers != NULL) {
		alerts_add_consumers(alerts->options.consumers, status, all, fields);
	}
}

void td_alerts_add_to_status(
	struct td_alerts *alerts, struct rt_bytes status, struct pr_buffer *out)
{
	static const struct td_alert_subject nobody = {.data = {"."}};
	struct td_alert_list all = {0};
	struct pr_buffer added = {0};
	json_t *parsed = cmd_json_parse(status.data, status.size);
	if (json_object_size(parsed) == 0) {
		pr_buffer_add(out, (const char *)status.data, status.size);
		json_decref(parsed);
		return;
	}
	if (alerts != NULL) {
		alerts_gather(alerts, parsed, &all, &added);
	} else {
		td_instant_rules_check(parsed, &nobody, &all);
	}
	pr_buffer_str(out, "{");
	if (all.count > 0) {
		pr_json_key(out, PR_FIELD(attention));
		td_alert_list_print(&all, true, UINT32_MAX, out);
		pr_json_key(out, PR_FIELD(troubles));
		td_alert_list_print(&all, false, UINT32_MAX, out);
		pr_buffer_str(out, ",");
	}
	struct rt_bytes fields = alerts_fields(status);
	pr_buffer_add(out, added.data, added.size);
	pr_buffer_add(out, (const char *)fields.data, fields.size);
	pr_buffer_clear(&added);
	td_alert_list_clear(&all);
	json_decref(parsed);
}

uint64_t td_alerts_silent_ms(const struct td_alerts *alerts)
{
	return alerts == NULL ? 0 : atomic_load(&alerts->silent_ms);
}

/* ---- the check, once a second ---- */

/* Gets the node's status. A stuck shard thread must not silence the alerts, so after a timeout this
 * returns the brief status, which lacks the shard threads' section ("threads"). */
static json_t *alerts_status(struct td_alerts *alerts)
{
	const struct td_alerts_options *options = &alerts->options;
	struct pr_buffer text = {0};
	if (options->node == NULL) {
		pr_buffer_str(&text, "{");
		options->memory(options->arg, &text);
		pr_json_raw(&text, PR_FIELD(roles), "[\"view\"]}");
		return cmd_json_take(&text);
	}
	struct ac_call *call = td_status_probe_begin(&alerts->probe);
	if (call != NULL) {
		sh_node_submit(options->node, call);
	}
	json_t *status = td_status_probe_wait(&alerts->probe);
	if (status != NULL) {
		return status;
	}
	sh_node_status_brief(options->node, &text);
	return cmd_json_take(&text);
}

static void alerts_receive_gossip(struct td_alerts *alerts, const json_t *status)
{
	struct sh_health bulletins[TD_PEER_RULES_MAX + 1];
	struct sh_node *node = alerts->options.node;
	uint32_t count = node == NULL ? 0 : sh_health_take(node, bulletins, TD_PEER_RULES_MAX + 1);
	uv_mutex_lock(&alerts->thread.lock);
	if (json_object_get(status, PR_FIELD(node)) != NULL) {
		alerts->subject.node = td_count_of(status, PR_FIELD(node));
	}
	td_peer_rules_update(&alerts->peer_rules, bulletins, count, &alerts->subject);
	uv_mutex_unlock(&alerts->thread.lock);
	for (uint32_t i = 0; i < count; i++) {
		rt_bytes_free(bulletins[i].text);
	}
}

static void alerts_send_gossip(struct td_alerts *alerts, bool is_last, bool leaving)
{
	if (alerts->peer_rules.count > 0) {
		struct pr_buffer text = {0};
		td_peer_rules_print_gossip(&alerts->peer_rules, &alerts->own, leaving, &text);
		sh_health_post(alerts->options.node, rt_bytes_of(text.data, text.size),
			alerts->gossip_round++,
			is_last ? 1
				: td_peer_rules_gossip_rounds(&alerts->peer_rules, &alerts->own));
		pr_buffer_clear(&text);
	}
}

/* Returns the length of the part of an alert that may be logged. Some kinds quote an error from
 * user code in parentheses. That error may contain data which an erasure could not remove from a
 * log. */
static size_t alerts_loggable(const struct td_alert *alert)
{
	const bool quotes = alert->kind == TD_PROCESS_STOPPED ||
			    alert->kind == TD_PROJECTION_STUCK || alert->kind == TD_OUTLET_STUCK ||
			    alert->kind == TD_QUARANTINED || alert->kind == TD_TIMERS_STUCK;
	const char *quote = quotes ? strstr(alert->text, " (") : NULL;
	return quote != NULL ? (size_t)(quote - alert->text) : strlen(alert->text);
}

/* Logs when a kind of alert starts and ends. Instant alerts are left out, because their causes are
 * in the log already. */
static void alerts_log(struct td_alerts *alerts, const struct td_alert_list *lasting)
{
	uint32_t kinds = 0;
	for (uint32_t i = 0; i < lasting->count; i++) {
		uint32_t bit = 1u << lasting->items[i].kind;
		if (((kinds | alerts->logged) & bit) == 0) {
			const char *text = lasting->items[i].text;
			const size_t size = alerts_loggable(&lasting->items[i]);
			rt_log(RT_LOG_WARN, "troubles", "%.*s%s", (int)size, text,
				text[size] != '\0' ? "; troupe status says why" : "");
		}
		kinds |= bit;
	}
	for (uint32_t kind = 0; kind < TD_ALERT_KINDS; kind++) {
		if (((alerts->logged & ~kinds) >> kind & 1) != 0) {
			rt_log(RT_LOG_INFO, "troubles", "the alert %s has ended",
				td_alert_kinds[kind]);
		}
	}
	alerts->logged = kinds;
}

/* Publishes the results of a check, and takes ownership of both lists. */
static void alerts_publish(
	struct td_alerts *alerts, struct td_alert_list instant, struct td_alert_list lasting)
{
	uv_mutex_lock(&alerts->thread.lock);
	td_alert_list_clear(&alerts->instant);
	td_alert_list_clear(&alerts->lasting);
	pr_buffer_clear(&alerts->peers);
	alerts->instant = instant;
	alerts->lasting = lasting;
	td_peer_rules_print(&alerts->peer_rules, &alerts->peers);
	uv_mutex_unlock(&alerts->thread.lock);
}

/* Logs the `lasting` alerts and the alerts about consumers. The latter are not gossiped, because
 * every node derives them itself, from the same list of consumers, when its status is requested. */
static void alerts_log_all(struct td_alerts *alerts, const struct td_alert_list *lasting)
{
	struct td_alert_list all = {0};
	td_alert_list_add_all(&all, lasting);
	td_last_backup_check(&alerts->last_backup, &all);
	if (alerts->options.consumers != NULL) {
		json_t *list = td_consumers_list(alerts->options.consumers, NULL);
		td_worker_rules_check_consumers(list, &all);
		json_decref(list);
	}
	alerts_log(alerts, &all);
	td_alert_list_clear(&all);
}

static void alerts_check(struct td_alerts *alerts)
{
	const struct td_alerts_options *options = &alerts->options;
	struct td_alert_list instant = {0}, lasting = {0};
	if (options->consumers != NULL) {
		td_consumers_refresh(options->consumers);
	}
	json_t *status = alerts_status(alerts);
	const json_t *threads = json_object_get(status, PR_FIELD(threads));
	if (threads != NULL) {
		td_last_backup_refresh(&alerts->last_backup, options->node,
			td_count_of(status, PR_FIELD(metaOffset)));
	}
	atomic_store(&alerts->silent_ms, td_count_of(status, PR_FIELD(silentMs)));
	alerts_add_projections(alerts, status);
	alerts_receive_gossip(alerts, status);
	if (alerts->peer_rules.count > 0 && td_peer_rules_reads_are_slow(&alerts->peer_rules,
						    sh_health_time_read(options->node))) {
		sh_health_note_slow_reads(options->node);
	}
	td_instant_rules_check(status, &alerts->subject, &instant);
	for (uint32_t i = 0; threads == NULL && i < alerts->instant.count; i++) {
		/* The shard threads did not respond, and only they know whether these alerts have
		 * ended, so keep them. */
		const struct td_alert *old = &alerts->instant.items[i];
		if (old->kind == TD_PROCESS_STOPPED || old->kind == TD_QUARANTINED) {
			td_alert_list_add(&instant, old->kind, "%s", old->text);
		}
	}
	td_sustained_rules_check(&alerts->sustained, status, options->busy(options->arg),
		&alerts->subject, &lasting);
	td_worker_rules_check_types(
		&alerts->types, json_object_get(status, PR_FIELD(workerTypes)), &lasting);
	td_peer_rules_check_lag(&alerts->peer_rules, threads, &lasting);
	td_peer_rules_check_relayed(&alerts->peer_rules, &alerts->subject, &lasting);
	td_alert_list_clear(&alerts->own);
	td_alert_list_add_all(&alerts->own, &instant);
	td_alert_list_add_all(&alerts->own, &lasting);
	td_peer_rules_check(&alerts->peer_rules, &alerts->subject, &lasting);
	alerts_send_gossip(alerts, false, false);
	alerts_log_all(alerts, &lasting);
	alerts_publish(alerts, instant, lasting);
	json_decref(status);
}

static void alerts_run(void *arg)
{
	struct td_alerts *alerts = arg;
	uint64_t next_ns = 0;
	(void)prctl(PR_SET_NAME, "td-alerts");
	while (rt_background_sleep(&alerts->thread, (int64_t)(next_ns - rt_clock_now_ns()))) {
		next_ns = rt_clock_now_ns() + CHECK_NS;
		alerts_check(alerts);
	}
}

/* ---- life cycle ---- */

struct td_alerts *td_alerts_new(const struct td_alerts_options *options)
{
	struct td_alerts *alerts = RT_MUST(calloc(1, sizeof(*alerts)));
	alerts->options = *options;
	rt_shell_quote(options->data, &alerts->subject.data);
	td_status_probe_init(&alerts->probe);
	rt_background_init(&alerts->thread);
	return alerts;
}

rt_err td_alerts_start(struct td_alerts *alerts, const char *url, struct rt_errinfo *info)
{
	struct td_alert_subject *subject = &alerts->subject;
	struct rt_shell_word word;
	/* Make the path absolute: alerts suggest commands, which operators run from another
	 * directory. */
	char *data = realpath(alerts->options.data, NULL);
	rt_shell_quote(url, &word);
	uv_mutex_lock(&alerts->thread.lock);
	snprintf(subject->url, sizeof(subject->url), " --url %.590s", word.text);
	if (data != NULL) {
		rt_shell_quote(data, &subject->data);
	}
	uv_mutex_unlock(&alerts->thread.lock);
	free(data);
	return rt_background_start(&alerts->thread, alerts_run, alerts)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_NOMEM,
				 "cannot start the thread that checks for alerts");
}

void td_alerts_stop(struct td_alerts *alerts, bool on_purpose)
{
	if (alerts == NULL || !alerts->thread.running) {
		return;
	}
	rt_background_stop(&alerts->thread);
	alerts_send_gossip(alerts, true, on_purpose);
}

void td_alerts_free(struct td_alerts *alerts)
{
	if (alerts == NULL) {
		return;
	}
	RT_ASSERT(!alerts->thread.running);
	td_status_probe_done(&alerts->probe);
	td_peer_rules_done(&alerts->peer_rules);
	td_alert_list_clear(&alerts->own);
	td_alert_list_clear(&alerts->instant);
	td_alert_list_clear(&alerts->lasting);
	pr_buffer_clear(&alerts->peers);
	rt_background_done(&alerts->thread);
	free(alerts);
}

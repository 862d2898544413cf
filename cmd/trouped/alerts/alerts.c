#include "cmd/trouped/alerts/alerts.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <uv.h>

#include "cmd/trouped/alerts/instant_rules.h"
#include "cmd/trouped/alerts/last_backup.h"
#include "cmd/trouped/alerts/peer_rules.h"
#include "cmd/trouped/alerts/sustained_rules.h"
#include "cmd/trouped/alerts/worker_rules.h"
#include "cmd/trouped/consumers/consumers.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "sharding/node/node.h"

#define LOOK_NS   (1000 * RT_NS_PER_MS)
#define ANSWER_NS (500 * RT_NS_PER_MS) /* of the workers */
#define ATTENTION "{\"attention\":"

enum troubles_question {
	QUESTION_NONE,
	QUESTION_ASKED,
	QUESTION_ANSWERED
};

struct td_troubles {
	struct td_troubles_options options;
	uv_thread_t thread;
	bool running;
	_Atomic uint64_t silent_ms;
	struct td_last_backup last_backup;

	/* The thread's. */
	struct td_spells spells;
	struct td_worker_types types;
	struct td_neighbours neighbours;
	struct td_findings own; /* what its last bulletin said */
	uint32_t logged;        /* a bit for each kind */
	struct ac_call call;    /* the node's while it is asked */

	uv_mutex_t lock; /* of what follows, which the thread may read without it */
	uv_cond_t changed;
	struct td_subject subject;
	struct td_findings signs,
		lasting; /* at the last look; the second with those of other nodes */
	struct pr_text peers;
	/* Not these. */
	enum troubles_question question;
	bool stopping;
};

static json_t *troubles_parse(const void *text, size_t size)
{
	return size == 0 ? NULL : json_loadb(text, size, JSON_ALLOW_NUL, NULL);
}

static void troubles_add_projections(const struct td_troubles *troubles, json_t *status)
{
	if (troubles->options.projections != NULL &&
		json_object_get(status, "projections") == NULL) {
		struct pr_text text = {0};
		troubles->options.projections(troubles->options.arg, &text);
		(void)json_object_set_new(
			status, "projections", troubles_parse(text.data, text.size));
		pr_text_clear(&text);
	}
}

/* ---- telling ---- */

/* The fields of a status, without its brace and its own "attention". They are not printed anew, so
 * that they stay as they are. */
static struct rt_bytes troubles_fields(struct rt_bytes status)
{
	size_t at = 1;
	if (status.size > strlen(ATTENTION) &&
		memcmp(status.data, ATTENTION, strlen(ATTENTION)) == 0) {
		json_error_t end;
		at = strlen(ATTENTION);
		json_decref(json_loadb((const char *)status.data + at, status.size - at,
			JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL, &end));
		at += (size_t)end.position + 1;
	}
	return rt_bytes_of(status.data + at, status.size - at);
}

/* Appends "consumers":[...] and a comma. */
static void troubles_tell_consumers(struct td_consumers *consumers, const json_t *status,
	struct td_findings *all, struct pr_text *fields)
{
	json_t *list = td_consumers_list(consumers, status);
	char *text = RT_MUST(json_dumps(list, JSON_COMPACT));
	td_workers_look_at_consumers(list, all);
	pr_text_str(fields, "\"consumers\":");
	pr_text_str(fields, text);
	pr_text_str(fields, ",");
	free(text);
	json_decref(list);
}

static void troubles_gather(struct td_troubles *troubles, json_t *status, struct td_findings *all,
	struct pr_text *fields)
{
	troubles_add_projections(troubles, status);
	uv_mutex_lock(&troubles->lock);
	if (json_object_get(status, "workers") == NULL &&
		json_object_get(status, "store") != NULL) {
		td_findings_add_all(all, &troubles->signs);
	} else {
		td_signs_find(status, &troubles->subject, all);
	}
	td_findings_add_all(all, &troubles->lasting);
	pr_text_add(fields, troubles->peers.data, troubles->peers.size);
	uv_mutex_unlock(&troubles->lock);
	td_last_backup_print(&troubles->last_backup, fields);
	if (troubles->options.consumers != NULL) {
		troubles_tell_consumers(troubles->options.consumers, status, all, fields);
	}
}

void td_troubles_tell(struct td_troubles *troubles, struct rt_bytes status, struct pr_text *out)
{
	static const struct td_subject nobody = {.data = {"."}};
	struct td_findings all = {0};
	struct pr_text added = {0};
	json_t *parsed = troubles_parse(status.data, status.size);
	if (json_object_size(parsed) == 0) {
		pr_text_add(out, (const char *)status.data, status.size);
		json_decref(parsed);
		return;
	}
	if (troubles != NULL) {
		troubles_gather(troubles, parsed, &all, &added);
	} else {
		td_signs_find(parsed, &nobody, &all);
	}
	pr_text_str(out, all.count > 0 ? ATTENTION : "{");
	if (all.count > 0) {
		td_findings_print(&all, true, UINT32_MAX, out);
		pr_text_str(out, ",\"troubles\":");
		td_findings_print(&all, false, UINT32_MAX, out);
		pr_text_str(out, ",");
	}
	struct rt_bytes fields = troubles_fields(status);
	pr_text_add(out, added.data, added.size);
	pr_text_add(out, (const char *)fields.data, fields.size);
	pr_text_clear(&added);
	td_findings_clear(&all);
	json_decref(parsed);
}

uint64_t td_troubles_silent_ms(const struct td_troubles *troubles)
{
	return troubles == NULL ? 0 : atomic_load(&troubles->silent_ms);
}

/* ---- looking ---- */

static void troubles_answered(struct ac_call *call)
{
	struct td_troubles *troubles = call->owner;
	uv_mutex_lock(&troubles->lock);
	troubles->question = QUESTION_ANSWERED;
	uv_cond_broadcast(&troubles->changed);
	uv_mutex_unlock(&troubles->lock);
}

/* False: it stops. */
static bool troubles_wait(struct td_troubles *troubles, uint64_t until_ns, bool for_answer)
{
	uint64_t now_ns = 0;
	uv_mutex_lock(&troubles->lock);
	while (!troubles->stopping && !(for_answer && troubles->question == QUESTION_ANSWERED) &&
		(now_ns = rt_clock_now_ns()) < until_ns) {
		(void)uv_cond_timedwait(&troubles->changed, &troubles->lock, until_ns - now_ns);
	}
	bool goes_on = !troubles->stopping;
	uv_mutex_unlock(&troubles->lock);
	return goes_on;
}

/* False: the question was in another state, and stays so. */
static bool troubles_turn(
	struct td_troubles *troubles, enum troubles_question from, enum troubles_question to)
{
	uv_mutex_lock(&troubles->lock);
	bool turns = troubles->question == from;
	troubles->question = turns ? to : troubles->question;
	uv_mutex_unlock(&troubles->lock);
	return turns;
}

static json_t *troubles_status_alone(const struct td_troubles_options *options)
{
	struct pr_text text = {0};
	pr_text_str(&text, "{");
	options->memory(options->arg, &text);
	pr_text_str(&text, "\"roles\":[\"view\"]}");
	json_t *status = troubles_parse(text.data, text.size);
	pr_text_clear(&text);
	return status;
}

/* A worker that is stuck must not silence the node: then it is the status without the workers. */
static json_t *troubles_status(struct td_troubles *troubles)
{
	struct sh_node *node = troubles->options.node;
	struct ac_call *call = &troubles->call;
	json_t *status = NULL;
	if (node == NULL) {
		return troubles_status_alone(&troubles->options);
	}
	if (troubles_turn(troubles, QUESTION_ANSWERED, QUESTION_NONE)) {
		ac_call_clear(call); /* It came late. */
	}
	if (troubles_turn(troubles, QUESTION_NONE, QUESTION_ASKED)) {
		*call = (struct ac_call){.in = {.kind = TROUPE__KIND__KIND_STATUS},
			.done = troubles_answered,
			.owner = troubles};
		sh_node_submit(node, call);
	}
	(void)troubles_wait(troubles, rt_clock_now_ns() + ANSWER_NS, true);
	if (troubles_turn(troubles, QUESTION_ANSWERED, QUESTION_NONE)) {
		status = troubles_parse(call->out.payload.data, call->out.payload.size);
		ac_call_clear(call);
	}
	if (status == NULL) {
		struct pr_text text = {0};
		sh_node_glance(node, &text);
		status = troubles_parse(text.data, text.size);
		pr_text_clear(&text);
	}
	return status;
}

static void troubles_hear(struct td_troubles *troubles, const json_t *status)
{
	struct sh_bulletin bulletins[TD_NEIGHBOURS_MAX + 1];
	struct sh_node *node = troubles->options.node;
	uint32_t count =
		node == NULL ? 0 : sh_bulletins_take(node, bulletins, TD_NEIGHBOURS_MAX + 1);
	uv_mutex_lock(&troubles->lock);
	if (json_object_get(status, "node") != NULL) {
		troubles->subject.node = td_count_of(status, "node");
	}
	td_neighbours_hear(&troubles->neighbours, bulletins, count, &troubles->subject);
	uv_mutex_unlock(&troubles->lock);
	for (uint32_t i = 0; i < count; i++) {
		rt_bytes_free(bulletins[i].text);
	}
}

static void troubles_post(struct td_troubles *troubles, bool leaving)
{
	if (troubles->neighbours.count > 0) {
		struct pr_text text = {0};
		td_neighbours_bulletin(&troubles->neighbours, &troubles->own, leaving, &text);
		sh_bulletin_post(troubles->options.node, rt_bytes_of(text.data, text.size));
		pr_text_clear(&text);
	}
}

/* For the morning after. What one status shows is in the log already. */
static void troubles_log(struct td_troubles *troubles, const struct td_findings *lasting)
{
	uint32_t kinds = 0;
	for (uint32_t i = 0; i < lasting->count; i++) {
		uint32_t bit = 1u << lasting->items[i].kind;
		if (((kinds | troubles->logged) & bit) == 0) {
			rt_log(RT_LOG_WARN, "troubles", "%s", lasting->items[i].text);
		}
		kinds |= bit;
	}
	for (uint32_t kind = 0; kind < TD_TROUBLE_KINDS; kind++) {
		if (((troubles->logged & ~kinds) >> kind & 1) != 0) {
			rt_log(RT_LOG_INFO, "troubles", "%s is over", td_trouble_kinds[kind]);
		}
	}
	troubles->logged = kinds;
}

/* Moves the findings in. */
static void troubles_publish(
	struct td_troubles *troubles, struct td_findings signs, struct td_findings lasting)
{
	uv_mutex_lock(&troubles->lock);
	td_findings_clear(&troubles->signs);
	td_findings_clear(&troubles->lasting);
	pr_text_clear(&troubles->peers);
	troubles->signs = signs;
	troubles->lasting = lasting;
	td_neighbours_print(&troubles->neighbours, &troubles->peers);
	uv_mutex_unlock(&troubles->lock);
}

/* Every node judges consumers by the same list when it is asked, so their sentences are only logged
 * here, and are in no bulletin. */
static void troubles_log_all(struct td_troubles *troubles, const struct td_findings *lasting)
{
	struct td_findings all = {0};
	td_findings_add_all(&all, lasting);
	if (troubles->options.consumers != NULL) {
		json_t *list = td_consumers_list(troubles->options.consumers, NULL);
		td_workers_look_at_consumers(list, &all);
		json_decref(list);
	}
	troubles_log(troubles, &all);
	td_findings_clear(&all);
}

static void troubles_look(struct td_troubles *troubles)
{
	const struct td_troubles_options *options = &troubles->options;
	struct td_findings signs = {0}, lasting = {0};
	if (options->consumers != NULL) {
		td_consumers_refresh(options->consumers);
	}
	json_t *status = troubles_status(troubles);
	if (json_object_get(status, "workers") != NULL) {
		td_last_backup_refresh(
			&troubles->last_backup, options->node, td_count_of(status, "metaOffset"));
	}
	atomic_store(&troubles->silent_ms, td_count_of(status, "silentMs"));
	troubles_add_projections(troubles, status);
	troubles_hear(troubles, status);
	td_signs_find(status, &troubles->subject, &signs);
	for (uint32_t i = 0;
		json_object_get(status, "workers") == NULL && i < troubles->signs.count; i++) {
		/* Only the workers know whether these are over. */
		const struct td_finding *old = &troubles->signs.items[i];
		if (old->kind == TD_PROCESS_STOPPED || old->kind == TD_QUARANTINED) {
			td_findings_add(&signs, old->kind, "%s", old->text);
		}
	}
	td_spells_look(&troubles->spells, status, options->busy(options->arg), &troubles->subject,
		&lasting);
	td_workers_look_at_types(
		&troubles->types, json_object_get(status, "workerTypes"), &lasting);
	td_neighbours_lagging(&troubles->neighbours, json_object_get(status, "workers"), &lasting);
	td_findings_clear(&troubles->own);
	td_findings_add_all(&troubles->own, &signs);
	td_findings_add_all(&troubles->own, &lasting);
	td_neighbours_judge(&troubles->neighbours, &troubles->subject, &lasting);
	troubles_post(troubles, false);
	troubles_log_all(troubles, &lasting);
	troubles_publish(troubles, signs, lasting);
	json_decref(status);
}

static void troubles_run(void *arg)
{
	struct td_troubles *troubles = arg;
	uint64_t next_ns = 0;
	(void)prctl(PR_SET_NAME, "td-troubles");
	while (troubles_wait(troubles, next_ns, false)) {
		next_ns = rt_clock_now_ns() + LOOK_NS;
		troubles_look(troubles);
	}
}

/* ---- life ---- */

struct td_troubles *td_troubles_new(const struct td_troubles_options *options)
{
	struct td_troubles *troubles = RT_MUST(calloc(1, sizeof(*troubles)));
	troubles->options = *options;
	td_word_of(options->data, &troubles->subject.data);
	uv_mutex_init(&troubles->lock);
	uv_cond_init(&troubles->changed);
	return troubles;
}

rt_err td_troubles_start(struct td_troubles *troubles, const char *url, struct rt_errinfo *info)
{
	struct td_subject *subject = &troubles->subject;
	struct td_word word;
	char *data = realpath(troubles->options.data, NULL); /* Operators are in another folder. */
	td_word_of(url, &word);
	uv_mutex_lock(&troubles->lock);
	snprintf(subject->url, sizeof(subject->url), " --url %.590s", word.text);
	if (data != NULL) {
		td_word_of(data, &subject->data);
	}
	uv_mutex_unlock(&troubles->lock);
	free(data);
	troubles->running = uv_thread_create(&troubles->thread, troubles_run, troubles) == 0;
	return troubles->running ? RT_OK
				 : rt_errinfo_set(info, RT_E_NOMEM, "no thread for troubles");
}

void td_troubles_stop(struct td_troubles *troubles, bool on_purpose)
{
	if (troubles == NULL || !troubles->running) {
		return;
	}
	uv_mutex_lock(&troubles->lock);
	troubles->stopping = true;
	uv_cond_broadcast(&troubles->changed);
	uv_mutex_unlock(&troubles->lock);
	uv_thread_join(&troubles->thread);
	troubles->running = false;
	troubles_post(troubles, on_purpose);
}

void td_troubles_free(struct td_troubles *troubles)
{
	if (troubles == NULL) {
		return;
	}
	RT_ASSERT(!troubles->running);
	if (troubles->question == QUESTION_ANSWERED) {
		ac_call_clear(&troubles->call);
	}
	td_neighbours_done(&troubles->neighbours);
	td_findings_clear(&troubles->own);
	td_findings_clear(&troubles->signs);
	td_findings_clear(&troubles->lasting);
	pr_text_clear(&troubles->peers);
	uv_cond_destroy(&troubles->changed);
	uv_mutex_destroy(&troubles->lock);
	free(troubles);
}

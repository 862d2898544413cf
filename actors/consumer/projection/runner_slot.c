/*
 * runner_slot.c - chooses and claims the slot of the database in which a runner keeps its view.
 *
 * Slot 0 is the default, and the slot that programs with their own SQL read. A cluster that finds
 * another cluster's view there (for example a trial restore with production's --view) does not
 * write to it, and builds its own view in a free slot. A lost cluster looks the same as a stopped
 * one, so slot 0 changes its owner only when an operator runs take-over, or when a node finds the
 * view of its own previous store (owner.h).
 */
#include <stdlib.h>
#include <string.h>

#include "actors/consumer/projection/runner.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define IN_USE_MS     10000u /* the length of an instance's lease on its shards */
/* How long to wait if an unidentified instance is writing to a slot. Within this time that instance
 * proves to belong to this cluster, or its lease expires. */
#define UNPROVEN_MS   15000u
#define AGAIN_MS      250u
#define RENEW_MS      2000u
/* Timeout of the call to the feed during a slot's renewal. It is short, so that an unreachable feed
 * does not delay the heartbeat. */
#define RENEW_CALL_MS 500u
#define MEASURE_MS    5000u

/* What survey_take has found out about the database's slots: each slot's contents (`probes`), and
 * the conclusion drawn from them (`slots`). */
struct survey {
	struct ps_view_probe probes[PS_VIEW_SLOTS];
	struct ac_projection_slot_check slots[PS_VIEW_SLOTS];
	bool feed_failed; /* after an error: true if the feed failed, false if the database did */
	struct rt_errinfo info;
};

static void slot_survey_done(struct survey *survey)
{
	for (uint32_t i = 0; i < PS_VIEW_SLOTS; i++) {
		free(survey->probes[i].owner);
	}
}

/* Fetches this cluster's id and the end of its feed into slot_state.self. Copies the shards'
 * current Raft terms to runner->published, where queries read them. */
static rt_err slot_learn_self(
	struct ac_projection_runner *runner, uint32_t timeout_ms, struct rt_errinfo *info)
{
	struct ac_projection_owner *self = &runner->slot_state.self;
	RT_TRY(ac_projection_owner_fetch(self, runner->control, timeout_ms, info));
	/* Fetch the cluster id again if the shards' Raft terms have changed, because another
	 * cluster may now be at the feed's address. Only this thread writes published.terms, so no
	 * lock is needed. */
	if (self->cluster[0] == '\0' ||
		!ac_projection_owner_has_terms(self, runner->published.terms)) {
		RT_TRY(ac_projection_source_cluster(runner->control, self->cluster, info));
	}
	uv_mutex_lock(&runner->lock);
	memcpy(runner->published.terms, self->marks, self->shard_count * sizeof(*self->marks));
	uv_mutex_unlock(&runner->lock);
	return RT_OK;
}

static bool slot_is_outage(rt_err err)
{
	return err == RT_E_IO || err == RT_E_UNAVAILABLE || err == RT_E_TIMEOUT ||
	       err == RT_E_AGAIN;
}

static rt_err survey_slot(struct ac_projection_runner *runner, struct ps_view_reader *reader,
	uint32_t slot, struct survey *survey)
{
	struct ps_view_probe *probe = &survey->probes[slot];
	struct ac_projection_slot_check *check = &survey->slots[slot];
	ps_view_reader_move(reader, slot);
	rt_err err = ps_view_probe(reader, IN_USE_MS, probe, &survey->info);
	if (err != RT_OK && slot > 0 && !slot_is_outage(err)) {
		/* The slot is damaged, or this node may not read it. */
		check->verdict = AC_SLOT_FOREIGN;
		return RT_OK;
	}
	RT_TRY(err);
	err = ac_projection_owner_check_slot(&runner->slot_state.self, runner->options->is_private,
		runner->control, probe, check, &survey->info);
	survey->feed_failed = err != RT_OK;
	return err;
}

/* Finds out which cluster owns each of the view's first `count` slots. Call slot_survey_done
 * afterwards, even after an error. */
static rt_err survey_take(
	struct ac_projection_runner *runner, uint32_t count, struct survey *survey)
{
	const struct ps_view_options options = ac_projection_runner_view_options(runner);
	struct ps_view_reader *reader = NULL;
	*survey = (struct survey){.feed_failed = true};
	RT_TRY(slot_learn_self(runner, 0, &survey->info));
	survey->feed_failed = false;
	RT_TRY(ps_view_reader_open(&options, &reader, &survey->info));
	struct ac_projection_owner rows;
	ac_projection_owner_init(&rows, runner->shard_count);
	rt_err err = RT_OK, first = RT_OK;
	for (uint32_t i = 0; i < count && err == RT_OK; i++) {
		survey->probes[i].position =
			(struct ps_view_position){.offsets = rows.offsets, .marks = rows.marks};
		err = survey_slot(runner, reader, i, survey);
		survey->probes[i].position = (struct ps_view_position){0};
		/* Slot 0 is damaged. Check the others, since this cluster may own one of them. */
		if (i == 0 && err == RT_E_CORRUPT) {
			survey->slots[0].verdict = AC_SLOT_FOREIGN;
			first = err;
			err = RT_OK;
		}
	}
	ac_projection_owner_done(&rows);
	ps_view_reader_close(reader);
	return err != RT_OK ? err : first;
}

/* ---- choosing ---- */
/* Returns the first slot that the survey has classified as `verdict`, or PS_VIEW_SLOTS if there is
 * none. For AC_SLOT_OURS, returns the slot that this cluster claimed most recently. */
static uint32_t survey_find(const struct survey *survey, enum ac_projection_verdict verdict)
{
	uint32_t found = PS_VIEW_SLOTS;
	for (uint32_t i = 0; i < PS_VIEW_SLOTS; i++) {
		const struct ac_projection_slot_check *slot = &survey->slots[i];
		bool later =
			found == PS_VIEW_SLOTS ||
			(verdict == AC_SLOT_OURS && slot->recency > survey->slots[found].recency);
		if (slot->verdict == verdict && later) {
			found = i;
		}
	}
	return found;
}

static uint32_t survey_best(const struct survey *survey)
{
	/* Prefer slot 0 if it is this cluster's. In a rolling upgrade, an old node there that
	 * writes nothing cannot prove which cluster it belongs to, so upgraded nodes build the view
	 * in another slot. The last node to be upgraded claims slot 0, and the others then move
	 * there. */
	const struct ac_projection_slot_check *first = &survey->slots[0];
	bool first_wins = first->proven || (first->verdict == AC_SLOT_OURS && !first->claimed);
	uint32_t slot = first_wins ? 0 : survey_find(survey, AC_SLOT_OURS);
	slot = slot < PS_VIEW_SLOTS ? slot : survey_find(survey, AC_SLOT_ABANDONED);
	return slot < PS_VIEW_SLOTS ? slot : survey_find(survey, AC_SLOT_EMPTY);
}

/* Returns true, for up to UNPROVEN_MS, if no slot is known to be this cluster's, but one has an
 * active writer that may turn out to belong to this cluster. */
static bool slot_is_worth_waiting(struct ac_projection_runner *runner, const struct survey *survey)
{
	struct ac_projection_slot_state *slot_state = &runner->slot_state;
	uint64_t now = rt_clock_now_ns();
	if (survey_find(survey, AC_SLOT_OURS) < PS_VIEW_SLOTS ||
		survey_find(survey, AC_SLOT_UNPROVEN) == PS_VIEW_SLOTS) {
		slot_state->unproven_ns = 0;
		return false;
	}
	slot_state->unproven_ns = slot_state->unproven_ns != 0 ? slot_state->unproven_ns : now;
	return now - slot_state->unproven_ns < UNPROVEN_MS * RT_NS_PER_MS;
}

static void slot_enter(struct ac_projection_runner *runner, uint32_t slot, struct survey *survey)
{
	struct ac_projection_slot_state *slot_state = &runner->slot_state;
	const struct ac_projection_slot_check *chosen = &survey->slots[slot];
	bool moved = slot != slot_state->slot;
	free(slot_state->stored);
	slot_state->stored = survey->probes[slot].owner != NULL ? survey->probes[slot].owner
								: RT_MUST(strdup(""));
	survey->probes[slot].owner = NULL;
	/* An empty slot other than the default one is filled before it serves queries, which expect
	 * a complete view. */
	slot_state->must_build =
		chosen->rows_foreign || (chosen->verdict == AC_SLOT_EMPTY && slot > 0);
	if (moved && runner->rebuild.builder != NULL) {
		ac_projection_runner_stop(runner->rebuild.builder);
	}
	if (moved && slot > 0) {
		rt_log(RT_LOG_WARN, "projection",
			"%s: the view in its database belongs to another cluster, and is left "
			"alone; this cluster keeps its own as %s@%u",
			runner->projection->name, runner->projection->name, slot);
	}
	uv_mutex_lock(&runner->lock);
	slot_state->slot = runner->status.slot = slot;
	runner->status.placed = runner->status.placed && !moved && !slot_state->must_build;
	memcpy(runner->status.neighbor, survey->slots[0].cluster, AC_PROJECTION_ID_MAX);
	uv_mutex_unlock(&runner->lock);
	if (moved) {
		runner->rebuild.after_ns = 0;
		ac_projection_runner_fell_behind(runner);
	}
}

static bool slot_choose(struct ac_projection_runner *runner, struct survey *survey)
{
	rt_err err = survey_take(runner, PS_VIEW_SLOTS, survey);
	if (err != RT_OK && survey->feed_failed) {
		ac_projection_runner_feed_failed(runner, survey->info.text);
		runner->retry_ns = runner->feed.retry_ns;
		return false;
	}
	if (runner->status.feed_waits) {
		ac_projection_runner_recovered(runner, false);
	}
	if (slot_is_outage(err)) {
		ac_projection_runner_database_failed(runner, survey->info.text);
		return false;
	}
	if (err == RT_OK && slot_is_worth_waiting(runner, survey)) {
		runner->retry_ns = rt_clock_now_ns() + AGAIN_MS * RT_NS_PER_MS;
		return false;
	}
	/* If slot 0 is unreadable and no other slot is this cluster's, choose slot 0 anyway:
	 * opening it either reports the problem or starts a repair. */
	const bool has_slot =
		err == RT_E_CORRUPT && survey_find(survey, AC_SLOT_OURS) < PS_VIEW_SLOTS;
	uint32_t slot = err == RT_OK || has_slot ? survey_best(survey) : 0;
	if (slot == PS_VIEW_SLOTS) {
		ac_projection_runner_set_state(runner, AC_PROJECTION_STOPPED,
			"its database holds the views of eight other clusters; give this node "
			"another --view, or run `troupe projection drop-old NAME --all` at one of "
			"them");
		return false;
	}
	slot_enter(runner, slot, survey);
	return true;
}

bool ac_projection_runner_choose_slot(struct ac_projection_runner *runner)
{
	struct survey survey;
	bool chosen = slot_choose(runner, &survey);
	slot_survey_done(&survey);
	return chosen;
}

/* ---- claiming ---- */
static rt_err slot_store_owner(struct ac_projection_runner *runner, struct rt_errinfo *info)
{
	struct ac_projection_slot_state *slot_state = &runner->slot_state;
	char *owner = ac_projection_owner_print(&slot_state->self);
	rt_err err = ps_view_owner_put(runner->view, slot_state->stored, owner, info);
	if (err != RT_OK) {
		free(owner);
		return err;
	}
	free(slot_state->stored);
	slot_state->stored = owner;
	return RT_OK;
}

/* Closes the view after an error, so that the runner chooses its slot again. Always returns false,
 * for the caller to return. */
static bool slot_give_up(struct ac_projection_runner *runner, rt_err err, const char *why)
{
	if (err == RT_E_FENCED) {
		ac_projection_runner_fenced(runner);
	} else {
		ac_projection_runner_reopen(runner);
		ac_projection_runner_database_failed(runner, why);
	}
	return false;
}

bool ac_projection_runner_claim(struct ac_projection_runner *runner)
{
	struct ac_projection_slot_state *slot_state = &runner->slot_state;
	struct rt_errinfo info = {0};
	rt_err err = slot_store_owner(runner, &info);
	if (err == RT_OK && slot_state->must_build) {
		err = ps_view_setting_put(runner->view, "gone", "1", &info);
	}
	if (err != RT_OK) {
		return slot_give_up(runner, err, info.text);
	}
	slot_state->renew_ns = rt_clock_now_ns() + RENEW_MS * RT_NS_PER_MS;
	slot_state->measure_ns = rt_clock_now_ns() + MEASURE_MS * RT_NS_PER_MS;
	ac_projection_runner_measure(runner);
	return true;
}

rt_err ac_projection_runner_claim_built(
	struct ac_projection_runner *runner, struct ps_view *built, struct rt_errinfo *info)
{
	RT_TRY(slot_learn_self(runner, 0, info));
	char *owner = ac_projection_owner_print(&runner->slot_state.self);
	rt_err err = ps_view_owner_put(built, NULL, owner, info);
	free(owner);
	return err;
}

/* ---- while the view is open ---- */
/* Verifies and renews this cluster's claim. Returns RT_E_FENCED if a cluster with another history
 * has claimed the generation meanwhile. Decides and writes nothing while the feed is
 * unreachable. */
static rt_err slot_renew(struct ac_projection_runner *runner, struct ac_projection_owner *found,
	char **stored, struct rt_errinfo *info)
{
	struct ac_projection_slot_state *slot_state = &runner->slot_state;
	const struct ac_projection_feed_request ask = {.position = found->offsets,
		.marks = found->marks,
		.shard_count = found->shard_count,
		.timeout_ms = RENEW_CALL_MS};
	RT_TRY(ps_view_owner_get(runner->view, stored, info));
	bool ours = ac_projection_owner_parse(found, *stored);
	if (runner->status.feed_waits || slot_learn_self(runner, RENEW_CALL_MS, NULL) != RT_OK) {
		return RT_OK;
	}
	if (strcmp(*stored, slot_state->stored) != 0) {
		if (ours && ac_projection_source_has(runner->control, &ask, &ours, NULL) != RT_OK) {
			return RT_OK;
		}
		if (!ours) {
			return RT_E_FENCED;
		}
		free(slot_state->stored);
		slot_state->stored = *stored;
		*stored = NULL;
	}
	if (ac_projection_owner_has_terms(&slot_state->self, found->marks)) {
		return RT_OK;
	}
	rt_err err = slot_store_owner(runner, info);
	/* RT_E_FENCED: another writer has stored its claim to the slot first. The next renewal of
	 * this runner's claim verifies that one. */
	return err == RT_E_FENCED ? RT_OK : err;
}

bool ac_projection_runner_reclaim(struct ac_projection_runner *runner)
{
	struct rt_errinfo info = {0};
	char *stored = NULL;
	rt_err err = ps_view_owner_get(runner->view, &stored, &info);
	if (err == RT_OK && strcmp(stored, runner->slot_state.stored) != 0) {
		err = RT_E_FENCED;
	}
	free(stored);
	if (err != RT_OK) {
		return slot_give_up(runner, err, info.text);
	}
	/* Store this cluster as the slot's owner again, so that its other nodes wait for the new
	 * generation instead of building one in another slot. */
	if (slot_learn_self(runner, RENEW_CALL_MS, NULL) == RT_OK) {
		err = slot_store_owner(runner, &info);
	}
	return err == RT_OK || slot_give_up(runner, err, info.text);
}

/* Returns true if another node of this cluster has taken over the database's default slot, 0. */
static bool slot_first_is_ours(struct ac_projection_runner *runner)
{
	struct survey survey;
	bool ours = survey_take(runner, 1, &survey) == RT_OK && survey.slots[0].proven &&
		    !survey.slots[0].rows_foreign;
	slot_survey_done(&survey);
	return ours;
}

void ac_projection_runner_measure(struct ac_projection_runner *runner)
{
	struct ps_view_sizes sizes;
	if (ps_view_sizes(runner->view, &sizes, NULL) == RT_OK) {
		/* On an error, the old sizes are kept. */
		uv_mutex_lock(&runner->lock);
		runner->status.sizes = sizes;
		uv_mutex_unlock(&runner->lock);
	}
}

bool ac_projection_runner_keep_slot(struct ac_projection_runner *runner)
{
	struct ac_projection_slot_state *slot_state = &runner->slot_state;
	struct rt_errinfo info = {0};
	uint64_t now = rt_clock_now_ns();
	if (atomic_exchange(&slot_state->suspect, false)) {
		return slot_give_up(runner, RT_E_FENCED, "");
	}
	if (now < slot_state->renew_ns) {
		return true;
	}
	if (!ac_projection_runner_commit(runner)) {
		return false;
	}
	struct ac_projection_owner found;
	char *stored = NULL;
	slot_state->renew_ns = now + RENEW_MS * RT_NS_PER_MS;
	ac_projection_owner_init(&found, runner->shard_count);
	rt_err err = slot_renew(runner, &found, &stored, &info);
	ac_projection_owner_done(&found);
	free(stored);
	if (err == RT_E_FENCED) {
		return slot_give_up(runner, err, "");
	}
	if (err != RT_OK || now < slot_state->measure_ns) {
		/* Ignore a database error here: the runner's periodic heartbeat reports it. */
		return true;
	}
	slot_state->measure_ns = now + MEASURE_MS * RT_NS_PER_MS;
	ac_projection_runner_measure(runner);
	if (slot_state->slot > 0 && !runner->status.feed_waits && slot_first_is_ours(runner)) {
		err = runner->outdated ? RT_OK : ps_view_leave(runner->view, &info);
		RT_MAYBE(err != RT_OK); /* On failure, this instance's shard leases just expire. */
		return slot_give_up(runner, RT_E_FENCED, "");
	}
	return true;
}

/* ---- operators' instructions ---- */
rt_err ac_projection_runner_may_take_over(
	struct ac_projection_runner *runner, struct rt_errinfo *info)
{
	struct survey survey;
	rt_err err = survey_take(runner, 1, &survey);
	if (err != RT_OK) {
		(void)rt_errinfo_set(info, err, "%s", survey.info.text);
	} else if (survey.probes[0].in_use && !survey.slots[0].proven) {
		const char *cluster = survey.slots[0].cluster;
		err = rt_errinfo_set(info, RT_E_EXISTS,
			"the view %s belongs to %s%s, which is running or was within the last %u "
			"s; stop that cluster first, or give this one another --view",
			runner->projection->name,
			cluster[0] != '\0' ? "the cluster " : "another cluster", cluster,
			IN_USE_MS / 1000);
	}
	slot_survey_done(&survey);
	return err;
}

rt_err ac_projection_runner_drop_slots(struct ac_projection_runner *runner, struct rt_errinfo *info)
{
	struct survey survey;
	rt_err err = survey_take(runner, PS_VIEW_SLOTS, &survey);
	for (uint32_t i = 1; i < PS_VIEW_SLOTS && err == RT_OK; i++) {
		const struct ps_view_probe *probe = &survey.probes[i];
		if (i != runner->slot_state.slot && probe->generation != 0 && !probe->in_use) {
			err = ps_view_drop_slot(runner->view, i, &survey.info);
		}
	}
	if (err != RT_OK) {
		(void)rt_errinfo_set(info, err, "%s", survey.info.text);
	}
	slot_survey_done(&survey);
	return err;
}

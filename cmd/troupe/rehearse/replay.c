/* replay.c - replays one entity through the worker programs under rehearsal, and searches for the
 * event at which the replay fails or the old and new states first differ (replay_core.h). */

#include "actors/catalog/schema.h"
#include "cmd/troupe/rehearse/replay_core.h"
#include "cmd/troupe/work/fields.h"

/* The rehearsal stops after this many entities have crashed or hung the worker program that replays
 * them. Each such entity costs two restarts of that program. */
#define CRASHES_MAX   3u
#define EVICTIONS_MAX 8u

/* The search for the first difference compares the states after every event, up to these limits.
 * Beyond them it takes growing steps, and bisects the first step that shows a difference. The limit
 * is low if the old states come from the cluster, which has to replay the entity for each. */
#define EVERY_EVENT_CLUSTER 128u
#define EVERY_EVENT_PROGRAM 10000u
#define EVERY_EVENT_BYTES   (16u << 20)

static bool replay_uses_old_program(const struct tr_replay *replay)
{
	return replay->compares && replay->replayer->plan.reference == TR_REFERENCE_PROGRAM;
}

static uint64_t replay_sessions(const struct tr_replay *replay)
{
	const struct tr_program *programs = replay->replayer->rehearsal->programs;
	return programs[TR_OLD].session + programs[TR_NEW].session;
}

/* ---- finishing an entity ---- */
static void replay_forget(struct tr_replay *replay)
{
	struct tr_program *programs = replay->replayer->rehearsal->programs;
	tr_program_forget(&programs[TR_NEW], replay->key);
	if (replay_uses_old_program(replay)) {
		tr_program_forget(&programs[TR_OLD], replay->key);
	}
	replay->key = 0;
}

/* Restarts the entity's replay at its first event. */
static void replay_rewind(struct tr_replay *replay)
{
	replay_forget(replay);
	replay->event.seq = 0;
	STAILQ_INSERT_TAIL(&replay->replayer->to_read, replay, next);
}

static void replay_finish(struct tr_replay *replay, uint64_t *total)
{
	struct tr_totals *totals = &replay->replayer->rehearsal->report.totals;
	totals->entities++;
	(*total)++;
	replay_forget(replay);
	tr_replayer_release(replay);
}

/* Returns true if the entity's finding is printed. Returns false if --limit has been reached, so
 * that the finding is only counted. */
static bool replay_list(struct tr_replay *replay)
{
	struct tr_rehearsal *rehearsal = replay->replayer->rehearsal;
	if (!replay->listed && rehearsal->listed < rehearsal->options->limit) {
		rehearsal->listed++;
		replay->listed = true;
	}
	return replay->listed;
}

static void replay_is_unreadable(struct tr_replay *replay, struct rt_bytes error)
{
	struct tr_rehearsal *rehearsal = replay->replayer->rehearsal;
	if (replay_list(replay)) {
		tr_report_unreadable(&rehearsal->report, replay->replayer->plan.name, replay->id,
			&replay->event, error);
	} else {
		rehearsal->unlisted++;
	}
	replay_finish(replay, &rehearsal->report.totals.unreadable);
}

static void replay_is_different(struct tr_replay *replay)
{
	struct tr_rehearsal *rehearsal = replay->replayer->rehearsal;
	const struct tr_search *search = replay->search;
	if (search != NULL) {
		tr_report_different(&rehearsal->report, replay->replayer->plan.name, replay->id,
			&search->first, search->first.event.seq == search->same_seq + 1,
			&search->last);
	} else {
		rehearsal->unlisted++;
	}
	replay_finish(replay, &rehearsal->report.totals.different);
}

/* Stops comparing this entity, because its old state is unavailable. The new program must still
 * read all of the entity's events. */
static void replay_stop_comparing(struct tr_replay *replay, const char *who, struct rt_bytes why)
{
	struct tr_replayer *replayer = replay->replayer;
	if (!replayer->told_not_compared && replay->search == NULL) {
		replayer->told_not_compared = true;
		tr_report_type(&replayer->rehearsal->report, false, replayer->plan.name,
			"%s/%s is the first entity that cannot be compared: %s: %.*s",
			replayer->plan.name, replay->id, who, RT_BYTES_ARG(why));
	}
	if (replay_uses_old_program(replay)) {
		tr_program_forget(&replayer->rehearsal->programs[TR_OLD], replay->key);
	}
	replay->compares = false;
}

/* ---- turns ---- */
static void replay_report_loss(
	struct tr_replay *replay, const struct ac_message *message, const struct ac_misread *why)
{
	struct tr_replayer *replayer = replay->replayer;
	struct pr_buffer text = {0}, advice = {0};
	ac_schema_advise(replayer->plan.types[TR_NEW], message, why,
		replayer->rehearsal->programs[TR_NEW].hello->language, &advice);
	ac_schema_describe(message, why, &text);
	replay_is_unreadable(replay, rt_bytes_of(text.data, text.size));
	if (advice.size > 0) {
		tr_report_type(&replayer->rehearsal->report, false, replayer->plan.name, "%.*s",
			(int)advice.size, advice.data);
	}
	pr_buffer_clear(&text);
	pr_buffer_clear(&advice);
}

/* Checks an event as a node does before it sends the event to a worker, which may convert the
 * payload. Returns false, and finishes the entity, if the new program cannot read the event. */
static bool replay_check_event(struct tr_replay *replay, struct pr_event *event)
{
	struct tr_replayer *replayer = replay->replayer;
	const struct ac_type *old = replayer->plan.types[TR_OLD],
			     *new = replayer->plan.types[TR_NEW];
	const struct ac_message message = {.kind = AC_MESSAGE_EVENT,
		.name = event->manifest,
		.payload = event->payload,
		.version = event->version};
	struct rt_errinfo info;
	struct ac_misread why;
	struct rt_bytes payload;
	int index;
	if (ac_type_reads(new, event->manifest, event->version, &index, &info) != RT_OK) {
		replay_is_unreadable(replay, rt_bytes_str(info.text));
		return false;
	}
	if (old != NULL &&
		ac_type_reads(old, event->manifest, event->version, &index, &info) != RT_OK) {
		if (replay_uses_old_program(replay)) {
			replay_stop_comparing(replay, "the old program", rt_bytes_str(info.text));
		}
	} else if (old != NULL && !replayer->covered[index]) {
		if (ac_schema_breaks(new, old, &message, &why)) {
			replay_report_loss(replay, &message, &why);
			return false;
		}
		if (ac_schema_reads(new, old, &message, &replayer->arena, &payload, &why)) {
			event->payload = payload;
		}
	}
	return true;
}

/* Returns the sequence number at which the next turn ends, unless the page ends earlier. */
static uint64_t replay_turn_end(const struct tr_replay *replay)
{
	const uint64_t seq = replay->event.seq;
	const uint64_t stop = replay->stop != 0 ? replay->stop : UINT64_MAX;
	const uint64_t end = seq < replay->suspect.from ? replay->suspect.from
			     : seq < replay->suspect.to ? seq + 1
							: UINT64_MAX;
	return end < stop ? end : stop;
}

/* Adds the next events to the turn. Returns false if an event is unreadable, which ends the replay
 * of this entity. */
static bool replay_add_events(struct tr_replay *replay)
{
	struct tr_buffer *turn = &replay->turn;
	const uint64_t end = replay_turn_end(replay);
	struct pr_event event;
	while (replay->event.seq < end && pr_page_next(&replay->unsent, &event) > 0) {
		const size_t size =
			event.manifest.size < PR_NAME_MAX ? event.manifest.size : PR_NAME_MAX;
		replay->event.seq = event.seq;
		memcpy(replay->event.name, event.manifest.data, size);
		replay->event.name[size] = '\0';
		if (event.seq > replay->seq_counted) {
			replay->seq_counted = event.seq;
			replay->replayer->rehearsal->report.totals.events++;
		}
		if (!replay_check_event(replay, &event)) {
			return false;
		}
		const size_t begun = tr_buffer_begin(turn, TURN_EVENT);
		tr_buffer_item(turn, EVENT_NAME, event.manifest);
		tr_buffer_number(turn, EVENT_VERSION, event.version);
		tr_buffer_item(turn, EVENT_PAYLOAD, event.payload);
		tr_buffer_number(turn, EVENT_TIME, event.time_ms);
		tr_buffer_end(turn, begun);
	}
	return true;
}

static bool replay_has_unsent(const struct tr_replay *replay)
{
	struct rt_bytes cursor = replay->unsent, event;
	return pr_item_next(&cursor, 1, &event) > 0;
}

static bool replay_is_at_end(const struct tr_replay *replay)
{
	return !replay->more && !replay_has_unsent(replay);
}

void tr_replay_send_turn(struct tr_replay *replay)
{
	struct tr_replayer *replayer = replay->replayer;
	struct tr_buffer *turn = &replay->turn;
	const bool first = replay->key == 0;
	if (first) {
		replay->key = ++replayer->key_count;
		replay->sessions = replay_sessions(replay);
	}
	replay->seq_before = replay->event.seq;
	replay->alone = replay->suspect.alone && replay->seq_before < replay->suspect.to;
	turn->size = 0;
	tr_buffer_number(turn, TURN_KEY, replay->key);
	if (first) {
		tr_buffer_item(turn, TURN_TYPE, rt_bytes_str(replayer->plan.name));
		tr_buffer_item(turn, TURN_ID, rt_bytes_str(replay->id));
	}
	tr_buffer_number(turn, TURN_SEQ, replay->seq_before);
	const bool good = replay_add_events(replay);
	rt_arena_reset(&replayer->arena);
	if (!good) {
		return;
	}
	replay->asked =
		replay->compares && (replay->event.seq == replay->stop || replay_is_at_end(replay));
	if (replay->asked) {
		const size_t begun = tr_buffer_begin(turn, TURN_ASK);
		tr_buffer_number(turn, ASK_KIND, TROUPE_STATE);
		tr_buffer_end(turn, begun);
	}
	replay->turns[TR_OLD].result = TR_TURN_APPLIED;
	for (uint32_t side = replay_uses_old_program(replay) ? TR_OLD : TR_NEW; side < TR_SIDES;
		side++) {
		replay->turns[side].body = tr_buffer_bytes(turn);
		replay->turns[side].alone = replay->alone;
		replay->turns_pending++;
		tr_program_submit(&replayer->rehearsal->programs[side], &replay->turns[side]);
	}
}

void tr_replay_take_page(struct tr_replay *replay)
{
	struct tr_replayer *replayer = replay->replayer;
	char what[PR_TYPE_MAX + PR_ID_MAX + 32];
	struct pr_page page = {0};
	replay->unsent = tr_buffer_bytes(&replay->read.answer);
	if (replay->read.code == TROUPE_OK && !pr_page_read(replay->unsent, &page)) {
		replay->read.code = TROUPE_E_PROTOCOL;
		replay->read.answer.size = 0;
	}
	replay->more = page.more;
	if (replay->read.code != TROUPE_OK) {
		snprintf(what, sizeof(what), "read the events of %s/%s", replayer->plan.name,
			replay->id);
		tr_rehearsal_fail_request(replayer->rehearsal, &replay->read, what);
	} else if (replay->more && !replay->is_long) {
		STAILQ_INSERT_TAIL(&replayer->waiting_long, replay, next);
	} else {
		tr_replay_send_turn(replay);
	}
}

/* Takes the entity's next step, after the worker programs under rehearsal have applied the entity's
 * latest turn. */
static void replay_go_on(struct tr_replay *replay)
{
	struct tr_replayer *replayer = replay->replayer;
	if (replay->search != NULL && (!replay->compares || replay_is_at_end(replay))) {
		replay_is_different(replay);
	} else if (replay_has_unsent(replay)) {
		tr_replay_send_turn(replay);
	} else if (replay->more) {
		STAILQ_INSERT_TAIL(&replayer->to_read, replay, next);
	} else {
		replay_finish(replay, &replayer->rehearsal->report.totals.not_compared);
	}
}

/* ---- states ---- */
static void replay_search_on(struct tr_replay *replay)
{
	const struct tr_search *search = replay->search;
	const uint64_t same = search->same_seq, different = search->first.event.seq;
	const uint64_t every = replay->replayer->plan.reference == TR_REFERENCE_CLUSTER
				       ? EVERY_EVENT_CLUSTER
				       : EVERY_EVENT_PROGRAM;
	const uint64_t step = same < every && search->bytes < EVERY_EVENT_BYTES ? 1 : same / 4 + 1;
	replay->stop = search->bisecting || same + step >= different ? same + (different - same) / 2
								     : same + step;
	if (different == same + 1) {
		replay_is_different(replay);
	} else if (replay->stop < replay->event.seq) {
		replay_rewind(replay);
	} else {
		replay_go_on(replay);
	}
}

static void replay_compare(struct tr_replay *replay, struct rt_bytes old)
{
	struct tr_replayer *replayer = replay->replayer;
	const struct rt_bytes states[TR_SIDES] = {
		old, tr_buffer_bytes(&replay->turns[TR_NEW].text)};
	struct tr_search *search = replay->search;
	struct tr_divergence found = {.event = replay->event};
	enum tr_verdict verdict = tr_comparer_compare(
		&replayer->comparer, search == NULL ? replay->id : NULL, states, &found.difference);
	if (verdict == TR_NO_JSON) {
		replay_stop_comparing(
			replay, "a state", rt_bytes_str("it cannot be parsed as JSON"));
		replay_go_on(replay);
	} else if (search != NULL) {
		search->bytes += old.size;
		if (verdict == TR_SAME) {
			search->same_seq = found.event.seq;
		} else {
			search->first = found;
			search->bisecting = true;
		}
		replay_search_on(replay);
	} else if (verdict == TR_SAME) {
		replay_finish(replay, &replayer->rehearsal->report.totals.same);
	} else if (replay_list(replay)) {
		replay->search = RT_MUST(malloc(sizeof(*replay->search)));
		*replay->search = (struct tr_search){.first = found, .last = found};
		replay_search_on(replay);
	} else {
		replay_is_different(replay);
	}
}

void tr_replay_take_state(struct tr_replay *replay)
{
	/* The state is the last field of the JSON response. This key cannot occur inside the
	 * entity's id, because quotes are escaped there. */
	static const char key[] = ",\"state\":";
	struct tr_replayer *replayer = replay->replayer;
	const struct rt_bytes answer = tr_buffer_bytes(&replay->state.answer);
	const int code = replay->state.code;
	const uint8_t *state = code == TROUPE_OK && answer.size > 0
				       ? memmem(answer.data, answer.size - 1, key, sizeof(key) - 1)
				       : NULL;
	if (state != NULL) {
		state += sizeof(key) - 1;
		replay_compare(replay,
			rt_bytes_of(state, (size_t)(answer.data + answer.size - 1 - state)));
		return;
	}
	/* Unless the error concerns only this entity, every further request for a state would fail
	 * too, after the same delay. So the type's remaining entities are read but not compared. */
	if (code != TROUPE_QUARANTINED && code != TROUPE_INTERNAL && code != TROUPE_BAD_REQUEST &&
		code != TROUPE_TOO_LARGE && replayer->plan.reference == TR_REFERENCE_CLUSTER) {
		replayer->plan.reference = TR_REFERENCE_NONE;
		replayer->rehearsal->incomplete = true;
		replayer->told_not_compared = true;
		tr_report_type(&replayer->rehearsal->report, false, replayer->plan.name,
			"the cluster did not return the state of %s/%s, so no further entities are "
			"compared; use --against to compare with the old program instead: %s: %.*s",
			replayer->plan.name, replay->id, troupe_code_name(code),
			RT_BYTES_ARG(answer));
	}
	replay_stop_comparing(replay, "the running release", answer);
	replay_go_on(replay);
}

/* ---- results ---- */

/* Handles a failed turn. Returns true if the failing event is known; otherwise the events are sent
 * again one by one. */
static bool replay_locate_failure(struct tr_replay *replay, bool crashed)
{
	if (replay->event.seq <= replay->seq_before + 1 && (!crashed || replay->alone)) {
		return true;
	}
	replay->suspect.from = replay->seq_before;
	replay->suspect.to = replay->event.seq;
	replay->suspect.alone = crashed;
	replay_rewind(replay);
	return false;
}

static void replay_count_crash(struct tr_replayer *replayer)
{
	if (++replayer->crashes == CRASHES_MAX) {
		tr_rehearsal_fail(replayer->rehearsal, TR_UNAVAILABLE,
			"%u entities have crashed or hung a program, so the rehearsal stops here; "
			"--verbose shows its output",
			CRASHES_MAX);
	}
}

/* Replays an entity again after a worker under rehearsal has lost the entity's state, because that
 * worker restarted or has too little memory. */
static void replay_is_missing(struct tr_replay *replay)
{
	if (replay->sessions == replay_sessions(replay) && ++replay->evictions == EVICTIONS_MAX) {
		tr_rehearsal_fail(replay->replayer->rehearsal, TR_UNAVAILABLE,
			"a program keeps dropping the state of %s/%s; give it more memory for "
			"states",
			replay->replayer->plan.name, replay->id);
	}
	replay_rewind(replay);
}

/* Handles failures in the turns that the old and the new worker program have just run. Returns
 * false if the entity's replay has thereby ended, or begins again from its first event. */
static bool replay_check_results(struct tr_replay *replay)
{
	struct tr_replayer *replayer = replay->replayer;
	const struct tr_turn *old = &replay->turns[TR_OLD], *new = &replay->turns[TR_NEW];
	const bool crashed = new->result == TR_TURN_CRASHED;
	if (new->result == TR_TURN_BROKEN || crashed) {
		if ((!crashed && !replay_list(replay)) || replay_locate_failure(replay, crashed)) {
			replay_is_unreadable(replay, tr_buffer_bytes(&new->text));
			if (crashed) {
				replay_count_crash(replayer);
			}
		}
		return false;
	}
	if (new->result == TR_TURN_MISSING || old->result == TR_TURN_MISSING) {
		replay_is_missing(replay);
		return false;
	}
	if (old->result == TR_TURN_CRASHED) {
		if (!replay_locate_failure(replay, true)) {
			return false;
		}
		replay_count_crash(replayer);
	}
	if (old->result != TR_TURN_APPLIED) {
		replay_stop_comparing(replay, "the old program", tr_buffer_bytes(&old->text));
	} else if (new->result == TR_TURN_NO_STATE) {
		replay_stop_comparing(replay, "the program", tr_buffer_bytes(&new->text));
	}
	return true;
}

void tr_replay_take_result(struct tr_turn *turn)
{
	struct tr_replay *replay = turn->owner;
	if (--replay->turns_pending > 0 || !replay_check_results(replay)) {
		return;
	}
	if (!replay->asked || !replay->compares) {
		replay_go_on(replay);
	} else if (replay_uses_old_program(replay)) {
		replay_compare(replay, tr_buffer_bytes(&replay->turns[TR_OLD].text));
	} else {
		STAILQ_INSERT_TAIL(&replay->replayer->to_ask, replay, next);
	}
}

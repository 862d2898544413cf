/* proxy_result.c - validates a worker's Result message (work.proto), and turns it into records and
 * responses. Nothing in a Result is trusted. */

#include "actors/call/sweep_calls.h"
#include "actors/catalog/shapes.h"
#include "actors/entity/carry.h"
#include "actors/entity/hold.h"
#include "actors/entity/proxy.h"
#include "actors/entity/reply.h"
#include "actors/module/plans.h"
#include "proto/field.h"
#include "proto/json_load.h"
#include "proto/json_value.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"

#define LOSSES_MAX 3u
#define TEXT_BYTES 400u /* size limit of a worker's error text */

enum {
	RESULT_OUTCOME = 1,
	RESULT_SNAPSHOT,
	RESULT_MISSING,
	RESULT_BROKEN
};
enum {
	OUTCOME_CODE = 1,
	OUTCOME_EVENT,
	OUTCOME_REPLY,
	OUTCOME_ERROR
};

/* Protobuf fields 1 to 4 of a worker's message, indexed by field number: the last value of each,
 * and how often each occurs. */
struct fields {
	struct pr_field at[5];
	uint32_t count[5];
	bool plans; /* the message is an Outcome with timers or effects */
};

/* Parses `packed` into *out, and returns false if it is malformed. Of the fields 1 to 4, the one
 * with the field number `number` must be a varint, and the others length-delimited. */
static bool result_read_fields(struct rt_bytes packed, uint32_t number, struct fields *out)
{
	struct pr_field field;
	int got;
	*out = (struct fields){0};
	while ((got = pr_field_next(&packed, &field)) == 1) {
		if (field.number > 4) {
			out->plans |= field.number <= AC_OUTCOME_EFFECT;
			continue;
		}
		if (field.wire != (field.number == number ? PR_WIRE_VARINT : PR_WIRE_BYTES)) {
			return false;
		}
		out->at[field.number] = field;
		out->count[field.number]++;
	}
	return got == 0;
}

/* Copies as many whole UTF-8 characters as fit into `out`. An invalid byte becomes '?'. */
static const char *result_text(struct rt_bytes said, char *out, size_t capacity)
{
	size_t size = 0;
	while (size < said.size && size + 4 < capacity) {
		size_t length = pr_utf8_length(rt_bytes_of(said.data + size, said.size - size));
		memcpy(out + size, length == 0 ? (const uint8_t *)"?" : said.data + size,
			length + !length);
		size += length + !length;
	}
	out[size] = '\0';
	return out;
}

/* ---- validation ---- */
/* Validates a payload, as JSON if `descriptor` is NULL. JSON is compacted to one line in place,
 * which is safe because the turn owns the bytes. */
static rt_err result_check_payload(const ProtobufCMessageDescriptor *descriptor,
	struct rt_bytes *payload, size_t most, struct rt_errinfo *info)
{
	if (payload->size > most) {
		return rt_errinfo_set(info, RT_E_TOOLARGE, "has %zu bytes, at most %zu are allowed",
			payload->size, most);
	}
	return descriptor != NULL ? pr_validate(descriptor, *payload, info)
				  : pr_json_make_line(payload, info);
}

static rt_err result_read_tags(struct rt_arena *arena, struct rt_bytes packed,
	struct ps_event_out *event, struct rt_errinfo *info)
{
	if (event->tag_count > AC_TAGS_MAX) {
		return rt_errinfo_set(info, RT_E_TOOLARGE, "has %u tags, but the limit is %u",
			event->tag_count, AC_TAGS_MAX);
	}
	struct rt_bytes *tag = RT_MUST(rt_arena_alloc(arena, event->tag_count * sizeof(*tag)));
	event->tags = tag;
	for (; pr_item_next(&packed, AC_EVENT_TAG, tag) == 1; tag++) {
		if (tag->size == 0 || tag->size > AC_TAG_MAX || !pr_utf8_valid(*tag)) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"a tag is invalid: it must be UTF-8 of 1 to %u bytes, and has %zu",
				AC_TAG_MAX, tag->size);
		}
	}
	return RT_OK;
}

static rt_err result_read_event(struct ac_proxy *proxy, struct rt_bytes packed, bool is_last,
	struct ps_event_out *out, struct rt_errinfo *info)
{
	struct fields fields;
	if (!result_read_fields(packed, AC_EVENT_VERSION, &fields)) {
		return rt_errinfo_set(info, RT_E_PROTO, "an event is malformed");
	}
	struct rt_bytes name = fields.at[AC_EVENT_NAME].bytes;
	uint64_t version = fields.at[AC_EVENT_VERSION].value;
	if (is_last && ac_event_is_deleted(name)) {
		*out = ac_deletion_event();
		return RT_OK;
	}
	int index = name.size > 0 && pr_utf8_valid(name)
			    ? ac_type_event(proxy->assignment.type, name)
			    : -1;
	const struct troupe_event_type *types = ac_type_aggregate(proxy->assignment.type)->events;
	if (index < 0 || (version != 0 && version != types[index].version)) {
		char shown[PR_NAME_MAX + 4];
		return rt_errinfo_set(info, RT_E_INVAL, "event \"%s\" was not declared%s",
			result_text(name, shown, sizeof(shown)),
			index < 0 ? "" : " with that version");
	}
	*out = (struct ps_event_out){.manifest = name,
		.version = types[index].version,
		.payload = fields.at[AC_EVENT_PAYLOAD].bytes,
		.tag_count = fields.count[AC_EVENT_TAG]};
	rt_err err = result_check_payload(types[index].message, &out->payload, AC_EMIT_BYTES, info);
	if (err == RT_E_INVAL && types[index].message == NULL) {
		/* If the JSON is invalid because of a NUL character, name that field in `info`. */
		const rt_err nul = pr_json_check_nul(out->payload, PR_NUL_IN_KEYS, info);
		err = nul != RT_OK ? nul : err;
	}
	if (err == RT_OK && types[index].message == NULL && out->payload.data[0] != '{') {
		err = rt_errinfo_set(info, RT_E_INVAL, "not a JSON object");
	}
	if (err == RT_OK) {
		err = ac_shapes_check_event(
			proxy->assignment.type, (uint32_t)index, out->payload, info);
	}
	if (err == RT_OK && out->tag_count > 0) {
		err = result_read_tags(&proxy->shard->host->codec.arena, packed, out, info);
	}
	return err == RT_OK ? err : rt_errinfo_wrap(info, err, "event %s", types[index].name);
}

static rt_err result_read_events(struct ac_proxy *proxy, struct rt_bytes outcome,
	struct ac_decision *decision, struct rt_errinfo *info)
{
	struct rt_bytes packed;
	if (decision->event_count > AC_EMIT_MAX) {
		return rt_errinfo_set(info, RT_E_TOOLARGE,
			"%u events of one command exceed the limit of %u", decision->event_count,
			AC_EMIT_MAX);
	}
	struct ps_event_out *event = RT_MUST(rt_arena_alloc(
		&proxy->shard->host->codec.arena, decision->event_count * sizeof(*event) + 1));
	decision->events = event;
	for (; pr_item_next(&outcome, OUTCOME_EVENT, &packed) == 1; event++) {
		RT_TRY(result_read_event(proxy, packed,
			event + 1 == decision->events + decision->event_count, event, info));
		decision->size += event->payload.size;
	}
	if (decision->size > AC_OUT_BYTES) {
		return rt_errinfo_set(info, RT_E_TOOLARGE,
			"one command's events and reply have %zu bytes, but at most %u are allowed",
			decision->size, AC_OUT_BYTES);
	}
	return RT_OK;
}

static rt_err result_read_reply(const struct ac_proxy *proxy, const struct ac_call *call,
	struct ac_decision *decision, struct rt_errinfo *info)
{
	struct troupe_command_type signature;
	bool state = call->in.kind == TROUPE__KIND__KIND_STATE;
	(void)ac_proxy_signature(proxy->assignment.type, call, &signature);
	decision->size = state ? 0 : decision->reply.size;
	decision->reply_type = decision->reply.data != NULL ? signature.reply : NULL;
	bool opaque =
		ac_type_declaration(proxy->assignment.type)->protobuf && signature.reply == NULL;
	if (state ? decision->refusal != NULL : decision->reply.size == 0 || opaque) {
		return RT_OK;
	}
	rt_err err = result_check_payload(
		signature.reply, &decision->reply, state ? AC_STATE_BYTES : AC_EMIT_BYTES, info);
	return err == RT_OK ? err : rt_errinfo_wrap(info, err, state ? "the state" : "the reply");
}

/* ---- outcomes ---- */
/* Writes the decision's record or responds, as decide.c does for an aggregate in the node. */
static rt_err result_carry_out(struct ac_proxy *proxy, struct ac_call *call,
	const struct ac_decision *decision, struct rt_errinfo *info)
{
	struct ac_counters *count = &proxy->shard->host->count;
	bool command = call->in.kind == TROUPE__KIND__KIND_COMMAND;
	ac_count(&count->refused, command && decision->refusal != NULL);
	ac_count(&count->queries, call->in.kind == TROUPE__KIND__KIND_QUERY);
	const bool deletes =
		decision->event_count > 0 &&
		ac_event_is_deleted(decision->events[decision->event_count - 1].manifest);
	const char *cannot_delete = deletes ? ac_deletion_check(proxy->entity) : NULL;
	if (cannot_delete != NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "%s", cannot_delete);
	}
	if (cannot_delete != NULL ||
		ac_carry_has_more_than_events(call, deletes, decision->timers.size > 0)) {
		/* The worker has applied the rejected events to its copy of the state, so discard
		 * that copy. */
		ac_proxy_unassign(proxy);
		ac_proxy_answer(proxy, call, false);
		return RT_OK;
	}
	if (command && ac_decision_is_kept(call, decision)) {
		struct ac_key key = ac_key_of(call->hash, call->in.command_id);
		const char *wrong = ac_decision_write(proxy->entity, call, &key, decision);
		proxy->seq = proxy->entity->seq;
		return wrong == NULL ? RT_OK : rt_errinfo_set(info, RT_E_TOOLARGE, "%s", wrong);
	}
	if (call->in.kind == TROUPE__KIND__KIND_STATE && decision->refusal == NULL) {
		ac_stream_show_state(call, proxy->seq, decision->reply);
	} else {
		ac_reply_put(call, decision->reply_type, decision->reply, decision->refusal);
	}
	ac_proxy_answer(proxy, call, true);
	return RT_OK;
}

/* Applies a worker's packed Outcome message to the call. Returns an error if the message is
 * malformed or violates the worker protocol; the caller must then respond to the call. */
static rt_err result_take_outcome(struct ac_proxy *proxy, struct ac_call *call,
	struct rt_bytes packed, struct rt_errinfo *info)
{
	struct fields fields;
	char why[TEXT_BYTES];
	if (!result_read_fields(packed, OUTCOME_CODE, &fields)) {
		return rt_errinfo_set(
			info, RT_E_PROTO, "the worker's Outcome message is malformed");
	}
	uint64_t code = fields.at[OUTCOME_CODE].value;
	struct ac_decision decision = {.event_count = fields.count[OUTCOME_EVENT],
		.reply = fields.at[OUTCOME_REPLY].bytes,
		.time_ms = proxy->time_ms,
		.content = call->content};
	result_text(fields.at[OUTCOME_ERROR].bytes, why, sizeof(why));
	call->out.seq = proxy->seq;
	if ((decision.event_count > 0 || fields.plans) &&
		(code != TROUPE__CODE__CODE_OK || call->in.kind != TROUPE__KIND__KIND_COMMAND)) {
		return rt_errinfo_set(info, RT_E_PROTO,
			"only an accepted command may have events, timers or effects");
	}
	if (code == TROUPE__CODE__CODE_BAD_REQUEST && call->in.kind == TROUPE__KIND__KIND_STATE) {
		ac_call_fail(call, TROUPE__CODE__CODE_TOO_LARGE, "%s", why);
		ac_proxy_answer(proxy, call, false);
		return RT_OK;
	}
	if (code == TROUPE__CODE__CODE_BAD_REQUEST || code == TROUPE__CODE__CODE_INTERNAL) {
		ac_call_fail(call, (uint32_t)code, "%s", why);
		if (code == TROUPE__CODE__CODE_BAD_REQUEST) {
			ac_proxy_answer_malformed(proxy, call);
			return RT_OK;
		}
		ac_session_defect(proxy->assignment.session, call);
		ac_proxy_answer(proxy, call, false);
		return RT_OK;
	}
	if (call->in.kind == TROUPE__KIND__KIND_STATE && decision.reply.size > AC_STATE_BYTES) {
		ac_call_fail(call, TROUPE__CODE__CODE_TOO_LARGE,
			"the state has %zu bytes, and %u at most can be shown; use a query",
			decision.reply.size, AC_STATE_BYTES);
		ac_proxy_answer(proxy, call, false);
		return RT_OK;
	}
	if (code == TROUPE__CODE__CODE_REFUSED) {
		decision.refusal = why[0] != '\0' ? why : "refused";
	} else if (code != TROUPE__CODE__CODE_OK) {
		return rt_errinfo_set(
			info, RT_E_PROTO, "the code of an outcome must be 0, 1, 3 or 11");
	}
	RT_TRY(result_read_reply(proxy, call, &decision, info));
	RT_TRY(result_read_events(proxy, packed, &decision, info));
	if (fields.plans) {
		RT_TRY(ac_decision_plan(proxy->entity, call, packed, &decision, info));
	}
	return result_carry_out(proxy, call, &decision, info);
}

/* Fails the entity's first waiting call because of a bug in the worker. The worker's copy of the
 * state is discarded, and the other calls are sent again once the state has been rebuilt. */
static void result_defect(struct ac_proxy *proxy, const char *what)
{
	const struct troupe_aggregate *aggregate = ac_type_aggregate(proxy->assignment.type);
	ac_proxy_unask(proxy);
	if (proxy->calls.count > 0) {
		ac_session_defect(proxy->assignment.session, proxy->calls.first);
	}
	ac_proxy_unassign(proxy);
	struct ac_call *call = ac_calls_take(&proxy->calls);
	if (call == NULL) {
		return;
	}
	if (ac_call_is_state_check(call)) {
		ac_call_fail(call, TROUPE__CODE__CODE_INTERNAL, "%s", what);
	} else {
		ac_reply_defect(call, aggregate, what);
	}
	ac_proxy_answer(proxy, call, false);
}

static void result_take_outcomes(struct ac_proxy *proxy, struct rt_bytes result)
{
	struct rt_bytes packed;
	struct rt_errinfo info;
	/* proxy->asked may be emptied during the loop: by a malformed outcome, or if sending a
	 * response makes this node stop serving the shard. */
	while (proxy->asked.count > 0 && pr_item_next(&result, RESULT_OUTCOME, &packed) == 1) {
		struct ac_call *call = ac_calls_take(&proxy->asked);
		proxy->losses = 0;
		proxy->full = false;
		if (ac_decision_is_outdated(call)) {
			/* The command's timer was cleared or replaced, so its decision is
			 * discarded. The worker's state includes that decision, and is unusable. */
			ac_proxy_unassign(proxy);
			ac_proxy_answer(proxy, call, false);
		} else if (result_take_outcome(proxy, call, packed, &info) != RT_OK) {
			ac_calls_add_first(&proxy->asked, call);
			result_defect(proxy, info.text);
		} else if (proxy->entity != NULL && proxy->entity->deleted_ms != 0) {
			ac_proxy_answer_deleted(proxy, NULL);
		}
		rt_arena_reset(&proxy->shard->host->codec.arena);
	}
	ac_proxy_unask(proxy);
}

static struct ac_carry_event result_last_event(
	const struct ac_proxy *proxy, struct rt_bytes outcome)
{
	struct fields fields, event;
	(void)result_read_fields(outcome, OUTCOME_CODE, &fields);
	(void)result_read_fields(fields.at[OUTCOME_EVENT].bytes, AC_EVENT_VERSION, &event);
	return (struct ac_carry_event){event.at[AC_EVENT_NAME].bytes,
		proxy->seq + fields.count[OUTCOME_EVENT], proxy->time_ms};
}

/* Handles the result of a turn with a carry command. That result has three outcomes: the entity's
 * state before the command, the command's own outcome, and the state afterwards. */
static void result_take_carry(struct ac_proxy *proxy, struct rt_bytes result)
{
	struct rt_bytes outcomes[3], from_command = {0};
	struct fields before, after;
	size_t count = 0;
	for (; count < 3 && pr_item_next(&result, RESULT_OUTCOME, &outcomes[count]) == 1; count++) {
		from_command = count == 0 ? result : from_command;
	}
	if (count < 3) {
		proxy->stops_early = true;
		ac_proxy_restart_state(proxy);
	} else if (result_read_fields(outcomes[0], OUTCOME_CODE, &before) &&
		   result_read_fields(outcomes[2], OUTCOME_CODE, &after) &&
		   ac_carry_changes_state(proxy->asked.first, before.at[OUTCOME_REPLY].bytes,
			   after.at[OUTCOME_REPLY].bytes, result_last_event(proxy, outcomes[1]))) {
		struct ac_call *call = ac_calls_take(&proxy->asked);
		/* The worker has already applied the rejected carry's events to its state. */
		ac_proxy_unassign(proxy);
		ac_proxy_answer(proxy, call, false);
	} else {
		result_take_outcomes(proxy, from_command);
	}
}

/* ---- results ---- */
static void result_broken(struct ac_proxy *proxy, struct rt_bytes said)
{
	char why[TEXT_BYTES];
	uint8_t pid[PS_PID_MAX];
	result_text(said, why, sizeof(why));
	ac_proxy_unask(proxy);
	if (proxy->calls.count > 0 && !ac_hold_is_trial(proxy->calls.first) &&
		proxy->trial == NULL) {
		ac_session_unfit(
			proxy->assignment.session, ac_call_pid(proxy->calls.first, pid), why);
	}
	ac_proxy_broken(proxy, why);
}

/* Keeps the worker's snapshot, unless the type's snapshots were invalidated after the worker
 * created the state. Reads the snapshot version before the count of invalidations (`retirements`),
 * so that an invalidated state is never stored under the newer version. */
static void result_take_state(struct ac_proxy *proxy, const struct fields *fields)
{
	const struct ac_proxies *proxies = &proxy->shard->host->proxies;
	if (fields->count[RESULT_SNAPSHOT] > 0) {
		const uint32_t version = ac_release_snapshot_version(proxy->assignment.type);
		proxy->replays = false;
		if (proxy->retirements == ac_release_retirements(proxy->assignment.type)) {
			(proxy->caches ? ac_snapshot_keep_for_cache : ac_snapshot_keep)(
				proxy->entity, fields->at[RESULT_SNAPSHOT].bytes, version);
		}
	} else if (proxy->begun && proxy->save_at != 0 && proxy->save_at <= proxy->seq) {
		/* The worker has declined. Each attempt costs it a pass over the whole state, so
		 * the wait doubles. */
		proxy->retry_save_at = proxy->seq + proxy->entity->snapshots.events;
	}
	if (proxies->sample != NULL && proxy->seq > 0) {
		proxies->sample(proxies->sample_arg, proxy, NULL);
	}
}

static void result_take(struct ac_proxy *proxy, struct rt_bytes result)
{
	struct fields fields;
	if (!result_read_fields(result, RESULT_MISSING, &fields)) {
		result_defect(proxy, "the worker's Result message is malformed");
	} else if (fields.count[RESULT_BROKEN] > 0) {
		result_broken(proxy, fields.at[RESULT_BROKEN].bytes);
	} else if (fields.at[RESULT_MISSING].value != 0 && !proxy->begun && !proxy->restoring) {
		result_defect(proxy, "the worker reported a lost entity state, but a new state "
				     "cannot be missing");
	} else if (fields.at[RESULT_MISSING].value != 0) {
		proxy->replays = proxy->replays || !proxy->begun;
		if (proxy->begun) {
			ac_proxy_note_eviction(proxy);
		}
		ac_proxy_restart_state(proxy);
	} else if (proxy->compares && proxy->asked.count > 0) {
		proxy->begun = true;
		result_take_carry(proxy, result);
	} else if (fields.count[RESULT_OUTCOME] > proxy->asked.count ||
		   (fields.count[RESULT_OUTCOME] == 0 && proxy->asked.count > 0)) {
		result_defect(proxy, "a worker's result must have at least one outcome, and at "
				     "most one for each call");
	} else {
		const struct ac_proxies *proxies = &proxy->shard->host->proxies;
		proxy->begun = true;
		if (proxies->sample != NULL && proxy->entity == NULL && proxy->asked.count > 0) {
			proxies->sample(proxies->sample_arg, proxy, proxy->asked.first);
		}
		result_take_outcomes(proxy, result);
		if (proxy->whole && proxy->entity != NULL) {
			result_take_state(proxy, &fields);
		}
	}
}

/* Fails the reads that compare a state with a replay (actors/checks), after their worker was lost.
 * No client waits for them, so a retry is not worth the risk to another worker. */
static void result_fail_checks(struct ac_proxy *proxy)
{
	for (uint32_t left = proxy->calls.count; left > 0; left--) {
		struct ac_call *call = ac_calls_take(&proxy->calls);
		if (ac_call_is_state_check(call)) {
			ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "the worker is gone");
			ac_proxy_answer(proxy, call, false);
		} else {
			ac_calls_add(&proxy->calls, call);
		}
	}
}

static void result_lost(struct ac_proxy *proxy, uint64_t now_ms)
{
	ac_proxy_unask(proxy);
	result_fail_checks(proxy);
	if (proxy->calls.count > 0 && ++proxy->losses == LOSSES_MAX) {
		proxy->losses = 0;
		if (proxy->calls.first->in.settled) {
			ac_sessions_note_fatal(proxy->shard->host->proxies.sessions,
				proxy->assignment.type, proxy->calls.first);
		}
		result_defect(proxy,
			"three workers ended or hung while running this call; nothing was written");
		return;
	}
	/* Many workers may be killed at once, through no fault of the call. So delay the last
	 * attempt until their long polls have expired, to keep it from going to another dead
	 * worker. */
	if (proxy->losses == LOSSES_MAX - 1) {
		proxy->backoff_until_ms = now_ms + AC_POLL_MS + AC_POLL_MS / 5;
	}
	ac_proxy_unassign(proxy);
}

void ac_proxy_turn_is_back(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_turn *turn = (struct ac_turn *)post;
	struct ac_proxy *proxy = turn->owner;
	if (proxy != NULL) {
		proxy->turn = NULL;
		ac_proxy_enter(proxy);
		if (turn->outcome == AC_TURN_DONE) {
			result_take(proxy, rt_bytes_of(turn->result, turn->result_size));
		} else if (turn->outcome == AC_TURN_LOST) {
			result_lost(proxy, rt_thread_now_ms(thread));
		} else {
			ac_proxy_unassign(proxy);
		}
		ac_proxy_leave(proxy);
	}
	free(turn->result);
	free(turn);
}

/*
 * replay.c - matches the operations that a run's function requests against the run's stored
 * operations, and delivers the outcomes in their stored order.
 *
 * A worker executes the function from its start each time that it gets the run. A requested
 * operation "claims" the stored operation with the same content. A request without a match is added
 * as a new operation, unless it may be a changed form of a stored operation that is still
 * unclaimed. The request is then "held" for a while, because a concurrent branch of the function
 * may still claim the stored operation. If none does, the run "differs", and halts.
 *
 * A "foreign" operation is one that the function requested after waiting for something that is not
 * stored, such as its language's own timer. A replay waits for the function to request it again
 * before delivering later outcomes, so that a race against such a timer has the same winner again.
 *
 * Matching by content costs a row for each command. But unlike an id from the command's position or
 * hash, it detects a changed command instead of sending it twice, and the ids stay compatible.
 */
#include "actors/call/together_calls.h"
#include "actors/consumer/runs/runs_core.h"
#include "runtime/base/array.h"

#define HOLD_MS      5000u
#define GAP_MAX_MS   600000u
#define COMMANDS_MAX 1000u /* most commands of a run, and most steps */
#define SLOTS_MAX    1024u /* a command id has ten bits for its number */
#define OPS_MAX      4000u
#define DIGEST_MAX   32u
#define NAMES_MAX    1024u
#define DURATION_MAX (AC_RUN_NEVER_MS / 4)
#define OP_FLAGS \
	(AC_FLAG_JSON | AC_FLAG_FOREIGN | AC_FLAG_SHIELDED | AC_FLAG_METADATA | AC_FLAG_AFTER)

/* ---- an operation that the worker requests ---- */

static const char *replay_wait_defect(const Troupe__Runs__ToNode *message)
{
	const struct ac_call target = {
		.in = {.type = rt_bytes_str(message->type), .id = ac_bytes(message->id)}};
	if (!ac_type_name_is_good(target.in.type) ||
		rt_bytes_is(target.in.type, AC_PROGRESS_TYPE) ||
		rt_bytes_is(target.in.type, "cluster") || !ac_id_is_good(target.in.id)) {
		return "a wait needs the type of an aggregate, and an id of 1 to 128 bytes without "
		       "whitespace, control characters or '|'";
	}
	if (message->name[0] == '\0' || strlen(message->name) > NAMES_MAX) {
		return "a wait needs the names of events, of at most 1,024 bytes together";
	}
	return NULL;
}

/* Returns why the requested operation is invalid, or NULL. A command's target and payload are not
 * validated here, because the command's response reports such errors. */
static const char *replay_defect(const struct ac_run *run, const Troupe__Runs__ToNode *message)
{
	const struct pr_call command = {
		.kind = TROUPE__KIND__KIND_COMMAND, .name = rt_bytes_str(message->name)};
	if (message->op != run->claim_count || message->op >= OPS_MAX) {
		return message->op >= OPS_MAX
			       ? "a run may have at most 4,000 operations"
			       : "the worker has not numbered the operations without gaps";
	}
	if (message->kind != AC_OP(COMMAND) && message->payload.len > DIGEST_MAX) {
		return "the digest of a step's arguments may have at most 32 bytes";
	}
	if (message->kind == AC_OP(WAIT)) {
		return replay_wait_defect(message);
	}
	if (strcmp(message->type, AC_RUNS_TYPE) == 0) {
		/* The node would send a command to this internal type with all permissions. */
		return "a run may not send commands to " AC_RUNS_TYPE;
	}
	if (strlen(message->name) > PR_ID_MAX || strchr(message->name, '\n') != NULL ||
		(message->name[0] == '\0' && message->kind != AC_OP(SLEEP))) {
		return "the name of a command, step or patch must have 1 to 128 bytes";
	}
	if (message->kind == AC_OP(COMMAND)) {
		return ac_part_is_call(&command) ? "only nodes may send " AC_PART_COMMAND
		       : message->payload.len > PR_PAYLOAD_MAX ||
				       strlen(message->metadata) > 2 * PR_METADATA_MAX ||
				       strlen(message->type) > NAMES_MAX
			       ? "a command is too large: its payload may have 256 KiB, and its "
				 "metadata 2 KiB"
			       : NULL;
	}
	return message->step != NULL && message->step->limit != NULL
		       ? ac_limit_defect(message->step->limit)
		       : NULL;
}

static struct ac_op *replay_new_op(const struct ac_run *run, const Troupe__Runs__ToNode *message)
{
	Troupe__Rows__Op row = TROUPE__ROWS__OP__INIT;
	const bool has_options = message->kind == AC_OP(STEP) && message->step != NULL;
	row.kind = message->kind;
	row.flags = message->flags & OP_FLAGS;
	row.seen = message->seen;
	row.type = message->type;
	row.id = message->id;
	/* Truncate an overlong id, but keep it too long, so that it is still rejected. */
	row.id.len = row.id.len <= PR_ID_MAX ? row.id.len : PR_ID_MAX + 1;
	row.name = message->name;
	row.payload = message->payload;
	row.timeout_ms = message->duration_ms < DURATION_MAX ? message->duration_ms : DURATION_MAX;
	row.deadline_ms = message->kind != AC_OP(SLEEP)      ? 0
			  : message->until_ms < DURATION_MAX ? message->until_ms
							     : DURATION_MAX;
	row.after = message->after < PS_SEQ_MAX ? message->after : PS_SEQ_MAX;
	if (message->kind == AC_OP(COMMAND)) {
		row.timeout_ms = 0;
		row.metadata = message->metadata;
		row.traceparent = message->traceparent;
		row.by = (char *)(uintptr_t)rt_bytes_chars(run->session->by);
		row.by_worker = run->session->is_relayed;
	}
	row.options = has_options ? ac_binary(pr_pack(&message->step->base)) : row.options;
	struct ac_op *op = ac_op_new(&row);
	free(row.options.data);
	op->number = message->op;
	return op;
}

/* ---- comparing ---- */

static bool replay_has_same_target(const Troupe__Rows__Op *a, const Troupe__Rows__Op *b)
{
	return strcmp(a->type, b->type) == 0 && rt_bytes_equal(ac_bytes(a->id), ac_bytes(b->id));
}

static enum ac_likeness replay_compare_ops(struct ac_op *old, struct ac_op *now)
{
	const Troupe__Rows__Op *a = &old->row, *b = &now->row;
	const bool is_equal = rt_bytes_equal(ac_bytes(a->payload), ac_bytes(b->payload));
	if (a->kind != b->kind || (a->entry.len == 0 && strcmp(a->name, b->name) != 0)) {
		return AC_ENTRY_OTHER;
	}
	switch (a->kind) {
	case AC_OP(COMMAND):
		return is_equal && a->entry.len == 0 && replay_has_same_target(a, b)
			       ? AC_ENTRY_SAME
			       : ac_entry_compare(ac_op_entry(old), ac_op_entry(now));
	/* An empty payload on one side counts as similar: new code may have added or removed the
	 * step's arguments. */
	case AC_OP(STEP):
		return is_equal                                     ? AC_ENTRY_SAME
		       : a->payload.len == 0 || b->payload.len == 0 ? AC_ENTRY_SIMILAR
								    : AC_ENTRY_OTHER;
	case AC_OP(SLEEP):
		return ((a->flags ^ b->flags) & AC_FLAG_SHIELDED) != 0 ? AC_ENTRY_OTHER
		       : a->timeout_ms == b->timeout_ms                ? AC_ENTRY_SAME
								       : AC_ENTRY_SIMILAR;
	default:
		return replay_has_same_target(a, b) ? AC_ENTRY_SAME : AC_ENTRY_OTHER;
	}
}

/* Returns false for operations that new code may add or drop without halting the run: the notes
 * that `patched(name)` leaves, timeouts, and operations whose absence an operator has accepted. */
static bool replay_counts(const struct ac_op *op)
{
	return op->row.kind != AC_OP(PATCH) && !op->row.waived &&
	       (op->row.kind != AC_OP(SLEEP) || (op->row.flags & AC_FLAG_SHIELDED) == 0);
}

static bool replay_is_related(const struct ac_run *run, struct ac_op *old, struct ac_op *now)
{
	/* Unchanged code can request a different operation only if it raced against something that
	 * the run does not store, such as its language's own timer, and the winner differs this
	 * time. The new operation may then replace any unclaimed one, of whatever kind. */
	if (!old->claimed && run->head.release == run->session->release &&
		((old->row.flags | now->row.flags) & AC_FLAG_FOREIGN) != 0) {
		return true;
	}
	return old->row.kind == now->row.kind &&
	       (old->row.kind == AC_OP(COMMAND)
			       ? ac_entry_is_related(ac_op_entry(old), ac_op_entry(now))
			       : strcmp(old->row.type, now->row.type) == 0);
}

/* Returns a stored operation of which `now`, the operation that the replay requests, may be a
 * changed form; or NULL. A stored command that an earlier request matched only approximately
 * (AC_ENTRY_SIMILAR) can be returned too, since `now` may be its real match. */
static struct ac_op *replay_find_conflict(const struct ac_run *run, struct ac_op *now)
{
	for (uint32_t i = 0; replay_counts(now) && !run->head.continued && i < run->op_count; i++) {
		struct ac_op *old = run->ops[i];
		if (!old->claimed ? replay_counts(old) && replay_is_related(run, old, now)
				  : old->similar != NULL && now->row.kind == AC_OP(COMMAND) &&
					    ac_entry_compare(ac_op_entry(old), ac_op_entry(now)) !=
						    AC_ENTRY_OTHER &&
					    ac_entry_compare(old->similar, ac_op_entry(now)) !=
						    AC_ENTRY_SAME) {
			return old;
		}
	}
	return NULL;
}

static void replay_differ(struct ac_run *run, struct ac_op *now, struct ac_op *before, bool is_done)
{
	char label[AC_RUN_LABEL];
	char added[AC_ENTRY_TEXT], missing[AC_ENTRY_TEXT];
	ac_op_describe(now, before, added);
	ac_op_describe(before, NULL, missing);
	if (run->head.erased) {
		ac_run_halt(run, true,
			AC_RUN_HAS_STAND_INS
			", and to continue could repeat what it has done: it has %s where it "
			"had stored %s. Unless earlier code gets past that, do the rest by hand, "
			"and end it: troupe process skip %s",
			added, missing, ac_run_label(run, label));
		return;
	}
	const bool has_raced = ((now->row.flags | before->row.flags) & AC_FLAG_FOREIGN) != 0 &&
			       run->head.release == run->session->release;
	/* The alert cuts this text at ". Deploy the earlier code", and the console at " If the run
	 * stays halted". */
	ac_run_halt(run, true,
		"this run differs from an earlier one: it now asks for %s, but earlier it "
		"asked for %s. The earlier operation may have taken effect, and the new one %s. "
		"%s. If the run stays halted, either %s with troupe process continue %s, or "
		"drop its remaining work with troupe process skip %s",
		added, missing, is_done ? "is done" : "has not started",
		has_raced ? "Move the function's own timers, I/O, random values and reads of the "
			    "clock into sleeps and steps"
			  : "Deploy the earlier code if the code has changed. If the function uses "
			    "random values or the clock, get them in a step, which records its "
			    "result",
		is_done ? "accept both operations" : "start the new operation too",
		ac_run_label(run, label), label);
}

/* ---- claims ---- */

/* Updates a pending command, so that it is sent with the content that the newest code gives it. */
static void replay_take_content(
	struct ac_op *old, const struct ac_op *now, enum ac_likeness likeness)
{
	if (!ac_op_is_pending(old) || (likeness == AC_ENTRY_SAME && !old->row.by_worker)) {
		return;
	}
	(void)ac_op_entry(old);
	ac_op_set_content(old, &now->row);
	ac_run_add_bytes(old->run, now->row.payload.len);
	old->row.flags =
		(old->row.flags & AC_FLAG_FOREIGN) | (now->row.flags & ~(uint32_t)AC_FLAG_FOREIGN);
	old->row.by_worker = old->row.by_worker && now->row.by_worker;
	old->retry_ms = 0;
	ac_op_changed(old, false);
}

static void replay_abandon(struct ac_op *op)
{
	if (ac_op_is_pending(op) && op->row.kind != AC_OP(COMMAND)) {
		ac_op_settle(op, AC_OUTCOME(ABANDONED));
	}
}

/* Matches an operation that the worker requests to a stored one that this replay has not matched
 * yet, and whose similarity to it is `least` or higher. Returns false if there is none. */
static bool replay_match(struct ac_run *run, struct ac_claim *claim, enum ac_likeness least)
{
	struct ac_op *now = claim->op;
	for (uint32_t i = 0; run->unclaimed > 0 && i < run->op_count; i++) {
		struct ac_op *old = run->ops[i];
		const enum ac_likeness likeness =
			old->claimed ? AC_ENTRY_OTHER : replay_compare_ops(old, now);
		if (likeness < least) {
			continue;
		}
		if (old->row.kind == AC_OP(COMMAND)) {
			old->similar = likeness == AC_ENTRY_SAME
					       ? NULL
					       : pr_copy(&ac_op_entry(now)->base, NULL);
			replay_take_content(old, now, likeness);
		} else if (old->row.kind == AC_OP(STEP) && ac_op_is_pending(old)) {
			ac_step_take_options(old, now);
		}
		old->claimed = true;
		old->number = now->number;
		run->unclaimed--;
		run->held--;
		run->grace_ms = 0;
		if (claim->is_cancelled) {
			replay_abandon(old);
		}
		*claim = (struct ac_claim){.op = old};
		ac_op_free(now);
		return true;
	}
	return false;
}

static uint64_t replay_wait_start(const struct ac_run *run, const Troupe__Rows__Op *wait)
{
	const bool is_own = rt_bytes_is(run->trigger.type, wait->type) &&
			    rt_bytes_equal(run->trigger.id, ac_bytes(wait->id));
	return is_own ? run->head.seq : 0;
}

static void replay_note_unclaimed(const struct ac_run *run, struct ac_op *op)
{
	uint8_t bits[OPS_MAX / 8 + 1] = {0};
	size_t size = 0;
	for (uint32_t i = 0; i < run->op_count && i < OPS_MAX; i++) {
		if (!run->ops[i]->claimed && replay_counts(run->ops[i])) {
			bits[i / 8] |= (uint8_t)(1u << i % 8);
			size = i / 8 + 1;
		}
	}
	ac_runs_keep_bytes(&op->row.unclaimed, rt_bytes_of(bits, size));
}

static void replay_add(struct ac_run *run, struct ac_claim *claim)
{
	const struct ac_time *time = ac_runs_time(ac_run_engine(run));
	struct ac_op *op = claim->op;
	Troupe__Rows__Op *row = &op->row;
	if (run->op_count >= OPS_MAX || (row->kind == AC_OP(STEP) && run->steps >= SLOTS_MAX) ||
		(row->kind == AC_OP(COMMAND) && run->next_slot >= SLOTS_MAX)) {
		ac_run_halt(run, false,
			"a run may have at most %u commands, %u steps and %u operations",
			COMMANDS_MAX, COMMANDS_MAX, OPS_MAX);
		return;
	}
	if (!ac_redo_admits(run, op)) {
		return;
	}
	row->time_ms = time->wall_ms;
	/* Nodes before 0.7.0 sent commands without recording them in the entity "$journal", so such
	 * a node may have sent this command already. Their runs had only commands, so this is ruled
	 * out once the run has any other kind of operation. */
	const uint64_t doubt_ms = ac_adoption_doubt_ms(run);
	if (row->kind == AC_OP(COMMAND) && run->op_count == run->commands && doubt_ms != 0) {
		row->time_ms = op->doubt_ms = doubt_ms;
	}
	row->slot = row->kind == AC_OP(COMMAND) ? run->next_slot : 0;
	if (row->kind == AC_OP(SLEEP) ? row->deadline_ms == 0
				      : row->kind == AC_OP(WAIT) && row->timeout_ms != 0) {
		row->deadline_ms = time->latest_ms + row->timeout_ms;
	}
	if (row->kind == AC_OP(WAIT) && (row->flags & AC_FLAG_AFTER) == 0) {
		row->after = replay_wait_start(run, row);
	}
	if (run->unclaimed > 0 && replay_counts(op)) {
		replay_note_unclaimed(run, op);
	}
	op->claimed = true;
	claim->is_held = false;
	run->held--;
	run->head.release = run->session->release;
	ac_op_append(run, op);
	ac_op_changed(op, true);
	ac_run_recover(run);
	if (claim->is_cancelled) {
		replay_abandon(op);
	}
}

void ac_replay_claim(struct ac_run *run, const Troupe__Runs__ToNode *message)
{
	const char *defect = replay_defect(run, message);
	if (defect != NULL) {
		ac_run_halt(run, false, "%s", defect);
		return;
	}
	const struct ac_call target = {
		.in = {.type = rt_bytes_str(message->type), .id = ac_bytes(message->id)}};
	uint8_t pid[PS_PID_MAX];
	if (message->kind == AC_OP(WAIT) &&
		!ac_runs_may(run->session->permissions, AC_MAY_FEED, ac_call_pid(&target, pid))) {
		ac_run_halt(run, false,
			"the token %.*s lacks the permission \"feed %s/%.*s\" for a wait",
			RT_BYTES_ARG(run->session->by), message->type, RT_BYTES_ARG(target.in.id));
		return;
	}
	RT_ARRAY_GROW(run->claims, run->claim_cap, run->claim_count + 1);
	struct ac_claim *claim = &run->claims[run->claim_count++];
	*claim = (struct ac_claim){.op = replay_new_op(run, message), .is_held = true};
	run->held++;
	run->is_idle = false;
	(void)replay_match(run, claim, AC_ENTRY_SAME);
}

struct ac_op *ac_replay_op(const struct ac_run *run, uint32_t number)
{
	return number < run->claim_count && !run->claims[number].is_held ? run->claims[number].op
									 : NULL;
}

void ac_replay_cancel(struct ac_run *run, uint32_t number)
{
	if (ac_replay_op(run, number) != NULL) {
		replay_abandon(run->claims[number].op);
	} else if (number < run->claim_count) {
		run->claims[number].is_cancelled = true;
	}
}

/* ---- foreign operations ---- */

/* Returns how long a replay waits for the function to request a stored operation again. That is
 * HOLD_MS, plus the time that the first execution took to reach the operation if the function had
 * first waited for something unrecorded, such as a timer of its own language. */
static uint64_t replay_grace_ms(const struct ac_run *run, const struct ac_op *op)
{
	uint64_t since_ms = run->head.started_ms;
	if ((op->row.flags & AC_FLAG_FOREIGN) == 0 || run->head.release != run->session->release) {
		return HOLD_MS;
	}
	for (uint32_t i = 0; i < run->op_count; i++) {
		const Troupe__Rows__Op *row = &run->ops[i]->row;
		if (row->order != 0 && row->order <= op->row.seen && row->ended_ms > since_ms) {
			since_ms = row->ended_ms;
		}
	}
	const uint64_t gap_ms = op->row.time_ms > since_ms ? op->row.time_ms - since_ms : 0;
	return HOLD_MS + (gap_ms < GAP_MAX_MS ? gap_ms : GAP_MAX_MS);
}

/* Returns true while the replay must hold back the next outcome, because the function has yet to
 * request an earlier stored operation again. This applies to operations that the function first
 * requested after waiting for something that is not recorded, such as a timer of its own language
 * (AC_FLAG_FOREIGN). The wait is limited. */
static bool replay_awaits_foreign(struct ac_run *run)
{
	for (uint32_t i = 0; run->unclaimed > 0 && !run->is_strict && i < run->op_count; i++) {
		struct ac_op *op = run->ops[i];
		if (op->claimed || op->overdue || (op->row.flags & AC_FLAG_FOREIGN) == 0 ||
			op->row.seen > run->sent) {
			continue;
		}
		run->grace_ms =
			run->grace_ms != 0 ? run->grace_ms : ac_runs_now_ms(ac_run_engine(run));
		if (!ac_run_is_after(run, run->grace_ms + replay_grace_ms(run, op))) {
			return true;
		}
		op->overdue = true;
	}
	run->grace_ms = 0;
	return false;
}

/* ---- held operations ---- */

/* Returns true if it is pointless to keep holding back an operation that the run's function has
 * requested. That is so if the function is idle, waits for nothing but its operations, and has got
 * the outcomes of all that it has claimed: it then cannot claim another stored operation. */
static bool replay_is_blocked(const struct ac_run *run)
{
	bool is_blocked = run->is_idle && run->is_strict;
	for (uint32_t i = 0; is_blocked && i < run->op_count; i++) {
		is_blocked = !run->ops[i]->claimed || run->ops[i]->delivered ||
			     !replay_counts(run->ops[i]);
	}
	return is_blocked;
}

void ac_replay_admit(struct ac_run *run)
{
	for (uint32_t i = 0; run->held > 0 && run->unclaimed > 0 && i < run->claim_count; i++) {
		if (run->claims[i].is_held) {
			(void)replay_match(run, &run->claims[i], AC_ENTRY_SIMILAR);
		}
	}
	for (uint32_t i = 0; run->held > 0 && i < run->claim_count; i++) {
		struct ac_claim *claim = &run->claims[i];
		if (!claim->is_held) {
			continue;
		}
		struct ac_op *conflict = replay_find_conflict(run, claim->op);
		if (conflict == NULL) {
			replay_add(run, claim);
			continue;
		}
		claim->held_ms =
			claim->held_ms != 0 ? claim->held_ms : ac_runs_now_ms(ac_run_engine(run));
		if (replay_is_blocked(run) ||
			ac_run_is_after(run, claim->held_ms + replay_grace_ms(run, conflict))) {
			replay_differ(run, claim->op, conflict, false);
		}
	}
}

void ac_replay_end_continue(struct ac_run *run)
{
	if (!run->head.continued || run->head.unjournaled.len > 0) {
		return;
	}
	for (uint32_t i = 0; i < run->op_count; i++) {
		if (!run->ops[i]->claimed) {
			run->ops[i]->row.waived = true;
			ac_op_changed(run->ops[i], false);
		}
	}
	run->head.continued = false;
	ac_run_changed(run, false);
}

/* Halts the run and returns true if it had begun to sleep or wait, but its function now returns
 * without requesting any operation. The deployed code has probably lost its handler for the
 * event. */
static bool replay_is_ignored(struct ac_run *run)
{
	char label[AC_RUN_LABEL];
	if (!run->head.released || run->claim_count > 0 || run->head.continued) {
		return false;
	}
	ac_run_halt(run, true,
		"this run differs from an earlier one: it does nothing for the event, where that "
		"had begun to wait. Deploy the earlier code, or end the run without the rest of "
		"its work: troupe process continue %s",
		ac_run_label(run, label));
	return true;
}

/* Each operation stores a bitmap (Op.unclaimed) of the older operations that the run's function had
 * not requested again when this operation was added. If the function ends and still has not
 * requested one of them, the newer operation has replaced that one. Since the bitmap is stored,
 * every later replay finds the same difference. */
bool ac_replay_may_end(struct ac_run *run)
{
	if (replay_is_ignored(run)) {
		return false;
	}
	for (uint32_t i = 0; run->unclaimed > 0 && !run->head.continued && i < run->op_count; i++) {
		struct ac_op *op = run->ops[i];
		const ProtobufCBinaryData bits = op->row.unclaimed;
		for (size_t bit = 0; op->claimed && bit < 8 * bits.len && bit < run->op_count;
			bit++) {
			if ((bits.data[bit / 8] >> bit % 8 & 1) != 0 && !run->ops[bit]->claimed &&
				!run->ops[bit]->row.waived) {
				replay_differ(run, op, run->ops[bit], true);
				return false;
			}
		}
	}
	for (uint32_t i = 0; run->held > 0 && i < run->claim_count; i++) {
		struct ac_op *op = run->claims[i].op;
		if (run->claims[i].is_held && op->row.kind == AC_OP(COMMAND)) {
			replay_differ(run, op, replay_find_conflict(run, op), false);
			return false;
		}
	}
	return true;
}

/* ---- outcomes ---- */

static void replay_tell(struct ac_run *run, struct ac_op *op)
{
	const Troupe__Rows__Op *row = &op->row;
	Troupe__Runs__ToWorker message = TROUPE__RUNS__TO_WORKER__INIT;
	uint8_t id[AC_RUN_COMMAND_ID];
	message.kind = AC_TELL(OUTCOME);
	message.run = run->ticket;
	message.op = op->number;
	message.outcome = (Troupe__Runs__Outcome)row->outcome;
	message.payload = row->result;
	message.error = row->outcome != AC_OUTCOME(OK) ? row->error : message.error;
	message.attempt = row->attempts;
	message.time_ms = row->ended_ms;
	if (row->kind == AC_OP(COMMAND)) {
		ac_command_id(run, row->slot, id);
		message.key = (ProtobufCBinaryData){sizeof(id), id};
		message.code = row->code;
		message.shard = row->shard;
		message.offset = row->offset;
		message.seq = row->seq;
		message.events = row->events;
	}
	ac_run_session_tell(run->session, &message);
	op->delivered = true;
	run->sent++;
	run->moved_ms = ac_runs_now_ms(ac_run_engine(run));
	run->is_idle = false;
}

/* Returns the first undelivered outcome in the stored order, or NULL. */
static struct ac_op *replay_next(const struct ac_run *run, bool only_claimed)
{
	struct ac_op *next = NULL;
	for (uint32_t i = 0; i < run->op_count; i++) {
		struct ac_op *op = run->ops[i];
		if (op->row.order != 0 && !op->delivered && (op->claimed || !only_claimed) &&
			(next == NULL || op->row.order < next->row.order)) {
			next = op;
		}
	}
	return next;
}

/* Sends the outcomes of the run's operations to the worker, in their stored order. Stops at an
 * operation that the replayed function has not requested yet. Skips that operation once the
 * function is idle, because changed code may never request it. An older worker (relay.h) gets only
 * the results of steps, each after its commit. */
void ac_replay_deliver(struct ac_run *run)
{
	for (uint32_t i = 0; run->session->is_relayed && i < run->op_count; i++) {
		struct ac_op *op = run->ops[i];
		if (op->row.kind == AC_OP(STEP) && op->claimed && op->row.order != 0 &&
			!op->delivered && ac_op_is_durable(op)) {
			replay_tell(run, op);
		}
	}
	while (!run->session->is_relayed && !replay_awaits_foreign(run)) {
		struct ac_op *next = replay_next(run, run->is_idle);
		if (next == NULL || !next->claimed) {
			return;
		}
		replay_tell(run, next);
	}
}

void ac_replay_reset(struct ac_run *run)
{
	for (uint32_t i = 0; i < run->claim_count; i++) {
		if (run->claims[i].is_held) {
			ac_op_free(run->claims[i].op);
		}
	}
	for (uint32_t i = 0; i < run->op_count; i++) {
		struct ac_op *op = run->ops[i];
		op->claimed = op->delivered = op->attempted = op->overdue = false;
		ac_entry_free(op->similar);
		op->similar = NULL;
		if (op->row.kind == AC_OP(STEP)) {
			ac_runs_keep_text(&op->note, (struct rt_bytes){0});
		}
	}
	run->claim_count = run->held = run->sent = 0;
	run->grace_ms = 0;
	run->is_idle = run->is_strict = false;
}

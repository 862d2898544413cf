/*
 * steps.c - starts the attempts of steps, and retries them. A step is a function with side effects
 * that the worker runs, and whose result the run stores.
 *
 * An attempt starts only after the id of its worker (Op.holder) is committed in the step's row. So
 * any later leader gives the run back to that worker, which reconnects the replay to the running
 * attempt. Another worker gets the step only after that worker has been silent for a while (run.c).
 */
#include <inttypes.h>
#include <stdio.h>

#include "actors/consumer/runs/runs_core.h"

#define BACKOFF_MS     100u
#define BACKOFF_MAX_MS 30000u
#define BACKOFF_CAP_MS (AC_RUN_NEVER_MS / 4)
#define RESULT_MAX     (240u * 1024u)

/* Builds the step's idempotency key. It includes the triggering event's time, since another event
 * may have the same position after a restore or in another cluster. Never change how the key is
 * computed: the systems that steps call store these keys. */
static void step_key(const struct ac_op *op, uint8_t out[AC_RUN_STEP_KEY])
{
	uint8_t id[AC_RUN_COMMAND_ID];
	ac_command_id(op->run, 0, id);
	const uint64_t name = rt_hash(op->row.name, strlen(op->row.name));
	const uint64_t words[] = {rt_hash_mix(rt_hash(id, sizeof(id)) + rt_hash_mix(name)),
		rt_hash_mix(name + rt_hash_mix(op->run->trigger.time_ms))};
	for (uint32_t i = 0; i < AC_RUN_STEP_KEY; i++) {
		out[i] = (uint8_t)"0123456789abcdef"[words[i / 16] >> (60 - i % 16 * 4) & 15];
	}
}

static void step_tell(
	const struct ac_op *op, struct ac_run_session *session, Troupe__Runs__ToWorkerKind kind)
{
	Troupe__Runs__ToWorker message = TROUPE__RUNS__TO_WORKER__INIT;
	uint8_t key[AC_RUN_STEP_KEY];
	step_key(op, key);
	message.kind = kind;
	message.key = (ProtobufCBinaryData){sizeof(key), key};
	if (kind == AC_TELL(ATTEMPT)) {
		message.run = op->run->ticket;
		message.op = op->number;
		message.attempt = op->row.attempts;
	}
	ac_run_session_tell(session, &message);
}

void ac_step_forget(struct ac_op *op)
{
	struct ac_run_session *session =
		ac_manager_session(op->run->partition->manager, op->forgets);
	if (session != NULL && !session->is_relayed) {
		step_tell(op, session, AC_TELL(FORGET));
	}
	op->forgets = 0;
}

bool ac_step_is_bounded(const struct ac_op *op)
{
	return op->row.timeout_ms != 0 || (op->options != NULL && op->options->tries != 0);
}

/* The newest code's options win, because a deploy may be meant to end a step that keeps failing. */
void ac_step_take_options(struct ac_op *op, struct ac_op *now)
{
	if (op->row.holder != 0 ||
		(op->row.timeout_ms == now->row.timeout_ms &&
			rt_bytes_equal(ac_bytes(op->row.options), ac_bytes(now->row.options)))) {
		return;
	}
	Troupe__Runs__StepOptions *options = op->options;
	ac_permit_return(op, false);
	op->options = now->options;
	now->options = options;
	ac_runs_keep_bytes(&op->row.options, ac_bytes(now->row.options));
	if (op->row.timeout_ms != now->row.timeout_ms) {
		op->row.timeout_ms = now->row.timeout_ms;
		op->row.deadline_ms = 0;
	}
	ac_op_changed(op, false);
}

static uint64_t step_backoff_ms(const struct ac_op *op)
{
	const Troupe__Runs__StepOptions *options = op->options;
	uint64_t wait_ms =
		options != NULL && options->backoff_ms != 0 ? options->backoff_ms : BACKOFF_MS;
	uint64_t most_ms = options != NULL && options->backoff_max_ms != 0 ? options->backoff_max_ms
			   : wait_ms > BACKOFF_MAX_MS                      ? wait_ms
									   : BACKOFF_MAX_MS;
	most_ms = most_ms < BACKOFF_CAP_MS ? most_ms : BACKOFF_CAP_MS;
	for (uint32_t i = 1; i < op->row.attempts && wait_ms < most_ms; i++) {
		wait_ms *= 2;
	}
	return wait_ms < most_ms ? wait_ms : most_ms;
}

void ac_step_fail(struct ac_op *op, struct rt_bytes error, bool is_final)
{
	const struct ac_runs *runs = ac_run_engine(op->run);
	const uint32_t tries = op->options != NULL ? op->options->tries : 0;
	ac_runs_keep_text(&op->row.error, error);
	ac_run_note_error(op->run, error);
	ac_runs_keep_text(&op->note, (struct rt_bytes){0});
	op->attempted = false;
	if (is_final || (tries != 0 && op->row.attempts >= tries)) {
		ac_op_settle(op, AC_OUTCOME(FAILED));
		return;
	}
	ac_permit_return(op, false);
	op->failing_ms = op->failing_ms != 0 ? op->failing_ms : ac_runs_now_ms(runs);
	op->forgets = op->row.holder;
	op->row.holder = 0;
	op->row.retry_ms = ac_runs_time(runs)->latest_ms + step_backoff_ms(op);
	ac_op_changed(op, false);
	ac_run_wake(op->run);
}

/* The first result wins, even if it comes from an attempt that was presumed lost. */
void ac_step_attempted(struct ac_op *op, const Troupe__Runs__ToNode *message)
{
	if (op->row.kind != AC_OP(STEP) || message->payload.len > RESULT_MAX) {
		ac_run_halt(op->run, false, "the result of a step must have 1 byte to 240 KiB");
	} else if (message->payload.len > 0) {
		ac_runs_keep_bytes(&op->row.result, ac_bytes(message->payload));
		ac_runs_keep_text(&op->note, (struct rt_bytes){0});
		op->forgets = op->run->session->worker;
		ac_op_settle(op, AC_OUTCOME(OK));
	} else if (op->row.holder != 0 && message->attempt == op->row.attempts) {
		ac_step_fail(op,
			rt_bytes_str(message->error[0] != '\0' ? message->error : "it has failed"),
			(message->flags & AC_FLAG_FINAL) != 0);
	}
}

static void step_begin_attempt(struct ac_op *op)
{
	const struct ac_time *time = ac_runs_time(ac_run_engine(op->run));
	op->row.attempts++;
	op->row.holder = op->run->session->worker;
	op->row.retry_ms = 0;
	if (op->row.deadline_ms == 0 && op->row.timeout_ms != 0) {
		op->row.deadline_ms = time->latest_ms + op->row.timeout_ms;
		(void)ac_run_is_time(op->run, op->row.deadline_ms);
	}
	ac_op_changed(op, true);
}

void ac_step_run(struct ac_op *op)
{
	struct ac_run *run = op->run;
	const struct ac_run_session *session = run->session;
	const struct ac_manager *manager = run->partition->manager;
	if (op->row.holder != 0) {
		run->needs_function = run->needs_function || session == NULL;
		if (op->claimed && !op->attempted && ac_op_is_durable(op)) {
			op->attempted = true;
			step_tell(op, run->session, AC_TELL(ATTEMPT));
		}
		return;
	}
	/* If no worker can start the step now, give back its permit, which is its share of a
	 * concurrency or rate limit (permits.c), so that other steps can use it. */
	if (session != NULL ? (run->is_idle && !op->claimed) ||
				      (session->is_leaving && manager->owner_count > 0)
			    : run->head.failures > 0 || !ac_manager_is_active(manager)) {
		ac_permit_return(op, false);
		return;
	}
	if (!ac_run_is_time(run, op->row.retry_ms) || !ac_permit_take(op)) {
		return;
	}
	if (op->claimed) {
		step_begin_attempt(op);
	} else if (session == NULL) {
		run->needs_function = true;
	}
}

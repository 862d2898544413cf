/*
 * runs.h - worlds in which workers run a process manager on the engine of actors/consumer/runs/.
 *
 * Each event of an order is a trigger, and has a random program. The program moves money between
 * wallets, runs steps, sleeps, and waits for the events of orders, in branches that race or are gathered.
 *
 *   runs.c             the world: its clients, its operator and its end
 *   runs_aggregates.c  orders and wallets
 *   runs_program.c     makes the programs, and executes them
 *   runs_worker.c      the workers' side of proto/runs.proto, and their faults
 *   runs_effects.c     checks what workers and entities see
 *   runs_truth.c       follows the events and the rows in the truth, and checks the rows
 *
 * A history is a hash of the outcomes that an execution has reacted to, in their order. Each command,
 * step and result carries its history, so the checks know on which order an effect rests.
 */
#ifndef TESTS_CLUSTERSIM_RUNS_H
#define TESTS_CLUSTERSIM_RUNS_H

#include "actors/system/run_rows.h"
#include "persistence/pid_table.h"
#include "proto/runs.pb-c.h"
#include "tests/clustersim/timed.h"

#define CS_PROCESS        "saga"
#define CS_ORDER          "order"
#define CS_WALLET         "wallet"
#define CS_PATCH          "bonus"
#define CS_ORDERS         16u
#define CS_WALLETS        4u /* wallet 0 refuses all money */
#define CS_RUN_WORKERS    3u
#define CS_LIMITS         2u
#define CS_ENDED_SESSIONS 8u /* that a worker names in an Open */
#define CS_STAGES         6u /* the last two are those of a patch and of a cancellation */
#define CS_BRANCHES       3u
#define CS_ACTIONS        2u /* in a branch */
#define CS_PHASES         3u /* of a transfer: debit, credit and refund */
/* A slot is a place in a program at which an operation starts. */
#define CS_SLOTS          (CS_STAGES * CS_BRANCHES * CS_ACTIONS * CS_PHASES)

#define CS_TO_NODE(name)   TROUPE__RUNS__TO_NODE_KIND__TO_NODE_##name
#define CS_TO_WORKER(name) TROUPE__RUNS__TO_WORKER_KIND__TO_WORKER_##name
#define CS_OUTCOME(name)   TROUPE__RUNS__OUTCOME__OUTCOME_##name
#define CS_ENDING(name)    TROUPE__RUNS__ENDING__ENDING_##name

/* ---- programs ---- */
enum cs_order_event {
	CS_PLACED,
	CS_APPROVED,
	CS_REJECTED,
	CS_ORDER_EVENTS
};

enum cs_action_kind {
	CS_TRANSFER,
	CS_APPROVE,
	CS_STEP,
	CS_SLEEP,
	CS_WAIT
};

struct cs_action {
	enum cs_action_kind kind;
	uint32_t from, to;    /* wallets; `to` is an order for an approval or a wait */
	uint32_t names;       /* of a wait: a bit for each enum cs_order_event */
	uint64_t duration_ms; /* of a sleep, or a timeout */
	uint32_t tries, failures, work_max_us;
	uint32_t limit; /* from 1; 0 if the step has none */
	bool raises;    /* the function does not catch the step's failure */
	bool is_shielded;
};

struct cs_stage {
	uint32_t branch_count, lengths[CS_BRANCHES];
	bool is_race;
	struct cs_action actions[CS_BRANCHES][CS_ACTIONS];
};

struct cs_program {
	struct cs_stage stages[CS_STAGES];
	uint32_t stage_count;
	/* The function halts before the stage with this index plus 1, until a release fixes it. */
	uint32_t poison;
	bool has_patch, has_result;
};

/* ---- what is known of a run ---- */
struct cs_slot {
	uint64_t sent_ms; /* cs_effects_earliest_ms when a worker first started the operation */
	uint64_t history; /* in the journal of the truth; 0 if the operation is not there */
	uint32_t seen;    /* likewise */
	uint64_t id_hash; /* of the command's id or the step's key, once it has been used */
	bool holds_back;  /* it was last started before the run could be released */
	bool is_abandoned, has_run;
};

struct cs_entry { /* An operation as the truth has it. */
	uint32_t kind, order;
	uint64_t outcome_hash, deadline_ms;
	uint32_t target, names; /* of a wait */
	uint64_t after;
};

struct cs_run {
	uint32_t number, order, shard, index;
	uint64_t seq, offset, time_ms;
	enum cs_order_event event;
	uint64_t
		shown_ms; /* the true time at which a client or worker first knew of the trigger, or 0 */
	struct cs_program program;
	struct cs_slot slots[CS_SLOTS];
	struct cs_history {
		uint64_t hash, parent;
	} *histories;
	uint32_t history_count, history_cap;
	uint64_t fixed; /* the longest history on which an effect rests */
	/* What some execution has reached, or some caller has asked for. */
	bool may_release, may_end, may_cancel, may_skip, has_effect;
	/* As the truth has it. */
	struct cs_entry entries[CS_SLOTS + 1];
	uint32_t entry_count;
	bool has_head, is_halted;
	uint64_t over_at; /* when its end was committed; 0 before that */
};

/* Returns true if the run may end without its function. A cancelled run does if it has no operations. */
static inline bool cs_run_may_be_dropped(const struct cs_run *run)
{
	return run->may_skip || (run->may_cancel && run->entry_count == 0);
}

/* ---- workers ---- */
struct cs_execution { /* One call of the function. */
	struct cs_execution *next;
	struct cs_session *session;
	struct cs_run *run;
	uint64_t id, history;
	uint32_t seen, op_count, journal_ops, stage;
	bool has_patch; /* in its journal */
	bool is_stopping, is_cancelled, has_failed, is_over, owes_idle;
	struct cs_branch {
		uint32_t action, phase, op;
		bool is_done;
	} branches[CS_BRANCHES];
	struct cs_started {
		uint32_t slot;
		uint64_t history;
		uint64_t after, match; /* the sequence numbers of a wait */
		bool is_shielded, is_abandoned, has_outcome;
	} ops[CS_SLOTS + 1];
};

struct cs_session {
	struct cs_session *next;
	struct cs_worker *worker;
	uint64_t id, received, number;
	uint32_t serial; /* identifies it in calls */
	uint32_t shards; /* a bit for each */
	uint64_t node, opened_at;
	struct cs_execution *executions;
	Troupe__Runs__ToNode **outbox; /* the first `sending` are in the Send that is in flight */
	uint32_t outbox_count, outbox_cap, sending;
	bool is_sending, says_leaving, says_leave;
};

struct cs_attempt {
	struct cs_attempt *next;
	struct cs_run *run;
	uint32_t slot, number, serial;
	uint64_t key_hash, started_at;
	bool is_running, has_failed;
	uint64_t execution; /* to which it reports */
	uint32_t session, op;
};

struct cs_worker {
	struct cs *cs;
	uint64_t id; /* 0 while it is down */
	uint32_t index, release;
	bool is_leaving, has_left;
	uint64_t stalled_until;
	struct cs_session *sessions;
	struct cs_attempt *attempts;
	uint32_t opening; /* a bit for each shard */
	/* When the first Open since the shard's last session was sent, or 0. A later Open may get
	 * the session that this one has created. */
	uint64_t open_sent_at[CS_SHARDS];
	uint64_t ended[CS_ENDED_SESSIONS];
	uint32_t ended_count;
	/* By shard: its last response from a session, and the end of its last long silence. */
	uint64_t heard_at[CS_SHARDS], lapsed_at[CS_SHARDS];
};

/* ---- the world ---- */
struct cs_runs {
	uint32_t order_count, think_max, lease_ms, cancels, poisons, crash_ppm, races;
	uint32_t worker_count, worker_fault_every;
	uint32_t concurrent[CS_LIMITS];
	bool is_fresh;
	uint32_t release, fixing_release; /* the newest one, and the first without poison */
	bool is_deploying;
	uint32_t asking; /* calls of clients and of the operator that have no response yet */
	uint32_t serial;
	struct cs_worker workers[CS_RUN_WORKERS];
	struct cs_run **runs;
	uint32_t run_count, run_cap;
	struct ps_pid_table commands; /* by id */
	uint64_t leapt_at;            /* when time last leapt at the end; 0 before that */
	/* As the truth has it. */
	uint64_t deleted_ms[CS_ORDERS]; /* 0 if the order is not deleted */
	int64_t money;
	uint64_t checkpoints[CS_SHARDS];
	struct ps_pid_table rows; /* by shard, persistence id and name */
};

/* ---- runs_aggregates.c ---- */
extern const char *const cs_order_events[CS_ORDER_EVENTS];
uint32_t cs_order_events_parse(const char *names); /* returns a bit for each */
void cs_runs_register(struct ac_registry *registry);

/* ---- runs_program.c ---- */
void cs_program_make(struct cs *cs, struct cs_run *run);
const struct cs_action *cs_program_action(const struct cs_run *run, uint32_t slot);
void cs_execution_start(struct cs_execution *execution);
void cs_execution_take(struct cs_execution *execution, const Troupe__Runs__ToWorker *outcome);
void cs_execution_idle(struct cs_execution *execution); /* sends IDLE if that is due */

/* What the payload of a run's command says about its origin. */
struct cs_origin {
	struct cs_run *run; /* NULL if a client sent the command */
	uint32_t slot;
	uint64_t history;
};
struct cs_origin cs_program_origin(struct cs *cs, struct rt_bytes payload);

/* ---- runs_worker.c ---- */
void cs_workers_start(struct cs *cs);
void cs_workers_replace(struct cs *cs); /* stops each gracefully, and starts the newest release */
void cs_workers_done(struct cs *cs);
/* Queues a copy of the message. */
void cs_session_send(struct cs_session *session, const Troupe__Runs__ToNode *message);

/* ---- runs_effects.c ---- */
void cs_runs_effects_start(struct cs *cs);
/* Returns the history that follows from `parent` by an outcome with this hash. */
uint64_t cs_history_extend(struct cs_run *run, uint64_t parent, uint64_t outcome_hash);
/* Returns a lower bound for the time from which a duration counts that begins now. */
uint64_t cs_effects_earliest_ms(const struct cs *cs);
void cs_effects_result(struct cs *cs, struct cs_run *run, struct rt_bytes result);
/* A response has shown the order at this sequence number, so no later read may miss that. */
void cs_effects_event_shown(struct cs *cs, uint32_t order, uint64_t seq);
void cs_effects_start_seen(const struct cs_execution *execution);
/* Also notes the match of a wait. */
void cs_effects_outcome_seen(struct cs_execution *execution, const Troupe__Runs__ToWorker *outcome);
void cs_effects_attempt_begins(
	const struct cs_execution *execution, const struct cs_attempt *attempt);
void cs_effects_command_sent(struct cs_node *node, const struct pr_call *in);
void cs_effects_command_committed(struct cs *cs, const struct ps_record *record);
void cs_effects_worker_heard(struct cs_worker *worker, uint32_t shards);

/* ---- runs_truth.c ---- */
void cs_runs_truth_start(struct cs *cs);
uint32_t cs_runs_number(struct rt_bytes digits); /* of an id or a name */
struct cs_run *cs_runs_find(const struct cs *cs, uint32_t shard, uint64_t offset, uint32_t index);
/* Returns the run of the order's first event after `after` that has one of the names, or NULL. */
const struct cs_run *cs_runs_match(
	const struct cs *cs, uint32_t order, uint32_t names, uint64_t after);
/* Returns a description of a row that should be gone once all runs have expired, or NULL. */
const char *cs_runs_leftover(const struct cs *cs);

#endif

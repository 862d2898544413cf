/*
 * together.h - worlds in which clients send commands together: transfers between purses, enrolments of
 * students in courses, and the names of users.
 *
 *   ledger.c           the five aggregates
 *   together.c         the world, and what its clients ask for
 *   together_calls.c   sends those requests, and collects the responses
 *   together_history.c checks the responses against the truth
 *   together_chains.c  follows the locks and verdicts in the truth, and checks cuts of the logs
 */
#ifndef TESTS_CLUSTERSIM_TOGETHER_H
#define TESTS_CLUSTERSIM_TOGETHER_H

#include "persistence/pid_table.h"
#include "persistence/together.h"
#include "tests/clustersim/timed.h"

/* ---- ledger.c ---- */
/* The state of a ledger is one number. That of a purse is its balance. The others are sets of limited
 * size, with one bit for each member: a course has students and a student has courses, a name has an
 * owner and a user has a name. */
enum cs_ledger_type {
	CS_PURSE,
	CS_COURSE,
	CS_STUDENT,
	CS_NAME,
	CS_USER,
	CS_LEDGER_TYPES
};
#define CS_LEDGER_IDS PR_PARTS_MAX /* of each type */
#define CS_LEDGERS    (CS_LEDGER_TYPES * CS_LEDGER_IDS)
#define CS_OVERDRAFT  100

/* A command. It has one event for what it takes, and one for what it gives. */
struct cs_change {
	uint32_t ledger; /* type * CS_LEDGER_IDS + id */
	int64_t take, give;
	bool arms;         /* it sets the ledger's timer */
	uint64_t expected; /* as in struct pr_call */
};

void cs_ledger_register(struct ac_registry *registry);
bool cs_ledger_accepts(const struct cs_change *change, int64_t value);
bool cs_ledger_is_valid(uint32_t ledger, int64_t value);
struct pr_call cs_ledger_address(uint32_t ledger); /* has only the type and the id */
uint32_t cs_ledger_of(struct rt_bytes pid);        /* CS_LEDGERS if it is no ledger's */

/* ---- the world ---- */
struct cs_request {
	uint32_t kind; /* of troupe.proto; a command with one part is a plain one */
	struct cs_change parts[PR_PARTS_MAX];
	uint32_t count;
	bool settled, stale;
	bool is_audit; /* it has a condition on every purse */
	uint64_t invoked;
	/* `unwritten` counts the sendings of which it is known that they wrote nothing. */
	uint32_t sendings, unwritten;
};

struct cs_result {
	uint64_t seq, offset;
	uint32_t events;
	int64_t value;
	bool has_value;
};

/* A response that has the outcome of its request. */
struct cs_response {
	uint32_t request, code;
	uint32_t failed; /* the part's index, unless the code is OK */
	bool repeated;
	uint64_t sent, returned;
	struct cs_result parts[PR_PARTS_MAX];
};

struct cs_together {
	uint32_t ids[CS_LEDGER_TYPES]; /* number of ledgers */
	uint32_t think_max, rest_max, settles, arms, echoes, crash_ppm;
	struct cs_caller {
		uint32_t request; /* in flight, or 0 */
		uint32_t wait;    /* number of the only timer that counts */
	} callers[CS_CLIENTS];
	uint32_t caller_count;
	struct cs_request *requests; /* [0] is unused */
	size_t request_count, request_cap;
	struct cs_response *responses;
	size_t response_count, response_cap;
	struct cs_ledger { /* as the truth has it */
		uint64_t seq;
		int64_t value;
		bool is_armed;
	} ledgers[CS_LEDGERS];
	struct ps_pid_table chains; /* by transaction id */
	uint32_t rows;              /* locks and verdicts in the truth */
};

/* ---- together.c ---- */
/* Returns the number of a new request, or of an old one to repeat. */
uint32_t cs_together_choose(struct cs *cs);

/* ---- together_calls.c ---- */
void cs_callers_start(struct cs *cs);
uint32_t cs_request_of(const struct cs *cs, struct rt_bytes command_id); /* 0 if there is none */

/* ---- together_history.c ---- */
void cs_together_history_check(struct cs *cs);

/* ---- together_chains.c ---- */
void cs_chains_start(struct cs *cs);
/* The record has become the last of the shard's truth. */
void cs_chains_record(struct cs *cs, uint32_t shard, const struct ps_record *record);
void cs_chains_check(struct cs *cs); /* in the end */

static inline struct ps_record cs_truth_record(const struct cs *cs, uint32_t shard, uint64_t offset)
{
	const struct cs_record *stored = &cs->truth[shard].records[offset - 1];
	struct ps_record record;
	const rt_err err = ps_record_decode(rt_bytes_of(stored->bytes, stored->size), &record);
	RT_ASSERT(err == RT_OK);
	return record;
}

#endif

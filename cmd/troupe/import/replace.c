/* replace.c - takes each entity that is replaced through its check, tombstone and sweep. */
#include "cmd/troupe/import/replace.h"

#include "actors/call/copy_command.h"
#include "cmd/troupe/backup/call_group.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/sweep/sweep.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/clock.h"

#define ROUND_CALLS 1024u
#define SWEEPS_MIN  3u /* sweeps that may free no id, however long they take */

enum replace_stage {
	REPLACE_OFFERED,
	REPLACE_ALLOWED,
	REPLACE_RETRACTED,
	REPLACE_FREE,
	REPLACE_KEPT,
	REPLACE_CANCELLED
};

struct replace_entity {
	struct rt_bytes key; /* the type and the id, each NUL-terminated */
	enum replace_stage stage;
	uint64_t line, seq, given_seq; /* the last events in the cluster and in the input */
	bool has_own_hold;             /* This run has taken its hold, not an interrupted one. */
};

struct replace_round {
	struct tr_replacement *all;
	struct replace_entity *entities[ROUND_CALLS];
	enum tr_exit code;
};

static struct rt_bytes replace_key(const struct pr_event *event, uint8_t out[PS_PID_MAX + 2])
{
	memset(out, 0, PS_PID_MAX + 2);
	rt_bytes_put(rt_bytes_put(out, event->type) + 1, event->id);
	return rt_bytes_of(out, event->type.size + event->id.size + 2);
}

void tr_replacement_offer(struct tr_replacement *all, const struct pr_event *event)
{
	uint8_t key[PS_PID_MAX + 2];
	all->entities.entry_size = sizeof(struct replace_entity);
	struct replace_entity *entity = ps_pid_table_put(&all->entities, replace_key(event, key));
	entity->line = event->offset;
}

void tr_replacement_count(struct tr_replacement *all, const struct pr_event *event)
{
	uint8_t key[PS_PID_MAX + 2];
	struct replace_entity *entity =
		all->entities.count > 0 ? ps_pid_table_find(&all->entities, replace_key(event, key))
					: NULL;
	if (entity != NULL) {
		entity->given_seq = event->seq;
	}
}

bool tr_replacement_has(const struct tr_replacement *all, const struct pr_event *event)
{
	uint8_t key[PS_PID_MAX + 2];
	const struct replace_entity *entity =
		all->count > 0 ? ps_pid_table_find(&all->entities, replace_key(event, key)) : NULL;
	return entity != NULL &&
	       (entity->stage == REPLACE_ALLOWED || entity->stage == REPLACE_RETRACTED);
}

static void replace_hear(void *arg, uint32_t index, const struct troupe_answer *answer)
{
	struct replace_round *round = arg;
	struct replace_entity *entity = round->entities[index];
	const char *type = rt_bytes_chars(entity->key), *id = type + strlen(type) + 1;
	const bool retracts = entity->stage == REPLACE_ALLOWED,
		   is_gone = entity->stage == REPLACE_RETRACTED;
	if (retracts ? answer->code == TROUPE_OK || answer->code == TROUPE_NOT_FOUND
		     : answer->code == TROUPE_CONFLICT) {
		entity->stage = REPLACE_RETRACTED;
	} else if (answer->code == TROUPE_OK) {
		entity->stage = entity->stage == REPLACE_OFFERED && answer->seq > 0
					? REPLACE_ALLOWED
					: REPLACE_FREE;
		const bool is_news = entity->seq != answer->seq;
		entity->seq = answer->seq;
		if (is_news && entity->stage == REPLACE_ALLOWED &&
			entity->seq > entity->given_seq) {
			tr_diagnostics_notice(round->all->report, entity->line,
				"%s/%s has %s events, and is replaced by only %s", type, id,
				tr_format_integer(entity->seq).text,
				tr_format_integer(entity->given_seq).text);
		}
	} else if (answer->code == TROUPE_REFUSED || answer->code == TROUPE_CONFLICT ||
		   answer->code == TROUPE_NOT_FOUND || answer->code == TROUPE_QUARANTINED) {
		entity->stage = REPLACE_KEPT;
		if (round->all->entities.count - round->all->count-- < TR_PROBLEMS_SHOWN) {
			tr_diagnostics_notice(round->all->report, entity->line, "%s/%s is %s: %s",
				type, id,
				is_gone ? "removed, and cannot be written again" : "not replaced",
				answer->error);
		}
	} else if (round->code == TR_DONE) {
		round->code =
			TR_FAIL(tr_exit_of(answer->code), "%s/%s: %s", type, id, answer->error);
	}
}

static struct troupe_call replace_call(const struct replace_entity *entity, uint8_t page[128])
{
	const char *type = rt_bytes_chars(entity->key);
	struct troupe_call call = {.kind = TROUPE_STATE,
		.type = type,
		.id = type + strlen(type) + 1,
		.name = AC_IMPORT_COMMAND,
		.expected = -1};
	if (entity->stage == REPLACE_ALLOWED) {
		const struct pr_event tombstone = {.manifest = rt_bytes_str(PS_DELETED_EVENT),
			.seq = entity->seq + 1,
			.time_ms = rt_clock_wall_ms()};
		call.kind = TROUPE_COMMAND;
		call.name = AC_RETRACT_COMMAND;
		call.expected = (int64_t)entity->seq;
		call.payload = page;
		call.payload_size =
			(size_t)(pr_event_put(page, &tombstone, pr_event_body_size(&tombstone)) -
				 page);
	}
	return call;
}

/* Makes the next call for each entity at this stage. *out_left gets the number of tombstones. */
static enum tr_exit replace_step(
	struct tr_replacement *all, enum replace_stage stage, uint64_t *out_left)
{
	struct replace_round round = {.all = all};
	struct replace_entity *entity;
	size_t cursor = 0;
	for (uint32_t count = ROUND_CALLS; count == ROUND_CALLS && round.code == TR_DONE;) {
		struct tr_call_group group;
		tr_call_group_begin(&group, replace_hear, &round);
		for (count = 0; count < ROUND_CALLS &&
				(entity = ps_pid_table_next(&all->entities, &cursor)) != NULL;) {
			if (entity->stage == stage) {
				uint8_t page[128];
				const struct troupe_call call = replace_call(entity, page);
				round.entities[count] = entity;
				tr_call_group_send(&group, all->client, &call, count++);
			}
		}
		tr_call_group_end(&group);
	}
	*out_left = 0;
	for (cursor = 0; (entity = ps_pid_table_next(&all->entities, &cursor)) != NULL;) {
		*out_left += entity->stage == REPLACE_RETRACTED;
	}
	return round.code;
}

static void replace_hear_hold(void *arg, uint32_t index, const struct troupe_answer *answer)
{
	struct replace_round *round = arg;
	struct replace_entity *entity = round->entities[index];
	if (answer->code == TROUPE_OK) {
		entity->has_own_hold = entity->stage == REPLACE_OFFERED && !answer->repeated;
	} else if (round->code == TR_DONE) {
		round->code = TR_FAIL(tr_exit_of(answer->code), "%s", answer->error);
	}
}

/* Holds the offered entities, and releases those that stay as they are. */
static enum tr_exit replace_hold(const struct tr_replacement *all)
{
	struct replace_round round = {.code = TR_DONE};
	struct replace_entity *entity;
	size_t cursor = 0;
	for (uint32_t count = ROUND_CALLS;
		count == ROUND_CALLS && round.code == TR_DONE && !all->options->dry_run;) {
		struct tr_call_group group;
		tr_call_group_begin(&group, replace_hear_hold, &round);
		for (count = 0; count < ROUND_CALLS &&
				(entity = ps_pid_table_next(&all->entities, &cursor)) != NULL;) {
			const bool holds = entity->stage == REPLACE_OFFERED;
			if (holds || entity->stage == REPLACE_KEPT) {
				uint8_t page[128];
				struct troupe_call call = replace_call(entity, page);
				call.payload = holds ? AC_IMPORT_HOLD : AC_IMPORT_RELEASE;
				call.payload_size = 1;
				round.entities[count] = entity;
				tr_call_group_send(&group, all->client, &call, count++);
			}
		}
		tr_call_group_end(&group);
	}
	return round.code;
}

void tr_replacement_cancel(struct tr_replacement *all)
{
	struct replace_entity *entity;
	for (size_t cursor = 0; (entity = ps_pid_table_next(&all->entities, &cursor)) != NULL;) {
		entity->stage = entity->has_own_hold ? REPLACE_KEPT : REPLACE_CANCELLED;
	}
	(void)replace_hold(all);
}

/* For each type, leaves an entry in the audit log, and names the projections to rebuild. */
static enum tr_exit replace_announce(const struct tr_replacement *all)
{
	json_t *types = json_object();
	const struct replace_entity *entity;
	enum tr_exit code = TR_DONE;
	for (size_t cursor = 0;
		code == TR_DONE && (entity = ps_pid_table_next(&all->entities, &cursor)) != NULL;) {
		const struct troupe_call call = {.type = rt_bytes_chars(entity->key),
			.id = "$import",
			.name = AC_RETRACT_COMMAND,
			.expected = -1};
		struct troupe_answer answer;
		if (entity->stage == REPLACE_KEPT || json_object_get(types, call.type) != NULL) {
			continue;
		}
		(void)json_object_set_new(types, call.type, json_true());
		tr_projections_name_unforgetting(all->options, call.type);
		code = tr_consumers_check_running(all->options, call.type);
		if (code == TR_DONE && !all->options->dry_run) {
			code = tr_client_call(all->options, all->client, &call, &answer);
			troupe_answer_free(&answer);
		}
	}
	json_decref(types);
	return code;
}

enum tr_exit tr_replacement_plan(struct tr_replacement *all)
{
	all->count = all->entities.count;
	/* The first check spares the entities that are in use a hold, and the second one is final. */
	enum tr_exit code = replace_step(all, REPLACE_OFFERED, &(uint64_t){0});
	struct replace_entity *entity;
	for (size_t cursor = 0; (entity = ps_pid_table_next(&all->entities, &cursor)) != NULL;) {
		entity->stage = entity->stage == REPLACE_KEPT ? REPLACE_KEPT : REPLACE_OFFERED;
	}
	code = code == TR_DONE ? replace_hold(all) : code;
	code = code == TR_DONE ? replace_step(all, REPLACE_OFFERED, &(uint64_t){0}) : code;
	code = code == TR_DONE ? replace_hold(all) : code; /* It releases those that stay. */
	return code == TR_DONE ? replace_announce(all) : code;
}

enum tr_exit tr_replacement_run(struct tr_replacement *all)
{
	uint64_t left = 0;
	enum tr_exit code = replace_step(all, REPLACE_ALLOWED, &left);
	uint64_t moved_ms = rt_clock_now_ms();
	for (uint32_t in_vain = 0; code == TR_DONE && left > 0;) {
		const uint64_t before = left;
		if (in_vain >= SWEEPS_MIN &&
			rt_clock_now_ms() > moved_ms + all->options->timeout_ms) {
			return TR_FAIL(TR_UNAVAILABLE,
				"%s of the entities are deleted, but cannot be written again until "
				"the consumers have seen that; see `troupe consumer list`",
				tr_format_integer(left).text);
		}
		uv_sleep(in_vain * 200);
		code = tr_sweep_quietly(all->options, all->client);
		code = code == TR_DONE ? replace_step(all, REPLACE_RETRACTED, &left) : code;
		in_vain = left < before ? 0 : in_vain + 1;
		moved_ms = left < before ? rt_clock_now_ms() : moved_ms;
	}
	return code;
}

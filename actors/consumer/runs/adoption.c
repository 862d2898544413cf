/*
 * adoption.c - takes over ("adopts") events that an old sender may have begun to handle. An old
 * sender is a node from before the feature `runs`, or a worker that reads the feed itself.
 *
 * An old sender records its commands and steps in the entity type "$journal" (process/journal.h).
 * Adoption copies these entries into the run as stored operations. The commands keep their numbers,
 * and so their ids. "$journal" has no payloads, so a command is sent only when the run's function
 * requests it again. An adopted run's commands are still checked against "$journal", in case the
 * old sender is alive.
 *
 * Only "$journal" shows how far the old sender got beyond its checkpoint, and its entries expire
 * with the deduplication window. A process manager may wait longer than that (process/gate.h). So a
 * run halts if its entries may have expired. Its commands may already have taken effect (they are
 * "in doubt"), and are sent only while their targets would still deduplicate them (commands.c).
 */
#include <stdio.h>

#include "actors/consumer/process/journal.h"
#include "actors/consumer/runs/runs_core.h"
#include "actors/system/journal_type.h"
#include "proto/validate.h"
#include "runtime/base/array.h"

#define RETRY_MS 100u

struct ac_adoption {
	struct ac_journal journal; /* must be first */
	struct ac_request_port port;
	struct ac_request *request;
	struct ac_run *run; /* NULL once the run has ended or been freed */
};

/* Returns true if all entries that the entity type "$journal" holds for the run's event (the
 * commands and steps that an older node or worker recorded) are cached. Otherwise queues reads of
 * the missing entries. */
static bool adoption_read(struct ac_journal *journal)
{
	bool is_known = ac_journal_read_all(journal, AC_SLOT_COMMAND);
	is_known = ac_journal_read_all(journal, AC_SLOT_STEP) && is_known;
	for (uint32_t i = 0; i < journal->slots[AC_SLOT_STEP].end; i++) {
		is_known = ac_journal_read(journal, AC_SLOT_RESULT, i) && is_known;
	}
	return (journal->slots[AC_SLOT_COMMAND].end + journal->slots[AC_SLOT_STEP].end == 0 ||
		       ac_journal_read(journal, AC_SLOT_CONTINUE, 0)) &&
	       is_known;
}

static void adoption_add_op(
	struct ac_run *run, struct ac_journal *journal, enum ac_slot_kind kind, uint32_t slot)
{
	Troupe__Journal__Entry entry = *ac_journal_slot(journal, kind, slot)->entry;
	const Troupe__Journal__Entry *result =
		ac_journal_slot(journal, AC_SLOT_RESULT, slot)->entry;
	Troupe__Rows__Op row = TROUPE__ROWS__OP__INIT;
	ac_runs_keep_text(&row.type, ac_bytes(entry.type));
	ac_runs_keep_text(&row.name, ac_bytes(entry.name));
	row.id = entry.id;
	row.time_ms = run->head.started_ms;
	entry.unclaimed.len = 0;
	if (kind == AC_SLOT_COMMAND) {
		row.slot = slot;
		row.by_worker = true;
		row.time_ms = run->head.time_ms;
		row.entry = ac_binary(pr_pack(&entry.base));
	} else {
		row.kind = AC_OP(STEP);
	}
	if (kind == AC_SLOT_STEP && result != NULL) {
		row.outcome = AC_OUTCOME(OK);
		row.order = ++run->last_order;
		row.result = result->result;
		row.attempts = 1;
		row.ended_ms = run->head.started_ms;
	}
	struct ac_op *op = ac_op_new(&row);
	op->doubt_ms = kind == AC_SLOT_COMMAND ? row.time_ms : 0;
	ac_journal_slot(journal, kind, slot)->claim = run->op_count + 1;
	ac_op_append(run, op);
	ac_op_changed(op, true);
	ac_runs_keep_text(&row.type, (struct rt_bytes){0});
	ac_runs_keep_text(&row.name, (struct rt_bytes){0});
	free(row.entry.data);
}

/* Converts the bitmap Op.unclaimed of an operation that an older node recorded in the entity type
 * "$journal". The bitmap lists the earlier operations that the run's function had not requested
 * again when it added this one. In "$journal", the even bits stand for command numbers and the odd
 * bits for step numbers. In the result, bit i stands for run->ops[i]. */
static void adoption_copy_unclaimed(
	struct ac_run *run, struct ac_journal *journal, const struct ac_slot *slot)
{
	const ProtobufCBinaryData old = slot->entry->unclaimed;
	struct ac_op *op = run->ops[slot->claim - 1];
	uint8_t bits[2 * AC_JOURNAL_SLOTS / 8] = {0};
	size_t size = 0;
	for (size_t bit = 0; bit < 8 * old.len && bit / 2 < AC_JOURNAL_SLOTS; bit++) {
		const uint32_t claim = (old.data[bit / 8] >> bit % 8 & 1) != 0 &&
						       bit / 2 < journal->slots[bit % 2].count
					       ? journal->slots[bit % 2].at[bit / 2].claim
					       : 0;
		if (claim != 0) {
			bits[(claim - 1) / 8] |= (uint8_t)(1u << (claim - 1) % 8);
			size = (claim - 1) / 8 + 1 > size ? (claim - 1) / 8 + 1 : size;
		}
	}
	ac_runs_keep_bytes(&op->row.unclaimed, rt_bytes_of(bits, size));
}

static void adoption_copy_slots(
	struct ac_run *run, struct ac_journal *journal, enum ac_slot_kind kind, bool adds)
{
	for (uint32_t i = 0; i < journal->slots[kind].end; i++) {
		const struct ac_slot *slot = ac_journal_slot(journal, kind, i);
		if (slot->entry != NULL && adds) {
			adoption_add_op(run, journal, kind, i);
		} else if (slot->entry != NULL) {
			adoption_copy_unclaimed(run, journal, slot);
		}
	}
}

static void adoption_copy(struct ac_run *run, struct ac_journal *journal)
{
	run->head.started_ms = ac_runs_time(ac_run_engine(run))->wall_ms;
	run->head.continued =
		run->head.continued ||
		ac_journal_slot(journal, AC_SLOT_CONTINUE, 0)->state == AC_SLOT_FILLED;
	for (uint32_t pass = 0; pass < 2; pass++) {
		for (enum ac_slot_kind kind = AC_SLOT_COMMAND; kind <= AC_SLOT_STEP; kind++) {
			adoption_copy_slots(run, journal, kind, pass == 0);
		}
	}
	run->is_adopted = true;
}

static void adoption_halt(struct ac_run *run)
{
	char label[AC_RUN_LABEL];
	ac_run_halt(run, true,
		"an older node or worker may have begun this event, so long ago that a repeat "
		"would not be recognized. Check its targets. Then handle it: troupe process "
		"continue %s, or leave it out: troupe process skip %s",
		ac_run_label(run, label), label);
}

static void adoption_answered(struct ac_journal *journal)
{
	struct ac_adoption *adoption = (struct ac_adoption *)journal;
	struct ac_run *run = adoption->run;
	if (run != NULL && journal->failure == TROUPE__CODE__CODE_REFUSED) {
		adoption_halt(run);
	} else if (run != NULL && journal->failure != 0) {
		run->retry_ms = ac_runs_now_ms(ac_run_engine(run)) + RETRY_MS;
		ac_run_note_error(run, rt_bytes_str(journal->why));
	} else if (run != NULL && adoption_read(journal)) {
		adoption_copy(run, journal);
	} else if (run != NULL && ac_journal_flush(journal)) {
		return;
	}
	if (run != NULL) {
		run->adoption = NULL;
		run->partition->manager->adoptions--;
		ac_run_wake(run);
	}
	ac_journal_done(journal);
	free(adoption);
}

static void adoption_checked(void *owner, const struct ac_call *call)
{
	struct ac_journal *journal = owner;
	journal->failure = call->out.code;
	snprintf(journal->why, sizeof(journal->why), "%.*s", RT_BYTES_ARG(call->out.error));
	adoption_answered(journal);
}

bool ac_adoption_is_done(struct ac_run *run)
{
	struct ac_manager *manager = run->partition->manager;
	struct ac_runs *runs = manager->runs;
	Troupe__Rows__Checkpoint *checkpoint = &run->partition->checkpoint;
	uint8_t id[AC_RUN_COMMAND_ID];
	if (!checkpoint->handled && !manager->registration->fresh) {
		checkpoint->adopted = run->partition->shard->shard->committed;
		checkpoint->began_unsaved = manager->module != NULL && manager->progress != NULL &&
					    manager->progress->n_offsets == 0;
	}
	if (run->offset > checkpoint->adopted || run->is_adopted || run->op_count > 0) {
		return true;
	}
	run->head.adopted = true;
	struct ac_adoption *adoption = run->adoption = RT_MUST(calloc(1, sizeof(*adoption)));
	adoption->run = run;
	adoption->port = (struct ac_request_port){.thread = runs->options.thread,
		.submit = runs->options.submit,
		.arg = runs->options.arg};
	manager->adoptions++;
	ac_command_id(run, 0, id);
	ac_journal_init(&adoption->journal, &adoption->port, id, adoption_answered);
	const uint64_t doubt_ms = ac_adoption_doubt_ms(run);
	if (doubt_ms != 0) {
		const struct pr_call journal = {.type = rt_bytes_str(AC_JOURNAL_TYPE),
			.id = rt_bytes_str(adoption->journal.entity)};
		ac_command_ask_remembers(
			runs, &adoption->request, &journal, doubt_ms, adoption_checked, adoption);
	} else {
		adoption_answered(&adoption->journal);
	}
	return false;
}

/* Even a new process manager goes through adoption, so this looks for evidence that an old sender
 * (see the top of this file) ever worked for it. A position in the entity process/NAME is such
 * evidence, unless only an operator's skip stored it (`began_unsaved`). An old sender may also have
 * stopped before saving any position. It can then have sent commands no earlier than `created_ms`:
 * when the worker registered, or shortly before the module began to wait for the feature `runs`
 * (module_wait.c). */
uint64_t ac_adoption_doubt_ms(const struct ac_run *run)
{
	const struct ac_manager *manager = run->partition->manager;
	if (!run->head.adopted || run->head.continued) {
		return 0;
	}
	if (manager->progress != NULL && manager->progress->n_offsets > 0 &&
		!run->partition->checkpoint.began_unsaved) {
		return run->head.time_ms;
	}
	if (manager->registration == NULL ||
		(manager->module != NULL && manager->registration->created_ms == 0)) {
		return 0;
	}
	const uint64_t created_ms = manager->registration->created_ms;
	return created_ms > run->head.time_ms ? created_ms : run->head.time_ms;
}

void ac_adoption_drop(struct ac_run *run)
{
	struct ac_adoption *adoption = run->adoption;
	if (adoption != NULL) {
		run->partition->manager->adoptions--;
		adoption->run = NULL;
		run->adoption = NULL;
		/* The read of "$journal" has not begun, so `adoption` can be freed now. */
		if (adoption->request != NULL) {
			ac_request_cancel(&adoption->request);
			free(adoption);
		}
	}
}

void ac_adoption_take_finished(struct ac_manager *manager, const Troupe__Consumer__Table *table)
{
	const uint32_t count = manager->runs->options.shard_count;
	manager->finished = RT_MUST(calloc(count, sizeof(*manager->finished)));
	for (size_t i = 0; i < table->n_rows; i++) {
		Troupe__Consumer__Finished *row =
			pr_validate_unpack_large(&troupe__consumer__finished__descriptor, NULL,
				ac_bytes(table->rows[i]->value));
		if (row != NULL && row->shard < count && manager->finished[row->shard] == NULL &&
			strcmp(row->name, manager->name) == 0) {
			manager->finished[row->shard] = row;
		} else {
			troupe__consumer__finished__free_unpacked(row, NULL);
		}
	}
}

bool ac_adoption_has_finished(const struct ac_manager *manager, uint32_t shard, uint64_t offset)
{
	const Troupe__Consumer__Finished *row = manager->finished[shard];
	return row != NULL && offset <= row->upto && row->n_except > 0 &&
	       row->partings == manager->progress->n_parted &&
	       bsearch(&offset, row->except, row->n_except, sizeof(uint64_t), rt_compare_u64) ==
		       NULL;
}

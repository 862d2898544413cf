/*
 * renames.c - keeps a module's process manager from handling all events again under a new name.
 *
 * A module's checkpoint stores a hash of its code, the "likeness". A process manager without a
 * checkpoint in a shard looks there for a checkpoint with its own hash, under a name that the node
 * does not load. If there is one, the process manager gets no events from that shard until an
 * operator gives it a position with the call Start. actors/consumer/front_start.c does the same for
 * workers.
 *
 * The new name's checkpoint then records the rename. So after a rollback the old name finds its
 * successor, and waits for a position in the same way.
 */
#include <stdio.h>
#include <troupe/process.h>

#include "actors/consumer/process/processes.h"
#include "actors/consumer/runs/runs_core.h"

struct search {
	struct ac_run_load *load;
	const struct ac_registry *registry;
	uint64_t likeness;       /* if not 0, search for this code, and otherwise for a successor */
	struct ac_rename *found; /* the newest name so far */
	bool has_found;
};

static bool renames_is_loaded(const struct ac_registry *registry, struct rt_bytes name)
{
	const struct troupe_process *process = ac_process_at(registry, 0);
	for (uint32_t i = 1; process != NULL && !rt_bytes_is(name, process->name); i++) {
		process = ac_process_at(registry, i);
	}
	return process != NULL;
}

static uint32_t renames_first_name(const Troupe__Rows__Checkpoint *checkpoint, struct rt_bytes name)
{
	return checkpoint->first_name != 0 ? checkpoint->first_name : ac_process_key_of(name);
}

static bool renames_visit(void *arg, const struct ps_timer_row *row)
{
	struct search *search = arg;
	const struct rt_bytes name = row->timer.name;
	if (!ac_run_process_is_good(name) || renames_is_loaded(search->registry, name)) {
		return true;
	}
	const Troupe__Rows__Checkpoint *other = ac_load_unpack(
		search->load, &troupe__rows__checkpoint__descriptor, row->timer.what);
	if (other == NULL) {
		return false;
	}
	search->has_found = search->likeness != 0
				    ? other->likeness == search->likeness &&
					      (other->handled || other->offset > 0)
				    : other->first_name == search->found->first_name &&
					      other->renames > search->found->renames;
	if (search->has_found) {
		snprintf(search->found->name, sizeof(search->found->name), "%.*s",
			RT_BYTES_ARG(name));
		search->found->renames = other->renames;
		search->found->first_name = renames_first_name(other, name);
		search->likeness = 0;
	}
	return !search->has_found;
}

rt_err ac_renames_find(struct ac_run_load *load, const struct ac_registry *registry,
	uint64_t likeness, const Troupe__Rows__Checkpoint *own, struct ac_rename *out)
{
	struct search search = {.load = load,
		.registry = registry,
		.likeness = own == NULL ? likeness : 0,
		.found = out};
	const struct ps_timer_walk rows = {
		load->store, load->index, renames_visit, &search, &load->info};
	*out = (struct ac_rename){0};
	if (own != NULL) {
		out->first_name = renames_first_name(own, load->process);
		out->renames = own->renames;
	}
	/* Follow the successors to the last one. Each has more renames, so the loop ends. */
	do {
		search.has_found = false;
		RT_TRY(ps_timers_named(&rows, rt_bytes_str(AC_RUNS_PID), (struct rt_bytes){0}));
	} while (search.has_found);
	return RT_OK;
}

static void renames_place(struct ac_partition *partition)
{
	partition->copy_of.name[0] = '\0';
	partition->is_placed = partition->is_changed = true;
	ac_partition_flush_in(partition, 0);
}

void ac_renames_check(struct ac_partition *partition)
{
	const struct ac_module *module = partition->manager->module;
	if (module != NULL && module->likeness != partition->checkpoint.likeness) {
		partition->checkpoint.likeness = module->likeness;
		if (partition->has_checkpoint ? partition->copy_of.name[0] == '\0'
					      : partition->followed > 0) {
			renames_place(partition);
		}
	}
}

void ac_renames_explain(const struct ac_partition *partition, char *out, size_t size)
{
	const char *name = partition->manager->name;
	snprintf(out, size,
		"%.64s gets no events, since it has the code of %.64s and would handle the same "
		"events again; if it is meant to be another one, start it with troupe process "
		"start %.64s now; if it was renamed, go on where the old name stopped: "
		"troupe process start %.64s --after %.64s",
		name, partition->copy_of.name, name, name, partition->copy_of.name);
}

/* Makes the process manager the successor of the name `after`. If that is "", only notes that the
 * operator has decided on the renames so far, so that the next leader does not hold it again. */
static void renames_record(struct ac_partition *partition, const char *after)
{
	const struct ac_rename *found = &partition->copy_of;
	partition->checkpoint.renames = found->renames;
	if (after[0] != '\0') {
		partition->checkpoint.renames++;
		partition->checkpoint.first_name =
			strcmp(after, found->name) == 0 ? found->first_name : ac_process_key(after);
	}
}

bool ac_ask_start(struct ac_ask *ask)
{
	struct ac_partition *partition = ac_ask_partition(ask);
	if (partition == NULL) {
		return ask->is_done;
	}
	if (partition->copy_of.name[0] != '\0') {
		const uint64_t committed = ask->shard->shard->committed;
		const uint64_t offset = ask->offset < committed ? ask->offset : committed;
		partition->read = offset > partition->read ? offset : partition->read;
		partition->checkpoint.offset = partition->read;
		renames_record(partition, ((const Troupe__Runs__Ask *)ask->message)->after);
		renames_place(partition);
	}
	if (!ac_partition_flush(partition)) {
		return false;
	}
	ac_run_shard_wake(ask->shard);
	ac_ask_answer_later(ask);
	return true;
}

/* progress.c - the built-in aggregate "process": checkpoints, skips and fork points of process
 * managers. */
#include "actors/system/progress.h"

#include <string.h>

#include "runtime/base/hash.h"

uint32_t ac_process_key_of(struct rt_bytes name)
{
	return (uint32_t)rt_hash(name.data, name.size);
}

uint32_t ac_process_key(const char *name)
{
	return ac_process_key_of(rt_bytes_str(name));
}

uint32_t ac_progress_forks_before(
	const Troupe__Process__Progress *progress, uint32_t shard, uint64_t offset)
{
	uint32_t count = 0;
	for (size_t i = 0; progress != NULL && i < progress->n_parted; i++) {
		const Troupe__Process__Parted *parted = progress->parted[i];
		count += offset > (shard < parted->n_offsets ? parted->offsets[shard] : 0);
	}
	return count;
}

bool ac_progress_skips(const Troupe__Process__Progress *progress, uint32_t shard, uint64_t offset)
{
	for (size_t i = 0; i < progress->n_skipped; i++) {
		if (progress->skipped[i]->shard == shard &&
			progress->skipped[i]->offset == offset) {
			return true;
		}
	}
	return false;
}

/* ---- the state: a Progress message, whose lists and items come from troupe_alloc ---- */
static void progress_init(void *state, const char *entity_id)
{
	(void)entity_id;
	troupe__process__progress__init(state);
}

static void progress_done(void *state)
{
	Troupe__Process__Progress *progress = state;
	for (size_t i = 0; i < progress->n_parted; i++) {
		troupe_free(progress->parted[i]);
	}
	for (size_t i = 0; i < progress->n_skipped; i++) {
		troupe_free(progress->skipped[i]);
	}
	troupe_free(progress->parted);
	troupe_free(progress->skipped);
	troupe_free(progress->offsets);
}

static void progress_add_fork_point(
	Troupe__Process__Progress *progress, const Troupe__Process__Parted *parted)
{
	const size_t size = parted->n_offsets * sizeof(uint64_t);
	Troupe__Process__Parted *copy = troupe_alloc(sizeof(*copy) + size);
	troupe__process__parted__init(copy);
	copy->offsets = (void *)(copy + 1);
	copy->n_offsets = parted->n_offsets;
	rt_bytes_put(copy->offsets, rt_bytes_of(parted->offsets, size));
	progress->parted =
		troupe_realloc(progress->parted, (progress->n_parted + 1) * sizeof(void *));
	progress->parted[progress->n_parted++] = copy;
}

static uint64_t offset_of(const Troupe__Process__Progress *progress, uint32_t shard)
{
	return shard < progress->n_offsets ? progress->offsets[shard] : 0;
}

static void set_offset(Troupe__Process__Progress *progress, uint32_t shard, uint64_t offset)
{
	if (shard >= progress->n_offsets) {
		progress->offsets =
			troupe_realloc(progress->offsets, (shard + 1) * sizeof(*progress->offsets));
	}
	while (shard >= progress->n_offsets) {
		progress->offsets[progress->n_offsets++] = 0;
	}
	progress->offsets[shard] = offset;
}

/* ---- skips ---- */
static void add_skip(Troupe__Process__Progress *progress, const Troupe__Process__Skipped *skipped)
{
	Troupe__Process__Skipped *copy = troupe_alloc(sizeof(*copy));
	troupe__process__skipped__init(copy);
	copy->shard = skipped->shard;
	copy->offset = skipped->offset;
	progress->skipped =
		troupe_realloc(progress->skipped, (progress->n_skipped + 1) * sizeof(void *));
	progress->skipped[progress->n_skipped++] = copy;
}

/* Forgets the skipped events that the checkpoint has passed. */
static void forget_skips(Troupe__Process__Progress *progress)
{
	size_t kept = 0;
	for (size_t i = 0; i < progress->n_skipped; i++) {
		Troupe__Process__Skipped *skip = progress->skipped[i];
		if (skip->offset > offset_of(progress, skip->shard)) {
			progress->skipped[kept++] = skip;
		} else {
			troupe_free(skip);
		}
	}
	progress->n_skipped = kept;
}

static bool decide_skip(const Troupe__Process__Progress *progress,
	const Troupe__Process__Skip *skip, struct troupe_out *out)
{
	Troupe__Process__Skipped event = TROUPE__PROCESS__SKIPPED__INIT;
	if (skip->offset == 0 || skip->shard >= AC_PROGRESS_SHARDS) {
		return troupe_refuse(
			out, "cannot skip: expected the shard and the offset of an event");
	}
	if (skip->offset <= offset_of(progress, skip->shard)) {
		return troupe_refuse(
			out, "cannot skip: the process manager is already past that event");
	}
	if (ac_progress_skips(progress, skip->shard, skip->offset)) {
		return true;
	}
	if (progress->n_skipped == AC_PROGRESS_SKIPS) {
		return troupe_refuse(
			out, "cannot skip: 1024 events are already waiting to be skipped");
	}
	event.shard = skip->shard;
	event.offset = skip->offset;
	troupe_emit(out, &event.base);
	return true;
}

/* ---- checkpoints ---- */
/* Returns true if there is one offset for each shard, and the shards are in ascending order. */
static bool is_place_list(size_t shards, size_t offsets, const uint32_t *shard)
{
	bool good = shards == offsets && shards <= AC_PROGRESS_SHARDS;
	for (size_t i = 0; good && i < shards; i++) {
		good = shard[i] < AC_PROGRESS_SHARDS && (i == 0 || shard[i] > shard[i - 1]);
	}
	return good;
}

/* Emits the whole state again, so that a sweep may remove the older events. */
static bool decide_carry(const Troupe__Process__Progress *progress, struct troupe_out *out)
{
	const Troupe__Process__Cleared cleared = TROUPE__PROCESS__CLEARED__INIT;
	Troupe__Process__Reached reached = TROUPE__PROCESS__REACHED__INIT;
	reached.shards = troupe_alloc(progress->n_offsets * sizeof(*reached.shards) + 1);
	reached.offsets = troupe_alloc(progress->n_offsets * sizeof(*reached.offsets) + 1);
	for (uint32_t i = 0; i < progress->n_offsets; i++) {
		if (progress->offsets[i] > 0) {
			reached.shards[reached.n_shards++] = i;
			reached.offsets[reached.n_offsets++] = progress->offsets[i];
		}
	}
	troupe_emit(out, &cleared.base);
	troupe_emit(out, &reached.base);
	troupe_free(reached.shards);
	troupe_free(reached.offsets);
	for (size_t i = 0; i < progress->n_parted; i++) {
		troupe_emit(out, &progress->parted[i]->base);
	}
	for (size_t i = 0; i < progress->n_skipped; i++) {
		troupe_emit(out, &progress->skipped[i]->base);
	}
	return true;
}

static bool progress_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Troupe__Process__Progress *progress = state;
	const Troupe__Process__Reach *reach = (const void *)command->message;
	if (command->message->descriptor == &troupe__process__skip__descriptor) {
		return decide_skip(progress, (const void *)command->message, out);
	}
	if (command->message->descriptor == &troupe__process__carry__descriptor) {
		return decide_carry(progress, out);
	}
	Troupe__Process__Reached event = TROUPE__PROCESS__REACHED__INIT;
	if (!is_place_list(reach->n_shards, reach->n_offsets, reach->shards)) {
		return troupe_refuse(out, "a checkpoint must have one offset for each shard, with "
					  "the shards in ascending order");
	}
	event.shards = troupe_alloc(reach->n_shards * sizeof(*event.shards) + 1);
	event.offsets = troupe_alloc(reach->n_shards * sizeof(*event.offsets) + 1);
	for (size_t i = 0; i < reach->n_shards; i++) {
		if (reach->offsets[i] > offset_of(progress, reach->shards[i])) {
			event.shards[event.n_shards++] = reach->shards[i];
			event.offsets[event.n_offsets++] = reach->offsets[i];
		}
	}
	if (event.n_shards > 0) {
		troupe_emit(out, &event.base);
	}
	troupe_free(event.shards);
	troupe_free(event.offsets);
	return true;
}

static bool progress_evolve(void *state, const struct troupe_event *event)
{
	Troupe__Process__Progress *progress = state;
	const Troupe__Process__Reached *reached = (const void *)event->message;
	if (event->message->descriptor == &troupe__process__cleared__descriptor) {
		progress_done(progress);
		troupe__process__progress__init(progress);
		return true;
	}
	if (event->message->descriptor == &troupe__process__skipped__descriptor) {
		add_skip(progress, (const void *)event->message);
		return true;
	}
	if (event->message->descriptor == &troupe__process__parted__descriptor) {
		progress_add_fork_point(progress, (const void *)event->message);
		return true;
	}
	if (!is_place_list(reached->n_shards, reached->n_offsets, reached->shards)) {
		return false;
	}
	for (size_t i = 0; i < reached->n_shards; i++) {
		if (reached->offsets[i] <= offset_of(progress, reached->shards[i])) {
			return false;
		}
		set_offset(progress, reached->shards[i], reached->offsets[i]);
	}
	forget_skips(progress);
	return true;
}

static void progress_save(const void *state, struct troupe_out *out)
{
	troupe_reply(out, state);
}

static bool progress_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	(void)query;
	(void)message;
	progress_save(state, out);
	return true;
}

static bool progress_restore(void *state, const ProtobufCMessage *snapshot)
{
	const Troupe__Process__Progress *saved = (const void *)snapshot;
	if (saved->n_offsets > AC_PROGRESS_SHARDS || saved->n_skipped > AC_PROGRESS_SKIPS) {
		return false;
	}
	for (size_t i = saved->n_offsets; i-- > 0;) {
		set_offset(state, (uint32_t)i, saved->offsets[i]);
	}
	for (size_t i = 0; i < saved->n_skipped; i++) {
		add_skip(state, saved->skipped[i]);
	}
	for (size_t i = 0; i < saved->n_parted; i++) {
		progress_add_fork_point(state, saved->parted[i]);
	}
	return true;
}

static const struct troupe_command_type commands[] = {
	{"Reach", &troupe__process__reach__descriptor, NULL},
	{"Skip", &troupe__process__skip__descriptor, NULL},
	{"Carry", &troupe__process__carry__descriptor, NULL}, {0}};
static const struct troupe_event_type events[] = {
	{"Reached", 1, &troupe__process__reached__descriptor, NULL},
	{"Skipped", 1, &troupe__process__skipped__descriptor, NULL},
	{"Parted", 1, &troupe__process__parted__descriptor, NULL},
	{"Cleared", 1, &troupe__process__cleared__descriptor, NULL}, {0}};
static const struct troupe_query_type queries[] = {
	{"Offsets", &troupe__process__offsets__descriptor, &troupe__process__progress__descriptor},
	{0}};

const struct troupe_aggregate ac_progress_aggregate = {
	.name = AC_PROGRESS_TYPE,
	.state_size = sizeof(Troupe__Process__Progress),
	.commands = commands,
	.queries = queries,
	.events = events,
	.init = progress_init,
	.done = progress_done,
	.decide = progress_decide,
	.evolve = progress_evolve,
	.answer = progress_answer,
	.snapshot = &troupe__process__progress__descriptor,
	.snapshot_version = 1,
	.save = progress_save,
	.restore = progress_restore,
};

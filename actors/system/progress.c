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

struct skip {
	uint32_t shard;
	uint64_t offset;
};

struct progress {
	uint64_t *offsets;
	uint32_t count;
	struct skip *skips; /* skips that the checkpoint has not passed yet */
	uint32_t skip_count;
	struct fork_point {
		uint64_t *offsets;
		size_t count;
	} * fork_points;
	uint32_t fork_count;
};

static void progress_done(void *state)
{
	struct progress *progress = state;
	for (uint32_t i = 0; i < progress->fork_count; i++) {
		troupe_free(progress->fork_points[i].offsets);
	}
	troupe_free(progress->fork_points);
	troupe_free(progress->offsets);
	troupe_free(progress->skips);
}

static void progress_add_fork_point(
	struct progress *progress, const Troupe__Process__Parted *parted)
{
	size_t size = parted->n_offsets * sizeof(uint64_t);
	uint64_t *offsets = troupe_alloc(size + 1);
	if (size > 0) {
		memcpy(offsets, parted->offsets, size);
	}
	progress->fork_points = troupe_realloc(
		progress->fork_points, (progress->fork_count + 1) * sizeof(*progress->fork_points));
	progress->fork_points[progress->fork_count++] =
		(struct fork_point){offsets, parted->n_offsets};
}

static uint64_t offset_of(const struct progress *progress, uint32_t shard)
{
	return shard < progress->count ? progress->offsets[shard] : 0;
}

static void set_offset(struct progress *progress, uint32_t shard, uint64_t offset)
{
	if (shard >= progress->count) {
		uint32_t count = shard + 1;
		progress->offsets =
			troupe_realloc(progress->offsets, count * sizeof(*progress->offsets));
		memset(progress->offsets + progress->count, 0,
			(count - progress->count) * sizeof(*progress->offsets));
		progress->count = count;
	}
	progress->offsets[shard] = offset;
}

/* ---- skips ---- */
static bool is_skipped(const struct progress *progress, uint32_t shard, uint64_t offset)
{
	for (uint32_t i = 0; i < progress->skip_count; i++) {
		if (progress->skips[i].shard == shard && progress->skips[i].offset == offset) {
			return true;
		}
	}
	return false;
}

static void add_skip(struct progress *progress, uint32_t shard, uint64_t offset)
{
	progress->skips = troupe_realloc(
		progress->skips, (progress->skip_count + 1) * sizeof(*progress->skips));
	progress->skips[progress->skip_count++] = (struct skip){shard, offset};
}

/* Forgets the skips that the process manager is past. */
static void forget_skips(struct progress *progress)
{
	uint32_t kept = 0;
	for (uint32_t i = 0; i < progress->skip_count; i++) {
		const struct skip *skip = &progress->skips[i];
		if (skip->offset > offset_of(progress, skip->shard)) {
			progress->skips[kept++] = *skip;
		}
	}
	progress->skip_count = kept;
}

static bool decide_skip(
	const struct progress *progress, const Troupe__Process__Skip *skip, struct troupe_out *out)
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
	if (is_skipped(progress, skip->shard, skip->offset)) {
		return true;
	}
	if (progress->skip_count == AC_PROGRESS_SKIPS) {
		return troupe_refuse(
			out, "cannot skip: 1024 events are already waiting to be skipped");
	}
	event.shard = skip->shard;
	event.offset = skip->offset;
	troupe_emit(out, &event.base);
	return true;
}

/* ---- checkpoints ---- */
static bool is_place_list(size_t shards, size_t offsets, const uint32_t *shard)
{
	bool good = shards == offsets && shards <= AC_PROGRESS_SHARDS;
	for (size_t i = 0; good && i < shards; i++) {
		good = shard[i] < AC_PROGRESS_SHARDS && (i == 0 || shard[i] > shard[i - 1]);
	}
	return good;
}

static bool decide_carry(const struct progress *progress, struct troupe_out *out)
{
	const Troupe__Process__Cleared cleared = TROUPE__PROCESS__CLEARED__INIT;
	Troupe__Process__Reached reached = TROUPE__PROCESS__REACHED__INIT;
	reached.shards = troupe_alloc(progress->count * sizeof(*reached.shards) + 1);
	reached.offsets = troupe_alloc(progress->count * sizeof(*reached.offsets) + 1);
	for (uint32_t i = 0; i < progress->count; i++) {
		if (progress->offsets[i] > 0) {
			reached.shards[reached.n_shards++] = i;
			reached.offsets[reached.n_offsets++] = progress->offsets[i];
		}
	}
	troupe_emit(out, &cleared.base);
	troupe_emit(out, &reached.base);
	troupe_free(reached.shards);
	troupe_free(reached.offsets);
	for (uint32_t i = 0; i < progress->fork_count; i++) {
		Troupe__Process__Parted parted = TROUPE__PROCESS__PARTED__INIT;
		parted.offsets = progress->fork_points[i].offsets;
		parted.n_offsets = progress->fork_points[i].count;
		troupe_emit(out, &parted.base);
	}
	for (uint32_t i = 0; i < progress->skip_count; i++) {
		Troupe__Process__Skipped skipped = TROUPE__PROCESS__SKIPPED__INIT;
		skipped.shard = progress->skips[i].shard;
		skipped.offset = progress->skips[i].offset;
		troupe_emit(out, &skipped.base);
	}
	return true;
}

static bool progress_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const struct progress *progress = state;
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
	struct progress *progress = state;
	const Troupe__Process__Reached *reached = (const void *)event->message;
	if (event->message->descriptor == &troupe__process__cleared__descriptor) {
		progress_done(progress);
		*progress = (struct progress){0};
		return true;
	}
	if (event->message->descriptor == &troupe__process__skipped__descriptor) {
		const Troupe__Process__Skipped *skipped = (const void *)event->message;
		add_skip(progress, skipped->shard, skipped->offset);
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
	const struct progress *progress = state;
	Troupe__Process__Progress saved = TROUPE__PROCESS__PROGRESS__INIT;
	saved.n_offsets = progress->count;
	saved.offsets = progress->offsets;
	size_t count = progress->skip_count;
	Troupe__Process__Skipped *skips = troupe_alloc(count * sizeof(*skips) + 1);
	saved.skipped = troupe_alloc(count * sizeof(*saved.skipped) + 1);
	for (size_t i = 0; i < count; i++) {
		troupe__process__skipped__init(&skips[i]);
		skips[i].shard = progress->skips[i].shard;
		skips[i].offset = progress->skips[i].offset;
		saved.skipped[saved.n_skipped++] = &skips[i];
	}
	Troupe__Process__Parted *fork_points =
		troupe_alloc(progress->fork_count * sizeof(*fork_points) + 1);
	saved.parted = troupe_alloc(progress->fork_count * sizeof(*saved.parted) + 1);
	for (uint32_t i = 0; i < progress->fork_count; i++) {
		troupe__process__parted__init(&fork_points[i]);
		fork_points[i].offsets = progress->fork_points[i].offsets;
		fork_points[i].n_offsets = progress->fork_points[i].count;
		saved.parted[saved.n_parted++] = &fork_points[i];
	}
	troupe_reply(out, &saved.base);
	troupe_free(saved.parted);
	troupe_free(fork_points);
	troupe_free(saved.skipped);
	troupe_free(skips);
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
		add_skip(state, saved->skipped[i]->shard, saved->skipped[i]->offset);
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
	.state_size = sizeof(struct progress),
	.commands = commands,
	.queries = queries,
	.events = events,
	.done = progress_done,
	.decide = progress_decide,
	.evolve = progress_evolve,
	.answer = progress_answer,
	.snapshot = &troupe__process__progress__descriptor,
	.snapshot_version = 1,
	.save = progress_save,
	.restore = progress_restore,
};

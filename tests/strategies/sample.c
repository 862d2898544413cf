/* The module of tests/strategies/ and bench/views.py: events that carry a number, a hash in which
 * order shows, and views: "model" with that hash, "m1" to "m8" alike but for the hash, "slow" and
 * "stuck". */
#include "tests/strategies/sample.h"

#include <time.h>
#include <troupe/aggregate.h>
#include <troupe/projection.h>

#include "tests/strategies/sample.pb-c.h"

struct sample {
	uint64_t count, hash;
};

static void init(void *state, const char *entity_id)
{
	struct sample *sample = state;
	(void)entity_id;
	sample->hash = SAMPLE_HASH;
}

static bool decide(const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Sample__Add *add = (const void *)command->message;
	(void)state;
	if (add->n_payloads == 0) {
		return troupe_refuse(out, "nothing to add");
	}
	for (size_t i = 0; i < add->n_payloads; i++) {
		Sample__Added added = SAMPLE__ADDED__INIT;
		added.payload = add->payloads[i];
		troupe_emit(out, &added.base);
	}
	return true;
}

static bool evolve(void *state, const struct troupe_event *event)
{
	struct sample *sample = state;
	sample->count++;
	sample->hash = sample_hash(sample->hash, ((const Sample__Added *)event->message)->payload);
	return event->seq == sample->count;
}

static bool answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	const struct sample *sample = state;
	Sample__Standing standing = SAMPLE__STANDING__INIT;
	(void)query, (void)message;
	standing.count = sample->count;
	standing.hash = sample->hash;
	troupe_reply(out, &standing.base);
	return true;
}

static void tags(const struct troupe_event *event, struct troupe_out *out)
{
	(void)event;
	troupe_tag(out, "sample");
}

static void save(const void *state, struct troupe_out *out)
{
	answer(state, 0, NULL, out);
}

static bool restore(void *state, const ProtobufCMessage *snapshot)
{
	const Sample__Standing *standing = (const void *)snapshot;
	*(struct sample *)state = (struct sample){standing->count, standing->hash};
	return true;
}

static const struct troupe_command_type commands[] = {
	{"Add", &sample__add__descriptor, NULL}, {NULL, NULL, NULL}};
static const struct troupe_event_type events[] = {
	{"Added", 1, &sample__added__descriptor, NULL}, {NULL, 0, NULL, NULL}};
static const struct troupe_query_type queries[] = {
	{"Digest", &sample__digest__descriptor, &sample__standing__descriptor}, {NULL, NULL, NULL}};

static const struct troupe_aggregate sample = {.name = "sample",
	.state_size = sizeof(struct sample),
	.commands = commands,
	.queries = queries,
	.events = events,
	.init = init,
	.decide = decide,
	.evolve = evolve,
	.answer = answer,
	.tags = tags,
	.snapshot = &sample__standing__descriptor,
	.snapshot_version = 1,
	.save = save,
	.restore = restore};
static const struct troupe_aggregate *const aggregates[] = {&sample, NULL};
extern const struct troupe_module troupe_module;
const struct troupe_module troupe_module = {TROUPE_ABI, "sample", "1.0", aggregates};

/* ---- views ---- */
static const struct troupe_column columns[] = {{"id", TROUPE_TEXT, TROUPE_KEY},
	{"count", TROUPE_INTEGER, TROUPE_ADD}, {"hash", TROUPE_INTEGER, TROUPE_SET}, {0}};
static const struct troupe_table tables[] = {{"digest", columns, NULL}, {0}};
static const struct troupe_parameter of[] = {{"id", TROUPE_TEXT, NULL}, {0}};
static const struct troupe_view_query questions[] = {
	{"all", "SELECT id, count, hash FROM digest ORDER BY id", NULL},
	{"one", "SELECT count FROM digest WHERE id = $1", of},
	{"sum", "SELECT CAST(COALESCE(SUM(count), 0) AS BIGINT) AS events FROM digest", NULL}, {0}};
static const char *const types[] = {"sample", NULL};

static uint64_t payload_of(const struct troupe_view_event *event)
{
	return ((const Sample__Added *)event->message)->payload;
}

static bool chain(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	const struct troupe_value key = troupe_text(event->id);
	struct troupe_value row[3];
	int found = troupe_tx_get(tx, 0, &key, row);
	uint64_t hash = found > 0 ? (uint64_t)row[2].integer : SAMPLE_HASH;
	const struct troupe_value next[] = {key, troupe_integer(1),
		troupe_integer((int64_t)sample_hash(hash, payload_of(event)))};
	return found >= 0 && troupe_tx_put(tx, 0, next);
}

static bool count(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	const struct troupe_value row[] = {troupe_text(event->id), troupe_integer(1),
		troupe_integer((int64_t)payload_of(event))};
	return troupe_tx_put(tx, 0, row);
}

static bool slowly(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	const struct timespec pause = {.tv_nsec = 10000000};
	(void)nanosleep(&pause, NULL);
	return count(event, tx);
}

static bool never(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	return troupe_tx_fail(tx, "%s is not liked", event->id);
}

#define VIEW(called, how)                 \
	{.name = (called),                \
		.version = 1,             \
		.types = types,           \
		.on_poison = TROUPE_STOP, \
		.tables = tables,         \
		.queries = questions,     \
		.project = (how)}
static const struct troupe_projection views[] = {VIEW("model", chain), VIEW("m1", count),
	VIEW("m2", count), VIEW("m3", count), VIEW("m4", count), VIEW("m5", count),
	VIEW("m6", count), VIEW("m7", count), VIEW("m8", count), VIEW("slow", slowly),
	VIEW("stuck", never)};
static const struct troupe_projection *const all[] = {&views[0], &views[1], &views[2], &views[3],
	&views[4], &views[5], &views[6], &views[7], &views[8], &views[9], &views[10], NULL};
extern const struct troupe_projections troupe_projections;
const struct troupe_projections troupe_projections = {TROUPE_PROJECTION_ABI, all};

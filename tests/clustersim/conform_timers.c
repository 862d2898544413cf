/* Timers for records, and every way to read their rows. Names, queues and ids are beginnings of each
 * other, and times are often equal or differ in a high byte: so an order that is not the same shows. */
#include <inttypes.h>

#include "persistence/index/timer_rows.h"
#include "runtime/base/hash.h"
#include "tests/clustersim/conform.h"

#define ANY(random, list) (list)[rt_random_below((random), sizeof(list) / sizeof((list)[0]))]

static const char *const names[] = {"a", "ab", "a!", "b", "\xc3\xa4"};
static const char *const queues[] = {"", "", "host", "host:80", "host:8080"};
static const char *const pids[] = {"account|0", "note|1", "account|2", "account|20"};
static const uint64_t times_ms[] = {
	1, 2, 255, 256, 1700000000000, 1700000000001, UINT64_C(1) << 48};

struct rt_bytes conform_timers_make(struct rt_random *random, uint8_t room[CONFORM_TIMERS_BYTES])
{
	uint8_t *at = room;
	for (uint32_t n = rt_random_below(random, 4); n > 0; n--) {
		struct ps_timer timer = {.name = rt_bytes_str(ANY(random, names))};
		if (rt_random_below(random, 4) == 0) {
			timer.pid = rt_bytes_str(ANY(random, pids));
		}
		if (rt_random_below(random, 3) > 0) {
			timer.due_ms = ANY(random, times_ms);
			timer.queue = rt_bytes_str(ANY(random, queues));
			timer.command = rt_bytes_str("Ring");
			timer.tries = rt_random_below(random, 1000);
		}
		at = ps_timer_put(at, &timer);
	}
	return rt_bytes_of(room, (size_t)(at - room));
}

struct sayer {
	FILE *out;
	uint32_t left;
};

static bool say_row(void *arg, const struct ps_timer_row *row)
{
	struct sayer *sayer = arg;
	const struct ps_timer *timer = &row->timer;
	fprintf(sayer->out, " %.*s/%.*s@%" PRIu64 "#%" PRIu64 ":%04x", (int)timer->pid.size,
		(const char *)timer->pid.data, (int)timer->name.size,
		(const char *)timer->name.data, timer->due_ms, row->ticket,
		(uint16_t)rt_hash(row->packed.data, row->packed.size));
	return --sayer->left > 0;
}

void conform_timers_read(struct ps_store *store, struct rt_random *random, FILE *out)
{
	struct sayer sayer = {out, 1 + rt_random_below(random, 12)};
	const struct ps_timer_walk walk = {.store = store,
		.shard = rt_random_below(random, CONFORM_SHARDS),
		.visit = say_row,
		.arg = &sayer};
	uint32_t how = rt_random_below(random, 3);
	bool from_first = rt_random_below(random, 2) == 0;
	struct ps_due from = {.ms = from_first ? 0 : ANY(random, times_ms)};
	from.ticket = from_first ? 0 : ps_ticket(rt_random_below(random, 100), 1);
	const char *name = from_first ? "" : ANY(random, names);
	const char *whose = how == 0 ? ANY(random, queues) : ANY(random, pids);
	fprintf(out, "timers %u of %u '%s':", how, walk.shard, whose);
	rt_err err = how == 0   ? ps_timers_due(&walk, rt_bytes_str(whose), from)
		     : how == 1 ? ps_timers_named(&walk, rt_bytes_str(whose), rt_bytes_str(name))
				: ps_timers_fronts(&walk);
	fprintf(out, " %s\n", rt_err_name(err));
}

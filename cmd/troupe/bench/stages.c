/* stages.c - computes the load level over time, and when calls are due. */
#include "cmd/troupe/bench/stages.h"

#include <math.h>

#include "cmd/troupe/bench/keys.h"
#include "runtime/base/assert.h"

void tr_stages_add(struct tr_stages *stages, uint64_t duration_ns, double from, double to)
{
	RT_ASSERT(stages->count <= TR_STAGES_MAX);
	uint64_t begin_ns = stages->count > 0 ? stages->at[stages->count - 1].end_ns : 0;
	stages->at[stages->count++] = (struct tr_stage){begin_ns, begin_ns + duration_ns, from, to};
}

uint32_t tr_stages_index(const struct tr_stages *stages, uint64_t time_ns)
{
	uint32_t index = 0;
	while (index + 1 < stages->count && time_ns >= stages->at[index].end_ns) {
		index++;
	}
	return index;
}

double tr_stages_level(const struct tr_stages *stages, uint64_t time_ns)
{
	const struct tr_stage *stage = &stages->at[tr_stages_index(stages, time_ns)];
	if (time_ns >= stage->end_ns) {
		return 0;
	}
	return stage->from + (stage->to - stage->from) * (double)(time_ns - stage->begin_ns) /
				     (double)(stage->end_ns - stage->begin_ns);
}

/* Advances due_ns to the time at which the integral of the rate has grown by `calls`. */
static void arrivals_advance(struct tr_arrivals *arrivals, double calls)
{
	arrivals->calls += calls;
	for (; arrivals->stage < arrivals->stages->count; arrivals->stage++) {
		const struct tr_stage *stage = &arrivals->stages->at[arrivals->stage];
		uint64_t length_ns = stage->end_ns - stage->begin_ns;
		double seconds = (double)length_ns / 1e9;
		double all = (stage->from + stage->to) / 2 * seconds;
		if (arrivals->calls < all) {
			/* Solve calls = from * t + slope * t^2 / 2 for t, in a form that also works
			 * if slope is 0. */
			double slope = (stage->to - stage->from) / seconds;
			double square = stage->from * stage->from + 2 * slope * arrivals->calls;
			double rates = stage->from + sqrt(fmax(0, square));
			uint64_t ns = rates > 0 ? (uint64_t)(2e9 * arrivals->calls / rates) : 0;
			arrivals->due_ns = stage->begin_ns + (ns < length_ns ? ns : length_ns - 1);
			return;
		}
		arrivals->calls -= all;
	}
	arrivals->due_ns = TR_NEVER;
}

static double arrivals_gap(struct tr_arrivals *arrivals, double even)
{
	return arrivals->poisson ? -log1p(-tr_keys_random_unit(&arrivals->random)) : even;
}

void tr_arrivals_init(
	struct tr_arrivals *arrivals, const struct tr_stages *stages, bool poisson, uint64_t seed)
{
	*arrivals = (struct tr_arrivals){.stages = stages, .poisson = poisson};
	rt_random_seed(&arrivals->random, seed);
	/* Start half an interval in, so that no call falls on the border between two stages. */
	arrivals_advance(arrivals, arrivals_gap(arrivals, 0.5));
}

void tr_arrivals_next(struct tr_arrivals *arrivals)
{
	arrivals_advance(arrivals, arrivals_gap(arrivals, 1));
}

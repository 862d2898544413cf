/* clocks.c - derives the time, and bounds on it, from the median of the nodes' clocks. */
#include "actors/entity/clocks.h"

#define CLOSE_MS  500 /* clocks that are this close agree */
/* This node's clock counts as ahead only if it leads its peers' by more than this. A peer's time is
 * already old when it arrives, but no frame is in flight for longer than this. */
#define AHEAD_MS  30000
/* the median clock is unconfirmed if no other clock is within this distance of it */
#define APART_MS  60000
/* a reading of a peer's clock is used for between one and two times this long */
#define WINDOW_MS 900u
#define EXPECT_MS 2000u
#define FORGET_MS 600000u

static void clocks_sort(struct ac_clocks *clocks)
{
	for (uint32_t i = 0; i < clocks->count; i++) {
		const struct ac_reading *reading = &clocks->readings[i];
		int64_t lead_ms = reading->lead_ms > reading->before_ms ? reading->lead_ms
									: reading->before_ms;
		uint32_t at = i;
		for (; at > 0 && clocks->leads_ms[at - 1] > lead_ms; at--) {
			clocks->leads_ms[at] = clocks->leads_ms[at - 1];
		}
		clocks->leads_ms[at] = lead_ms;
	}
}

void ac_clocks_heard(struct ac_clocks *clocks, uint64_t node, uint64_t wall_ms, uint64_t now_ms)
{
	int64_t lead_ms = (int64_t)wall_ms - (int64_t)now_ms;
	uint32_t at = 0;
	while (at < clocks->count && clocks->readings[at].node != node) {
		at++;
	}
	if (at == AC_CLOCKS_MAX) {
		return;
	}
	struct ac_reading *reading = &clocks->readings[at];
	if (at == clocks->count) {
		clocks->count++;
		*reading = (struct ac_reading){node, now_ms, lead_ms, lead_ms};
	} else if (now_ms >= reading->since_ms + WINDOW_MS) {
		*reading = (struct ac_reading){node, now_ms, lead_ms, reading->lead_ms};
	} else if (lead_ms > reading->lead_ms) {
		reading->lead_ms = lead_ms;
	}
	clocks_sort(clocks);
}

void ac_clocks_expect(struct ac_clocks *clocks, uint64_t now_ms)
{
	clocks->unsure_until_ms = now_ms + EXPECT_MS;
}

void ac_clocks_forget(struct ac_clocks *clocks, uint64_t now_ms)
{
	uint32_t kept = 0;
	for (uint32_t i = 0; i < clocks->count; i++) {
		if (now_ms < clocks->readings[i].since_ms + FORGET_MS) {
			clocks->readings[kept++] = clocks->readings[i];
		}
	}
	clocks->count = kept;
	clocks_sort(clocks);
}

/* Returns the clock offset at `index` in the sorted list of all offsets, including own_ms. */
static int64_t clocks_nth(const struct ac_clocks *clocks, uint32_t index, int64_t own_ms)
{
	if (index > 0 && own_ms < clocks->leads_ms[index - 1]) {
		return clocks->leads_ms[index - 1];
	}
	return index < clocks->count && own_ms > clocks->leads_ms[index] ? clocks->leads_ms[index]
									 : own_ms;
}

/* If no other clock is close to the median clock, returns the time on the nearest clock that is
 * ahead of the median, and otherwise 0. Such an isolated median may be wrong: after this machine
 * was suspended, its old readings of the peers' clocks are behind, and can make a wrong clock the
 * median. With an even number of clocks the result is 0, because earliest_ms and latest_ms already
 * span the two middle clocks. */
static uint64_t clocks_rival_ms(const struct ac_clocks *clocks, int64_t own_ms, int64_t now_ms)
{
	if (clocks->count % 2 != 0) {
		return 0;
	}
	const int64_t below = clocks_nth(clocks, clocks->count / 2 - 1, own_ms - now_ms);
	const int64_t middle = clocks_nth(clocks, clocks->count / 2, own_ms - now_ms);
	const int64_t above = clocks_nth(clocks, clocks->count / 2 + 1, own_ms - now_ms);
	const bool confirmed = middle - below <= APART_MS || above - middle <= APART_MS;
	return confirmed ? 0 : (uint64_t)(now_ms + above);
}

struct ac_time ac_clocks_time(const struct ac_clocks *clocks, uint64_t own_ms, uint64_t now_ms)
{
	if (clocks->count == 0) {
		return (struct ac_time){
			own_ms, now_ms < clocks->unsure_until_ms ? 0 : own_ms, own_ms, 0};
	}
	const int64_t own = (int64_t)own_ms, now = (int64_t)now_ms;
	const int64_t low = now + clocks_nth(clocks, clocks->count / 2, own - now);
	const int64_t high = now + clocks_nth(clocks, (clocks->count + 1) / 2, own - now);
	const bool behind = own < low - CLOSE_MS;
	const bool ahead = own > high + AHEAD_MS;
	return (struct ac_time){.wall_ms = (uint64_t)(behind  ? low
						      : ahead ? high
							      : own),
		.earliest_ms = (uint64_t)(behind || own > low + CLOSE_MS ? low : own),
		.latest_ms = (uint64_t)(ahead || own < high - CLOSE_MS ? high + CLOSE_MS : own),
		.rival_ms = clocks_rival_ms(clocks, own, now)};
}

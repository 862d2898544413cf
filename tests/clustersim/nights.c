/*
 * Three nodes live through a night of the table, second by second, with its schedules. At each time
 * that one is to ring a node is killed; one clock is an hour wrong half of the time. Times are UTC
 * and of years that are over, whose zone data does not change any more.
 */
#include <string.h>
#include <time.h>

#include "actors/timers/timers.h"
#include "runtime/base/assert.h"
#include "tests/clustersim/timed.h"

#define LATE_MS 20000u /* the most, with an election and a call that is lost */

static const struct night {
	const char *name, *day, *from, *to;
	const char *down, *up; /* an outage of all nodes */
	struct {
		const char *rule, *times;
		bool skips;
	} rows[CS_SCHEDULES];
} nights[] = {
	{"Berlin: 02:00 becomes 03:00", "2024-03-31", "00:25", "01:35",
		.rows = {{"daily 02:30 Europe/Berlin", .times = "01:00"},
			{"daily 01:30 Europe/Berlin", .times = "00:30"},
			{"daily 03:30 Europe/Berlin", .times = "01:30"},
			{"cron 15,45 2 * * * Europe/Berlin", .times = "01:00"},
			{"cron 30 * * * * Europe/Berlin", .times = "00:30 01:30"},
			{"every 30m", .times = "00:30 01:00 01:30"}}},
	{"Berlin: 03:00 becomes 02:00", "2024-10-27", "00:25", "02:05",
		.rows = {{"daily 02:30 Europe/Berlin", .times = "00:30"},
			{"daily 03:00 Europe/Berlin", .times = "02:00"},
			{"cron 30 * * * * Europe/Berlin", .times = "00:30 01:30"},
			{"every 1h", .times = "01:00 02:00"}}},
	{"New York: 02:00 becomes 03:00", "2024-03-10", "06:25", "07:35",
		.rows = {{"daily 02:30 America/New_York", .times = "07:00"},
			{"weekly sun 02:00 America/New_York", .times = "07:00"},
			{"daily 03:30 America/New_York", .times = "07:30"},
			{"cron 30 * * * * America/New_York", .times = "06:30 07:30"}}},
	{"New York: 02:00 becomes 01:00", "2024-11-03", "05:25", "07:05",
		.rows = {{"daily 01:30 America/New_York", .times = "05:30"},
			{"daily 02:00 America/New_York", .times = "07:00"},
			{"cron 30 * * * * America/New_York", .times = "05:30 06:30"}}},
	{"Lord Howe: 02:00 becomes 01:30", "2024-04-06", "14:40", "15:35",
		.rows = {{"daily 01:45 Australia/Lord_Howe", .times = "14:45"},
			{"daily 02:00 Australia/Lord_Howe", .times = "15:30"},
			{"cron 45 * * * * Australia/Lord_Howe", .times = "14:45 15:15"},
			{"cron 0 * * * * Australia/Lord_Howe", .times = "15:30"}}},
	{"Lord Howe: 02:00 becomes 02:30", "2024-10-05", "15:10", "15:50",
		.rows = {{"daily 02:15 Australia/Lord_Howe", .times = "15:30"},
			{"daily 02:45 Australia/Lord_Howe", .times = "15:45"},
			{"cron 15,45 * * * * Australia/Lord_Howe", .times = "15:15 15:45"}}},
	{"a leap day begins", "2024-02-28", "23:50", "00:10",
		.rows = {{"cron 0 0 29 2 *", .times = "00:00"}, {"monthly last 23:55", .times = ""},
			{"monthly last 00:05", .times = "00:05"},
			{"monthly 29 01:00 Europe/Berlin", .times = "00:00"},
			{"monthly 1 00:00", .times = ""}}},
	{"there is no leap day", "2023-02-28", "23:50", "00:10",
		.rows = {{"cron 0 0 29 2 *", .times = ""}, {"monthly last 23:55", .times = "23:55"},
			{"monthly last 00:05", .times = ""},
			{"monthly 1 00:00", .times = "00:00"}}},
	{"a year ends", "2024-12-31", "23:50", "00:10",
		.rows = {{"cron 0 0 1 1 *", .times = "00:00"},
			{"cron 59 23 31 12 *", .times = "23:59"},
			{"monthly last 19:05 America/New_York", .times = "00:05"},
			{"weekly wed 01:05 Europe/Berlin", .times = "00:05"},
			{"every 1d", .times = "00:00"}}},
	{"an outage of hours", "2024-06-01", "09:55", "14:05", "10:05", "13:50",
		.rows = {{"every 1h", .times = "10:00 13:50 14:00"},
			{"every 1h", .times = "10:00 14:00", .skips = true},
			{"daily 12:00", .times = "13:50"},
			{"daily 12:00", .times = "", .skips = true},
			{"daily 13:49:40", .times = "13:50", .skips = true},
			{"daily 13:48:40", .times = "", .skips = true}}},
};
#define NIGHTS (sizeof(nights) / sizeof(nights[0]))

static const struct night *nights_of(const struct cs *cs)
{
	return &nights[cs->seed % NIGHTS];
}

/* The first such time of day from the beginning of the night on. */
static uint64_t nights_time_ms(const struct night *night, const char *text)
{
	struct tm day = {0};
	bool good = strptime(night->day, "%F", &day) != NULL && strptime(text, "%R", &day) != NULL;
	RT_ASSERT(good);
	return (uint64_t)timegm(&day) * 1000 + (strncmp(text, night->from, 5) < 0 ? CS_DAY_MS : 0);
}

/* The n-th of "HH:MM HH:MM"; NULL: there are fewer. */
static const char *nights_nth(const char *times, size_t n)
{
	return 6 * n < strlen(times) ? times + 6 * n : NULL;
}

/* In the time of the world, which stands still in an outage. */
static uint64_t nights_at(const struct night *night, const char *text)
{
	uint64_t time_ms = nights_time_ms(night, text);
	if (night->down != NULL && time_ms >= nights_time_ms(night, night->up)) {
		time_ms -= nights_time_ms(night, night->up) - nights_time_ms(night, night->down);
	}
	return CS_MS(time_ms - nights_time_ms(night, night->from));
}

void cs_nights_shape(struct cs *cs)
{
	const struct night *night = nights_of(cs);
	cs_day_shape(cs);
	cs->shape.name = night->name;
	cs->shape.shards = 2;
	cs->shape.workers = 1;
	cs->shape.clients = cs->shape.readers = cs->shape.alarms = 0;
	cs->shape.election_ms = 3000;
	cs->shape.heartbeat_ms = 1000;
	cs->shape.down_max = CS_S(3);
	cs->wall.begin_ms = nights_time_ms(night, night->from);
	cs->lasts = nights_at(night, night->to);
}

static bool nights_all_up(const struct cs *cs)
{
	return cs->nodes[1].up && cs->nodes[2].up && cs->nodes[3].up;
}

static void nights_kill(struct cs *cs, struct cs_event *event)
{
	(void)event;
	if (nights_all_up(cs) && cs_chance(cs, 50)) {
		cs_node_kill(cs_any_node(cs));
	}
}

static void nights_jump(struct cs *cs, struct cs_event *event)
{
	cs_wall_jump(cs, &cs->nodes[event->node]);
	cs_at(cs, cs->now + cs_below(cs, CS_S(600)), *event);
}

static void nights_outage(struct cs *cs, struct cs_event *event)
{
	const struct night *night = nights_of(cs);
	(void)event;
	cs_outage(cs, nights_time_ms(night, night->up) - nights_time_ms(night, night->down));
}

static void nights_begin(struct cs *cs, struct cs_event *event)
{
	const struct night *night = nights_of(cs);
	(void)event;
	for (uint32_t i = 0; night->rows[i].rule != NULL; i++) {
		const char *time = NULL;
		cs_schedules_add(cs, night->rows[i].rule, 0, night->rows[i].skips);
		for (size_t n = 0; (time = nights_nth(night->rows[i].times, n)) != NULL; n++) {
			cs_at(cs, nights_at(night, time) + 1 + cs_below(cs, CS_MS(8)),
				(struct cs_event){.run = nights_kill});
		}
	}
	if (night->down != NULL) {
		cs_at(cs, nights_at(night, night->down), (struct cs_event){.run = nights_outage});
	}
	cs_at(cs, CS_S(60), (struct cs_event){.run = nights_jump, .node = 1 + cs_below(cs, 3)});
}

void cs_nights_start(struct cs *cs)
{
	cs_at(cs, CS_S(20), (struct cs_event){.run = nights_begin});
}

void cs_nights_rang(struct cs *cs, uint32_t schedule, uint64_t time_ms)
{
	const struct night *night = nights_of(cs);
	const char *rule = night->rows[schedule].rule;
	const char *time =
		nights_nth(night->rows[schedule].times, cs->timed->schedules[schedule].rings);
	uint64_t now_ms = cs_true_ms(cs);
	uint64_t due_ms = time == NULL ? 0 : nights_time_ms(night, time);
	CS_CHECK(cs,
		time_ms >= due_ms && now_ms + cs_wall_slack_ms(cs) >= due_ms &&
			now_ms <= due_ms + LATE_MS,
		"'%s' RINGS at %02u:%02u:%02u, and its times are '%s'", rule,
		(uint32_t)(now_ms % CS_DAY_MS / CS_HOUR_MS), (uint32_t)(now_ms / 60000 % 60),
		(uint32_t)(now_ms / 1000 % 60), night->rows[schedule].times);
	/* Before it has written the next time; once for a time, or the others would wait on and on. */
	if (nights_all_up(cs) && now_ms < due_ms + 1000) {
		cs_timed_kill_leader(cs, AC_SCHEDULES_SHARD, 100);
	}
}

void cs_nights_check(struct cs *cs)
{
	const struct night *night = nights_of(cs);
	for (uint32_t i = 0; night->rows[i].rule != NULL; i++) {
		const char *time = nights_nth(night->rows[i].times, cs->timed->schedules[i].rings);
		CS_CHECK(cs, time == NULL, "'%s' has NOT RUNG at %.5s", night->rows[i].rule, time);
	}
}

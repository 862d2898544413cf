/*
 * A long life of three nodes with a fault a minute. Node 1 suffers all that does not end it, and
 * lives through the day. Each 24th of the time gets a line; in the end the last third is compared
 * with the middle one for memory, and with the first for latency.
 *
 * Memory is all that is allocated in the process, less what the simulator keeps for ever on
 * purpose: disks, the truth and the clients' history. The other nodes are killed for that moment,
 * so it is what node 1 holds and what they have left behind, however long ago they started.
 * Latency is that of calls which begin in the calm part of a minute. The simulated cores are
 * infinitely fast, so it shows waits and round trips, not work.
 */
#include <malloc.h>
#include <stdlib.h>

#include "runtime/base/assert.h"
#include "tests/clustersim/clustersim.h"

#define MINUTE     CS_S(60)
#define FAULT_AT   CS_S(10) /* in its minute */
#define MENDED_AT  CS_S(18) /* at the latest */
#define CALM_AT    CS_S(30)
#define GROWTH_MAX (64 * 1024) /* bytes: queues and caches are not always equally full */

void cs_day_shape(struct cs *cs)
{
	cs->shape = (struct cs_shape){.name = "a day",
		.nodes = 3,
		.replication = 3,
		.shards = 4,
		.workers = 2,
		.clients = CS_CLIENTS,
		.entities = CS_ENTITIES,
		.readers = CS_READERS,
		.election_ms = 1000,
		.heartbeat_ms = 200,
		.cache_bytes = 16384,
		.dead_after_ms = 60000,
		.snapshot_every = 50,
		.passivate_ms = 10000,
		.delay_min = 50,
		.delay_max = 500,
		.silence_us = 2000000,
		.down_max = MENDED_AT - FAULT_AT,
		.drift_ppm = 100,
		.disk = {.write_max = 200,
			.sync_min = 200,
			.sync_max = 2000,
			.survives = 50,
			.read_min = 20,
			.read_max = 500},
		.think_max = 2000000,
		.timeout_min = 2000000,
		.timeout_max = 3000000,
		.reads = 25,
		.stale_reads = 30,
		.repeats = 1,
		.expecting = 10,
		.deadlines = 50,
		.alarms = CS_ALARMS,
		.alarm_think_max = 30000000,
		.sender_life_max = 600000000,
		.effects = true,
		.schedules = true};
	cs->lasts = cs->day.minutes * MINUTE;
}

/* ---- faults ---- */
enum fault {
	KILL,
	PAUSE,
	ISOLATE,
	LEAVE,
	MOVE,
	STALL,
	BREAK,
	JUMP,
	FAULTS
};

static void begin_fault(struct cs *cs, enum fault fault)
{
	struct cs_node *anyone = &cs->nodes[cs_between(cs, 1, 3)];
	struct cs_node *mortal = &cs->nodes[cs_between(cs, 2, 3)];
	uint64_t until = cs->now + cs_below(cs, MENDED_AT - FAULT_AT);
	switch (fault) {
	case KILL:
		cs_kill_by(cs, mortal, 100, 0);
		break;
	case PAUSE:
		cs->stats->pauses++;
		anyone->paused_until = until;
		break;
	case ISOLATE:
		cs_net_isolate(cs, anyone->id);
		break;
	case LEAVE:
		cs_node_leave(mortal);
		break;
	case MOVE:
		cs_admin_move(cs);
		break;
	case STALL:
		mem_disk_stall(anyone->disk, until);
		break;
	case BREAK:
		mem_disk_break(mortal->disk, cs_chance(cs, 50) ? MEM_BREAK_WRITE : MEM_BREAK_SYNC);
		break;
	default:
		cs_wall_jump(cs, anyone);
	}
}

/* ---- figures ---- */
/* What malloc keeps at hand counts as used: seven blocks of each small size, once it has had them. */
static void fill_cache_of_malloc(void)
{
	for (size_t size = 24; size <= 1032; size += 16) {
		void *volatile blocks[16];
		for (size_t i = 0; i < 16; i++) {
			blocks[i] = malloc(size);
		}
		for (size_t i = 0; i < 16; i++) {
			free(blocks[i]);
		}
	}
}

static int64_t live_bytes(const struct cs *cs)
{
	fill_cache_of_malloc();
	struct mallinfo2 heap = mallinfo2();
	size_t own = mem_block_bytes(cs->ops) + cs_timed_bytes(cs);
	for (uint32_t group = 0; group < cs_groups(cs); group++) {
		const struct cs_truth *truth = &cs->truth[group];
		own += mem_block_bytes(truth->records) + mem_block_bytes(truth->leader_of);
		for (uint64_t i = 0; i < truth->count; i++) {
			own += mem_block_bytes(truth->records[i].bytes);
		}
	}
	for (uint32_t id = 1; id <= cs->shape.nodes; id++) {
		own += mem_disk_bytes(cs->nodes[id].disk);
	}
	return (int64_t)(heap.uordblks + heap.hblkhd - own);
}

static int ascending(const void *left, const void *right)
{
	uint64_t a = *(const uint64_t *)left;
	uint64_t b = *(const uint64_t *)right;
	return (a > b) - (a < b);
}

/* Of the calls that began in the calm seconds of that time. */
static uint64_t p99_us(const struct cs *cs, uint64_t from, uint64_t to)
{
	uint64_t *took = RT_MUST(calloc(cs->op_count + 1u, sizeof(*took)));
	size_t count = 0;
	for (uint32_t i = 1; i <= cs->op_count; i++) {
		const struct cs_op *op = &cs->ops[i];
		if (op->kind != CS_OP_ADMIN && op->invoked >= from && op->invoked < to &&
			op->invoked % MINUTE >= CALM_AT && op->returned != CS_NEVER) {
			took[count++] = op->returned - op->invoked;
		}
	}
	qsort(took, count, sizeof(*took), ascending);
	uint64_t p99 = took[count * 99 / 100];
	free(took);
	return p99;
}

static void end_part(struct cs *cs, uint32_t part)
{
	uint64_t length = cs->day.minutes / CS_DAY_PARTS * MINUTE;
	for (uint32_t id = 2; id <= 3; id++) {
		CS_CHECK(cs, cs->nodes[id].up, "n%u is not back", id);
		cs_node_crash(&cs->nodes[id]);
	}
	cs->day.live_bytes[part] = live_bytes(cs);
	cs_node_start(&cs->nodes[2]);
	cs_node_start(&cs->nodes[3]);
	printf("minute %4" PRIu64 ": %7u calls so far, %6" PRId64 " KB live, p99 %.2f ms\n",
		cs->now / MINUTE, cs->op_count, cs->day.live_bytes[part] / 1024,
		(double)p99_us(cs, cs->now - length, cs->now) / 1e3);
	fflush(stdout);
}

void cs_day_due(struct cs *cs)
{
	uint32_t minute = (uint32_t)(cs->now / MINUTE);
	uint32_t per_part = cs->day.minutes / CS_DAY_PARTS;
	uint64_t second = cs->now % MINUTE;
	uint64_t next = second < FAULT_AT ? FAULT_AT : second < MENDED_AT ? MENDED_AT : MINUTE;
	if (second == FAULT_AT) {
		begin_fault(cs, (enum fault)(minute % FAULTS));
	} else if (second == MENDED_AT) {
		cs_net_heal(cs);
	} else if (minute > 0 && minute % per_part == 0) {
		end_part(cs, minute / per_part - 1);
	}
	if (minute < cs->day.minutes) {
		cs_at(cs, minute * MINUTE + next, (struct cs_event){.kind = CS_EV_DAY});
	}
}

static int64_t most_bytes(const struct cs *cs, uint32_t third)
{
	const int64_t *bytes = &cs->day.live_bytes[third * CS_DAY_PARTS / 3];
	int64_t most = 0;
	for (uint32_t i = 0; i < CS_DAY_PARTS / 3; i++) {
		most = bytes[i] > most ? bytes[i] : most;
	}
	return most;
}

void cs_day_check(struct cs *cs)
{
	uint64_t third = cs->day.minutes / 3 * MINUTE;
	uint64_t first = p99_us(cs, 0, third);
	uint64_t last = p99_us(cs, 2 * third, 3 * third);
	/* A return to a level of the first third is no growth. */
	int64_t growth = most_bytes(cs, 2) - most_bytes(cs, most_bytes(cs, 1) > most_bytes(cs, 0));
	printf("in the last third memory grew by %" PRId64
	       " bytes; p99 %.2f ms, in the first %.2f\n",
		growth, (double)last / 1e3, (double)first / 1e3);
	fflush(stdout);
	CS_CHECK(cs, cs->nodes[1].boot == 1, "n1 has not lived through the day");
	CS_CHECK(cs, growth <= GROWTH_MAX, "MEMORY GROWS by %" PRId64 " bytes", growth);
	CS_CHECK(cs, last * 10 <= first * 12, "CALLS GET SLOWER");
}

/*
 * background.c - lowers the priority of background threads, and starts and paces RocksDB's
 * compaction threads.
 */
#include "persistence/background.h"

#include <rocksdb/c.h>
#include <sys/resource.h>
#include <unistd.h>
#include <uv.h>

#include "runtime/base/clock.h"

#define REST_PERCENT_MAX 400u
/* Compactions are throttled the most while a column family has at most this many level-0 files. For
 * comparison, the family of command ids begins to compact at 32 files. */
#define FILES_UNHURRIED  44u
/* From this many level-0 files on, compactions run without throttling sleeps. A second compaction
 * begins at 64 files. */
#define FILES_URGENT     60u
#define PACE_ROWS        512u
/* The most time between two throttling sleeps that counts as work. Any more was idle time. */
#define PACE_WORK_MAX_NS 2000000u

void ps_background_enter(void)
{
	id_t self = (id_t)gettid();
	(void)setpriority(
		PRIO_PROCESS, self, getpriority(PRIO_PROCESS, self) + PS_BACKGROUND_NICENESS);
}

/* Starts RocksDB's thread pool from a low-priority thread, whose priority the pool inherits.
 * RocksDB's C API can only set nice 19, which leaves the pool 1/70 of a busy core. */
static void start_pool(void *arg)
{
	(void)arg;
	ps_background_enter();
	rocksdb_env_t *env = rocksdb_create_default_env();
	rocksdb_env_set_background_threads(env, PS_COMPACTIONS);
	rocksdb_env_destroy(env); /* frees only the handle, not the default environment */
}

/* If no thread can be started here, RocksDB starts its pool itself when it opens. */
static void start_once(void)
{
	uv_thread_t thread;
	if (uv_thread_create(&thread, start_pool, NULL) == 0) {
		uv_thread_join(&thread);
	}
}

void ps_background_compactions(void)
{
	static uv_once_t once = UV_ONCE_INIT;
	uv_once(&once, start_once);
}

uint32_t ps_background_rest_percent(uint64_t files)
{
	if (files >= FILES_URGENT) {
		return 0;
	}
	return files <= FILES_UNHURRIED ? REST_PERCENT_MAX
					: REST_PERCENT_MAX * (FILES_URGENT - (uint32_t)files) /
						  (FILES_URGENT - FILES_UNHURRIED);
}

/* Compactions must sleep, because a low priority is not enough: while a checkpoint and a compaction
 * occupy two cores, every wake-up of a shard thread or the writer has to preempt one. */
void ps_background_pace(uint32_t rest_percent)
{
	static _Thread_local uint32_t rows;
	static _Thread_local uint64_t resumed_ns, owed_ns;
	if (++rows % PACE_ROWS != 0 || rest_percent == 0) {
		return;
	}
	const uint64_t since_ns = uv_hrtime() - resumed_ns;
	const uint64_t worked_ns = since_ns < PACE_WORK_MAX_NS ? since_ns : PACE_WORK_MAX_NS;
	owed_ns += worked_ns * rest_percent / 100;
	uv_sleep((unsigned)(owed_ns / RT_NS_PER_MS));
	owed_ns %= RT_NS_PER_MS;
	resumed_ns = uv_hrtime();
}

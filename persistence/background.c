/*
 * background.c - lowers the priority of background threads, and starts RocksDB's compaction
 * threads.
 */
#include "persistence/background.h"

#include <rocksdb/c.h>
#include <sys/resource.h>
#include <unistd.h>
#include <uv.h>

void ps_background_enter(void)
{
	id_t self = (id_t)gettid();
	(void)setpriority(
		PRIO_PROCESS, self, getpriority(PRIO_PROCESS, self) + PS_BACKGROUND_NICENESS);
}

/* RocksDB's C API can only put its pool at nice 19, which leaves it a seventieth of a busy core.
 * But a thread begins with the priority of the one that starts it. */
static void start_pool(void *arg)
{
	(void)arg;
	ps_background_enter();
	rocksdb_env_t *env = rocksdb_create_default_env();
	rocksdb_env_set_background_threads(env, PS_COMPACTIONS);
	rocksdb_env_destroy(env); /* only the handle: the default environment stays */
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

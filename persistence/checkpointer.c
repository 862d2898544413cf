/* The thread that takes the steps of checkpoint.h, and when the writer wakes it or waits for it. */
#include <sys/prctl.h>

#include "persistence/background.h"
#include "persistence/checkpoint.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define RETRY_MS    500u /* on a full disk */
#define ROOM_SHARE  8u   /* of the room on the disk for a pass: the journal has up to three */
#define LEAST_BYTES (1024u * 1024u)

struct ps_settler {
	struct ps_store *store;
	uv_thread_t thread;
	_Atomic bool stopping;
};

static void settler_wake(struct ps_store *store)
{
	uv_mutex_lock(&store->lock);
	atomic_store(&store->settling.asked, true);
	uv_cond_signal(&store->settling.wake);
	uv_mutex_unlock(&store->lock);
}

void ps_settle_note(struct ps_store *store, uint64_t bytes, bool took_spare)
{
	uint64_t before = atomic_fetch_add(&store->settling.fresh, bytes);
	uint64_t due = store->settling.bytes;
	if (took_spare || (before < due && before + bytes >= due)) {
		settler_wake(store);
	}
}

void ps_settle_fit(struct ps_store *store, uint64_t room)
{
	struct ps_settling *settling = &store->settling;
	uint64_t bytes = room / ROOM_SHARE < LEAST_BYTES ? LEAST_BYTES : room / ROOM_SHARE;
	bytes = bytes < settling->most ? bytes : settling->most;
	uint64_t before = atomic_exchange(&settling->bytes, bytes);
	if (bytes < before && settling->fresh >= bytes) {
		settler_wake(store);
	}
}

bool ps_settle_is_behind(const struct ps_store *store)
{
	return store->settling.fresh >= 2 * store->settling.bytes && !store->settling.waits;
}

/* Tells the writer how the step ended, and waits until there is another to take. */
static void settler_rest(struct ps_settler *settler, bool no_room)
{
	struct ps_store *store = settler->store;
	struct ps_settling *settling = &store->settling;
	uv_mutex_lock(&store->lock);
	atomic_store(&settling->waits, no_room);
	uv_cond_broadcast(&store->room);
	for (uint64_t until = rt_clock_now_ms() + RETRY_MS;
		no_room && !settler->stopping && rt_clock_now_ms() < until;) {
		uv_cond_timedwait(&settling->wake, &store->lock, RETRY_MS * RT_NS_PER_MS);
	}
	while (!no_room && !settler->stopping && !settling->asked &&
		(settling->fresh < settling->bytes || store->failed)) {
		uv_cond_wait(&settling->wake, &store->lock);
	}
	uv_mutex_unlock(&store->lock);
}

static void settler_run(void *arg)
{
	struct ps_settler *settler = arg;
	struct ps_store *store = settler->store;
	prctl(PR_SET_NAME, "ps-settler");
	rocksdb_set_perf_level(rocksdb_disable);
	ps_background_enter();
	while (!settler->stopping) {
		struct rt_errinfo info = {0};
		atomic_store(&store->settling.asked, false);
		rt_err err = ps_settle_step(store, false, &settler->stopping, &info);
		bool no_room = err == RT_E_NOSPACE && ps_db_writable(store, NULL) == RT_OK;
		if (no_room && !store->settling.waits) {
			rt_log(RT_LOG_WARN, "store", "the journal waits for room on the disk: %s",
				info.text);
		}
		settler_rest(settler, no_room);
	}
}

struct ps_settler *ps_settler_start(struct ps_store *store)
{
	struct ps_settler *settler = RT_MUST(calloc(1, sizeof(*settler)));
	settler->store = store;
	if (uv_thread_create(&settler->thread, settler_run, settler) != 0) {
		free(settler);
		return NULL;
	}
	return settler;
}

void ps_settler_stop(struct ps_settler *settler)
{
	if (settler != NULL) {
		settler->stopping = true;
		settler_wake(settler->store);
		uv_thread_join(&settler->thread);
		free(settler);
	}
}

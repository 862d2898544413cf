/* crash_log.c - writes a crashing process's note to disk from the signal handler, and exchanges
 * crash notes with the other nodes. */
#include "sharding/node/crash_log.h"

#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <semaphore.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "actors/module/crash_blame.h"
#include "runtime/base/build_id.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "sharding/transport/outgoing.h"

#define RECEIPTS_MS 300u /* how long a dying process waits for acknowledgements */
#define LIST_BYTES  (AC_CRASHES_MAX * AC_CRASH_BYTES)
/* A crashing process writes its own note at the file offset OWN_AT, and the crash log's thread
 * writes the list of notes at LIST_AT. They do not overlap, so they need no lock. */
#define OWN_AT      0
#define LIST_AT     AC_CRASH_BYTES

static struct {
	char path[PATH_MAX]; /* empty if the crash log is not open */
	uint64_t instance;
	struct sh_peers *peers;
	uv_thread_t thread;
	bool running;
	sem_t wake;
	_Atomic bool stopping, unsaved;

	uint8_t own[AC_CRASH_BYTES]; /* The encoded description of this process's own crash. */
	/* true once this process has crashed and `own` describes the crash */
	_Atomic bool dying;
	/* How many nodes were sent this process's crash note, and how many have sent it back. */
	_Atomic uint32_t told, receipts;
} crash_log;

/* Writes encoded descriptions of crashes (notes) to the crash log's file at the offset `at`. The
 * function is async-signal-safe. */
static bool crash_log_write(struct rt_bytes notes, off_t at, int flags)
{
	int fd = open(crash_log.path, O_WRONLY | O_CREAT | O_CLOEXEC | flags, 0600);
	if (fd < 0) {
		return false;
	}
	bool whole = pwrite(fd, notes.data, notes.size, at) == (ssize_t)notes.size;
	return close(fd) == 0 && whole;
}

static void crash_log_save(struct rt_bytes list)
{
	if (!crash_log_write(list, LIST_AT, O_DSYNC)) {
		rt_log(RT_LOG_WARN, "crash", "%s cannot be written: %m", crash_log.path);
	}
}

/* Writes the crash to the crash log's file, from the signal handler. The write is not synced,
 * because the kernel's cache outlives the process, and the next start syncs it. */
static void crash_log_record(struct ac_crash *crash)
{
	crash->instance = crash_log.instance;
	ac_crash_encode(crash, crash_log.own);
	(void)crash_log_write(rt_bytes_of(crash_log.own, sizeof(crash_log.own)), OWN_AT, 0);
	crash_log.told = UINT32_MAX;
	crash_log.dying = true;
	(void)sem_post(&crash_log.wake);
	uint64_t end_ms = rt_clock_now_ms() + RECEIPTS_MS;
	while (crash_log.receipts < crash_log.told && rt_clock_now_ms() < end_ms) {
		(void)poll(NULL, 0, 1);
	}
}

static void crash_log_broadcast(void)
{
	uint8_t frame[1 + LIST_BYTES + AC_CRASH_BYTES] = {SH_FRAME_CRASHES};
	bool unsaved = atomic_exchange(&crash_log.unsaved, false);
	size_t size = ac_crashes_encode(frame + 1);
	if (crash_log.dying) {
		/* The crashed thread may be the one that reads the peers' sockets, so let the
		 * transport's thread read their acknowledgements. */
		sh_peers_recall(crash_log.peers);
		memcpy(frame + 1 + size, crash_log.own, AC_CRASH_BYTES);
		crash_log.told = sh_peers_send_all(
			crash_log.peers, rt_bytes_of(frame, 1 + size + AC_CRASH_BYTES));
	} else if (size > 0) {
		(void)sh_peers_send_all(crash_log.peers, rt_bytes_of(frame, 1 + size));
	}
	if (unsaved) {
		crash_log_save(rt_bytes_of(frame + 1, size));
	}
}

static void crash_log_run(void *arg)
{
	(void)arg;
	while (!crash_log.stopping) {
		(void)sem_wait(&crash_log.wake);
		crash_log_broadcast();
	}
}

void sh_crash_log_heard(struct rt_bytes notes)
{
	if (crash_log.dying) {
		crash_log.receipts +=
			memmem(notes.data, notes.size, crash_log.own, AC_CRASH_BYTES) != NULL;
	} else if (crash_log.path[0] != '\0' && ac_crashes_merge(notes)) {
		crash_log.unsaved = true;
		(void)sem_post(&crash_log.wake);
	}
}

void sh_crash_log_connected(void)
{
	if (crash_log.path[0] != '\0') {
		(void)sem_post(&crash_log.wake);
	}
}

void sh_crash_log_open(const char *dir, uint64_t instance)
{
	uint8_t notes[LIST_AT + LIST_BYTES];
	rt_build_ids_load();
	snprintf(crash_log.path, sizeof(crash_log.path), "%s/crashes", dir);
	crash_log.instance = instance;
	(void)sem_init(&crash_log.wake, 0, 0);
	FILE *file = fopen(crash_log.path, "re");
	if (file == NULL) {
		return;
	}
	size_t size = fread(notes, 1, sizeof(notes), file);
	(void)fclose(file);
	/* Save the merged list of crashes at once: the next crash overwrites the place in the file
	 * where the previous crash was recorded. */
	if (ac_crashes_merge(rt_bytes_of(notes, size))) {
		crash_log_save(rt_bytes_of(notes, ac_crashes_encode(notes)));
	}
}

rt_err sh_crash_log_start(struct sh_peers *peers, struct rt_errinfo *info)
{
	if (crash_log.path[0] == '\0') {
		return RT_OK;
	}
	crash_log.peers = peers;
	crash_log.running = uv_thread_create(&crash_log.thread, crash_log_run, NULL) == 0;
	if (!crash_log.running) {
		return rt_errinfo_set(
			info, RT_E_NOMEM, "cannot start the thread that records crashes");
	}
	ac_blame_report_to(crash_log_record);
	return RT_OK;
}

void sh_crash_log_stop(void)
{
	if (crash_log.running) {
		crash_log.running = false;
		crash_log.stopping = true;
		(void)sem_post(&crash_log.wake);
		(void)uv_thread_join(&crash_log.thread);
	}
}

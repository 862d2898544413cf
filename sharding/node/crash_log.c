#include "sharding/node/crash_log.h"

#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <semaphore.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "actors/contract/crash_blame.h"
#include "runtime/base/build_id.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "sharding/transport/outgoing.h"

#define RECEIPTS_MS 300u /* that a dying process waits at most */
#define LIST_BYTES  (AC_CRASHES_MAX * AC_CRASH_BYTES)
/* In the file the dying process and the thread each have a place, so they need no lock. */
#define OWN_AT      0
#define LIST_AT     AC_CRASH_BYTES

static struct {
	char path[PATH_MAX]; /* empty: not open */
	uint64_t instance;
	struct sh_peers *peers;
	uv_thread_t thread;
	bool running;
	sem_t wake;
	_Atomic bool stopping, unsaved;

	uint8_t own[AC_CRASH_BYTES];     /* the note of this process, */
	_Atomic bool dying;              /* once this is set */
	_Atomic uint32_t told, receipts; /* nodes that it was sent to, and came back from */
} words;

/* Async-signal-safe. */
static bool words_write(struct rt_bytes notes, off_t at, int flags)
{
	int fd = open(words.path, O_WRONLY | O_CREAT | O_CLOEXEC | flags, 0600);
	if (fd < 0) {
		return false;
	}
	bool whole = pwrite(fd, notes.data, notes.size, at) == (ssize_t)notes.size;
	return close(fd) == 0 && whole;
}

static void words_save(struct rt_bytes list)
{
	if (!words_write(list, LIST_AT, O_DSYNC)) {
		rt_log(RT_LOG_WARN, "crash", "%s cannot be written: %m", words.path);
	}
}

/* In the signal handler. No sync: the system outlives the process, and the next start syncs. */
static void words_say(struct ac_crash *crash)
{
	crash->instance = words.instance;
	ac_crash_encode(crash, words.own);
	(void)words_write(rt_bytes_of(words.own, sizeof(words.own)), OWN_AT, 0);
	words.told = UINT32_MAX;
	words.dying = true;
	(void)sem_post(&words.wake);
	uint64_t end_ms = rt_clock_now_ms() + RECEIPTS_MS;
	while (words.receipts < words.told && rt_clock_now_ms() < end_ms) {
		(void)poll(NULL, 0, 1);
	}
}

static void words_pass_on(void)
{
	uint8_t frame[1 + LIST_BYTES + AC_CRASH_BYTES] = {SH_FRAME_CRASHES};
	bool unsaved = atomic_exchange(&words.unsaved, false);
	size_t size = ac_crashes_encode(frame + 1);
	if (words.dying) {
		sh_peers_recall(words.peers); /* for the receipts */
		memcpy(frame + 1 + size, words.own, AC_CRASH_BYTES);
		words.told = sh_peers_send_all(
			words.peers, rt_bytes_of(frame, 1 + size + AC_CRASH_BYTES));
	} else if (size > 0) {
		(void)sh_peers_send_all(words.peers, rt_bytes_of(frame, 1 + size));
	}
	if (unsaved) {
		words_save(rt_bytes_of(frame + 1, size));
	}
}

static void words_run(void *arg)
{
	(void)arg;
	while (!words.stopping) {
		(void)sem_wait(&words.wake);
		words_pass_on();
	}
}

void sh_last_words_heard(struct rt_bytes notes)
{
	if (words.dying) {
		words.receipts += memmem(notes.data, notes.size, words.own, AC_CRASH_BYTES) != NULL;
	} else if (words.path[0] != '\0' && ac_crashes_merge(notes)) {
		words.unsaved = true;
		(void)sem_post(&words.wake);
	}
}

void sh_last_words_connected(void)
{
	if (words.path[0] != '\0') {
		(void)sem_post(&words.wake);
	}
}

void sh_last_words_open(const char *dir, uint64_t instance)
{
	uint8_t notes[LIST_AT + LIST_BYTES];
	rt_build_ids_load();
	snprintf(words.path, sizeof(words.path), "%s/crashes", dir);
	words.instance = instance;
	(void)sem_init(&words.wake, 0, 0);
	FILE *file = fopen(words.path, "re");
	if (file == NULL) {
		return;
	}
	size_t size = fread(notes, 1, sizeof(notes), file);
	(void)fclose(file);
	/* At once: the next crash overwrites the note of the last one. */
	if (ac_crashes_merge(rt_bytes_of(notes, size))) {
		words_save(rt_bytes_of(notes, ac_crashes_encode(notes)));
	}
}

rt_err sh_last_words_start(struct sh_peers *peers, struct rt_errinfo *info)
{
	if (words.path[0] == '\0') {
		return RT_OK;
	}
	words.peers = peers;
	words.running = uv_thread_create(&words.thread, words_run, NULL) == 0;
	if (!words.running) {
		return rt_errinfo_set(info, RT_E_NOMEM, "no thread for the notes of crashes");
	}
	ac_blame_report_to(words_say);
	return RT_OK;
}

void sh_last_words_stop(void)
{
	if (words.running) {
		words.running = false;
		words.stopping = true;
		(void)sem_post(&words.wake);
		(void)uv_thread_join(&words.thread);
	}
}

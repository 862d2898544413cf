/* fault.c - the signal handlers and the timer that catch a module's crashes and hangs. */
#include "cmd/troupe/work/fault.h"

#include <execinfo.h>
#include <inttypes.h>
#include <signal.h>
#include <time.h>
#include <unistd.h>

#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"
#include "runtime/base/log.h"

/* Hangs are measured in timer ticks, not elapsed time. A process that was suspended gets only one
 * tick for the whole pause, and so does not appear to hang. */
/* Timer ticks per turn timeout. A hang is declared one tick early, to leave time for sending the
 * response. */
#define TICKS        8
#define REPEAT_MS    60000u
#define PROBES       8u
#define KEY_FRAMES   8
#define FRAMES       12
#define LAST_SECONDS 3 /* time limit for reporting a fault and exiting */

static struct tr_fault_counts own_counts;
static struct {
	void (*failed)(void);
	volatile sig_atomic_t ticks, tracing;
	struct rt_crash_text text;
	void *frames[FRAMES];
	int frame_count;
	uint64_t key;
	struct tr_fault_counts *counts;
} fault = {.counts = &own_counts};

/* ---- repeats ---- */
void tr_fault_count_in(struct tr_fault_counts *counts)
{
	fault.counts = counts;
}

uint64_t tr_fault_key(struct rt_bytes kind, struct rt_bytes entity, struct rt_bytes name)
{
	const uint8_t *slash = entity.size > 0 ? memchr(entity.data, '/', entity.size) : NULL;
	uint64_t key =
		rt_hash(entity.data, slash != NULL ? (size_t)(slash - entity.data) : entity.size);
	key = rt_hash_mix(key) + rt_hash(kind.data, kind.size);
	return rt_hash_mix(key) + rt_hash(name.data, name.size);
}

/* Finds or creates the counter of a fault. If the table is full, the new fault replaces another
 * one, which is logged as new when it occurs again. */
static struct tr_fault_count *fault_count_of(uint64_t key)
{
	struct tr_fault_count *count = NULL;
	for (uint64_t i = 0; i < PROBES; i++) {
		count = &fault.counts->at[(key + i) % TR_FAULT_KINDS];
		if (count->key == key) {
			return count;
		}
		if (count->count == 0) {
			break;
		}
	}
	*count = (struct tr_fault_count){.key = key};
	return count;
}

void tr_fault_log(uint64_t key, const char *module, const char *text)
{
	struct tr_fault_count *count = fault_count_of(key);
	uint64_t rest = ++count->count;
	while (rest % 10 == 0) {
		rest /= 10;
	}
	if (count->count == 1) {
		rt_log(RT_LOG_ERROR, module, "%s", text);
	} else if (rest == 1 || rt_clock_now_ms() - count->logged_ms >= REPEAT_MS) {
		rt_log(RT_LOG_ERROR, module, "%s (%" PRIu64 " times so far)", text, count->count);
	} else {
		return;
	}
	count->logged_ms = rt_clock_now_ms();
}

/* ---- the end of a process ---- */
void tr_fault_reset_timer(void)
{
	fault.ticks = 0;
}

const char *tr_fault_text(void)
{
	return fault.text.size > 0 ? fault.text.data : NULL;
}

void tr_fault_end(void)
{
	int count = fault.frame_count;
	/* If this function crashes, the crash handler calls it again, and that second call must
	 * skip the stack trace. */
	fault.frame_count = 0;
	if (fault_count_of(fault.key)->count == 0) {
		backtrace_symbols_fd(fault.frames, count, STDERR_FILENO);
	}
	tr_fault_log(fault.key, "crash", fault.text.data);
	_exit(TR_EXIT_RESTART);
}

/* Completes fault.text, which so far says how the code failed, and calls the `failed` callback. */
static void fault_report(bool hangs)
{
	(void)alarm(LAST_SECONDS);
	fault.key = tr_fault_key(rt_bytes_of(fault.text.data, fault.text.size),
			    rt_crash_context.entity, rt_crash_context.message) ^
		    rt_hash_mix((uintptr_t)rt_crash_context.what);
	rt_crash_add_context(&fault.text, rt_crash_context);
	rt_crash_leave();
	fault.tracing = true;
	fault.frame_count = backtrace(fault.frames, FRAMES);
	fault.tracing = false;
	/* Children are forks, so code has the same addresses in each child. The frames of a hang
	 * are left out of the key, because the timer may interrupt the code anywhere. */
	for (int i = 0; !hangs && i < fault.frame_count && i < KEY_FRAMES; i++) {
		fault.key = rt_hash_mix(fault.key) + (uintptr_t)fault.frames[i];
	}
	fault.failed();
}

static void fault_signalled(int number)
{
	if (fault.tracing) { /* The stack is so corrupt that backtrace crashed. */
		fault.tracing = false;
		fault.failed();
	}
	if (tr_fault_text() != NULL) {
		tr_fault_end();
	}
	if (rt_crash_context.what != NULL) {
		rt_crash_add_number(&fault.text, "ended by signal ", (uint64_t)number);
		fault_report(false);
	}
	(void)signal(number, SIG_DFL);
	(void)raise(number);
}

static void fault_ticked(int number)
{
	(void)number;
	if (rt_crash_context.what != NULL && fault.text.size == 0 && ++fault.ticks == TICKS - 1) {
		rt_crash_add(&fault.text, "exceeded --turn-timeout", (struct rt_bytes){0});
		fault_report(true);
	}
}

static void fault_exited(void)
{
	if (rt_crash_context.what != NULL) {
		rt_crash_add(&fault.text, "ended by exit()", (struct rt_bytes){0});
		fault_report(false);
	}
}

static void fault_start_ticks(uint32_t turn_timeout_ms)
{
	const uint32_t ms = turn_timeout_ms / TICKS;
	const struct timespec every = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000L};
	struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGVTALRM};
	timer_t timer;
	event._sigev_un._tid = gettid(); /* sigev_notify_thread_id, which glibc 2.36 lacks */
	RT_ASSERT(timer_create(CLOCK_MONOTONIC, &event, &timer) == 0);
	RT_ASSERT(timer_settime(timer, 0, &(struct itimerspec){every, every}, NULL) == 0);
}

void tr_fault_watch(uint32_t turn_timeout_ms, void (*failed)(void))
{
	static const int ends[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGABRT, SIGALRM};
	/* SA_NODEFER leaves all signals unblocked in a handler, so siglongjmp need not restore the
	 * signal mask. */
	struct sigaction action = {
		.sa_handler = fault_signalled, .sa_flags = SA_ONSTACK | SA_NODEFER | SA_RESTART};
	sigemptyset(&action.sa_mask);
	fault.failed = failed;
	rt_crash_prepare_thread();
	(void)backtrace(fault.frames, 1); /* The first call loads a library, so make it now. */
	for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
		(void)sigaction(ends[i], &action, NULL);
	}
	action.sa_handler = fault_ticked;
	(void)sigaction(SIGVTALRM, &action, NULL);
	(void)atexit(fault_exited);
	fault_start_ticks(turn_timeout_ms);
}

/* crash.c - the handlers of fatal signals and of exit(), which log one line that says which
 * application code was running. */
#include "runtime/base/crash.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "runtime/base/log.h"
#include "runtime/base/printable.h"

#define STACK_BYTES  65536
#define LINE_SECONDS 3

/* glibc's function that registers a destructor for a thread_local object. No header declares it. */
/* NOLINTNEXTLINE(clang-diagnostic-reserved-identifier) */
int __cxa_thread_atexit_impl(void (*run)(void *), void *arg, void *in_object);

_Thread_local struct rt_crash_context rt_crash_context;
_Thread_local bool rt_crash_prepared;
static _Thread_local char own_stack[STACK_BYTES];
static bool reporting;

void rt_crash_add(struct rt_crash_text *text, const char *before, struct rt_bytes bytes)
{
	while (*before != '\0' && text->size < RT_CRASH_TEXT - 1) {
		text->data[text->size++] = *before++;
	}
	for (size_t i = 0; i < bytes.size && text->size < RT_CRASH_TEXT - 1; i++) {
		text->data[text->size++] = (char)bytes.data[i];
	}
	text->data[text->size] = '\0';
}

void rt_crash_add_number(struct rt_crash_text *text, const char *before, uint64_t number)
{
	char digits[20];
	size_t count = (size_t)(rt_put_decimal(digits, number) - digits);
	rt_crash_add(text, before, rt_bytes_of(digits, count));
}

void rt_crash_add_id(struct rt_crash_text *text, const char *before, struct rt_bytes id)
{
	bool printable = rt_is_printable_ascii(id);
	rt_crash_add(text, before, printable ? id : (struct rt_bytes){0});
	for (size_t i = 0; !printable && i < id.size; i++) {
		char digits[2];
		rt_put_hex(digits, rt_bytes_of(id.data + i, 1));
		rt_crash_add(text, "", rt_bytes_of(digits, sizeof(digits)));
	}
}

void rt_crash_add_context(struct rt_crash_text *text, struct rt_crash_context context)
{
	rt_crash_add(text, " in ", rt_bytes_str(context.what));
	if (context.describe != NULL) {
		context.describe(text);
	} else {
		rt_crash_add(text, " of ", context.entity);
		rt_crash_add(text, context.message.size > 0 ? ", " : "", context.message);
	}
}

/* Logs the crash and ends the process. rt_log is not async-signal-safe, which is acceptable only
 * because nothing runs afterwards. If rt_log hangs on a lock that the dying thread holds, the alarm
 * ends the process. */
static void crash_end(struct rt_crash_text *text, struct rt_crash_context context, int number)
{
	static atomic_flag ending = ATOMIC_FLAG_INIT;
	while (atomic_flag_test_and_set(&ending)) {
		(void)pause(); /* The thread that failed first ends the process. */
	}
	(void)signal(SIGALRM, SIG_DFL);
	(void)alarm(LINE_SECONDS);
	if (context.what != NULL) {
		rt_crash_add_context(text, context);
	}
	/* stderr is never unlocked, so that the crash line is the last line of the log. */
	flockfile(stderr);
	rt_log(RT_LOG_ERROR, "crash", "ended by %s", text->data);
	(void)signal(number, SIG_DFL);
	(void)raise(number); /* In a handler, the signal is delivered when the handler returns. */
}

static void on_fault(int number, siginfo_t *info, void *context)
{
	struct rt_crash_text text = {0};
	bool sent = info->si_code <= 0 && info->si_pid != getpid();
	(void)context;
	rt_crash_add_number(&text, "signal ", (uint64_t)number);
	if (sent) {
		rt_crash_add_number(&text, " from process ", (uint64_t)info->si_pid);
	}
	static const struct rt_crash_context nothing;
	crash_end(&text, sent ? nothing : rt_crash_context, number);
}

/* Turns an exit() in application code into SIGABRT, because a supervisor would take an exit status
 * of 0 for a clean shutdown. */
static void crash_on_exit(void *arg)
{
	(void)arg;
	if (rt_crash_context.what != NULL) {
		struct rt_crash_text text = {0};
		rt_crash_add(&text, "exit()", (struct rt_bytes){0});
		crash_end(&text, rt_crash_context, SIGABRT);
	}
}

void rt_crash_prepare_thread(void)
{
	const stack_t stack = {.ss_sp = own_stack, .ss_size = sizeof(own_stack)};
	stack_t old;
	/* Keep an existing signal stack. A sanitizer installs its own, and unmaps whichever stack
	 * it finds when the thread ends. */
	if (sigaltstack(NULL, &old) == 0 && (old.ss_flags & SS_DISABLE) != 0) {
		(void)sigaltstack(&stack, NULL);
	}
	/* Detect exit() with a thread-local destructor, which exit() runs first. An atexit handler
	 * would run only after the destructors of libraries that other threads still use. */
	if (reporting && !rt_crash_prepared) {
		(void)__cxa_thread_atexit_impl(crash_on_exit, NULL, &reporting);
	}
	rt_crash_prepared = true;
}

void rt_crash_install(void)
{
	static const int faults[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGTRAP};
	struct sigaction action = {.sa_sigaction = on_fault, .sa_flags = SA_SIGINFO | SA_ONSTACK};
	sigemptyset(&action.sa_mask);
	for (size_t i = 0; i < sizeof(faults) / sizeof(faults[0]); i++) {
		struct sigaction old;
		if (sigaction(faults[i], NULL, &old) == 0 && old.sa_handler == SIG_DFL) {
			(void)sigaction(faults[i], &action, NULL);
		}
	}
	reporting = true;
}

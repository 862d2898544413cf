/* run.c - sends the calls of a load test, in the open or the closed model. */
#include "cmd/troupe/bench/run.h"

#include <inttypes.h>
#include <math.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include "cmd/troupe/bench/number.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define TICK_NS       (10 * RT_NS_PER_MS) /* polling of ramps, signals and progress */
/* The shortest sleep. Above 10,000 calls/s, a wake-up sends several. */
#define NAP_MIN_NS    100000u
#define LIVE_NS       (500 * RT_NS_PER_MS)
#define PAYLOAD_SMALL 4096u

struct run;

/* The state of one call in flight. From run_take to run_end it belongs to the thread that sends the
 * call or receives its response. */
struct caller {
	struct run *run;
	struct caller *next; /* the next caller in the idle list */
	uint64_t number, due_ns, sent_ns;
	uint32_t operation, stage;
};

struct failure {
	int code; /* TROUPE_OK if no call has failed */
	bool setup;
	uint64_t number;
	char text[TR_REASON_BYTES];
};

struct run {
	const struct tr_options *options;
	const struct tr_plan *plan;
	struct troupe_client *clients[TR_CONNECTIONS_MAX];
	struct caller *callers;
	bool live; /* true if standard error is a terminal */
	/* `setup` is true while the setup calls before the measured load are made. All times count
	 * from began_ns. Both fields change only while no call is in flight. */
	bool setup;
	uint64_t began_ns;

	pthread_mutex_t lock; /* protects all fields below */
	pthread_cond_t changed;
	struct tr_result *result;
	struct tr_counters recent; /* counts since the last progress line */
	struct tr_arrivals arrivals;
	struct caller *idle;
	uint32_t in_flight, allowed;
	uint64_t next_number, end_number, end_ns, told_ns;
	bool stop;
	struct failure first;
};

static atomic_bool interrupted;

static uint64_t run_now(const struct run *run)
{
	return rt_clock_now_ns() - run->began_ns;
}

/* ---- calls; these functions need the lock ---- */

/* Returns when the next call of the open model is due, or TR_NEVER if no call is left. */
static uint64_t run_due(const struct run *run)
{
	bool scheduled = run->plan->open && !run->setup && !run->stop;
	return scheduled && run->arrivals.due_ns < run->end_ns ? run->arrivals.due_ns : TR_NEVER;
}

/* Drops the calls that are more than --timeout late: a real client would have given up on them. */
static void run_drop_overdue(struct run *run, uint64_t now)
{
	uint64_t timeout_ns = run->options->timeout_ms * RT_NS_PER_MS;
	while (now > timeout_ns && run_due(run) < now - timeout_ns) {
		run->result->stages[run->arrivals.stage].dropped++;
		run->result->all.dropped += run->arrivals.stage > 0 ? 1 : 0;
		run->recent.dropped++;
		run->next_number++;
		tr_arrivals_next(&run->arrivals);
	}
}

static void run_follow_stages(struct run *run, uint64_t now)
{
	if (!run->setup && !run->plan->open) {
		double level = ceil(tr_stages_level(&run->plan->stages, now));
		run->allowed = (uint32_t)fmin(level, run->plan->callers);
	}
}

/* Assigns the next call that is due to a free caller. Returns NULL if no call is due or no caller
 * is free. */
static struct caller *run_take(struct run *run, uint64_t now)
{
	bool scheduled = run->plan->open && !run->setup;
	run_drop_overdue(run, now);
	run_follow_stages(run, now);
	if (run->stop || run->in_flight >= run->allowed || run->next_number >= run->end_number ||
		(scheduled ? run_due(run) > now : now >= run->end_ns)) {
		return NULL;
	}
	struct caller *caller = run->idle;
	run->idle = caller->next;
	run->in_flight++;
	caller->number = run->next_number++;
	caller->sent_ns = now;
	caller->due_ns = scheduled ? run->arrivals.due_ns : now;
	caller->stage = scheduled ? run->arrivals.stage : tr_stages_index(&run->plan->stages, now);
	if (scheduled) {
		tr_arrivals_next(&run->arrivals);
	}
	return caller;
}

static void run_fail(
	struct run *run, const struct caller *caller, const struct troupe_answer *answer)
{
	/* Stop unless --keep-going is set, so as not to flood a failed node with calls. */
	run->stop = run->stop || run->setup || !run->plan->keep_going;
	if (run->first.code == TROUPE_OK) {
		run->first = (struct failure){answer->code, run->setup, caller->number, ""};
		snprintf(run->first.text, sizeof(run->first.text), "%s", answer->error);
	}
}

static void run_end(
	struct run *run, struct caller *caller, const struct troupe_answer *answer, uint64_t now)
{
	struct tr_result *result = run->result;
	uint64_t latency_ns = now - caller->due_ns;
	if (answer->code != TROUPE_OK && answer->code != TROUPE_REFUSED) {
		run_fail(run, caller, answer);
	}
	tr_counters_add(&run->recent, answer, latency_ns);
	if (!run->setup && caller->stage > 0) {
		tr_counters_add(&result->all, answer, latency_ns);
		tr_counters_add(&result->operations[caller->operation], answer, latency_ns);
		tr_counters_add(&result->stages[caller->stage], answer, latency_ns);
		rt_hist_add(&result->service, now - caller->sent_ns);
	}
	uint32_t stage = run->setup ? 0 : tr_stages_index(&run->plan->stages, now);
	run->recent.done += answer->code == TROUPE_OK ? 1 : 0;
	if (answer->code == TROUPE_OK && stage > 0) {
		result->all.done++;
		result->operations[caller->operation].done++;
		result->stages[stage].done++;
	}
	caller->next = run->idle;
	run->idle = caller;
	run->in_flight--;
}

static bool run_is_over(const struct run *run, uint64_t now)
{
	return run->in_flight == 0 && (run->stop || run->next_number >= run->end_number ||
					      (now >= run->end_ns && run_due(run) == TR_NEVER));
}

/* ---- calls; these functions are called without the lock ---- */

static void run_send(struct caller *caller);

static void run_answered(void *arg, const struct troupe_answer *answer)
{
	struct caller *caller = arg;
	struct run *run = caller->run;
	uint64_t now = run_now(run);
	pthread_mutex_lock(&run->lock);
	bool was_full = run->in_flight == run->allowed;
	run_end(run, caller, answer, now);
	caller = run_take(run, now);
	/* Wake the scheduling thread. While all callers were busy, it did not time its sleep to end
	 * when the next call is due. */
	if (caller == NULL && ((was_full && run_due(run) != TR_NEVER) || run_is_over(run, now))) {
		pthread_cond_signal(&run->changed);
	}
	pthread_mutex_unlock(&run->lock);
	if (caller != NULL) {
		run_send(caller);
	}
}

static void run_send(struct caller *caller)
{
	struct run *run = caller->run;
	const struct tr_mix *mix = &run->plan->mix;
	char small[PAYLOAD_SMALL];
	char *large = mix->size_max > sizeof(small) ? RT_MUST(malloc(mix->size_max)) : NULL;
	struct tr_drawn drawn;
	tr_mix_draw(mix, run->setup, caller->number, large != NULL ? large : small, &drawn);
	caller->operation = drawn.operation;
	int code = troupe_client_submit(run->clients[caller->number % run->plan->connections],
		&drawn.call, run_answered, caller);
	free(large);
	if (code != TROUPE_OK) {
		const struct troupe_answer own = {.code = code,
			.error = "the client library rejected the call without sending it"};
		pthread_mutex_lock(&run->lock);
		run_end(run, caller, &own, run_now(run));
		pthread_mutex_unlock(&run->lock);
	}
}

/* ---- the calling thread; it holds the lock unless it sends, prints or sleeps ---- */

static void run_progress_text(const struct run *run, uint64_t now, struct pr_buffer *line)
{
	const struct tr_stages *stages = &run->plan->stages;
	pr_buffer_printf(line, "%6.1f s ", (double)now / 1e9);
	if (run->setup) {
		uint32_t entities = run->plan->mix.keys.count;
		uint64_t left = run->end_number - run->next_number + run->in_flight;
		pr_buffer_printf(line, "set-up %3.0f%%", 100 - 100.0 * (double)left / entities);
	} else {
		pr_buffer_printf(line, "%s%7s%s", now < stages->at[0].end_ns ? "warm-up " : "",
			tr_format_count(ceil(tr_stages_level(stages, now))).text,
			run->plan->open ? "/s due" : " callers");
	}
	tr_counters_line(&run->recent, (double)(now - run->told_ns) / 1e9, line);
	if (run_due(run) < now - (now < TICK_NS ? now : TICK_NS)) {
		pr_buffer_printf(line, "  behind %s",
			tr_format_time((double)(now - run_due(run)) / 1e3).text);
	}
}

static void run_print_progress(const struct pr_buffer *line, bool stays)
{
	struct winsize terminal = {0};
	size_t size = line->size;
	if (!stays && ioctl(STDERR_FILENO, TIOCGWINSZ, &terminal) == 0 && terminal.ws_col > 0 &&
		size >= terminal.ws_col) {
		size = terminal.ws_col - 1u; /* A line that wraps cannot be overwritten. */
	}
	if (stays) {
		fprintf(stderr, "%.*s\n", (int)size, line->data);
	} else {
		tr_terminal_progress("%.*s", (int)size, line->data);
	}
}

/* Prints the progress: a new line with --progress, and otherwise over the previous line of a
 * terminal. */
static void run_tell(struct run *run, uint64_t now)
{
	bool stays = run->plan->progress_ns > 0;
	if ((!stays && !run->live) ||
		now - run->told_ns < (stays ? run->plan->progress_ns : LIVE_NS)) {
		return;
	}
	struct pr_buffer line = {0};
	run_progress_text(run, now, &line);
	memset(&run->recent, 0, sizeof(run->recent));
	run->told_ns = now;
	pthread_mutex_unlock(&run->lock);
	run_print_progress(&line, stays);
	pr_buffer_clear(&line);
	pthread_mutex_lock(&run->lock);
}

static void run_send_due(struct run *run, uint64_t now)
{
	run_follow_stages(run, now);
	/* Bound the loop, so that calls that fail at once cannot keep this thread here forever. */
	for (uint32_t left = run->allowed; left > 0; left--) {
		struct caller *caller = run_take(run, run_now(run));
		if (caller == NULL) {
			return;
		}
		pthread_mutex_unlock(&run->lock);
		run_send(caller);
		pthread_mutex_lock(&run->lock);
	}
}

static void run_sleep(struct run *run, uint64_t woke)
{
	uint64_t now = run_now(run), until = now + TICK_NS;
	const struct tr_stages *stages = &run->plan->stages;
	uint64_t border = stages->at[tr_stages_index(stages, now)].end_ns;
	until = !run->setup && border > now && border < until ? border : until;
	if (run->in_flight < run->allowed && run_due(run) < until) {
		until = run_due(run) > woke + NAP_MIN_NS ? run_due(run) : woke + NAP_MIN_NS;
	}
	if (until > now && !run_is_over(run, now)) {
		struct timespec at = {0};
		clock_gettime(CLOCK_MONOTONIC, &at);
		at.tv_nsec += (long)(until - now);
		at.tv_sec += at.tv_nsec / (long)TR_NS_PER_S;
		at.tv_nsec %= (long)TR_NS_PER_S;
		(void)pthread_cond_clockwait(&run->changed, &run->lock, CLOCK_MONOTONIC, &at);
	}
}

static double run_cpu_us(void)
{
	struct timespec spent = {0};
	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &spent);
	return (double)spent.tv_sec * 1e6 + (double)spent.tv_nsec / 1e3;
}

/* Sends the calls from `number` up to end_number, or until the time end_ns. */
static void run_phase(struct run *run, uint64_t number, uint64_t end_number, uint64_t end_ns)
{
	uint64_t warm_ns = run->setup ? TR_NEVER : run->plan->stages.at[0].end_ns, now = 0;
	double cpu_before = -1;
	pthread_mutex_lock(&run->lock);
	run->next_number = number;
	run->end_number = end_number;
	run->end_ns = end_ns;
	run->allowed = run->plan->callers;
	run->told_ns = 0;
	memset(&run->recent, 0, sizeof(run->recent));
	run->began_ns = rt_clock_now_ns();
	for (; !run_is_over(run, now); now = run_now(run)) {
		if (atomic_load(&interrupted) && !run->result->interrupted) {
			run->result->interrupted = true;
			/* End the load now. Calls that were due before now are still sent. */
			run->end_ns = now < end_ns ? now : end_ns;
		}
		cpu_before = cpu_before < 0 && now >= warm_ns ? run_cpu_us() : cpu_before;
		run_send_due(run, now);
		run_tell(run, now);
		run_sleep(run, now);
	}
	if (now > warm_ns) {
		run->result->elapsed_ns = now - warm_ns;
		run->result->cpu_us = cpu_before >= 0 ? run_cpu_us() - cpu_before : 0;
	}
	pthread_mutex_unlock(&run->lock);
	if (run->live && run->plan->progress_ns == 0 && run->told_ns > 0) {
		tr_terminal_clear_progress();
	}
}

static void run_set_up(struct run *run)
{
	const struct tr_mix *mix = &run->plan->mix;
	uint64_t entities = mix->keys.count;
	run->setup = true;
	for (uint32_t i = 0; i < mix->setup.count && !run->stop && !run->result->interrupted; i++) {
		if (mix->setup.at[i].json) {
			tr_terminal_error("set-up: sending %s to %" PRIu64 " entities",
				mix->setup.at[i].name, entities);
		} else {
			tr_terminal_error("opening %" PRIu64 " accounts", entities);
		}
		run_phase(run, i * entities, (i + 1) * entities, TR_NEVER);
	}
	run->setup = false;
}

static void run_load(struct run *run)
{
	const struct tr_plan *plan = run->plan;
	uint64_t end_ns = plan->stages.at[plan->stages.count - 1].end_ns;
	tr_terminal_error("%s for %g s with %s%u callers",
		plan->mix.load.at[0].json ? "calling" : "depositing", (double)end_ns / 1e9,
		plan->open || plan->stages.count > 2 ? "up to " : "", plan->callers);
	tr_arrivals_init(&run->arrivals, &plan->stages, plan->poisson, plan->mix.seed);
	run_phase(run, 0, UINT64_MAX, end_ns);
}

/* Reports the first failed call, if there was one, and returns the exit code. */
static enum tr_exit run_verdict(struct run *run)
{
	if (run->first.code == TROUPE_OK) {
		return TR_DONE;
	}
	const struct troupe_answer answer = {.code = run->first.code, .error = run->first.text};
	char *buffer = RT_MUST(malloc(run->plan->mix.size_max + 1));
	struct tr_drawn drawn;
	tr_mix_draw(&run->plan->mix, run->first.setup, run->first.number, buffer, &drawn);
	fprintf(stderr, "troupe: %s: %s\ntroupe: the first call that failed: %s/%s %s\n",
		run->options->url, troupe_code_name(answer.code), drawn.call.type, drawn.id,
		drawn.call.name);
	enum tr_exit code = tr_client_report(run->options, &answer);
	if (answer.code == TROUPE_NOT_FOUND && !run->plan->mix.load.at[0].json) {
		tr_terminal_error(
			"by default bench deposits to the example type account, which the "
			"nodes of `troupe cluster up 3` have; for a type of your own, give "
			"--type TYPE --command 'NAME JSON'");
	}
	free(buffer);
	return code;
}

static void run_interrupt(int signal)
{
	(void)signal;
	atomic_store(&interrupted, true);
}

static enum tr_exit run_all(struct run *run)
{
	for (uint32_t i = 0; i < run->plan->connections; i++) {
		run->clients[i] = tr_client_open(run->options);
		if (run->clients[i] == NULL) {
			return TR_USAGE;
		}
	}
	/* With SA_RESETHAND, a second SIGINT ends the process at once. */
	const struct sigaction once = {
		.sa_handler = run_interrupt, .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};
	struct sigaction before;
	sigaction(SIGINT, NULL, &before);
	sigaction(SIGINT, before.sa_handler == SIG_IGN ? NULL : &once, NULL);
	/* The default timer slack delays wake-ups by up to 50 us, which would count as latency. */
	prctl(PR_SET_TIMERSLACK, 1UL, 0UL, 0UL, 0UL);
	run_set_up(run);
	if (!run->stop && !run->result->interrupted) {
		run_load(run);
	}
	sigaction(SIGINT, &before, NULL);
	return run_verdict(run);
}

enum tr_exit tr_run(
	const struct tr_options *options, const struct tr_plan *plan, struct tr_result *out)
{
	struct run *run = RT_MUST(calloc(1, sizeof(*run)));
	run->options = options;
	run->plan = plan;
	run->result = out;
	run->live = isatty(STDERR_FILENO) == 1;
	run->callers = RT_MUST(calloc(plan->callers, sizeof(*run->callers)));
	for (uint32_t i = 0; i < plan->callers; i++) {
		run->callers[i] = (struct caller){.run = run, .next = run->idle};
		run->idle = &run->callers[i];
	}
	pthread_mutex_init(&run->lock, NULL);
	pthread_cond_init(&run->changed, NULL);
	enum tr_exit code = run_all(run);
	for (uint32_t i = 0; i < plan->connections; i++) {
		troupe_client_close(run->clients[i]);
	}
	pthread_cond_destroy(&run->changed);
	pthread_mutex_destroy(&run->lock);
	free(run->callers);
	free(run);
	return code;
}

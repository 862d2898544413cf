/* command.c - troupe work: loads the modules, and supervises the child processes that run them
 * (work.h), or starts a worker program. */
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/wait.h>
#include <unistd.h>

#include "actors/module/module_code.h"
#include "actors/system/progress.h"
#include "cmd/applications.h"
#include "cmd/settings/values.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/flags.h"
#include "cmd/troupe/terminal.h"
#include "cmd/troupe/work/hello.h"
#include "cmd/troupe/work/supervisor.h"
#include "cmd/troupe/work/work.h"
#include "proto/client/link.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "runtime/base/memory.h"
#include "runtime/base/text.h"

#define MEMORY_BYTES        (UINT64_C(256) << 20)
#define TURN_TIMEOUT_MS     3000u
#define TURN_TIMEOUT_MIN_MS 100u
#define LABEL_BYTES         64u
#define NAME_BYTES          128u
#define STOP_MS             5000u
#define HEARTBEAT_NS        250000000
#define SILENT_MS           5000u /* a process manager is not ready after so long a silence */
#define PAUSE_MS            100u  /* before restarting a child that ended unexpectedly */

struct work_child {
	const char *runs;
	int (*run)(const struct tr_work *work); /* NULL if this child is not needed */
	pid_t pid;                              /* 0 if the child is not running */
};

/* ---- options and modules ---- */
static rt_err work_read_environment(
	struct tr_work *work, const struct tr_options *options, struct rt_errinfo *info)
{
	const char *turn_timeout = rt_text_getenv("TROUPE_PATIENCE");
	struct tr_options given = {.work.turn_timeout_ms = options->work.turn_timeout_ms};
	if (given.work.turn_timeout_ms == 0 && turn_timeout[0] != '\0' &&
		tr_flag_set(&given,
			tr_flag_find("turn-timeout", strlen("turn-timeout"), options->command),
			turn_timeout, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL, "TROUPE_PATIENCE");
	}
	work->turn_timeout_ms = given.work.turn_timeout_ms != 0
					? (uint32_t)given.work.turn_timeout_ms
					: TURN_TIMEOUT_MS;
	if (work->turn_timeout_ms < TURN_TIMEOUT_MIN_MS) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s must be at least 0.1 seconds, but is %g",
			options->work.turn_timeout_ms != 0 ? "--turn-timeout" : "TROUPE_PATIENCE",
			work->turn_timeout_ms / 1000.0);
	}
	work->rehearsal = rt_text_getenv("TROUPE_REHEARSAL")[0] != '\0';
	work->label = rt_text_getenv("TROUPE_RELEASE");
	if (strlen(work->label) > LABEL_BYTES || !pr_utf8_valid(rt_bytes_str(work->label))) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"TROUPE_RELEASE: expected at most %u bytes of UTF-8, found %zu",
			LABEL_BYTES, strlen(work->label));
	}
	return RT_OK;
}

static rt_err work_read_options(
	struct tr_work *work, const struct tr_options *options, struct rt_errinfo *info)
{
	const struct cmd_value_range bytes = {.bytes = true, .min = 1, .max = UINT64_MAX};
	const char *name = options->work.name;
	work->memory_bytes = rt_memory_share(MEMORY_BYTES);
	if (options->work.memory != NULL && cmd_value_number(&bytes, &work->memory_bytes,
						    options->work.memory, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL, "--memory");
	}
	RT_TRY(work_read_environment(work, options, info));
	if (name != NULL && (name[0] == '\0' || strlen(name) > NAME_BYTES ||
				    !pr_utf8_valid(rt_bytes_str(name)))) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--name: expected 1 to %u bytes of UTF-8, found %zu: \"%.60s\"", NAME_BYTES,
			strlen(name), name);
	}
	if (tr_addresses_init(&work->shared->addresses, options->url, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL,
			work->rehearsal                                ? "TROUPE_REHEARSAL"
			: options->url == rt_text_getenv("TROUPE_URL") ? "TROUPE_URL"
								       : "--url");
	}
	return RT_OK;
}

static rt_err work_read_credentials(struct tr_work *work, struct rt_errinfo *info)
{
	struct tr_addresses *addresses = &work->shared->addresses;
	struct pr_trust trust;
	if (work->rehearsal) {
		return RT_OK;
	}
	RT_TRY(pr_token_source_init(&work->token, NULL, info));
	addresses->has_token = work->token.text[0] != '\0';
	for (uint32_t i = 0; i < addresses->given; i++) {
		RT_TRY(pr_credentials_check_url(
			work->token.text, NULL, addresses->at[i].url, info));
	}
	RT_TRY(pr_trust_init(&trust, NULL, NULL, info));
	work->tls = pr_link_trust(&trust, info);
	work->ca_file = trust.file;
	pr_trust_done(&trust);
	return work->tls != NULL ? RT_OK : RT_E_INVAL;
}

static void work_declare(
	struct tr_work *work, const struct tr_options *options, struct pr_buffer *said)
{
	char host[HOST_NAME_MAX + 1] = "";
	const char *file = basename(options->work.modules.at[0]);
	(void)gethostname(host, sizeof(host) - 1);
	if (options->work.name != NULL) {
		snprintf(work->name, sizeof(work->name), "%s", options->work.name);
	} else {
		snprintf(work->name, sizeof(work->name), "%.*s@%.48s:%d", (int)strcspn(file, "."),
			file, host, work->parent);
	}
	tr_hello_begin(&work->hello, work->name, work->turn_timeout_ms);
	for (uint32_t i = 0; i < ac_registry_count(work->registry); i++) {
		const struct ac_type *type = ac_registry_at(work->registry, i);
		const struct troupe_aggregate *aggregate = ac_type_aggregate(type);
		if (aggregate != &ac_progress_aggregate) {
			tr_hello_add(&work->hello, type, work->label);
			pr_buffer_printf(said, ", aggregate %s", aggregate->name);
			work->type_count++;
		}
	}
}

/* Registers the built-in aggregates, so that process managers can read their events and replies, as
 * they can in a node. */
static rt_err work_know_built_in(struct tr_work *work, struct rt_errinfo *info)
{
	struct ac_registry *built_in = ac_registry_new();
	rt_err err = cmd_applications_add(built_in, true, info);
	for (uint32_t i = 0; err == RT_OK && i < ac_registry_count(built_in); i++) {
		const struct troupe_aggregate *aggregate =
			ac_type_aggregate(ac_registry_at(built_in, i));
		if (ac_registry_find(work->registry, rt_bytes_str(aggregate->name)) == NULL) {
			err = ac_registry_add(work->registry, aggregate, info);
		}
	}
	ac_registry_free(built_in);
	return err;
}

static rt_err work_add_process(
	struct tr_work *work, const struct troupe_process *process, struct rt_errinfo *info)
{
	if (work->process_count == TR_PROCESSES_MAX) {
		return rt_errinfo_set(info, RT_E_FULL,
			"a worker can run at most %u process managers", TR_PROCESSES_MAX);
	}
	if (work->process_count == 0) {
		RT_TRY(work_know_built_in(work, info));
	}
	for (const char *const *type = process->types; *type != NULL; type++) {
		if (ac_registry_find(work->registry, rt_bytes_str(*type)) == NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"process manager %s reads events of %s: also give the --module "
				"that defines that aggregate",
				process->name, *type);
		}
	}
	RT_ARRAY_GROW(work->processes, work->process_cap, work->process_count + 1);
	work->processes[work->process_count++] = process;
	return RT_OK;
}

static rt_err work_load(struct tr_work *work, const struct tr_options *options,
	struct pr_buffer *said, struct rt_errinfo *info)
{
	for (uint32_t i = 0; i < options->work.modules.count; i++) {
		char path[PATH_MAX];
		RT_TRY(cmd_value_path(options->work.modules.at[i], path, sizeof(path), info));
		RT_TRY(ac_registry_load(work->registry, path, info));
		uint64_t code;
		RT_TRY(ac_module_digest(path, &code, info));
		work->code += code;
	}
	work_declare(work, options, said);
	bool shows = ac_registry_projection_count(work->registry) > 0;
	for (uint32_t i = 0; i < ac_registry_application_count(work->registry); i++) {
		const struct troupe_application *application =
			ac_registry_application_at(work->registry, i);
		const struct troupe_process *const *process = application->processes;
		for (; !work->rehearsal && process != NULL && *process != NULL; process++) {
			RT_TRY(work_add_process(work, *process, info));
			pr_buffer_printf(said, ", process manager %s", (*process)->name);
		}
		shows = shows || application->models != NULL || application->routes != NULL;
	}
	if (shows && !work->rehearsal) {
		rt_log(RT_LOG_INFO, "work",
			"projections, read models and routes do not run here: trouped --roles view "
			"--feed %s --module %s serves them",
			work->shared->addresses.at[0].url, options->work.modules.at[0]);
	}
	if (said->size == 0) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "no module has an aggregate or a process manager");
	}
	rt_log(RT_LOG_INFO, "work", "runs %.*s", (int)said->size - 2, said->data + 2);
	return RT_OK;
}

/* ---- children ---- */
static bool work_start_child(const struct tr_work *work, struct work_child *child)
{
	pid_t pid = fork();
	if (pid == 0) {
		(void)prctl(PR_SET_PDEATHSIG, SIGKILL);
		/* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread calls it */
		exit(getppid() == work->parent ? child->run(work) : TR_DONE);
	}
	if (pid < 0) {
		rt_log(RT_LOG_ERROR, "work", "cannot start the child process for the %s: %m",
			child->runs);
		return false;
	}
	child->pid = pid;
	return true;
}

static void work_stop_child(struct work_child *child, uint32_t within_ms)
{
	if (child->pid != 0) {
		(void)kill(child->pid, SIGTERM);
		for (uint32_t ms = 0; waitpid(child->pid, NULL, WNOHANG) == 0; ms++) {
			if (ms == within_ms) {
				rt_log(RT_LOG_WARN, "work",
					"the child process for the %s did not stop in time; "
					"killing it",
					child->runs);
				(void)kill(child->pid, SIGKILL);
			}
			if (ms % 250 == 249) {
				tr_supervisor_send_heartbeat(false);
			}
			uv_sleep(1);
		}
		child->pid = 0;
	}
}

/* Starts or restarts the child process, if it has work to do and is not running. Returns TR_DONE
 * unless `troupe work` must exit. */
static enum tr_exit work_keep_child(struct tr_work *work, struct work_child *child)
{
	int status = 0;
	if (child->pid != 0 && waitpid(child->pid, &status, WNOHANG) == child->pid) {
		int code = WIFEXITED(status) ? WEXITSTATUS(status) : -1;
		child->pid = 0;
		work->restarted = true;
		if (code == TR_USAGE || code == TR_DENIED) {
			return (enum tr_exit)code;
		}
		if (code != TR_EXIT_RESTART) {
			rt_log(RT_LOG_ERROR, "work",
				"the child process for the %s ended %s %d; restarting it",
				child->runs, code < 0 ? "by signal" : "with code",
				code < 0 ? WTERMSIG(status) : code);
			uv_sleep(PAUSE_MS);
		}
	}
	return child->run == NULL || child->pid != 0 || work_start_child(work, child)
		       ? TR_DONE
		       : TR_UNAVAILABLE;
}

/* Sends a heartbeat unless the aggregates' loop is blocked. A process manager that hangs needs no
 * such check, because that is a fault (fault.h). */
static void work_send_heartbeat(const struct tr_work *work)
{
	const uint64_t now_ms = rt_clock_now_ms();
	bool ready = work->type_count == 0 || work->shared->serving;
	for (uint32_t i = 0; i < work->process_count; i++) {
		const uint64_t polled_ms = work->shared->polled_ms[i];
		ready = ready && polled_ms != 0 && polled_ms + SILENT_MS > now_ms;
	}
	if (work->type_count == 0 || work->shared->stepped_ms + UINT64_C(2) * TR_STEP_MS > now_ms) {
		tr_supervisor_send_heartbeat(ready);
	}
}

static enum tr_exit work_supervise(struct tr_work *work)
{
	struct work_child sessions = {
		"aggregates", work->type_count > 0 ? tr_sessions_run : NULL, 0};
	struct work_child reactions = {
		"process managers", work->process_count > 0 ? tr_process_managers_run : NULL, 0};
	enum tr_exit code = TR_DONE;
	sigemptyset(&work->stops);
	sigaddset(&work->stops, SIGTERM);
	sigaddset(&work->stops, SIGINT);
	sigset_t awaited = work->stops;
	sigaddset(&awaited, SIGCHLD);
	sigaddset(&awaited, SIGUSR1);
	(void)pthread_sigmask(SIG_BLOCK, &awaited, NULL);
	/* This process may have inherited SIG_IGN for these signals. */
	(void)signal(SIGCHLD, SIG_DFL);
	(void)signal(SIGTERM, SIG_DFL);
	for (int number = 0; number != SIGTERM && number != SIGINT;
		number =
			sigtimedwait(&awaited, NULL, &(struct timespec){.tv_nsec = HEARTBEAT_NS})) {
		if (number == SIGUSR1) {
			/* Restart the child `reactions`, so that its clients get the nodes' new
			 * addresses. */
			work_stop_child(&reactions, STOP_MS);
		}
		code = work_keep_child(work, &sessions);
		code = code == TR_DONE ? work_keep_child(work, &reactions) : code;
		if (code != TR_DONE) {
			break;
		}
		work_send_heartbeat(work);
	}
	tr_supervisor_send_heartbeat(false);
	work_stop_child(&reactions, STOP_MS);
	work_stop_child(&sessions, STOP_MS + TR_DRAIN_MS);
	return code;
}

static enum tr_exit work_run_modules(const struct tr_options *options)
{
	struct tr_work work = {.registry = ac_registry_new(), .parent = getpid()};
	struct rt_errinfo info = {0};
	struct pr_buffer said = {0};
	enum tr_exit code = TR_USAGE;
	RT_ASSERT(getrandom(&work.instance, sizeof(work.instance), 0) == sizeof(work.instance));
	work.shared = mmap(NULL, sizeof(*work.shared), PROT_READ | PROT_WRITE,
		MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	RT_ASSERT(work.shared != MAP_FAILED);
	tr_fault_count_in(&work.shared->faults);
	if (work_read_options(&work, options, &info) == RT_OK &&
		work_read_credentials(&work, &info) == RT_OK &&
		work_load(&work, options, &said, &info) == RT_OK) {
		code = work_supervise(&work);
	} else {
		tr_terminal_error("%s", info.text);
	}
	pr_buffer_clear(&said);
	free(work.hello.data);
	free(work.processes);
	rt_tls_free(work.tls);
	munmap(work.shared, sizeof(*work.shared));
	ac_registry_free(work.registry);
	return code;
}

/* Replaces this process with the program after "--". */
static enum tr_exit work_run_program(const struct tr_options *options)
{
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): there is no other thread */
	RT_ASSERT(options->url == NULL || setenv("TROUPE_URL", options->url, 1) == 0);
	(void)signal(SIGPIPE, SIG_DFL);
	(void)execvp(options->up.rest[0], (char *const *)(uintptr_t)options->up.rest);
	return TR_FAIL(TR_USAGE, "cannot run %s: %m", options->up.rest[0]);
}

enum tr_exit tr_work(const struct tr_options *options)
{
	const bool is_program = options->up.rest_count > 0;
	if (is_program == (options->work.modules.count > 0)) {
		return TR_FAIL(TR_USAGE, "work needs --module FILE.so or a program after --%s",
			is_program ? ", not both" : "");
	}
	if (is_program && (options->work.memory != NULL || options->work.name != NULL ||
				  options->work.turn_timeout_ms != 0)) {
		return TR_FAIL(TR_USAGE, "--memory, --name and --turn-timeout apply only to "
					 "modules; set them in the program");
	}
	if (options->work.stuck_ms != 0 && options->work.stuck_ms < TR_STEP_MS) {
		return TR_FAIL(TR_USAGE, "--stuck-after must be at least 1s, but is %ums",
			(unsigned)options->work.stuck_ms);
	}
	rt_log_set_level(RT_LOG_INFO);
	enum tr_exit (*run)(const struct tr_options *) =
		is_program ? work_run_program : work_run_modules;
	const bool is_group =
		is_program || options->work.workers != NULL || options->work.health != NULL;
	/* A rehearsal takes one worker, and may run beside the group that has the probes' port. */
	return is_group && rt_text_getenv("TROUPE_REHEARSAL")[0] == '\0'
		       ? tr_supervisor_run(options, run)
		       : run(options);
}

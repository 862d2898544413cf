/*
 * modules.c - runs the process managers of the node's C modules. This file plays the worker for
 * each of them: it takes the messages of an internal session (sessions.c), and calls the module's
 * functions through process/job.h.
 *
 * Such a process manager is not a registered consumer, so it cannot be paused, and its release
 * number is always 1.
 */
#include "actors/consumer/process/gate.h"
#include "actors/consumer/process/job.h"
#include "actors/consumer/runs/runs_core.h"
#include "actors/module/module_code.h"
#include "proto/field.h"
#include "proto/utf8.h"
#include "runtime/base/log.h"

/* No run starts while this many of the process manager's commands are pending on this thread. */
#define COMMANDS_MAX 8192u

/* ---- running the module's functions ---- */

static void module_send(struct ac_run *run, Troupe__Runs__ToNode *message)
{
	message->seen = run->job != NULL ? run->job->outcomes : 0;
	ac_run_session_take(run, message);
}

static char *module_text(struct ac_run *run, struct rt_bytes text)
{
	return RT_MUST(rt_arena_copy(&ac_run_engine(run)->arena, rt_bytes_chars(text), text.size));
}

static void module_send_command(struct ac_run *run, const struct pr_call *in)
{
	Troupe__Runs__ToNode command = TROUPE__RUNS__TO_NODE__INIT;
	if (!pr_utf8_valid(in->type) || !pr_utf8_valid(in->name)) {
		ac_run_halt(run, false, "the type and the name of a command must be UTF-8");
		return;
	}
	command.op = run->claim_count;
	command.type = module_text(run, in->type);
	command.id = ac_binary(in->id);
	command.name = module_text(run, in->name);
	command.payload = ac_binary(in->payload);
	module_send(run, &command);
}

/* Passes to the engine the commands that the module's `react` or `outcome` function has issued, and
 * then says whether the run waits or has ended. The loop stops if the run halts (run->session
 * becomes NULL), because a halt frees the remaining commands. */
static void module_report(struct ac_run *run, rt_err err, const struct rt_errinfo *info)
{
	struct ac_jobs *jobs = &run->partition->manager->module->jobs;
	struct ac_calls fresh = jobs->fresh;
	Troupe__Runs__ToNode last = TROUPE__RUNS__TO_NODE__INIT;
	jobs->fresh = (struct ac_calls){0};
	if (err != RT_OK) {
		ac_run_halt(run, false, "%s", info->text);
	}
	while (run->session != NULL && fresh.count > 0) {
		module_send_command(run, &ac_calls_take(&fresh)->in);
	}
	if (run->session != NULL) {
		last.kind = run->job != NULL && run->job->orders != NULL ? AC_OP(IDLE) : AC_OP(END);
		last.flags = AC_FLAG_STRICT;
		module_send(run, &last);
	}
}

static void module_react(struct ac_module *module, struct ac_run *run)
{
	struct rt_errinfo info = {0};
	uint8_t *bytes = RT_MUST(malloc(run->page.size + 1));
	rt_bytes_put(bytes, run->page);
	rt_err err = ac_projection_page_read(&module->page, bytes, run->page.size);
	RT_ASSERT(err == RT_OK && module->page.count == 1); /* This node built the page. */
	err = ac_job_react(&module->jobs, &module->page.events[0], &run->job, &info);
	module_report(run, err, &info);
}

static void module_take_outcome(
	struct ac_module *module, struct ac_run *run, const Troupe__Runs__ToWorker *message)
{
	struct ac_job *job = run->job;
	struct ac_job_command *command = job->orders;
	struct rt_errinfo info = {0};
	for (uint32_t number = job->told; number < message->op; number++) {
		command = command->next;
	}
	job->outcomes++;
	command->over = message->outcome != AC_OUTCOME(ABANDONED);
	ac_call_refuse(&command->call, message->code, message->error, ac_bytes(message->payload));
	command->call.out.seq = message->seq;
	module->refused += message->outcome == AC_OUTCOME(REFUSED);
	module_report(run, ac_job_deliver_outcomes(&module->jobs, job, &info), &info);
}

void ac_module_serve(struct ac_run_session *session)
{
	struct ac_module *module = session->manager->module;
	struct ac_runs *runs = session->manager->runs;
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, &runs->arena};
	struct pr_buffer work = session->out;
	struct rt_bytes rest = rt_bytes_of(work.data, work.size);
	struct pr_field field;
	session->out = (struct pr_buffer){.limit = work.limit};
	session->starts = 0;
	while (pr_field_next(&rest, &field) > 0) {
		rt_arena_reset(&runs->arena);
		const Troupe__Runs__ToWorker *message = RT_MUST(troupe__runs__to_worker__unpack(
			&allocator, field.bytes.size, field.bytes.data));
		struct ac_run *run = ac_run_session_run(session, message->run);
		if (run != NULL && message->kind == AC_TELL(START)) {
			module_react(module, run);
		} else if (run != NULL && message->kind == AC_TELL(OUTCOME)) {
			module_take_outcome(module, run, message);
		}
	}
	if (work.size > 0) {
		ac_run_sessions_wake_ready(session->manager);
	}
	pr_buffer_clear(&work);
	if (session->warning != NULL) {
		rt_log(RT_LOG_WARN, "process", "%s %s", session->manager->name, session->warning);
		free(session->warning);
		session->warning = NULL;
	}
}

bool ac_module_is_full(const struct ac_module *module)
{
	return module->jobs.open >= COMMANDS_MAX;
}

void ac_module_drop_job(struct ac_run *run)
{
	if (run->job != NULL) {
		ac_job_free(run->job);
		run->job = NULL;
	}
}

/* ---- substitutes for a worker's Join and registration ---- */

Troupe__Consumer__Registration *ac_module_registration(
	const struct ac_module *module, const Troupe__Consumer__Table *registry)
{
	Troupe__Consumer__Release release = TROUPE__CONSUMER__RELEASE__INIT, *releases = &release;
	Troupe__Consumer__Registration registration = TROUPE__CONSUMER__REGISTRATION__INIT;
	release.number = release.version = 1;
	release.n_types = module->join.n_types;
	release.types = module->join.types;
	release.tag = module->join.tag;
	registration.created_ms = ac_module_wait_since_ms(module, registry);
	registration.n_releases = 1;
	registration.releases = &releases;
	return pr_copy(&registration.base, NULL);
}

static void module_init(
	struct ac_module *module, const struct troupe_process *process, struct ac_runs *runs)
{
	Troupe__Consumers__Join *join = &module->join;
	module->runs = runs;
	ac_jobs_init(&module->jobs, process, runs->options.registry, NULL);
	module->likeness = ac_module_likeness(process);
	troupe__consumers__join__init(join);
	join->version = 1;
	join->worker = (char *)(uintptr_t)"the node";
	join->tag = process->tag != NULL ? (char *)(uintptr_t)process->tag : join->tag;
	join->types = (char **)(uintptr_t)process->types;
	while (process->types[join->n_types] != NULL) {
		join->n_types++;
	}
}

/* ---- life cycle ---- */

void ac_modules_init(struct ac_runs *runs)
{
	const struct ac_registry *registry = runs->options.registry;
	const struct troupe_process *process;
	uint32_t count = 0;
	while (ac_process_at(registry, count) != NULL) {
		count++;
	}
	runs->modules = RT_MUST(calloc(count + 1, sizeof(*runs->modules)));
	runs->module_count = 0;
	for (uint32_t i = 0; (process = ac_process_at(registry, i)) != NULL; i++) {
		/* If two process managers share a name, only the first can run; the registry has
		 * already warned of that. */
		if (ac_registry_module_of(process) != NULL &&
			ac_modules_find(runs, process->name) == NULL) {
			module_init(&runs->modules[runs->module_count++], process, runs);
		}
	}
}

void ac_modules_done(struct ac_runs *runs)
{
	for (uint32_t i = 0; i < runs->module_count; i++) {
		ac_jobs_done(&runs->modules[i].jobs);
		ac_projection_page_done(&runs->modules[i].page);
	}
	free(runs->modules);
}

struct ac_module *ac_modules_find(const struct ac_runs *runs, const char *name)
{
	for (uint32_t i = 0; i < runs->module_count; i++) {
		if (strcmp(runs->modules[i].jobs.process->name, name) == 0) {
			return &runs->modules[i];
		}
	}
	return NULL;
}

void ac_modules_run(struct ac_runs *runs)
{
	if (TAILQ_EMPTY(&runs->led) || runs->module_count == 0) {
		return;
	}
	if (!ac_gate_open(runs->options.registry, &runs->requests, &runs->gate_ms)) {
		for (uint32_t i = 0; i < runs->module_count; i++) {
			ac_module_wait_note(&runs->modules[i]);
		}
		return;
	}
	for (struct ac_module *module = runs->modules; module < runs->modules + runs->module_count;
		module++) {
		struct ac_manager *manager =
			module->manager != NULL ? module->manager
						: ac_manager_new(runs, module->jobs.process->name);
		if (manager->session_count == 0) {
			Troupe__Runs__Open open = TROUPE__RUNS__OPEN__INIT;
			open.worker = runs->id;
			open.release = 1;
			(void)ac_run_session_new(manager, &open, pr_copy(&module->join.base, NULL),
				&(struct pr_call){0});
		}
	}
}

/* job.c - runs one uploaded or resumed load, retrying while the cluster is unavailable. */
#include "cmd/examples/flight_loader/job.h"

#include <stdio.h>

#include "cmd/examples/flight/leg.h"
#include "cmd/examples/flight_loader/report.h"
#include "cmd/trouped/http/upload.h"
#include "proto/client/monotonic.h"
#include "proto/client/pending.h"
#include "runtime/base/log.h"

#define AGAIN_AFTER_MS 500

static const struct ld_plan unread;

/* Opens a client with the sender's permissions, never the node's. Returns NULL, with the reason in
 * `error`, on failure. */
static struct troupe_client *job_open_client(const struct td_job *job, char error[LD_TEXT_BYTES])
{
	const struct td_jobs *jobs = job->jobs;
	const struct troupe_client_options options = {.url = jobs->url};
	struct troupe_credentials credentials = {.token = job->token};
	char as[sizeof(PR_TOKEN_AS) + LD_NAME_CHARS];
	if (strchr(job->settings.by, '#') != NULL) {
		snprintf(error, LD_TEXT_BYTES,
			"a load can outlast a JWT; use a token of troupe token add");
		return NULL;
	}
	if (jobs->local) {
		snprintf(as, sizeof(as), PR_TOKEN_AS "%s", job->settings.by);
		credentials.token = as;
	} else if (job->settings.by[0] != '\0' && job->token[0] == '\0') {
		snprintf(error, LD_TEXT_BYTES,
			"interrupted by a restart of this node, which does not store the sender's "
			"token");
		return NULL;
	}
	struct troupe_client *client =
		troupe_client_open_with(&options, &credentials, error, LD_TEXT_BYTES);
	if (client == NULL) {
		rt_log(RT_LOG_ERROR, "loads", "%s: %s", jobs->url, error);
	}
	return client;
}

/* ---- responses ------------------------------------------------------------------------------- */

static void job_respond(struct td_job *job, int status, struct pr_buffer *json)
{
	if (job->later != NULL) {
		td_upload_respond(job->later, status, json->data, json->size);
		job->later = NULL;
	}
	pr_buffer_clear(json);
}

void td_job_fail(struct td_job *job, int status, const char *text)
{
	struct pr_buffer json = {0};
	pr_buffer_str(&json, "{\"error\":");
	pr_buffer_json_string(&json, rt_bytes_str(text));
	pr_buffer_str(&json, "}");
	job_respond(job, status, &json);
}

static int job_status_of(rt_err err)
{
	return err == RT_E_INVAL || err == RT_E_TOOLARGE || err == RT_E_CORRUPT ? 422 : 503;
}

/* ---- a load --------------------------------------------------------------------------------- */

static void on_progress(void *arg, const struct ld_counters *counters)
{
	struct td_job *job = arg;
	pthread_mutex_lock(&job->jobs->lock);
	job->counters = *counters;
	pthread_mutex_unlock(&job->jobs->lock);
}

/* Waits before a retry. Returns false if the node is stopping. */
static bool wait_to_repeat(struct td_jobs *jobs)
{
	const struct timespec until = pr_wait_until(AGAIN_AFTER_MS);
	pthread_mutex_lock(&jobs->lock);
	while (!atomic_load(&jobs->stopping) &&
		pthread_cond_timedwait(&jobs->stopped, &jobs->lock, &until) == 0) {
	}
	pthread_mutex_unlock(&jobs->lock);
	return !atomic_load(&jobs->stopping);
}

static bool may_repeat(int code)
{
	return pr_may_retry((uint32_t)code) || code >= TROUPE_E_CONNECT;
}

static void job_finish(struct td_job *job, const struct ld_plan *plan, int code, const char *error)
{
	struct rt_errinfo info = {0};
	struct pr_buffer report = {0};
	ld_report(&report, code == TROUPE_OK ? "done" : "failed", plan, &job->counters,
		code == TROUPE_OK ? NULL : error);
	if (ld_dir_finish(&job->load_dir, &report, &info) != RT_OK) {
		rt_log(RT_LOG_ERROR, "loads", "load %s: cannot write its report: %s", job->id,
			info.text);
	}
	pr_buffer_clear(&report);
}

/* Restarts the load whenever the cluster was unreachable. Command ids prevent duplicates. */
static void job_execute(struct td_job *job, const struct ld_plan *plan)
{
	char error[LD_TEXT_BYTES] = "";
	struct ld_run run = {.plan = plan,
		.client = job_open_client(job, error),
		.progress = on_progress,
		.arg = job,
		.stop = &job->jobs->stopping};
	if (run.client == NULL) {
		job_finish(job, plan, TROUPE_INTERNAL, error);
		return;
	}
	if (!flight_uuid_read(run.id, job->id)) {
		troupe_client_close(run.client);
		return;
	}
	int code = TROUPE_OK;
	do {
		struct ld_counters counters = {0};
		code = ld_load_run(&run, &counters, error);
		on_progress(job, &counters);
	} while (may_repeat(code) && wait_to_repeat(job->jobs));
	troupe_client_close(run.client);
	if (!may_repeat(code)) {
		job_finish(job, plan, code, error);
	}
}

/* Appends the first error that prevents the files from being loaded. Warnings are skipped. */
static void write_cause(struct pr_buffer *out, const struct ld_plan *plan)
{
	const struct ld_kind *kind = plan->kinds.list;
	while (kind + 1 < plan->kinds.list + plan->kinds.count &&
		flight_code_severity(kind->first.code) == FLIGHT_WARNING) {
		kind++;
	}
	pr_buffer_printf(out,
		"%s, line %u: ", ld_plan_of_assignment(kind->first.code) ? "assignment" : "ssim",
		kind->first.line);
	ld_kind_print(out, kind);
}

/* Accepts the load, which from now on is resumed after a crash. Returns false after responding with
 * an error. */
static bool job_promise(struct td_job *job, const struct ld_plan *plan)
{
	struct rt_errinfo info = {0};
	struct pr_buffer json = {0};
	if (!ld_plan_good(plan, job->settings.lenient)) {
		struct pr_buffer cause = {0};
		write_cause(&cause, plan);
		pr_buffer_str(&json, "{\"error\":");
		pr_buffer_json_string(&json, rt_bytes_of(cause.data, cause.size));
		pr_buffer_clear(&cause);
		pr_buffer_str(&json, ",\"diagnostics\":");
		ld_report_diagnostics(&json, plan);
		pr_buffer_str(&json, "}");
		job_respond(job, 422, &json);
		return false;
	}
	if (ld_dir_commit(&job->load_dir, &job->settings, &info) != RT_OK) {
		td_job_fail(job, 503, info.text);
		return false;
	}
	return true;
}

static void respond_promised(struct td_job *job)
{
	struct pr_buffer json = {0};
	pr_buffer_printf(&json, "{\"loadId\":\"%s\"}", job->id);
	job_respond(job, 202, &json);
}

static void show_plan(struct td_job *job, const struct ld_plan *plan)
{
	pthread_mutex_lock(&job->jobs->lock);
	job->plan = plan;
	pthread_mutex_unlock(&job->jobs->lock);
}

static void forget_plan(struct td_job *job)
{
	pthread_mutex_lock(&job->jobs->lock);
	job->told = true;
	pthread_mutex_unlock(&job->jobs->lock);
}

/* Resumes a load that was accepted before a restart. */
static void resume_load(struct td_job *job, const struct ld_files *files)
{
	struct rt_errinfo info = {0};
	struct ld_plan *plan = NULL;
	if (ld_plan_make(files, &plan, &info) == RT_OK && plan->row_count == 0) {
		struct pr_buffer cause = {0};
		write_cause(&cause, plan);
		pr_buffer_add(&cause, "", 1);
		job_finish(job, plan, TROUPE_REFUSED, cause.failed ? "out of memory" : cause.data);
		pr_buffer_clear(&cause);
	} else if (plan != NULL) {
		show_plan(job, plan);
		job_execute(job, plan);
	} else {
		rt_log(RT_LOG_ERROR, "loads", "%s: %s", job->id, info.text);
		job_finish(job, &unread, TROUPE_INTERNAL, info.text);
	}
	forget_plan(job);
	ld_plan_free(plan);
}

static void begin_load(struct td_job *job, const struct ld_files *files)
{
	struct rt_errinfo info = {0};
	struct ld_plan *plan = NULL;
	rt_err err = ld_dir_store(&job->load_dir, job->files[0], job->files[1], &info);
	if (err == RT_E_EXISTS) { /* a retry with the same Idempotency-Key */
		forget_plan(job);
		if (ld_dir_same(&job->load_dir, job->files[0], job->files[1])) {
			respond_promised(job);
		} else {
			td_job_fail(job, 422,
				"this Idempotency-Key was used before with different files; a new "
				"request needs a new key");
		}
		return;
	}
	if (err == RT_OK) {
		err = ld_plan_make(files, &plan, &info);
	}
	if (err != RT_OK) {
		td_job_fail(job, job_status_of(err), info.text);
	}
	if (plan != NULL && job_promise(job, plan)) {
		show_plan(job, plan);
		respond_promised(job);
		job_execute(job, plan);
	} else {
		ld_dir_remove(&job->load_dir);
	}
	forget_plan(job);
	ld_plan_free(plan);
}

void td_job_load(struct td_job *job)
{
	const struct ld_files files = {.schedule = job->load_dir.schedule,
		.assignment = job->load_dir.assignment,
		.lenient = job->settings.lenient,
		.horizon = job->settings.horizon};
	if (job->later != NULL) {
		begin_load(job, &files);
	} else {
		resume_load(job, &files);
	}
}

/* ---- minimal ground times ------------------------------------------------------------------- */

void td_job_minima(struct td_job *job)
{
	char path[32];
	char error[LD_TEXT_BYTES] = "";
	struct rt_errinfo info = {0};
	struct ld_minima *minima = NULL;
	snprintf(path, sizeof(path), "/proc/self/fd/%d", job->files[0]);
	rt_err err = ld_minima_read(job->of, path, &minima, &info);
	if (err != RT_OK) {
		td_job_fail(job, job_status_of(err), info.text);
		return;
	}
	struct troupe_client *client = job_open_client(job, error);
	int code = client == NULL ? TROUPE_INTERNAL
				  : ld_minima_set(minima, client, &job->jobs->stopping, error);
	troupe_client_close(client);
	if (code == TROUPE_OK) {
		struct pr_buffer json = {0};
		pr_buffer_printf(&json, "{\"set\":%u}", ld_minima_count(minima));
		job_respond(job, 200, &json);
	} else {
		td_job_fail(job,
			code == TROUPE_REFUSED           ? 422
			: code == TROUPE_UNAUTHENTICATED ? 401
			: code == TROUPE_FORBIDDEN       ? 403
							 : 503,
			error);
	}
	ld_minima_free(minima);
}

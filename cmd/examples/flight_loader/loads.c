/* loads.c - handles the HTTP uploads of schedules and ground times, and owns their jobs. */
#include "cmd/examples/flight_loader/loads.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/examples/flight/leg.h"
#include "cmd/examples/flight_loader/job.h"
#include "cmd/examples/flight_loader/report.h"
#include "cmd/trouped/http/upload.h"
#include "proto/client/monotonic.h"
#include "runtime/base/assert.h"
#include "runtime/base/date.h"
#include "runtime/base/log.h"

#define JOBS_MAX  32u
#define BYTES_MAX (UINT64_C(256) << 20) /* limit of a request body */
#define ROUTES    4u

struct td_loads {
	char dir[LD_PATH_MAX - 128];
	struct td_upload_route routes[ROUTES];
	const struct td_upload_route *list[ROUTES + 1];

	struct td_jobs shared;
	struct td_job *jobs; /* protected by shared.lock */
	uint32_t job_count;
};

static const struct ld_plan unread;

/* ---- jobs ----------------------------------------------------------------------------------- */

static void close_files(struct td_job *job)
{
	for (int i = 0; i < 2; i++) {
		if (job->files[i] >= 0) {
			close(job->files[i]);
		}
		job->files[i] = -1;
	}
}

static void free_job(struct td_job *job)
{
	close_files(job);
	explicit_bzero(job->token, sizeof(job->token));
	free(job);
}

static void *run_job(void *arg)
{
	struct td_job *job = arg;
	if (job->id[0] != '\0') {
		td_job_load(job);
	} else {
		td_job_minima(job);
	}
	close_files(job);
	explicit_bzero(job->token, sizeof(job->token));
	pthread_mutex_lock(&job->jobs->lock);
	job->over = true;
	pthread_mutex_unlock(&job->jobs->lock);
	return NULL;
}

/* Joins and frees the jobs that have ended. With `all`, waits for the running jobs too. */
static void loads_sweep(struct td_loads *loads, bool all)
{
	pthread_mutex_lock(&loads->shared.lock);
	for (struct td_job **at = &loads->jobs; *at != NULL;) {
		struct td_job *job = *at;
		if (!job->over && !all) {
			at = &job->next;
			continue;
		}
		*at = job->next;
		loads->job_count--;
		pthread_mutex_unlock(&loads->shared.lock);
		pthread_join(job->thread, NULL);
		free_job(job);
		pthread_mutex_lock(&loads->shared.lock);
	}
	pthread_mutex_unlock(&loads->shared.lock);
}

static struct td_job *new_job(struct td_loads *loads)
{
	struct td_job *job = RT_MUST(calloc(1, sizeof(*job)));
	job->jobs = &loads->shared;
	job->files[0] = job->files[1] = -1;
	job->settings.horizon = FLIGHT_OPEN;
	return job;
}

/* Starts the job's thread. Returns false if the node is stopping, too many jobs run, or no thread
 * can be created; the caller then still owns the job. */
static bool start_job(struct td_loads *loads, struct td_job *job)
{
	loads_sweep(loads, false);
	pthread_mutex_lock(&loads->shared.lock);
	bool started = !atomic_load(&loads->shared.stopping) && loads->job_count < JOBS_MAX &&
		       pthread_create(&job->thread, NULL, run_job, job) == 0;
	if (started) {
		job->next = loads->jobs;
		loads->jobs = job;
		loads->job_count++;
	}
	pthread_mutex_unlock(&loads->shared.lock);
	return started;
}

/* ---- routes --------------------------------------------------------------------------------- */

static const char *const load_parts[] = {"ssim", "assignment", NULL};
static const char *const load_types[] = {"rotation", "airplane", "registration", NULL};
static const char *const airport_types[] = {"airport", NULL};
static const char *const airplane_types[] = {"airplane", "registration", NULL};
static const struct troupe_http_field load_parameters[] = {
	{"lenient", "true: skips invalid records"},
	{"horizon", "last day of periods that the file leaves open, like 2026-10-24"},
	{0},
};

static int keep_part(struct td_upload *upload, const char *name)
{
	for (uint32_t i = 0; i < upload->part_count; i++) {
		if (strcmp(upload->parts[i].name, name) == 0) {
			return td_upload_keep(&upload->parts[i]);
		}
	}
	return -1;
}

/* Parses the load's query parameters. Responds with an error and returns false if one is
 * invalid. */
static bool read_settings(struct troupe_http *http, struct ld_settings *out)
{
	const char *lenient = troupe_http_parameter(http, "lenient");
	const char *horizon = troupe_http_parameter(http, "horizon");
	out->lenient = lenient != NULL && strcmp(lenient, "true") == 0;
	if (lenient != NULL && !out->lenient && strcmp(lenient, "false") != 0) {
		troupe_http_invalid(http, "lenient", "must be true or false");
		return false;
	}
	if (horizon != NULL &&
		(strlen(horizon) != RT_DATE_CHARS - 1 || !rt_date_parse(horizon, &out->horizon))) {
		troupe_http_invalid(http, "horizon", "must be a date like 2026-10-24");
		return false;
	}
	return true;
}

/* Starts the job, whose thread sends the response. Responds with 503 if the job cannot start. */
static void loads_hand_over(struct td_loads *loads, struct td_upload *upload, struct td_job *job)
{
	const char *by = troupe_http_caller(upload->http);
	snprintf(job->settings.by, sizeof(job->settings.by), "%s", by == NULL ? "" : by);
	snprintf(job->token, sizeof(job->token), "%s", loads->shared.local ? "" : upload->token);
	job->later = td_upload_later(upload);
	if (!start_job(loads, job)) {
		td_job_fail(job, 503, "too many files are being loaded; retry later");
		free_job(job);
	}
}

static void take_load(void *arg, struct td_upload *upload)
{
	struct td_loads *loads = arg;
	struct td_job *job = new_job(loads);
	job->files[0] = keep_part(upload, "ssim");
	job->files[1] = keep_part(upload, "assignment");
	snprintf(job->id, sizeof(job->id), "%s", upload->request->uuid);
	bool good = read_settings(upload->http, &job->settings);
	if (good && (job->files[0] < 0 || job->files[1] < 0)) {
		troupe_http_invalid(upload->http, job->files[0] < 0 ? "ssim" : "assignment",
			"must be a part of a multipart/form-data body");
		good = false;
	}
	if (good) {
		ld_dir_init(&job->load_dir, loads->dir, job->id);
		loads_hand_over(loads, upload, job);
	} else {
		free_job(job);
	}
}

static void take_minima(struct td_loads *loads, struct td_upload *upload, enum ld_minima_of of)
{
	if (upload->part_count == 0) {
		troupe_http_fail(upload->http, 400, "expected a CSV file");
		return;
	}
	struct td_job *job = new_job(loads);
	job->of = of;
	job->files[0] = td_upload_keep(&upload->parts[0]);
	loads_hand_over(loads, upload, job);
}

static void take_airports(void *arg, struct td_upload *upload)
{
	take_minima(arg, upload, LD_AIRPORTS);
}

static void take_airplanes(void *arg, struct td_upload *upload)
{
	take_minima(arg, upload, LD_AIRPLANES);
}

/* Appends the progress of a running load to `out`. Returns false if the load is not running. */
static bool report_running(struct td_loads *loads, const char *id, struct pr_buffer *out)
{
	bool found = false;
	pthread_mutex_lock(&loads->shared.lock);
	for (const struct td_job *job = loads->jobs; job != NULL && !found; job = job->next) {
		if (!job->told && strcmp(job->id, id) == 0) {
			ld_report(out, "running", job->plan != NULL ? job->plan : &unread,
				&job->counters, NULL);
			found = true;
		}
	}
	pthread_mutex_unlock(&loads->shared.lock);
	return found;
}

/* Responds with a load's progress or its stored report. Reading the report here is cheap: the file
 * is small, and is either freshly written or rarely requested. */
static void take_status(void *arg, struct td_upload *upload)
{
	struct td_loads *loads = arg;
	struct pr_buffer json = {0};
	struct ld_dir load_dir;
	uint8_t uuid[LD_ID_BYTES];
	const char *id = upload->request->path[0];
	bool found = flight_uuid_read(uuid, id);
	if (found && !report_running(loads, id, &json)) {
		ld_dir_init(&load_dir, loads->dir, id);
		found = ld_dir_report(&load_dir, &json) == RT_OK;
	}
	if (found) {
		troupe_http_respond_text(upload->http, 200, NULL, json.data, json.size);
	} else {
		troupe_http_fail(upload->http, 404, "no such load on this node");
	}
	pr_buffer_clear(&json);
}

const struct td_upload_route *const *td_loads_routes(const struct td_loads *loads)
{
	return loads->list;
}

/* ---- life cycle ------------------------------------------------------------------------------ */

static void make_routes(struct td_loads *loads)
{
	const struct td_upload_route routes[ROUTES] = {
		{.route = {.method = "POST",
			 .path = "/loads",
			 .about =
				 "Loads a schedule (parts ssim and assignment, plain or gzip): 202 "
				 "with loadId, or 422 with diagnostics.",
			 .parameters = load_parameters},
			.bytes_max = BYTES_MAX,
			.parts = load_parts,
			.commands = load_types,
			.take = take_load},
		{.route = {.method = "GET",
			 .path = "/loads/{id}",
			 .about = "The progress of a load, or its final report."},
			.commands = load_types,
			.take = take_status},
		{.route = {.method = "POST",
			 .path = "/config/airports",
			 .about = "Minimal ground times from CSV: code, min_ground_minutes."},
			.bytes_max = BYTES_MAX,
			.commands = airport_types,
			.take = take_airports},
		{.route = {.method = "POST",
			 .path = "/config/airplanes",
			 .about = "Minimal ground times from CSV: airplane, min_ground_minutes."},
			.bytes_max = BYTES_MAX,
			.commands = airplane_types,
			.take = take_airplanes},
	};
	for (uint32_t i = 0; i < ROUTES; i++) {
		loads->routes[i] = routes[i];
		loads->routes[i].arg = loads;
		loads->list[i] = &loads->routes[i];
	}
}

/* Resumes an unfinished load. A directory without an `order` file is removed, because its load was
 * never accepted. `id` has TD_JOB_ID_CHARS bytes, including the NUL. */
static void loads_resume(struct td_loads *loads, const char *id)
{
	struct pr_buffer report = {0};
	struct td_job *job = new_job(loads);
	memcpy(job->id, id, TD_JOB_ID_CHARS);
	ld_dir_init(&job->load_dir, loads->dir, id);
	bool over = ld_dir_report(&job->load_dir, &report) == RT_OK;
	pr_buffer_clear(&report);
	if (!over && ld_dir_read_settings(&job->load_dir, &job->settings) != RT_OK) {
		ld_dir_remove(&job->load_dir);
		over = true;
	}
	if (over || !start_job(loads, job)) {
		free_job(job);
		return;
	}
	rt_log(RT_LOG_INFO, "loads", "resuming the interrupted load %s", id);
}

/* Resumes all loads that a restart has interrupted. */
static void loads_resume_all(struct td_loads *loads)
{
	DIR *dir = opendir(loads->dir);
	const struct dirent *entry;
	while (dir != NULL && (entry = readdir(dir)) != NULL) { /* NOLINT: this stream is ours */
		if (strlen(entry->d_name) == TD_JOB_ID_CHARS - 1) {
			loads_resume(loads, entry->d_name);
		}
	}
	if (dir != NULL) {
		closedir(dir);
	}
}

rt_err td_loads_open(
	const char *data, const char *url, struct td_loads **out, struct rt_errinfo *info)
{
	struct td_loads *loads = RT_MUST(calloc(1, sizeof(*loads)));
	int size = snprintf(loads->dir, sizeof(loads->dir), "%s/loads", data);
	if (size < 0 || (size_t)size >= sizeof(loads->dir)) {
		free(loads);
		return rt_errinfo_set(info, RT_E_TOOLARGE, "%s: the path is too long", data);
	}
	snprintf(loads->shared.url, sizeof(loads->shared.url), "%s", url);
	const char *last = strrchr(url, '/');
	loads->shared.local = strncmp(url, "ipc://", 6) == 0 && strchr(url, ',') == NULL &&
			      strcmp(last + 1, PR_LOCAL_SOCKET) == 0;
	pr_wait_init(&loads->shared.lock, &loads->shared.stopped);
	make_routes(loads);
	loads_resume_all(loads);
	*out = loads;
	return RT_OK;
}

void td_loads_stop(struct td_loads *loads)
{
	if (loads != NULL) {
		pthread_mutex_lock(&loads->shared.lock);
		atomic_store(&loads->shared.stopping, true);
		pthread_cond_broadcast(&loads->shared.stopped);
		pthread_mutex_unlock(&loads->shared.lock);
		loads_sweep(loads, true);
	}
}

void td_loads_close(struct td_loads *loads)
{
	if (loads != NULL) {
		td_loads_stop(loads);
		pthread_cond_destroy(&loads->shared.stopped);
		pthread_mutex_destroy(&loads->shared.lock);
		free(loads);
	}
}

/*
 * job.h - runs one uploaded or resumed load on a thread of its own, as a client of this node.
 * loads.c owns all jobs.
 */
#ifndef CMD_EXAMPLES_FLIGHT_LOADER_JOB_H
#define CMD_EXAMPLES_FLIGHT_LOADER_JOB_H

#include <pthread.h>

#include "cmd/examples/flight_loader/ground_times.h"
#include "cmd/examples/flight_loader/load.h"
#include "cmd/examples/flight_loader/load_dir.h"
#include "proto/token.h"

#define TD_JOB_ID_CHARS 37u

struct td_upload_later;

/* The state that all jobs share. */
struct td_jobs {
	char url[2048]; /* URL of the node, or several URLs separated by commas */
	/* True if `url` is the node's local socket, where a job can act under a token's name
	 * without having the token. */
	bool local;
	atomic_bool stopping;
	pthread_mutex_t lock;
	pthread_cond_t stopped;
};

/* The work for one HTTP upload, or for a load that is resumed after a restart. */
struct td_job {
	struct td_job *next;
	struct td_jobs *jobs; /* borrowed */
	pthread_t thread;
	/* The pending HTTP response; NULL if it has been sent or no client is waiting. */
	struct td_upload_later *later;
	/* Descriptors of the schedule and the assignment, or of the ground times; -1 if unused. */
	int files[2];
	enum ld_minima_of of;
	char id[TD_JOB_ID_CHARS];
	struct ld_dir load_dir;
	struct ld_settings settings;
	/* The uploader's access token; empty if the job calls the node over its local socket. It is
	 * never written to disk. */
	char token[PR_TOKEN_CHARS + 1];

	/* The remaining fields are protected by jobs->lock. */
	const struct ld_plan *plan; /* NULL while the files are being read */
	/* True when the job has no more progress to show: its report is written, or there will be
	 * none. */
	bool told;
	struct ld_counters counters;
	bool over; /* true when the thread has finished its work */
};

/* Runs a load. Blocks until the load is done or the node stops. */
void td_job_load(struct td_job *job);
/* Sends the minimum ground times in the uploaded file to the cluster, and then sends the HTTP
 * response. */
void td_job_minima(struct td_job *job);
/* Responds with this HTTP status and {"error": text}, unless the job has already responded. */
void td_job_fail(struct td_job *job, int status, const char *text);

#endif

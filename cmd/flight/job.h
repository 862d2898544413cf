/*
 * job.h - what follows from a request with files, or from a load that was cut off: it is carried
 * out on a thread of its own, as a client of this node. Belongs to loads.c, which has them all.
 */
#ifndef CMD_FLIGHT_JOB_H
#define CMD_FLIGHT_JOB_H

#include <pthread.h>

#include "cmd/flight/ground_times.h"
#include "cmd/flight/load.h"
#include "cmd/flight/load_dir.h"
#include "proto/token.h"

#define TD_JOB_ID_CHARS 37u

struct td_upload_later;

/* What all jobs share. */
struct td_jobs {
	char url[2048]; /* of the node, or several with commas */
	bool local;     /* it is the node's own socket, where the name of a token stands for it */
	atomic_bool stopping;
	pthread_mutex_t lock;
	pthread_cond_t stopped;
};

/* A request, and what follows from it; or a load that was cut off. */
struct td_job {
	struct td_job *next;
	struct td_jobs *jobs; /* borrowed */
	pthread_t thread;
	struct td_upload_later *later; /* NULL: nobody waits for an answer, or it was given */
	int files[2];                  /* schedule and assignment, or minima; -1: none */
	enum ld_minima_of of;
	char id[TD_JOB_ID_CHARS];
	struct ld_dir load_dir;
	struct ld_settings settings;
	char token[PR_TOKEN_CHARS + 1]; /* the sender's, unless the socket is local; never stored */

	/* Under the lock. */
	const struct ld_plan *plan; /* NULL: the files are being read */
	bool told;                  /* there is a report, or nothing more to tell */
	struct ld_counters counters;
	bool over; /* the thread does nothing more */
};

/* Blocks until the load is done, or the node stops. */
void td_job_load(struct td_job *job);
/* Sets minimal ground times. */
void td_job_minima(struct td_job *job);
/* {"error": text}, unless it has its answer. */
void td_job_fail(struct td_job *job, int status, const char *text);

#endif

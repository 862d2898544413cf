/*
 * job.h - copies the new records in the logs of a running cluster into a part of a backup. The
 * cluster is never paused; a consistent cut is computed at restore time (cut.h).
 *
 * Threads: one thread for each job.
 * Failure: each function prints its own error.
 */
#ifndef CMD_TROUPE_BACKUP_JOB_H
#define CMD_TROUPE_BACKUP_JOB_H

#include <stdatomic.h>

#include "actors/access/access.pb-c.h"
#include "cmd/troupe/backup/throttle.h"
#include "cmd/troupe/options.h"
#include "persistence/backup/retention.h"

struct tr_backup_job {
	const struct tr_options *options;
	const char *path;
	struct troupe_client *client;
	struct ps_backup *backup;
	struct ps_retention retention;
	struct ps_backup_plan plan;
	char cluster[PS_BACKUP_CLUSTER + 1];
	uint32_t shards;
	struct ps_backup_end *ends;
	/* Each log's end, as reported in the current one of the three readings (struct
	 * ps_backup_end). */
	struct {
		uint64_t offset;
		bool known;
	} *asked;
	uint64_t time_ms;
	uint64_t left, said_ms; /* records left to copy; when progress was last printed */
	struct tr_throttle throttle;
	/* True if this part follows one during whose copying a sweep removed records (see
	 * `overtaken`). */
	bool continues;
	/* True if a sweep overtook the copying: the part may lack both the records that the sweep
	 * removed and the record of the sweep itself. */
	bool overtaken;
	bool is_audited; /* the audit log has this job's entry */
	/* The backup has every command that was acknowledged before this time. */
	uint64_t complete_ms;
	/* The rest is zero unless the backup is continuous; see struct ps_backup_plan. */
	uint64_t follower;
	struct ps_backup_generation adopts;
	const atomic_bool *stop; /* interrupts a full backup */
};

/* Connects to the cluster. Call tr_backup_job_done after a failure too. */
enum tr_exit tr_backup_job_init(struct tr_backup_job *job, const struct tr_options *options,
	const char *path, const struct ps_retention *retention);
void tr_backup_job_done(struct tr_backup_job *job);
/* Checks that job->backup is of this cluster, and that the job has its key. */
enum tr_exit tr_backup_job_check(struct tr_backup_job *job);
/* Adds a part to job->backup. A continuous backup adds none if nothing is new. */
enum tr_exit tr_backup_job_add(struct tr_backup_job *job);
/* Writes a full copy that ends where the last part of job->backup does. */
enum tr_exit tr_backup_job_copy_all(struct tr_backup_job *job);
/* Sends the report, with job->complete_ms as its time, for the cluster's status. The backup is valid
 * even if this fails. */
void tr_backup_job_record(const struct tr_backup_job *job, Troupe__Access__Backup report);

#endif

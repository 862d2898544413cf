/*
 * load_dir.h - the directory in which a node stores one load: its input files until it is done, and
 * its report afterwards.
 *
 *   DIR/ID/ssim, assignment   the files as they were uploaded
 *   DIR/ID/content            a hash of both, kept after the load is done
 *   DIR/ID/order              the settings; once it exists, the load resumes after a crash
 *   DIR/ID/report             JSON; once it exists, the load is finished
 *
 * Durability: what ld_dir_commit and ld_dir_finish have written survives a power cut if they return
 *             RT_OK.
 * Threads:    one for each directory.
 */
#ifndef CMD_EXAMPLES_FLIGHT_LOADER_LOAD_DIR_H
#define CMD_EXAMPLES_FLIGHT_LOADER_LOAD_DIR_H

#include "cmd/examples/flight_loader/load.h"
#include "proto/json.h"

#define LD_PATH_MAX   1024u
#define LD_NAME_CHARS 65u

struct ld_dir {
	char path[LD_PATH_MAX - 64]; /* DIR/ID */
	char schedule[LD_PATH_MAX], assignment[LD_PATH_MAX];
};

struct ld_settings {
	bool lenient;
	int32_t horizon;        /* last day of open-ended periods; FLIGHT_OPEN if not set */
	char by[LD_NAME_CHARS]; /* name of the token that sent the load; "" if there was none */
};

/* Builds the paths, without touching the disk. DIR/ID must fit into `path`. */
void ld_dir_init(struct ld_dir *load_dir, const char *dir, const char *id);
/* Creates the directory and links the two files into it. They must be unnamed temporary files on
 * the same file system. Returns RT_E_IO, and leaves nothing behind, on failure. Returns
 * RT_E_EXISTS, and changes nothing, if a load with this id exists. */
rt_err ld_dir_store(
	const struct ld_dir *load_dir, int schedule_fd, int assignment_fd, struct rt_errinfo *info);
/* Returns true if the two files have the content hash that is stored for the existing load. Also
 * returns true if no hash is stored. */
bool ld_dir_same(const struct ld_dir *load_dir, int schedule_fd, int assignment_fd);
/* Stores the load's settings in its directory. Once they are stored, the load is resumed after a
 * crash. */
rt_err ld_dir_commit(
	const struct ld_dir *load_dir, const struct ld_settings *settings, struct rt_errinfo *info);
/* Writes the report, and removes the input files and the settings. */
rt_err ld_dir_finish(
	const struct ld_dir *load_dir, const struct pr_buffer *report, struct rt_errinfo *info);
void ld_dir_remove(const struct ld_dir *load_dir);

/* These read the stored settings and the stored report. They return RT_E_NOTFOUND if there is
 * none. */
rt_err ld_dir_read_settings(const struct ld_dir *load_dir, struct ld_settings *out);
rt_err ld_dir_report(const struct ld_dir *load_dir, struct pr_buffer *out);

#endif

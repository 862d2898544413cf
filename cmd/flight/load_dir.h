/*
 * load_dir.h - what a node keeps of a load: its files until it is done, its report afterwards.
 *
 *	DIR/ID/ssim, assignment   as they were sent
 *	DIR/ID/content            a hash of them, which stays
 *	DIR/ID/order              once it exists the load is promised, and goes on after a crash
 *	DIR/ID/report             JSON; once it exists the load is over
 *
 * Durability: what order and finish return RT_OK for survives a power cut.
 * Threads: one for each folder.
 */
#ifndef CMD_FLIGHT_LOAD_DIR_H
#define CMD_FLIGHT_LOAD_DIR_H

#include "cmd/flight/load.h"
#include "proto/json.h"

#define LD_PATH_MAX   1024u
#define LD_NAME_CHARS 65u

struct ld_dir {
	char path[LD_PATH_MAX - 64]; /* DIR/ID */
	char schedule[LD_PATH_MAX], assignment[LD_PATH_MAX];
};

struct ld_settings {
	bool lenient;
	int32_t horizon;        /* FLIGHT_OPEN: none */
	char by[LD_NAME_CHARS]; /* the name of the token that sent it; "": none */
};

/* Names only; DIR/ID must fit into path. */
void ld_dir_init(struct ld_dir *load_dir, const char *dir, const char *id);
/* Puts the files there, which have no name yet and lie in the same file system. Leaves nothing
 * behind when it fails. RT_E_IO. RT_E_EXISTS: there is such a load, which is left alone. */
RT_NODISCARD rt_err ld_dir_store(
	const struct ld_dir *load_dir, int schedule_fd, int assignment_fd, struct rt_errinfo *info);
/* Whether a load that exists is of files like these; true too when it does not know any more. */
bool ld_dir_same(const struct ld_dir *load_dir, int schedule_fd, int assignment_fd);
RT_NODISCARD rt_err ld_dir_commit(
	const struct ld_dir *load_dir, const struct ld_settings *settings, struct rt_errinfo *info);
/* Writes the report and removes the rest. */
RT_NODISCARD rt_err ld_dir_finish(
	const struct ld_dir *load_dir, const struct pr_buffer *report, struct rt_errinfo *info);
void ld_dir_remove(const struct ld_dir *load_dir);

/* RT_E_NOTFOUND: there is none. */
RT_NODISCARD rt_err ld_dir_read_settings(const struct ld_dir *load_dir, struct ld_settings *out);
RT_NODISCARD rt_err ld_dir_report(const struct ld_dir *load_dir, struct pr_buffer *out);

#endif

/*
 * commands.h - the functions of the subcommands. Each prints its results and returns the exit code
 * of the process.
 */
#ifndef CMD_TROUPE_COMMANDS_H
#define CMD_TROUPE_COMMANDS_H

#include "cmd/troupe/options.h"

enum tr_exit tr_send(const struct tr_options *options);
enum tr_exit tr_query(const struct tr_options *options);
enum tr_exit tr_events(const struct tr_options *options);
enum tr_exit tr_state(const struct tr_options *options);
enum tr_exit tr_entities(const struct tr_options *options);
enum tr_exit tr_generate(const struct tr_options *options);
enum tr_exit tr_proto(const struct tr_options *options);
enum tr_exit tr_feed(const struct tr_options *options);
enum tr_exit tr_view(const struct tr_options *options);
enum tr_exit tr_queue(const struct tr_options *options);
/* Runs `types` or `describe`. */
enum tr_exit tr_types(const struct tr_options *options);
enum tr_exit tr_release_list(const struct tr_options *options);
enum tr_exit tr_release_drop(const struct tr_options *options);
enum tr_exit tr_status(const struct tr_options *options);
enum tr_exit tr_usage(const struct tr_options *options);
enum tr_exit tr_verify(const struct tr_options *options);
enum tr_exit tr_work(const struct tr_options *options);
enum tr_exit tr_rehearse(const struct tr_options *given);
enum tr_exit tr_bench(const struct tr_options *options);
enum tr_exit tr_process_list(const struct tr_options *options);
enum tr_exit tr_process_status(const struct tr_options *options);
/* Runs `process` pause, resume, skip, continue or remove, as the command's second word says. */
enum tr_exit tr_process_control(const struct tr_options *options);
enum tr_exit tr_process_start(const struct tr_options *options);
enum tr_exit tr_process_runs(const struct tr_options *options);
enum tr_exit tr_process_result(const struct tr_options *options);
enum tr_exit tr_process_cancel(const struct tr_options *options);
enum tr_exit tr_outlet_add(const struct tr_options *options);
/* Runs any other subcommand of `outlet`. */
enum tr_exit tr_outlet(const struct tr_options *options);
enum tr_exit tr_inlet_add(const struct tr_options *options);
enum tr_exit tr_inlet_parked(const struct tr_options *options);
/* Runs any other subcommand of `inlet`. */
enum tr_exit tr_inlet(const struct tr_options *options);
/* Runs `consumer` list or status. */
enum tr_exit tr_consumer_show(const struct tr_options *options);
/* Runs `consumer` pause, resume, skip or remove. */
enum tr_exit tr_consumer_control(const struct tr_options *options);
enum tr_exit tr_load_ssim(const struct tr_options *options);

/* ---- access/ ---- */
enum tr_exit tr_token_add(const struct tr_options *options);
enum tr_exit tr_token_list(const struct tr_options *options);
enum tr_exit tr_token_revoke(const struct tr_options *options);
enum tr_exit tr_context_list(const struct tr_options *options);
enum tr_exit tr_context_status(const struct tr_options *options);
/* Runs `context` add, select or remove. */
enum tr_exit tr_context_change(const struct tr_options *options);
enum tr_exit tr_login(const struct tr_options *options);
enum tr_exit tr_logout(const struct tr_options *options);
enum tr_exit tr_whoami(const struct tr_options *options);
enum tr_exit tr_audit(const struct tr_options *options);
enum tr_exit tr_cluster_authority(const struct tr_options *options);
enum tr_exit tr_cluster_invite(const struct tr_options *options);

/* ---- backup/ ---- */
enum tr_exit tr_backup(const struct tr_options *options);
enum tr_exit tr_backup_expired(const struct tr_options *options);
enum tr_exit tr_backup_list(const struct tr_options *options);
enum tr_exit tr_backup_verify(const struct tr_options *options);
enum tr_exit tr_standby_follow(const struct tr_options *options, const char *path);
enum tr_exit tr_standby_status(const struct tr_options *options);
enum tr_exit tr_standby_promote(const struct tr_options *options);
enum tr_exit tr_restore(const struct tr_options *options);

/* ---- cluster/ ---- */
enum tr_exit tr_cluster_status(const struct tr_options *options);
enum tr_exit tr_cluster_can_stop(const struct tr_options *options);
enum tr_exit tr_cluster_drain(const struct tr_options *options);
enum tr_exit tr_cluster_move(const struct tr_options *options);
enum tr_exit tr_cluster_remove(const struct tr_options *options);
enum tr_exit tr_cluster_configure(const struct tr_options *options);
enum tr_exit tr_cluster_upgrade(const struct tr_options *options);
enum tr_exit tr_cluster_check(const struct tr_options *options);
enum tr_exit tr_cluster_scrub(const struct tr_options *options);
enum tr_exit tr_cluster_recover(const struct tr_options *options);
enum tr_exit tr_cluster_up(const struct tr_options *options);

/* ---- completion/ ---- */
enum tr_exit tr_completion(const struct tr_options *options);
/* Runs the hidden command `__complete` with the words after it, and returns the exit code. */
int tr_complete(int argc, const char **argv);

/* ---- dev/ ---- */
enum tr_exit tr_init(const struct tr_options *options);
enum tr_exit tr_dev(const struct tr_options *options);

/* ---- import/ ---- */
enum tr_exit tr_import(const struct tr_options *options);

/* ---- sweep/ ---- */
enum tr_exit tr_delete(const struct tr_options *options);
enum tr_exit tr_erase(const struct tr_options *options);
enum tr_exit tr_redact(const struct tr_options *options);
enum tr_exit tr_keep(const struct tr_options *options);
enum tr_exit tr_sweep(const struct tr_options *options);
enum tr_exit tr_sweep_status(const struct tr_options *options);

/* ---- timers/ ---- */
/* Runs `timers`, and all subcommands of `schedule` and `effects`. */
enum tr_exit tr_timers(const struct tr_options *options);
enum tr_exit tr_timer_remove(const struct tr_options *given);

/* ---- projection/ ---- */
/* Runs `projection` rebuild or take-over. */
enum tr_exit tr_projection_rebuild(const struct tr_options *options);
/* Runs any subcommand of `projection` as a single call, and prints the response. */
enum tr_exit tr_projection(const struct tr_options *options);

#endif

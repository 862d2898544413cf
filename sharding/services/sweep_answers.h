/*
 * sweep_answers.h - finds out, for a sweep, which commands of runs will not be sent again.
 *
 * It first asks each shard how far it has committed (Start.committed of proto/sweeps.proto), and then
 * up to which trigger its runs have stored the outcomes of their commands (Process.answered). The order
 * matters: a waiting run may send a command at any time after the second question. What a shard does
 * not say stays 0, so that the sweep keeps more.
 *
 * Threads: the port's thread.
 */
#ifndef SHARDING_SERVICES_SWEEP_ANSWERS_H
#define SHARDING_SERVICES_SWEEP_ANSWERS_H

#include "actors/consumer/feed/request.h"
#include "proto/sweeps.pb-c.h"

struct sh_sweep_answers;

/* Fills in start->committed, which the result owns, and the `answered` of each process manager that
 * has room for it. Then calls `done`. Returns NULL, and does not call it, if there is no such process
 * manager. */
struct sh_sweep_answers *sh_sweep_answers_read(const struct ac_request_port *port,
	Troupe__Sweeps__Start *start, uint32_t shard_count, void (*done)(void *arg), void *arg);
/* Cancels what is left of the work. Does nothing if `answers` is NULL. */
void sh_sweep_answers_free(struct sh_sweep_answers *answers);

#endif

/*
 * sweep_answers.h - finds out, for a sweep, which commands of runs will not be sent again.
 *
 * The module first asks each shard for its committed offset (Start.committed of
 * proto/sweeps.proto). It then asks up to which triggering event the shard's runs have stored the
 * outcomes of their commands (Process.answered). The order matters: a waiting run may send a
 * command at any time after the second query. A value that a shard does not report stays 0, so that
 * the sweep keeps more.
 *
 * Threads: the port's thread.
 */
#ifndef SHARDING_SERVICES_SWEEP_ANSWERS_H
#define SHARDING_SERVICES_SWEEP_ANSWERS_H

#include "actors/consumer/feed/request.h"
#include "proto/sweeps.pb-c.h"

struct sh_sweep_answers;

/* Fills in each shard's committed offset (start->committed, which the returned object owns). For
 * each process manager whose n_answered is not 0, fills in up to which event its runs have stored
 * their commands' outcomes (`answered`). Then calls `done`. Returns NULL, without calling `done`,
 * if there is no such process manager. */
struct sh_sweep_answers *sh_sweep_answers_read(const struct ac_request_port *port,
	Troupe__Sweeps__Start *start, uint32_t shard_count, void (*done)(void *arg), void *arg);
/* Cancels the calls in flight, and frees `answers`. NULL is a no-op. */
void sh_sweep_answers_free(struct sh_sweep_answers *answers);

#endif

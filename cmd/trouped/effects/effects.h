/*
 * effects.h - the role `effects`: takes effects from the leaders of shards, makes their requests, and
 * reports how they went (docs/effects.md). Nothing is stored here: what a node held when it ended is
 * handed out again.
 *
 * Threads:  one of their own. new, start, stop and free from one thread; status from any.
 * Order:    stop while the node still serves; free when it is closed.
 * Blocking: stop gives requests under way 2 s, and the leaders half a second to take back the rest.
 */
#ifndef CMD_TROUPED_EFFECTS_EFFECTS_H
#define CMD_TROUPED_EFFECTS_EFFECTS_H

#include "actors/contract/call.h"
#include "proto/json.h"

#define TD_EFFECTS_BYTES (UINT64_C(64) << 20) /* of the tasks that are held */

struct td_effects;

/* All is borrowed until free. */
struct td_effects_options {
	const char *const *allow; /* each as one --effects-allow has it */
	size_t allow_count;
	const char *secrets, *authorities; /* files; NULL: none, those of the system */
	uint32_t limit;                    /* of requests under way to one destination */
	/* To the node of this process; the call is done on any thread. NULL: there is none, */
	void (*submit)(void *arg, struct ac_call *call);
	void *arg;
	const char *elsewhere; /* and these are asked: URLs with commas */
};

/* RT_E_INVAL: it is no value of --effects-allow. */
RT_NODISCARD rt_err td_effects_check(const char *allow, struct rt_errinfo *info);

/* RT_E_INVAL, RT_E_IO: a setting or a file is wrong. */
RT_NODISCARD rt_err td_effects_new(
	const struct td_effects_options *options, struct td_effects **out, struct rt_errinfo *info);
/* shard_count 0: not known. RT_E_NOMEM: no thread. */
RT_NODISCARD rt_err td_effects_start(
	struct td_effects *effects, uint32_t shard_count, struct rt_errinfo *info);
/* NULL is a no-op for these three. */
void td_effects_stop(struct td_effects *effects);
void td_effects_free(struct td_effects *effects);
/* Appends the field `effects` of a STATUS, with a comma behind it. */
void td_effects_status(struct td_effects *effects, struct pr_buffer *fields);

#endif

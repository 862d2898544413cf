/* read_index.c - linearizable reads [D 6.4]. With a leader lease a read is confirmed at once;
 * otherwise all waiting reads share one heartbeat round. */
#include <stdlib.h>

#include "runtime/base/array.h"
#include "sharding/replica/replica_core.h"

#define READS_MAX 65536u

static void add_confirmed(struct sh_reads *reads, struct sh_read read)
{
	/* `items` holds three groups: confirmed reads, reads whose heartbeat round has begun, and
	 * new reads. To grow the first group, each later group moves its first read to its end. */
	reads->items[reads->count++] = reads->items[reads->asked];
	reads->items[reads->asked++] = reads->items[reads->confirmed];
	reads->items[reads->confirmed++] = read;
}

rt_err sh_reads_add(struct sh_replica *replica, void *ticket)
{
	bool lease = sh_raft_has_lease(&replica->raft, replica->now);
	uint64_t index = replica->raft.commit;
	if (lease && index <= replica->applied) {
		replica->port->readable(replica->arg, ticket, RT_OK, index);
		return RT_OK;
	}
	struct sh_reads *reads = &replica->reads;
	if (reads->count == READS_MAX) {
		return RT_E_FULL;
	}
	if (!RT_ARRAY_RESERVE(reads->items, reads->cap, reads->count + 1)) {
		return RT_E_NOMEM;
	}
	if (lease) {
		add_confirmed(reads, (struct sh_read){ticket, index});
	} else {
		reads->items[reads->count++] = (struct sh_read){ticket, 0};
	}
	return RT_OK;
}

/* Completes the heartbeat round in flight, or begins the next. Sets *out_changed if it did. */
static rt_err step_round(struct sh_replica *replica, bool *out_changed)
{
	struct sh_reads *reads = &replica->reads;
	*out_changed = false;
	if (reads->asked > reads->confirmed) {
		rt_err err = sh_raft_read_ok(&replica->raft, &reads->round);
		if (err == RT_OK) {
			for (uint32_t i = reads->confirmed; i < reads->asked; i++) {
				reads->items[i].index = reads->round.index;
			}
			reads->confirmed = reads->asked;
			*out_changed = true;
		}
		/* RT_E_FENCED needs no handling: this node has stopped leading, so on_role in
		 * replica.c fails all reads. */
	} else if (reads->count > reads->asked) {
		struct sh_raft_read round;
		rt_err err = sh_raft_read_begin(&replica->raft, replica->now, &round);
		if (err != RT_OK) {
			return RT_OK; /* out of memory; retried with the next input */
		}
		reads->round = round;
		reads->asked = reads->count;
		*out_changed = true;
		return sh_replica_pump(replica, RT_OK);
	}
	return RT_OK;
}

static void reads_answer(struct sh_replica *replica)
{
	struct sh_reads *reads = &replica->reads;
	uint32_t done = 0;
	while (done < reads->confirmed && reads->items[done].index <= replica->applied) {
		replica->port->readable(
			replica->arg, reads->items[done].ticket, RT_OK, reads->items[done].index);
		done++;
	}
	reads->confirmed -= done;
	reads->asked -= done;
	reads->count -= done;
	if (reads->count == 0) {
		free(reads->items);
		*reads = (struct sh_reads){0};
	} else if (done > 0) {
		memmove(reads->items, reads->items + done, reads->count * sizeof(struct sh_read));
	}
}

rt_err sh_reads_advance(struct sh_replica *replica)
{
	bool changed = true;
	while (replica->reads.count > 0 && changed) {
		RT_TRY(step_round(replica, &changed));
	}
	if (replica->reads.count > 0) {
		reads_answer(replica);
	}
	return RT_OK;
}

void sh_reads_end(struct sh_replica *replica, rt_err err)
{
	struct sh_reads reads = replica->reads;
	replica->reads = (struct sh_reads){0};
	for (uint32_t i = 0; i < reads.count; i++) {
		replica->port->readable(replica->arg, reads.items[i].ticket, err, 0);
	}
	free(reads.items);
}

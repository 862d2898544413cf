/* divergence.c - compares the terms in a leader's message with those of the committed log. */
#include "sharding/replica/divergence.h"

#include "persistence/record.h"

static bool divergence_differs(const struct sh_raft *raft, uint64_t index, uint64_t term)
{
	const uint64_t own = sh_raft_term_at(raft, index);
	return index < raft->floor ? term > sh_raft_term_at(raft, raft->floor)
				   : own != 0 && own != term;
}

static void divergence_note_rival(struct sh_divergence *divergence, uint64_t rival)
{
	/* Forget the commit index heard so far: it may refer to the rival leader's conflicting
	 * log. */
	divergence->heard = 0;
	atomic_store_explicit(&divergence->rival, rival, memory_order_relaxed);
}

/* Returns true if the message could elect a leader whose log ends before a known commit. Such a log
 * can win only if a voter has lost entries that it had acknowledged. This replica may be that
 * voter: it may run on an old copy of its data directory that has gone undetected. */
static bool divergence_elects_short_log(const struct sh_divergence *divergence,
	const struct sh_raft *raft, const struct sh_raft_message *head)
{
	return raft->last < divergence->heard &&
	       (head->type == SH_MSG_VOTE ? head->index < divergence->heard
					  : (head->flags & SH_FLAG_GRANTED) != 0);
}

/* Returns true if a leader's message contradicts the committed log. Every leader of this term or a
 * later term must have all committed entries [D 3.6.3]. */
static bool divergence_is_shown(
	const struct sh_raft *raft, uint64_t committed, const struct sh_message *message)
{
	const struct sh_raft_message *head = &message->head;
	if ((head->type != SH_MSG_APPEND && head->type != SH_MSG_INSTALL) ||
		head->term < raft->term || head->index > committed) {
		return false;
	}
	bool differs = divergence_differs(raft, head->index, head->log_term);
	for (uint32_t i = 0; !differs && i < head->count && head->index + i < committed; i++) {
		struct ps_record record;
		differs = ps_record_peek(message->records[i], &record) == RT_OK &&
			  divergence_differs(raft, head->index + 1 + i, record.term);
	}
	return differs;
}

bool sh_divergence_admits(struct sh_divergence *divergence, const struct sh_raft *raft,
	const struct sh_message *message)
{
	const struct sh_raft_message *head = &message->head;
	if (raft->commit > divergence->committed) {
		divergence->committed = raft->commit;
		atomic_store_explicit(&divergence->rival, 0, memory_order_relaxed);
	}
	if (divergence_is_shown(raft, divergence->committed, message)) {
		divergence_note_rival(divergence, head->from);
		return false;
	}
	if (head->type == SH_MSG_APPEND && head->commit > divergence->heard) {
		divergence->heard = head->commit;
	}
	if (divergence_elects_short_log(divergence, raft, head)) {
		return false;
	}
	/* `rival` is a leader whose log has contradicted this replica's committed entries, or 0.
	 * With a rival, ignore INSTALL and REMOVED, which would discard the local log. Also ignore
	 * the rival's elections, which would never end, since the winner could commit nothing. */
	const uint64_t rival = atomic_load_explicit(&divergence->rival, memory_order_relaxed);
	return rival == 0 || head->type == SH_MSG_APPEND ||
	       (head->from != rival && head->type != SH_MSG_INSTALL &&
		       head->type != SH_MSG_REMOVED);
}

uint64_t sh_divergence_doubts(const struct sh_divergence *divergence, const struct sh_raft *raft,
	const struct sh_raft_message *notice)
{
	const bool discards =
		notice->type == SH_MSG_INSTALL
			? notice->index > divergence->committed &&
				  sh_raft_term_at(raft, notice->index) != notice->log_term
			: notice->type == SH_MSG_REMOVED && raft->role == SH_PRE_CANDIDATE;
	/* If the log ends with an entry of this leader's term, it is a prefix of the leader's log
	 * [D 3.5], and needs no comparison. */
	if (!discards || raft->last == 0 || notice->term < raft->term ||
		notice->term == divergence->agreed ||
		notice->term == sh_raft_term_at(raft, raft->last)) {
		return 0;
	}
	const uint64_t index =
		notice->index < divergence->committed ? notice->index : divergence->committed;
	return index > raft->floor ? index : raft->floor;
}

void sh_divergence_compare(struct sh_divergence *divergence, const struct sh_raft *raft,
	const struct sh_raft_message *notice, const struct sh_message *chunk)
{
	const struct sh_raft_message *head = &chunk->head;
	const uint64_t index = sh_divergence_doubts(divergence, raft, notice);
	struct ps_record record;
	if (index == 0) {
		/* No record needs comparing with the leader's, for example because this node's
		 * pre-vote has ended. The leader's next INSTALL or REMOVED message is checked
		 * anew. */
		return;
	}
	if (head->index == index && head->count > 0 &&
		ps_record_peek(chunk->records[0], &record) == RT_OK) {
		if (divergence_differs(raft, index, record.term)) {
			divergence_note_rival(divergence, head->from);
		} else {
			divergence->agreed = notice->term;
		}
	} else if (head->hint > index) {
		/* The leader's log begins after `index`, so it has no record there to compare with
		 * this replica's. Treat the two logs as agreeing. */
		divergence->agreed = notice->term;
	}
}

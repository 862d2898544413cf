/* divergence.c - compares the terms in a leader's message with those of the committed log. */
#include "sharding/replica/divergence.h"

#include "persistence/record.h"

static bool divergence_differs(const struct sh_raft *raft, uint64_t index, uint64_t term)
{
	const uint64_t own = sh_raft_term_at(raft, index);
	return own != 0 && own != term;
}

/* Every leader of this term or a later one has all committed entries [D 3.6.3]. */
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
		atomic_store_explicit(&divergence->rival, head->from, memory_order_relaxed);
		return false;
	}
	/* An install or a removal would discard the log. Elections with the rival would never end, since
	 * the winner could commit nothing. */
	const uint64_t rival = atomic_load_explicit(&divergence->rival, memory_order_relaxed);
	return rival == 0 || head->type == SH_MSG_APPEND ||
	       (head->from != rival && head->type != SH_MSG_INSTALL &&
		       head->type != SH_MSG_REMOVED);
}

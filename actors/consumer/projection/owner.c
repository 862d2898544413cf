/* owner.c - prints and parses the owner of a view, and decides from it whether a slot of the
 * database belongs to this cluster. */
#include "actors/consumer/projection/owner.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/position.h"
#include "runtime/base/assert.h"

void ac_projection_owner_init(struct ac_projection_owner *owner, uint32_t shard_count)
{
	*owner = (struct ac_projection_owner){.shard_count = shard_count,
		.offsets = RT_MUST(calloc(shard_count, sizeof(*owner->offsets))),
		.marks = RT_MUST(calloc(shard_count, sizeof(*owner->marks)))};
}

void ac_projection_owner_done(struct ac_projection_owner *owner)
{
	free(owner->offsets);
	free(owner->marks);
}

rt_err ac_projection_owner_fetch(struct ac_projection_owner *owner,
	struct ac_projection_source *source, uint32_t timeout_ms, struct rt_errinfo *info)
{
	const struct ac_projection_feed_request ask = {.marks = owner->marks,
		.shard_count = owner->shard_count,
		.limit = 1,
		.timeout_ms = timeout_ms};
	return ac_projection_source_position(source, &ask, owner->offsets, owner->marks, info);
}

char *ac_projection_owner_print(const struct ac_projection_owner *owner)
{
	const size_t head_max = AC_PROJECTION_ID_MAX + 24;
	char *text = RT_MUST(malloc(head_max + PR_POSITION_MAX(owner->shard_count)));
	int size = snprintf(text, head_max, "%s %016" PRIx64 " ", owner->cluster, owner->home);
	pr_position_print_marked(owner->offsets, owner->marks, owner->shard_count, text + size);
	return text;
}

bool ac_projection_owner_parse(struct ac_projection_owner *owner, const char *text)
{
	size_t size = strspn(text, "0123456789abcdef");
	char *rest = NULL;
	if (text[size] != ' ' || size >= sizeof(owner->cluster)) {
		return false;
	}
	snprintf(owner->cluster, sizeof(owner->cluster), "%.*s", (int)size, text);
	owner->home = strtoull(text + size + 1, &rest, 16);
	return *rest == ' ' &&
	       pr_position_parse_marked(rest + 1, owner->offsets, owner->marks, owner->shard_count);
}

bool ac_projection_owner_has_terms(const struct ac_projection_owner *owner, const uint32_t *marks)
{
	return memcmp(owner->marks, marks, owner->shard_count * sizeof(*marks)) == 0;
}

/* The facts that decide which cluster owns the view in a non-empty slot of the database. */
struct facts {
	/* the slot records which cluster owns it; older Troupe versions did not */
	bool claimed;
	/* this node claimed the slot, perhaps before its own store was replaced */
	bool same_home;
	/* the slot's recorded owner has this cluster's id, or its id is unknown */
	bool same_cluster;
	/* the slot owner's position is in this feed's history, or the slot has no owner */
	bool owner_known;
	bool rows_known; /* the feed accepts the view's offsets as part of its history */
	bool proven, in_use;
};

static enum ac_projection_verdict owner_verdict(const struct facts *facts)
{
	bool fits = facts->owner_known && facts->rows_known;
	if (facts->proven) {
		return AC_SLOT_OURS;
	}
	if (fits && facts->same_cluster) {
		/* A slot that looks in use is still ours if this node was its writer (`same_home`):
		 * that is this node's old process, before a crash. */
		return !facts->in_use || facts->same_home ? AC_SLOT_OURS : AC_SLOT_UNPROVEN;
	}
	if (!facts->same_home) {
		return AC_SLOT_FOREIGN;
	}
	if (facts->in_use) {
		/* Retry later: if the slot's writer was killed, its lease expires soon. */
		return AC_SLOT_UNPROVEN;
	}
	/* Only the cluster id may differ: a disaster recovery changes it even if no event is
	 * lost. */
	return facts->rows_known ? AC_SLOT_OURS : AC_SLOT_ABANDONED;
}

static rt_err owner_ask_feed(struct ac_projection_source *source,
	const struct ac_projection_owner *owner, const struct ps_view_position *rows,
	struct facts *facts, struct rt_errinfo *info)
{
	struct ac_projection_feed_request ask = {
		.position = rows->offsets, .marks = rows->marks, .shard_count = owner->shard_count};
	RT_TRY(ac_projection_source_has(source, &ask, &facts->rows_known, info));
	facts->owner_known = true;
	ask.position = owner->offsets;
	ask.marks = owner->marks;
	return facts->claimed ? ac_projection_source_has(source, &ask, &facts->owner_known, info)
			      : RT_OK;
}

/* NOLINTNEXTLINE(readability-function-size): one judgement of many facts */
rt_err ac_projection_owner_check_slot(const struct ac_projection_owner *self, bool is_private,
	struct ac_projection_source *source, const struct ps_view_probe *probe,
	struct ac_projection_slot_check *out, struct rt_errinfo *info)
{
	*out = (struct ac_projection_slot_check){.verdict = AC_SLOT_EMPTY};
	if (probe->generation == 0) {
		return RT_OK;
	}
	struct ac_projection_owner owner;
	ac_projection_owner_init(&owner, self->shard_count);
	struct facts facts = {.claimed = ac_projection_owner_parse(&owner, probe->owner),
		.in_use = probe->in_use};
	facts.same_home = is_private || (probe->owner[0] != '\0' && owner.home == self->home);
	facts.same_cluster = owner.cluster[0] == '\0' || strcmp(owner.cluster, self->cluster) == 0;
	rt_err err = probe->shard_count == self->shard_count
			     ? owner_ask_feed(source, &owner, &probe->position, &facts, info)
			     : RT_OK;
	/* Older Troupe versions store no owner in a view, so also check the Raft terms in the marks
	 * of the view's position. */
	bool by_owner = facts.claimed && ac_projection_owner_has_terms(self, owner.marks);
	bool by_rows =
		facts.rows_known && ac_projection_owner_has_terms(self, probe->position.marks);
	facts.proven = facts.same_cluster && facts.owner_known && (by_owner || by_rows);
	out->verdict = owner_verdict(&facts);
	out->proven = facts.proven;
	out->claimed = facts.claimed;
	out->rows_foreign = !facts.rows_known;
	for (uint32_t i = 0; facts.claimed && i < owner.shard_count; i++) {
		out->recency += owner.offsets[i];
	}
	memcpy(out->cluster, owner.cluster, sizeof(out->cluster));
	ac_projection_owner_done(&owner);
	return err;
}

/*
 * shard_leases.c - divides the shards among the instances that write a view, through rows in the
 * view that each instance renews.
 */
#include <stdio.h>
#include <stdlib.h>

#include "persistence/view/handle.h"
#include "runtime/base/assert.h"

enum owner {
	OWNER_NONE,
	OWNER_ME,
	OWNER_OTHER
};

struct share {
	struct ps_view *view;
	uint32_t live;  /* the number of live instances */
	uint32_t index; /* This instance's index in the list of live instances, sorted by name. */
	uint32_t mine;  /* the number of shards that this instance owns */
	enum owner *owners;
	struct rt_errinfo *info;
};

static rt_err share_run(
	struct share *share, const char *text, const struct troupe_value *values, size_t count)
{
	return ps_sql_change(share->view->sql, text, values, count, share->info);
}

/* Renews the heartbeat of this instance, one of the processes that write the view, in the table
 * troupe_instances. Deletes the rows of instances not seen for ttl_ms. SQLite (ops->lock is NULL)
 * allows only one instance, so there the rows of all other instances are deleted. */
static rt_err share_see(struct share *share, uint32_t ttl_ms)
{
	const struct ps_sql_ops *ops = share->view->sql->ops;
	char text[160];
	int64_t now_ms = 0;
	snprintf(text, sizeof(text), "SELECT %s", ops->now_ms);
	RT_TRY(ps_sql_ask(share->view->sql, text, NULL, 0, &now_ms, share->info));
	struct troupe_value me[] = {troupe_text(share->view->instance), troupe_integer(now_ms)};
	RT_TRY(share_run(share,
		"INSERT INTO troupe_instances (name, seen_ms) VALUES ($1, $2) "
		"ON CONFLICT (name) DO UPDATE SET seen_ms = excluded.seen_ms",
		me, 2));
	/* Remove the expired instances, and also those last seen in the future: the database's
	 * clock was set back, so their real age is unknown. */
	struct troupe_value old[] = {troupe_integer(now_ms - (int64_t)ttl_ms),
		troupe_integer(now_ms + (int64_t)ttl_ms), troupe_text(share->view->instance)};
	return ops->lock == NULL
		       ? share_run(
				 share, "DELETE FROM troupe_instances WHERE name <> $1", old + 2, 1)
		       : share_run(share,
				 "DELETE FROM troupe_instances WHERE (seen_ms < $1 OR seen_ms > $2)"
				 " AND name <> $3",
				 old, 3);
}

static bool count_instance(void *arg, const struct ps_view_row *row)
{
	struct share *share = arg;
	if (ps_sql_text_is(&row->values[0], share->view->instance)) {
		share->index = share->live;
	}
	share->live++;
	return true;
}

static bool note_owner(void *arg, const struct ps_view_row *row)
{
	struct share *share = arg;
	uint64_t shard = (uint64_t)row->values[0].integer;
	if (shard < share->view->shard_count && row->values[1].type != TROUPE_NULL) {
		bool me = ps_sql_text_is(&row->values[1], share->view->instance);
		share->owners[shard] = me ? OWNER_ME : OWNER_OTHER;
		share->mine += me;
	}
	return true;
}

static rt_err share_look(struct share *share)
{
	struct ps_sql *sql = share->view->sql;
	RT_TRY(share_run(share,
		"UPDATE troupe_offsets SET owner = NULL WHERE owner IS NOT NULL AND "
		"owner NOT IN (SELECT name FROM troupe_instances)",
		NULL, 0));
	RT_TRY(ps_sql_each(sql, "SELECT name FROM troupe_instances ORDER BY name", count_instance,
		share, share->info));
	return ps_sql_each(
		sql, "SELECT shard, owner FROM troupe_offsets", note_owner, share, share->info);
}

static rt_err share_give(struct share *share, uint32_t shard, bool to_me)
{
	struct troupe_value values[] = {
		troupe_integer(shard), troupe_text(to_me ? share->view->instance : NULL)};
	rt_err err = share_run(
		share, "UPDATE troupe_offsets SET owner = $2 WHERE shard = $1", values, 2);
	share->owners[shard] = to_me ? OWNER_ME : OWNER_NONE;
	share->mine = to_me ? share->mine + 1 : share->mine - 1;
	return err;
}

/* Releases or takes shards until this instance has its quota. Quotas differ by at most one and add
 * up to the shard count, so each released shard is taken by another instance. The assignment is
 * stable once every instance has called twice. */
static rt_err share_divide(struct share *share)
{
	uint32_t count = share->view->shard_count;
	uint32_t quota = count / share->live + (share->index < count % share->live ? 1 : 0);
	rt_err err = RT_OK;
	for (uint32_t i = count; i-- > 0 && err == RT_OK;) {
		if (share->owners[i] == OWNER_ME && share->mine > quota) {
			err = share_give(share, i, false);
		}
	}
	for (uint32_t i = 0; i < count && err == RT_OK; i++) {
		if (share->owners[i] == OWNER_NONE && share->mine < quota) {
			err = share_give(share, i, true);
		}
	}
	return err;
}

static rt_err share_renew(struct share *share, uint32_t ttl_ms)
{
	RT_TRY(ps_sql_begin_locked(share->view->sql, share->info));
	RT_TRY(share->view->backend->check(share->view, share->info));
	RT_TRY(share_see(share, ttl_ms));
	RT_TRY(share_look(share));
	return share_divide(share);
}

rt_err ps_view_share(struct ps_view *view, uint32_t ttl_ms, bool *out_mine, uint32_t *out_instances,
	struct rt_errinfo *info)
{
	RT_ASSERT(!view->begun);
	RT_TRY(ps_view_connect(view, info));
	struct share share = {.view = view, .info = info};
	share.owners = RT_MUST(calloc(view->shard_count, sizeof(*share.owners)));
	rt_err err = ps_sql_end(view->sql, share_renew(&share, ttl_ms), info);
	for (uint32_t i = 0; i < view->shard_count && err == RT_OK; i++) {
		out_mine[i] = share.owners[i] == OWNER_ME;
	}
	if (err == RT_OK && out_instances != NULL) {
		*out_instances = share.live;
	}
	free(share.owners);
	return err;
}

static rt_err share_leave(struct share *share)
{
	struct troupe_value me[] = {troupe_text(share->view->instance)};
	RT_TRY(ps_sql_begin_locked(share->view->sql, share->info));
	RT_TRY(share_run(share, "UPDATE troupe_offsets SET owner = NULL WHERE owner = $1", me, 1));
	return share_run(share, "DELETE FROM troupe_instances WHERE name = $1", me, 1);
}

rt_err ps_view_leave(struct ps_view *view, struct rt_errinfo *info)
{
	RT_ASSERT(!view->begun);
	RT_TRY(ps_view_connect(view, info));
	struct share share = {.view = view, .info = info};
	return ps_sql_end(view->sql, share_leave(&share), info);
}

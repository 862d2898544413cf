/* region_port.c - implements struct sh_replica_port for a region: writes go into the current round,
 * messages go to the peers, and commits and changes of leadership go to serve.c. `arg` is always
 * the struct sh_group. */
#include <string.h>

#include "actors/entity/catalog_mark.h"
#include "persistence/journal/writer.h"
#include "runtime/base/log.h"
#include "sharding/region/region_core.h"

/* For a record received from a peer, notes what a node needs in order to read it: its event
 * versions, and a number of catalog entries. These notes are stored in the current write batch
 * (round) too. */
static rt_err port_note_versions(struct sh_group *group, struct rt_bytes bytes)
{
	struct ac_host *host = &group->region->host;
	struct rt_errinfo info = {0};
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK) {
		/* The record is malformed for every release, so there is nothing to note. */
		return RT_OK;
	}
	RT_TRY(ac_catalog_mark_note(&group->shard, host->round, &record));
	rt_err err = ac_versions_record(
		&host->versions, host->round, host->codec.registry, &record, &info);
	if (err == RT_E_VERSION) {
		sh_serve_cannot_read(group, info.text);
		return RT_OK;
	}
	return err;
}

static rt_err port_write_record(
	struct sh_group *group, struct ps_round *round, const struct sh_write *write)
{
	uint32_t shard = group->shard.index;
	RT_TRY(port_note_versions(group, write->bytes));
	uint32_t entry;
	uint8_t *at = ps_round_add(round, shard, write->bytes.size, &entry);
	if (at == NULL) {
		return RT_E_NOMEM;
	}
	memcpy(at, write->bytes.data, write->bytes.size);
	round->entries[entry].offset = write->index;
	round->entries[entry].committed = write->committed;
	return RT_OK;
}

static rt_err port_write(void *arg, const struct sh_write *write)
{
	struct sh_group *group = arg;
	uint32_t shard = group->shard.index;
	struct ps_round *round = sh_rounds_join(group);
	switch (write->kind) {
	case SH_WRITE_RECORD:
		return port_write_record(group, round, write);
	case SH_WRITE_CUT:
		return ps_round_cut(round, shard, write->index);
	case SH_WRITE_WIPE:
		sh_serve_wiped(group, write->index);
		return ps_round_wipe(round, shard, write->index);
	case SH_WRITE_META:
		return ps_round_add_meta(round, write->key, write->bytes);
	}
	return RT_E_INVAL;
}

static uint64_t port_first(void *arg)
{
	struct sh_group *group = arg;
	return ps_store_first_offset(group->region->host.store, group->shard.index);
}

static rt_err port_meta(
	void *arg, struct rt_bytes key, struct rt_bytes *out, struct rt_errinfo *info)
{
	struct sh_group *group = arg;
	return ps_store_meta_get(group->region->host.store, key, out, info);
}

static rt_err port_scan(
	void *arg, uint64_t from, sh_scan_fn *visit, void *visit_arg, struct rt_errinfo *info)
{
	struct sh_group *group = arg;
	return ps_store_read(group->region->host.store, group->shard.index, from, UINT64_MAX - 1,
		visit, visit_arg, info);
}

/* ---- outputs of the replica ---- */
/* Returns true if the message carries records for a replica that is far behind. No command waits
 * for such a message. */
static bool is_catch_up(const struct sh_raft_message *head)
{
	return head->count > 0 &&
	       (head->type == SH_MSG_CHUNK || head->commit >= head->index + SH_PIECE_RECORDS);
}

static void port_send(void *arg, const struct sh_message *message)
{
	struct sh_group *group = arg;
	struct sh_region *region = group->region;
	const struct sh_raft_message *head = &message->head;
	enum sh_outgoing_kind kind =
		head->type == SH_MSG_CHUNK ? SH_OUTGOING_BULK : SH_OUTGOING_RAFT;
	if (head->type == SH_MSG_INSTALL &&
		ps_health_is_damaged(region->host.store, group->shard.index)) {
		/* The local log is damaged. Drop the INSTALL, since it would make the peer discard
		 * its copy, which the repair may need. Raft sends the message again later. */
		return;
	}
	if (head->type == SH_MSG_VOTE && (head->flags & SH_FLAG_TRANSFER) != 0) {
		sh_serve_note_transfer(&group->serve, head->term);
	}
	struct sh_message stamped;
	if (head->type == SH_MSG_VOTE_RESULT) {
		stamped = sh_time_stamp_vote(message);
		message = &stamped;
	}
	size_t size = sh_message_size(message);
	uint8_t *at =
		(head->flags & SH_FLAG_NOTIFY) != 0 ? sh_notices_alloc(region, head->to, size)
		: is_catch_up(head)
			? sh_outgoing_alloc_compressed(&region->outgoing, head->to, kind, size)
			: sh_outgoing_alloc(&region->outgoing, head->to, kind, size);
	if (at != NULL) { /* Otherwise the message is dropped, as if the network had lost it. */
		sh_message_encode(at, message);
	}
}

static void port_lead(void *arg, uint64_t term, uint64_t last)
{
	(void)last;
	sh_serve_lead(arg, term);
}

static void port_follow(void *arg, uint64_t term, uint64_t leader)
{
	sh_serve_follow(arg, term, leader,
		"this node no longer leads the shard; the outcome is unknown, repeat with the "
		"same command id");
}

static void port_committed(void *arg, uint64_t upto)
{
	sh_serve_committed(arg, upto);
}

static void port_installed(void *arg, uint64_t first, uint64_t last)
{
	struct sh_group *group = arg;
	rt_log(RT_LOG_INFO, "region", "shard %u: offsets %llu to %llu were fetched from a peer",
		group->shard.index, (unsigned long long)first, (unsigned long long)last);
	sh_serve_installed(group, last);
}

static void port_members(void *arg, const struct sh_raft_set *set, bool removed)
{
	struct sh_group *group = arg;
	(void)set;
	sh_report_soon(group->region);
	if (removed) {
		sh_reset_removed(group);
		sh_serve_removed(group);
	}
}

static const uint64_t *port_secret(void *arg)
{
	const struct sh_group *group = arg;
	return group->shard.secret;
}

const struct sh_replica_port sh_region_port = {
	.write = port_write,
	.read = sh_fetches_add,
	.first = port_first,
	.meta = port_meta,
	.scan = port_scan,
	.send = port_send,
	.secret = port_secret,
	.lead = port_lead,
	.follow = port_follow,
	.committed = port_committed,
	.installed = port_installed,
	.members = port_members,
	.readable = sh_region_readable,
};

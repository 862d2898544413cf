/*
 * install.c - snapshot install: copies a whole shard, record by record, to a replica that is too
 * far behind. Implements both the receiver and the source.
 *
 * The receiver sends FETCH, and the source responds to each with one CHUNK. So the receiver's disk
 * sets the pace, and a retry is harmless. Before the receiver touches its log, it writes a restart
 * marker that declares the log invalid. The last chunk and the marker that declares the log
 * complete become durable together.
 *
 *   MARKING --marker durable--> FETCHING --chunk--> WRITING --durable--> FETCHING ...
 *                                        --last chunk--> FINISHING --durable--> the core resumes
 */
#include <stdlib.h>

#include "persistence/record.h"
#include "sharding/replica/replica_core.h"

#define SERVES_MAX     16u /* maximum peers served at once; more than a group has members */
#define HOLD_ELECTIONS 16u /* a peer counts as gone after this many silent election timeouts */

enum install_state {
	MARKING,
	FETCHING,
	WRITING,
	FINISHING
};

struct sh_install {
	enum install_state state;
	uint64_t source; /* id of the node that sends the records */
	uint64_t target; /* committed index that the install must at least reach */
	uint64_t first;  /* first index of the incoming log */
	uint64_t next;   /* next index to request; 0 means the source's first index */
	uint64_t term;   /* term of the newest record received */
	/* echoed in the CHUNK response, so that responses to earlier requests are recognised */
	uint64_t request_id;
	uint64_t retry_at;
	/* serial number of the disk write that must be durable before the install continues */
	uint64_t written;
	uint64_t end_term;
	struct sh_raft_set set; /* in FINISHING: the membership at the end of the log */
};

struct sh_install_peer { /* A peer that is fetching the shard from this node. */
	struct sh_install_peer *next;
	uint64_t node, request_id, asked_at;
	uint64_t from, upto;
	void *ticket; /* identifies the log read in flight */
};

/* ---- receiver ---- */
static void install_ask(struct sh_replica *replica)
{
	struct sh_install *in = replica->install;
	struct sh_message fetch = {.shard = replica->shard,
		.head = {.type = SH_MSG_FETCH,
			.from = replica->raft.settings.node,
			.to = in->source,
			.term = replica->raft.term,
			.index = in->next,
			.commit = in->next > in->target ? in->next - 1 : in->target,
			.round = in->request_id}};
	in->retry_at = replica->now + replica->raft.settings.election_ms / 2;
	sh_sender_send_now(replica, &fetch);
}

static void ask_next(struct sh_replica *replica)
{
	struct sh_install *in = replica->install;
	in->state = FETCHING;
	/* The write count makes the id unique within this install, and the timestamp makes it
	 * unique across installs. */
	in->request_id = replica->now << 20 | (replica->disk.written & 0xfffff);
	install_ask(replica);
}

rt_err sh_install_begin(struct sh_replica *replica, uint64_t source)
{
	struct sh_install *in = replica->install;
	if (in != NULL) {
		in->source = source;
		if (in->state == FETCHING) {
			ask_next(replica);
		}
		return RT_OK;
	}
	in = calloc(1, sizeof(*in));
	if (in == NULL) {
		return RT_E_NOMEM;
	}
	in->source = source;
	in->target = replica->raft.install.target;
	replica->install = in;
	replica->disk.store_count = 0;
	sh_cache_clear(&replica->cache);
	struct sh_mark mark = {.state = SH_MARK_INSTALLING, .base.members = replica->first};
	rt_err err = sh_replica_write_mark(replica, &mark);
	in->written = replica->disk.written;
	return err;
}

static rt_err install_finish(struct sh_replica *replica)
{
	struct sh_install *in = replica->install;
	uint64_t first = in->first;
	uint64_t end = in->next - 1;
	rt_err err = sh_raft_installed(&replica->raft, end, in->end_term, &in->set);
	if (err != RT_OK) {
		/* The restart marker on disk already declares the install complete, but the Raft
		 * core has refused it, so the replica must shut down. */
		return sh_replica_end(replica);
	}
	if (in->set.index == 0) {
		replica->first = in->set.members;
	}
	free(in);
	replica->install = NULL;
	replica->installs++;
	replica->applied = end;
	replica->marked = end;
	sh_raft_applied(&replica->raft, end);
	replica->port->installed(replica->arg, first, end);
	return sh_replica_pump(replica, RT_OK);
}

rt_err sh_install_durable(struct sh_replica *replica)
{
	struct sh_install *in = replica->install;
	if (in == NULL || in->state == FETCHING || in->written > replica->disk.durable) {
		return RT_OK;
	}
	if (in->state == FINISHING) {
		return install_finish(replica);
	}
	ask_next(replica);
	return RT_OK;
}

static rt_err check_records(const struct sh_message *message, uint64_t *term)
{
	for (uint32_t i = 0; i < message->head.count; i++) {
		struct ps_record record;
		struct rt_bytes bytes = message->records[i];
		if (bytes.size == 0 || bytes.size > PS_RECORD_MAX ||
			ps_record_decode(bytes, &record) != RT_OK || record.term < *term ||
			record.term == 0) {
			return RT_E_PROTO;
		}
		*term = record.term;
	}
	return RT_OK;
}

static rt_err check_last(const struct sh_message *message, uint64_t term, uint64_t end)
{
	bool same = term == 0 || message->head.log_term == term;
	return same && end > 0 && message->head.log_term != 0 && message->set.members.voters != 0 &&
			       message->set.index <= end
		       ? RT_OK
		       : RT_E_PROTO;
}

static rt_err write_records(
	struct sh_replica *replica, const struct sh_message *message, bool from_start)
{
	struct sh_write write = {.kind = SH_WRITE_WIPE, .index = message->head.index};
	if (from_start) {
		RT_TRY(sh_replica_write(replica, &write));
	}
	for (uint32_t i = 0; i < message->head.count; i++) {
		write = (struct sh_write){.kind = SH_WRITE_RECORD,
			.index = message->head.index + i,
			.bytes = message->records[i],
			.committed = true};
		RT_TRY(sh_replica_write(replica, &write));
	}
	return RT_OK;
}

static rt_err write_end(struct sh_replica *replica, const struct sh_message *message)
{
	struct sh_install *in = replica->install;
	in->state = FINISHING;
	in->end_term = message->head.log_term;
	in->set = message->set;
	struct sh_mark mark = {.state = SH_MARK_NORMAL,
		.floor = in->next - 1,
		.floor_term = in->end_term,
		.mark = in->next - 1,
		.base = in->set};
	return sh_replica_write_mark(replica, &mark);
}

static rt_err take_chunk(struct sh_replica *replica, const struct sh_message *message,
	bool from_start, uint64_t term)
{
	struct sh_install *in = replica->install;
	const struct sh_raft_message *head = &message->head;
	rt_err err = write_records(replica, message, from_start);
	in->first = from_start ? head->index : in->first;
	in->next = head->index + head->count;
	in->term = term;
	if (err == RT_OK && (head->flags & SH_FLAG_LAST) != 0 && in->next > in->target) {
		err = write_end(replica, message);
	} else if (from_start || head->count > 0) {
		in->state = WRITING;
	} /* Otherwise the source has no more records yet, and the FETCH is retried later. */
	in->written = replica->disk.written;
	return err == RT_OK ? RT_OK : sh_replica_end(replica);
}

rt_err sh_install_chunk(struct sh_replica *replica, const struct sh_message *message)
{
	const struct sh_install *in = replica->install;
	const struct sh_raft_message *head = &message->head;
	if (in == NULL || in->state != FETCHING || head->from != in->source ||
		head->round != in->request_id) {
		return RT_OK;
	}
	/* The receiver wipes its log and begins anew if this is the first chunk, or if the source's
	 * log was trimmed and begins after the records received so far. `hint` is where that log
	 * begins, which is beyond the chunk's start if it was trimmed again during the read. */
	bool from_start = in->next == 0 || (head->index > in->next && head->index <= head->hint);
	if (head->index == 0 || head->index > UINT64_MAX / 2 ||
		(!from_start && head->index != in->next)) {
		return RT_E_PROTO;
	}
	uint64_t term = from_start ? 0 : in->term;
	RT_TRY(check_records(message, &term));
	if ((head->flags & SH_FLAG_LAST) != 0) {
		RT_TRY(check_last(message, term, head->index + head->count - 1));
	}
	return take_chunk(replica, message, from_start, term);
}

/* ---- source ---- */
static void send_chunk(struct sh_replica *replica, const struct sh_install_peer *serve,
	const struct rt_bytes *records, uint32_t count)
{
	const struct sh_raft *raft = &replica->raft;
	uint64_t end = serve->from + count - 1;
	struct sh_message chunk = {.shard = replica->shard,
		.records = records,
		.head = {.type = SH_MSG_CHUNK,
			.count = count,
			.from = raft->settings.node,
			.to = serve->node,
			.term = raft->term,
			.index = serve->from,
			.hint = replica->port->first(replica->arg),
			.round = serve->request_id}};
	/* The last chunk carries the term of its last record, so that record must not be below
	 * raft->floor, the compaction point: the Raft core has forgotten the terms below it. */
	if (end >= serve->upto && end >= raft->floor &&
		sh_raft_members_at(raft, end)->members.voters != 0) {
		chunk.head.flags = SH_FLAG_LAST;
		chunk.head.log_term = sh_raft_term_at(raft, end);
		chunk.set = *sh_raft_members_at(raft, end);
	}
	sh_sender_send_now(replica, &chunk);
}

static struct sh_install_peer *serve_of(struct sh_replica *replica, uint64_t node)
{
	uint32_t count = 0;
	struct sh_install_peer *serve = replica->serves;
	for (; serve != NULL && serve->node != node; count++) {
		serve = serve->next;
	}
	if (serve == NULL && count < SERVES_MAX) {
		serve = calloc(1, sizeof(*serve));
		if (serve != NULL) {
			serve->node = node;
			serve->next = replica->serves;
			replica->serves = serve;
		}
	}
	return serve;
}

/* Returns the highest index that may be sent; only committed records are. A new leader may know of
 * fewer commits than the requesting peer, and may need that peer to commit more. But a leader's log
 * has all committed records, so a leader sends up to the peer's commit index [D 3.6.3]. */
static uint64_t may_send(const struct sh_replica *replica, const struct sh_raft_message *fetch)
{
	const struct sh_raft *raft = &replica->raft;
	if (!sh_raft_leads(raft) || fetch->commit <= replica->applied) {
		return replica->applied;
	}
	return fetch->commit < raft->stored ? fetch->commit : raft->stored;
}

void sh_install_fetch(struct sh_replica *replica, const struct sh_raft_message *fetch)
{
	uint64_t upto = may_send(replica, fetch);
	if (replica->install != NULL || upto == 0 || fetch->index > upto + 1) {
		return;
	}
	struct sh_install_peer *serve = serve_of(replica, fetch->from);
	if (serve == NULL || serve->ticket != NULL) {
		return; /* the peer will retry */
	}
	uint64_t first = replica->port->first(replica->arg);
	serve->asked_at = replica->now;
	serve->request_id = fetch->round;
	serve->from = fetch->index < first ? first : fetch->index;
	serve->upto = upto;
	if (serve->from > serve->upto) {
		send_chunk(replica, serve, NULL, 0);
		return;
	}
	serve->ticket = sh_replica_read_log(replica, serve->from, serve->upto, false);
}

rt_err sh_install_read_done(struct sh_replica *replica, const void *ticket, rt_err err,
	const struct rt_bytes *records, uint32_t count)
{
	struct sh_install_peer *serve = replica->serves;
	while (serve != NULL && serve->ticket != ticket) {
		serve = serve->next;
	}
	if (serve == NULL || ticket == NULL) {
		return RT_E_NOTFOUND;
	}
	serve->ticket = NULL;
	if (err == RT_OK && count > 0 && replica->install == NULL && !sh_replica_inert(replica)) {
		/* A read of the log may exceed its size limit by one record, but a message must
		 * not, so send only the records that fit. */
		uint32_t fitting = 1;
		for (size_t bytes = records[0].size;
			fitting < count && (bytes += records[fitting].size) <= SH_MESSAGE_BYTES;) {
			fitting++;
		}
		send_chunk(replica, serve, records, fitting);
	}
	return RT_OK;
}

static bool still_there(const struct sh_replica *replica, uint64_t heard_at)
{
	return replica->now - heard_at < HOLD_ELECTIONS * replica->raft.settings.election_ms;
}

static bool still_fetches(const struct sh_replica *replica, const struct sh_install_peer *serve)
{
	return serve->ticket != NULL || still_there(replica, serve->asked_at);
}

bool sh_install_serves(const struct sh_replica *replica)
{
	const struct sh_raft *raft = &replica->raft;
	for (const struct sh_install_peer *serve = replica->serves; serve != NULL;
		serve = serve->next) {
		if (still_fetches(replica, serve)) {
			return true;
		}
	}
	for (uint32_t i = 0; sh_raft_leads(raft) && i < sh_raft_members(raft)->members.count; i++) {
		const struct sh_raft_peer *peer = &raft->lead.peers[i];
		if (peer->state == SH_PEER_INSTALL && still_there(replica, peer->heard_at)) {
			return true;
		}
	}
	return false;
}

/* ---- time, memory ---- */
void sh_install_tick(struct sh_replica *replica)
{
	const struct sh_install *in = replica->install;
	for (struct sh_install_peer **at = &replica->serves; *at != NULL;) {
		struct sh_install_peer *serve = *at;
		if (still_fetches(replica, serve)) {
			at = &serve->next;
		} else {
			*at = serve->next;
			free(serve);
		}
	}
	if (in != NULL && in->state == FETCHING && replica->now >= in->retry_at) {
		install_ask(replica);
	}
}

uint64_t sh_install_next_timeout(const struct sh_replica *replica)
{
	const struct sh_install *in = replica->install;
	return in != NULL && in->state == FETCHING ? in->retry_at : UINT64_MAX;
}

void sh_install_free(struct sh_replica *replica)
{
	free(replica->install);
	replica->install = NULL;
	while (replica->serves != NULL) {
		struct sh_install_peer *serve = replica->serves;
		replica->serves = serve->next;
		free(serve);
	}
}

uint64_t sh_install_memory(const struct sh_replica *replica)
{
	uint64_t bytes = replica->install == NULL ? 0 : sizeof(struct sh_install);
	for (const struct sh_install_peer *serve = replica->serves; serve != NULL;
		serve = serve->next) {
		bytes += sizeof(*serve);
	}
	return bytes;
}

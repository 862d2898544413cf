/* sender.c - sends a replica's Raft messages. Parks them until term and vote are durable, and fills
 * appends with records from the cache or, for a lagging peer, from the log. */
#include <stdlib.h>

#include "persistence/record.h"
#include "runtime/base/array.h"
#include "sharding/replica/replica_core.h"

/* Most messages held back until term and vote are durable; further messages are dropped. One
 * election needs fewer. */
#define PARKED_MAX 256u

/* A lagging peer, whose next records are not in the cache, and the log records read for it. */
struct sh_lag {
	struct sh_lag *next;
	uint64_t node;
	uint64_t first; /* index of records[0] */
	struct rt_bytes *records;
	uint32_t count;
	void *ticket; /* identifies the read in flight */
	/* the value of replica->applied when the last log read for this peer began */
	uint64_t applied;
	/* The peer is less than one log read (SH_PIECE_RECORDS) behind `applied`, so it gets all
	 * later records from the cache, however many there are. If it kept being served by log
	 * reads, it might never catch up: under load, more records arrive during a read than the
	 * read returns. */
	bool near;
};

static void sender_send(struct sh_replica *replica, const struct sh_raft_message *head,
	const struct rt_bytes *records)
{
	struct sh_message message = {.head = *head, .shard = replica->shard, .records = records};
	replica->port->send(replica->arg, &message);
}

/* ---- parking ---- */
static bool must_wait(const struct sh_replica *replica)
{
	return replica->disk.hard > replica->disk.durable;
}

/* Removes a held-back message that `head` supersedes, so that acknowledgements of heartbeats do not
 * pile up behind a slow disk. */
static void forget_older(struct sh_parked *parked, const struct sh_raft_message *head)
{
	for (uint32_t i = 0; i < parked->count; i++) {
		const struct sh_raft_message *old = &parked->items[i].head;
		if (old->to == head->to && old->type == head->type && old->term == head->term &&
			old->flags == head->flags) {
			parked->count--;
			memmove(&parked->items[i], &parked->items[i + 1],
				(parked->count - i) * sizeof(*parked->items));
			return;
		}
	}
}

/* Holds the message back until term and vote are durable. If memory is short or the limit is
 * reached, drops it as the network might. */
static void sender_park(struct sh_replica *replica, const struct sh_raft_message *head)
{
	struct sh_parked *parked = &replica->parked;
	forget_older(parked, head);
	if (parked->count < PARKED_MAX &&
		RT_ARRAY_RESERVE(parked->items, parked->cap, parked->count + 1)) {
		parked->items[parked->count++] =
			(struct sh_parked_message){.hard = replica->disk.hard, .head = *head};
	}
}

static void parked_free(struct sh_parked *parked)
{
	free(parked->items);
	*parked = (struct sh_parked){0};
}

void sh_sender_unpark(struct sh_replica *replica)
{
	struct sh_parked *parked = &replica->parked;
	uint32_t done = 0;
	while (done < parked->count && parked->items[done].hard <= replica->disk.durable) {
		sender_send(replica, &parked->items[done++].head, NULL);
	}
	parked->count -= done;
	if (parked->count == 0) {
		parked_free(parked);
	} else if (done > 0) {
		memmove(parked->items, parked->items + done,
			parked->count * sizeof(*parked->items));
	}
}

/* ---- pieces of the log for peers that lag ---- */
static struct sh_lag *find_lag(const struct sh_replica *replica, uint64_t node)
{
	struct sh_lag *lag = replica->lags;
	while (lag != NULL && lag->node != node) {
		lag = lag->next;
	}
	return lag;
}

static void empty_lag(struct sh_lag *lag)
{
	free(lag->records);
	lag->records = NULL;
	lag->count = 0;
}

/* Frees the state kept for a lagging peer (struct sh_lag) once it is unused, or the peer has left
 * the group. */
static void sender_sweep(struct sh_replica *replica)
{
	const struct sh_members *members = &sh_raft_members(&replica->raft)->members;
	for (struct sh_lag **at = &replica->lags; *at != NULL;) {
		struct sh_lag *lag = *at;
		bool idle = lag->ticket == NULL && lag->count == 0 && !lag->near;
		if (!idle && sh_members_find(members, lag->node) >= 0) {
			at = &lag->next;
		} else {
			*at = lag->next;
			empty_lag(lag);
			free(lag);
		}
	}
}

/* Returns true if a peer at `from` lacks more than SH_PIECE_RECORDS of the committed log. Its
 * records are then read from the log even if they are cached. That throttles the peer: if it got
 * everything at once, its disk would be busy while new commands wait for that disk. */
static bool is_far_behind(const struct sh_replica *replica, uint64_t from)
{
	return replica->applied >= from + SH_PIECE_RECORDS;
}

static void read_for(struct sh_replica *replica, uint64_t node, uint64_t from, uint64_t upto)
{
	struct sh_lag *lag = find_lag(replica, node);
	if (lag == NULL) {
		lag = calloc(1, sizeof(*lag));
		if (lag == NULL) {
			return;
		}
		lag->node = node;
		lag->next = replica->lags;
		replica->lags = lag;
	}
	if (lag->ticket != NULL) {
		return;
	}
	empty_lag(lag);
	if (is_far_behind(replica, from)) {
		upto = replica->applied < upto ? replica->applied : upto;
	} else if (replica->cache.count > 0 && replica->cache.first > from &&
		   replica->cache.first <= upto) {
		upto = replica->cache.first - 1;
	}
	lag->first = from;
	lag->applied = replica->applied;
	lag->near = false;
	lag->ticket = sh_replica_read_log(replica, from, upto, true);
	sender_sweep(replica);
}

/* Returns how many of the records, from the first on, are still in the log, by comparing terms. The
 * log may have been truncated since the records were read. */
static uint32_t count_unchanged(const struct sh_replica *replica, uint64_t first,
	const struct rt_bytes *records, uint32_t count)
{
	uint32_t i = 0;
	struct ps_record record;
	while (i < count && ps_record_peek(records[i], &record) == RT_OK && record.term != 0 &&
		record.term == sh_raft_term_at(&replica->raft, first + i)) {
		i++;
	}
	return i;
}

/* Copies the records into one allocation: the array of struct rt_bytes, followed by the bytes that
 * they point to. */
static struct rt_bytes *copy_records(const struct rt_bytes *records, uint32_t count)
{
	size_t size = count * sizeof(*records);
	for (uint32_t i = 0; i < count; i++) {
		size += records[i].size;
	}
	struct rt_bytes *copy = malloc(size);
	if (copy == NULL) {
		return NULL;
	}
	uint8_t *at = (uint8_t *)(copy + count);
	for (uint32_t i = 0; i < count; i++) {
		copy[i] = rt_bytes_of(at, records[i].size);
		memcpy(at, records[i].data, records[i].size);
		at += records[i].size;
	}
	return copy;
}

rt_err sh_sender_read_done(struct sh_replica *replica, const void *ticket, rt_err err,
	const struct rt_bytes *records, uint32_t count)
{
	struct sh_lag *lag = replica->lags;
	while (lag != NULL && lag->ticket != ticket) {
		lag = lag->next;
	}
	if (lag == NULL || ticket == NULL) {
		return RT_E_NOTFOUND;
	}
	lag->ticket = NULL;
	uint64_t node = lag->node;
	if (err == RT_OK && sh_raft_leads(&replica->raft) && !sh_replica_inert(replica)) {
		count = count_unchanged(replica, lag->first, records, count);
		lag->records = count == 0 ? NULL : copy_records(records, count);
		lag->count = lag->records == NULL ? 0 : count;
		lag->near =
			lag->count > 0 && lag->first + lag->count + SH_PIECE_RECORDS > lag->applied;
	}
	bool some = lag->count > 0;
	sender_sweep(replica);
	/* If the read gave no records, the next tick retries. */
	return some ? sh_replica_pump(replica, sh_raft_resume(&replica->raft, node)) : RT_OK;
}

/* ---- offers: appends that must be filled with records ---- */
static bool record_for(const struct sh_replica *replica, const struct sh_lag *lag, uint64_t index,
	struct rt_bytes *out)
{
	bool near = (lag != NULL && lag->near) || !is_far_behind(replica, index);
	if (near && sh_cache_get(&replica->cache, index, out)) {
		return true;
	}
	if (lag == NULL || index < lag->first || index - lag->first >= lag->count) {
		return false;
	}
	*out = lag->records[index - lag->first];
	return count_unchanged(replica, index, out, 1) == 1;
}

static uint32_t sender_fill_offer(const struct sh_replica *replica,
	const struct sh_raft_message *offer, struct rt_bytes records[SH_MESSAGE_RECORDS])
{
	const struct sh_lag *lag = find_lag(replica, offer->to);
	uint32_t most = offer->count < SH_MESSAGE_RECORDS ? offer->count : SH_MESSAGE_RECORDS;
	size_t bytes = 0;
	uint32_t n = 0;
	while (n < most && record_for(replica, lag, offer->index + 1 + n, &records[n])) {
		bytes += records[n].size;
		if (n > 0 && bytes > SH_MESSAGE_BYTES) {
			break;
		}
		n++;
	}
	return n;
}

static void sender_used(struct sh_replica *replica, uint64_t node, uint64_t last)
{
	struct sh_lag *lag = find_lag(replica, node);
	if (lag != NULL && lag->ticket == NULL && last + 1 >= lag->first + lag->count) {
		lag->near = lag->near && last < replica->applied;
		empty_lag(lag);
		sender_sweep(replica);
	}
}

/* Fills an APPEND from the Raft state machine (`offer`) with records, and sends it. While term and
 * vote are not durable, sends nothing and reports 0 records as sent; the state machine repeats the
 * APPEND once they are durable. */
static rt_err send_offer(struct sh_replica *replica, const struct sh_raft_message *offer)
{
	struct rt_bytes records[SH_MESSAGE_RECORDS];
	uint32_t n = 0;
	if (!must_wait(replica)) {
		n = sender_fill_offer(replica, offer, records);
		if (n == 0) {
			read_for(replica, offer->to, offer->index + 1, offer->index + offer->count);
		}
	}
	if (n > 0) {
		struct sh_raft_message head = *offer;
		head.count = n;
		sender_send(replica, &head, records);
		sender_used(replica, offer->to, offer->index + n);
	}
	return sh_raft_sent(&replica->raft, offer->to, n);
}

rt_err sh_sender_send(struct sh_replica *replica, const struct sh_raft_message *head)
{
	if (head->type == SH_MSG_APPEND && head->count > 0) {
		return send_offer(replica, head);
	}
	if (must_wait(replica)) {
		sender_park(replica, head);
	} else {
		sender_send(replica, head, NULL);
	}
	return RT_OK;
}

void sh_sender_send_now(struct sh_replica *replica, const struct sh_message *message)
{
	if (!must_wait(replica)) {
		replica->port->send(replica->arg, message);
	}
}

rt_err sh_sender_resume(struct sh_replica *replica)
{
	const struct sh_raft *raft = &replica->raft;
	if (must_wait(replica)) {
		return RT_OK;
	}
	sender_sweep(replica);
	for (uint32_t i = 0; sh_raft_leads(raft) && i < sh_raft_members(raft)->members.count; i++) {
		const struct sh_raft_peer *peer = &raft->lead.peers[i];
		const struct sh_lag *lag = peer->held ? find_lag(replica, peer->node) : NULL;
		if (peer->held && (lag == NULL || lag->ticket == NULL)) {
			RT_TRY(sh_replica_pump(
				replica, sh_raft_resume(&replica->raft, peer->node)));
		}
	}
	return RT_OK;
}

void sh_sender_follow(struct sh_replica *replica)
{
	for (struct sh_lag *lag = replica->lags; lag != NULL; lag = lag->next) {
		lag->near = false;
		empty_lag(lag);
	}
	sender_sweep(replica);
}

/* ---- memory ---- */
void sh_sender_free(struct sh_replica *replica)
{
	parked_free(&replica->parked);
	while (replica->lags != NULL) {
		struct sh_lag *lag = replica->lags;
		replica->lags = lag->next;
		empty_lag(lag);
		free(lag);
	}
}

uint64_t sh_sender_memory(const struct sh_replica *replica)
{
	uint64_t bytes = replica->parked.cap * sizeof(*replica->parked.items);
	for (const struct sh_lag *lag = replica->lags; lag != NULL; lag = lag->next) {
		bytes += sizeof(*lag) + lag->count * sizeof(struct rt_bytes);
		for (uint32_t i = 0; i < lag->count; i++) {
			bytes += lag->records[i].size;
		}
	}
	return bytes;
}

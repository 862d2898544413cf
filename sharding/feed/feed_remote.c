/*
 * feed_remote.c - locates the shards that a feed request wants and this node lacks, and reads them
 * at other nodes.
 *
 *   check --all local--> read locally --> page
 *     |  --some remote--> adopt parts, locate, ask --response or timeout--> read locally --> join
 *     |                                                                                       |
 *     |<-- a commit, a part, or the retry of a shard that was not found -- wait <-------------|
 *                                                                          page <-------------'
 *
 * While a shard is unreachable, the others are still read: the page leaves that shard's position
 * unchanged, and reports that there is more. If there are no events at all, the request fails and
 * names the shard.
 */
#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "sharding/feed/feed_parts.h"

#define LATE_MS     200u /* how long local events wait for other nodes to respond */
#define AGAIN_MS    50u  /* retry interval while no node is found that holds a shard */
/* how long a request normally retries a shard for which no node was found */
#define PATIENCE_MS 3000u
#define PART_MS     2500u /* the same for a part, which must respond before its sender gives up */
#define POLL_MS     5000u /* duration of one long poll at another node */

static uint64_t feed_remote_now_ms(const struct sh_feed_request *request)
{
	return rt_thread_now_ms(request->feed->options.host->thread);
}

/* ---- shards that this node lacks ---- */

/* Returns the time at which a feed request fails if no node has been found that can serve one of
 * its shards. That is PATIENCE_MS from now, or just before the caller's deadline if that comes
 * first, but never before the end of the request's long poll. */
static uint64_t feed_remote_deadline(const struct sh_feed_request *request)
{
	uint64_t until = feed_remote_now_ms(request) + (request->part ? PART_MS : PATIENCE_MS);
	uint64_t given_up = request->call->deadline_ms;
	if (given_up != 0 && until + AGAIN_MS > given_up) {
		until = given_up > AGAIN_MS ? given_up - AGAIN_MS : 0;
	}
	return until < request->deadline_ms ? request->deadline_ms : until;
}

static struct sh_feed_remote *feed_remote_new(const struct sh_feed_request *request)
{
	struct rt_bytes payload = request->call->in.payload;
	struct sh_feed_remote *remote = RT_MUST(calloc(1, sizeof(*remote)));
	remote->until_ms = feed_remote_deadline(request);
	remote->in = RT_MUST(troupe__read_feed__unpack(NULL, payload.size, payload.data));
	return remote;
}

void sh_feed_note_remote(struct sh_feed_request *request, uint32_t shard)
{
	bool here = sh_feed_committed(request->feed, shard) > 0;
	if (request->remote == NULL) {
		request->remote = feed_remote_new(request);
		sh_parts_begin(request);
	}
	struct sh_feed_remote *remote = request->remote;
	request->unsure = true;
	if (here && sh_bits_has(remote->stay, shard)) {
		return;
	}
	sh_bits_add(remote->shards, shard);
	sh_bits_remove(remote->at_end, shard);
	if (sh_feed_seeks_end(request, shard)) {
		sh_bits_add(remote->at_end, shard);
	}
}

static bool feed_remote_is_stale(const struct sh_feed_request *request, uint32_t shard)
{
	const struct sh_feed_remote *remote = request->remote;
	const enum sh_freshness freshness = sh_feed_freshness(request->feed, shard);
	if (remote != NULL && sh_bits_has(remote->shards, shard)) {
		return sh_bits_has(remote->stale, shard);
	}
	/* A replica that has only fallen behind during this read is not in `stay`. */
	return freshness == SH_LEADERLESS ||
	       (freshness == SH_BEHIND && remote != NULL && sh_bits_has(remote->stay, shard));
}

bool sh_feed_is_stale(const struct sh_feed_request *request)
{
	for (uint32_t i = 0; request->wants_end && i < request->feed->options.shard_count; i++) {
		if (sh_filter_has(&request->filter, i) && feed_remote_is_stale(request, i)) {
			return true;
		}
	}
	return false;
}

void sh_feed_remote_done(struct sh_feed_request *request)
{
	struct sh_feed_remote *remote = request->remote;
	if (remote != NULL) {
		sh_parts_leave(request);
		troupe__read_feed__free_unpacked(remote->in, NULL);
		rt_bytes_free(remote->reader);
		free(remote);
		request->remote = NULL;
	}
}

/* Returns the first remote shard for which it is still unknown whether it has new events, or which
 * offset its position "end" stands for. Returns shard_count if there is none. */
static uint32_t first_unclear(const struct sh_feed_request *request)
{
	const struct sh_feed_remote *remote = request->remote;
	uint32_t shards = request->feed->options.shard_count;
	uint32_t i = 0;
	while (i < shards &&
		(!sh_bits_has(remote->shards, i) ||
			(sh_bits_has(remote->clear, i) && !sh_bits_has(remote->at_end, i)))) {
		i++;
	}
	return i;
}

static void feed_remote_fail(struct sh_feed_request *request, uint32_t shard)
{
	const char *why = request->remote->why;
	request->call->out.retry_after_ms = 100;
	sh_feed_fail(request, TROUPE__CODE__CODE_UNAVAILABLE,
		request->part
			? "shard %u is not held by this node at present%s%s"
			: "shard %u is not on this node, and no node that has it responds%s%s",
		shard, why[0] == '\0' ? "" : ": ", why);
}

/* ---- reading at other nodes ---- */

static void feed_remote_gathered(struct sh_feed_request *request)
{
	struct sh_feed *feed = request->feed;
	struct ac_page page;
	request->remote->gathering = false;
	rt_timer_stop(feed->options.host->thread, &request->timer);
	/* Skip reading this node's shards while the start position "end" of some remote shard is
	 * not resolved to an offset. Also skip it half of the time when other nodes have sent
	 * events, since local events alone could fill every page. */
	if (sh_feed_lacks_an_end(request->remote) ||
		(sh_parts_have_events(request) && rt_hash_mix(feed->turn++) % 2 == 0)) {
		ac_page_init(&page, false, 0);
		sh_feed_was_read(request, &page);
	} else {
		sh_feed_read_on(request);
	}
}

static bool is_open(const struct sh_feed_request *request, uint32_t shard, bool clear)
{
	const struct sh_feed_remote *remote = request->remote;
	return sh_bits_has(remote->shards, shard) && !sh_bits_has(remote->asked, shard) &&
	       (sh_bits_has(remote->at_end, shard) || !sh_feed_lacks_an_end(remote)) &&
	       (!clear || sh_bits_has(remote->clear, shard)) && request->feed->routes[shard] != 0;
}

/* For the shards that this node lacks and has not requested yet, sends one feed read (a "part",
 * feed_parts.h) to each node that has some of them. If wait_ms is not 0, the reads are long polls,
 * and cover only shards known to have no new events. A request that came from another node is never
 * passed on. Returns false if nothing was sent. */
static bool feed_remote_ask(struct sh_feed_request *request, uint32_t wait_ms)
{
	struct sh_feed *feed = request->feed;
	uint32_t count = feed->options.shard_count;
	bool some = false;
	for (uint32_t i = 0; i < count && !feed->stopped && !request->part; i++) {
		uint64_t shards[SH_BITS] = {0};
		uint64_t node = feed->routes[i];
		if (!is_open(request, i, wait_ms > 0)) {
			continue;
		}
		for (uint32_t j = i; j < count; j++) {
			if (feed->routes[j] == node && is_open(request, j, wait_ms > 0)) {
				sh_bits_add(shards, j);
			}
		}
		sh_parts_ask(request, node, shards, wait_ms);
		some = true;
	}
	return some;
}

static void ask_now(struct sh_feed_request *request)
{
	if (feed_remote_ask(request, 0) && sh_parts_pending(request)) {
		request->remote->gathering = true;
		rt_timer_start(request->feed->options.host->thread, &request->timer, LATE_MS);
	} else {
		feed_remote_gathered(request);
	}
}

/* ---- locating shards ---- */

/* A lookup of shards' leaders. It visits each shard thread in turn, since each knows only its own
 * shards. */
struct lookup {
	struct rt_post post; /* must be the first member */
	struct sh_feed_request *request;
	uint32_t thread, count;
	struct sh_location places[];
};

/* Handles the result of looking up one shard's leader. Returns false if it has ended the feed
 * request with an error, which frees the request. */
static bool feed_remote_take_place(struct sh_feed_request *request, const struct sh_location *place)
{
	struct sh_feed_remote *remote = request->remote;
	if (place->past_end) {
		sh_feed_fail_gone(request, place->shard);
		return false;
	}
	const bool is_behind = sh_feed_is_behind(request, place->shard);
	const uint64_t upto = sh_feed_committed(request->feed, place->shard);
	if (!request->part) {
		request->feed->routes[place->shard] = place->node;
	}
	if (is_behind && place->here && place->node == 0 &&
		feed_remote_now_ms(request) + 2 * AGAIN_MS < remote->until_ms) {
		/* A node that has just started will soon know the leader, so look again. */
		sh_bits_remove(remote->placed, place->shard);
	} else if (place->here && upto > 0 && (place->node == 0 || (request->part && !is_behind))) {
		/* Wait until the local log reaches the position, instead of asking another node. */
		sh_bits_add(remote->stay, place->shard);
		sh_bits_remove(remote->shards, place->shard);
		if (sh_feed_seeks_end(request, place->shard)) {
			request->position[place->shard] = upto;
		}
	} else if (request->part) {
		feed_remote_fail(request, place->shard);
		return false;
	}
	return true;
}

static void feed_remote_inquired(struct lookup *lookup)
{
	struct sh_feed_request *request = lookup->request;
	uint32_t i = 0;
	while (i < lookup->count && feed_remote_take_place(request, &lookup->places[i])) {
		i++;
	}
	if (i == lookup->count) {
		ask_now(request);
	}
	free(lookup);
}

static void feed_remote_inquire(struct rt_thread *thread, struct rt_post *post)
{
	struct lookup *lookup = (struct lookup *)post;
	struct rt_system *system = rt_thread_system(thread);
	uint32_t threads = rt_system_thread_count(system);
	/* the lookup has visited every shard thread, and is back on thread 0 */
	if (lookup->thread == threads) {
		feed_remote_inquired(lookup);
		return;
	}
	for (uint32_t i = 0; i < lookup->count; i++) {
		if (lookup->places[i].shard % threads == lookup->thread) {
			lookup->request->feed->options.place(thread, &lookup->places[i]);
		}
	}
	lookup->thread++;
	post->next = NULL;
	rt_thread_post(rt_system_thread(system, lookup->thread % threads), post);
}

/* Returns true if this node must look up which node to read the shard from. If the position is
 * ahead of the local log, only the leader can have the later records; if the shard is not local,
 * the node that last had it will do. A request from another node is served locally or not at all,
 * or two nodes could ask each other forever. */
static bool has_to_be_placed(const struct sh_feed_request *request, uint32_t shard, bool here)
{
	const struct sh_feed_remote *remote = request->remote;
	return sh_bits_has(remote->shards, shard) && !sh_bits_has(remote->asked, shard) &&
	       (here ? !sh_bits_has(remote->placed, shard)
		     : request->part || request->feed->routes[shard] == 0);
}

void sh_feed_read_remote(struct sh_feed_request *request)
{
	struct sh_feed *feed = request->feed;
	struct sh_feed_remote *remote = request->remote;
	uint32_t shards = feed->options.shard_count;
	sh_parts_adopt(request);
	struct lookup *lookup =
		RT_MUST(calloc(1, sizeof(*lookup) + shards * sizeof(struct sh_location)));
	lookup->post.run = feed_remote_inquire;
	lookup->request = request;
	for (uint32_t i = 0; i < shards; i++) {
		bool here = sh_feed_committed(feed, i) > 0;
		if (has_to_be_placed(request, i, here)) {
			lookup->places[lookup->count++] = (struct sh_location){.shard = i,
				.offset = request->position[i],
				.here = here,
				/* Without its leader, a replica that is behind would end the feed. */
				.exclude = here && sh_feed_is_behind(request, i)
						   ? 0
						   : feed->refused[i]};
			sh_bits_add(remote->placed, i);
		}
	}
	if (lookup->count > 0) {
		feed_remote_inquire(feed->options.host->thread, &lookup->post);
	} else {
		free(lookup);
		ask_now(request);
	}
}

/* ---- merging with local events ---- */

void sh_feed_part_came(struct sh_feed_request *request)
{
	if (request->waiting) {
		sh_feed_stop_waiting(request);
		sh_feed_check(request);
	} else if (request->remote->gathering && !sh_parts_pending(request)) {
		feed_remote_gathered(request);
	}
}

enum sh_feed_joined sh_feed_join(struct sh_feed_request *request, struct ac_page *page)
{
	struct sh_feed *feed = request->feed;
	struct sh_feed_remote *remote = request->remote;
	uint64_t now = feed_remote_now_ms(request);
	if (!sh_parts_take(request, page)) {
		return SH_FEED_FAILED;
	}
	uint32_t unclear = first_unclear(request);
	bool all = unclear == feed->options.shard_count;
	page->more = page->more || !all || sh_bits_overlap(remote->more, remote->shards);
	if (page->count > 0 || (all && (now >= request->deadline_ms || feed->stopped))) {
		return SH_FEED_FULL;
	}
	if (!all && (now >= remote->until_ms || feed->stopped)) {
		ac_page_done(page);
		feed_remote_fail(request, unclear);
		return SH_FEED_FAILED;
	}
	return SH_FEED_EMPTY;
}

uint64_t sh_feed_poll_others(struct sh_feed_request *request, uint64_t now)
{
	struct sh_feed_remote *remote = request->remote;
	if (sh_feed_lacks_an_end(remote)) {
		remote->resting = true;
		rt_timer_start(request->feed->options.host->thread, &request->timer, AGAIN_MS);
		return 0;
	}
	uint64_t left = request->deadline_ms > now ? request->deadline_ms - now : 0;
	if (left > 0) {
		(void)feed_remote_ask(request, left < POLL_MS ? (uint32_t)left : POLL_MS);
	}
	return first_unclear(request) == request->feed->options.shard_count ? request->deadline_ms
									    : now + AGAIN_MS;
}

void sh_feed_remote_timeout(struct sh_feed_request *request)
{
	request->remote->resting = false;
	if (request->remote->gathering) {
		feed_remote_gathered(request);
	} else {
		sh_feed_check(request);
	}
}

void sh_feed_remote_stop(struct sh_feed_request *request)
{
	if (request->remote->gathering || request->remote->resting) {
		sh_feed_fail(request, TROUPE__CODE__CODE_UNAVAILABLE, "the node is shutting down");
	}
}

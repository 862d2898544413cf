/* feed_history.c - checks that a request's position belongs to this store's history, and adds marks
 * to new positions. A position carries history marks (history.h), which differ from the restore
 * point on if the store was restored from a backup. */
#include <string.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/container.h"
#include "sharding/feed/feed_parts.h"

void sh_feed_fail_gone(struct sh_feed_request *request, uint32_t shard)
{
	sh_feed_fail(request, TROUPE__CODE__CODE_GONE,
		"shard %u: offset %llu is not in the history of this store, which was restored "
		"from a backup or recovered since the position was taken: read the feed from the "
		"start",
		shard, (unsigned long long)request->position[shard]);
}

/* ---- marks ---- */

static void history_read_done(struct ps_job *job, void (*next)(struct sh_feed_request *))
{
	struct sh_feed_request *request = RT_CONTAINER(job, struct sh_feed_request, mark_read.job);
	rt_err err = request->mark_read.err;
	sh_history_learn(request->feed->history, &request->mark_read);
	if (err == RT_OK) {
		next(request);
		return;
	}
	/* The read has most likely failed because a snapshot install is replacing the log. */
	request->call->out.retry_after_ms = 100;
	sh_feed_fail(request, TROUPE__CODE__CODE_UNAVAILABLE, "%s",
		rt_errinfo_text(&request->mark_read.info, err));
}

static void history_start_read(struct sh_feed_request *request, void (*done)(struct ps_job *job))
{
	struct sh_history_read *read = &request->mark_read;
	read->job.done = done;
	ac_host_read_or_fail(request->feed->options.host, &read->job, &read->err);
}

static void feed_history_checked(struct ps_job *job)
{
	history_read_done(job, sh_feed_check);
}

static void feed_history_marked(struct ps_job *job)
{
	history_read_done(job, sh_feed_mark);
}

/* Returns false if the request's position in this shard is known not to be in this store's
 * history. */
static bool feed_history_fits(struct sh_feed_request *request, uint32_t shard)
{
	struct sh_history *history = request->feed->history;
	const bool is_behind = sh_feed_is_behind(request, shard);
	uint64_t upto = sh_feed_committed(request->feed, shard);
	if (sh_feed_seeks_end(request, shard) && !is_behind) {
		request->position[shard] = upto;
	}
	uint64_t offset = request->position[shard];
	uint32_t mark = sh_feed_mark_at(request, shard);
	uint32_t own = 0;
	/* A local log has at least its first leader's no-op, so upto is 0 only if this node has no
	 * replica of the shard. */
	if (upto == 0 || offset > upto || sh_feed_seeks_end(request, shard)) {
		sh_feed_note_remote(request, shard);
		return true;
	}
	if (is_behind && offset == upto) {
		sh_feed_note_remote(request, shard);
	}
	request->falls_short = request->falls_short || (is_behind && offset < upto);
	if (mark == 0) {
		return true;
	}
	enum sh_history_answer answer = sh_history_mark(history, shard, offset, &own);
	if (answer == SH_HISTORY_UNREAD) {
		sh_history_want(history, &request->mark_read, shard, offset);
	}
	return answer != SH_HISTORY_KNOWN_MARK || own == mark;
}

void sh_feed_check(struct sh_feed_request *request)
{
	uint32_t shards = request->feed->options.shard_count;
	uint32_t i = 0;
	request->unsure = request->falls_short = false;
	if (request->remote != NULL) {
		memset(request->remote->shards, 0, sizeof(request->remote->shards));
	}
	while (i < shards &&
		(!sh_filter_has(&request->filter, i) || feed_history_fits(request, i))) {
		i++;
	}
	if (i < shards) {
		sh_feed_fail_gone(request, i);
	} else if (request->mark_read.count > 0) {
		history_start_read(request, feed_history_checked);
	} else if (request->remote != NULL &&
		   sh_bits_overlap(request->remote->shards, request->remote->shards)) {
		sh_feed_read_remote(request);
	} else {
		sh_feed_read_on(request);
	}
}

void sh_feed_mark(struct sh_feed_request *request)
{
	struct sh_history *history = request->feed->history;
	for (uint32_t i = 0; i < request->feed->options.shard_count; i++) {
		uint32_t mark;
		if (!sh_filter_has(&request->filter, i)) {
			continue;
		}
		switch (sh_history_mark(history, i, request->position[i], &mark)) {
		/* This node's log lacks the offset, so the mark of the reader or of another node
		 * stays. There is none if this node reached the offset and then lost its log. A
		 * position without that mark would hide a later restore from the reader. */
		case SH_HISTORY_AHEAD:
			if (request->marked_at[i] != request->position[i]) {
				request->call->out.retry_after_ms = 100;
				sh_feed_fail(request, TROUPE__CODE__CODE_UNAVAILABLE,
					"shard %u has left this node during the read; retry", i);
				return;
			}
			break;
		case SH_HISTORY_UNREAD:
			sh_history_want(history, &request->mark_read, i, request->position[i]);
			break;
		case SH_HISTORY_KNOWN_MARK:
			sh_feed_set_mark(request, i, mark);
			break;
		}
	}
	if (request->mark_read.count > 0) {
		history_start_read(request, feed_history_marked);
	} else {
		sh_feed_send(request);
	}
}

/* Whether the position of a request is in this store's history. It carries marks (history.h): after
 * a store was put back from a copy, its marks differ from there on. */
#include <string.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/container.h"
#include "sharding/feed/feed_parts.h"

void sh_feed_gone(struct sh_feed_request *request, uint32_t shard)
{
	sh_feed_fail(request, TROUPE__CODE__CODE_GONE,
		"shard %u: offset %llu is not in the history of this store, which was put back "
		"from a copy or recovered since the position was taken: begin anew",
		shard, (unsigned long long)request->position[shard]);
}

/* ---- marks ---- */

static void past_read(struct ps_job *job, void (*next)(struct sh_feed_request *))
{
	struct sh_feed_request *request = RT_CONTAINER(job, struct sh_feed_request, past.job);
	rt_err err = request->past.err;
	sh_history_learn(request->feed->history, &request->past);
	if (err == RT_OK) {
		next(request);
		return;
	}
	request->call->out.retry_after_ms = 100; /* Most likely the log is being fetched anew. */
	sh_feed_fail(request, TROUPE__CODE__CODE_UNAVAILABLE, "%s",
		request->past.info.text[0] != '\0' ? request->past.info.text : rt_err_text(err));
}

static void read_past(struct sh_feed_request *request, void (*done)(struct ps_job *job))
{
	request->past.job.done = done;
	rt_err err = ac_host_read(request->feed->options.host, &request->past.job);
	if (err != RT_OK) {
		request->past.err = err;
		done(&request->past.job);
	}
}

static void feed_past_checked(struct ps_job *job)
{
	past_read(job, sh_feed_check);
}

static void feed_past_marked(struct ps_job *job)
{
	past_read(job, sh_feed_mark);
}

/* False: the position in this shard is not in this store's history. */
static bool feed_past_fits(struct sh_feed_request *request, uint32_t shard)
{
	struct sh_history *history = request->feed->history;
	uint64_t offset = request->position[shard];
	uint64_t upto = sh_feed_committed(request->feed, shard);
	uint32_t mark = sh_feed_mark_at(request, shard);
	uint32_t own = 0;
	/* A log that is here has at least the entry of its first leader. */
	if (upto == 0 || offset > upto) {
		sh_feed_lack(request, shard);
		return true;
	}
	if (mark == 0) {
		return true;
	}
	enum sh_history_answer answer = sh_history_mark(history, shard, offset, &own);
	if (answer == SH_HISTORY_UNREAD) {
		sh_history_want(history, &request->past, shard, offset);
	}
	return answer != SH_HISTORY_KNOWN_MARK || own == mark;
}

void sh_feed_check(struct sh_feed_request *request)
{
	uint32_t shards = request->feed->options.shard_count;
	uint32_t i = 0;
	request->unsure = false;
	if (request->away != NULL) {
		memset(request->away->shards, 0, sizeof(request->away->shards));
	}
	while (i < shards && (!sh_filter_has(&request->filter, i) || feed_past_fits(request, i))) {
		i++;
	}
	if (i < shards) {
		sh_feed_gone(request, i);
	} else if (request->past.count > 0) {
		read_past(request, feed_past_checked);
	} else if (request->away != NULL &&
		   sh_bits_meet(request->away->shards, request->away->shards)) {
		sh_feed_seek(request);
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
		case SH_HISTORY_AHEAD: /* The mark came from the node that has the shard. */
			sh_feed_set_mark(request, i, sh_feed_mark_at(request, i));
			break;
		case SH_HISTORY_UNREAD:
			sh_history_want(history, &request->past, i, request->position[i]);
			break;
		case SH_HISTORY_KNOWN_MARK:
			sh_feed_set_mark(request, i, mark);
			break;
		}
	}
	if (request->past.count > 0) {
		read_past(request, feed_past_marked);
	} else {
		sh_feed_send(request);
	}
}

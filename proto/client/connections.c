#include "proto/client/connections.h"

#include <stdio.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "proto/client/link.h"
#include "proto/client/monotonic.h"
#include "proto/client/thread.h"

#define PAUSE_MS     20u /* before the next try; doubles */
#define PAUSE_MAX_MS 500u
#define GREETING_MS  5000u /* from the look-up to the node's first word */
#define LOOK_MS      2u    /* between looks at a look-up */

enum line_stage { /* RESTS -> PAUSES -> CALLS -> STANDS; from the last two back to PAUSES */
	LINE_RESTS,
	LINE_PAUSES,
	LINE_CALLS,
	LINE_STANDS
};

struct pr_line {
	struct pr_lines *lines;
	char url[PR_URL_MAX], host[PR_HOST_MAX];
	pr_line_fn *changed;
	void *arg;

	enum line_stage stage;
	uint64_t due_ms; /* PAUSES: of the next try; CALLS: of its end */
	uint32_t pause_ms;
	struct pr_link link;   /* Only the thread reads, opens and closes it. */
	struct pr_ride *rides; /* in the order in which they came */
	uint32_t request;      /* the last one */
	char trouble[256];
	bool hopeless;
};

struct pr_lines {
	struct rt_tls *tls;
	struct pr_trust_file ca_file;
	int bell; /* wakes the thread */
	pthread_t thread;
	bool started;

	pthread_mutex_t lock;
	bool stopping;
	uint32_t count;
	struct pr_line all[PR_LINES_MAX];
};

static void lines_ring(struct pr_lines *lines)
{
	(void)eventfd_write(lines->bell, 1);
}

/* Lock held. A ride is given to the link only when all before it have left: one that is cancelled
 * and sent again cannot pile up behind a node that does not read. */
static void line_flush(struct pr_line *line)
{
	if (line->stage != LINE_STANDS || line->link.out.size > 0) {
		return;
	}
	for (struct pr_ride *ride = line->rides; ride != NULL; ride = ride->next) {
		if (ride->request != 0 || ride->cancelled) {
			continue;
		}
		line->request = line->request % PR_LINK_REQUEST_MAX + 1;
		uint8_t *at = pr_link_add(&line->link, line->request, ride->message.size);
		if (at != NULL) {
			memcpy(at, ride->message.data, ride->message.size);
			ride->request = line->request;
		}
	}
	pr_link_flush(&line->link);
}

/* ---- the thread; its functions hold the lock at both ends, and not over a callback ---- */

static void line_end_ride(
	struct pr_line *line, struct pr_ride **place, enum pr_ride_end end, struct rt_bytes answer)
{
	struct pr_ride *ride = *place;
	*place = ride->next;
	pthread_mutex_unlock(&line->lines->lock);
	ride->done(ride->arg, end, answer);
	pthread_mutex_lock(&line->lines->lock);
}

/* Ends the rides to which no answer will come. Others only add to the list, at its end. */
static void line_sweep(struct pr_line *line)
{
	bool stands = line->stage == LINE_STANDS;
	for (struct pr_ride **place = &line->rides; *place != NULL;) {
		const struct pr_ride *ride = *place;
		if (stands && !ride->cancelled) {
			place = &(*place)->next;
			continue;
		}
		enum pr_ride_end sent = stands ? PR_RIDE_CANCELLED : PR_RIDE_BROKE;
		line_end_ride(line, place, ride->request != 0 ? sent : PR_RIDE_UNSENT,
			(struct rt_bytes){0});
	}
}

static void line_tell(struct pr_line *line, bool connected)
{
	pthread_mutex_unlock(&line->lines->lock);
	line->changed(line->arg, connected);
	pthread_mutex_lock(&line->lines->lock);
}

static void line_drop(struct pr_line *line, const char *why, uint64_t now_ms)
{
	bool stood = line->stage == LINE_STANDS;
	snprintf(line->trouble, sizeof(line->trouble), "%s", why);
	line->hopeless =
		line->link.hopeless && !pr_link_trust_again(&line->link, &line->lines->ca_file);
	pr_link_close(&line->link);
	line->stage = LINE_PAUSES;
	line->pause_ms = stood || line->pause_ms == 0 ? PAUSE_MS : 2 * line->pause_ms;
	line->pause_ms = line->pause_ms < PAUSE_MAX_MS ? line->pause_ms : PAUSE_MAX_MS;
	/* By chance, so that the clients of a node do not all come back at once. */
	line->due_ms =
		now_ms + line->pause_ms / 2 + (now_ms + (uint64_t)gettid()) % (line->pause_ms / 2);
	if (stood) {
		line_tell(line, false);
	}
}

static void line_listen(struct pr_line *line, short allowed)
{
	struct rt_bytes answer;
	uint32_t request;
	pr_link_move(&line->link, allowed);
	while (pr_link_next(&line->link, &request, &answer)) {
		struct pr_ride **place = &line->rides;
		while (*place != NULL && (request == 0 || (*place)->request != request)) {
			place = &(*place)->next;
		}
		if (*place != NULL) {
			line_end_ride(line, place, PR_RIDE_ANSWERED, answer);
		}
	}
	if (line->stage == LINE_CALLS && line->link.greeted && line->link.broken == NULL) {
		line->stage = LINE_STANDS;
		line->trouble[0] = '\0';
		line->hopeless = false;
		line_tell(line, true);
	}
}

/* Does what is due, and returns when something is next. */
static uint64_t line_tend(struct pr_line *line, uint64_t now_ms)
{
	if (line->stage == LINE_PAUSES && line->due_ms <= now_ms) {
		line->stage = LINE_CALLS;
		line->due_ms = now_ms + GREETING_MS;
		pr_link_open(&line->link, line->url, line->lines->tls, line->host);
	}
	line_flush(line);
	if (line->link.broken != NULL) {
		line_drop(line, line->link.broken, now_ms);
	} else if (line->stage == LINE_CALLS && line->due_ms <= now_ms) {
		line_drop(line, "no greeting of a node within 5 s", now_ms);
	}
	line_sweep(line);
	if (line->stage == LINE_RESTS || line->stage == LINE_STANDS) {
		return UINT64_MAX;
	}
	bool looks = line->stage == LINE_CALLS && line->link.lookup != NULL;
	return looks ? now_ms + LOOK_MS : line->due_ms;
}

/* What others change while the lock is left, they ring for. */
static void lines_turn(struct pr_lines *lines)
{
	struct pollfd wishes[PR_LINES_MAX + 1];
	const uint32_t count = lines->count;
	uint64_t now_ms = pr_now_ms(), next_ms = UINT64_MAX;
	for (uint32_t i = 0; i < count; i++) {
		uint64_t due_ms = line_tend(&lines->all[i], now_ms);
		next_ms = due_ms < next_ms ? due_ms : next_ms;
		wishes[i] = pr_link_wish(&lines->all[i].link);
	}
	wishes[count] = (struct pollfd){.fd = lines->bell, .events = POLLIN};
	pthread_mutex_unlock(&lines->lock);
	int wait_ms = next_ms > now_ms ? (int)(next_ms - now_ms) : 0;
	(void)poll(wishes, count + 1, next_ms == UINT64_MAX ? -1 : wait_ms);
	if (wishes[count].revents != 0) {
		eventfd_t rings;
		(void)eventfd_read(lines->bell, &rings);
	}
	pthread_mutex_lock(&lines->lock);
	for (uint32_t i = 0; i < count; i++) {
		if (lines->all[i].stage >= LINE_CALLS) {
			line_listen(&lines->all[i], wishes[i].revents);
		}
	}
}

static void *lines_run(void *arg)
{
	struct pr_lines *lines = arg;
	pthread_mutex_lock(&lines->lock);
	while (!lines->stopping) {
		lines_turn(lines);
	}
	pthread_mutex_unlock(&lines->lock);
	return NULL;
}

/* ---- the table ---- */

static void line_dial(struct pr_line *line)
{
	pthread_mutex_lock(&line->lines->lock);
	line->stage = line->stage == LINE_RESTS ? LINE_PAUSES : line->stage;
	pthread_mutex_unlock(&line->lines->lock);
	lines_ring(line->lines);
}

/* The caller's thread writes: that spares each message a wake-up. */
static void line_send(struct pr_line *line, struct pr_ride *ride, struct rt_bytes message)
{
	struct pr_lines *lines = line->lines;
	pthread_mutex_lock(&lines->lock);
	struct pr_ride **place = &line->rides;
	while (*place != NULL) {
		place = &(*place)->next;
	}
	*ride = (struct pr_ride){.done = ride->done, .arg = ride->arg, .message = message};
	*place = ride;
	line_flush(line);
	bool gone = ride->request != 0 && line->link.out.size == 0 && line->link.broken == NULL;
	pthread_mutex_unlock(&lines->lock);
	if (!gone) {
		lines_ring(lines);
	}
}

static void line_cancel(struct pr_line *line, struct pr_ride *ride)
{
	pthread_mutex_lock(&line->lines->lock);
	for (struct pr_ride *at = line->rides; at != NULL; at = at->next) {
		at->cancelled = at->cancelled || at == ride;
	}
	pthread_mutex_unlock(&line->lines->lock);
	lines_ring(line->lines);
}

static bool line_trouble(struct pr_line *line, char *out, size_t size)
{
	pthread_mutex_lock(&line->lines->lock);
	snprintf(out, size, "%s", line->trouble);
	bool hopeless = line->hopeless;
	pthread_mutex_unlock(&line->lines->lock);
	return hopeless;
}

static struct pr_line *lines_add(
	struct pr_lines *lines, const char *url, const char *host, pr_line_fn *changed, void *arg)
{
	pthread_mutex_lock(&lines->lock);
	struct pr_line *line = &lines->all[lines->count++];
	*line = (struct pr_line){.lines = lines, .changed = changed, .arg = arg, .link.fd = -1};
	snprintf(line->url, sizeof(line->url), "%s", url);
	snprintf(line->host, sizeof(line->host), "%s", host);
	pthread_mutex_unlock(&lines->lock);
	return line;
}

static void lines_stop(struct pr_lines *lines)
{
	pthread_mutex_lock(&lines->lock);
	lines->stopping = true;
	pthread_mutex_unlock(&lines->lock);
	if (lines->started) {
		lines_ring(lines);
		pthread_join(lines->thread, NULL);
	}
	pthread_mutex_lock(&lines->lock);
	for (uint32_t i = 0; i < lines->count; i++) {
		lines->all[i].stage = LINE_RESTS;
		pr_link_done(&lines->all[i].link);
		line_sweep(&lines->all[i]);
	}
	pthread_mutex_unlock(&lines->lock);
}

static void lines_free(struct pr_lines *lines)
{
	if (lines->bell >= 0) {
		close(lines->bell);
	}
	rt_tls_free(lines->tls);
	pthread_mutex_destroy(&lines->lock);
	free(lines);
}

static struct pr_lines *lines_open(const struct pr_trust *trust, struct rt_errinfo *info)
{
	struct pr_lines *lines = calloc(1, sizeof(*lines));
	rt_errinfo_set(info, RT_E_NOMEM, "open: out of memory, files or threads");
	if (lines == NULL) {
		return NULL;
	}
	pthread_mutex_init(&lines->lock, NULL);
	lines->bell = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	lines->ca_file = trust->file;
	lines->tls = pr_link_trust(trust, info);
	lines->started = lines->bell >= 0 && lines->tls != NULL &&
			 pr_thread_start(&lines->thread, "troupe:tls", lines_run, lines);
	if (!lines->started) {
		lines_free(lines);
		return NULL;
	}
	return lines;
}

const struct pr_carrier troupe_tls = {.open = lines_open,
	.add = lines_add,
	.dial = line_dial,
	.send = line_send,
	.cancel = line_cancel,
	.trouble = line_trouble,
	.stop = lines_stop,
	.free = lines_free};

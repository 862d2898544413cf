/* Each call is a message of its own, since a message is answered as a whole. A connection is made when
 * there is something to ask. When it breaks, falls silent or serves nothing, its calls fail, and the
 * next ones go to the next node. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/trouped/effects/transport.h"
#include "proto/client/link.h"
#include "proto/field.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/array.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"

#define LINE_SHARDS 64u /* with three messages each; a node takes 256 of a connection */
#define LINES       64u
#define URLS        16u
#define BATCH_TOKEN 2u /* the number of that field */
#define GREETING_MS 3000u
#define GRACE_MS    1000u
#define LOOKUP_MS   10u

struct asked {
	uint32_t request;
	uint64_t overdue_ms;
	void (*answered)(void *arg, const struct pr_answer *answer);
	void *arg;
};

struct line {
	struct far *far;
	struct pr_link link;
	bool open;
	uint32_t url, request;
	uint64_t greeted_by_ms;
	uint32_t refusals; /* in a row */
	uv_poll_t *poll;   /* NULL: there is no socket yet */
	uv_timer_t timer;
	struct asked *asked;
	uint32_t count, cap;
};

struct far {
	struct td_way way;
	uv_loop_t *loop;
	char urls[URLS][PR_URL_MAX];
	uint32_t url_count;
	char token[PR_SHOWN_TOKEN_MAX];
	struct rt_tls *tls;
	struct pr_trust_file ca_file;
	struct line *lines[LINES];
};

/* ---- one connection ---- */

static void far_free_poll(uv_handle_t *handle)
{
	free(handle);
}

static void far_hang_up(struct line *line)
{
	if (line->poll != NULL) {
		uv_close((uv_handle_t *)line->poll, far_free_poll);
		line->poll = NULL;
	}
	pr_link_close(&line->link);
	line->open = false;
}

static void far_give_up(struct line *line, const char *why)
{
	char text[PR_URL_MAX + 256];
	snprintf(text, sizeof(text), "%s: %s", line->far->urls[line->url], why);
	const struct pr_answer answer = {
		.code = TROUPE__CODE__CODE_UNAVAILABLE, .error = rt_bytes_str(text)};
	struct asked *asked = line->asked;
	uint32_t count = line->count;
	line->asked = NULL;
	line->count = line->cap = line->refusals = 0;
	far_hang_up(line);
	if (line->far->url_count > 1) {
		pr_link_done(&line->link); /* a name that is still looked up is another node's */
		line->url = (line->url + 1) % line->far->url_count;
	}
	for (uint32_t i = 0; i < count; i++) {
		asked[i].answered(asked[i].arg, &answer);
	}
	free(asked);
}

static void far_deliver(struct line *line, uint32_t request, struct rt_bytes message)
{
	uint32_t i = 0;
	while (i < line->count && line->asked[i].request != request) {
		i++;
	}
	if (i == line->count) {
		return;
	}
	const struct asked asked = line->asked[i];
	struct pr_answer answer;
	line->asked[i] = line->asked[--line->count];
	if (pr_answers_next(&message, &answer) != 1) {
		answer = (struct pr_answer){.code = TROUPE__CODE__CODE_INTERNAL,
			.error = rt_bytes_str("the node's message cannot be read")};
	}
	line->refusals = answer.code == TROUPE__CODE__CODE_OK ? 0
			 : answer.lasting                     ? LINE_SHARDS
							      : line->refusals + 1;
	asked.answered(asked.arg, &answer);
}

/* When it is given up, unless something comes. */
static uint64_t far_patience_ms(const struct line *line)
{
	uint64_t end_ms = line->link.greeted ? UINT64_MAX : line->greeted_by_ms;
	for (uint32_t i = 0; i < line->count; i++) {
		end_ms = line->asked[i].overdue_ms < end_ms ? line->asked[i].overdue_ms : end_ms;
	}
	return end_ms;
}

static void far_on_socket(uv_poll_t *poll, int status, int events);
static void far_on_time(uv_timer_t *timer);

static void far_watch(struct line *line)
{
	const struct pollfd wish = pr_link_wish(&line->link);
	if (line->poll == NULL && wish.fd >= 0) {
		line->poll = RT_MUST(malloc(sizeof(*line->poll)));
		int failed = uv_poll_init_socket(line->far->loop, line->poll, wish.fd);
		RT_ASSERT(failed == 0);
		line->poll->data = line;
	}
	if (line->poll != NULL) {
		(void)uv_poll_start(line->poll,
			UV_READABLE | ((wish.events & POLLOUT) != 0 ? UV_WRITABLE : 0),
			far_on_socket);
	}
	uint64_t now_ms = rt_clock_now_ms(), end_ms = far_patience_ms(line);
	(void)uv_timer_start(&line->timer, far_on_time,
		line->link.lookup != NULL ? LOOKUP_MS
		: end_ms > now_ms         ? end_ms - now_ms
					  : 1,
		0);
}

static void far_tend(struct line *line, short allowed)
{
	uint32_t request = 0;
	struct rt_bytes message;
	pr_link_move(&line->link, allowed);
	while (pr_link_next(&line->link, &request, &message)) {
		far_deliver(line, request, message);
	}
	pr_link_flush(&line->link);
	if (line->link.broken != NULL) {
		(void)pr_link_trust_again(&line->link, &line->far->ca_file);
		far_give_up(line, line->link.broken);
	} else if (allowed == 0 && far_patience_ms(line) <= rt_clock_now_ms()) {
		far_give_up(line, "it does not answer");
	} else if (line->far->url_count > 1 && line->refusals > 0 &&
		   (line->count == 0 || line->refusals >= LINE_SHARDS)) {
		far_give_up(line, "it serves no call");
	} else {
		far_watch(line);
	}
}

static void far_on_socket(uv_poll_t *poll, int status, int events)
{
	far_tend(poll->data,
		(short)((status < 0 ? POLLERR : 0) | ((events & UV_READABLE) != 0 ? POLLIN : 0) |
			((events & UV_WRITABLE) != 0 ? POLLOUT : 0)));
}

static void far_on_time(uv_timer_t *timer)
{
	struct line *line = timer->data;
	if (line->open) {
		far_tend(line, 0);
	}
}

/* ---- the way ---- */

static struct line *far_line(struct far *far, uint32_t shard)
{
	struct line **place = &far->lines[shard / LINE_SHARDS % LINES];
	if (*place == NULL) {
		*place = RT_MUST(malloc(sizeof(**place)));
		**place = (struct line){.far = far, .link.fd = -1};
		(void)uv_timer_init(far->loop, &(*place)->timer);
		(*place)->timer.data = *place;
	}
	struct line *line = *place;
	if (!line->open) {
		line->open = true;
		line->greeted_by_ms = rt_clock_now_ms() + GREETING_MS;
		pr_link_open(&line->link, far->urls[line->url], far->tls, NULL);
	}
	return line;
}

static void far_ask(struct td_way *way, const struct td_question *question)
{
	struct far *far = RT_CONTAINER(way, struct far, way);
	struct line *line = far_line(far, question->shard);
	const struct rt_bytes token = rt_bytes_str(far->token);
	struct pr_call call = question->call;
	call.call_id = 1;
	line->request = line->request % PR_LINK_REQUEST_MAX + 1;
	uint8_t *at =
		pr_link_add(&line->link, line->request, pr_bytes_size(token) + pr_call_size(&call));
	if (at != NULL) {
		pr_call_put(pr_bytes_put(at, BATCH_TOKEN, token), &call);
	}
	RT_ARRAY_GROW(line->asked, line->cap, line->count + 1);
	line->asked[line->count++] = (struct asked){.request = line->request,
		.overdue_ms = rt_clock_now_ms() + call.timeout_ms + GRACE_MS,
		.answered = question->answered,
		.arg = question->arg};
	(void)uv_timer_start(&line->timer, far_on_time, 0, 0);
}

static void far_close(struct td_way *way)
{
	struct far *far = RT_CONTAINER(way, struct far, way);
	for (uint32_t i = 0; i < LINES; i++) {
		if (far->lines[i] != NULL) {
			far_hang_up(far->lines[i]);
			uv_close((uv_handle_t *)&far->lines[i]->timer, NULL);
		}
	}
}

static void far_free(struct td_way *way)
{
	struct far *far = RT_CONTAINER(way, struct far, way);
	for (uint32_t i = 0; i < LINES; i++) {
		if (far->lines[i] != NULL) {
			pr_link_done(&far->lines[i]->link);
			free(far->lines[i]->asked);
			free(far->lines[i]);
		}
	}
	rt_tls_free(far->tls);
	explicit_bzero(far->token, sizeof(far->token));
	free(far);
}

static rt_err far_trust(struct far *far, struct rt_errinfo *info)
{
	struct pr_trust trust = {0};
	rt_err err = pr_trust_init(&trust, NULL, "TROUPE_CA", info);
	far->ca_file = trust.file;
	far->tls = err == RT_OK ? pr_link_trust(&trust, info) : NULL;
	pr_trust_done(&trust);
	return far->tls != NULL ? RT_OK : RT_E_INVAL;
}

static rt_err far_add_url(struct far *far, struct rt_bytes text, struct rt_errinfo *info)
{
	char why[300];
	RT_ASSERT(far->url_count < URLS);
	char *url = far->urls[far->url_count++];
	if (!pr_url_read(text, url, why, sizeof(why))) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s", why);
	}
	if (!pr_link_can_reach(url)) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "%s: effects are taken over tcp, tls+tcp or ipc", url);
	}
	RT_TRY(pr_credentials_check_url(far->token, NULL, url, info));
	return pr_url_is_tls(url) && far->tls == NULL ? far_trust(far, info) : RT_OK;
}

rt_err td_way_far(uv_loop_t *loop, const char *urls, struct td_way **out, struct rt_errinfo *info)
{
	struct far *far = RT_MUST(calloc(1, sizeof(*far)));
	far->way = (struct td_way){far_ask, far_close, far_free};
	far->loop = loop;
	rt_err err = pr_credentials_token(NULL, far->token, info);
	while (err == RT_OK && urls != NULL) {
		size_t size = strcspn(urls, ",");
		err = far_add_url(far, rt_bytes_of(urls, size), info);
		urls = urls[size] == ',' ? urls + size + 1 : NULL;
	}
	if (err != RT_OK) {
		far_free(&far->way);
		return rt_errinfo_wrap(info, err, "feed");
	}
	*out = &far->way;
	return RT_OK;
}

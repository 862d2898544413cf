/* leader_transport_remote.c - the transport to other nodes. Each call is a separate message,
 * because the calls of one message get their responses together. A connection is opened when there
 * is a call to send. If the connection breaks or times out, or the node rejects every call, the
 * pending calls fail, and later calls go to the next node. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/trouped/effects/leader_transport.h"
#include "proto/client/link.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/array.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "runtime/base/text.h"

/* Shards per connection. Each has up to 3 messages in flight, and a node allows 256. */
#define CONN_SHARDS 64u
#define CONNS       64u
#define URLS        16u
#define GREETING_MS 3000u
#define GRACE_MS    1000u
#define LOOKUP_MS   10u

struct pending {
	uint32_t request;
	uint64_t overdue_ms;
	void (*answered)(void *arg, const struct pr_answer *answer);
	void *arg;
};

struct conn {
	struct remote *remote;
	struct pr_link link;
	bool open;
	uint32_t url, request;
	uint64_t greeted_by_ms;
	uint32_t refusals; /* consecutive error responses */
	uv_poll_t *poll;   /* NULL until there is a socket */
	uv_timer_t timer;
	struct pending *pending;
	uint32_t count, cap;
};

struct remote {
	struct td_transport transport;
	uv_loop_t *loop;
	char urls[URLS][PR_URL_MAX];
	uint32_t url_count;
	struct pr_token_source token;
	struct rt_tls *tls;
	struct pr_trust_file ca_file;
	struct conn *conns[CONNS];
};

/* ---- one connection ---- */

static void remote_free_poll(uv_handle_t *handle)
{
	free(handle);
}

static void remote_disconnect(struct conn *conn)
{
	if (conn->poll != NULL) {
		uv_close((uv_handle_t *)conn->poll, remote_free_poll);
		conn->poll = NULL;
	}
	pr_link_close(&conn->link);
	conn->open = false;
}

static void remote_give_up(struct conn *conn, const char *why)
{
	char text[PR_URL_MAX + 256];
	snprintf(text, sizeof(text), "%s: %s", conn->remote->urls[conn->url], why);
	const struct pr_answer answer = {
		.code = TROUPE__CODE__CODE_UNAVAILABLE, .error = rt_bytes_str(text)};
	struct pending *pending = conn->pending;
	uint32_t count = conn->count;
	conn->pending = NULL;
	conn->count = conn->cap = conn->refusals = 0;
	remote_disconnect(conn);
	if (conn->remote->url_count > 1) {
		pr_link_done(&conn->link); /* drops any DNS lookup of the previous node */
		conn->url = (conn->url + 1) % conn->remote->url_count;
	}
	for (uint32_t i = 0; i < count; i++) {
		pending[i].answered(pending[i].arg, &answer);
	}
	free(pending);
}

static void remote_deliver(struct conn *conn, uint32_t request, struct rt_bytes message)
{
	uint32_t i = 0;
	while (i < conn->count && conn->pending[i].request != request) {
		i++;
	}
	if (i == conn->count) {
		return;
	}
	const struct pending pending = conn->pending[i];
	struct pr_answer answer;
	conn->pending[i] = conn->pending[--conn->count];
	if (pr_answers_next(&message, &answer) != 1) {
		answer = (struct pr_answer){.code = TROUPE__CODE__CODE_INTERNAL,
			.error = rt_bytes_str("cannot decode the node's response")};
	}
	conn->refusals = answer.code == TROUPE__CODE__CODE_OK ? 0
			 : answer.lasting                     ? CONN_SHARDS
							      : conn->refusals + 1;
	pending.answered(pending.arg, &answer);
}

/* Returns the time at which the connection times out unless something arrives. */
static uint64_t remote_deadline_ms(const struct conn *conn)
{
	uint64_t end_ms = conn->link.greeted ? UINT64_MAX : conn->greeted_by_ms;
	for (uint32_t i = 0; i < conn->count; i++) {
		end_ms =
			conn->pending[i].overdue_ms < end_ms ? conn->pending[i].overdue_ms : end_ms;
	}
	return end_ms;
}

static void remote_on_socket(uv_poll_t *poll, int status, int events);
static void remote_on_time(uv_timer_t *timer);

static void remote_watch(struct conn *conn)
{
	const struct pollfd wish = pr_link_pollfd(&conn->link);
	if (conn->poll == NULL && wish.fd >= 0) {
		conn->poll = RT_MUST(malloc(sizeof(*conn->poll)));
		int failed = uv_poll_init_socket(conn->remote->loop, conn->poll, wish.fd);
		RT_ASSERT(failed == 0);
		conn->poll->data = conn;
	}
	if (conn->poll != NULL) {
		(void)uv_poll_start(conn->poll,
			UV_READABLE | ((wish.events & POLLOUT) != 0 ? UV_WRITABLE : 0),
			remote_on_socket);
	}
	uint64_t now_ms = rt_clock_now_ms(), end_ms = remote_deadline_ms(conn);
	(void)uv_timer_start(&conn->timer, remote_on_time,
		conn->link.lookup != NULL ? LOOKUP_MS
		: end_ms > now_ms         ? end_ms - now_ms
					  : 1,
		0);
}

static void remote_pump(struct conn *conn, short allowed)
{
	uint32_t request = 0;
	struct rt_bytes message;
	pr_link_process(&conn->link, allowed);
	while (pr_link_next(&conn->link, &request, &message)) {
		remote_deliver(conn, request, message);
	}
	pr_link_flush(&conn->link);
	if (conn->link.broken != NULL) {
		(void)pr_link_reload_trust(&conn->link, &conn->remote->ca_file);
		remote_give_up(conn, conn->link.broken);
	} else if (allowed == 0 && remote_deadline_ms(conn) <= rt_clock_now_ms()) {
		remote_give_up(conn, "the node does not respond");
	} else if (conn->remote->url_count > 1 && conn->refusals > 0 &&
		   (conn->count == 0 || conn->refusals >= CONN_SHARDS)) {
		remote_give_up(conn, "the node rejects every call");
	} else {
		remote_watch(conn);
	}
}

static void remote_on_socket(uv_poll_t *poll, int status, int events)
{
	remote_pump(poll->data,
		(short)((status < 0 ? POLLERR : 0) | ((events & UV_READABLE) != 0 ? POLLIN : 0) |
			((events & UV_WRITABLE) != 0 ? POLLOUT : 0)));
}

static void remote_on_time(uv_timer_t *timer)
{
	struct conn *conn = timer->data;
	if (conn->open) {
		remote_pump(conn, 0);
	}
}

/* ---- the transport ---- */

static struct conn *remote_conn(struct remote *remote, uint32_t shard)
{
	struct conn **place = &remote->conns[shard / CONN_SHARDS % CONNS];
	if (*place == NULL) {
		*place = RT_MUST(malloc(sizeof(**place)));
		**place = (struct conn){.remote = remote, .link.fd = -1};
		(void)uv_timer_init(remote->loop, &(*place)->timer);
		(*place)->timer.data = *place;
	}
	struct conn *conn = *place;
	if (!conn->open) {
		conn->open = true;
		conn->greeted_by_ms = rt_clock_now_ms() + GREETING_MS;
		pr_link_open(&conn->link, remote->urls[conn->url], remote->tls, NULL);
	}
	return conn;
}

static void remote_transport_ask(
	struct td_transport *transport, const struct td_leader_call *leader_call)
{
	struct remote *remote = RT_CONTAINER(transport, struct remote, transport);
	struct conn *conn = remote_conn(remote, leader_call->shard);
	struct pr_call call = leader_call->call;
	call.call_id = 1;
	pr_link_add_call(&conn->link, &conn->request,
		pr_token_source_get(&remote->token, rt_clock_now_ms()), &call);
	RT_ARRAY_GROW(conn->pending, conn->cap, conn->count + 1);
	conn->pending[conn->count++] = (struct pending){.request = conn->request,
		.overdue_ms = rt_clock_now_ms() + call.timeout_ms + GRACE_MS,
		.answered = leader_call->answered,
		.arg = leader_call->arg};
	(void)uv_timer_start(&conn->timer, remote_on_time, 0, 0);
}

static void remote_transport_close(struct td_transport *transport)
{
	struct remote *remote = RT_CONTAINER(transport, struct remote, transport);
	for (uint32_t i = 0; i < CONNS; i++) {
		if (remote->conns[i] != NULL) {
			remote_disconnect(remote->conns[i]);
			uv_close((uv_handle_t *)&remote->conns[i]->timer, NULL);
		}
	}
}

static void remote_transport_free(struct td_transport *transport)
{
	struct remote *remote = RT_CONTAINER(transport, struct remote, transport);
	for (uint32_t i = 0; i < CONNS; i++) {
		if (remote->conns[i] != NULL) {
			pr_link_done(&remote->conns[i]->link);
			free(remote->conns[i]->pending);
			free(remote->conns[i]);
		}
	}
	rt_tls_free(remote->tls);
	explicit_bzero(&remote->token, sizeof(remote->token));
	free(remote);
}

static rt_err remote_trust(struct remote *remote, struct rt_errinfo *info)
{
	struct pr_trust trust = {0};
	rt_err err = pr_trust_init(&trust, NULL, "TROUPE_CA", info);
	remote->ca_file = trust.file;
	remote->tls = err == RT_OK ? pr_link_trust(&trust, info) : NULL;
	pr_trust_done(&trust);
	return remote->tls != NULL ? RT_OK : RT_E_INVAL;
}

static rt_err remote_add_url(struct remote *remote, struct rt_bytes text, struct rt_errinfo *info)
{
	char why[300];
	RT_ASSERT(remote->url_count < URLS);
	char *url = remote->urls[remote->url_count++];
	if (!pr_url_read(text, url, why, sizeof(why))) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s", why);
	}
	if (!pr_link_can_reach(url)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s: the effects role needs a tcp, tls+tcp or ipc URL", url);
	}
	RT_TRY(pr_credentials_check_url(remote->token.text, NULL, url, info));
	return pr_url_is_tls(url) && remote->tls == NULL ? remote_trust(remote, info) : RT_OK;
}

rt_err td_transport_remote(
	uv_loop_t *loop, const char *urls, struct td_transport **out, struct rt_errinfo *info)
{
	struct remote *remote = RT_MUST(calloc(1, sizeof(*remote)));
	remote->transport = (struct td_transport){
		remote_transport_ask, remote_transport_close, remote_transport_free};
	remote->loop = loop;
	rt_err err = pr_token_source_init(&remote->token, NULL, info);
	for (struct rt_bytes url; err == RT_OK && rt_text_next_item(&urls, &url);) {
		err = remote_add_url(remote, url, info);
	}
	if (err != RT_OK) {
		remote_transport_free(&remote->transport);
		return rt_errinfo_wrap(info, err, "feed");
	}
	*out = &remote->transport;
	return RT_OK;
}

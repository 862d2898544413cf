/* nodes.c - picks the node that a client uses, pings silent nodes, and fails over. */
#include "proto/client/nodes.h"

#include <nng/protocol/reqrep0/req.h>
#include <stdio.h>
#include <string.h>

#include "proto/client/pending.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "runtime/base/text.h"

#ifdef PR_LIBRARY
/* In libtroupe.a the table of TLS functions has its own object file, which needs OpenSSL. The
 * reference is weak, so that a program without TLS links without it. */
#pragma weak troupe_tls
#endif

#define ANSWERS_MAX ((size_t)64 * 1024 * 1024) /* maximum size of a message from a node */

/* Thresholds for node->quiet, which grows by 2 per tick of 10 ms while an ordinary response is
 * outstanding, and by 1 while only long polls are. So a ping is sent after 0.4 or 0.8 s, and the
 * node counts as silent after 1 or 2 s. */
#define QUIET_PING       80u
#define QUIET_SILENT     200u
/* If a node goes silent again within this time, its silence limit doubles, up to eight times the
 * normal limit. The node may be far away, or be sending a response that takes long to arrive. */
#define SILENT_AGAIN_MS  60000u
#define DOUBLINGS_MAX    3u
#define DOUBT_TICKS      5u
#define DIAL_TICKS       3u /* ticks to wait for a connection before dialling the next node too */
#define REDIAL_TICKS     200u
#define REDIAL_TICKS_MAX 3200u
#define REASK_TICKS      50u /* ticks until a shard leader that sent no route is asked again */

/* The timeout of a first attempt. It is longer than an election, so that few calls are sent twice
 * when a leader is lost. */
#define ATTEMPT_MS      2000u
#define ATTEMPT_DOUBLED 3u

bool pr_node_connected(const struct pr_node *node)
{
	return atomic_load_explicit(&node->pipes, memory_order_relaxed) > 0;
}

bool pr_node_has_others(const struct pr_node *node)
{
	return node->direct || node->nodes->count > 1;
}

static bool nodes_usable(const struct pr_node *node)
{
	return pr_node_connected(node) &&
	       (!pr_node_has_others(node) || (!node->silent && node->doubt_ticks == 0));
}

static bool nodes_has_told(const struct pr_node *node)
{
	return node->told_at == atomic_load(&node->changes);
}

bool pr_node_has_route(const struct pr_node *node, uint64_t key)
{
	return nodes_usable(node) && nodes_has_told(node) && node->route_key == key;
}

bool pr_nodes_error(const struct pr_nodes *nodes, char *out, size_t size)
{
	uint32_t all = 0, permanent = 0; /* bit sets with one bit for each configured URL */
	out[0] = '\0';
	for (uint32_t i = 0; i < nodes->count; i++) {
		const struct pr_node *node = &nodes->all[i];
		char why[256] = "";
		if (pr_node_connected(node)) {
			out[0] = '\0';
			return false;
		}
		bool lasts = node->connection != NULL &&
			     nodes->tls_ops->last_error(node->connection, why, sizeof(why));
		if (why[0] != '\0' && permanent == 0 && (lasts || out[0] == '\0')) {
			snprintf(out, size, "%.200s%s: %s", nodes->all[node->given].url,
				lasts ? PR_NOT_TRUSTED : "", why);
		}
		all |= 1u << node->given;
		permanent |= (uint32_t)lasts << node->given;
	}
	return permanent == all;
}

/* ---- choosing a node ---- */

/* Dials one more node, unless a dial has just begun. Returns false if all nodes were dialled
 * earlier, so that no new connection is expected. */
static bool dial_next(struct pr_nodes *nodes, struct pr_node_actions *actions)
{
	for (uint32_t i = 0; i < nodes->count && nodes->dial_ticks == 0; i++) {
		struct pr_node *node = &nodes->all[(nodes->current + i) % nodes->count];
		if (!node->dialled) {
			node->dialled = true;
			nodes->dial_ticks = DIAL_TICKS;
			actions->dial = node;
		}
	}
	return nodes->dial_ticks > 0;
}

struct pr_node *pr_nodes_pick(struct pr_nodes *nodes, struct pr_node_actions *actions)
{
	for (uint32_t i = 0; i < nodes->count; i++) {
		struct pr_node *node = &nodes->all[(nodes->current + i) % nodes->count];
		if (nodes_usable(node)) {
			nodes->current = node->index;
			nodes->dial_ticks = 0; /* so that a failover can dial at once */
			return node;
		}
	}
	(void)dial_next(nodes, actions);
	return NULL;
}

void pr_nodes_fail_over(
	struct pr_nodes *nodes, struct pr_node *node, struct pr_node_actions *actions)
{
	if (node != &nodes->all[nodes->current]) {
		return; /* Another failed request has already caused a failover. */
	}
	for (uint32_t i = 1; i < nodes->count; i++) {
		struct pr_node *other = &nodes->all[(nodes->current + i) % nodes->count];
		if (nodes_usable(other)) {
			/* The other node may fail as well, so dial one more candidate. */
			(void)dial_next(nodes, actions);
			nodes->current = other->index;
			return;
		}
	}
	if (dial_next(nodes, actions)) {
		/* Avoid this node for a while, so that the newly dialled node is tried first. */
		node->doubt_ticks = DOUBT_TICKS;
	}
}

uint32_t pr_node_attempt_timeout_ms(const struct pr_node *node, uint32_t tries)
{
	uint32_t doublings = tries < ATTEMPT_DOUBLED ? tries : ATTEMPT_DOUBLED;
	return pr_node_has_others(node) ? ATTEMPT_MS << doublings : UINT32_MAX;
}

void pr_node_request_sent(struct pr_node *node, bool soon)
{
	node->outstanding++;
	node->outstanding_fast += soon;
}

void pr_node_request_ended(struct pr_node *node, bool soon)
{
	node->outstanding--;
	node->outstanding_fast -= soon;
}

void pr_node_heard(struct pr_node *node)
{
	node->quiet = 0;
	node->silent = false;
}

void pr_node_broke(struct pr_node *node)
{
	node->doubt_ticks = DOUBT_TICKS;
}

/* ---- detecting silent nodes ---- */

static void nodes_ask(struct pr_node *node, struct pr_node_actions *actions)
{
	if (node->ping == PR_PING_IDLE && pr_node_connected(node)) {
		node->ping = PR_PING_SENDING;
		node->asked_at = atomic_load(&node->changes);
		node->ping_next = actions->ping;
		actions->ping = node;
	}
}

static void nodes_judge(struct pr_node *node, uint64_t now_ms, struct pr_node_actions *actions)
{
	bool again = node->silent_at_ms != 0 && now_ms - node->silent_at_ms < SILENT_AGAIN_MS;
	if (node->silent || node->quiet >= QUIET_PING) {
		nodes_ask(node, actions);
	}
	if (!node->silent && node->quiet >= QUIET_SILENT << (again ? node->doublings : 0)) {
		node->silent = true;
		node->silent_at_ms = now_ms;
		node->doublings = !again                            ? 1
				  : node->doublings < DOUBLINGS_MAX ? node->doublings + 1
								    : DOUBLINGS_MAX;
	}
}

/* Replaces an nng dialer that has not connected for too long. The limit doubles each time, because
 * connecting may just be slow. */
static void look_at_dialer(struct pr_node *node, struct pr_node_actions *actions)
{
	if (!node->dialled || node->connection != NULL || pr_node_connected(node)) {
		node->apart_ticks = node->redial_ticks = 0;
		return;
	}
	uint32_t most = node->redial_ticks == 0 ? REDIAL_TICKS : node->redial_ticks;
	if (++node->apart_ticks >= most && actions->dial == NULL) {
		node->apart_ticks = 0;
		node->redial_ticks = most * 2 < REDIAL_TICKS_MAX ? most * 2 : REDIAL_TICKS_MAX;
		actions->dial = node;
		actions->anew = true;
	}
}

static void nodes_watch(struct pr_node *node, uint64_t now_ms, struct pr_node_actions *actions)
{
	node->doubt_ticks -= node->doubt_ticks > 0;
	if (!pr_node_connected(node)) {
		/* Reset the count of ticks without a response: a reconnect will prove that the node
		 * is alive. */
		pr_node_heard(node);
		return;
	}
	if (node->direct && !nodes_has_told(node) && node->doubt_ticks == 0) {
		nodes_ask(node, actions);
	}
	node->quiet = node->outstanding == 0 ? 0 : node->quiet + 1 + (node->outstanding_fast > 0);
	nodes_judge(node, now_ms, actions);
}

void pr_nodes_tick(struct pr_nodes *nodes, uint64_t now_ms, struct pr_node_actions *actions)
{
	nodes->dial_ticks -= nodes->dial_ticks > 0;
	for (uint32_t i = 0; i < nodes->count; i++) {
		look_at_dialer(&nodes->all[i], actions);
	}
	for (uint32_t i = 0; nodes->count > 1 && i < nodes->count; i++) {
		nodes_watch(&nodes->all[i], now_ms, actions);
	}
	for (struct pr_node *node = nodes->direct; node != NULL; node = node->direct_next) {
		nodes_watch(node, now_ms, actions);
	}
}

/* Advances a ping over nng. Any response, even an error, proves that the node is alive. */
static void ping_done(void *arg)
{
	struct pr_node *node = arg;
	struct pr_nodes *nodes = node->nodes;
	int result = nng_aio_result(node->ping_aio);
	pthread_mutex_lock(nodes->lock);
	bool sent = node->ping == PR_PING_SENDING;
	bool answered = result == 0 && !sent;
	node->ping = result == 0 && sent ? PR_PING_RECEIVING : PR_PING_IDLE;
	if (answered) {
		pr_node_heard(node);
	}
	pthread_mutex_unlock(nodes->lock);
	if (answered || (result != 0 && sent)) {
		nng_msg_free(nng_aio_get_msg(node->ping_aio));
	}
	if (answered) {
		nodes->wake(nodes->arg);
	} else if (result == 0) {
		nng_ctx_recv(node->ping_context, node->ping_aio);
	}
}

/* Handles a ping's response. A shard leader that is dialled directly responds with its own route,
 * which the client needs before it sends calls there. A node that has just started may not know its
 * route yet, and is asked again later. A node that rejects the token is not asked again. */
static void ping_answered(struct pr_node *node, struct rt_bytes message)
{
	struct pr_answer answer = {0};
	pr_node_heard(node);
	if (!node->direct) {
		return;
	}
	bool read = pr_answers_next(&message, &answer) == 1;
	if (read && answer.route.size == 0 &&
		(answer.code == TROUPE_OK || pr_may_retry(answer.code))) {
		node->doubt_ticks = REASK_TICKS;
		return;
	}
	node->told_at = node->asked_at;
	node->route_key = read ? rt_hash(answer.route.data, answer.route.size) : 0;
}

static void ping_exchange_done(void *arg, enum pr_exchange_end end, struct rt_bytes answer)
{
	struct pr_node *node = arg;
	pthread_mutex_lock(node->nodes->lock);
	node->ping = PR_PING_IDLE;
	if (end == PR_EXCHANGE_ANSWERED) {
		ping_answered(node, answer);
	}
	pthread_mutex_unlock(node->nodes->lock);
	node->nodes->wake(node->nodes->arg);
}

static void send_ping(struct pr_node *node)
{
	const struct rt_bytes ping = node->ping_message;
	nng_msg *message;
	if (node->connection != NULL) {
		node->nodes->tls_ops->send(node->connection, &node->ping_exchange, ping);
		return;
	}
	if (nng_msg_alloc(&message, ping.size) != 0) {
		pthread_mutex_lock(node->nodes->lock);
		node->ping = PR_PING_IDLE;
		pthread_mutex_unlock(node->nodes->lock);
		return;
	}
	memcpy(nng_msg_body(message), ping.data, ping.size);
	nng_aio_set_msg(node->ping_aio, message);
	nng_ctx_send(node->ping_context, node->ping_aio);
}

static int make_dialer(const struct pr_node *node, nng_dialer *out)
{
	int result = nng_dialer_create(out, node->socket, node->url);
	if (result == 0) {
		(void)nng_dialer_set_bool(*out, NNG_OPT_TCP_KEEPALIVE, true); /* tcp only */
	}
	return result;
}

static void nodes_dial(struct pr_node *node, bool anew)
{
	nng_dialer other;
	if (node->connection != NULL) {
		node->nodes->tls_ops->dial(node->connection);
		return;
	}
	anew = anew && make_dialer(node, &other) == 0;
	pthread_mutex_lock(node->nodes->lock);
	nng_dialer dialer = node->dialer;
	node->dialer = anew ? other : dialer;
	pthread_mutex_unlock(node->nodes->lock);
	if (anew) {
		(void)nng_dialer_close(dialer);
		dialer = other;
	}
	(void)nng_dialer_start(dialer, NNG_FLAG_NONBLOCK);
}

void pr_node_dial_direct(struct pr_node *node, const char *url)
{
	memcpy(node->url, url, strlen(url) + 1);
	node->nodes->tls_ops->dial_once(node->connection, url);
}

void pr_node_actions_run(struct pr_node_actions *actions)
{
	if (actions->dial != NULL) {
		nodes_dial(actions->dial, actions->anew);
	}
	while (actions->ping != NULL) {
		struct pr_node *node = actions->ping;
		/* Read ping_next first: the ping's callback may overwrite it. */
		actions->ping = node->ping_next;
		send_ping(node);
	}
}

/* ---- life cycle ---- */

/* Counts a connect or disconnect. This function may run inside nng, so it must take no lock. */
static void node_changed(void *arg, bool connected)
{
	struct pr_node *node = arg;
	atomic_fetch_add(&node->changes, 1);
	atomic_fetch_add(&node->pipes, connected ? 1 : -1);
	if (connected || pr_node_has_others(node)) {
		node->nodes->wake(node->nodes->arg);
	}
}

static void pipe_changed(nng_pipe pipe, nng_pipe_ev event, void *arg)
{
	(void)pipe;
	node_changed(arg, event == NNG_PIPE_EV_ADD_POST);
}

static int open_node(struct pr_node *node)
{
	int result = nng_req0_open(&node->socket);
	if (result != 0) {
		return result;
	}
	nng_socket socket = node->socket;
	if ((result = nng_socket_set_ms(socket, NNG_OPT_REQ_RESENDTIME, -1)) != 0 ||
		(result = nng_socket_set_ms(socket, NNG_OPT_RECONNMINT, 20)) != 0 ||
		(result = nng_socket_set_ms(socket, NNG_OPT_RECONNMAXT, 500)) != 0 ||
		(result = nng_socket_set_size(socket, NNG_OPT_RECVMAXSZ, ANSWERS_MAX)) != 0 ||
		(result = nng_pipe_notify(socket, NNG_PIPE_EV_ADD_POST, pipe_changed, node)) != 0 ||
		(result = nng_pipe_notify(socket, NNG_PIPE_EV_REM_POST, pipe_changed, node)) != 0 ||
		(result = nng_ctx_open(&node->ping_context, socket)) != 0 ||
		(result = nng_aio_alloc(&node->ping_aio, ping_done, node)) != 0) {
		return result;
	}
	return make_dialer(node, &node->dialer);
}

static void nodes_add_connection(struct pr_node *node, const char *host)
{
	const struct pr_nodes *nodes = node->nodes;
	node->ping_exchange = (struct pr_exchange){.done = ping_exchange_done, .arg = node};
	node->connection =
		nodes->tls_ops->add(nodes->connections, node->url, host, node_changed, node);
}

bool pr_node_open_direct(struct pr_node *node, struct pr_nodes *nodes, struct rt_bytes ping)
{
	struct rt_errinfo ignored;
	nodes->tls_ops = &troupe_tls;
	if (nodes->tls_ops != NULL && nodes->connections == NULL) {
		nodes->connections = nodes->tls_ops->open(NULL, nodes->pump, nodes->arg, &ignored);
	}
	if (nodes->connections == NULL) {
		return false;
	}
	node->nodes = nodes;
	node->direct = true;
	node->ping_message = ping;
	node->direct_next = nodes->direct;
	nodes->direct = node;
	nodes_add_connection(node, "");
	return true;
}

static rt_err add_node(
	struct pr_nodes *nodes, const char *url, uint32_t given, struct rt_errinfo *info)
{
	/* The ping is an encoded Batch with one Call, whose call_id is 1 and whose kind is PING. */
	static const uint8_t ping[] = {0x0a, 4, 0x08, 1, 0x40, 7};
	struct pr_node *node = &nodes->all[nodes->count];
	node->nodes = nodes;
	node->ping_message = rt_bytes_of(ping, sizeof(ping));
	node->index = nodes->count++;
	node->given = given;
	memcpy(node->url, url, strlen(url) + 1); /* fits: url.c limits URLs to PR_URL_MAX */
	if (pr_url_is_tls(url)) {
		char host[PR_HOST_MAX];
		pr_url_host(nodes->all[given].url, host);
		nodes_add_connection(node, host);
		return RT_OK;
	}
	int result = open_node(node);
	if (result == 0) {
		return RT_OK;
	}
	return rt_errinfo_set(info, RT_E_INVAL, "%s: %s", url,
		result == NNG_ENOTSUP ? "there is no such transport; use tcp, tls+tcp, ws or ipc"
				      : nng_strerror(result));
}

/* Adds each address of a host name as a node of its own, so that failover covers them all. */
static rt_err add_addresses(struct pr_nodes *nodes, uint32_t given, struct rt_errinfo *info)
{
	const char *url = nodes->all[given].url;
	char others[PR_ADDRESSES_MAX][PR_URL_MAX];
	uint32_t count = nodes->count < PR_NODES_MAX ? pr_url_addresses(url, others) : 0;
	for (uint32_t i = 0; i < count && nodes->count < PR_NODES_MAX; i++) {
		RT_TRY(add_node(nodes, others[i], given, info));
	}
	return RT_OK;
}

static rt_err nodes_open_connections(
	struct pr_nodes *nodes, const char *ca, struct rt_errinfo *info)
{
	struct pr_trust trust;
	nodes->tls_ops = &troupe_tls;
	if (nodes->tls_ops == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"tls+tcp: this program was linked without TLS; beside libtroupe.a it needs "
			"-Wl,-u,troupe_tls -lssl -lcrypto");
	}
	RT_TRY(pr_trust_init(&trust, ca, "the CA", info));
	nodes->tls = true;
	nodes->connections = nodes->tls_ops->open(&trust, nodes->pump, nodes->arg, info);
	pr_trust_done(&trust);
	return nodes->connections != NULL ? RT_OK : RT_E_INVAL;
}

static rt_err nodes_add_url(struct pr_nodes *nodes, struct rt_bytes text,
	const struct troupe_credentials *credentials, struct rt_errinfo *info)
{
	char url[PR_URL_MAX];
	if (nodes->count == PR_NODES_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"more than %u URLs are given, which is the limit", PR_NODES_MAX);
	}
	if (!pr_url_read(text, url, info->text, sizeof(info->text))) {
		return RT_E_INVAL;
	}
	RT_TRY(pr_credentials_check_url(credentials->token, credentials->ca, url, info));
	if (pr_url_is_tls(url) && nodes->connections == NULL) {
		RT_TRY(nodes_open_connections(nodes, credentials->ca, info));
	}
	return add_node(nodes, url, nodes->count, info);
}

rt_err pr_nodes_open(struct pr_nodes *nodes, const char *urls,
	const struct troupe_credentials *credentials, uint64_t random, struct rt_errinfo *info)
{
	for (struct rt_bytes item; rt_text_next_item(&urls, &item);) {
		RT_TRY(nodes_add_url(nodes, item, credentials, info));
	}
	uint32_t given = nodes->count;
	for (uint32_t i = 0; i < given; i++) {
		RT_TRY(add_addresses(nodes, i, info));
	}
	RT_ASSERT(nodes->count > 0);
	nodes->current = (uint32_t)(random % nodes->count);
	struct pr_node_actions actions = {0};
	(void)dial_next(nodes, &actions);
	pr_node_actions_run(&actions);
	return RT_OK;
}

bool pr_nodes_owe_ping(const struct pr_nodes *nodes)
{
	bool owed = false;
	for (uint32_t i = 0; i < nodes->count; i++) {
		const struct pr_node *node = &nodes->all[i];
		owed = owed || (node->connection == NULL && node->ping != PR_PING_IDLE &&
				       pr_node_connected(node));
	}
	return owed;
}

void pr_nodes_stop(struct pr_nodes *nodes)
{
	if (nodes->connections != NULL) {
		nodes->tls_ops->stop(nodes->connections);
	}
	for (uint32_t i = 0; i < nodes->count; i++) {
		nng_aio_stop(nodes->all[i].ping_aio);
		nng_aio_free(nodes->all[i].ping_aio);
	}
}

void pr_nodes_close(struct pr_nodes *nodes)
{
	for (uint32_t i = 0; i < nodes->count; i++) {
		nng_close(nodes->all[i].socket); /* harmless if the socket was never opened */
	}
	if (nodes->connections != NULL) {
		nodes->tls_ops->free(nodes->connections);
	}
}

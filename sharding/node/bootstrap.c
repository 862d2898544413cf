/* bootstrap.c - lets a node without data join a cluster or found one. If the node seems to have
 * lost its data, it is "stranded" instead: it waits for an operator's decision. */
#include "sharding/node/bootstrap.h"

#include <stdio.h>
#include <string.h>
#include <uv.h>

#include "persistence/files.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "sharding/node/join.h"
#include "sharding/node/lost_data_probe.h"
#include "sharding/node/node_core.h"
#include "sharding/node/presence.h"
#include "sharding/transport/socket.h"

#define LOOK_MS  50u
#define ROUND_MS 200u
#define SAY_MS   10000u
#define WHY_MAX  1024u

static bool bootstrap_stopped(const struct sh_node *node)
{
	const struct sh_node_options *options = &node->options;
	return options->cluster.stopped != NULL && options->cluster.stopped(options->arg);
}

/* Makes the node reject all calls with the reason `why`, so that callers learn why it waits. */
static void bootstrap_wait(struct sh_node *node, const char *why, bool stranded)
{
	atomic_store(&node->admission.stranded, stranded);
	sh_admission_set(node, SH_ADMISSION_CLOSED, why);
}

/* Returns true if this node's address is fixed: it is advertised explicitly, or is exactly the
 * configured listen URL. Only then could a cluster to which this node once belonged still dial
 * it. */
static bool bootstrap_knows_port(const struct sh_node *node)
{
	const struct sh_node_cluster *cluster = &node->options.cluster;
	return cluster->advertise != NULL ||
	       (cluster->listen != NULL && strcmp(cluster->listen, node->membership.listens) == 0);
}

/* Returns the socket on which a new node listens for a cluster that dials it as a member, which
 * would show that the node has lost its data. Returns -1 on a node that requires TLS: such a node
 * cannot authenticate callers yet, so it ignores them. If it then founds a second cluster, that
 * would still be noticed, because the second cluster knows none of the first one's tokens. With
 * --bootstrap it would know them, but then it founds one only if all nodes of --join are new. */
static int bootstrap_probe_socket(const struct sh_node *node)
{
	const struct sh_node_keys *keys = &node->options.keys;
	return keys->tls != NULL && !keys->lenient ? -1 : node->membership.socket;
}

/* Sleeps briefly. Nodes that dial in meanwhile are told that this node is new. */
static void bootstrap_pause(struct sh_node *node)
{
	struct sh_handshake caller;
	if (bootstrap_probe_socket(node) >= 0) {
		(void)sh_probe_wait(node->membership.socket, LOOK_MS, &caller);
	} else {
		uv_sleep(LOOK_MS);
	}
}

/* ---- when another cluster dials this node as its member ---- */

void sh_bootstrap_explain(const struct sh_node *node, const struct sh_identity *who,
	uint64_t wanted, char *out, size_t capacity)
{
	const char *url = who->rpc != NULL && who->rpc[0] != '\0' ? who->rpc : "URL";
	(void)snprintf(out, capacity,
		"node %llu of cluster %s expects its node %llu at this address, but that node's "
		"data is not in %s: is it lost? This node serves nothing, so that no second "
		"cluster starts; to rejoin the first, %sstart with --join %s",
		(unsigned long long)who->node, who->cluster, (unsigned long long)wanted,
		node->options.dir, node->store != NULL ? "move the directory away and " : "", url);
}

rt_err sh_bootstrap_strand(struct sh_node *node, const char *why)
{
	char reason[WHY_MAX] = "this node serves nothing, and the file " SH_STRANDED
			       ", which says why, cannot be read";
	if (why == NULL) {
		(void)ps_file_read_text(node->options.dir, SH_STRANDED, reason, sizeof(reason));
		why = reason;
	}
	bootstrap_wait(node, why, true);
	rt_log(RT_LOG_ERROR, "node", "%s", why);
	rt_log(RT_LOG_ERROR, "node",
		"to run a separate cluster here instead, remove this node from the other cluster "
		"(troupe cluster remove), delete the file " SH_STRANDED " in %s, and start again",
		node->options.dir);
	while (!bootstrap_stopped(node)) {
		bootstrap_pause(node);
	}
	return RT_E_CLOSED;
}

static rt_err bootstrap_found(struct sh_node *node, struct rt_errinfo *info)
{
	struct sh_handshake caller;
	char why[WHY_MAX];
	if (ps_file_read_text(node->options.dir, SH_STRANDED, why, sizeof(why))) {
		return sh_bootstrap_strand(node, why);
	}
	int socket = bootstrap_probe_socket(node);
	uint32_t patience =
		socket < 0 ? 0 : sh_probe_duration_ms(socket, bootstrap_knows_port(node));
	if (patience == 0 || !sh_probe_wait(socket, patience, &caller)) {
		return RT_OK;
	}
	sh_bootstrap_explain(node, &caller.who, caller.target, why, sizeof(why));
	RT_TRY(ps_dir_make(node->options.dir, info));
	RT_TRY(ps_file_write(node->options.dir, SH_STRANDED, why, info));
	return sh_bootstrap_strand(node, why);
}

/* ---- joining ---- */

/* Returns true if all listed nodes are new, and agree that this node founds the cluster. */
static bool is_to_found(struct sh_node *node, struct sh_presences *others)
{
	struct sh_presence heard;
	char alias[SH_ID_CHARS + 1];
	bool all = node->options.keys.invitation == NULL || node->options.keys.bootstraps;
	sh_node_alias(node, alias);
	(void)sh_presences_get(others, 0, &heard);
	if (heard.kind == SH_PRESENCE_NEW) {
		uv_mutex_lock(&node->mutex);
		memcpy(node->membership.founder, heard.key, sizeof(heard.key));
		uv_mutex_unlock(&node->mutex);
	}
	for (uint32_t i = 0; i < sh_presences_count(others); i++) {
		(void)sh_presences_get(others, i, &heard);
		all = all && heard.kind == SH_PRESENCE_NEW && strcmp(heard.founder, alias) == 0;
	}
	return all;
}

static void bootstrap_describe(struct sh_presences *others, char *out, size_t capacity)
{
	static const char *const words[] = {[SH_PRESENCE_NEW] = "is new as well",
		[SH_PRESENCE_JOINED] = "is a member and waits for a majority of its cluster",
		[SH_PRESENCE_OLD] = "is a member"};
	size_t at = 0;
	out[0] = '\0';
	for (uint32_t i = 0; i < sh_presences_count(others) && at < capacity; i++) {
		struct sh_presence heard;
		char why[256];
		const char *url = sh_presences_get(others, i, &heard);
		const char *what = heard.kind == SH_PRESENCE_NONE ? heard.why : words[heard.kind];
		const char *plain = url + (strncmp(url, "tls+", 4) == 0 ? 4 : 0);
		if (heard.kind == SH_PRESENCE_NONE && sh_socket_probe(plain, why, sizeof(why))) {
			what = why;
		}
		int size = snprintf(
			out + at, capacity - at, "%s%s: %s", i == 0 ? "" : "; ", url, what);
		at += size > 0 ? (size_t)size : 0;
	}
}

static void bootstrap_say(struct sh_node *node, struct sh_presences *others)
{
	char list[WHY_MAX - 128];
	char why[WHY_MAX];
	bootstrap_describe(others, list, sizeof(list));
	(void)snprintf(
		why, sizeof(why), "this node has no data and waits to join a cluster: %s", list);
	bootstrap_wait(node, why, false);
	rt_log(RT_LOG_WARN, "node", "not in a cluster yet: %s", list);
}

static rt_err wait_to_join(struct sh_node *node, struct sh_joining *joining,
	struct sh_presences *others, Troupe__Cluster__Joined **joined, struct rt_errinfo *info)
{
	uint64_t began = rt_clock_now_ms();
	uint64_t round_at = began;
	uint64_t say_at = began + 1000;
	rt_err err = RT_E_AGAIN;
	while ((err = sh_joining_poll(joining, joined, info)) == RT_E_AGAIN) {
		uint64_t now = rt_clock_now_ms();
		if (bootstrap_stopped(node)) {
			return RT_E_CLOSED;
		}
		if (is_to_found(node, others)) {
			return RT_OK;
		}
		if (now >= round_at) {
			round_at = now + ROUND_MS;
			sh_presences_ask(others);
		}
		if (now >= say_at) {
			say_at = now + SAY_MS;
			bootstrap_say(node, others);
		}
		bootstrap_pause(node);
	}
	return err;
}

rt_err sh_bootstrap_run(
	struct sh_node *node, Troupe__Cluster__Joined **joined, struct rt_errinfo *info)
{
	*joined = NULL;
	const char *join = node->options.cluster.join;
	const char *name = node->options.cluster.name;
	if (join == NULL) {
		return bootstrap_found(node, info);
	}
	struct sh_joining *joining = NULL;
	struct sh_presences *others = NULL;
	bootstrap_wait(node, "this node has no data and is joining a cluster", false);
	rt_err err = sh_presences_open(join, node->options.keys.ca, &others, info);
	if (err == RT_OK) {
		const struct sh_joiner who = {.urls = join,
			.key = node->self.key,
			.name = name == NULL ? "" : name,
			.keys = node->options.keys};
		err = sh_joining_begin(&who, &joining, info);
	}
	if (err == RT_OK) {
		err = wait_to_join(node, joining, others, joined, info);
	}
	sh_joining_end(joining);
	sh_presences_close(others);
	return err == RT_OK && *joined == NULL ? bootstrap_found(node, info) : err;
}

/* node_identity.c - registers a TLS node's identity with the cluster, and obtains the cluster's CA.
 * A member of a cluster that ran without TLS has neither. It announces its identity, and asks a
 * member that has the CA for it. If no member has a CA, the node claims the job of creating it,
 * which the cluster grants only once. */
#include <stdio.h>

#include "proto/pack.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/clock.h"
#include "sharding/node/join.h"
#include "sharding/node/node_core.h"

#define ASK_MS  400u
#define LOOK_MS 10u

struct question {
	struct ac_call call; /* must be the first member */
	uv_sem_t answered;
};

static void identity_answered(struct ac_call *call)
{
	uv_sem_post(&((struct question *)call)->answered);
}

/* Calls the entity "cluster" and waits. Free the response with ac_call_clear. */
static void identity_call(struct sh_node *node, struct question *question, struct pr_call in)
{
	in.type = in.id = rt_bytes_str(SH_CLUSTER_TYPE);
	question->call = (struct ac_call){
		.in = in, .done = identity_answered, .deadline_ms = rt_clock_now_ms() + ASK_MS};
	uv_sem_init(&question->answered, 0);
	sh_node_submit(node, &question->call);
	uv_sem_wait(&question->answered);
	uv_sem_destroy(&question->answered);
}

/* Returns NULL if the cluster's state cannot be read now. */
static Troupe__Cluster__ClusterState *identity_read_state(struct sh_node *node, uint64_t *out_seq)
{
	struct question question;
	identity_call(node, &question,
		(struct pr_call){.kind = TROUPE__KIND__KIND_QUERY, .name = rt_bytes_str("State")});
	Troupe__Cluster__ClusterState *state =
		sh_node_unpack_reply(&question.call, &troupe__cluster__cluster_state__descriptor);
	*out_seq = question.call.out.seq;
	ac_call_clear(&question.call);
	return state;
}

static char *identity_rpc_url(struct sh_node *node)
{
	char *rpc = atomic_load(&node->rpc);
	return rpc != NULL ? rpc : (char *)(uintptr_t)"";
}

/* Announces the node's TLS identity to the coordinator. The node's addresses are sent along,
 * because invitations name those addresses as soon as the node is ready. */
static void identity_announce(struct sh_node *node, const Troupe__Cluster__Member *self,
	uint64_t seq, const char *authority, struct rt_errinfo *info)
{
	struct question question;
	const struct pr_answer *out = &question.call.out;
	Troupe__Cluster__Announce news = TROUPE__CLUSTER__ANNOUNCE__INIT;
	news.node = self->node;
	news.rpc = identity_rpc_url(node);
	news.peer = (char *)(uintptr_t)sh_peers_url(node->membership.peers);
	news.identity = (char *)(uintptr_t)rt_identity_public(node->options.keys.identity);
	news.authority = (char *)(uintptr_t)authority;
	struct rt_bytes packed = pr_pack(&news.base);
	identity_call(node, &question,
		(struct pr_call){.kind = TROUPE__KIND__KIND_COMMAND,
			.name = rt_bytes_str("Announce"),
			.expected = seq + 1,
			.payload = packed});
	if (out->code == TROUPE__CODE__CODE_REFUSED) {
		(void)rt_errinfo_set(info, RT_E_INVAL, "%.*s", RT_BYTES_ARG(out->error));
	} else if (out->code == TROUPE__CODE__CODE_OK && out->events == 0) {
		(void)rt_errinfo_set(info, RT_E_VERSION,
			"the coordinator runs an earlier release, which cannot record TLS "
			"identities: upgrade the next node");
	}
	ac_call_clear(&question.call);
	rt_bytes_free(packed);
}

/* Requests the CA from `holder`, always over TLS, even if that node advertises a plaintext URL. */
static void identity_fetch_ca(
	struct sh_node *node, const Troupe__Cluster__Member *holder, struct rt_errinfo *info)
{
	char url[SH_CLUSTER_URL_MAX + 8];
	struct sh_joiner who = {.urls = url,
		.key = node->self.key,
		.name = "",
		.keys = node->options.keys,
		.member = true};
	struct sh_joining *joining = NULL;
	Troupe__Cluster__Joined *joined = NULL;
	snprintf(url, sizeof(url), "%s%s", strncmp(holder->rpc, "tcp", 3) == 0 ? "tls+" : "",
		holder->rpc);
	who.keys.ca = holder->authority;
	who.keys.invitation = NULL;
	rt_err err = sh_joining_begin(&who, &joining, info);
	for (uint32_t ms = 0; err == RT_OK && joined == NULL; ms += LOOK_MS) {
		uv_sleep(LOOK_MS);
		err = sh_joining_poll(joining, &joined, info);
		err = err == RT_E_AGAIN && ms < 2 * ASK_MS ? RT_OK : err;
	}
	if (err == RT_E_AGAIN) {
		(void)rt_errinfo_set(info, err, "no response");
	}
	if (err != RT_OK) {
		(void)rt_errinfo_wrap(info, err, "cannot get the cluster's CA from node %llu at %s",
			(unsigned long long)holder->node, url);
	}
	troupe__cluster__joined__free_unpacked(joined, NULL);
	sh_joining_end(joining);
}

/* Returns a random other member that has the CA, or else the member that is to create it, or else
 * NULL. */
static const Troupe__Cluster__Member *identity_ca_holder(
	const Troupe__Cluster__ClusterState *state, uint64_t self)
{
	const Troupe__Cluster__Member *maker = NULL;
	uint64_t first = sh_node_random() % state->n_members;
	for (size_t i = 0; i < state->n_members; i++) {
		const Troupe__Cluster__Member *other =
			state->members[(first + i) % state->n_members];
		if (other->node == self || other->state == SH_NODE_LEFT ||
			other->authority[0] == '\0') {
			continue;
		}
		if (strcmp(other->authority, SH_CLUSTER_CLAIMED) != 0) {
			return other;
		}
		maker = other;
	}
	return maker;
}

static enum sh_identity_step identity_step(struct sh_node *node,
	const Troupe__Cluster__ClusterState *state, uint64_t seq, const char *fingerprint,
	struct rt_errinfo *info)
{
	const struct sh_node_keys *keys = &node->options.keys;
	const Troupe__Cluster__Member *self = sh_cluster_node(state, node->self.node);
	if (self == NULL || self->state == SH_NODE_LEFT) {
		return SH_IDENTITY_RETRY;
	}
	const Troupe__Cluster__Member *holder = identity_ca_holder(state, self->node);
	bool lacks = keys->shares && fingerprint == NULL;
	const char *authority = lacks && holder == NULL  ? SH_CLUSTER_CLAIMED
				: keys->shares && !lacks ? fingerprint
							 : "";
	if (strcmp(self->identity, rt_identity_public(keys->identity)) != 0 ||
		strcmp(self->rpc, identity_rpc_url(node)) != 0 ||
		(authority[0] != '\0' && strcmp(self->authority, authority) != 0)) {
		identity_announce(node, self, seq, authority, info);
		return SH_IDENTITY_RETRY;
	}
	if (!lacks || holder == NULL) {
		return lacks ? SH_IDENTITY_MAKE_CA : SH_IDENTITY_DONE;
	}
	if (strcmp(holder->authority, SH_CLUSTER_CLAIMED) == 0) {
		(void)rt_errinfo_set(info, RT_E_AGAIN,
			"waiting for node %llu to create the cluster's CA",
			(unsigned long long)holder->node);
	} else {
		identity_fetch_ca(node, holder, info);
	}
	return SH_IDENTITY_RETRY;
}

enum sh_identity_step sh_node_sync_identity(
	struct sh_node *node, const char *fingerprint, struct rt_errinfo *info)
{
	uint64_t seq = 0;
	*info = (struct rt_errinfo){0};
	Troupe__Cluster__ClusterState *state = identity_read_state(node, &seq);
	enum sh_identity_step step = SH_IDENTITY_RETRY;
	if (state != NULL) {
		step = identity_step(node, state, seq, fingerprint, info);
	} else {
		(void)rt_errinfo_set(
			info, RT_E_UNAVAILABLE, "cannot read the cluster's state: no response");
	}
	troupe__cluster__cluster_state__free_unpacked(state, NULL);
	return step;
}

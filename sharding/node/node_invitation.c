/*
 * node_invitation.c - serves the CLUSTER call "enter": redeems the invitation, joins the new node
 * to the cluster, and gives it the CA. Each step is idempotent for the same node, which is
 * identified by a key that only it can sign with.
 *
 * A caller without a token was admitted by a node that requires none. Such a caller must already be
 * a member, from when the cluster ran without TLS, and only gets the CA.
 */
#include <stdio.h>

#include "actors/access/access.h"
#include "actors/access/access.pb-c.h"
#include "proto/pack.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/tls/ca.h"
#include "sharding/cluster/version.h"
#include "sharding/node/join.h"
#include "sharding/node/node_core.h"

#define RETRY_MS 200u

struct invite {
	struct ac_call step; /* must be the first member */
	struct sh_node *node;
	struct ac_call *call;
	Troupe__Cluster__Enter *said;
	char *authority;         /* NULL if the new node does not want the CA */
	struct rt_bytes payload; /* payload of the current step; malloc'd */
};

/* Completes invite->call, whose response must already be set, and frees `invite`. */
static void invite_end(struct invite *invite)
{
	struct sh_node *node = invite->node;
	struct ac_call *call = invite->call;
	troupe__cluster__enter__free_unpacked(invite->said, NULL);
	rt_secret_free(invite->authority);
	ac_call_clear(&invite->step);
	rt_bytes_free(invite->payload);
	free(invite);
	sh_node_answered(node, call);
}

static void invite_fail(struct invite *invite, uint32_t code, struct rt_bytes why)
{
	invite->call->out.retry_after_ms = code == TROUPE__CODE__CODE_UNAVAILABLE ? RETRY_MS : 0;
	ac_call_fail(invite->call, code, "%.*s", RT_BYTES_ARG(why));
	invite_end(invite);
}

/* If the last step failed, fails the call with its error and returns true. */
static bool invite_failed(struct invite *invite)
{
	const struct pr_answer *out = &invite->step.out;
	if (out->code == TROUPE__CODE__CODE_OK) {
		return false;
	}
	invite_fail(invite,
		out->code == TROUPE__CODE__CODE_REFUSED ? out->code
							: TROUPE__CODE__CODE_UNAVAILABLE,
		out->error);
	return true;
}

static void invite_ask(struct invite *invite, struct pr_call in, const ProtobufCMessage *message,
	void (*done)(struct ac_call *step))
{
	rt_bytes_free(invite->payload);
	in.payload = invite->payload = pr_pack(message);
	in.by = invite->call->in.by;
	ac_call_clear(&invite->step);
	invite->step =
		(struct ac_call){.in = in, .done = done, .deadline_ms = invite->call->deadline_ms};
	sh_node_submit(invite->node, &invite->step);
}

static void invite_ask_cluster(struct invite *invite, uint32_t kind, const char *name,
	const ProtobufCMessage *message, void (*done)(struct ac_call *step))
{
	const struct pr_call in = {.kind = kind,
		.type = rt_bytes_str(SH_CLUSTER_TYPE),
		.id = rt_bytes_str(SH_CLUSTER_TYPE),
		.name = rt_bytes_str(name)};
	invite_ask(invite, in, message, done);
}

static void invite_joined(struct ac_call *step)
{
	struct invite *invite = (struct invite *)step;
	if (invite_failed(invite)) {
		return;
	}
	Troupe__Cluster__Entered entered = TROUPE__CLUSTER__ENTERED__INIT;
	entered.joined = sh_node_unpack_reply(step, &troupe__cluster__joined__descriptor);
	entered.authority = invite->authority;
	ac_call_reply(invite->call, &entered.base);
	troupe__cluster__joined__free_unpacked(entered.joined, NULL);
	invite_end(invite);
}

static void invite_join(struct ac_call *step)
{
	struct invite *invite = (struct invite *)step;
	if (invite_failed(invite)) {
		return;
	}
	Troupe__Cluster__Join join = TROUPE__CLUSTER__JOIN__INIT;
	join.key = invite->said->key;
	join.name = invite->said->name;
	join.identity = invite->said->identity;
	join.build = invite->said->build;
	invite_ask_cluster(invite, TROUPE__KIND__KIND_COMMAND, "Join", &join.base, invite_joined);
}

static void invite_redeem(struct invite *invite)
{
	char name[PR_NAME_MAX + 1];
	char key[RT_IDENTITY_CHARS + SH_ID_CHARS + 1];
	struct rt_bytes by = invite->call->in.by;
	Troupe__Access__Redeem redeem = TROUPE__ACCESS__REDEEM__INIT;
	snprintf(name, sizeof(name), "%.*s", (int)by.size, (const char *)by.data);
	snprintf(key, sizeof(key), "%s%s", invite->said->identity, invite->said->key);
	redeem.name = name;
	redeem.key = key;
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND,
		.type = rt_bytes_str(AC_TOKENS_TYPE),
		.id = rt_bytes_str(AC_TOKENS_ID),
		.name = rt_bytes_str("Redeem")};
	invite_ask(invite, in, &redeem.base, invite_join);
}

static bool invite_is_member(
	const struct invite *invite, const Troupe__Cluster__ClusterState *state)
{
	for (size_t i = 0; i < state->n_members; i++) {
		if (strcmp(state->members[i]->identity, invite->said->identity) == 0) {
			return true;
		}
	}
	return false;
}

/* Continues admitting an invited node once the cluster's state has been read. That node will trust
 * only the members whose identity keys it is given, so the state must already have this node's
 * key. */
static void invite_looked(struct ac_call *step)
{
	struct invite *invite = (struct invite *)step;
	if (invite_failed(invite)) {
		return;
	}
	Troupe__Cluster__ClusterState *state =
		sh_node_unpack_reply(step, &troupe__cluster__cluster_state__descriptor);
	const Troupe__Cluster__Member *self =
		state == NULL ? NULL : sh_cluster_node(state, invite->node->self.node);
	bool stands = self != NULL && self->identity[0] != '\0';
	bool member = stands && invite_is_member(invite, state);
	/* Check the version here: the command Join would refuse a node that is too old as well, but
	 * only after the node's invitation is used up. */
	char mismatch[SH_MISMATCH_BYTES] = "";
	if (stands && sh_build_level(invite->said->build) < state->feature_level) {
		sh_version_explain(
			state->needed_version, sh_build_version(invite->said->build), mismatch);
	}
	troupe__cluster__cluster_state__free_unpacked(state, NULL);
	if (mismatch[0] != '\0') {
		invite_fail(invite, TROUPE__CODE__CODE_REFUSED, rt_bytes_str(mismatch));
	} else if (!stands) {
		invite_fail(invite, TROUPE__CODE__CODE_UNAVAILABLE,
			rt_bytes_str("the cluster has not recorded the identity of this node yet"));
	} else if (invite->call->in.by.size > 0) {
		invite_redeem(invite);
	} else if (member) {
		invite_join(step);
	} else {
		invite_fail(invite, TROUPE__CODE__CODE_FORBIDDEN,
			rt_bytes_str("a node that is not a member needs an invitation to join; "
				     "`troupe cluster invite` prints one"));
	}
}

/* Makes the checks that do not need the cluster's state, before the invitation is used up. Returns
 * an error message and sets *code, or returns NULL if all checks pass. */
static const char *invite_check(struct invite *invite, uint32_t *code)
{
	const struct sh_node_keys *keys = &invite->node->options.keys;
	const Troupe__Cluster__Enter *said = invite->said;
	*code = TROUPE__CODE__CODE_BAD_REQUEST;
	if (said == NULL || strlen(said->key) != SH_ID_CHARS ||
		!rt_identity_verify(
			said->identity, SH_ENTER_PURPOSE, rt_bytes_str(said->key), said->proof)) {
		return "field payload: must be an Enter message whose key is signed by the joining "
		       "node's identity";
	}
	*code = TROUPE__CODE__CODE_REFUSED;
	if (keys->tls == NULL) {
		return "this node has no TLS, so it cannot accept invitations";
	}
	if (said->wants_authority && !keys->shares) {
		return "the nodes of this cluster bring their own certificates: add --tls-cert, "
		       "--tls-key and --tls-ca";
	}
	*code = TROUPE__CODE__CODE_UNAVAILABLE;
	if (said->wants_authority && (invite->authority = keys->authority(keys->arg)) == NULL) {
		return "this node does not have the cluster's CA yet; retry later";
	}
	return NULL;
}

void sh_node_answer_enter(struct sh_node *node, struct ac_call *call)
{
	Troupe__Cluster__Nothing nothing = TROUPE__CLUSTER__NOTHING__INIT;
	struct invite *invite = RT_MUST(calloc(1, sizeof(*invite)));
	uint32_t code = 0;
	invite->node = node;
	invite->call = call;
	invite->said =
		pr_validate_unpack(&troupe__cluster__enter__descriptor, NULL, call->in.payload);
	const char *why = invite_check(invite, &code);
	if (why != NULL) {
		invite_fail(invite, code, rt_bytes_str(why));
	} else {
		invite_ask_cluster(
			invite, TROUPE__KIND__KIND_QUERY, "State", &nothing.base, invite_looked);
	}
}

/* CLUSTER "enter": the invitation is redeemed, the newcomer joins, and gets the authority. Each step
 * can be done again for the same newcomer, who is known by a key that only it can sign with.
 *
 * Who comes without a token was let in by a node that asks for none. It is a member of a cluster
 * that was open, and only gets the authority. */
#include <stdio.h>

#include "actors/access/access.h"
#include "actors/access/access.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/tls/ca.h"
#include "sharding/cluster/version.h"
#include "sharding/node/join.h"
#include "sharding/node/node_core.h"

#define RETRY_MS 200u

struct entry {
	struct ac_call step; /* first */
	struct sh_node *node;
	struct ac_call *call;
	Troupe__Cluster__Enter *said;
	char *authority; /* NULL: it wants none */
	uint8_t *payload;
};

/* The call has its answer. */
static void entry_end(struct entry *entry)
{
	struct sh_node *node = entry->node;
	struct ac_call *call = entry->call;
	troupe__cluster__enter__free_unpacked(entry->said, NULL);
	rt_secret_free(entry->authority);
	ac_call_clear(&entry->step);
	free(entry->payload);
	free(entry);
	sh_node_answered(node, call);
}

static void entry_fail(struct entry *entry, uint32_t code, struct rt_bytes why)
{
	entry->call->out.retry_after_ms = code == TROUPE__CODE__CODE_UNAVAILABLE ? RETRY_MS : 0;
	ac_call_fail(entry->call, code, "%.*s", (int)why.size,
		why.size > 0 ? (const char *)why.data : "");
	entry_end(entry);
}

/* True: the last step did not succeed, and that was the answer. */
static bool entry_failed(struct entry *entry)
{
	const struct pr_answer *out = &entry->step.out;
	if (out->code == TROUPE__CODE__CODE_OK) {
		return false;
	}
	entry_fail(entry,
		out->code == TROUPE__CODE__CODE_REFUSED ? out->code
							: TROUPE__CODE__CODE_UNAVAILABLE,
		out->error);
	return true;
}

static void entry_ask(struct entry *entry, struct pr_call in, const ProtobufCMessage *message,
	void (*done)(struct ac_call *step))
{
	free(entry->payload);
	entry->payload = RT_MUST(malloc(protobuf_c_message_get_packed_size(message) + 1));
	in.payload = rt_bytes_of(entry->payload, protobuf_c_message_pack(message, entry->payload));
	in.by = entry->call->in.by;
	ac_call_clear(&entry->step);
	entry->step =
		(struct ac_call){.in = in, .done = done, .deadline_ms = entry->call->deadline_ms};
	sh_node_submit(entry->node, &entry->step);
}

static void entry_ask_cluster(struct entry *entry, uint32_t kind, const char *name,
	const ProtobufCMessage *message, void (*done)(struct ac_call *step))
{
	const struct pr_call in = {.kind = kind,
		.type = rt_bytes_str(SH_CLUSTER_TYPE),
		.id = rt_bytes_str(SH_CLUSTER_TYPE),
		.name = rt_bytes_str(name)};
	entry_ask(entry, in, message, done);
}

static void entry_joined(struct ac_call *step)
{
	struct entry *entry = (struct entry *)step;
	if (entry_failed(entry)) {
		return;
	}
	Troupe__Cluster__Entered entered = TROUPE__CLUSTER__ENTERED__INIT;
	entered.joined =
		pr_validate_unpack(&troupe__cluster__joined__descriptor, NULL, step->out.payload);
	entered.authority = entry->authority;
	uint8_t *packed = RT_MUST(malloc(troupe__cluster__entered__get_packed_size(&entered) + 1));
	entry->call->out.code = TROUPE__CODE__CODE_OK;
	ac_call_payload_take(entry->call, packed, troupe__cluster__entered__pack(&entered, packed));
	troupe__cluster__joined__free_unpacked(entered.joined, NULL);
	entry_end(entry);
}

static void entry_join(struct ac_call *step)
{
	struct entry *entry = (struct entry *)step;
	if (entry_failed(entry)) {
		return;
	}
	Troupe__Cluster__Join join = TROUPE__CLUSTER__JOIN__INIT;
	join.key = entry->said->key;
	join.name = entry->said->name;
	join.identity = entry->said->identity;
	join.build = entry->said->build;
	entry_ask_cluster(entry, TROUPE__KIND__KIND_COMMAND, "Join", &join.base, entry_joined);
}

static void entry_redeem(struct entry *entry)
{
	char name[PR_NAME_MAX + 1];
	char key[RT_IDENTITY_CHARS + SH_ID_CHARS + 1];
	struct rt_bytes by = entry->call->in.by;
	Troupe__Access__Redeem redeem = TROUPE__ACCESS__REDEEM__INIT;
	snprintf(name, sizeof(name), "%.*s", (int)by.size, (const char *)by.data);
	snprintf(key, sizeof(key), "%s%s", entry->said->identity, entry->said->key);
	redeem.name = name;
	redeem.key = key;
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND,
		.type = rt_bytes_str(AC_TOKENS_TYPE),
		.id = rt_bytes_str(AC_TOKENS_ID),
		.name = rt_bytes_str("Redeem")};
	entry_ask(entry, in, &redeem.base, entry_join);
}

static bool entry_is_member(const struct entry *entry, const Troupe__Cluster__ClusterState *state)
{
	for (size_t i = 0; i < state->n_members; i++) {
		if (strcmp(state->members[i]->identity, entry->said->identity) == 0) {
			return true;
		}
	}
	return false;
}

/* A newcomer believes only members whose identity it is told, so this one has to have one. */
static void entry_looked(struct ac_call *step)
{
	struct entry *entry = (struct entry *)step;
	if (entry_failed(entry)) {
		return;
	}
	Troupe__Cluster__ClusterState *state = pr_validate_unpack(
		&troupe__cluster__cluster_state__descriptor, NULL, step->out.payload);
	const Troupe__Cluster__Member *self =
		state == NULL ? NULL : sh_cluster_node(state, entry->node->self.node);
	bool stands = self != NULL && self->identity[0] != '\0';
	bool member = stands && entry_is_member(entry, state);
	/* Join would refuse the node too, but only after its invitation is used up. */
	char mismatch[SH_MISMATCH_BYTES] = "";
	if (stands && sh_build_level(entry->said->build) < state->feature_level) {
		sh_version_explain(
			state->needed_version, sh_build_version(entry->said->build), mismatch);
	}
	troupe__cluster__cluster_state__free_unpacked(state, NULL);
	if (mismatch[0] != '\0') {
		entry_fail(entry, TROUPE__CODE__CODE_REFUSED, rt_bytes_str(mismatch));
	} else if (!stands) {
		entry_fail(entry, TROUPE__CODE__CODE_UNAVAILABLE,
			rt_bytes_str("the cluster has not recorded the identity of this node yet"));
	} else if (entry->call->in.by.size > 0) {
		entry_redeem(entry);
	} else if (member) {
		entry_join(step);
	} else {
		entry_fail(entry, TROUPE__CODE__CODE_FORBIDDEN,
			rt_bytes_str("who is no member needs an invitation"));
	}
}

/* What can be refused without the cluster; before the invitation is used up. */
static const char *entry_check(struct entry *entry, uint32_t *code)
{
	const struct sh_node_keys *keys = &entry->node->options.keys;
	const Troupe__Cluster__Enter *said = entry->said;
	*code = TROUPE__CODE__CODE_BAD_REQUEST;
	if (said == NULL || strlen(said->key) != SH_ID_CHARS ||
		!rt_identity_verify(
			said->identity, SH_ENTER_PURPOSE, rt_bytes_str(said->key), said->proof)) {
		return "field payload: needs an Enter whose identity has signed its key";
	}
	*code = TROUPE__CODE__CODE_REFUSED;
	if (keys->tls == NULL) {
		return "this node has no TLS";
	}
	if (said->wants_authority && !keys->shares) {
		return "the nodes of this cluster bring their own certificates: add --tls-cert, "
		       "--tls-key and --tls-ca";
	}
	*code = TROUPE__CODE__CODE_UNAVAILABLE;
	if (said->wants_authority && (entry->authority = keys->authority(keys->arg)) == NULL) {
		return "this node has not got the authority yet";
	}
	return NULL;
}

void sh_node_answer_enter(struct sh_node *node, struct ac_call *call)
{
	Troupe__Cluster__Nothing nothing = TROUPE__CLUSTER__NOTHING__INIT;
	struct entry *entry = RT_MUST(calloc(1, sizeof(*entry)));
	uint32_t code = 0;
	entry->node = node;
	entry->call = call;
	entry->said =
		pr_validate_unpack(&troupe__cluster__enter__descriptor, NULL, call->in.payload);
	const char *why = entry_check(entry, &code);
	if (why != NULL) {
		entry_fail(entry, code, rt_bytes_str(why));
	} else {
		entry_ask_cluster(
			entry, TROUPE__KIND__KIND_QUERY, "State", &nothing.base, entry_looked);
	}
}

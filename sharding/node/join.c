/* join.c - asks a running cluster to admit this node, with the command Join or, for an invited
 * node, the CLUSTER call "enter". Retries until the node is admitted or refused. */
#include "sharding/node/join.h"

#include <stdlib.h>
#include <string.h>
#include <troupe/client.h>
#include <uv.h>

#include "proto/client/credentials.h"
#include "proto/pack.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/tls/ca.h"
#include "sharding/cluster/cluster.h"
#include "sharding/cluster/version.h"

#define TRY_MS 10000u /* timeout of one attempt */

struct sh_joining {
	struct sh_node_keys keys;
	/* true to join with the call "enter" (of the kind CLUSTER) instead of the command Join */
	bool enters;
	struct troupe_client *client;
	struct rt_bytes payload;

	uv_mutex_t lock; /* protects the fields below */
	bool asking;
	rt_err err;
	Troupe__Cluster__Joined *joined;
	char *authority;
	struct rt_errinfo info;
};

static Troupe__Cluster__Joined *read_entered(struct sh_joining *joining, struct rt_bytes bytes)
{
	Troupe__Cluster__Entered *entered =
		pr_validate_unpack(&troupe__cluster__entered__descriptor, NULL, bytes);
	if (entered == NULL) {
		return NULL;
	}
	Troupe__Cluster__Joined *joined = entered->joined;
	entered->joined = NULL;
	joining->authority = RT_MUST(strdup(entered->authority));
	troupe__cluster__entered__free_unpacked(entered, NULL);
	return joined;
}

static rt_err read_reply(struct sh_joining *joining, const struct troupe_answer *answer)
{
	struct rt_bytes bytes = rt_bytes_of(answer->payload, answer->payload_size);
	Troupe__Cluster__Joined *joined =
		joining->enters
			? read_entered(joining, bytes)
			: pr_validate_unpack(&troupe__cluster__joined__descriptor, NULL, bytes);
	if (joined == NULL || joined->node == 0 || strlen(joined->cluster) != 32 ||
		joined->shard_count == 0) {
		troupe__cluster__joined__free_unpacked(joined, NULL);
		return rt_errinfo_set(&joining->info, RT_E_PROTO,
			"the cluster's response to the join request is malformed");
	}
	joining->joined = joined;
	return RT_OK;
}

static rt_err read_refusal(struct sh_joining *joining, const struct troupe_answer *answer)
{
	struct rt_errinfo *info = &joining->info;
	bool invited = joining->keys.invitation != NULL;
	bool shut = answer->code == TROUPE_UNAUTHENTICATED || answer->code == TROUPE_FORBIDDEN;
	bool refused =
		answer->code == TROUPE_REFUSED && strcmp(answer->error, SH_CLUSTER_UNFOUNDED) != 0;
	if (invited && (shut || refused)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the cluster rejected the invitation: %s. `troupe cluster invite` prints a "
			"new one",
			answer->error);
	}
	if (answer->code == TROUPE_E_CONNECT && strstr(answer->error, PR_NOT_TRUSTED) != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s: %s",
			invited ? "the cluster's certificate does not match the invitation, so the "
				  "invitation was not sent"
				: "join",
			answer->error);
	}
	if (shut) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"join: %s. A new node needs the line that `troupe cluster invite` prints",
			answer->error);
	}
	if (refused) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the cluster refused to admit this node: %s", answer->error);
	}
	return rt_errinfo_set(info, RT_E_UNAVAILABLE, "%s%s%s", troupe_code_name(answer->code),
		answer->error[0] != '\0' ? ": " : "", answer->error);
}

static void join_answered(void *arg, const struct troupe_answer *answer)
{
	struct sh_joining *joining = arg;
	uv_mutex_lock(&joining->lock);
	joining->info = (struct rt_errinfo){0};
	joining->asking = false;
	joining->err = answer->code == TROUPE_OK ? read_reply(joining, answer)
						 : read_refusal(joining, answer);
	uv_mutex_unlock(&joining->lock);
}

static rt_err join_ask(struct sh_joining *joining, struct rt_errinfo *info)
{
	const struct troupe_call call = {.kind = joining->enters ? TROUPE_CLUSTER : TROUPE_COMMAND,
		.type = "cluster",
		.id = "cluster",
		.name = joining->enters ? "enter" : "Join",
		.payload = joining->payload.data,
		.payload_size = joining->payload.size,
		.timeout_ms = TRY_MS,
		.expected = -1};
	joining->asking = true;
	int code = troupe_client_submit(joining->client, &call, join_answered, joining);
	return code == 0 ? RT_OK
			 : rt_errinfo_set(info, RT_E_INVAL, "join: %s", troupe_code_name(code));
}

static void join_pack(struct sh_joining *joining, const struct sh_joiner *who)
{
	Troupe__Cluster__Join join = TROUPE__CLUSTER__JOIN__INIT;
	Troupe__Cluster__Enter enter = TROUPE__CLUSTER__ENTER__INIT;
	char proof[RT_SIGNATURE_CHARS + 1];
	const struct rt_identity *identity = who->keys.identity;
	Troupe__Cluster__Build build = sh_version_build();
	enter.build = join.build = &build;
	enter.key = join.key = (char *)(uintptr_t)who->key; /* protobuf-c only reads it */
	enter.name = join.name = (char *)(uintptr_t)who->name;
	if (identity != NULL) {
		enter.identity = join.identity = (char *)(uintptr_t)rt_identity_public(identity);
		rt_identity_sign(identity, SH_ENTER_PURPOSE, rt_bytes_str(who->key), proof);
		enter.proof = proof;
		enter.wants_authority = who->keys.shares;
	}
	joining->payload = pr_pack(joining->enters ? &enter.base : &join.base);
}

rt_err sh_joining_begin(
	const struct sh_joiner *who, struct sh_joining **out, struct rt_errinfo *info)
{
	char why[256] = "";
	const struct troupe_client_options options = {.url = who->urls};
	const struct troupe_credentials credentials = {
		.token = who->member ? "" : who->keys.invitation, .ca = who->keys.ca};
	struct sh_joining *joining = RT_MUST(calloc(1, sizeof(*joining)));
	uv_mutex_init(&joining->lock);
	joining->keys = who->keys;
	joining->enters = who->member || who->keys.invitation != NULL;
	join_pack(joining, who);
	joining->client = troupe_client_open_with(&options, &credentials, why, sizeof(why));
	rt_err err = joining->client == NULL ? rt_errinfo_set(info, RT_E_INVAL, "join: %s", why)
					     : join_ask(joining, info);
	if (err != RT_OK) {
		sh_joining_end(joining);
		return err;
	}
	*out = joining;
	return RT_OK;
}

rt_err sh_joining_poll(
	struct sh_joining *joining, Troupe__Cluster__Joined **out, struct rt_errinfo *info)
{
	uv_mutex_lock(&joining->lock);
	bool asking = joining->asking;
	rt_err err = joining->err;
	if (!asking) {
		*out = joining->joined;
		*info = joining->info;
		joining->joined = NULL;
	}
	uv_mutex_unlock(&joining->lock);
	if (asking) {
		return RT_E_AGAIN;
	}
	if (err == RT_E_UNAVAILABLE) {
		RT_TRY(join_ask(joining, info));
		return RT_E_AGAIN;
	}
	if (err == RT_OK && joining->enters && joining->keys.shares) {
		err = joining->keys.given(joining->keys.arg, joining->authority, info);
	}
	if (err != RT_OK) {
		troupe__cluster__joined__free_unpacked(*out, NULL);
		*out = NULL;
	}
	return err;
}

void sh_joining_end(struct sh_joining *joining)
{
	if (joining == NULL) {
		return;
	}
	troupe_client_close(joining->client);
	troupe__cluster__joined__free_unpacked(joining->joined, NULL);
	uv_mutex_destroy(&joining->lock);
	rt_secret_free(joining->authority);
	rt_bytes_free(joining->payload);
	free(joining);
}

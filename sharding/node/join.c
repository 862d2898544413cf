#include "sharding/node/join.h"

#include <stdlib.h>
#include <string.h>
#include <troupe/client.h>
#include <uv.h>

#include "proto/guard.h"
#include "runtime/base/assert.h"
#include "sharding/cluster/cluster.h"

#define TRY_MS 10000u /* then the cluster is asked again */

struct sh_joining {
	struct troupe_client *client;
	uint8_t *payload;
	size_t payload_size;

	uv_mutex_t lock; /* of what follows */
	bool asking;
	rt_err err;
	Troupe__Cluster__Joined *joined;
	struct rt_errinfo info;
};

static rt_err read_reply(
	const struct troupe_answer *answer, Troupe__Cluster__Joined **out, struct rt_errinfo *info)
{
	struct rt_bytes bytes = rt_bytes_of(answer->payload, answer->payload_size);
	*out = pr_guard_unpack(&troupe__cluster__joined__descriptor, NULL, bytes);
	if (*out == NULL || (*out)->node == 0 || strlen((*out)->cluster) != 32 ||
		(*out)->shard_count == 0) {
		troupe__cluster__joined__free_unpacked(*out, NULL);
		*out = NULL;
		return rt_errinfo_set(info, RT_E_PROTO, "the cluster's answer cannot be read");
	}
	return RT_OK;
}

static void join_answered(void *arg, const struct troupe_answer *answer)
{
	struct sh_joining *joining = arg;
	uv_mutex_lock(&joining->lock);
	struct rt_errinfo *info = &joining->info;
	*info = (struct rt_errinfo){0};
	joining->asking = false;
	if (answer->code == TROUPE_OK) {
		joining->err = read_reply(answer, &joining->joined, info);
	} else if (answer->code == TROUPE_REFUSED &&
		   strcmp(answer->error, SH_CLUSTER_UNFOUNDED) != 0) {
		joining->err = rt_errinfo_set(info, RT_E_INVAL, "refused: %s", answer->error);
	} else {
		joining->err = rt_errinfo_set(info, RT_E_UNAVAILABLE, "%s%s%s",
			troupe_code_name(answer->code), answer->error[0] != '\0' ? ": " : "",
			answer->error);
	}
	uv_mutex_unlock(&joining->lock);
}

static rt_err join_ask(struct sh_joining *joining, struct rt_errinfo *info)
{
	const struct troupe_call call = {.kind = TROUPE_COMMAND,
		.type = "cluster",
		.id = "cluster",
		.name = "Join",
		.payload = joining->payload,
		.payload_size = joining->payload_size,
		.timeout_ms = TRY_MS,
		.expected = -1};
	joining->asking = true;
	int code = troupe_client_submit(joining->client, &call, join_answered, joining);
	return code == 0 ? RT_OK
			 : rt_errinfo_set(info, RT_E_INVAL, "join: %s", troupe_code_name(code));
}

/* Packs the command Join. */
static void join_pack(struct sh_joining *joining, const char *key, const char *name)
{
	Troupe__Cluster__Join join = TROUPE__CLUSTER__JOIN__INIT;
	join.key = (char *)(uintptr_t)key; /* protobuf-c only reads it */
	join.name = (char *)(uintptr_t)name;
	joining->payload_size = troupe__cluster__join__get_packed_size(&join);
	joining->payload = RT_MUST(malloc(joining->payload_size + 1));
	troupe__cluster__join__pack(&join, joining->payload);
}

rt_err sh_joining_begin(const char *urls, const char *key, const char *name,
	struct sh_joining **out, struct rt_errinfo *info)
{
	char why[256] = "";
	const struct troupe_client_options options = {.url = urls};
	struct sh_joining *joining = RT_MUST(calloc(1, sizeof(*joining)));
	uv_mutex_init(&joining->lock);
	join_pack(joining, key, name);
	joining->client = troupe_client_open(&options, why, sizeof(why));
	rt_err err = joining->client == NULL ? rt_errinfo_set(info, RT_E_INVAL, "join: %s", why)
					     : join_ask(joining, info);
	if (err != RT_OK) {
		sh_joining_end(joining);
		return err;
	}
	*out = joining;
	return RT_OK;
}

rt_err sh_joining_look(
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
	free(joining->payload);
	free(joining);
}

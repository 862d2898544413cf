/* request.c - sends requests about the cluster to a node. */
#include "cmd/troupe/cluster/request.h"

#include <string.h>

struct troupe_call tr_cluster_call(const char *name, const char *payload)
{
	return (struct troupe_call){.kind = TROUPE_CLUSTER,
		.name = name,
		.payload = payload,
		.payload_size = strlen(payload),
		.json = true,
		.expected = -1};
}

enum tr_exit tr_cluster_fetch(
	const struct tr_options *options, struct troupe_client *client, struct tr_topology *out)
{
	const struct troupe_call call = tr_cluster_call("status", "");
	struct troupe_answer answer;
	enum tr_exit code = tr_client_call(options, client, &call, &answer);
	if (code == TR_DONE) {
		struct rt_errinfo info = {0};
		if (tr_topology_read(rt_bytes_of(answer.payload, answer.payload_size), out,
			    &info) != RT_OK) {
			fprintf(stderr, "troupe: %s\n", info.text);
			code = TR_UNAVAILABLE;
		}
	}
	troupe_answer_free(&answer);
	return code;
}

enum tr_exit tr_cluster_fetch_once(const struct tr_options *options, struct tr_topology *out)
{
	struct troupe_client *client = tr_client_open(options);
	if (client == NULL) {
		return TR_USAGE;
	}
	enum tr_exit code = tr_cluster_fetch(options, client, out);
	troupe_client_close(client);
	return code;
}

json_t *tr_cluster_try(const struct tr_options *options, const char *name, const char *payload)
{
	const struct troupe_call call = tr_cluster_call(name, payload);
	return tr_cluster_try_call(options, &call);
}

json_t *tr_cluster_try_call(const struct tr_options *options, const struct troupe_call *call)
{
	struct troupe_answer answer;
	struct troupe_client *client = tr_client_open(options);
	if (client == NULL) {
		return NULL;
	}
	json_t *json = troupe_client_call(client, call, &answer) == TROUPE_OK
			       ? json_loadb(answer.payload, answer.payload_size, 0, NULL)
			       : NULL;
	troupe_answer_free(&answer);
	troupe_client_close(client);
	return json;
}

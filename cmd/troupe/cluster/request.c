/* request.c - sends requests about the cluster to a node. */
#include "cmd/troupe/cluster/request.h"

#include "cmd/text.h"
#include "cmd/troupe/access/endpoint.h"
#include "cmd/troupe/terminal.h"

struct troupe_call tr_cluster_call(const char *name, const char *payload)
{
	return tr_json_call(TROUPE_CLUSTER, NULL, NULL, name, rt_bytes_str(payload));
}

enum tr_exit tr_cluster_parse(const struct troupe_answer *answer, struct tr_topology *out)
{
	struct rt_errinfo info = {0};
	return tr_topology_read(tr_payload(answer), out, &info) == RT_OK
		       ? TR_DONE
		       : TR_FAIL(TR_UNAVAILABLE, "%s", info.text);
}

enum tr_exit tr_cluster_fetch(
	const struct tr_options *options, struct troupe_client *client, struct tr_topology *out)
{
	const struct troupe_call call = tr_cluster_call("status", "");
	struct troupe_answer answer;
	enum tr_exit code = client != NULL ? tr_client_call(options, client, &call, &answer)
					   : tr_client_call_once(options, &call, &answer);
	code = code == TR_DONE ? tr_cluster_parse(&answer, out) : code;
	troupe_answer_free(&answer);
	return code;
}

json_t *tr_cluster_try(const struct tr_options *options, const char *name, const char *payload)
{
	const struct troupe_call call = tr_cluster_call(name, payload);
	return tr_client_try(options, &call);
}

uint64_t tr_cluster_own_node(const struct tr_options *options)
{
	if (!tr_endpoint_is_local(options->url)) {
		return 0;
	}
	json_t *hashes = tr_cluster_try(
		options, "hash", "{\"shards\":[0],\"upto\":[{\"shard\":0,\"upto\":1}]}");
	json_t *authority = tr_cluster_try(options, "authority", "");
	const uint64_t own = cmd_count_of(hashes, "node");
	tr_endpoint_learn_ca(cmd_text_of(authority, "pem"));
	json_decref(hashes);
	json_decref(authority);
	return own;
}

enum tr_exit tr_cluster_ask_member(const struct tr_options *options, const struct tr_member *member,
	const struct troupe_call *call, struct troupe_answer *out)
{
	struct tr_options there = *options;
	char url[PR_URL_MAX];
	there.url = member == NULL || member->rpc[0] == '\0'
			    ? there.url
			    : tr_endpoint_peer_url(there.url, member->rpc, url);
	return tr_client_call_once(&there, call, out);
}

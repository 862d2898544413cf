/* request.c - sends requests about the cluster to a node. */
#include "cmd/troupe/cluster/request.h"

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

/* troupe cluster status: who is there, and where the shards are. */
#include "cmd/troupe/cluster/ask.h"
#include "cmd/troupe/cluster/commands.h"
#include "cmd/troupe/cluster/table.h"
#include "cmd/troupe/watch.h"

static rt_err cluster_status_add_table(const struct tr_options *options, struct rt_bytes json,
	struct pr_text *out, struct rt_errinfo *info)
{
	struct tr_view view;
	RT_TRY(tr_view_read(json, &view, info));
	tr_table_add(&view, options->cluster.shards, out);
	tr_view_done(&view);
	return RT_OK;
}

enum tr_exit tr_cluster_status(const struct tr_options *options)
{
	const struct tr_watch watch = {
		.call = tr_cluster_call("status", ""), .add = cluster_status_add_table};
	return tr_watch(options, &watch);
}

/* recover.c - troupe cluster recover: turns a stopped node's data into a new cluster after the
 * other nodes are lost. */
#include "sharding/recover/recover.h"

#include <inttypes.h>
#include <stdlib.h>

#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "persistence/files.h"
#include "sharding/node/bootstrap.h"
#include "sharding/repair/refill.h"

static void cli_recover_print(const struct sh_recovered *done)
{
	bool good = done->cluster[0] != '\0';
	printf("{\"ok\":%s", good ? "true" : "false");
	if (good) {
		printf(",\"cluster\":\"%s\",\"node\":1", done->cluster);
	}
	printf(",\"shards\":%" PRIu32 ",\"records\":%" PRIu64 ",\"missing\":[", done->shard_count,
		done->records);
	for (uint32_t i = 0; i < done->missing_count; i++) {
		printf("%s%" PRIu32, i == 0 ? "" : ",", done->missing[i]);
	}
	if (done->torn.count > 0) {
		printf("],\"torn\":[%.*s", (int)done->torn.listed.size, done->torn.listed.data);
		tr_terminal_error("%" PRIu64
				  " commands that were sent together have lost another part; "
				  "check the entities under \"torn\"",
			done->torn.count);
	}
	printf("],\"reopenedRuns\":%" PRIu64 ",\"unjournaledRuns\":%" PRIu64 "}\n",
		done->runs.reopened, done->runs.unjournaled);
	if (done->runs.reopened + done->runs.unjournaled > 0) {
		tr_terminal_error("%" PRIu64
				  " runs have lost commands or awaited events, and %" PRIu64
				  " some of their operations. They go on when their workers are "
				  "back, and halt if "
				  "anything turns out differently; see `troupe process list` then",
			done->runs.reopened, done->runs.unjournaled);
	}
}

enum tr_exit tr_cluster_recover(const struct tr_options *options)
{
	const struct ps_store_options open = {.dir = options->words[0], .leave_tail = true};
	struct sh_recovered done = {0};
	struct rt_errinfo info = {0};
	struct ps_store *store = NULL;
	rt_err err = ps_store_open(&open, &store, &info);
	if (err == RT_OK) {
		err = sh_recover(store, options->cluster.accept_loss, &done, &info);
		ps_store_close(store);
	}
	if (err == RT_OK) {
		/* Remove the markers that make the node wait for an operator (stranded), or for its
		 * peers to resend its data (refill). */
		err = ps_file_remove(options->words[0], SH_STRANDED, &info);
		err = err == RT_OK ? sh_refill_cancel(options->words[0], &info) : err;
	}
	bool missing = err == RT_E_NOTFOUND && done.missing_count > 0;
	if (err != RT_OK) {
		tr_terminal_error("%s: %s%s", options->words[0], rt_errinfo_text(&info, err),
			missing ? ": use the data of another node, or --accept-loss" : "");
	}
	char *set_aside = ps_path(options->words[0], SH_SET_ASIDE);
	if (ps_exists(set_aside)) {
		tr_terminal_error(
			"this node was being refilled, so another node may have more data. Its "
			"earlier store is in %s; erasures are not complete until you delete that",
			set_aside);
	}
	free(set_aside);
	if (done.shard_count > 0) {
		cli_recover_print(&done);
	}
	free(done.missing);
	pr_buffer_clear(&done.torn.listed);
	return err == RT_OK ? TR_DONE : missing ? TR_REFUSED : tr_exit_of_store(err);
}

/* replicas.c - asks every node for its replicas' progress in applying the sweeps in their logs. */
#include <inttypes.h>
#include <unistd.h>
#include <uv.h>

#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/cluster/table.h"
#include "cmd/troupe/sweep/sweep.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/assert.h"

struct replicas {
	const struct tr_options *options;
	struct tr_topology topology;
	/* the node whose local socket is called; 0 if the URL is no local socket */
	uint64_t own;
	uint64_t newest[TR_SHARDS_MAX]; /* each shard's newest sweep on any node */
	struct node_sweeps {
		json_t *seen; /* the last response; NULL before the first */
		bool silent;
		bool denied; /* it is silent because it has denied access */
	} *nodes;            /* one for each member */
};

static enum tr_exit replicas_open(const struct tr_options *options, struct replicas *out)
{
	*out = (struct replicas){.options = options};
	const enum tr_exit code = tr_cluster_fetch(options, NULL, &out->topology);
	out->own = code == TR_DONE ? tr_cluster_own_node(options) : 0;
	out->nodes = RT_MUST(calloc(out->topology.member_count + 1, sizeof(*out->nodes)));
	return code;
}

static void replicas_close(struct replicas *replicas)
{
	for (size_t i = 0; i < replicas->topology.member_count; i++) {
		json_decref(replicas->nodes[i].seen);
	}
	free(replicas->nodes);
	tr_topology_done(&replicas->topology);
}

/* Fetches every member's progress. A member that does not respond is not asked again. */
static void replicas_ask(struct replicas *replicas)
{
	const struct troupe_call call = tr_cluster_call("sweeps", "");
	for (size_t i = 0; i < replicas->topology.member_count; i++) {
		const struct tr_member *member = &replicas->topology.members[i];
		struct node_sweeps *node = &replicas->nodes[i];
		struct troupe_answer answer = {0};
		if (node->silent || tr_member_is(member, "left")) {
			continue;
		}
		json_decref(node->seen);
		const struct tr_member *callee = member->node == replicas->own ? NULL : member;
		const enum tr_exit code =
			member->reachable
				? tr_cluster_ask_member(replicas->options, callee, &call, &answer)
				: TR_UNAVAILABLE;
		node->denied = code == TR_DENIED;
		node->seen = code == TR_DONE ? cmd_json_parse(answer.payload, answer.payload_size)
					     : NULL;
		troupe_answer_free(&answer);
		node->silent = cmd_count_of(node->seen, "node") != member->node;
		const json_t *shards = json_object_get(node->seen, "shards");
		for (size_t k = 0; k < json_array_size(shards) && k < TR_SHARDS_MAX; k++) {
			const uint64_t newest = cmd_count_of(json_array_get(shards, k), "newest");
			replicas->newest[k] =
				newest > replicas->newest[k] ? newest : replicas->newest[k];
		}
	}
}

/* Returns how many of the node's replicas still have to apply a sweep. With `or_purge`, replicas
 * that still have to purge files count too. */
static size_t replicas_count(
	const struct replicas *replicas, const struct node_sweeps *node, bool or_purge)
{
	const json_t *shards = json_object_get(node->seen, "shards");
	size_t open = 0;
	for (size_t i = 0; i < json_array_size(shards) && i < TR_SHARDS_MAX; i++) {
		const json_t *shard = json_array_get(shards, i);
		open += cmd_flag_of(shard, "stored") &&
			(cmd_count_of(shard, "applied") < replicas->newest[i] ||
				(or_purge && !cmd_flag_of(shard, "purged")));
	}
	return open;
}

/* Returns the number of shard replicas that have not applied their newest sweep yet (see
 * replicas_count), summed over all nodes that do not report a stalled sweep. */
static size_t replicas_count_working(const struct replicas *replicas, bool or_purge)
{
	size_t working = 0;
	for (size_t i = 0; i < replicas->topology.member_count; i++) {
		const struct node_sweeps *node = &replicas->nodes[i];
		working += cmd_text_of(node->seen, "stall")[0] == '\0'
				   ? replicas_count(replicas, node, or_purge)
				   : 0;
	}
	return working;
}

static enum tr_exit replicas_report(const struct replicas *replicas)
{
	enum tr_exit code = TR_DONE;
	for (size_t i = 0; i < replicas->topology.member_count; i++) {
		const struct node_sweeps *node = &replicas->nodes[i];
		const struct tr_member *member = &replicas->topology.members[i];
		if (node->denied) {
			code = TR_FAIL(TR_UNAVAILABLE,
				"%s denied access, so this command cannot follow the sweep there. "
				"Check with `troupe sweep status` and a token that has `status`",
				tr_table_member(member).text);
		} else if (node->silent && member->reachable) {
			code = TR_FAIL(TR_UNAVAILABLE,
				"%s did not respond; it keeps the data if it is down. The cluster "
				"still hears it, so check that this command can reach %s",
				tr_table_member(member).text, member->rpc);
		} else if (node->silent) {
			code = TR_FAIL(TR_UNAVAILABLE,
				"%s did not respond; it keeps the data until it is back",
				tr_table_member(member).text);
		} else if (replicas_count(replicas, node, true) > 0) {
			code = TR_FAIL(TR_UNAVAILABLE, "%s keeps the data until it can go on: %s",
				tr_table_member(member).text, cmd_text_of(node->seen, "stall"));
		}
	}
	return code;
}

enum tr_exit tr_replicas_await(const struct tr_options *options, const uint64_t *least)
{
	struct replicas replicas;
	const bool terminal = isatty(STDERR_FILENO) == 1;
	enum tr_exit code = replicas_open(options, &replicas);
	memcpy(replicas.newest, least, sizeof(replicas.newest));
	for (size_t working = 1; code == TR_DONE && working > 0;) {
		replicas_ask(&replicas);
		working = replicas_count_working(&replicas, true);
		if (terminal) {
			tr_terminal_progress("%zu replicas are sweeping, and %zu of them are still "
					     "rewriting their log",
				working, replicas_count_working(&replicas, false));
		}
		uv_sleep(working > 0 ? TR_SWEEP_POLL_MS : 0);
	}
	if (terminal) {
		tr_terminal_clear_progress();
	}
	if (code == TR_DONE) {
		code = replicas_report(&replicas);
	} else {
		tr_terminal_error("the sweep goes on, but this command cannot follow it");
	}
	replicas_close(&replicas);
	return code;
}

static void replicas_add_node(const struct replicas *replicas, size_t index, struct pr_buffer *out)
{
	const struct node_sweeps *node = &replicas->nodes[index];
	const struct tr_member *member = &replicas->topology.members[index];
	const char *stall = cmd_text_of(node->seen, "stall");
	const char *silence = node->denied ? "denied access" : "did not respond";
	const size_t open = replicas_count(replicas, node, true);
	if (replicas->options->json) {
		pr_buffer_str(out, out->data[out->size - 1] == '[' ? "{" : ",{");
		pr_json_uint(out, "node", member->node);
		pr_json_bool(out, "complete", !node->silent && open == 0);
		pr_json_uint(out, "sweeping", open);
		pr_json_uint(out, "rewriting", replicas_count(replicas, node, false));
		pr_json_text(out, "problem", node->silent ? silence : stall);
		pr_buffer_str(out, "}");
		return;
	}
	tr_escape_printf(out, "%s: ", tr_table_member(member).text);
	if (node->silent || open == 0) {
		pr_buffer_str(out, node->silent ? silence : "all sweeps are complete");
	} else {
		tr_escape_printf(out,
			"%zu replicas are sweeping, and %zu of them are still rewriting their "
			"log%s%s",
			open, replicas_count(replicas, node, false),
			stall[0] != '\0' ? "; stalled: " : "", stall);
	}
	pr_buffer_str(out, "\n");
}

enum tr_exit tr_replicas_show(const struct tr_options *options, struct pr_buffer *out)
{
	struct replicas replicas;
	const enum tr_exit code = replicas_open(options, &replicas);
	replicas_ask(&replicas);
	pr_buffer_str(out, options->json ? "[" : "");
	for (size_t i = 0; i < replicas.topology.member_count; i++) {
		if (!tr_member_is(&replicas.topology.members[i], "left")) {
			replicas_add_node(&replicas, i, out);
		}
	}
	pr_buffer_str(out, options->json ? "]" : "");
	replicas_close(&replicas);
	return code;
}

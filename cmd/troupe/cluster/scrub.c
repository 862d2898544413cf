/* scrub.c - troupe cluster scrub: starts a scrub pass on the nodes, and waits until it ends. */
#include <inttypes.h>
#include <uv.h>

#include "cmd/text.h"
#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/cluster/table.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/assert.h"

#define POLL_MS     50u
#define POLL_MAX_MS 2000u
#define TRIES       3u /* failed polls in a row; a node may restart to repair itself */

struct scrubbed {
	const struct tr_member *member;
	/* the member to send calls to; NULL to use the node's local socket instead */
	const struct tr_member *callee;
	uint64_t passes; /* scrub passes completed before this request */
	enum tr_exit code;
};

/* Calls the node, and sets node->code. Returns its scrub status, for the caller to release, or NULL
 * on failure. */
static json_t *scrub_ask(
	const struct tr_options *options, struct scrubbed *node, const struct troupe_call *call)
{
	struct troupe_answer answer;
	node->code = tr_cluster_ask_member(options, node->callee, call, &answer);
	json_t *root =
		node->code == TR_DONE ? cmd_json_parse(answer.payload, answer.payload_size) : NULL;
	json_t *status = json_incref(json_object_get(root, PR_FIELD(scrub)));
	if (status == NULL && node->code != TR_DENIED) {
		node->code = TR_UNAVAILABLE;
	}
	json_decref(root);
	troupe_answer_free(&answer);
	return status;
}

static void scrub_begin(const struct tr_options *options, struct scrubbed *node)
{
	const struct troupe_call call = tr_cluster_call("scrub", "");
	json_t *status = scrub_ask(options, node, &call);
	node->passes = cmd_count_of(status, PR_FIELD(passes));
	json_decref(status);
}

static enum tr_exit scrub_print(
	const struct tr_options *options, const struct tr_member *member, json_t *status)
{
	const uint64_t findings = cmd_count_of(status, PR_FIELD(findings));
	const uint64_t skipped = cmd_count_of(status, PR_FIELD(skipped));
	struct pr_buffer line = {0};
	if (options->json) {
		pr_buffer_str(&line, "{");
		pr_json_uint(&line, PR_FIELD(node), member->node);
		pr_json_uint(&line, PR_FIELD(findings), findings);
		pr_json_uint(&line, PR_FIELD(skipped), skipped);
		pr_json_text(
			&line, PR_FIELD(lastFinding), cmd_text_of(status, PR_FIELD(lastFinding)));
		pr_buffer_str(&line, "}");
	} else {
		pr_buffer_printf(&line, "%s: %" PRIu64 " findings, %" PRIu64 " skipped%s%s",
			tr_table_member(member).text, findings, skipped,
			findings > 0 ? "; last: " : "", cmd_text_of(status, PR_FIELD(lastFinding)));
	}
	tr_print_line(&line);
	if (skipped > 0) {
		tr_terminal_error("the log of %s says what its scrub has skipped, and why",
			tr_table_member(member).text);
	}
	return findings > 0 ? TR_REFUSED : skipped > 0 ? TR_UNAVAILABLE : TR_DONE;
}

static enum tr_exit scrub_await(const struct tr_options *options, struct scrubbed *node)
{
	uint32_t failures = node->code == TR_DONE ? 0 : TRIES;
	for (uint32_t ms = POLL_MS; failures < TRIES; ms += ms < POLL_MAX_MS ? POLL_MS : 0) {
		json_t *status = scrub_ask(options, node, &tr_status_call);
		const bool is_idle = status != NULL && !cmd_flag_of(status, PR_FIELD(running));
		if (is_idle && cmd_count_of(status, PR_FIELD(passes)) > node->passes) {
			const enum tr_exit code = scrub_print(options, node->member, status);
			json_decref(status);
			return code;
		}
		failures = status == NULL ? failures + 1 : 0;
		json_decref(status);
		if (is_idle) {
			/* The node is idle but has finished no new pass, so it was killed before it
			 * had stored the scrub request. Send the request again. */
			scrub_begin(options, node);
		}
		uv_sleep(failures > 0 ? POLL_MAX_MS : ms);
	}
	return TR_FAIL(node->code, "the scrub of %s is incomplete%s",
		tr_table_member(node->member).text,
		node->code == TR_DENIED ? "" : "; it must run, with 0.18.0 or later");
}

enum tr_exit tr_cluster_scrub(const struct tr_options *options)
{
	struct tr_topology topology;
	struct rt_errinfo info = {0};
	enum tr_exit code = tr_cluster_fetch(options, NULL, &topology);
	if (code != TR_DONE) {
		return code;
	}
	const char *name = options->word_count > 0 ? options->words[0] : NULL;
	const struct tr_member *only =
		name != NULL ? tr_topology_find(&topology, name, &info) : NULL;
	const uint64_t own = tr_cluster_own_node(options);
	struct scrubbed *nodes = RT_MUST(calloc(topology.member_count + 1, sizeof(*nodes)));
	size_t count = 0;
	if (name != NULL && only == NULL) {
		code = TR_FAIL(TR_USAGE, "%s", info.text);
	}
	for (size_t i = 0;
		i < topology.member_count && (count == 0 || nodes[count - 1].code != TR_DENIED);
		i++) {
		const struct tr_member *member = &topology.members[i];
		if (name != NULL ? only != NULL && member->node == only->node
				 : !tr_member_is(member, "left") && !tr_member_is(member, "dead")) {
			nodes[count] = (struct scrubbed){
				.member = member, .callee = member->node == own ? NULL : member};
			scrub_begin(options, &nodes[count++]);
		}
	}
	for (size_t i = 0; i < count; i++) {
		const enum tr_exit result = scrub_await(options, &nodes[i]);
		code = code == TR_REFUSED || result == TR_DONE ? code : result;
	}
	free(nodes);
	tr_topology_done(&topology);
	return code;
}

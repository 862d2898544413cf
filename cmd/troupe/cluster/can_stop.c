/* can_stop.c - troupe cluster can-stop: polls the cluster's status until it shows that a node can
 * be stopped safely. */
#include <uv.h>

#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/cluster/quorum.h"
#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/cluster/table.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/clock.h"

#define POLL_MS     200u
/* The length of one check: long enough for every leader to report to the coordinator three
 * times. */
#define ROUND_MS    1600u
#define PROGRESS_MS 10000u

struct stop_check {
	const struct tr_options *options;
	struct troupe_client *client;
	uint64_t deadline_ms;
	struct tr_member_name name; /* the node's name, for messages */
	struct pr_buffer reasons;
	bool hopeless;   /* waiting cannot help; an operator must act */
	bool unanswered; /* the last request for the status failed */
};

/* Fetches the status. If the cluster does not respond and --wait has time left, notes that in
 * `reasons` and returns TR_REFUSED. Every other failure is reported on standard error. */
static enum tr_exit stop_check_fetch(struct stop_check *check, struct tr_topology *out)
{
	const struct troupe_call call = tr_cluster_call("status", "");
	struct troupe_answer answer;
	(void)troupe_client_call(check->client, &call, &answer);
	enum tr_exit code = tr_exit_of(answer.code);
	check->unanswered = code == TR_UNAVAILABLE;
	if (check->unanswered && rt_clock_now_ms() < check->deadline_ms) {
		check->reasons.size = 0;
		tr_escape_printf(&check->reasons, "  the cluster does not answer: %s: %s",
			troupe_code_name(answer.code), answer.error);
		pr_buffer_str(&check->reasons, "\n");
		code = TR_REFUSED;
	} else if (code != TR_DONE) {
		code = tr_client_report(check->options, &answer);
	} else {
		code = tr_cluster_parse(&answer, out);
	}
	troupe_answer_free(&answer);
	return code;
}

static enum tr_exit stop_check_judge(
	struct stop_check *check, const struct tr_quorum_evidence *evidence)
{
	const struct tr_member *member = NULL;
	bool by_name = false;
	if (check->options->word_count > 0) {
		uint64_t number = 0;
		struct rt_errinfo info = {0};
		member = tr_topology_find(evidence->later, check->options->words[0], &info);
		if (member == NULL) {
			return TR_FAIL(TR_USAGE, "%s", info.text);
		}
		by_name = !cmd_text_number(check->options->words[0], &number);
		check->name = tr_table_member(member);
	}
	check->reasons.size = 0;
	uint64_t node = member != NULL ? member->node : 0;
	if (by_name ? tr_quorum_survives_name(evidence, member->name, &check->reasons)
		    : tr_quorum_survives(evidence, node, &check->reasons)) {
		return TR_DONE;
	}
	size_t nodes = 0;
	for (size_t i = 0; i < evidence->later->member_count; i++) {
		nodes += !tr_member_is(&evidence->later->members[i], "left");
	}
	check->hopeless = (evidence->later->replication < 3 || nodes < 3) &&
			  (member == NULL || (member->replicas > 0 && tr_member_is(member, "up")));
	return TR_REFUSED;
}

/* Runs one round of the check: fetches the cluster's status as a baseline, and then polls further
 * statuses and compares each with it. A replica is judged against the baseline's commit index, so
 * rounds are short to keep that index recent. */
static enum tr_exit stop_check_round(struct stop_check *check)
{
	struct tr_topology earlier, later;
	enum tr_exit code = stop_check_fetch(check, &earlier);
	if (code != TR_DONE) {
		uv_sleep(code == TR_REFUSED ? POLL_MS : 0);
		return code;
	}
	uint64_t began_ms = rt_clock_now_ms(), round_ms = ROUND_MS;
	struct tr_quorum_evidence evidence = {.earlier = &earlier, .later = &later};
	do {
		uv_sleep(POLL_MS);
		evidence.elapsed_ms = rt_clock_now_ms() - began_ms;
		code = stop_check_fetch(check, &later);
		if (code == TR_DONE) {
			round_ms = tr_topology_has_heard_ms(&later) ? ROUND_MS
								    : TR_QUORUM_OLD_COORDINATOR_MS;
			code = stop_check_judge(check, &evidence);
			tr_topology_done(&later);
		}
	} while (code == TR_REFUSED && evidence.elapsed_ms < round_ms);
	tr_topology_done(&earlier);
	return code;
}

static void stop_check_say(const struct stop_check *check, const char *verdict)
{
	fprintf(stderr, "troupe: %s %s:\n%.*s", check->name.text, verdict, (int)check->reasons.size,
		check->reasons.size > 0 ? check->reasons.data : "");
}

enum tr_exit tr_cluster_can_stop(const struct tr_options *options)
{
	struct stop_check check = {.options = options,
		.client = tr_client_open(options),
		.deadline_ms = rt_clock_now_ms() + options->cluster.wait_ms,
		.name = {"the next node"}};
	if (check.client == NULL) {
		return TR_USAGE;
	}
	uint64_t progress_ms = 0;
	enum tr_exit code;
	while ((code = stop_check_round(&check)) == TR_REFUSED && !check.hopeless &&
		rt_clock_now_ms() < check.deadline_ms) {
		if (rt_clock_now_ms() >= progress_ms) {
			progress_ms = rt_clock_now_ms() + PROGRESS_MS;
			stop_check_say(&check, "may not be stopped yet, waiting");
		}
	}
	if (code == TR_DONE) {
		printf("%s may be stopped: every group keeps a caught-up majority\n",
			options->word_count > 0 ? check.name.text : "any one node");
	} else if (code == TR_REFUSED) {
		stop_check_say(&check, "may not be stopped");
		code = check.unanswered ? TR_UNAVAILABLE : code;
	}
	pr_buffer_clear(&check.reasons);
	troupe_client_close(check.client);
	return code;
}

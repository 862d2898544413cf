/* check.c - troupe cluster check: compares the replicas of each shard by their hashes. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/troupe/cluster/hashes.h"
#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/cluster/table.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/assert.h"

struct check {
	const struct tr_options *options;
	struct tr_topology topology;
	struct tr_hashes *all; /* the hashes of each node that responded */
	size_t count;
	size_t silent, damaged, denied; /* nodes that returned no hashes, and two of the reasons */
	size_t differing, sweeping, uncompared; /* shards */
	uint64_t own; /* the node whose local socket is called; 0 if none */
};

static void say_not_compared(const struct tr_member *member, const char *why)
{
	tr_terminal_error(
		"%s %s; its replicas were not compared", tr_table_member(member).text, why);
}

/* Requests hashes from one node. Prints an error and returns false on failure. */
static bool check_ask(struct check *check, const struct tr_member *member, const char *question,
	struct tr_hashes *hashes)
{
	const struct troupe_call call = tr_cluster_call("hash", question);
	struct rt_errinfo info = {0};
	struct troupe_answer answer;
	enum tr_exit code = tr_cluster_ask_member(
		check->options, member->node == check->own ? NULL : member, &call, &answer);
	bool good = code == TR_DONE;
	check->denied += code == TR_DENIED;
	check->damaged +=
		!good && answer.error != NULL && strstr(answer.error, "its log is damaged") != NULL;
	if (good && tr_hashes_read(hashes, tr_payload(&answer), &info) != RT_OK) {
		good = TR_FAIL(false, "%s", info.text);
	}
	troupe_answer_free(&answer);
	return good;
}

/* Requests the hashes of all replicas from every node. A node that the cluster has declared dead is
 * skipped; any other node that does not respond fails the check. */
static void ask_all(struct check *check)
{
	const struct tr_topology *topology = &check->topology;
	check->all = RT_MUST(calloc(topology->member_count + 1, sizeof(*check->all)));
	for (size_t i = 0; i < topology->member_count; i++) {
		const struct tr_member *member = &topology->members[i];
		struct tr_hashes *hashes = &check->all[check->count];
		if (tr_member_is(member, "left")) {
			continue;
		}
		if (tr_member_is(member, "dead")) {
			say_not_compared(member, "is dead");
			continue;
		}
		const size_t damaged = check->damaged, denied = check->denied;
		tr_hashes_init(hashes, member->node, topology->group_count);
		if (check_ask(check, member, "", hashes)) {
			check->count++;
		} else {
			tr_hashes_done(hashes);
			say_not_compared(member, check->damaged > damaged ? "has a damaged log"
						 : check->denied > denied ? "denied access"
									  : "did not answer");
			check->silent++;
		}
	}
}

/* Makes the replicas' log hashes comparable: asks each node that has a longer log of some shard
 * again, for the hash up to the end of the shortest replica. All requests are built first, because
 * each response overwrites the last offsets that the requests are built from. */
static bool ask_again(struct check *check)
{
	struct pr_buffer *questions = RT_MUST(calloc(check->count + 1, sizeof(*questions)));
	bool *needed = RT_MUST(calloc(check->count + 1, sizeof(*needed)));
	bool good = true;
	for (size_t i = 0; i < check->count; i++) {
		needed[i] =
			tr_hashes_question(check->all, check->count, &check->all[i], &questions[i]);
		pr_buffer_add(&questions[i], "", 1);
	}
	for (size_t i = 0; good && i < check->count; i++) {
		const struct tr_member *member =
			tr_topology_member(&check->topology, check->all[i].node);
		good = !needed[i] || check_ask(check, member, questions[i].data, &check->all[i]);
	}
	for (size_t i = 0; i < check->count; i++) {
		pr_buffer_clear(&questions[i]);
	}
	free(questions);
	free(needed);
	return good;
}

/* Returns a voter of a non-empty shard that reported no hash for the shard, or 0 if none. */
static uint64_t missing_at(const struct check *check, const struct tr_group *group)
{
	for (size_t i = 0; i < check->count && group->commit > 0 && !group->moving; i++) {
		const struct tr_replica *replica = tr_group_replica(group, check->all[i].node);
		if (replica != NULL && replica->voter && !check->all[i].of[group->shard].there) {
			return replica->node;
		}
	}
	return 0;
}

/* Returns true if, for want of responses, no two replicas of the shard can be compared. */
static bool check_lacks_replicas(const struct check *check, const struct tr_group *group)
{
	/* Until a group has reported to the coordinator, only its target is known. */
	const bool is_known = group->replica_count > 0;
	size_t heard = 0;
	for (size_t i = 0; i < check->count; i++) {
		const uint64_t node = check->all[i].node;
		heard += is_known ? tr_group_replica(group, node) != NULL
				  : tr_group_targets(group, node);
	}
	return heard < 2 && heard < (is_known ? group->replica_count : group->target_count);
}

static void check_add_json(
	const struct check *check, const struct tr_group *group, bool equal, struct pr_buffer *line)
{
	pr_buffer_printf(line, "{\"shard\":%" PRIu32 ",\"name\":\"%s\",\"equal\":%s,\"replicas\":[",
		group->shard, group->name, equal ? "true" : "false");
	const char *comma = "";
	for (size_t i = 0; i < check->count; i++) {
		const struct tr_hash *hash = &check->all[i].of[group->shard];
		if (hash->there) {
			pr_buffer_printf(line,
				"%s{\"node\":%" PRIu64 ",\"first\":%" PRIu64 ",\"upto\":%" PRIu64,
				comma, check->all[i].node, hash->first, hash->upto);
			pr_json_text(line, "hash", hash->hash);
			pr_buffer_str(line, "}");
			comma = ",";
		}
	}
	pr_buffer_str(line, "]}");
}

static void check_add_replicas(
	const struct check *check, const struct tr_group *group, bool equal, struct pr_buffer *line)
{
	const struct tr_hash *last = NULL;
	const char *comma = " on ";
	for (size_t i = 0; i < check->count; i++) {
		const struct tr_hash *hash = &check->all[i].of[group->shard];
		if (hash->there) {
			pr_buffer_printf(line, "%s%" PRIu64, comma, check->all[i].node);
			if (!equal) {
				pr_buffer_printf(line, " (%" PRIu64 " to %" PRIu64 ": %s)",
					hash->first, hash->upto, hash->hash);
			}
			comma = ", ";
			last = hash;
		}
	}
	if (equal && last != NULL) {
		pr_buffer_printf(line, ": %" PRIu64 " to %" PRIu64 ", %s", last->first, last->upto,
			last->hash);
	}
}

static void check_report(struct check *check, const struct tr_group *group)
{
	struct pr_buffer line = {0};
	uint64_t missing = missing_at(check, group);
	if (tr_hashes_are_sweeping(check->all, check->count, group->shard)) {
		tr_terminal_error(
			"shard %s is being swept, and was not compared; see `troupe sweep status`",
			group->name);
		check->sweeping++;
		return;
	}
	bool equal = missing == 0 && tr_hashes_equal(check->all, check->count, group->shard);
	if (equal && check_lacks_replicas(check, group)) {
		check->uncompared++;
		return;
	}
	check->differing += equal ? 0 : 1;
	if (check->options->json) {
		check_add_json(check, group, equal, &line);
	} else {
		pr_buffer_printf(
			&line, "shard %-5s  %-7s", group->name, equal ? "equal" : "DIFFERS");
		check_add_replicas(check, group, equal, &line);
		if (missing != 0) {
			pr_buffer_printf(&line, "; no replica on node %" PRIu64, missing);
		}
	}
	tr_print_line(&line);
}

static enum tr_exit check_compare(struct check *check)
{
	ask_all(check);
	if (!ask_again(check)) {
		return TR_FAIL(TR_UNAVAILABLE,
			"no replicas were compared, because a node did not return its hashes");
	}
	for (size_t i = 0; i < check->topology.group_count; i++) {
		if (check->topology.groups[i].shard < check->topology.group_count) {
			check_report(check, &check->topology.groups[i]);
		}
	}
	const size_t skipped = check->sweeping + check->uncompared;
	char rest[48] = "";
	if (skipped > 0) {
		snprintf(rest, sizeof(rest), ", %zu not compared", skipped);
	}
	tr_terminal_error("%zu shards on %zu nodes: %zu equal, %zu differ%s%s",
		check->topology.group_count, check->count,
		check->topology.group_count - check->differing - skipped, check->differing, rest,
		check->silent + check->sweeping > 0 ? "; the check is incomplete" : "");
	if (check->differing + check->damaged + check->denied > 0) {
		return check->differing + check->damaged > 0 ? TR_REFUSED : TR_DENIED;
	}
	return check->silent + check->sweeping > 0 ? TR_UNAVAILABLE : TR_DONE;
}

enum tr_exit tr_cluster_check(const struct tr_options *options)
{
	struct check check = {.options = options};
	enum tr_exit code = tr_cluster_fetch(options, NULL, &check.topology);
	if (code != TR_DONE) {
		return code;
	}
	check.own = tr_cluster_own_node(options);
	code = check_compare(&check);
	for (size_t i = 0; i < check.count; i++) {
		tr_hashes_done(&check.all[i]);
	}
	free(check.all);
	tr_topology_done(&check.topology);
	return code;
}

/* table.c - formats the output of troupe cluster status. */
#include "cmd/troupe/cluster/table.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "cmd/troupe/table.h"

#define RANGES_MAX        8u
/* A lag up to this is normal: under load, every follower lacks the records that are in flight. */
#define IN_FLIGHT_RECORDS 1000u
#define SILENT_MS         2000u

static void add_age(struct tr_table *table, uint64_t ms)
{
	const double seconds = (double)ms / 1000;
	if (seconds < 120) {
		tr_table_cell(table, "%.*f s", seconds < 10, seconds);
	} else if (seconds < 7200) {
		tr_table_cell(table, "%.0f min", seconds / 60);
	} else {
		tr_table_cell(table, "%.0f h", seconds / 3600);
	}
}

struct tr_member_name tr_table_member(const struct tr_member *member)
{
	struct tr_member_name name;
	if (member->name[0] != '\0') {
		snprintf(name.text, sizeof(name.text), "%s", member->name);
	} else {
		snprintf(name.text, sizeof(name.text), "node %" PRIu64, member->node);
	}
	return name;
}

/* ---- the heading ---- */

static void add_head(const struct tr_topology *topology, struct pr_buffer *out)
{
	const struct tr_member *coordinator = tr_topology_member(topology, topology->coordinator);
	pr_buffer_printf(out,
		"cluster %s, version %" PRIu64 "; coordinator %s in term %" PRIu64 "\n",
		topology->cluster, topology->version,
		coordinator != NULL ? tr_table_member(coordinator).text : "none", topology->term);
	pr_buffer_printf(out,
		"%" PRIu64 " shards and the meta group, %s%" PRIu64 " replicas of each; %" PRIu64
		" moves at a time; a node is dead after %" PRIu64 " s\n\n",
		topology->shards,
		topology->member_count == 1 && tr_terminal_columns() > 0 ? "up to " : "",
		topology->replication, topology->moves_max, topology->dead_after_ms / 1000);
}

/* ---- nodes ---- */

/* Returns how many records a node is behind, summed over all groups. */
static uint64_t member_lag(const struct tr_topology *topology, uint64_t node)
{
	uint64_t lag = 0;
	for (size_t i = 0; i < topology->group_count; i++) {
		const struct tr_replica *replica = tr_group_replica(&topology->groups[i], node);
		lag += replica != NULL ? replica->lag : 0;
	}
	return lag;
}

/* The table for a terminal omits the column REACHABLE, so there the state may be "unreachable". */
static const char *member_state(const struct tr_member *member)
{
	return !tr_member_is(member, "up")                       ? member->state
	       : !member->reachable && tr_terminal_columns() > 0 ? "unreachable"
	       : member->space_low                               ? "no space"
	       : member->is_sick                                 ? "sick"
								 : "up";
}

static void add_member(
	struct tr_table *table, const struct tr_topology *topology, const struct tr_member *member)
{
	tr_table_cell(table, "%" PRIu64, member->node);
	tr_table_cell(table, "%.64s", member->name[0] != '\0' ? member->name : "-");
	tr_table_text(table, member_state(member));
	tr_table_text(table, member->node == topology->coordinator ? "coordinator"
			     : tr_member_is(member, "left")        ? "-"
								   : "member");
	tr_table_cell(table, "%" PRIu64, member->replicas);
	tr_table_cell(table, "%" PRIu64, member->leaders);
	tr_table_text(table, member->reachable ? "yes" : "no");
	add_age(table, member->heard_ms);
	tr_table_cell(table, "%" PRIu64, member_lag(topology, member->node));
	/* The version is unknown if the node or the coordinator is too old to report it. */
	struct pr_buffer *version = tr_table_cell(
		table, "%.20s", member->version[0] != '\0' ? member->version : "unknown");
	if (member->commit[0] != '\0' && tr_terminal_columns() == 0) {
		pr_buffer_printf(version, " %.20s", member->commit);
	}
	tr_table_cell(table, "%.64s", member->zone[0] != '\0' ? member->zone : "-");
	tr_table_text(table, member->rpc);
}

static void add_members(const struct tr_topology *topology, struct pr_buffer *out)
{
	bool zones = false;
	for (size_t i = 0; i < topology->member_count; i++) {
		zones = zones || topology->members[i].zone[0] != '\0';
	}
	const struct tr_column columns[] = {{"NODE", 5, TR_COLUMN_NUMBER},
		{"NAME", 0, TR_COLUMN_KEY}, {"STATE", 8, TR_COLUMN_STATE | TR_COLUMN_FIXED},
		{"ROLE", 11, TR_COLUMN_PIPE}, {"REPLICAS", 8, TR_COLUMN_NUMBER},
		{"LEADERS", 7, TR_COLUMN_NUMBER}, {"REACHABLE", 9, TR_COLUMN_PIPE},
		{"HEARD", 8, TR_COLUMN_NUMBER | TR_COLUMN_SPARE}, {"BEHIND", 8, TR_COLUMN_NUMBER},
		{"VERSION", 0, TR_COLUMN_SPARE}, {"ZONE", 0, zones ? 0 : TR_COLUMN_HIDDEN},
		{"RPC", 0, TR_COLUMN_SPARE}, {0}};
	struct tr_table table = {.columns = columns, .noun = "nodes"};
	for (size_t i = 0; i < topology->member_count; i++) {
		add_member(&table, topology, &topology->members[i]);
	}
	tr_table_end(&table, out);
	pr_buffer_str(out, "\n");
}

/* ---- the summary of all shards ---- */

/* The conditions of a group that the summary reports. */
enum group_condition {
	GROUP_NO_LEADER,
	GROUP_UNREPORTED,       /* no replica has reported to this coordinator yet */
	GROUP_UNDER_REPLICATED, /* the group has fewer reachable voters than it should */
	GROUP_MOVING,
	GROUP_ZONE_BOUND,   /* the loss of one zone would cost the group its quorum */
	GROUP_OTHER_LEADER, /* the group's leader is not the preferred leader */
	GROUP_LAGGING
};

static bool replica_is_behind(const struct tr_replica *replica)
{
	bool silent = replica->has_heard_ms && replica->heard_ms >= SILENT_MS;
	return replica->lag > (silent ? 0 : IN_FLIGHT_RECORDS);
}

static bool group_depends_on_a_zone(
	const struct tr_topology *topology, const struct tr_group *group)
{
	for (size_t i = 0; i < group->replica_count; i++) {
		const struct tr_member *lost =
			tr_topology_member(topology, group->replicas[i].node);
		size_t voters = 0, left = 0;
		for (size_t k = 0;
			lost != NULL && lost->zone[0] != '\0' && k < group->replica_count; k++) {
			const struct tr_replica *replica = &group->replicas[k];
			const struct tr_member *member =
				tr_topology_member(topology, replica->node);
			voters += replica->voter;
			left += replica->voter &&
				(member == NULL || strcasecmp(member->zone, lost->zone) != 0);
		}
		if (voters > 0 && left * 2 <= voters) {
			return true;
		}
	}
	return false;
}

static bool group_is(
	const struct tr_topology *topology, size_t index, enum group_condition condition)
{
	const struct tr_group *group = &topology->groups[index];
	switch (condition) {
	case GROUP_NO_LEADER:
		return group->leader == 0;
	case GROUP_UNREPORTED:
		return group->term == 0 && group->replica_count == 0;
	case GROUP_UNDER_REPLICATED:
		/* In a terminal, a cluster of one node does not count as under-replicated, since it
		 * can have no more replicas. In piped output it does. */
		return tr_group_reachable_voters(topology, group) < group->target_count ||
		       (group->target_count < topology->replication &&
			       (topology->member_count > 1 || tr_terminal_columns() == 0));
	case GROUP_MOVING:
		return !tr_group_is_placed(group);
	case GROUP_ZONE_BOUND:
		return group_depends_on_a_zone(topology, group);
	case GROUP_OTHER_LEADER:
		return group->leader != 0 && group->preferred != 0 &&
		       group->leader != group->preferred;
	case GROUP_LAGGING:
		break;
	}
	for (size_t i = 0; i < group->replica_count; i++) {
		if (replica_is_behind(&group->replicas[i])) {
			return true;
		}
	}
	return false;
}

static size_t cluster_table_count_groups(
	const struct tr_topology *topology, enum group_condition condition)
{
	size_t count = 0;
	for (size_t i = 0; i < topology->group_count; i++) {
		count += group_is(topology, i, condition) ? 1 : 0;
	}
	return count;
}

/* Appends the groups with this condition, as in "0, 4-7, meta". After RANGES_MAX ranges, the rest
 * is only counted. */
static void add_ranges(
	const struct tr_topology *topology, enum group_condition condition, struct pr_buffer *out)
{
	size_t ranges = 0, shown = 0;
	for (size_t i = 0; i < topology->group_count && ranges < RANGES_MAX; i++) {
		size_t end = i;
		while (end < topology->group_count && group_is(topology, end, condition)) {
			end++;
		}
		if (end == i) {
			continue;
		}
		/* The meta group comes after the last shard. A terminal lists it apart: "0-7,
		 * meta". A pipe gets "0-meta", which scripts know. */
		const bool meta_apart =
			tr_terminal_columns() > 0 && end == topology->group_count && end - i > 1;
		end -= meta_apart;
		pr_buffer_printf(out, "%s%s", ranges > 0 ? ", " : "", topology->groups[i].name);
		if (end - i > 1) {
			pr_buffer_printf(out, "-%s", topology->groups[end - 1].name);
		}
		ranges++;
		shown += end - i;
		i = end - meta_apart;
	}
	size_t more = cluster_table_count_groups(topology, condition) - shown;
	if (more > 0) {
		pr_buffer_printf(out, " and %zu more", more);
	}
}

static void add_those(const struct tr_topology *topology, const char *label,
	enum group_condition condition, struct pr_buffer *out)
{
	if (cluster_table_count_groups(topology, condition) > 0) {
		pr_buffer_printf(out, "  %-18s  ", label);
		add_ranges(topology, condition, out);
		pr_buffer_str(out, "\n");
	}
}

static void add_members_behind(const struct tr_topology *topology, struct pr_buffer *out)
{
	for (size_t i = 0; i < topology->member_count; i++) {
		const struct tr_member *member = &topology->members[i];
		size_t groups = 0;
		for (size_t g = 0; g < topology->group_count; g++) {
			const struct tr_replica *replica =
				tr_group_replica(&topology->groups[g], member->node);
			groups += replica != NULL && replica_is_behind(replica);
		}
		if (groups > 0) {
			pr_buffer_printf(out,
				"%s is behind in %zu group%s, by %" PRIu64 " records\n",
				tr_table_member(member).text, groups, groups == 1 ? "" : "s",
				member_lag(topology, member->node));
		}
	}
}

static void add_summary(const struct tr_topology *topology, struct pr_buffer *out)
{
	pr_buffer_printf(out, "%zu groups: %zu led, %zu with all replicas, %zu moving%s\n",
		topology->group_count,
		topology->group_count - cluster_table_count_groups(topology, GROUP_NO_LEADER),
		topology->group_count -
			cluster_table_count_groups(topology, GROUP_UNDER_REPLICATED),
		cluster_table_count_groups(topology, GROUP_MOVING),
		cluster_table_count_groups(topology, GROUP_LAGGING) > 0 ? "; replicas are behind"
									: "");
	add_those(topology, "not reported yet", GROUP_UNREPORTED, out);
	add_those(topology, "without a leader", GROUP_NO_LEADER, out);
	add_those(topology, "under-replicated", GROUP_UNDER_REPLICATED, out);
	add_those(topology, "moving", GROUP_MOVING, out);
	add_those(topology, "depend on one zone", GROUP_ZONE_BOUND, out);
	add_those(topology, "unpreferred leader", GROUP_OTHER_LEADER, out);
	add_those(topology, "a replica behind", GROUP_LAGGING, out);
	add_members_behind(topology, out);
}

/* ---- one line for each group ---- */

static void cluster_table_add_replicas(
	const struct tr_topology *topology, const struct tr_group *group, struct pr_buffer *out)
{
	for (size_t i = 0; i < group->replica_count; i++) {
		const struct tr_replica *replica = &group->replicas[i];
		const struct tr_member *member = tr_topology_member(topology, replica->node);
		pr_buffer_printf(out, "%s%" PRIu64 "%s%s", i > 0 ? " " : "", replica->node,
			replica->voter ? "" : "*", member != NULL && member->reachable ? "" : "!");
		if (replica->lag > 0) {
			pr_buffer_printf(out, "-%" PRIu64, replica->lag);
		}
	}
}

/* Appends the changes that the group's leader still has to make, such as "+4 -1 vote 3 lead 2". */
static void add_pending(const struct tr_group *group, struct pr_buffer *out)
{
	const char *blank = "";
	for (size_t i = 0; i < group->target_count; i++) {
		const struct tr_replica *replica = tr_group_replica(group, group->target[i]);
		if (replica == NULL || !replica->voter) {
			pr_buffer_printf(out, "%s%s%" PRIu64, blank,
				replica == NULL ? "+" : "vote ", group->target[i]);
			blank = " ";
		}
	}
	for (size_t i = 0; i < group->replica_count; i++) {
		if (!tr_group_targets(group, group->replicas[i].node)) {
			pr_buffer_printf(out, "%s-%" PRIu64, blank, group->replicas[i].node);
			blank = " ";
		}
	}
	if (group->preferred != 0 && group->preferred != group->leader) {
		pr_buffer_printf(out, "%slead %" PRIu64, blank, group->preferred);
		blank = " ";
	}
	pr_buffer_str(out, blank[0] != '\0' ? "" : group->moving ? "ending" : "-");
}

static void add_groups(const struct tr_topology *topology, struct pr_buffer *out)
{
	static const struct tr_column columns[] = {{"SHARD", 5, TR_COLUMN_NUMBER},
		{"LEADER", 6, TR_COLUMN_NUMBER}, {"TERM", 6, TR_COLUMN_NUMBER | TR_COLUMN_SPARE},
		{"COMMIT", 12, TR_COLUMN_NUMBER | TR_COLUMN_SPARE},
		{"REPLICAS", 20, TR_COLUMN_FIXED}, {"TARGET", 11, TR_COLUMN_FIXED},
		{"PENDING", 0, TR_COLUMN_WRAP}, {0}};
	struct tr_table table = {.columns = columns, .noun = "shards"};
	for (size_t i = 0; i < topology->group_count; i++) {
		const struct tr_group *group = &topology->groups[i];
		tr_table_text(&table, group->name);
		if (group->leader != 0) {
			tr_table_cell(&table, "%" PRIu64, group->leader);
		} else {
			tr_table_text(&table, "-");
		}
		tr_table_cell(&table, "%" PRIu64, group->term);
		tr_table_cell(&table, "%" PRIu64, group->commit);
		cluster_table_add_replicas(topology, group, tr_table_text(&table, ""));
		struct pr_buffer *target = tr_table_text(&table, "");
		for (size_t k = 0; k < group->target_count; k++) {
			pr_buffer_printf(target, "%s%" PRIu64, k > 0 ? " " : "", group->target[k]);
		}
		add_pending(group, tr_table_text(&table, ""));
	}
	pr_buffer_str(out, "\n");
	tr_table_end(&table, out);
	pr_buffer_str(out, "replicas: 2*: learner, without a vote yet; 2!: not reachable; 2-40: 40 "
			   "records behind\n");
}

static void add_features(const struct tr_topology *topology, struct pr_buffer *out)
{
	const json_t *features = json_object_get(topology->root, "features");
	const json_t *off = json_object_get(features, "off");
	const json_t *held_by = json_object_get(features, "heldBackBy");
	if (json_array_size(off) == 0) {
		return;
	}
	for (size_t i = 0; i < json_array_size(off); i++) {
		const char *name = json_string_value(json_array_get(off, i));
		pr_buffer_printf(
			out, "%s%s", i == 0 ? "features off: " : ", ", name != NULL ? name : "");
	}
	for (size_t i = 0; i < json_array_size(held_by); i++) {
		pr_buffer_printf(out, "%s%lld", i == 0 ? "; held back by node " : ", ",
			(long long)json_integer_value(json_array_get(held_by, i)));
	}
	pr_buffer_str(out,
		json_array_size(held_by) > 0 ? "\n" : "; troupe cluster upgrade turns them on\n");
}

void tr_table_add(const struct tr_topology *topology, bool groups, struct pr_buffer *out)
{
	struct pr_buffer lines = {0};
	add_head(topology, &lines);
	add_members(topology, &lines);
	add_summary(topology, &lines);
	add_features(topology, &lines);
	if (groups) {
		add_groups(topology, &lines);
	}
	tr_table_add_lines(out, &lines, TR_PLAIN);
	pr_buffer_clear(&lines);
}

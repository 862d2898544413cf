/* table.c - formats the output of troupe cluster status. */
#include "cmd/troupe/cluster/table.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>

#define RANGES_MAX        8u
/* A lag up to this is normal: under load, every follower lacks the records that are in flight. */
#define IN_FLIGHT_RECORDS 1000u
#define SILENT_MS         2000u
#define VERSION_CHARS     48u

static void add_age(uint64_t ms, struct pr_buffer *out)
{
	double seconds = (double)ms / 1000;
	char text[32];
	if (seconds < 10) {
		snprintf(text, sizeof(text), "%.1f s", seconds);
	} else if (seconds < 120) {
		snprintf(text, sizeof(text), "%.0f s", seconds);
	} else if (seconds < 7200) {
		snprintf(text, sizeof(text), "%.0f min", seconds / 60);
	} else {
		snprintf(text, sizeof(text), "%.0f h", seconds / 3600);
	}
	pr_buffer_printf(out, "%8s", text);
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
		"%" PRIu64 " shards and the meta group, %" PRIu64 " replicas of each; %" PRIu64
		" moves at a time; a node is dead after %" PRIu64 " s\n\n",
		topology->shards, topology->replication, topology->moves_max,
		topology->dead_after_ms / 1000);
}

/* ---- nodes ---- */

static int name_width(const struct tr_topology *topology)
{
	size_t width = strlen("NAME");
	for (size_t i = 0; i < topology->member_count; i++) {
		size_t size = strlen(topology->members[i].name);
		width = size > width ? size : width;
	}
	return (int)(width > 64 ? 64 : width);
}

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

/* Writes a version such as "0.9.0 1a2b3c4d", or "unknown" if the node or the coordinator is too old
 * to report it. */
static int member_version(const struct tr_member *member, char out[VERSION_CHARS])
{
	return snprintf(out, VERSION_CHARS, "%.20s%s%.20s",
		member->version[0] != '\0' ? member->version : "unknown",
		member->commit[0] != '\0' ? " " : "", member->commit);
}

static int version_width(const struct tr_topology *topology)
{
	int width = (int)strlen("VERSION");
	for (size_t i = 0; i < topology->member_count; i++) {
		char version[VERSION_CHARS];
		int size = member_version(&topology->members[i], version);
		width = size > width ? size : width;
	}
	return width;
}

/* Appends the column ZONE, unless no node has a zone. */
static void add_zone(const struct tr_topology *topology, const char *text, struct pr_buffer *out)
{
	size_t width = 0;
	for (size_t i = 0; i < topology->member_count; i++) {
		size_t size = strlen(topology->members[i].zone);
		width = size > width ? size : width;
	}
	if (width > 0) {
		pr_buffer_printf(out, "%-*.64s  ",
			(int)(width < 4      ? 4
				: width > 64 ? 64
					     : width),
			text[0] != '\0' ? text : "-");
	}
}

static void add_members(const struct tr_topology *topology, struct pr_buffer *out)
{
	int width = name_width(topology), versions = version_width(topology);
	pr_buffer_printf(out, "%5s  %-*s  %-8s  %-11s  %8s  %7s  %-9s  %8s  %8s  %-*s  ", "NODE",
		width, "NAME", "STATE", "ROLE", "REPLICAS", "LEADERS", "REACHABLE", "HEARD",
		"BEHIND", versions, "VERSION");
	add_zone(topology, "ZONE", out);
	pr_buffer_str(out, "RPC\n");
	for (size_t i = 0; i < topology->member_count; i++) {
		const struct tr_member *member = &topology->members[i];
		pr_buffer_printf(out,
			"%5" PRIu64 "  %-*.*s  %-8s  %-11s  %8" PRIu64 "  %7" PRIu64 "  %-9s  ",
			member->node, width, width, member->name[0] != '\0' ? member->name : "-",
			!tr_member_is(member, "up") ? member->state
			: member->space_low         ? "no space"
			: member->is_sick           ? "sick"
						    : "up",
			member->node == topology->coordinator ? "coordinator"
			: tr_member_is(member, "left")        ? "-"
							      : "member",
			member->replicas, member->leaders, member->reachable ? "yes" : "no");
		add_age(member->heard_ms, out);
		char version[VERSION_CHARS];
		(void)member_version(member, version);
		pr_buffer_printf(out, "  %8" PRIu64 "  %-*s  ", member_lag(topology, member->node),
			versions, version);
		add_zone(topology, member->zone, out);
		pr_buffer_printf(out, "%s\n", member->rpc);
	}
	pr_buffer_str(out, "\n");
}

/* ---- the summary of all shards ---- */

/* The conditions of a group that the summary reports. */
enum group_condition {
	GROUP_NO_LEADER,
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
	case GROUP_UNDER_REPLICATED:
		return tr_group_reachable_voters(topology, group) < group->target_count ||
		       group->target_count < topology->replication;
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
		pr_buffer_printf(out, "%s%s", ranges > 0 ? ", " : "", topology->groups[i].name);
		if (end - i > 1) {
			pr_buffer_printf(out, "-%s", topology->groups[end - 1].name);
		}
		ranges++;
		shown += end - i;
		i = end;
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
	size_t begin = out->size;
	for (size_t i = 0; i < group->replica_count; i++) {
		const struct tr_replica *replica = &group->replicas[i];
		const struct tr_member *member = tr_topology_member(topology, replica->node);
		pr_buffer_printf(out, "%s%" PRIu64 "%s%s", i > 0 ? " " : "", replica->node,
			replica->voter ? "" : "*", member != NULL && member->reachable ? "" : "!");
		if (replica->lag > 0) {
			pr_buffer_printf(out, "-%" PRIu64, replica->lag);
		}
	}
	size_t size = out->size - begin;
	pr_buffer_printf(out, "%*s", size < 20 ? (int)(20 - size) : 0, "");
}

static void add_target(const struct tr_group *group, struct pr_buffer *out)
{
	size_t begin = out->size;
	for (size_t i = 0; i < group->target_count; i++) {
		pr_buffer_printf(out, "%s%" PRIu64, i > 0 ? " " : "", group->target[i]);
	}
	size_t size = out->size - begin;
	pr_buffer_printf(out, "%*s", size < 11 ? (int)(11 - size) : 0, "");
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
	pr_buffer_str(out, blank[0] != '\0' ? "\n" : group->moving ? "ending\n" : "-\n");
}

static void add_groups(const struct tr_topology *topology, struct pr_buffer *out)
{
	pr_buffer_printf(out, "\n%5s  %6s  %6s  %12s  %-20s  %-11s  %s\n", "SHARD", "LEADER",
		"TERM", "COMMIT", "REPLICAS", "TARGET", "PENDING");
	for (size_t i = 0; i < topology->group_count; i++) {
		const struct tr_group *group = &topology->groups[i];
		char leader[24] = "-";
		if (group->leader != 0) {
			snprintf(leader, sizeof(leader), "%" PRIu64, group->leader);
		}
		pr_buffer_printf(out, "%5s  %6s  %6" PRIu64 "  %12" PRIu64 "  ", group->name,
			leader, group->term, group->commit);
		cluster_table_add_replicas(topology, group, out);
		pr_buffer_str(out, "  ");
		add_target(group, out);
		pr_buffer_str(out, "  ");
		add_pending(group, out);
	}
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
	add_head(topology, out);
	add_members(topology, out);
	add_summary(topology, out);
	add_features(topology, out);
	if (groups) {
		add_groups(topology, out);
	}
}

/* coordinator_status.c - prints the coordinator's view of nodes and groups as the JSON of "troupe
 * cluster status". */
#include <inttypes.h>

#include "actors/catalog/features.h"
#include "sharding/cluster/coordinator_core.h"

static const char *const states[] = {"up", "draining", "dead", "left"};

static void print_build(const Troupe__Cluster__Build *build, struct pr_buffer *out)
{
	if (build != NULL && build->version[0] != '\0') {
		pr_json_text(out, "version", build->version);
		pr_json_text(out, "commit", build->commit);
		pr_json_uint(out, "storeFormat", build->store_format);
		pr_json_uint(out, "featureLevel", build->feature_level);
	}
}

/* Returns true if the member prevents raising the feature level. An unreachable member does so
 * whatever version it ran last, because an operator may have stopped it for a downgrade. */
static bool holds_features_back(const struct sh_coordinator *coordinator, uint64_t now_ms,
	const Troupe__Cluster__Member *member)
{
	const struct sh_seen_node *seen = sh_reports_node(&coordinator->reports, member->node);
	return member->state != SH_NODE_LEFT &&
	       coordinator->state->feature_level < AC_FEATURE_LEVEL &&
	       (sh_build_level(member->build) < AC_FEATURE_LEVEL ||
		       !sh_reports_reachable(&coordinator->reports, member->node, now_ms) ||
		       seen->build.feature_level < AC_FEATURE_LEVEL);
}

static void print_features(
	const struct sh_coordinator *coordinator, uint64_t now_ms, struct pr_buffer *out)
{
	const Troupe__Cluster__ClusterState *state = coordinator->state;
	const char *separator = "";
	pr_buffer_str(out, "\"features\":{");
	ac_features_add_json(state->feature_level, out);
	pr_buffer_str(out, ",\"heldBackBy\":[");
	for (size_t i = 0; i < state->n_members; i++) {
		if (holds_features_back(coordinator, now_ms, state->members[i])) {
			pr_buffer_printf(out, "%s%" PRIu64, separator, state->members[i]->node);
			separator = ",";
		}
	}
	pr_buffer_str(out, "]}");
}

static void print_node(const struct sh_coordinator *coordinator, uint64_t now_ms,
	const Troupe__Cluster__Member *member, struct pr_buffer *out)
{
	const struct sh_reports *reports = &coordinator->reports;
	const struct sh_seen_node *seen = sh_reports_node(reports, member->node);
	uint32_t replicas = 0, leaders = 0;
	bool heard = member->node == coordinator->options.node ||
		     sh_reports_reachable(reports, member->node, now_ms);
	for (uint32_t i = 0; i < coordinator->group_count; i++) {
		replicas += sh_members_find(&reports->groups[i].actual, member->node) >= 0;
		leaders += sh_reports_leader(reports, i, now_ms) == member->node;
	}
	pr_buffer_printf(out, "{\"node\":%" PRIu64, member->node);
	pr_json_text(out, "name", member->name);
	pr_json_text(out, "rpc", member->rpc);
	pr_json_text(out, "peer", member->peer);
	pr_json_text(out, "state", states[member->state]);
	if (member->zone[0] != '\0') {
		pr_json_text(out, "zone", member->zone);
	}
	print_build(member->build, out);
	if (member->identity[0] != '\0') {
		pr_json_text(out, "identity", member->identity);
	}
	if (member->authority[0] != '\0') {
		pr_json_text(out, "authority", member->authority);
	}
	pr_json_bool(out, "reachable", heard);
	pr_json_uint(out, "heardMs", sh_coordinator_silent_ms(coordinator, member->node, now_ms));
	pr_json_uint(out, "replicas", replicas);
	pr_json_uint(out, "leaders", leaders);
	pr_json_bool(out, "spaceLow", seen != NULL && seen->space_low);
	pr_json_bool(out, "sick", seen != NULL && seen->is_sick);
	pr_json_bool(out, "relays", seen != NULL && seen->relays);
	pr_buffer_str(out, "}");
}

/* Prints a group's replicas. `led` is true if the leader's report is current; otherwise "heardMs"
 * is unknown, and printed as null. */
static void print_replicas(
	const struct sh_seen_group *seen, bool led, uint64_t now_ms, struct pr_buffer *out)
{
	for (uint32_t i = 0; i < seen->actual.count; i++) {
		uint64_t node = seen->actual.node[i];
		uint64_t lag = node == seen->led_by || seen->match[i] > seen->last
				       ? 0
				       : seen->last - seen->match[i];
		pr_buffer_printf(out, "%s{\"node\":%" PRIu64 ",\"voter\":%s,\"lag\":%" PRIu64,
			i > 0 ? "," : "", node,
			(seen->actual.voters >> i & 1) != 0 ? "true" : "false", lag);
		if (led) {
			uint64_t age_ms = now_ms > seen->led_at_ms ? now_ms - seen->led_at_ms : 0;
			pr_buffer_printf(
				out, ",\"heardMs\":%" PRIu64 "}", age_ms + seen->silent_ms[i]);
		} else {
			pr_buffer_str(out, ",\"heardMs\":null}");
		}
	}
}

static void print_group(const struct sh_coordinator *coordinator, uint64_t now_ms, uint32_t index,
	struct pr_buffer *out)
{
	const struct sh_seen_group *seen = &coordinator->reports.groups[index];
	struct sh_alloc_group group;
	sh_coordinator_group(coordinator, index, now_ms, &group);
	pr_buffer_printf(out, "{\"shard\":%" PRIu32 ",\"name\":", index);
	if (index + 1 == coordinator->group_count) {
		pr_buffer_str(out, "\"meta\"");
	} else {
		pr_buffer_printf(out, "\"%" PRIu32 "\"", index);
	}
	pr_buffer_printf(out,
		",\"leader\":%" PRIu64 ",\"term\":%" PRIu64 ",\"commit\":%" PRIu64
		",\"replicas\":[",
		sh_reports_leader(&coordinator->reports, index, now_ms), seen->term, seen->commit);
	print_replicas(
		seen, sh_reports_led(&coordinator->reports, index, now_ms) != 0, now_ms, out);
	pr_buffer_str(out, "],\"target\":[");
	for (uint32_t i = 0; i < group.target.count; i++) {
		pr_buffer_printf(out, "%s%" PRIu64, i > 0 ? "," : "", group.target.node[i]);
	}
	pr_buffer_printf(out, "],\"preferred\":%" PRIu64 ",\"pinned\":%s,\"moving\":%s}",
		group.target.preferred, group.target.pinned ? "true" : "false",
		sh_alloc_converged(&group) ? "false" : "true");
}

static uint32_t count_moves(const struct sh_coordinator *coordinator, uint64_t now_ms)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < coordinator->group_count; i++) {
		struct sh_alloc_group group;
		sh_coordinator_group(coordinator, i, now_ms, &group);
		count += !sh_alloc_converged(&group);
	}
	return count;
}

rt_err sh_coordinator_status(
	const struct sh_coordinator *coordinator, uint64_t now_ms, struct pr_buffer *out)
{
	const Troupe__Cluster__ClusterState *state = coordinator->state;
	if (!coordinator->awake) {
		return RT_E_FENCED;
	}
	if (state == NULL) {
		return RT_E_AGAIN;
	}
	pr_buffer_str(out, "{\"cluster\":");
	pr_buffer_json_string(out, rt_bytes_str(state->cluster));
	pr_buffer_printf(out,
		",\"version\":%" PRIu64 ",\"coordinator\":%" PRIu64 ",\"term\":%" PRIu64
		",\"replication\":%" PRIu32 ",\"shards\":%" PRIu32 ",\"movesMax\":%" PRIu32
		",\"deadAfterMs\":%" PRIu32 ",\"moves\":%" PRIu32 ",\"nodes\":[",
		coordinator->version, coordinator->options.node, coordinator->term,
		state->replication, state->shard_count, state->moves_max, state->dead_after_ms,
		count_moves(coordinator, now_ms));
	for (size_t i = 0; i < state->n_members; i++) {
		pr_buffer_str(out, i > 0 ? "," : "");
		print_node(coordinator, now_ms, state->members[i], out);
	}
	pr_buffer_str(out, "],\"groups\":[");
	for (uint32_t i = 0; i < coordinator->group_count; i++) {
		pr_buffer_str(out, i > 0 ? "," : "");
		print_group(coordinator, now_ms, i, out);
	}
	pr_buffer_str(out, "],");
	print_features(coordinator, now_ms, out);
	pr_buffer_str(out, "}");
	return out->failed ? RT_E_TOOLARGE : RT_OK;
}

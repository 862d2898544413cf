/* topology.c - parses a cluster's status, and answers questions about its nodes and groups. */
#include "cmd/troupe/cluster/topology.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"

/* ---- reading ---- */

static rt_err not_as_expected(const char *what, const char *field, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_PROTO,
		"the status of the cluster cannot be read: %s has no valid field \"%s\"", what,
		field);
}

/* A required member of a JSON object, and where to store it. Exactly one of the three pointers is
 * set. A list of fields ends with a NULL name. */
struct status_field {
	const char *name;
	uint64_t *number;
	const char **text;
	bool *flag;
};

static rt_err read_fields(const json_t *object, const struct status_field *field, const char *what,
	struct rt_errinfo *info)
{
	for (; field->name != NULL; field++) {
		const json_t *value = json_object_get(object, field->name);
		if (field->number != NULL && json_is_integer(value) &&
			json_integer_value(value) >= 0) {
			*field->number = (uint64_t)json_integer_value(value);
		} else if (field->text != NULL && json_is_string(value)) {
			*field->text = json_string_value(value);
		} else if (field->flag != NULL && json_is_boolean(value)) {
			*field->flag = json_is_true(value);
		} else {
			return not_as_expected(what, field->name, info);
		}
	}
	return RT_OK;
}

static rt_err read_member(const json_t *object, struct tr_member *out, struct rt_errinfo *info)
{
	const struct status_field fields[] = {{"node", .number = &out->node},
		{"heardMs", .number = &out->heard_ms}, {"replicas", .number = &out->replicas},
		{"leaders", .number = &out->leaders}, {"name", .text = &out->name},
		{"rpc", .text = &out->rpc}, {"peer", .text = &out->peer},
		{"state", .text = &out->state}, {"reachable", .flag = &out->reachable}, {0}};
	out->version = cmd_text_of(object, "version");
	out->commit = cmd_text_of(object, "commit");
	out->zone = cmd_text_of(object, "zone");
	out->is_sick = cmd_flag_of(object, "sick");
	out->relays = cmd_flag_of(object, "relays");
	out->space_low = cmd_flag_of(object, "spaceLow");
	return read_fields(object, fields, "a node", info);
}

static rt_err read_replica(const json_t *object, struct tr_replica *out, struct rt_errinfo *info)
{
	const struct status_field fields[] = {{"node", .number = &out->node},
		{"lag", .number = &out->lag}, {"voter", .flag = &out->voter}, {0}};
	const json_t *heard = json_object_get(object, "heardMs");
	out->has_heard_ms = heard != NULL;
	out->heard_ms = json_is_integer(heard) ? (uint64_t)json_integer_value(heard) : UINT64_MAX;
	return read_fields(object, fields, "a replica", info);
}

static rt_err read_group(const json_t *object, struct tr_group *out, struct rt_errinfo *info)
{
	uint64_t shard = 0;
	const struct status_field fields[] = {{"shard", .number = &shard},
		{"leader", .number = &out->leader}, {"term", .number = &out->term},
		{"commit", .number = &out->commit}, {"preferred", .number = &out->preferred},
		{"name", .text = &out->name}, {"moving", .flag = &out->moving}, {0}};
	const json_t *replicas = json_object_get(object, "replicas");
	const json_t *target = json_object_get(object, "target");
	RT_TRY(read_fields(object, fields, "a group", info));
	out->shard = (uint32_t)shard;
	out->replica_count = json_array_size(replicas);
	out->target_count = json_array_size(target);
	out->replicas = RT_MUST(calloc(out->replica_count + 1, sizeof(*out->replicas)));
	out->target = RT_MUST(calloc(out->target_count + 1, sizeof(*out->target)));
	for (size_t i = 0; i < out->replica_count; i++) {
		RT_TRY(read_replica(json_array_get(replicas, i), &out->replicas[i], info));
	}
	for (size_t i = 0; i < out->target_count; i++) {
		const json_t *node = json_array_get(target, i);
		if (!json_is_integer(node) || json_integer_value(node) < 0) {
			return not_as_expected("a group", "target", info);
		}
		out->target[i] = (uint64_t)json_integer_value(node);
	}
	return shard > UINT32_MAX ? not_as_expected("a group", "shard", info) : RT_OK;
}

static rt_err read_view(struct tr_topology *topology, struct rt_errinfo *info)
{
	const struct status_field fields[] = {{"version", .number = &topology->version},
		{"coordinator", .number = &topology->coordinator},
		{"term", .number = &topology->term},
		{"replication", .number = &topology->replication},
		{"shards", .number = &topology->shards},
		{"movesMax", .number = &topology->moves_max},
		{"deadAfterMs", .number = &topology->dead_after_ms},
		{"moves", .number = &topology->moves}, {"cluster", .text = &topology->cluster},
		{0}};
	const json_t *nodes = json_object_get(topology->root, "nodes");
	const json_t *groups = json_object_get(topology->root, "groups");
	RT_TRY(read_fields(topology->root, fields, "the cluster", info));
	if (!json_is_array(nodes) || !json_is_array(groups)) {
		return not_as_expected(
			"the cluster", json_is_array(nodes) ? "groups" : "nodes", info);
	}
	topology->member_count = json_array_size(nodes);
	topology->group_count = json_array_size(groups);
	topology->members = RT_MUST(calloc(topology->member_count + 1, sizeof(*topology->members)));
	topology->groups = RT_MUST(calloc(topology->group_count + 1, sizeof(*topology->groups)));
	for (size_t i = 0; i < topology->member_count; i++) {
		RT_TRY(read_member(json_array_get(nodes, i), &topology->members[i], info));
	}
	for (size_t i = 0; i < topology->group_count; i++) {
		RT_TRY(read_group(json_array_get(groups, i), &topology->groups[i], info));
	}
	return RT_OK;
}

rt_err tr_topology_read(struct rt_bytes json, struct tr_topology *out, struct rt_errinfo *info)
{
	json_error_t error;
	*out = (struct tr_topology){.root = json_loadb((const char *)json.data, json.size,
					    JSON_REJECT_DUPLICATES, &error)};
	rt_err err =
		out->root != NULL
			? read_view(out, info)
			: rt_errinfo_set(info, RT_E_PROTO,
				  "the status of the cluster cannot be read: it is not JSON: %s",
				  error.text);
	if (err != RT_OK) {
		tr_topology_done(out);
	}
	return err;
}

void tr_topology_done(struct tr_topology *topology)
{
	for (size_t i = 0; i < topology->group_count; i++) {
		free(topology->groups[i].replicas);
		free(topology->groups[i].target);
	}
	free(topology->members);
	free(topology->groups);
	json_decref(topology->root);
	*topology = (struct tr_topology){0};
}

/* ---- lookups ---- */

const struct tr_member *tr_topology_member(const struct tr_topology *topology, uint64_t node)
{
	for (size_t i = 0; i < topology->member_count; i++) {
		if (topology->members[i].node == node) {
			return &topology->members[i];
		}
	}
	return NULL;
}

/* Writes the members as "1 (n1), 2 (n2)", truncated to fit. */
static void list_members(const struct tr_topology *topology, char *out, size_t capacity)
{
	size_t used = 0;
	out[0] = '\0';
	for (size_t i = 0; i < topology->member_count && used < capacity; i++) {
		const struct tr_member *member = &topology->members[i];
		used += (size_t)snprintf(out + used, capacity - used, "%s%" PRIu64 "%s%s%s",
			i > 0 ? ", " : "", member->node, member->name[0] != '\0' ? " (" : "",
			member->name, member->name[0] != '\0' ? ")" : "");
	}
}

/* A name can be reused after its node has left, so a node that has not left is preferred. */
const struct tr_member *tr_topology_find(
	const struct tr_topology *topology, const char *word, struct rt_errinfo *info)
{
	uint64_t node = 0;
	const struct tr_member *found = NULL;
	if (cmd_text_number(word, &node)) {
		found = tr_topology_member(topology, node);
	} else {
		for (size_t i = 0; i < topology->member_count; i++) {
			const struct tr_member *member = &topology->members[i];
			bool same = strcmp(member->name, word) == 0;
			if (same && (found == NULL || tr_member_is(found, "left"))) {
				found = member;
			}
		}
	}
	if (found == NULL) {
		char names[256];
		list_members(topology, names, sizeof(names));
		(void)rt_errinfo_set(info, RT_E_NOTFOUND,
			"no node \"%.64s\" in this cluster; there are %s", word, names);
	}
	return found;
}

const struct tr_group *tr_topology_shard(
	const struct tr_topology *topology, const char *word, struct rt_errinfo *info)
{
	for (size_t i = 0; i < topology->group_count; i++) {
		uint64_t shard = 0;
		if (strcmp(topology->groups[i].name, word) == 0 ||
			(cmd_text_number(word, &shard) && topology->groups[i].shard == shard)) {
			return &topology->groups[i];
		}
	}
	(void)rt_errinfo_set(info, RT_E_NOTFOUND,
		"no shard \"%.64s\" in this cluster; there are 0 to %" PRIu64 " and meta", word,
		topology->shards > 0 ? topology->shards - 1 : 0);
	return NULL;
}

bool tr_member_is(const struct tr_member *member, const char *state)
{
	return strcmp(member->state, state) == 0;
}

/* ---- placement ---- */

bool tr_group_targets(const struct tr_group *group, uint64_t node)
{
	return rt_array_has_u64(group->target, group->target_count, node);
}

const struct tr_replica *tr_group_replica(const struct tr_group *group, uint64_t node)
{
	for (size_t i = 0; i < group->replica_count; i++) {
		if (group->replicas[i].node == node) {
			return &group->replicas[i];
		}
	}
	return NULL;
}

bool tr_group_is_placed(const struct tr_group *group)
{
	if (group->moving || group->replica_count != group->target_count) {
		return false;
	}
	for (size_t i = 0; i < group->replica_count; i++) {
		if (!group->replicas[i].voter ||
			!tr_group_targets(group, group->replicas[i].node)) {
			return false;
		}
	}
	return true;
}

size_t tr_group_reachable_voters(const struct tr_topology *topology, const struct tr_group *group)
{
	size_t count = 0;
	for (size_t i = 0; i < group->replica_count; i++) {
		const struct tr_member *member =
			tr_topology_member(topology, group->replicas[i].node);
		count += group->replicas[i].voter && member != NULL && member->reachable ? 1 : 0;
	}
	return count;
}

/* Returns true if the smallest and largest count are close enough for an even placement. */
static bool is_close(uint64_t least, uint64_t most)
{
	uint64_t slack = most / 8;
	return most - least <= (slack < 1 ? 1 : slack);
}

static bool members_are_even(const struct tr_topology *topology, size_t nodes)
{
	uint64_t least_replicas = UINT64_MAX, most_replicas = 0;
	uint64_t least_leaders = UINT64_MAX, most_leaders = 0;
	size_t up = 0;
	for (size_t i = 0; i < topology->member_count; i++) {
		const struct tr_member *member = &topology->members[i];
		if (!tr_member_is(member, "up") || !member->reachable) {
			continue;
		}
		up++;
		least_replicas =
			member->replicas < least_replicas ? member->replicas : least_replicas;
		most_replicas = member->replicas > most_replicas ? member->replicas : most_replicas;
		least_leaders = member->leaders < least_leaders ? member->leaders : least_leaders;
		most_leaders = member->leaders > most_leaders ? member->leaders : most_leaders;
	}
	return up >= nodes && up > 0 && is_close(least_replicas, most_replicas) &&
	       is_close(least_leaders, most_leaders);
}

bool tr_topology_has_heard_ms(const struct tr_topology *topology)
{
	for (size_t i = 0; i < topology->group_count; i++) {
		if (topology->groups[i].replica_count > 0) {
			return topology->groups[i].replicas[0].has_heard_ms;
		}
	}
	return true;
}

uint64_t tr_topology_replicas(const struct tr_topology *topology, size_t nodes)
{
	return topology->replication < nodes ? topology->replication : nodes;
}

bool tr_topology_is_balanced(const struct tr_topology *topology, size_t nodes)
{
	uint64_t copies = tr_topology_replicas(topology, nodes);
	for (size_t i = 0; i < topology->group_count; i++) {
		const struct tr_group *group = &topology->groups[i];
		bool led = group->leader != 0 &&
			   (group->preferred == 0 || group->preferred == group->leader);
		if (!led || !tr_group_is_placed(group) || group->target_count < copies) {
			return false;
		}
	}
	return topology->group_count == topology->shards + 1 && topology->moves == 0 &&
	       members_are_even(topology, nodes);
}

/* call_check.c - finds the shard of a call, and validates the call's names and sizes. */
#include "actors/call/content_hash.h"
#include "actors/call/inlet_calls.h"
#include "actors/call/sweep_calls.h"
#include "actors/catalog/features.h"
#include "actors/catalog/unknown_names.h"
#include "actors/consumer/process/gate.h"
#include "actors/system/removal_log.h"
#include "actors/system/stored_state.h"
#include "proto/metadata.h"
#include "proto/shard_offsets.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/hash.h"
#include "sharding/region/log_calls.h"
#include "sharding/region/region_core.h"
#include "sharding/shard.h"

#define FEATURE_RETRY_MS 100u

void sh_region_place(struct ac_call *call, uint32_t shard_count)
{
	const enum ac_server server = ac_call_server(call);
	uint8_t at[PS_PID_MAX];
	struct rt_bytes pid = ac_call_pid(call, at);
	call->hash = rt_hash(pid.data, pid.size);
	if (call->in.kind == TROUPE__KIND__KIND_WORK) {
		call->shard = 0; /* see sh_work_address */
	} else if (server == AC_BY_CONSUMERS) {
		call->shard = ac_consumers_group_of(&call->in, shard_count);
	} else if (server == AC_BY_INLETS) {
		call->shard = AC_INLETS_SHARD;
	} else if (server >= AC_BY_LOG) {
		uint32_t log = sh_log_of(call->in.id, shard_count);
		call->shard = log < shard_count ? log : shard_count;
	} else if (server == AC_BY_COORDINATOR || ac_stored_in_meta_group(call->in.type)) {
		/* Use the meta group, so that the cluster's own entities are in no feed. */
		call->shard = shard_count;
	} else {
		call->shard = sh_shard_of_hash(call->hash, shard_count);
	}
}

void sh_region_address(struct ac_call *call, uint32_t shard_count)
{
	ac_call_look_up(call);
	sh_region_place(call, shard_count);
}

uint32_t sh_region_shard_of(struct rt_bytes type, struct rt_bytes id, uint32_t shard_count)
{
	struct ac_call call = {.in = {.type = type, .id = id}};
	sh_region_address(&call, shard_count);
	return call.shard;
}

bool sh_calls_check_feature(const struct ac_registry *registry, struct ac_call *call, uint32_t code)
{
	static const enum ac_feature features[AC_OPERATIONS] = {
#define AC_FEATURE_NONE                                  AC_FEATURES
#define ROW(id, kinds, type, name, server, feature, ...) AC_FEATURE_##feature,
#include "actors/call/operations.def"
	};
	const enum ac_feature feature = features[call->operation];
	if (feature == AC_FEATURE_NONE || ac_feature_is_on(registry, feature)) {
		return true;
	}
	ac_call_fail_retry(call, code,
		code == TROUPE__CODE__CODE_UNAVAILABLE ? FEATURE_RETRY_MS : 0, "%s",
		feature == AC_FEATURE_SWEEPS     ? AC_SWEEPS_ARE_OFF
		: feature == AC_FEATURE_TOGETHER ? AC_TOGETHER_IS_OFF
		: feature == AC_FEATURE_RUNS     ? "the process manager " AC_GATE_WAITS
						 : "this call needs `troupe cluster upgrade`");
	return false;
}

/* Validates the call's depends_on. Returns an error message, or NULL if it is valid. */
static const char *check_depends(const struct ac_call *call, uint32_t shard_count)
{
	struct pr_shard_offsets places;
	if (call->in.depends_on.size == 0) {
		return NULL;
	}
	if (call->in.kind != TROUPE__KIND__KIND_COMMAND) {
		return "allowed on commands only";
	}
	return pr_shard_offsets_parse(call->in.depends_on, shard_count, &places);
}

/* Returns the error code for a call that needs a disabled feature: normally BAD_REQUEST. A process
 * manager or schedule would take that as final, so it gets UNAVAILABLE and retries: this node may
 * just not have learned yet that the feature is enabled. */
static uint32_t check_code_while_off(const struct ac_call *call)
{
	return call->in.settled && call->in.content == AC_CONTENT_GIVEN
		       ? TROUPE__CODE__CODE_UNAVAILABLE
		       : TROUPE__CODE__CODE_BAD_REQUEST;
}

/* Validates the metadata, or fails the call and returns false. An empty object counts as none. */
static bool check_metadata(const struct ac_registry *registry, struct ac_call *call)
{
	struct pr_metadata metadata;
	struct rt_errinfo info = {0};
	rt_err err = call->in.kind == TROUPE__KIND__KIND_COMMAND
			     ? pr_metadata_parse(call->in.metadata, &metadata, &info)
			     : rt_errinfo_set(&info, RT_E_INVAL, "allowed on commands only");
	if (err != RT_OK) {
		ac_call_fail(call,
			err == RT_E_TOOLARGE ? TROUPE__CODE__CODE_TOO_LARGE
					     : TROUPE__CODE__CODE_BAD_REQUEST,
			PR_METADATA_ERROR "%s", info.text);
		return false;
	}
	if (metadata.count == 0) {
		call->in.metadata = (struct rt_bytes){0};
		return true;
	}
	/* A node that forwards the call has checked that the metadata feature is on, and may have
	 * learned of the cluster's upgrade before this node. */
	if (call->forwarded || ac_feature_is_on(registry, AC_FEATURE_METADATA)) {
		return true;
	}
	ac_call_fail(call, check_code_while_off(call),
		PR_METADATA_ERROR
		"the feature is still off; run `troupe cluster upgrade` once every "
		"node has version 0.10.0 or later");
	return false;
}

static rt_err check_part(const struct pr_part *part, struct rt_errinfo *info)
{
	if (!ac_type_name_is_good(part->type) || ac_stored_in_meta_group(part->type)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"part %u: field type: needs the name of an application's aggregate",
			part->index);
	}
	if (!ac_id_is_good(part->id)) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "part %u: " AC_ID_NEEDS, part->index, PR_ID_MAX);
	}
	return part->name.size > 0 && part->name.size <= PR_NAME_MAX && part->name.data[0] != '$'
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL,
				 "part %u: field name: needs one of the aggregate's own commands",
				 part->index);
}

/* Validates a transaction (the command "$Together"), and addresses it to the entity of its first
 * part. Otherwise fails the call and returns false. */
static bool check_together(const struct ac_registry *registry, struct ac_call *call)
{
	struct pr_call *in = &call->in;
	struct pr_parts parts;
	struct rt_errinfo info;
	rt_err err =
		in->json ? rt_errinfo_set(&info, RT_E_INVAL,
				   "the payload of " PR_TOGETHER_COMMAND
				   " must be a Batch in protobuf; over HTTP use POST /v1/together")
			 : pr_parts_read(in->payload, PR_PARTS_MIN, &parts, &info);
	for (uint32_t i = 0; err == RT_OK && i < parts.count; i++) {
		err = check_part(&parts.at[i], &info);
	}
	if (err == RT_OK && in->expected != 0) {
		err = rt_errinfo_set(&info, RT_E_INVAL, "field expected: give it for each part");
	}
	if (err != RT_OK) {
		ac_call_fail(call,
			err == RT_E_TOOLARGE ? TROUPE__CODE__CODE_TOO_LARGE
					     : TROUPE__CODE__CODE_BAD_REQUEST,
			"%s", info.text);
		return false;
	}
	const bool is_addressed = rt_bytes_equal(in->type, parts.at[0].type) &&
				  rt_bytes_equal(in->id, parts.at[0].id);
	if (call->forwarded ? !is_addressed : !ac_feature_is_on(registry, AC_FEATURE_TOGETHER)) {
		ac_call_fail(call, check_code_while_off(call), AC_TOGETHER_IS_OFF);
		return false;
	}
	in->type = parts.at[0].type;
	in->id = parts.at[0].id;
	return true;
}

/* Returns true if the command must be rejected, for one of two reasons. It is the carry command
 * that compacts an entity of the meta group, which only a sweep may send. Or it logs an erasure
 * while the feature for removals is off, so that an older node could not replay its events; for a
 * forwarded call, the first node has already checked that. */
static bool check_is_for_sweeps(const struct ac_registry *registry, const struct ac_call *call)
{
	const struct pr_call *in = &call->in;
	if (in->kind != TROUPE__KIND__KIND_COMMAND) {
		return false;
	}
	if (rt_bytes_is(in->name, AC_META_CARRY) && ac_stored_in_meta_group(in->type)) {
		return !rt_bytes_is(in->by, AC_RETENTION_BY);
	}
	return rt_bytes_is(in->type, AC_ERASURES_TYPE) && !call->forwarded &&
	       !ac_feature_is_on(registry, AC_FEATURE_REMOVALS);
}

bool sh_calls_check(const struct ac_registry *registry, uint32_t shard_count, struct ac_call *call)
{
	const enum ac_server server = ac_call_server(call);
	const char *wrong = check_depends(call, shard_count);
	if (call->operation == AC_OP_TOGETHER && !check_together(registry, call)) {
		return false;
	}
	if (server == AC_BY_NOBODY) {
		ac_operation_refuse(call);
	} else if (server < AC_BY_ENTITY) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"this call of kind %u cannot be served here", call->in.kind);
	} else if (server == AC_BY_COORDINATOR) {
		return true;
	} else if (!ac_type_name_is_good(call->in.type) && server < AC_BY_CONSUMERS &&
		   ac_registry_find(registry, call->in.type) == NULL) {
		ac_unknown_type_fail(registry, call, true);
	} else if (!ac_id_is_good(call->in.id)) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, AC_ID_NEEDS, PR_ID_MAX);
	} else if (call->in.payload.size >
		   (server == AC_BY_RUNS ? AC_RUNS_PAYLOAD_MAX : PR_PAYLOAD_MAX)) {
		ac_call_fail(call, TROUPE__CODE__CODE_TOO_LARGE,
			"the payload has %zu bytes, a call takes %u at most", call->in.payload.size,
			PR_PAYLOAD_MAX);
	} else if (call->in.command_id.size > PR_COMMAND_ID_MAX) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field command_id: over %u bytes", PR_COMMAND_ID_MAX);
	} else if (call->in.by.size > PR_BY_MAX) {
		ac_call_fail(
			call, TROUPE__CODE__CODE_BAD_REQUEST, "field by: over %u bytes", PR_BY_MAX);
	} else if (wrong != NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "field depends_on: %s", wrong);
	} else if (check_is_for_sweeps(registry, call)) {
		ac_call_fail(
			call, TROUPE__CODE__CODE_BAD_REQUEST, "only a sweep sends this command");
	} else {
		return call->in.metadata.size == 0 || check_metadata(registry, call);
	}
	return false;
}

/* releases.c - serves the calls that read a refreshed catalog: calls of kind TYPES, and the
 * operators' JSON query Releases and command Drop. */
#include <jansson.h>
#include <stdio.h>

#include "actors/catalog/unknown_names.h"
#include "proto/json_load.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "sharding/node/node_core.h"
#include "sharding/services/release_check.h"

/* The state of one call. A Drop removes the releases one at a time, oldest first. */
struct request {
	struct sh_node *node;
	struct ac_call *call;
	char type[PR_TYPE_MAX + 1];
	/* the range of release numbers to drop; `first` 0 drops all releases, and so the type */
	json_int_t first, last;
	int force;
	const struct ac_release *next;
	uint32_t dropped;
};

static void request_end(struct request *request)
{
	sh_node_answered(request->node, request->call);
	free(request);
}

static void request_answer(struct request *request, struct pr_buffer *json)
{
	sh_node_answer_json(request->node, request->call, json);
	free(request);
}

static bool request_names(const struct request *request, const struct ac_release *release)
{
	return !release->dropped &&
	       (request->first == 0 ||
		       (release->number >= request->first && release->number <= request->last));
}

static bool request_note_worker(void *arg, const struct ac_type *type)
{
	struct request *request = arg;
	const struct ac_release *release = ac_release_of(type);
	if (release != NULL && request_names(request, release)) {
		request->next = release;
	}
	return false;
}

static void request_go_on(struct request *request);

static void request_dropped(void *arg, uint32_t code, const char *why)
{
	struct request *request = arg;
	if (code == TROUPE__CODE__CODE_OK) {
		request->dropped++;
		request_go_on(request);
		return;
	}
	ac_call_fail(request->call, code, "%s", why);
	request_end(request);
}

static void request_checked(void *arg, enum sh_check_result result, const char *text)
{
	struct request *request = arg;
	if (result == SH_CHECK_CLEAN) {
		sh_catalog_drop(request->node, request->next->type, request_dropped, request);
		return;
	}
	if (result == SH_CHECK_FAILED) {
		ac_call_fail(request->call, TROUPE__CODE__CODE_UNAVAILABLE,
			"cannot check the stored data: %s", text);
	} else if (request->first == 0) {
		ac_call_fail(request->call, TROUPE__CODE__CODE_REFUSED,
			"%s has events (%s); --force drops the type and keeps them", request->type,
			text);
	} else {
		ac_call_fail(request->call, TROUPE__CODE__CODE_REFUSED,
			"release %u of %s is still needed: the newest remaining release %s; "
			"--force accepts that loss",
			request->next->number, request->type, text);
	}
	request_end(request);
}

/* Continues a request to drop releases: checks that the newest remaining release can read the
 * events of the next release to drop. Responds to the call once no release is left to drop. */
static void request_go_on(struct request *request)
{
	const struct ac_release *stays = NULL;
	request->next = NULL;
	for (const struct ac_release *each =
			ac_release_newest(request->node->registry, rt_bytes_str(request->type));
		each != NULL; each = each->older) {
		if (request_names(request, each)) {
			request->next = each;
		} else if (stays == NULL && !each->dropped) {
			stays = each;
		}
	}
	if (request->next == NULL) {
		struct pr_buffer json = {0};
		pr_buffer_printf(&json, "{\"dropped\":%u}", request->dropped);
		request_answer(request, &json);
		return;
	}
	struct sh_check check = {.goal = SH_CHECK_ANY,
		.before = request->next->type,
		.done = request_checked,
		.arg = request};
	if (stays == NULL) {
		request->first = 0;
	} else {
		check.goal = SH_CHECK_MISREAD;
		check.reader = stays->type;
	}
	/* Skip the check if one release uses protobuf and the other JSON, because a type changes
	 * its encoding only while it has no events. */
	if (request->force ||
		(stays == NULL ? request->dropped > 0
			       : ac_type_declaration(stays->type)->protobuf !=
					 ac_type_declaration(check.before)->protobuf)) {
		request_checked(request, SH_CHECK_CLEAN, "");
	} else {
		sh_release_check(request->node, &check);
	}
}

/* Parses a Drop. Returns false, and fails the call, if it is invalid or names no release. */
static bool request_read(struct request *request)
{
	struct rt_errinfo info = {0};
	json_error_t error;
	json_t *fields = NULL;
	const char *type = "";
	bool parsed = pr_json_load(request->call->in.payload, &fields, &info) == RT_OK;
	if (!parsed || json_unpack_ex(fields, &error, JSON_STRICT, "{s:s, s?I, s?I, s?b}", "type",
			       &type, "first", &request->first, "last", &request->last, "force",
			       &request->force) != 0) {
		ac_call_fail(request->call, TROUPE__CODE__CODE_BAD_REQUEST,
			"expected {\"type\",\"first\",\"last\",\"force\"}: %s",
			parsed ? error.text : info.text);
		json_decref(fields);
		return false;
	}
	const struct ac_release *each =
		ac_release_newest(request->node->registry, rt_bytes_str(type));
	request->last = request->last == 0 ? request->first : request->last;
	while (each != NULL && !request_names(request, each)) {
		each = each->older;
	}
	if (each == NULL) {
		ac_call_fail(request->call, TROUPE__CODE__CODE_NOT_FOUND,
			"there is no such release of \"%.40s\": see troupe release list", type);
	}
	snprintf(request->type, sizeof(request->type), "%s", type);
	json_decref(fields);
	return each != NULL;
}

static void request_refreshed(void *arg, bool sure)
{
	struct request *request = arg;
	struct sh_node *node = request->node;
	if (request->call->in.kind == TROUPE__KIND__KIND_TYPES) {
		ac_registry_describe(node->registry, request->call);
		if (request->call->out.code == TROUPE__CODE__CODE_NOT_FOUND) {
			ac_unknown_type_fail(node->registry, request->call, sure);
		}
		request_end(request);
		return;
	}
	if (request->call->in.kind != TROUPE__KIND__KIND_COMMAND) {
		struct pr_buffer json = {0};
		pr_buffer_str(&json, "{\"types\":");
		ac_sessions_types(node->sessions, node->registry, true, &json);
		pr_buffer_str(&json, "}");
		request_answer(request, &json);
		return;
	}
	if (!sure) {
		ac_call_fail(request->call, TROUPE__CODE__CODE_UNAVAILABLE,
			"cannot read the catalog of releases: the coordinator does not respond");
	} else if (request_read(request)) {
		(void)ac_sessions_choose(
			node->sessions, rt_bytes_str(request->type), request_note_worker, request);
		if (request->next == NULL) {
			request_go_on(request);
			return;
		}
		ac_call_fail(request->call, TROUPE__CODE__CODE_REFUSED,
			"release %u of %s has a worker connected; stop that worker first",
			request->next->number, request->type);
	}
	request_end(request);
}

void sh_node_answer_catalog(struct sh_node *node, struct ac_call *call)
{
	struct request *request = RT_MUST(malloc(sizeof(*request)));
	*request = (struct request){.node = node, .call = call};
	sh_catalog_refresh(node, request_refreshed, request);
}

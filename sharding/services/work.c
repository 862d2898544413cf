/* work.c - handles the calls of workers (docs/worker-protocol.md). A hello creates a session, and
 * the other calls go to their session.
 *
 * A connection whose first call is "forward" belongs to the node that the call names. This node
 * then checks the token of each call, forwards the call there, and reports when the connection has
 * closed. The session itself lives only on the other node. */
#include "actors/call/operations.h"
#include "actors/catalog/example_names.h"
#include "actors/catalog/first_worker.h"
#include "actors/catalog/shapes.h"
#include "actors/entity/reply.h"
#include "proto/buffer_fields.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "sharding/node/node_core.h"
#include "sharding/transport/outgoing.h"

#define NAME_BYTES      128u
#define BUSY_RETRY_MS   1000u
#define PATIENCE_MS     3000u
#define PATIENCE_MIN_MS 100u
#define PATIENCE_MAX_MS 3600000u
/* The call that reports a closed connection. It has no operation, so clients cannot send it. */
#define HUNG_UP         "hung-up"

/* A worker's hello, while the cluster records its types. */
struct greeting {
	struct sh_node *node;
	struct ac_call *call;
	struct ac_connection connection;
	Troupe__Work__Hello *hello;
	const struct ac_type *types[AC_TYPES_MAX];
};

static void greeting_welcome(const struct greeting *greeting)
{
	const Troupe__Work__Hello *hello = greeting->hello;
	struct ac_call *call = greeting->call;
	/* The id is random, so that a session from before a restart is not mistaken for a new
	 * one. */
	const struct ac_session_options options = {.id = sh_node_random() >> 12 | 1,
		.connection = greeting->connection,
		.name = hello->name[0] != '\0' ? hello->name : "without a name",
		.by = call->in.by,
		.patience_ms = hello->patience_ms != 0 ? hello->patience_ms : PATIENCE_MS,
		.leniency = ac_shapes_leniency(hello->language),
		.types = greeting->types,
		.type_count = hello->n_types};
	Troupe__Work__Welcome welcome = TROUPE__WORK__WELCOME__INIT;
	welcome.timers = true;
	welcome.session = options.id;
	welcome.node = greeting->node->self.node;
	struct rt_errinfo info = {0};
	rt_err err = ac_sessions_add(greeting->node->sessions, &options, &info);
	if (err == RT_E_FULL) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, BUSY_RETRY_MS, "%s", info.text);
	} else if (err != RT_OK) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "the node is shutting down");
	} else {
		ac_reply_message(call, &welcome.base);
	}
}

/* Completes the worker's hello call, whose response must be set, and frees the greeting. The
 * references to the declared types can be released, because the catalog holds its own. */
static void greeting_free(struct greeting *greeting)
{
	for (size_t i = 0; i < AC_TYPES_MAX; i++) {
		ac_registry_release(greeting->node->registry, greeting->types[i]);
	}
	troupe__work__hello__free_unpacked(greeting->hello, NULL);
	sh_node_answered(greeting->node, greeting->call);
	free(greeting);
}

static void greeting_end(void *arg, uint32_t code, const char *why)
{
	struct greeting *greeting = arg;
	if (code == TROUPE__CODE__CODE_OK) {
		ac_first_worker_end_wait(greeting->node->registry);
		greeting_welcome(greeting);
	} else {
		/* Unlike ac_call_fail, this keeps a long reason whole. */
		ac_call_refuse(greeting->call, code, why, (struct rt_bytes){0});
	}
	greeting_free(greeting);
}

static rt_err greeting_unpack(struct greeting *greeting, struct rt_errinfo *info)
{
	const ProtobufCMessageDescriptor *descriptor = &troupe__work__hello__descriptor;
	struct rt_bytes payload = greeting->call->in.payload, packed = {0};
	if (greeting->call->in.json) {
		RT_TRY(pr_json_parse(descriptor, payload, &packed, info));
		payload = packed;
	}
	rt_err err = pr_validate(descriptor, payload, info);
	if (err == RT_OK) {
		greeting->hello = troupe__work__hello__unpack(NULL, payload.size, payload.data);
	}
	rt_bytes_free(packed);
	return err == RT_OK && greeting->hello == NULL
		       ? rt_errinfo_set(info, RT_E_PROTO, "payload is not a Hello message")
		       : err;
}

/* Rejects a new type named "views", because the route GET /v1/views/VIEW/QUERY would hide its
 * queries and events. A cluster that already has such a type keeps it. */
static rt_err greeting_check_name(
	const struct ac_registry *registry, const char *name, struct rt_errinfo *info)
{
	if (strcmp(name, "views") != 0 || ac_registry_has_events(registry, rt_bytes_str(name))) {
		return RT_OK;
	}
	return rt_errinfo_set(info, RT_E_INVAL,
		"type views: the name is taken by the HTTP route /v1/views; choose another");
}

static rt_err greeting_check(struct greeting *greeting, struct rt_errinfo *info)
{
	const Troupe__Work__Hello *hello = greeting->hello;
	if (strlen(hello->name) > NAME_BYTES) {
		return rt_errinfo_set(info, RT_E_INVAL, "field name: %u bytes at most, found %zu",
			NAME_BYTES, strlen(hello->name));
	}
	if (hello->patience_ms != 0 &&
		(hello->patience_ms < PATIENCE_MIN_MS || hello->patience_ms > PATIENCE_MAX_MS)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"field patience_ms: must be %u to %u, found %u", PATIENCE_MIN_MS,
			PATIENCE_MAX_MS, hello->patience_ms);
	}
	if (hello->n_types == 0 || hello->n_types > AC_TYPES_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"field types: must list 1 to %u types, found %zu", AC_TYPES_MAX,
			hello->n_types);
	}
	for (size_t i = 0; i < hello->n_types; i++) {
		RT_TRY(greeting_check_name(greeting->node->registry, hello->types[i]->name, info));
		/* Assume for now that the type may have the name of a built-in example's type;
		 * sh_catalog_declare checks later whether it may take that name over. */
		Troupe__Work__Type declared = *hello->types[i];
		Troupe__Work__CatalogEntry entry = TROUPE__WORK__CATALOG_ENTRY__INIT;
		entry.example = AC_EXAMPLE_TAKEN;
		declared.catalog = &entry;
		RT_TRY(ac_registry_hold(greeting->node->registry, &declared, greeting->call->in.by,
			&greeting->types[i], info));
		for (size_t k = 0; k < i; k++) {
			if (strcmp(hello->types[k]->name, hello->types[i]->name) == 0) {
				return rt_errinfo_set(info, RT_E_INVAL,
					"field types: %s is listed twice", hello->types[i]->name);
			}
		}
	}
	return RT_OK;
}

static void greeting_begin(
	struct sh_node *node, struct ac_call *call, struct ac_connection connection)
{
	struct greeting *greeting = RT_MUST(malloc(sizeof(*greeting)));
	struct rt_errinfo info = {0};
	*greeting = (struct greeting){.node = node, .call = call, .connection = connection};
	atomic_fetch_add_explicit(&node->calls, 1, memory_order_relaxed);
	rt_err err = ac_sessions_admit(node->sessions, call->in.by, &info);
	err = err == RT_OK ? greeting_unpack(greeting, &info) : err;
	err = err == RT_OK && greeting->hello != NULL ? greeting_check(greeting, &info) : err;
	if (err == RT_OK && greeting->hello != NULL) {
		sh_catalog_declare(node, greeting->hello, greeting->types, call->in.by,
			greeting_end, greeting);
	} else if (err == RT_E_FULL) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, BUSY_RETRY_MS, "%s", info.text);
		greeting_free(greeting);
	} else {
		greeting_end(greeting, TROUPE__CODE__CODE_BAD_REQUEST, info.text);
	}
}

/* Acquire order: a thread that finds admission open sees the fully started node. */
static bool node_takes_workers(const struct sh_node *node)
{
	return atomic_load_explicit(&node->admission.state, memory_order_acquire) ==
		       SH_ADMISSION_OPEN &&
	       !atomic_load(&node->closing);
}

static bool work_check_serving(const struct sh_node *node, struct ac_call *call)
{
	if (node_takes_workers(node)) {
		return true;
	}
	ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, 100,
		"the node is not serving now; retry later");
	return false;
}

static void work_serve(struct sh_node *node, struct ac_call *call, struct ac_connection connection)
{
	if (call->operation == AC_OP_WORK) {
		ac_sessions_work(node->sessions, call);
	} else if (call->operation == AC_OP_WORK_HELLO) {
		greeting_begin(node, call, connection);
	} else if (call->operation == AC_OP_WORK_BYE) {
		ac_sessions_bye(node->sessions, call);
	} else if (call->operation == AC_OP_WORK_FORWARD) {
		sh_node_return(call);
	} else if (rt_bytes_is(call->in.name, HUNG_UP)) {
		ac_sessions_hung_up(node->sessions, connection);
		sh_node_return(call);
	} else {
		ac_operation_refuse(call);
		sh_node_return(call);
	}
}

/* ---- forwarding ---- */
static void work_forward(
	struct sh_node *node, struct ac_call *call, const struct sh_work_connection *connection)
{
	/* The other node trusts all fields, so pass on only those that a worker's call has. */
	call->in = (struct pr_call){.call_id = call->in.call_id,
		.kind = TROUPE__KIND__KIND_WORK,
		.name = call->in.name,
		.payload = call->in.payload,
		.json = call->in.json,
		.by = call->in.by};
	call->next = NULL;
	sh_work_address(call, connection->node, connection->id);
	atomic_fetch_add_explicit(&node->calls, 1, memory_order_relaxed);
	sh_node_take_checked(node, call);
}

/* Returns the node that a call "forward" names, or 0 if its payload is malformed. */
static uint64_t work_named_node(const struct ac_call *call)
{
	Troupe__Work__Node *named =
		pr_validate_unpack(&troupe__work__node__descriptor, NULL, call->in.payload);
	const uint64_t node = named != NULL ? named->node : 0;
	troupe__work__node__free_unpacked(named, NULL);
	return node;
}

/* Binds the connection to a node at its first call. Returns false, with the call failed, for a call
 * "forward" that is malformed or would move the connection to another node. */
static bool work_bind(
	const struct sh_node *node, struct ac_call *call, struct sh_work_connection *connection)
{
	static _Atomic uint64_t last_id;
	const bool is_forward = call->operation == AC_OP_WORK_FORWARD;
	const uint64_t wanted = is_forward ? work_named_node(call) : node->self.node;
	if (is_forward && wanted == 0) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"the payload must be a Node in protobuf, with the field node");
		return false;
	}
	if (connection->id == 0) {
		*connection = (struct sh_work_connection){.id = ++last_id, .node = wanted};
	} else if (is_forward && wanted != connection->node) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"this connection belongs to node %llu; open another one for node %llu",
			(unsigned long long)connection->node, (unsigned long long)wanted);
		return false;
	}
	return true;
}

void sh_node_work(struct sh_node *node, struct ac_call *call, struct sh_work_connection *connection)
{
	ac_call_look_up(call);
	call->heap = NULL;
	call->out = (struct pr_answer){.call_id = call->in.call_id};
	if (!work_check_serving(node, call) || !work_bind(node, call, connection)) {
		sh_node_return(call);
	} else if (connection->node != node->self.node) {
		work_forward(node, call, connection);
	} else {
		work_serve(node, call, (struct ac_connection){.id = connection->id});
	}
}

void sh_node_serve_work(void *node, struct ac_call *call, uint64_t forwarder)
{
	if (work_check_serving(node, call)) {
		work_serve(
			node, call, (struct ac_connection){forwarder, sh_work_connection_id(call)});
	} else {
		sh_node_return(call);
	}
}

static void work_hung_up_done(struct ac_call *call)
{
	ac_call_clear(call);
	free(call);
}

void sh_node_hung_up(struct sh_node *node, const struct sh_work_connection *connection)
{
	if (!node_takes_workers(node)) {
		return;
	}
	if (connection->node == node->self.node) {
		ac_sessions_hung_up(node->sessions, (struct ac_connection){.id = connection->id});
		return;
	}
	/* A call does not overtake the worker's last results, so the right batch is suspected. */
	struct ac_call *call = RT_MUST(malloc(sizeof(*call)));
	*call = (struct ac_call){.in.name = rt_bytes_str(HUNG_UP),
		.operation = AC_OP_WORK_NONE,
		.done = work_hung_up_done};
	work_forward(node, call, connection);
}

void sh_node_forwarder_lost(void *node, uint64_t forwarder)
{
	ac_sessions_forwarder_lost(((struct sh_node *)node)->sessions, forwarder);
}

void sh_node_stop_forwarding(struct sh_node *node)
{
	static const uint8_t frame[] = {SH_FRAME_STOPPING};
	(void)sh_peers_send_all(node->membership.peers, rt_bytes_of(frame, sizeof(frame)));
}

void sh_node_tell_workers(struct sh_node *node, const Troupe__Cluster__ClusterState *state)
{
	enum {
		TURNS_NODES = 4,
		NODE_NUMBER = 1,
		NODE_URL = 2
	};
	struct pr_buffer packed = {0};
	for (size_t i = 0; i < state->n_members; i++) {
		const Troupe__Cluster__Member *member = state->members[i];
		struct rt_bytes url = rt_bytes_str(member->rpc);
		if (member->state != SH_NODE_LEFT && url.size > 0) {
			pr_buffer_item(&packed, TURNS_NODES,
				pr_number_size(member->node) + pr_bytes_size(url));
			pr_buffer_varint(&packed, NODE_NUMBER, member->node);
			pr_buffer_bytes(&packed, NODE_URL, url);
		}
	}
	RT_ASSERT(!packed.failed);
	ac_sessions_set_nodes(node->sessions, rt_bytes_of(packed.data, packed.size));
	pr_buffer_clear(&packed);
}

/* request.c - submits a call to the node, and posts its response back to the caller's thread. */
#include "actors/consumer/feed/request.h"

#include "actors/system/consumer_table.h"
#include "actors/system/progress.h"
#include "proto/pack.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/container.h"

struct ac_request {
	struct ac_call call; /* must be first */
	struct rt_thread *thread;
	struct ac_request **slot; /* NULL if the request was cancelled */
	ac_request_done *done;
	void *owner;
	bool is_local;
	uint8_t bytes[]; /* copies of the call's strings and payload */
};

static void request_back(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_request *request = RT_CONTAINER(post, struct ac_request, call.post);
	(void)thread;
	if (request->slot != NULL) {
		*request->slot = NULL;
		request->done(request->owner, &request->call);
	}
	ac_call_clear(&request->call);
	free(request);
}

/* Runs on any thread. */
static void request_answered(struct ac_call *call)
{
	call->post = (struct rt_post){.run = request_back};
	rt_thread_post(((struct ac_request *)call)->thread, &call->post);
}

void ac_request_send(const struct ac_request_port *port, struct ac_request **slot,
	const struct pr_call *in, ac_request_done *done, void *owner)
{
	RT_ASSERT(*slot == NULL);
	struct ac_request *request =
		RT_MUST(malloc(sizeof(*request) + in->type.size + in->id.size + in->name.size +
			       in->payload.size + in->by.size + in->position.size +
			       in->command_id.size + in->depends_on.size + in->metadata.size));
	*request = (struct ac_request){.call = {.in = *in, .done = request_answered},
		.thread = port->thread,
		.slot = slot,
		.done = done,
		.owner = owner,
		.is_local = port->is_local};
	if (port->timeout_ms != 0) {
		request->call.deadline_ms = rt_thread_now_ms(port->thread) + port->timeout_ms;
	}
	struct pr_call *copy = &request->call.in;
	struct rt_bytes *const fields[] = {&copy->type, &copy->id, &copy->name, &copy->payload,
		&copy->by, &copy->position, &copy->command_id, &copy->depends_on, &copy->metadata};
	uint8_t *at = request->bytes;
	for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
		rt_bytes_put(at, *fields[i]);
		fields[i]->data = at;
		at += fields[i]->size;
	}
	*slot = request;
	port->submit(port->arg, &request->call);
}

void ac_request_feed(const struct ac_request_port *port, struct ac_request **slot,
	const struct ac_projection_feed_request *ask, ac_request_done *done, void *owner)
{
	const struct pr_call in = {
		.kind = TROUPE__KIND__KIND_FEED, .payload = ac_projection_feed_request_pack(ask)};
	ac_request_send(port, slot, &in, done, owner);
	rt_bytes_free(in.payload);
}

/* Builds a command, or a query if `message` is NULL. The caller frees the call's payload. */
static struct pr_call request_call_to(
	const char *type, const char *id, const char *name, const ProtobufCMessage *message)
{
	return (struct pr_call){
		.kind = message != NULL ? TROUPE__KIND__KIND_COMMAND : TROUPE__KIND__KIND_QUERY,
		.type = rt_bytes_str(type),
		.id = rt_bytes_str(id),
		.name = rt_bytes_str(name),
		.payload = message != NULL ? pr_pack(message) : (struct rt_bytes){0}};
}

void ac_request_progress(const struct ac_request_port *port, struct ac_request **slot,
	const char *id, const ProtobufCMessage *message, ac_request_done *done, void *owner)
{
	const char *name = message != NULL ? message->descriptor->short_name : "Offsets";
	const struct pr_call in = request_call_to(AC_PROGRESS_TYPE, id, name, message);
	ac_request_send(port, slot, &in, done, owner);
	rt_bytes_free(in.payload);
}

void ac_request_stored_progress(const struct ac_request_port *port, struct ac_request **slot,
	const char *id, ac_request_done *done, void *owner)
{
	Troupe__Process__Offsets offsets = TROUPE__PROCESS__OFFSETS__INIT;
	offsets.stored = true;
	struct pr_call in = request_call_to(AC_PROGRESS_TYPE, id, "Offsets", &offsets.base);
	in.kind = TROUPE__KIND__KIND_QUERY;
	ac_request_send(port, slot, &in, done, owner);
	rt_bytes_free(in.payload);
}

void ac_request_table(const struct ac_request_port *port, struct ac_request **slot, const char *id,
	const ProtobufCMessage *message, ac_request_done *done, void *owner)
{
	const char *name = message != NULL ? "Put" : "Rows";
	const struct pr_call in = request_call_to(AC_CONSUMER_TABLE_TYPE, id, name, message);
	ac_request_send(port, slot, &in, done, owner);
	rt_bytes_free(in.payload);
}

void *ac_request_state(const struct ac_call *call, const ProtobufCMessageDescriptor *descriptor)
{
	bool known = call->out.code == TROUPE__CODE__CODE_OK ||
		     call->out.code == TROUPE__CODE__CODE_NOT_FOUND;
	return known ? pr_validate_unpack_large(descriptor, NULL, call->out.payload) : NULL;
}

void ac_request_cancel(struct ac_request **slot)
{
	if (*slot != NULL) {
		(*slot)->slot = NULL;
		*slot = NULL;
	}
}

bool ac_request_is_local(const struct ac_call *call)
{
	return call->done == request_answered && ((const struct ac_request *)call)->is_local;
}

bool ac_request_is_void(const struct ac_call *call)
{
	return ac_request_is_local(call) && ((const struct ac_request *)call)->slot == NULL;
}

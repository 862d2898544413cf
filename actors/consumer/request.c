/* request.c - the calls that the consumer service makes to its own node. Each response comes back
 * on the service's thread. */
#include "actors/consumer/consumers_core.h"
#include "actors/contract/progress.h"
#include "runtime/base/container.h"

#define REQUEST_MS 10000u

struct ac_request {
	struct ac_call call; /* first */
	struct rt_post post;
	struct rt_thread *thread;
	struct ac_request **slot; /* NULL: it was cancelled */
	void (*done)(void *owner, const struct ac_call *call);
	void *owner;
	uint8_t bytes[]; /* the call's id and payload; its type and name are constants */
};

struct rt_bytes ac_request_pack(const ProtobufCMessage *message)
{
	uint8_t *bytes = RT_MUST(malloc(protobuf_c_message_get_packed_size(message) + 1));
	return rt_bytes_of(bytes, protobuf_c_message_pack(message, bytes));
}

static void request_back(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_request *request = RT_CONTAINER(post, struct ac_request, post);
	(void)thread;
	if (request->slot != NULL) {
		*request->slot = NULL;
		request->done(request->owner, &request->call);
	}
	ac_call_clear(&request->call);
	free(request);
}

/* Any thread. */
static void request_answered(struct ac_call *call)
{
	struct ac_request *request = (struct ac_request *)call;
	rt_thread_post(request->thread, &request->post);
}

static struct rt_bytes request_copy(uint8_t *at, struct rt_bytes bytes)
{
	return rt_bytes_of(bytes.size > 0 ? memcpy(at, bytes.data, bytes.size) : at, bytes.size);
}

void ac_request_send(struct ac_consumers *host, struct ac_request **slot, const struct pr_call *in,
	void (*done)(void *owner, const struct ac_call *call), void *owner)
{
	RT_ASSERT(*slot == NULL);
	struct ac_request *request =
		RT_MUST(malloc(sizeof(*request) + in->id.size + in->payload.size));
	*request =
		(struct ac_request){.call = {.in = *in,
					    .deadline_ms = ac_consumers_now_ms(host) + REQUEST_MS,
					    .done = request_answered},
			.post.run = request_back,
			.thread = host->options.thread,
			.slot = slot,
			.done = done,
			.owner = owner};
	request->call.in.id = request_copy(request->bytes, in->id);
	request->call.in.payload = request_copy(request->bytes + in->id.size, in->payload);
	*slot = request;
	host->options.submit(host->options.arg, &request->call);
}

/* The caller frees the payload. */
static struct pr_call request_call_to(
	const char *type, const char *id, const char *name, const ProtobufCMessage *message)
{
	return (struct pr_call){
		.kind = message != NULL ? TROUPE__KIND__KIND_COMMAND : TROUPE__KIND__KIND_QUERY,
		.type = rt_bytes_str(type),
		.id = rt_bytes_str(id),
		.name = rt_bytes_str(name),
		.payload = message != NULL ? ac_request_pack(message) : (struct rt_bytes){0}};
}

void ac_request_progress(struct ac_consumers *host, struct ac_request **slot, const char *id,
	const ProtobufCMessage *message, void (*done)(void *owner, const struct ac_call *call),
	void *owner)
{
	const char *name = message != NULL ? message->descriptor->short_name : "Offsets";
	const struct pr_call in = request_call_to(AC_PROGRESS_TYPE, id, name, message);
	ac_request_send(host, slot, &in, done, owner);
	rt_bytes_free(in.payload);
}

void ac_request_table(struct ac_consumers *host, struct ac_request **slot, const char *id,
	const ProtobufCMessage *message, void (*done)(void *owner, const struct ac_call *call),
	void *owner)
{
	const char *name = message != NULL ? "Put" : "Rows";
	const struct pr_call in = request_call_to(AC_CONSUMER_TABLE_TYPE, id, name, message);
	ac_request_send(host, slot, &in, done, owner);
	rt_bytes_free(in.payload);
}

void ac_request_cancel(struct ac_request **slot)
{
	if (*slot != NULL) {
		(*slot)->slot = NULL;
		*slot = NULL;
	}
}

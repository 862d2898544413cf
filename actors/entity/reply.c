/* reply.c - unpacks payloads, runs queries, and sets the responses of calls. */
#include "actors/entity/reply.h"

#include "actors/call/content_hash.h"
#include "actors/catalog/unknown_names.h"
#include "actors/module/crash_blame.h"
#include "proto/field.h"
#include "proto/guess.h"
#include "proto/json_value.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/log.h"
#include "runtime/base/text.h"

#define NAME_SHOWN 80u /* most bytes of an unknown name that an error quotes */

/* Returns true if the payload is valid as this message, and begins with one of its fields. Without
 * the second condition, much text would pass as unknown fields. */
static bool reply_is_protobuf(const ProtobufCMessageDescriptor *descriptor, struct rt_bytes payload)
{
	struct pr_field first;
	return pr_validate(descriptor, payload, NULL) == RT_OK &&
	       pr_field_next(&payload, &first) > 0 &&
	       protobuf_c_message_descriptor_get_field(descriptor, first.number) != NULL;
}

/* Fails a call whose payload cannot be decoded for the reason `why`. If the payload is in the other
 * encoding than the call's field `json` says, the error says that instead. */
static void reply_bad_payload(
	struct ac_call *call, const ProtobufCMessageDescriptor *descriptor, const char *why)
{
	const uint32_t code = TROUPE__CODE__CODE_BAD_REQUEST;
	const bool is_json = pr_format_guess(call->in.payload) == PR_FORMAT_JSON;
	if (!call->in.json && is_json) {
		ac_call_fail(call, code,
			"the payload looks like JSON, but the call says that it is protobuf; set "
			"the call's field json to true");
	} else if (!call->in.json) {
		ac_call_fail(call, code, "%s; the payload must be protobuf of the message %s", why,
			descriptor->name);
	} else if (!is_json && reply_is_protobuf(descriptor, call->in.payload)) {
		ac_call_fail(call, code,
			"the payload looks like protobuf, but the call says that it is JSON; send "
			"JSON, or over nng set the call's field json to false");
	} else {
		ac_call_fail(call, code, "%s", why);
	}
}

ProtobufCMessage *ac_payload_read(
	struct ac_codec *codec, struct ac_call *call, const ProtobufCMessageDescriptor *descriptor)
{
	struct rt_errinfo info = {0};
	struct rt_bytes payload = call->in.payload;
	struct rt_bytes packed = {0};
	rt_err err;
	if (call->in.json) {
		err = pr_json_parse(descriptor, payload, &packed, &info);
		payload = packed;
	} else {
		err = pr_validate(descriptor, payload, &info);
	}
	ProtobufCMessage *message = NULL;
	if (err == RT_OK) {
		message = protobuf_c_message_unpack(
			descriptor, &codec->allocator, payload.size, payload.data);
		if (message == NULL) {
			(void)rt_errinfo_set(
				&info, RT_E_PROTO, "payload is not a %s", descriptor->name);
		}
	}
	rt_bytes_free(packed);
	if (message == NULL) {
		reply_bad_payload(call, descriptor, info.text);
	}
	return message;
}

void *ac_payload_unpack(struct ac_call *call, const ProtobufCMessageDescriptor *descriptor)
{
	struct rt_errinfo info = {0};
	struct rt_bytes packed = {0};
	rt_err err = call->in.json ? pr_json_parse(descriptor, call->in.payload, &packed, &info)
				   : pr_validate(descriptor, call->in.payload, &info);
	struct rt_bytes bytes = call->in.json ? packed : call->in.payload;
	void *message = err == RT_OK ? pr_validate_unpack(descriptor, NULL, bytes) : NULL;
	rt_bytes_free(packed);
	if (message == NULL) {
		reply_bad_payload(call, descriptor,
			err != RT_OK ? info.text : "the payload cannot be decoded");
	}
	return message;
}

/* Returns the number of an unknown field, at any depth of the message, or 0 if there is none. */
static uint32_t reply_unknown_field(const ProtobufCMessage *message)
{
	const ProtobufCMessageDescriptor *descriptor = message->descriptor;
	uint32_t number = message->n_unknown_fields > 0 ? message->unknown_fields[0].tag : 0;
	for (unsigned i = 0; number == 0 && i < descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *field = &descriptor->fields[i];
		const void *value = (const char *)message + field->offset;
		const void *quantifier = (const char *)message + field->quantifier_offset;
		if (field->type != PROTOBUF_C_TYPE_MESSAGE ||
			((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0 &&
				*(const uint32_t *)quantifier != field->id)) {
			continue;
		}
		bool repeated = field->label == PROTOBUF_C_LABEL_REPEATED;
		const ProtobufCMessage *const *items =
			repeated ? *(const ProtobufCMessage *const *const *)value : value;
		for (size_t k = 0; number == 0 && k < (repeated ? *(const size_t *)quantifier : 1);
			k++) {
			number = items[k] != NULL ? reply_unknown_field(items[k]) : 0;
		}
	}
	return number;
}

bool ac_payload_is_whole(struct ac_call *call, const ProtobufCMessage *message)
{
	uint32_t number = ac_call_is_of_process(call) ? reply_unknown_field(message) : 0;
	if (number != 0) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field %u is not known to %s, and would be lost; deploy an aggregate that "
			"has it",
			number, message->descriptor->name);
	}
	return number == 0;
}

bool ac_payload_check(struct ac_codec *codec, struct ac_call *call,
	const ProtobufCMessageDescriptor *descriptor, struct rt_bytes *out)
{
	*out = call->in.payload;
	if (descriptor == NULL) {
		struct rt_errinfo info;
		uint64_t hash = 0;
		if (pr_json_take_object(&codec->arena, out, &hash, &info) != RT_OK) {
			const bool meant_json =
				call->in.json &&
				pr_format_guess(call->in.payload) != PR_FORMAT_BINARY;
			ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s%s",
				meant_json ? "" : "payloads of this type are JSON: ", info.text);
			return false;
		}
		call->content = ac_content_of_hash(&call->in, hash);
		return true;
	}
	const ProtobufCMessage *message = ac_payload_read(codec, call, descriptor);
	if (message == NULL) {
		return false;
	}
	call->content = ac_content_of(&codec->arena, &call->in, message);
	if (call->in.json) {
		size_t size = protobuf_c_message_get_packed_size(message);
		uint8_t *packed = rt_arena_alloc(&codec->arena, size);
		if (packed == NULL) {
			ac_call_fail(call, TROUPE__CODE__CODE_TOO_LARGE,
				"the payload is too large to decode");
			return false;
		}
		*out = rt_bytes_of(packed, protobuf_c_message_pack(message, packed));
	}
	return true;
}

void ac_reply_put(struct ac_call *call, const ProtobufCMessageDescriptor *descriptor,
	struct rt_bytes reply, const char *refusal)
{
	struct pr_buffer text = {0};
	if (call->in.json && descriptor != NULL &&
		pr_json_print(descriptor, reply, &text, NULL) == RT_OK) {
		reply = rt_bytes_of(text.data, text.size);
	}
	if (refusal != NULL) {
		ac_call_refuse(call, TROUPE__CODE__CODE_REFUSED, refusal, reply);
	} else {
		ac_call_payload(call, reply);
	}
	pr_buffer_clear(&text);
}

void ac_reply_message(struct ac_call *call, const ProtobufCMessage *message)
{
	if (!call->in.json) {
		ac_call_reply(call, message);
		return;
	}
	struct pr_buffer text = {0};
	pr_json_print_message(message, &text);
	call->out.code = TROUPE__CODE__CODE_OK;
	ac_call_payload_take(call, (uint8_t *)text.data, text.size);
}

void ac_reply_unknown_name(struct ac_call *call, const char *type)
{
	struct rt_bytes name = rt_text_truncate(call->in.name, NAME_SHOWN);
	ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND, "%s has no %s \"%.*s\"", type,
		call->in.kind == TROUPE__KIND__KIND_COMMAND ? "command" : "query",
		RT_BYTES_ARG(name));
}

void ac_reply_disk_full(struct ac_call *call, const struct ac_host *host)
{
	ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, 1000,
		"disk space is low%s: the node only reads; nothing was written", host->space);
}

void ac_reply_defect(
	struct ac_call *call, const struct troupe_aggregate *aggregate, const char *what)
{
	const struct pr_call *in = &call->in;
	rt_log(RT_LOG_ERROR, "entity", "%s|%.*s: call %.*s: defect in the aggregate: %s",
		aggregate->name, RT_BYTES_ARG(in->id), RT_BYTES_ARG(in->name), what);
	ac_call_fail(call, TROUPE__CODE__CODE_INTERNAL, "defect in aggregate %s: %s",
		aggregate->name, what);
}

bool ac_query_has_events(struct ac_call *call, uint64_t seq)
{
	const struct pr_call *in = &call->in;
	if (seq == 0) {
		ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND, "%.*s/%.*s has no events",
			RT_BYTES_ARG(in->type), RT_BYTES_ARG(in->id));
	}
	return seq > 0;
}

bool ac_query(struct ac_host *host, const struct ac_type *type, const void *state, uint64_t seq,
	struct ac_call *call)
{
	const struct troupe_aggregate *aggregate = ac_type_aggregate(type);
	const struct pr_call *in = &call->in;
	int index = ac_type_query(type, in->name);
	ac_count(&host->count.queries, 1);
	call->out.seq = seq;
	if (index < 0) {
		ac_unknown_name_fail(type, call);
		return false;
	}
	if (!ac_query_has_events(call, seq)) {
		return true;
	}
	const struct troupe_query_type *query = &aggregate->queries[index];
	ProtobufCMessage *message = ac_payload_read(&host->codec, call, query->message);
	if (message == NULL) {
		return false;
	}
	struct troupe_out *out = &host->out;
	ac_out_begin(out, aggregate);
	ac_blame_call("answer", aggregate, in, seq);
	bool good = aggregate->answer(state, (uint32_t)index, message, out);
	rt_crash_leave();
	if (out->defect[0] != '\0') {
		ac_reply_defect(call, aggregate, out->defect);
		return false;
	}
	const char *refusal = out->refusal[0] != '\0' ? out->refusal : "refused";
	call->out.code = TROUPE__CODE__CODE_OK;
	ac_reply_put(call, out->has_reply ? query->reply : NULL,
		out->has_reply ? ac_out_piece(out, &out->reply) : (struct rt_bytes){0},
		good && !out->refused ? NULL : refusal);
	return true;
}

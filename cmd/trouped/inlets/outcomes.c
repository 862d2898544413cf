/* outcomes.c - publishes what has become of each message, before the position moves past it. */
#include "cmd/trouped/inlets/inlets_core.h"

#define SLICE_MS     100
#define WAIT_MS      15000u
#define HEADERS_MAX  64u
#define HEADER_BYTES 4096u

static void outcome_print(
	const struct td_inlet *inlet, const struct td_inlet_item *item, struct pr_buffer *out)
{
	const struct ac_call *call = &item->call;
	const bool is_refused = strcmp(item->outcome, "refused") == 0;
	out->size = 0;
	pr_buffer_str(out, "{");
	pr_json_text(out, "inlet", inlet->name);
	pr_json_text(out, "message", item->message->id);
	pr_json_text(out, "outcome", item->outcome);
	if (is_refused || strcmp(item->outcome, "accepted") == 0) {
		pr_json_bytes(out, "type", call->in.type);
		pr_json_bytes(out, "id", call->in.id);
		pr_json_bytes(out, "command", call->in.name);
		pr_json_bytes(out, "commandId", call->in.command_id);
		pr_json_uint(out, "seq", call->out.seq);
		pr_json_raw(out, "reply", call->out.payload.size > 0 ? "" : "null");
		pr_buffer_append(out, call->out.payload);
	}
	if (is_refused || strcmp(item->outcome, "parked") == 0) {
		pr_json_bytes(out, "error",
			is_refused ? call->out.error : rt_bytes_str(item->message->error));
	}
	pr_buffer_str(out, "}");
}

/* The record has the message's key and headers, by which its sender finds it. Headers that describe
 * the message's value would not fit the outcome's. */
static rd_kafka_resp_err_t outcome_produce(const struct td_inlet *inlet,
	const Troupe__Inlets__Message *message, const struct pr_buffer *value)
{
	rd_kafka_vu_t fields[4 + HEADERS_MAX];
	size_t count = 0;
	fields[count++] = (rd_kafka_vu_t){RD_KAFKA_VTYPE_RKT, .u.rkt = inlet->outcomes.topic};
	fields[count++] = (rd_kafka_vu_t){RD_KAFKA_VTYPE_MSGFLAGS, .u.i = RD_KAFKA_MSG_F_COPY};
	fields[count++] =
		(rd_kafka_vu_t){RD_KAFKA_VTYPE_VALUE, .u.mem = {value->data, value->size}};
	if (message->key.len > 0 && message->key.len <= HEADER_BYTES) {
		fields[count++] = (rd_kafka_vu_t){
			RD_KAFKA_VTYPE_KEY, .u.mem = {message->key.data, message->key.len}};
	} else {
		fields[count++] = (rd_kafka_vu_t){
			RD_KAFKA_VTYPE_KEY, .u.mem = {message->id, strlen(message->id)}};
	}
	for (size_t i = 0;
		!ac_inlet_is_webhook(inlet->settings) && i < message->n_headers && i < HEADERS_MAX;
		i++) {
		const Troupe__Inlets__Header *header = message->headers[i];
		if (strlen(header->name) + header->value.len <= HEADER_BYTES &&
			strncmp(header->name, "ce_", 3) != 0 &&
			strncmp(header->name, "__", 2) != 0 &&
			strcasecmp(header->name, "content-type") != 0) {
			fields[count++] = (rd_kafka_vu_t){RD_KAFKA_VTYPE_HEADER,
				.u.header = {header->name, header->value.data,
					(ssize_t)header->value.len}};
		}
	}
	rd_kafka_error_t *error = td_kafka.produceva(inlet->outcomes.client, fields, count);
	const rd_kafka_resp_err_t code = td_kafka.error_code(error);
	td_kafka.error_destroy(error);
	return code;
}

static rd_kafka_resp_err_t outcomes_flush(const struct td_inlet *inlet)
{
	const uint64_t until_ms = rt_clock_now_ms() + WAIT_MS;
	rd_kafka_resp_err_t code;
	do {
		code = td_kafka.flush(inlet->outcomes.client, SLICE_MS);
	} while (code == RD_KAFKA_RESP_ERR__TIMED_OUT && !inlet->thread.stopping &&
		 rt_clock_now_ms() < until_ms);
	return code != RD_KAFKA_RESP_ERR_NO_ERROR ? code : inlet->outcomes.failure;
}

static rd_kafka_resp_err_t outcomes_publish(
	const struct td_inlet *inlet, const struct td_inlet_batch *batch)
{
	rd_kafka_resp_err_t code = RD_KAFKA_RESP_ERR_NO_ERROR;
	struct pr_buffer value = {0};
	for (size_t i = 0; code == RD_KAFKA_RESP_ERR_NO_ERROR && i < batch->count;) {
		if (batch->items[i].stage == TD_STAGE_TELL) {
			outcome_print(inlet, &batch->items[i], &value);
			code = outcome_produce(inlet, batch->items[i].message, &value);
		}
		i += code != RD_KAFKA_RESP_ERR__QUEUE_FULL;
		code = code == RD_KAFKA_RESP_ERR__QUEUE_FULL ? outcomes_flush(inlet) : code;
	}
	pr_buffer_clear(&value);
	return code == RD_KAFKA_RESP_ERR_NO_ERROR ? outcomes_flush(inlet) : code;
}

rt_err td_inlet_tell(
	struct td_inlet *inlet, const struct td_inlet_batch *batch, struct rt_errinfo *info)
{
	struct td_inlet_client *kafka = &inlet->outcomes;
	rt_err err = kafka->client == NULL && inlet->settings->outcomes[0] != '\0'
			     ? td_inlet_client_open(inlet, kafka, info)
			     : RT_OK;
	if (err == RT_OK && batch != NULL) {
		err = td_kafka_check(
			&kafka->access, "publish", outcomes_publish(inlet, batch), NULL, info);
	}
	if (err == RT_OK) {
		return RT_OK;
	}
	td_inlet_client_close(kafka);
	return rt_errinfo_wrap(info, RT_E_IO, "--outcomes");
}

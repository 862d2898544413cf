/* together.c - POST /v1/together: sends the commands in the body as one transaction. */
#include "proto/together.h"

#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/http_core.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

void td_v1_together(struct td_request *request)
{
	struct pr_call parts[PR_PARTS_MAX];
	struct rt_bytes texts[PR_PARTS_MAX];
	const uint32_t count = td_parts_split(request, PR_PARTS_MIN, PR_PARTS_MAX, texts);
	size_t size = 0;
	if (count == 0) {
		return;
	}
	for (uint32_t i = 0; i < count; i++) {
		if (!td_parts_read(request, texts[i], i, &parts[i])) {
			return;
		}
		size += pr_call_size(&parts[i]);
	}
	uint8_t *batch = RT_MUST(rt_arena_alloc(&request->arena, size)), *at = batch;
	for (uint32_t i = 0; i < count; i++) {
		at = pr_call_put(at, &parts[i]);
	}
	troupe_http_command(&request->http, (const char *)parts[0].type.data,
		(const char *)parts[0].id.data, PR_TOGETHER_COMMAND, NULL);
	request->http.payload = rt_bytes_of(batch, size);
	request->json = false;
}

/* ---- the response ---- */

static void together_respond_all(struct td_request *request)
{
	struct rt_bytes answers = request->call.out.payload, batch = request->call.in.payload;
	struct pr_buffer text = {0};
	struct pr_answer answer;
	struct pr_call part;
	pr_buffer_str(&text, "{\"parts\":[");
	while (pr_answers_next(&answers, &answer) == 1 && pr_batch_next(&batch, &part) == 1) {
		pr_buffer_str(&text, answer.call_id > 0 ? "," : "");
		td_v1_add_accepted(&text, answer.seq, answer.events, answer.payload);
		if (answer.seq > 0) {
			td_position_write(&request->written, part.type, part.id, answer.seq);
		}
	}
	pr_buffer_str(&text, "]}");
	request->preconditions.done++;
	request->preconditions.repeated += request->call.out.repeated;
	td_v1_respond(request, 200, &text);
}

void td_v1_together_answered(struct td_request *request)
{
	struct pr_buffer *text = &request->http.text;
	const uint32_t code = request->call.out.code;
	struct rt_bytes rest = request->call.out.payload;
	struct pr_answer part = {0};
	const bool has_part = code != TROUPE__CODE__CODE_OK && pr_answers_next(&rest, &part) == 1;
	if (code == TROUPE__CODE__CODE_OK) {
		together_respond_all(request);
	} else if (code == TROUPE__CODE__CODE_REFUSED) {
		td_v1_respond_refused(request, request->call.out.error, part.payload);
	} else {
		(void)td_answer_failed(request);
	}
	if (has_part && text->size > 2 && text->data[text->size - 1] == '}') {
		text->size--;
		pr_json_uint(text, "part", part.call_id);
		pr_buffer_str(text, "}");
	}
	ac_call_clear(&request->call);
}

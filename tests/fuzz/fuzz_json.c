/* Any text: refused with a reason, or packed to a message that prints as JSON which packs to the
 * same bytes. Any bytes that pass the guard print as JSON. Any text as an inlet's message, or as its rules: refused, or mapped to JSON. */
#include <jansson.h>
#include <stdlib.h>

#include "actors/inlets/rules.h"
#include "proto/json.h"
#include "proto/json_value.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"
#include "tests/unit/proto/kinds.pb-c.h"

static void text_goes_round(const ProtobufCMessageDescriptor *type, struct rt_bytes json)
{
	struct rt_errinfo info = {0};
	struct rt_bytes packed;
	struct rt_bytes again;
	rt_err err = pr_json_parse(type, json, &packed, &info);
	if (err != RT_OK) {
		RT_ASSERT(err == RT_E_INVAL && info.text[0] != '\0');
		return;
	}
	struct pr_buffer text = {0};
	RT_ASSERT(pr_json_print(type, packed, &text, &info) == RT_OK);
	RT_ASSERT(pr_json_parse(type, rt_bytes_of(text.data, text.size), &again, &info) == RT_OK);
	RT_ASSERT(rt_bytes_equal(packed, again));
	pr_buffer_clear(&text);
	free((void *)(uintptr_t)packed.data);
	free((void *)(uintptr_t)again.data);
}

static void bytes_print_as_json(const ProtobufCMessageDescriptor *type, struct rt_bytes bytes)
{
	struct pr_buffer text = {0};
	if (pr_json_print(type, bytes, &text, NULL) == RT_OK) {
		json_t *root = json_loadb(
			text.data, text.size, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);
		RT_ASSERT(root != NULL);
		json_decref(root);
	}
	pr_buffer_clear(&text);
}

static void message_maps_to_json(struct rt_bytes text)
{
	char from[] = "webhook:github", fixed[] = "{\"entity\":\"a/"
						  "{key}\",\"command\":\"C\",\"data\":{\"v\":\"{"
						  "value?}\",\"w\":[\"{value.0.a?}\"]}}";
	Troupe__Inlets__Inlet inlet = TROUPE__INLETS__INLET__INIT;
	Troupe__Inlets__Message message = TROUPE__INLETS__MESSAGE__INIT;
	struct pr_buffer renamed = {0};
	struct rt_errinfo info;
	struct rt_arena arena;
	struct rt_bytes mapped;
	rt_arena_init(&arena, 0, 0);
	inlet.from = from;
	inlet.map = RT_MUST(rt_arena_copy(&arena, text.data, text.size));
	message.key = message.value = (ProtobufCBinaryData){text.size, (uint8_t *)inlet.map};
	const char *rules = ac_inlet_check(&inlet, &info) == RT_OK ? inlet.map : fixed;
	if (ac_inlet_apply(rt_text_trim(rt_bytes_str(rules)), &message, &arena, &mapped, &info) ==
			RT_OK &&
		mapped.size > 0) {
		pr_json_rename(mapped, rt_bytes_str("data"), rt_bytes_str(""), &renamed, &arena);
		mapped = pr_buffer_move(&renamed, &arena);
		RT_ASSERT(pr_json_make_line(&mapped, &info) == RT_OK);
	}
	pr_buffer_clear(&renamed);
	rt_arena_done(&arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size == 0) {
		return 0;
	}
	const ProtobufCMessageDescriptor *type =
		(data[0] & 1) != 0 ? &kinds__node__descriptor : &kinds__all__descriptor;
	struct rt_bytes rest = rt_bytes_of(data + 1, size - 1);
	if ((data[0] & 2) != 0) {
		bytes_print_as_json(type, rest);
	} else {
		text_goes_round(type, rest);
		message_maps_to_json(rest);
	}
	return 0;
}

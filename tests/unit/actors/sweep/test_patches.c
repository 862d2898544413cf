/* Paths, splices and patches together: a patched payload must be what jansson makes of the same change. */
#include <jansson.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "actors/sweep/fields.h"
#include "actors/sweep/splices.h"
#include "persistence/sweep/patch.h"
#include "persistence/sweep/sweep_range.h"
#include "proto/buffer_fields.h"
#include "proto/work.pb-c.h"
#include "runtime/base/random.h"

#define SEED   UINT64_C(20261229)
#define ROUNDS 3000u
#define OFFSET 7u

static struct rt_random dice;

static size_t below(size_t count)
{
	return (size_t)(rt_random_next(&dice) % count);
}

static struct rt_bytes encode(struct ps_record head, const struct ps_event_out *events)
{
	head.term = head.first_seq = 1;
	head.pid = head.pid.size > 0 ? head.pid : rt_bytes_str("order|1");
	const size_t size = ps_record_size(&head, events);
	uint8_t *bytes = malloc(size);
	ps_record_encode(bytes, &head, events);
	return rt_bytes_of(bytes, size);
}

/* A record with the payload twice. */
static struct rt_bytes record_of(struct rt_bytes payload)
{
	const struct rt_bytes tags[] = {rt_bytes_str("to:Ann"), rt_bytes_str("Annual")};
	const struct ps_event_out event = {rt_bytes_str("Placed"), 1, payload, tags, 2};
	return encode((struct ps_record){.kind = PS_KIND_COMMAND,
			      .event_count = 2,
			      .command_id = rt_bytes_str("id"),
			      .answer = rt_bytes_str("a reply"),
			      .content = 6,
			      .metadata = rt_bytes_str("{}")},
		(const struct ps_event_out[]){event, event});
}

static void add_patch(struct ps_patches *patches, const char *pid, struct rt_bytes record_patch)
{
	struct pr_buffer patch = {0};
	pr_buffer_bytes(&patch, 1, record_patch);
	const struct rt_bytes bytes = encode((struct ps_record){.kind = PS_KIND_PATCH,
						     .pid = rt_bytes_str(pid),
						     .answer = rt_bytes_of(patch.data, patch.size)},
		NULL);
	assert_true(ps_patches_add(patches, bytes));
	rt_bytes_free(bytes);
	pr_buffer_clear(&patch);
}

struct change {
	const ProtobufCMessageDescriptor *descriptor;
	const char *path, *json;
	struct ac_splices splices;
};

static void replace(void *arg, const struct ac_value *value)
{
	struct change *change = arg;
	struct pr_buffer insert = {0};
	assert_int_equal(ac_value_put_json(value, change->json, &insert, NULL), RT_OK);
	ac_splices_add(&change->splices, value->encoded, rt_bytes_of(insert.data, insert.size));
	pr_buffer_clear(&insert);
}

/* Changes the first event, which also loses its tag with "Ann". Returns the malloc'd record. */
static struct rt_bytes patched(
	struct rt_bytes bytes, struct change change, struct ps_patches *patches)
{
	struct ps_record record;
	struct ps_event event;
	struct rt_bytes out;
	ptrdiff_t growth;
	assert_int_equal(ps_record_decode(bytes, &record), RT_OK);
	struct rt_bytes rest = record.events;
	assert_true(ps_record_next_event(&rest, &event));
	ac_fields_find((struct ac_fields){event.payload, change.descriptor},
		rt_bytes_str(change.path), &(struct ac_fields_search){true, replace, &change});
	ac_splices_drop_tags(&change.splices, &event, rt_bytes_str("Ann"));
	const struct rt_bytes packed =
		ac_splices_pack(&change.splices, OFFSET, &record, false, &growth);
	add_patch(patches, "order|1", packed);
	assert_int_equal(ps_patches_apply(patches, OFFSET, bytes, &out, NULL), RT_OK);
	assert_int_equal(
		out.size, (size_t)((ptrdiff_t)bytes.size + growth) + (record.patches == 0 ? 3 : 0));
	rt_bytes_free(packed);
	ac_splices_done(&change.splices);
	return out;
}

/* Returns the first event's payload, and checks that the rest is as it should be. */
static struct rt_bytes payload_of(struct rt_bytes bytes, struct rt_bytes original)
{
	struct ps_record record;
	struct ps_event first, second;
	assert_int_equal(ps_record_decode(bytes, &record), RT_OK);
	assert_true(ps_record_next_event(&record.events, &first));
	assert_true(ps_record_next_event(&record.events, &second));
	assert_false(ps_event_has_tag(&first, rt_bytes_str("to:Ann")));
	assert_true(ps_event_has_tag(&first, rt_bytes_str("Annual")));
	assert_true(ps_event_has_tag(&second, rt_bytes_str("to:Ann")));
	assert_true(rt_bytes_equal(second.payload, original));
	assert_true(rt_bytes_is(record.metadata, "{}"));
	return first.payload;
}

/* ---- JSON ---- */

static const char *const keys[] = {"a", "b", "\xc3\xa9", "a\",:"};

static json_t *random_value(uint32_t depth)
{
	static const char *const texts[] = {"", "x", "\\", "\"},[", ":\xe2\x82\xac", "a"};
	const size_t kind = depth == 0 ? 0 : depth > 3 ? 2 + below(3) : below(5);
	json_t *value = kind == 0   ? json_object()
			: kind == 1 ? json_array()
			: kind == 2 ? json_string(texts[below(6)])
			: kind == 3 ? json_integer((json_int_t)below(1000) - 500)
				    : json_null();
	for (size_t left = kind < 2 ? below(5) : 0; left > 0; left--) {
		assert_int_equal(kind == 0 ? json_object_set_new(
						     value, keys[below(4)], random_value(depth + 1))
					   : json_array_append_new(value, random_value(depth + 1)),
			0);
	}
	return value;
}

static void set_in_model(json_t *value, const char *const *path, const char *json)
{
	for (size_t i = 0; i < json_array_size(value); i++) {
		set_in_model(json_array_get(value, i), path, json);
	}
	for (size_t i = 0; i < 4; i++) {
		if (json_object_get(value, keys[i]) == NULL ||
			(strcmp(*path, keys[i]) != 0 && strcmp(*path, "*") != 0)) {
			continue;
		}
		if (path[1] == NULL) {
			json_object_set_new(
				value, keys[i], json_loads(json, JSON_DECODE_ANY, NULL));
		} else {
			set_in_model(json_object_get(value, keys[i]), path + 1, json);
		}
	}
}

static void a_json_patch_changes_what_its_path_names_and_nothing_else(void **state)
{
	static const size_t styles[] = {JSON_COMPACT, JSON_ENSURE_ASCII, JSON_INDENT(2)};
	uint32_t changed = 0;
	(void)state;
	for (uint32_t round = 0; round < ROUNDS; round++) {
		const char *path[] = {keys[below(4)],
			below(2) == 0   ? NULL
			: below(3) == 0 ? "*"
					: keys[below(4)],
			NULL};
		char dotted[32], json[400];
		struct ps_patches patches = {0};
		json_t *model = random_value(0);
		char *text = json_dumps(model, styles[below(3)]);
		snprintf(dotted, sizeof(dotted), "%s%s%s", path[0], path[1] != NULL ? "." : "",
			path[1] != NULL ? path[1] : "");
		snprintf(json, sizeof(json), "[\"%0*d\"]", (int)below(200), 0);
		const struct rt_bytes before = record_of(rt_bytes_str(text));
		const struct rt_bytes after =
			patched(before, (struct change){.path = dotted, .json = json}, &patches);
		const struct rt_bytes payload = payload_of(after, rt_bytes_str(text));
		json_t *got = json_loadb((const char *)payload.data, payload.size, 0, NULL);
		set_in_model(model, path, json);
		if (!json_equal(got, model)) {
			fail_msg("round %u: %s in %s gives %.*s", round, dotted, text,
				RT_BYTES_ARG(payload));
		}
		changed += !rt_bytes_is(payload, text);
		json_decref(got);
		json_decref(model);
		free(text);
		rt_bytes_free(before);
		rt_bytes_free(after);
		ps_patches_done(&patches);
	}
	assert_true(changed > ROUNDS / 10);
}

/* ---- protobuf ---- */

static struct rt_bytes type_of(const char *last_type)
{
	struct pr_buffer json = {0};
	struct rt_bytes packed;
	pr_buffer_printf(&json,
		"{\"name\":\"t\",\"messages\":[{\"fields\":[{\"type\":\"x\"}]},{\"name\":\"m\","
		"\"fields\":"
		"[{\"name\":\"f\",\"type\":%s,\"number\":3}]}],\"code\":\"c\"}",
		last_type);
	assert_int_equal(pr_json_parse(&troupe__work__type__descriptor,
				 rt_bytes_of(json.data, json.size), &packed, NULL),
		RT_OK);
	pr_buffer_clear(&json);
	return packed;
}

static void the_lengths_of_nested_protobuf_messages_follow_a_change(void **state)
{
	static const int sizes[] = {1, 100, 118, 119, 127, 128, 16380, 16384};
	(void)state;
	for (size_t i = 0; i < 64; i++) {
		static char from[17000], to[17000];
		struct ps_patches patches = {0};
		snprintf(from, sizeof(from), "\"%0*d\"", sizes[i / 8], 1);
		snprintf(to, sizeof(to), "\"%0*d\"", sizes[i % 8], 2);
		const struct rt_bytes old = type_of(from), wanted = type_of(to),
				      before = record_of(old);
		const struct rt_bytes after = patched(before,
			(struct change){.descriptor = &troupe__work__type__descriptor,
				.path = "messages.1.fields.type",
				.json = to},
			&patches);
		assert_true(rt_bytes_equal(payload_of(after, old), wanted));
		const struct rt_bytes all[] = {old, wanted, before, after};
		for (size_t k = 0; k < 4; k++) {
			rt_bytes_free(all[k]);
		}
		ps_patches_done(&patches);
	}
}

/* ---- patches ---- */

static void patches_apply_once_and_in_their_order(void **state)
{
	const struct rt_bytes payload = rt_bytes_str("{\"a\":\"Ann\",\"b\":\"Bob\"}");
	struct ps_patches patches = {0};
	struct rt_bytes both, again;
	(void)state;
	const struct rt_bytes before = record_of(payload);
	const struct rt_bytes once =
		patched(before, (struct change){.path = "a", .json = "1"}, &patches);
	const struct rt_bytes twice =
		patched(once, (struct change){.path = "b", .json = "2"}, &patches);
	assert_true(rt_bytes_is(payload_of(twice, payload), "{\"a\":1,\"b\":2}"));
	assert_int_equal(ps_patches_apply(&patches, OFFSET, before, &both, NULL), RT_OK);
	assert_true(rt_bytes_equal(both, twice));
	assert_int_equal(ps_patches_apply(&patches, OFFSET, twice, &again, NULL), RT_OK);
	assert_int_equal(again.size, 0);
	assert_int_equal(ps_patches_apply(&patches, OFFSET + 1, before, &again, NULL), RT_OK);
	assert_int_equal(again.size, 0);
	const struct rt_bytes all[] = {before, once, twice, both};
	for (size_t k = 0; k < 4; k++) {
		rt_bytes_free(all[k]);
	}
	ps_patches_done(&patches);
}

static void a_damaged_patch_gives_an_error_or_a_whole_record(void **state)
{
	const struct rt_bytes before = record_of(rt_bytes_str("{\"a\":\"Ann\"}"));
	uint32_t refused = 0;
	(void)state;
	for (uint32_t round = 0; round < ROUNDS; round++) {
		Troupe__Splice splice = TROUPE__SPLICE__INIT, *splices[] = {&splice, &splice};
		Troupe__RecordPatch patch = TROUPE__RECORD_PATCH__INIT;
		struct ps_patches patches = {0};
		struct ps_record record;
		struct rt_bytes after;
		uint8_t insert[] = {(uint8_t)below(256), (uint8_t)below(256)};
		splice.keep = round % 7 == 0 ? UINT32_MAX : (uint32_t)below(100);
		splice.drop = round % 5 == 0 ? UINT32_MAX : (uint32_t)below(3);
		splice.insert = (ProtobufCBinaryData){below(3), insert};
		patch.offset = OFFSET;
		patch.splices = splices;
		patch.n_splices = 1 + below(2);
		const struct rt_bytes packed = pr_pack(&patch.base);
		add_patch(&patches, round % 11 == 0 ? "order|2" : "order|1", packed);
		if (ps_patches_apply(&patches, OFFSET, before, &after, NULL) == RT_OK) {
			assert_true(round % 5 != 0 && round % 7 != 0 && round % 11 != 0);
			assert_int_equal(ps_record_decode(after, &record), RT_OK);
			assert_int_equal(record.event_count, 2);
		} else {
			refused++;
		}
		rt_bytes_free(after);
		rt_bytes_free(packed);
		ps_patches_done(&patches);
	}
	assert_true(refused < ROUNDS);
	rt_bytes_free(before);
}

static void a_stripped_record_keeps_its_events_and_id_but_no_reply_or_hash(void **state)
{
	struct ps_sweep_range range = {.from = 1, .upto = OFFSET};
	struct ps_sweep_edit edit = {
		.offset = OFFSET, .bytes = record_of(rt_bytes_str("{}")), .range = &range};
	struct pr_buffer out = {0};
	struct ps_record stripped;
	(void)state;
	ps_sweep_range_strip(&range, OFFSET);
	assert_int_equal(ps_record_decode(edit.bytes, &edit.record), RT_OK);
	ps_sweep_edit_judge(&edit);
	ps_sweep_rewrite(&edit, 9, &out);
	assert_int_equal(ps_record_decode(rt_bytes_of(out.data, out.size), &stripped), RT_OK);
	assert_true(rt_bytes_equal(stripped.events, edit.record.events));
	assert_true(rt_bytes_is(stripped.command_id, "id") && rt_bytes_is(stripped.metadata, "{}"));
	assert_true(stripped.answer.size == 0 && stripped.content == 0);
	assert_true(stripped.stripped == PS_STRIPPED_REPLY && stripped.needs_sweep == 9);
	assert_int_equal(ps_sweep_range_effect(&range, OFFSET, &stripped), PS_SWEEP_KEEPS);
	rt_bytes_free(edit.bytes);
	pr_buffer_clear(&out);
	ps_sweep_range_done(&range);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_json_patch_changes_what_its_path_names_and_nothing_else),
		cmocka_unit_test(the_lengths_of_nested_protobuf_messages_follow_a_change),
		cmocka_unit_test(patches_apply_once_and_in_their_order),
		cmocka_unit_test(a_damaged_patch_gives_an_error_or_a_whole_record),
		cmocka_unit_test(a_stripped_record_keeps_its_events_and_id_but_no_reply_or_hash),
	};
	rt_random_seed(&dice, SEED);
	return cmocka_run_group_tests(tests, NULL, NULL);
}

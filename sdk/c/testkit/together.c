/* together.c - commands that a test sends together. All are decided first, in the order of their
 * entities as on a node, and take effect only if none refuses. */
#include <inttypes.h>

#include "actors/catalog/never_alone.h"
#include "sdk/c/testkit/test.h"

/* This weak symbol is NULL unless the test is linked with a module's source that defines it. */
extern const struct troupe_never_alone troupe_never_alone[] __attribute__((weak));

void tk_never_alone_load(struct troupe_test *test)
{
	for (const struct troupe_never_alone *at = troupe_never_alone;
		at != NULL && at->type != NULL; at++) {
		const struct troupe_never_alone one[] = {*at, {0}};
		struct rt_errinfo info = {0};
		if (ac_registry_find(test->registry, rt_bytes_str(at->type)) != NULL) {
			tk_must(ac_registry_add_never_alone(test->registry, one, &info), &info);
		}
	}
}

struct rt_bytes tk_together_pack(
	struct troupe_test *test, const struct troupe_part *parts, size_t count)
{
	const char *defect = ac_parts_defect(parts, count);
	if (defect != NULL) {
		tk_fail("this step %s", defect);
	}
	const struct rt_bytes packed = ac_parts_pack(parts, count);
	const struct rt_bytes copy = rt_bytes_of(tk_copy(test, packed), packed.size);
	rt_bytes_free(packed);
	return copy;
}

static struct tk_call together_part_call(
	struct troupe_test *test, struct tk_call shared, const struct pr_part *part)
{
	shared.type = tk_copy(test, part->type);
	shared.id = tk_copy(test, part->id);
	shared.name = tk_copy(test, part->name);
	shared.payload = part->payload;
	return shared;
}

rt_err tk_together_call(struct troupe_test *test, const struct tk_call *call,
	struct tk_together *out, struct rt_errinfo *info)
{
	struct pr_parts parts;
	RT_TRY(ac_parts_check(call->payload, &parts, info));
	struct troupe_http_answer *answers = tk_alloc(test, parts.count * sizeof(*answers));
	struct tk_call shared = {
		.wants_defaults = call->wants_defaults, .may_be_alone = true, .is_trial = true};
	if (test->command_id.size == 0) {
		shared.command_id = tk_format(test, "c-%" PRIu64, ++test->commands);
	}
	for (const struct pr_part *part = parts.at; part < parts.at + parts.count; part++) {
		const struct tk_call trial = together_part_call(test, shared, part);
		*out = (struct tk_together){.refused_part = part->index};
		RT_TRY(tk_entity_call(test, &trial, &out->answer, info));
		if (out->answer.refused) {
			return RT_OK;
		}
		shared.together_events += out->answer.events;
	}
	shared.is_trial = false;
	shared.together = tk_format(test, "%032" PRIx64, ++test->transactions);
	for (const struct pr_part *part = parts.at; part < parts.at + parts.count; part++) {
		const struct tk_call real = together_part_call(test, shared, part);
		tk_must(tk_entity_call(test, &real, &answers[part->index], info), info);
	}
	*out = (struct tk_together){.answer = answers[0], .parts = answers};
	out->answer.events = shared.together_events;
	return RT_OK;
}

void troupe_when_together(struct troupe_test *test, const struct troupe_part *parts, size_t count)
{
	const struct tk_call call = {.payload = tk_together_pack(test, parts, count)};
	struct rt_errinfo info = {0};
	struct tk_together result = {0};
	tk_begin_when(test);
	tk_must(tk_together_call(test, &call, &result, &info), &info);
	if (result.parts == NULL) {
		test->answer = result.answer;
		test->refused_part = (int)result.refused_part;
		return;
	}
	for (struct tk_entity *entity = test->entities; entity != NULL; entity = entity->next) {
		entity->answer = test->answer;
	}
	for (size_t i = 0; i < count; i++) {
		tk_entity_of(test, parts[i].type, parts[i].id)->answer = result.parts[i];
	}
	test->is_per_entity = true;
	test->answer = test->entity != NULL ? test->entity->answer : result.answer;
}

void troupe_then_part_refused(struct troupe_test *test, size_t index, const char *text)
{
	const char *refusal = troupe_test_refusal(test);
	tk_expect("the result differs", tk_format(test, "part %zu refused: %s", index, text),
		test->refused_part < 0
			? "no part refused"
			: tk_format(test, "part %d refused: %s", test->refused_part, refusal));
}

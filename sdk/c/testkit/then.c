/* then.c - the assertions about what the last `when` step did to an entity. */
#include "sdk/c/testkit/test.h"

const char *troupe_test_refusal(struct troupe_test *test)
{
	if (!test->has_run) {
		tk_fail("this step needs a result: call a troupe_when function first");
	}
	return test->answer.refused || !test->answer.found ? test->answer.error : NULL;
}

const ProtobufCMessage *troupe_test_reply(struct troupe_test *test)
{
	return test->answer.message;
}

/* Returns the chosen entity's next new event from log index *at on, or NULL. Advances *at. */
static const ProtobufCMessage *then_next_event(struct troupe_test *test, size_t *at)
{
	struct tk_entity *entity = tk_entity_chosen(test);
	while (*at < test->log_count) {
		const struct tk_event *event = &test->log[(*at)++];
		if (event->entity == entity && !event->is_past) {
			return tk_event_read(entity, &event->stored).message;
		}
	}
	return NULL;
}

const ProtobufCMessage *troupe_test_event(struct troupe_test *test, size_t index)
{
	size_t at = test->before;
	const ProtobufCMessage *event = then_next_event(test, &at);
	for (; event != NULL && index > 0; index--) {
		event = then_next_event(test, &at);
	}
	return event == NULL ? NULL : tk_unpack(test, event->descriptor, tk_pack(test, event));
}

static void then_add_event(
	struct troupe_test *test, struct pr_buffer *text, const ProtobufCMessage *event)
{
	pr_buffer_str(text, text->size > 0 ? ", " : "");
	pr_buffer_str(text, tk_show(test, event));
}

static const char *then_result(struct troupe_test *test)
{
	struct pr_buffer text = {0};
	const ProtobufCMessage *event;
	if (troupe_test_refusal(test) != NULL) {
		return tk_format(test, "refused: %s", test->answer.error);
	}
	for (size_t at = test->before; (event = then_next_event(test, &at)) != NULL;) {
		then_add_event(test, &text, event);
	}
	return text.size == 0 ? "no events" : tk_take(test, &text);
}

void troupe_then_events(struct troupe_test *test, const ProtobufCMessage *const *events)
{
	struct pr_buffer text = {0};
	for (; *events != NULL; events++) {
		then_add_event(test, &text, *events);
	}
	tk_expect("the result differs", text.size == 0 ? "no events" : tk_take(test, &text),
		then_result(test));
}

void troupe_then_accepted(struct troupe_test *test, size_t event_count)
{
	size_t count = 0;
	for (size_t at = test->before; then_next_event(test, &at) != NULL;) {
		count++;
	}
	if (troupe_test_refusal(test) != NULL || count != event_count) {
		tk_expect("the result differs",
			tk_format(test, "%zu event%s", event_count, event_count == 1 ? "" : "s"),
			then_result(test));
	}
}

void troupe_then_refused(struct troupe_test *test, const char *text)
{
	tk_expect("the result differs", tk_format(test, "refused: %s", text), then_result(test));
}

void troupe_then_deleted(struct troupe_test *test)
{
	const struct tk_entity *entity = tk_entity_chosen(test);
	if (!entity->is_deleted) {
		tk_fail("%s/%s is not deleted", entity->aggregate->name, entity->id);
	}
}

void troupe_then_reply(struct troupe_test *test, const ProtobufCMessage *reply)
{
	const char *refusal = troupe_test_refusal(test);
	tk_expect(refusal == NULL ? "the reply differs"
				  : tk_format(test, "the reply differs (refused: %s)", refusal),
		tk_show(test, reply), tk_show(test, test->answer.message));
}

void troupe_then_tags(struct troupe_test *test, const char *tags)
{
	const struct tk_entity *entity = tk_entity_chosen(test);
	struct pr_buffer text = {0};
	if (entity->end == 0) {
		tk_fail("%s/%s has no events", entity->aggregate->name, entity->id);
	}
	const struct ac_projection_event *event = &test->log[entity->end - 1].stored;
	for (size_t i = 0; i < event->tag_count; i++) {
		pr_buffer_printf(&text, "%s%s", i > 0 ? " " : "", event->tags[i]);
	}
	tk_expect("the tags differ", tags, tk_take(test, &text));
}

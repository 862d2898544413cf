/* effects.c - effects in a test. No HTTP request is made; the test decides how each effect ends. */
#include "actors/module/plans.h"
#include "proto/utf8.h"
#include "proto/work.pb-c.h"
#include "runtime/base/text.h"
#include "sdk/c/testkit/test.h"

static const Troupe__Work__Effect *effect_unpack(struct troupe_test *test, struct rt_bytes what)
{
	return (const void *)tk_unpack(test, &troupe__work__effect__descriptor, what);
}

/* Returns the effect's body unchanged if it is text, and otherwise in base64. */
static const char *effect_show_body(struct troupe_test *test, const Troupe__Work__Effect *effect)
{
	struct rt_bytes body = rt_bytes_of(effect->body.data, effect->body.len);
	struct pr_buffer text = {0};
	if (body.size == 0 || (memchr(body.data, 0, body.size) == NULL && pr_utf8_valid(body))) {
		return tk_copy(test, body);
	}
	pr_buffer_str(&text, "base64 ");
	pr_buffer_json_base64(&text, body);
	return tk_take(test, &text);
}

const char *tk_effect_show(struct troupe_test *test, struct rt_bytes what)
{
	Troupe__Work__Effect rest = *effect_unpack(test, what);
	const char *body = effect_show_body(test, &rest);
	rest.body.len = 0;
	return tk_format(
		test, "%s %s %s (%s)", rest.method, rest.url, body, tk_show(test, &rest.base));
}

void tk_effect_expect(struct troupe_test *test, const struct tk_request *expected,
	const char *whose, struct rt_bytes what)
{
	const Troupe__Work__Effect *effect = effect_unpack(test, what);
	tk_expect("the effect differs",
		tk_format(test, "%s%s %s", expected->whose, expected->method, expected->url),
		what.size == 0 ? whose
			       : tk_format(test, "%s%s %s", whose, effect->method, effect->url));
	if (expected->body != NULL) {
		tk_expect_json("the body differs", expected->body, effect_show_body(test, effect));
	}
}

void troupe_then_effect(
	struct troupe_test *test, const char *method, const char *url, const char *body)
{
	const struct tk_plan *plan = TAILQ_FIRST(&tk_entity_chosen(test)->effects);
	tk_effect_expect(test,
		&(struct tk_request){"", method != NULL ? method : "POST", url, body},
		plan == NULL ? "no effect" : "",
		plan == NULL ? rt_bytes_str("") : plan->timer.what);
}

void troupe_then_no_effects(struct troupe_test *test)
{
	const struct troupe_effect *effect = troupe_test_effect(test, 0);
	if (effect != NULL) {
		tk_expect("an effect is pending", "no effect",
			tk_format(test, "%s %s", effect->method, effect->url));
	}
}

const struct troupe_effect *troupe_test_effect(struct troupe_test *test, size_t index)
{
	struct tk_entity *entity = tk_entity_chosen(test);
	const struct tk_plan *plan = TAILQ_FIRST(&entity->effects);
	for (; plan != NULL && index > 0; index--) {
		plan = TAILQ_NEXT(plan, of_entity);
	}
	if (plan == NULL) {
		return NULL;
	}
	const Troupe__Work__Effect *kept = effect_unpack(test, plan->timer.what);
	const char **headers = tk_alloc(test, (kept->n_headers + 1) * sizeof(*headers));
	uint32_t *done = tk_alloc(test, (kept->n_done + 1) * sizeof(*done));
	for (size_t i = 0; i < kept->n_headers; i++) {
		headers[i] = kept->headers[i];
	}
	for (size_t i = 0; i < kept->n_done; i++) {
		done[i] = kept->done[i];
	}
	struct troupe_effect *effect = tk_alloc(test, sizeof(*effect));
	*effect = (struct troupe_effect){.method = kept->method,
		.url = kept->url,
		.headers = headers,
		.body = tk_copy(test, rt_bytes_of(kept->body.data, kept->body.len)),
		.body_size = kept->body.len,
		.done = kept->n_done > 0 ? done : NULL,
		.tries = kept->tries,
		.timeout_ms = kept->timeout_ms,
		.within_ms = kept->within_ms};
	if (plan->timer.command.size > 0) {
		const struct troupe_command_type *type =
			&entity->aggregate
				 ->commands[ac_type_command(entity->type, plan->timer.command)];
		effect->command = type->name;
		effect->message = tk_unpack(test, type->message, plan->timer.payload);
	}
	return effect;
}

/* ---- the outcome of an effect ---- */
static bool effect_is_done(const struct troupe_effect *effect, uint32_t status)
{
	const uint32_t *done = effect->done;
	while (done != NULL && *done != 0 && *done != status) {
		done++;
	}
	return done == NULL ? status / 100 == 2 : *done != 0;
}

static struct ac_outcome effect_outcome_of(struct troupe_test *test,
	const struct troupe_effect *effect, const struct troupe_effect_end *end)
{
	bool ok = effect_is_done(effect, end->status);
	if (ok && end->error != NULL) {
		tk_fail("the status %u counts as done (a success), so `error` must not be set",
			end->status);
	}
	const char *error = ok                   ? ""
			    : end->error != NULL ? end->error
			    : end->status == 0
				    ? "no answer"
				    : tk_format(test, "the answer has the status %u", end->status);
	return (struct ac_outcome){.ok = ok,
		.status = end->status,
		.tries = end->tries != 0 ? end->tries : 1,
		.body = rt_text_truncate(
			rt_bytes_str(end->body != NULL ? end->body : ""), AC_ANSWER_BODY_MAX),
		.error = rt_bytes_str(error)};
}

void troupe_when_effect_ends(struct troupe_test *test, const struct troupe_effect_end *end)
{
	struct tk_entity *entity = tk_entity_chosen(test);
	const struct troupe_effect *effect = troupe_test_effect(test, 0);
	if (effect == NULL) {
		tk_fail("no effect of %s/%s is pending", entity->aggregate->name, entity->id);
	}
	const struct troupe_effect_end done = {
		.status = effect->done != NULL ? *effect->done : 200};
	const struct ac_outcome outcome =
		effect_outcome_of(test, effect, end != NULL ? end : &done);
	struct tk_plan *plan = TAILQ_FIRST(&entity->effects);
	TAILQ_REMOVE(&entity->effects, plan, of_entity);
	tk_begin_when(test);
	if (effect->command != NULL) {
		tk_plan_fire(plan,
			ac_outcome_payload(entity->type, &plan->timer, &outcome, &test->arena),
			&test->answer);
	}
}

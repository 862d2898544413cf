#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/examples/account/account.pb-c.h"
#include "tests/support/readbed.h"

/* ---- a model of accounts that cannot take a deposit of 666 ---- */
#define FORBIDDEN 666

struct bank {
	int64_t accounts, deposits, sum;
};

static void *open_bank(void)
{
	return calloc(1, sizeof(struct bank));
}

static void close_bank(void *state)
{
	free(state);
}

static bool apply(void *state, const struct troupe_view_event *event)
{
	struct bank *bank = state;
	if (event->message->descriptor == &account__money_deposited__descriptor) {
		const Account__MoneyDeposited *deposited = (const void *)event->message;
		bank->deposits++;
		bank->sum += deposited->amount;
		return deposited->amount != FORBIDDEN;
	}
	bank->accounts += event->seq == 1;
	return true;
}

static enum troupe_model_answer answer(const void *state, uint32_t query,
	const struct troupe_parameters *parameters, struct troupe_text *out)
{
	const struct bank *bank = state;
	if (query == 0) {
		troupe_text_printf(out, "{\"accounts\":%lld,\"deposits\":%lld,\"sum\":%lld,",
			(long long)bank->accounts, (long long)bank->deposits, (long long)bank->sum);
		troupe_text_printf(out,
			"\"lag\":%llu,\"position\":", (unsigned long long)troupe_text_lag_ms(out));
		troupe_text_position(out);
		troupe_text_add(out, "}", 1);
		return TROUPE_MODEL_OK;
	}
	int64_t times = troupe_parameter_integer(parameters, "times", 1);
	const char *word = troupe_parameter_text(parameters, "word", "none");
	if (times == 0) {
		troupe_text_printf(out, "no %s", word);
		return TROUPE_MODEL_NOT_FOUND;
	}
	if (times < 0) {
		troupe_text_printf(out, "times must be above 0");
		return TROUPE_MODEL_INVALID;
	}
	for (int64_t i = 0; i < times; i++) {
		troupe_text_string(out, word);
	}
	return TROUPE_MODEL_OK;
}

static const char *const types[] = {"account", NULL};
static const char *const queries[] = {"totals", "repeat", NULL};
static const struct troupe_model bank_model = {.name = "bank",
	.types = types,
	.queries = queries,
	.open = open_bank,
	.close = close_bank,
	.apply = apply,
	.answer = answer};
static const struct troupe_model *const models[] = {&bank_model, NULL};
static const struct troupe_application application = {.name = "bank", .models = models};

/* ---- */
static void open_bed(struct readbed *bed)
{
	static const struct troupe_projection *const none[] = {NULL};
	readbed_open(bed, none);
	assert_err(ac_registry_add_application(bed->registry, &application, &bed->info), RT_OK);
}

/* Nothing of the other one is left. */
static void begins_anew_with_another_history(void **state)
{
	(void)state;
	struct readbed bed;
	open_bed(&bed);
	readbed_deposit_many(&bed, 300, 7, 5);
	readbed_start(&bed, NULL);
	readbed_wait_status(&bed, "bank", "\"caughtUp\":true");
	assert_err(readbed_ask(&bed, "bank", "totals", "", ""), RT_OK);
	assert_int_equal(readbed_number(&bed, "sum"), 1500);
	readbed_begin_anew(&bed);
	readbed_do(&bed, "a", "Open", "{}");
	readbed_do(&bed, "a", "Deposit", "{\"amount\":3}");
	readbed_wait_status(&bed, "bank", "\"applied\":2,");
	assert_err(readbed_ask(&bed, "bank", "totals", "", bed.position), RT_OK);
	assert_int_equal(readbed_number(&bed, "accounts"), 1);
	assert_int_equal(readbed_number(&bed, "sum"), 3);
	readbed_done(&bed);
}

static void builds_itself_and_follows(void **state)
{
	(void)state;
	struct readbed bed;
	char end[256];
	open_bed(&bed);
	readbed_deposit_many(&bed, 3000, 7, 5);
	readbed_at_end(&bed, end, sizeof(end));
	for (int start = 0; start < 2; start++) {
		readbed_start(&bed, NULL);
		readbed_wait_status(&bed, "bank", "\"caughtUp\":true");
		assert_err(readbed_ask(&bed, "bank", "totals", "", end), RT_OK);
		assert_int_equal(readbed_number(&bed, "accounts"), 7);
		assert_int_equal(readbed_number(&bed, "sum"), 15000 + 50 * start);
		for (int i = 1; i <= 10 && start == 0; i++) {
			readbed_do(&bed, "p1", "Deposit", "{\"amount\":5}");
			assert_err(readbed_ask(&bed, "bank", "totals", "", bed.position), RT_OK);
			assert_int_equal(readbed_number(&bed, "sum"), 15000 + 5 * i);
			assert_int_equal(readbed_number(&bed, "lag"), 0);
		}
		assert_true(ac_projections_caught_up(bed.projections));
		readbed_stop(&bed);
	}
	readbed_done(&bed);
}

static void an_answer_is_a_position_to_ask_for(void **state)
{
	(void)state;
	struct readbed bed;
	open_bed(&bed);
	readbed_start(&bed, NULL);
	readbed_do(&bed, "a", "Open", "{}");
	assert_err(readbed_ask(&bed, "bank", "totals", "", bed.position), RT_OK);
	char *token = strstr(bed.text.data, "\"position\":\"");
	assert_non_null(token);
	token = strdup(token + strlen("\"position\":\""));
	assert_non_null(token);
	*strchr(token, '"') = '\0';
	assert_err(readbed_ask(&bed, "bank", "totals", "", token), RT_OK);
	free(token);
	const struct ac_projection_query late = {
		.query = "totals", .position = "0:1000000", .timeout_ms = 30};
	assert_err(
		readbed_query(bed.projections, "bank", &late, &bed.text, &bed.info), RT_E_TIMEOUT);
	assert_err(ac_projections_reached(bed.projections, "bank",
			   &(struct ac_projection_query){.position = "0:1000000"}, &bed.info),
		RT_E_AGAIN);
	assert_err(ac_projections_reached(bed.projections, "bank",
			   &(struct ac_projection_query){.position = "soon"}, &bed.info),
		RT_E_INVAL);
	readbed_done(&bed);
}

/* Whoever asks in its first moment, which is over soon, is to wait and not to be sent away. */
static void is_not_unavailable_while_it_starts(void **state)
{
	(void)state;
	struct readbed bed;
	open_bed(&bed);
	readbed_start(&bed, NULL);
	rt_err err = RT_E_AGAIN;
	while (err == RT_E_AGAIN) {
		err = ac_projections_reached(bed.projections, "bank",
			&(struct ac_projection_query){.position = ""}, &bed.info);
	}
	assert_err(err, RT_OK);
	readbed_done(&bed);
}

static void names_what_is_wrong(void **state)
{
	(void)state;
	struct readbed bed;
	open_bed(&bed);
	readbed_start(&bed, NULL);
	readbed_wait_status(&bed, "bank", "\"state\":\"running\"");
	assert_err(readbed_ask(&bed, "bank", "none", "", ""), RT_E_NOTFOUND);
	assert_string_equal(
		bed.text.data, "model bank has no query \"none\"; it has totals, repeat");
	assert_err(readbed_ask(&bed, "bank", "repeat", "{\"times\":\"2\",\"word\":\"a\\\"\"}", ""),
		RT_OK);
	assert_string_equal(bed.text.data, "\"a\\\"\"\"a\\\"\"");
	assert_err(readbed_ask(&bed, "bank", "repeat", "{\"times\":0,\"word\":\"x\"}", ""),
		RT_E_NOTFOUND);
	assert_string_equal(bed.text.data, "no x");
	assert_err(readbed_ask(&bed, "bank", "repeat", "{\"times\":-1}", ""), RT_E_INVAL);
	assert_string_equal(bed.text.data, "times must be above 0");
	assert_err(readbed_ask(&bed, "bank", "repeat", "{\"times\":\"two\"}", ""), RT_E_INVAL);
	assert_string_equal(bed.text.data, "parameter times: expected a whole number");
	assert_err(readbed_ask(&bed, "bank", "repeat", "{\"times\":\"-\"}", ""), RT_E_INVAL);
	assert_string_equal(bed.text.data, "parameter times: expected a whole number");
	assert_err(readbed_ask(&bed, "bank", "repeat", "{\"word\":5}", ""), RT_E_INVAL);
	assert_err(readbed_ask(&bed, "bank", "repeat", "[]", ""), RT_E_INVAL);
	static const char *const verbs[] = {"pause", "resume", "reset", "rebuild"};
	for (size_t i = 0; i < sizeof(verbs) / sizeof(verbs[0]); i++) {
		assert_err(readbed_call(&bed, verbs[i], "bank", NULL), RT_E_INVAL);
		assert_non_null(strstr(bed.text.data, "bank is a model in memory"));
	}
	readbed_done(&bed);
}

static void stops_at_an_event_that_it_cannot_take(void **state)
{
	(void)state;
	struct readbed bed;
	open_bed(&bed);
	readbed_start(&bed, NULL);
	readbed_do(&bed, "a", "Open", "{}");
	readbed_do(&bed, "a", "Deposit", "{\"amount\":666}");
	readbed_wait_status(&bed, "bank", "\"state\":\"stopped\"");
	assert_non_null(strstr(bed.text.data, "stopped at account/a event 2 (MoneyDeposited)"));
	assert_err(readbed_ask(&bed, "bank", "totals", "", ""), RT_E_UNAVAILABLE);
	assert_non_null(strstr(bed.text.data, "account/a event 2"));
	assert_err(readbed_ask(&bed, "bank", "totals", "", bed.position), RT_E_UNAVAILABLE);
	assert_true(ac_projections_caught_up(bed.projections));
	readbed_done(&bed);
}

/* Deposits are applied under the eyes of those who ask: what they see adds up. */
struct asker {
	struct readbed *bed;
	uv_thread_t thread;
	int wrong, asked;
};

static void ask_on(void *arg)
{
	struct asker *asker = arg;
	struct pr_buffer text = {0};
	struct rt_errinfo info;
	const struct ac_projection_query question = {
		.query = "totals", .position = "", .timeout_ms = 30000};
	long long deposits = 0;
	while (deposits < 5000) {
		long long accounts = 0;
		long long sum = 0;
		rt_err err =
			readbed_query(asker->bed->projections, "bank", &question, &text, &info);
		pr_buffer_add(&text, "", 1);
		int read = sscanf(text.data, "{\"accounts\":%lld,\"deposits\":%lld,\"sum\":%lld",
			&accounts, &deposits, &sum);
		asker->wrong += err != RT_OK || read != 3 || sum != deposits * 3;
		asker->asked++;
	}
	pr_buffer_clear(&text);
}

static void answers_between_events(void **state)
{
	(void)state;
	struct readbed bed;
	struct asker askers[3];
	open_bed(&bed);
	readbed_start(&bed, NULL);
	for (size_t i = 0; i < 3; i++) {
		askers[i] = (struct asker){.bed = &bed};
		assert_int_equal(uv_thread_create(&askers[i].thread, ask_on, &askers[i]), 0);
	}
	readbed_deposit_many(&bed, 5000, 50, 3);
	for (size_t i = 0; i < 3; i++) {
		uv_thread_join(&askers[i].thread);
		assert_int_equal(askers[i].wrong, 0);
		assert_true(askers[i].asked > 0);
	}
	readbed_done(&bed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(builds_itself_and_follows),
		cmocka_unit_test(begins_anew_with_another_history),
		cmocka_unit_test(an_answer_is_a_position_to_ask_for),
		cmocka_unit_test(is_not_unavailable_while_it_starts),
		cmocka_unit_test(names_what_is_wrong),
		cmocka_unit_test(stops_at_an_event_that_it_cannot_take),
		cmocka_unit_test(answers_between_events),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}

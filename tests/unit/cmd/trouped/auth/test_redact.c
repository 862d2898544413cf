/* Threads: one. */
#include "cmd/trouped/auth/auth_core.h"
#include "tests/support/test.h"

/* Each section has a marker of its own, in capitals. */
static const char status[] =
	"{\"attention\":[\"TIMER\",\"ALERT\",\"a node is down\"],\"troubles\":["
	"{\"kind\":\"timers_stuck\",\"text\":\"TIMER\"},{\"kind\":\"of_tomorrow\",\"text\":"
	"\"ALERT\"},"
	"{\"kind\":\"node_down\",\"text\":\"a node is "
	"down\"}],\"version\":\"1.2.3\",\"added\":[\"FIELD\"],"
	"\"store\":{\"id\":\"00ff\",\"failure\":\"\"},\"workers\":[{\"events\":7,"
	"\"timers\":{\"name\":\"TIMER\",\"error\":\"TIMER\"},"
	"\"quarantined\":[{\"entity\":\"ENTITY\",\"why\":\"ENTITY\"}]}],"
	"\"workerTypes\":[{\"name\":\"job\",\"lastDefect\":\"DEFECT\"}],"
	"\"projections\":[{\"name\":\"a\",\"rebuild\":{\"error\":\"VIEW\"}}],\"consumers\":["
	"{\"name\":\"a\",\"kind\":\"process\",\"error\":\"PROCESS\"},"
	"{\"name\":\"b\",\"kind\":\"process\",\"error\":\"OTHER\"}]}";
static const char *const markers[] = {
	"TIMER", "ALERT", "FIELD", "ENTITY", "DEFECT", "VIEW", "PROCESS", "OTHER"};

/* The caller frees the text, which ends with a NUL. */
static struct pr_buffer redacted(const char *given, const char *right)
{
	struct td_auth *auth = calloc(1, sizeof(*auth));
	char *rights[] = {(char *)(uintptr_t)"status", (char *)(uintptr_t)right};
	Troupe__Access__Token token = TROUPE__ACCESS__TOKEN__INIT;
	struct pr_buffer text = {0};
	token.rights = rights;
	token.n_rights = 2;
	pr_buffer_str(&text, given);
	td_auth_redact_status(&(struct td_caller){.principal = td_principal_new(
							  auth, &token, &auth->tokens.newest)},
		&text);
	pr_buffer_add(&text, "", 1);
	td_principals_free(auth);
	free(auth);
	return text;
}

static void assert_sees(const char *right, const char *expected)
{
	struct pr_buffer text = redacted(status, right);
	for (size_t i = 0; i < sizeof(markers) / sizeof(markers[0]); i++) {
		if ((strstr(text.data, markers[i]) != NULL) !=
			(strstr(expected, markers[i]) != NULL)) {
			fail_msg("\"%s\" and %s: %s", right, markers[i], text.data);
		}
	}
	assert_non_null(strstr(text.data, "\"a node is down\"],\"troubles\""));
	assert_non_null(strstr(text.data, "\"version\":\"1.2.3\""));
	assert_non_null(
		strstr(text.data, "{\"id\":\"00ff\",\"failure\":\"\"},\"workers\":[{\"events\":7"));
	pr_buffer_clear(&text);
}

static void each_permission_opens_its_own_section_and_what_is_new_is_closed(void **unused)
{
	(void)unused;
	assert_sees("status", "");
	assert_sees("timers", "TIMER");
	assert_sees("process a", "PROCESS");
	assert_sees("projection a", "VIEW");
	assert_sees("work job", "DEFECT");
	assert_sees("events job/ann", "");
	assert_sees("events job", "DEFECT");
	assert_sees("read", "DEFECT ENTITY");
	assert_sees("operate", "TIMER ALERT FIELD ENTITY DEFECT VIEW PROCESS OTHER");
}

static void the_text_of_damage_needs_the_permission_cluster(void **unused)
{
	(void)unused;
	const char *given = "{\"troubles\":[{\"kind\":\"data_damaged\",\"text\":\"SECRET\"}]}";
	struct pr_buffer narrow = redacted(given, "status"), wide = redacted(given, "cluster");
	assert_null(strstr(narrow.data, "SECRET"));
	assert_non_null(strstr(wide.data, "SECRET"));
	pr_buffer_clear(&narrow);
	pr_buffer_clear(&wide);
}

static void what_cannot_be_parsed_is_not_shown(void **unused)
{
	(void)unused;
	struct pr_buffer text = redacted("{\"error\":\"SECRET", "status");
	assert_string_equal(text.data, "{}");
	pr_buffer_clear(&text);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_permission_opens_its_own_section_and_what_is_new_is_closed),
		cmocka_unit_test(the_text_of_damage_needs_the_permission_cluster),
		cmocka_unit_test(what_cannot_be_parsed_is_not_shown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}

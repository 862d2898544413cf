/* Threads: one. */
#include <string.h>

#include "cmd/examples/notes/text.h"
#include "tests/support/test.h"

static const char *check(const char *subject, char out[NOTES_SUBJECT_SIZE], const char **out_field)
{
	const struct notes_text note = {subject, "", ""};
	return notes_text_check(&note, out, out_field);
}

static void then_kept(const char *text, const char *kept)
{
	char subject[NOTES_SUBJECT_SIZE];
	const char *field;
	assert_null(check(text, subject, &field));
	assert_string_equal(subject, kept);
}

static void then_wrong(const char *text, const char *why)
{
	char subject[NOTES_SUBJECT_SIZE];
	const char *field;
	const char *wrong = check(text, subject, &field);
	assert_non_null(wrong);
	assert_string_equal(field, "subject");
	assert_string_equal(wrong, why);
}

/* The piece so many times, then the end. */
static const char *repeated(const char *piece, uint32_t times, const char *end)
{
	static char text[4096];
	text[0] = '\0';
	for (uint32_t i = 0; i < times; i++) {
		strcat(text, piece);
	}
	return strcat(text, end);
}

static void keeps_what_is_between_white_space(void **unused)
{
	(void)unused;
	then_kept("milk", "milk");
	then_kept(" \t\r\n milk and  eggs\v\f ", "milk and  eggs");
	then_kept("\u00a0\u2003\u3000milk\u2028\u202f\u205f\xc2\x85\u1680", "milk");
	then_kept("\u200bmilk", "\u200bmilk"); /* a joiner is no space */
	then_kept("\U0001f95b", "\U0001f95b");
}

static void needs_a_character(void **unused)
{
	(void)unused;
	then_wrong("", "a subject is needed");
	then_wrong(" \u3000\n", "a subject is needed");
}

static void counts_characters_not_bytes(void **unused)
{
	static const char *const pieces[] = {"a", "\u00e4", "\u725b", "\U0001f95b"};
	(void)unused;
	for (int i = 0; i < 4; i++) {
		char exact[NOTES_SUBJECT_SIZE];
		strcpy(exact, repeated(pieces[i], 200, ""));
		then_kept(exact, exact);
		then_kept(repeated(pieces[i], 200, "  "), exact);
		then_wrong(
			repeated(pieces[i], 201, ""), "the subject is longer than 200 characters");
		then_wrong(repeated(pieces[i], 199, " b"),
			"the subject is longer than 200 characters");
	}
}

static void limits_body_and_colour(void **unused)
{
	static char body[NOTES_BODY_MAX + 2], colour[NOTES_COLOUR_MAX + 2];
	const struct notes_text note = {"milk", body, colour};
	char subject[NOTES_SUBJECT_SIZE];
	const char *field;
	(void)unused;
	memset(body, 'x', NOTES_BODY_MAX);
	memset(colour, 'x', NOTES_COLOUR_MAX);
	assert_null(notes_text_check(&note, subject, &field));
	colour[NOTES_COLOUR_MAX] = 'x';
	assert_non_null(notes_text_check(&note, subject, &field));
	assert_string_equal(field, "colour");
	body[NOTES_BODY_MAX] = 'x';
	assert_non_null(notes_text_check(&note, subject, &field));
	assert_string_equal(field, "body");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(keeps_what_is_between_white_space),
		cmocka_unit_test(needs_a_character),
		cmocka_unit_test(counts_characters_not_bytes),
		cmocka_unit_test(limits_body_and_colour),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}

/*
 * fails.h - a step of the test kit that is to fail, with a text that has these words and names the
 * test's file. It runs in a child.
 */
#ifndef TESTS_UNIT_SDK_C_TESTKIT_FAILS_H
#define TESTS_UNIT_SDK_C_TESTKIT_FAILS_H

#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/support/given.h"

static const char *awaited;

static inline void end_child(const char *file, int line, const char *text)
{
	bool good = strstr(text, awaited) != NULL && strcmp(file, __BASE_FILE__) == 0;
	if (!good) {
		fprintf(stderr, "%s:%d: %s\n", file, line, text);
	}
	_exit(good ? 0 : 1);
}

#define assert_fails(step, text)                           \
	do {                                               \
		int status = -1;                           \
		pid_t child = fork();                      \
		if (child == 0) {                          \
			awaited = (text);                  \
			troupe_test_on_failure(end_child); \
			step;                              \
			_exit(2);                          \
		}                                          \
		waitpid(child, &status, 0);                \
		assert_int_equal(status, 0);               \
	} while (0)

#endif

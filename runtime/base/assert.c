/* assert.c - prints a failed assertion and aborts. */
#include "runtime/base/assert.h"

#include <stdio.h>
#include <stdlib.h>

void rt_assert_fail(const char *expr, const char *file, int line, const char *func)
{
	fprintf(stderr, "%s:%d: %s: assertion failed: %s\n", file, line, func, expr);
	fflush(stderr);
	abort();
}

/* version.c - returns the version and the commit that the build compiled in. */
#include "runtime/base/version.h"

#include <stddef.h>

#include "runtime/base/version.inc"

/* This symbol is weak: its address is NULL in a program that is linked without cmd/commit.c. */
extern const char rt_version_linked_commit[] __attribute__((weak));

const char *rt_version(void)
{
	return TROUPE_VERSION;
}

const char *rt_version_commit(void)
{
	return rt_version_linked_commit != NULL ? rt_version_linked_commit : "unknown";
}

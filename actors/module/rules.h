/* rules.h - adapts an aggregate written as a struct troupe_rules to an ordinary struct
 * troupe_aggregate, so that the rest of the node handles only one form. */
#ifndef ACTORS_MODULE_RULES_H
#define ACTORS_MODULE_RULES_H

#include <troupe/rules.h>

#include "runtime/base/err.h"

/* Builds an ordinary aggregate from `given` if that is a struct troupe_rules. *out is one
 * allocation that includes its tables, and the caller frees it with free(). *out is NULL if `given`
 * is already an ordinary aggregate. Returns RT_E_INVAL, with the reason in `info`, if the rules are
 * invalid. */
rt_err ac_rules_adapt(const struct troupe_aggregate *given, struct troupe_aggregate **out,
	struct rt_errinfo *info);

/* For tests. Returns the name of a field of the state that points to memory that will not last,
 * such as the stack. Returns NULL if there is no such field, or if the aggregate manages its own
 * memory. */
const char *ac_rules_stray(const struct troupe_aggregate *aggregate, void *state);

#endif

/*
 * rules.h - makes an ordinary aggregate of a struct troupe_rules, so that nothing behind the
 * registry knows of two forms.
 */
#ifndef ACTORS_CONTRACT_RULES_H
#define ACTORS_CONTRACT_RULES_H

#include <troupe/rules.h>

#include "runtime/base/err.h"

/* *out: one block with its tables, for free(); NULL: `given` is an ordinary one already.
 * RT_E_INVAL says what is wrong with the rules. */
RT_NODISCARD rt_err ac_rules_adapt(const struct troupe_aggregate *given,
	struct troupe_aggregate **out, struct rt_errinfo *info);

/* For tests: the name of a field of the state that points to what will not last. NULL: there is
 * none, or the aggregate manages its memory itself. */
const char *ac_rules_stray(const struct troupe_aggregate *aggregate, void *state);

#endif

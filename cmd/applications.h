/* applications.h - what a node runs: the examples that are compiled in, the browser of events, and
 * modules. */
#ifndef CMD_APPLICATIONS_H
#define CMD_APPLICATIONS_H

#include "actors/contract/registry.h"

/* Those that are compiled in; examples false: without account, calculator, household, flight and
 * notes, so that their names are free. */
RT_NODISCARD rt_err cmd_applications_add(
	struct ac_registry *registry, bool examples, struct rt_errinfo *info);
bool cmd_applications_is_example(const struct troupe_application *application);
/* A module, as ac_registry_load; what it says of a name that an example has names the cure. */
RT_NODISCARD rt_err cmd_applications_load(
	struct ac_registry *registry, const char *file, bool examples, struct rt_errinfo *info);

#endif

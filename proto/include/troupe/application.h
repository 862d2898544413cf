/*
 * application.h - all that belongs to one application, in one place: what it decides, what it
 * shows, and how it is reached. The daemon runs those of cmd/applications.c.
 *
 * Lists end with NULL, routes with an entry whose method is NULL; a list that is NULL is empty. A
 * module (--module FILE.so) may export one as `const struct troupe_application troupe_application`.
 *
 * This header includes nothing of Troupe but the contracts, and is installed with them.
 */
#ifndef TROUPE_APPLICATION_H
#define TROUPE_APPLICATION_H

#include "aggregate.h"
#include "model.h"
#include "process.h"
#include "projection.h"
#include "route.h"
#include "rules.h"

#ifdef __cplusplus
extern "C" {
#endif

#define TROUPE_APPLICATION_ABI 1u

struct troupe_application {
	uint32_t abi; /* TROUPE_APPLICATION_ABI, of a module's; what is compiled in needs none */
	const char *name;
	const struct troupe_aggregate *const *aggregates;
	const struct troupe_projection *const *projections;
	const struct troupe_model *const *models;
	const struct troupe_process *const *processes;
	const struct troupe_route *routes;
};

#ifdef __cplusplus
}
#endif

#endif

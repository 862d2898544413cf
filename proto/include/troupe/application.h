/*
 * application.h - bundles the parts of one application: its aggregates, projections, read models,
 * process managers and HTTP routes.
 *
 * The applications that are compiled into the daemon are listed in cmd/applications.c. A module
 * (--module FILE.so) may export one as `const struct troupe_application troupe_application`.
 *
 * Each list ends with NULL, except `routes`, which ends with an entry whose method is NULL. A NULL
 * list is empty.
 *
 * This header includes only other public Troupe headers, and is installed with them.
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
	/* A module sets this to TROUPE_APPLICATION_ABI. A compiled-in application need not set
	 * it. */
	uint32_t abi;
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

/* application.c - bundles the event browser's only projection as an application. */
#include "cmd/event_browser/application.h"

#include "cmd/event_browser/browser.h"

static const struct troupe_projection *const projections[] = {&browser_projection, NULL};

const struct troupe_application browser_application = {
	.name = "browser", .projections = projections};

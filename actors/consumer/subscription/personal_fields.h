/*
 * personal_fields.h - leaves the fields that are marked as personal out of an outlet's events. The
 * markers of all versions of an event count, and those of all releases that are not dropped.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_CONSUMER_SUBSCRIPTION_PERSONAL_FIELDS_H
#define ACTORS_CONSUMER_SUBSCRIPTION_PERSONAL_FIELDS_H

#include "actors/catalog/registry.h"
#include "proto/event_page.h"

/* Returns false if the event, whose payload is JSON, fits no release that this node knows. A newer
 * release may then have marked one of its fields. */
bool ac_personal_fields_are_known(const struct ac_registry *registry, const struct pr_event *event);
/* Writes the event without them as an item of a page, which is no larger. Returns the end. */
uint8_t *ac_personal_fields_omit(
	const struct ac_registry *registry, struct pr_event event, uint8_t *at);

#endif

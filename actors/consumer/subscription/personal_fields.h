/*
 * personal_fields.h - leaves the fields that are marked as personal out of an outlet's events. The
 * markers of all versions of an event count, and those of all releases that are not dropped, or of a
 * module's earlier builds.
 *
 * Threads: any thread.
 */
#ifndef ACTORS_CONSUMER_SUBSCRIPTION_PERSONAL_FIELDS_H
#define ACTORS_CONSUMER_SUBSCRIPTION_PERSONAL_FIELDS_H

#include "actors/catalog/personal.h"
#include "actors/catalog/registry.h"
#include "actors/system/consumer_table.h"
#include "proto/event_page.h"

/* The markers that builds of modules have stored in the table AC_MARKS_ID. */
struct ac_stored_marks {
	Troupe__Work__Type **types; /* NULL until the table has been read */
	size_t count;
};
/* Returns true if the node has a module, and the table has not been read yet. */
bool ac_stored_marks_are_missing(
	const struct ac_stored_marks *marks, const struct ac_registry *registry);
void ac_stored_marks_take(struct ac_stored_marks *marks, const Troupe__Consumer__Table *table);
void ac_stored_marks_clear(struct ac_stored_marks *marks);

/* Returns false if the event, whose payload is JSON, fits no release that this node knows. A newer
 * release may then have marked one of its fields. */
bool ac_personal_fields_are_known(const struct ac_registry *registry, const struct pr_event *event);
/* Writes the event without them as an item of a page, which is no larger. Returns the end. */
uint8_t *ac_personal_fields_omit(const struct ac_registry *registry,
	const struct ac_stored_marks *stored, struct pr_event event, uint8_t *at);

#endif

/*
 * types.h - checks the events of an import against the types that the cluster declares, and encodes
 * the events in their stored form.
 *
 * Threads:  one at a time.
 * Blocking: the first event of a type fetches its declaration, and checks that the cluster would
 *           accept an import.
 */
#ifndef CMD_TROUPE_IMPORT_TYPES_H
#define CMD_TROUPE_IMPORT_TYPES_H

#include "cmd/troupe/client.h"
#include "cmd/troupe/import/diagnostics.h"
#include "runtime/calendar/zone.h"

/* The size limit of an event's encoded data. It leaves space in a call for the other fields. */
#define TR_IMPORT_DATA_MAX (250u * 1024u)

struct tr_types;

/* Creates the object that checks and encodes imported events by their types' declarations. The
 * arguments must outlive it. `zone` is that of the times in the data that name none, or NULL. */
struct tr_types *tr_types_new(const struct tr_options *options, struct troupe_client *client,
	const struct rt_zone *zone, struct tr_diagnostics *report);
void tr_types_free(struct tr_types *types);

/* Checks an event, and replaces its JSON payload by the stored form, which is valid until the next
 * call. A version of 0 becomes the event's only version. Returns RT_E_INVAL if the event does not
 * match its declaration; `info` then begins with the field. Returns RT_E_UNAVAILABLE after
 * reporting a failed call to the cluster; tr_types_exit then has the exit code. */
rt_err tr_types_encode(struct tr_types *types, struct pr_event *event, struct rt_errinfo *info);
enum tr_exit tr_types_exit(const struct tr_types *types);
/* Returns true if workers run the type of an accepted event or, for an empty name, any such type. */
bool tr_types_has_workers(const struct tr_types *types, struct rt_bytes name);

/* Compares by value an event that tr_types_encode has accepted with another of the same entity.
 * Returns the first column in which they differ, or NULL. Tags count only if `given` has some. */
const char *tr_types_compare(
	const struct tr_types *types, const struct pr_event *given, const struct pr_event *other);

#endif

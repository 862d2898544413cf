/*
 * shapes.h - checks the JSON of a call or a new event against the declaration of one release.
 *
 * schema.h compares releases, on parsed trees. This check runs for every call and every event, so
 * it reads the text in place and allocates nothing. It rejects only values that no SDK would read
 * as the declared type: an integer may be written as 7, 7.0 or "7", and a decimal as a number.
 *
 *   shapes.c        prepares a declaration, once
 *   shapes_check.c  checks a payload
 *   shapes_error.c  describes a mismatch
 *
 * Threads: any thread.
 * Limits:  a payload that takes more than 256 steps for each byte passes unchecked. That happens
 *          only with nested unions without tags, or enums of many hundred values.
 */
#ifndef ACTORS_CATALOG_SHAPES_H
#define ACTORS_CATALOG_SHAPES_H

#include "actors/catalog/schema.h"

/* Mismatches in a call that the node lets through, because the worker may accept them. */
enum ac_leniency {
	AC_LENIENT_UNKNOWN = 1, /* a field that is not declared */
	AC_LENIENT_MISSING = 2, /* a required field that is absent */
	AC_LENIENT_SCALAR = 4,  /* null, or a scalar of another type, in place of a scalar */
	AC_LENIENT_NUMBER = 8   /* a number in place of text */
};

/* Returns the enum ac_leniency flags for workers whose Hello names this language. */
uint32_t ac_shapes_leniency(const char *language);

/* Checks a command or query, whose payload must be well-formed JSON. Returns RT_E_INVAL with a text
 * such as: field lines[0].sku: expected text, found 7. A message passes if the type uses protobuf
 * or does not declare the message's fields. */
rt_err ac_shapes_check_call(const struct ac_type *type, const struct ac_message *message,
	uint32_t leniency, struct rt_errinfo *info);
/* Checks an event's payload against the newest version of the event at `index`. The error text
 * quotes no value and no map key, so it may be logged. */
rt_err ac_shapes_check_event(const struct ac_type *type, uint32_t index, struct rt_bytes payload,
	struct rt_errinfo *info);

#endif

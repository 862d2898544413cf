/*
 * model.h - the interface for writing an in-memory read model: a state, a function that applies an
 * event to it, and a function that responds to queries.
 *
 * Use a read model for queries that SQL tables cannot serve fast enough. Each node that runs the
 * model holds all of it, and rebuilds it from the first event at every start. The model is ready
 * once it has caught up, and then follows the event feed. If tables are fast enough, prefer a
 * projection (projection.h), whose view survives restarts.
 *
 * Threads: apply runs exclusively. answer may run on several threads at once, but never at the same
 *          time as apply.
 * Memory:  all arguments are borrowed for the call. The model owns its state.
 * Failure: apply returns false if an event contradicts the state. The model then stops at that
 *          event, reports it, and rejects all further queries.
 *
 * This header includes no other Troupe header, and is installed as <troupe/model.h>.
 */
#ifndef TROUPE_MODEL_H
#define TROUPE_MODEL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct troupe_view_event; /* defined in projection.h */

/* An output buffer for the response to a query, which is JSON unless the query promises another
 * format. */
struct troupe_text;
void troupe_text_add(struct troupe_text *out, const char *data, size_t size);
void troupe_text_printf(struct troupe_text *out, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Appends `string` as a JSON string, quoted and escaped. */
void troupe_text_string(struct troupe_text *out, const char *string);
/* Appends the model's current feed position as a quoted string. Later queries may pass that
 * position to require a state that is at least as new. */
void troupe_text_position(struct troupe_text *out);
/* Returns how far the model lags, in milliseconds: the age of the last applied event while more
 * events are waiting, or 0 if the model has caught up. */
uint64_t troupe_text_lag_ms(const struct troupe_text *out);

/* The parameters of a query, which are a JSON object. The getters return `fallback` for a missing
 * parameter. Reading a parameter of the wrong type fails the query, whatever `answer` returns. */
struct troupe_parameters;
const char *troupe_parameter_text(
	const struct troupe_parameters *parameters, const char *name, const char *fallback);
int64_t troupe_parameter_integer(
	const struct troupe_parameters *parameters, const char *name, int64_t fallback);

enum troupe_model_answer {
	TROUPE_MODEL_OK,
	TROUPE_MODEL_NOT_FOUND, /* No such item. The output, if any, says what was not found. */
	TROUPE_MODEL_INVALID    /* A parameter is invalid. The output says which one, and why. */
};

struct troupe_model {
	/* Follows the rules for a projection's name, and must differ from all projections'
	 * names. */
	const char *name;
	/* NULL-terminated list of the aggregate types whose events the model gets. */
	const char *const *types;
	/* NULL-terminated list of query names. `answer` gets an index into this list. */
	const char *const *queries;
	void *(*open)(void); /* returns a new, empty state, or NULL if out of memory */
	void (*close)(void *state);
	bool (*apply)(void *state, const struct troupe_view_event *event);
	enum troupe_model_answer (*answer)(const void *state, uint32_t query,
		const struct troupe_parameters *parameters, struct troupe_text *out);
};

#ifdef __cplusplus
}
#endif

#endif

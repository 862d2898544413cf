/* operations.c - finds a call's row in the table of operations, and refuses calls without one. */
#include "actors/call/operations.h"

#include "proto/json.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/text.h"

#define NAME_SHOWN 80u /* most bytes of an unknown name that an error quotes */

/* Defines the short names that the rows of operations.def use. */
#define KIND(kind) (1u << TROUPE__KIND__KIND_##kind)
enum {
	KINDS_COMMAND = KIND(COMMAND),
	KINDS_QUERY = KIND(QUERY),
	KINDS_EVENTS = KIND(EVENTS),
	KINDS_STATE = KIND(STATE),
	KINDS_READ = KINDS_QUERY | KINDS_EVENTS | KINDS_STATE,
	KINDS_ENTITY = KINDS_COMMAND | KINDS_READ,
	KINDS_FEED = KIND(FEED),
	KINDS_TYPES = KIND(TYPES),
	KINDS_STATUS = KIND(STATUS),
	KINDS_PING = KIND(PING),
	KINDS_CLUSTER = KIND(CLUSTER),
	KINDS_PROJECTION = KIND(PROJECTION),
	KINDS_VIEW = KIND(VIEW),
	KINDS_WORK = KIND(WORK),
	KINDS_ENTITIES = KIND(ENTITIES),
	KINDS_ANY = INT32_MAX,

	READS = AC_OP_IS_READ,
	AUDITED = AC_OP_IS_AUDITED,
	REMOVES = AC_OP_IS_REMOVAL | AC_OP_IS_AUDITED,
	WAITS = AC_OP_IS_WAITING,
	POLLS = AC_OP_IS_POLL | AC_OP_IS_WAITING,
	TO_ALL = AC_OP_IS_TO_ALL,
	NOT_FOUND = AC_OP_IS_NOT_FOUND
};

/* Initializes a struct rt_bytes from a string literal or NULL. For NULL the size is meaningless,
 * and is never used. */
#define TEXT(text) {(const uint8_t *)(text), sizeof(text) - 1}
#define ROW(id, kinds, type, name, server, feature, flags, permission) \
	{TEXT(type), TEXT(name), KINDS_##kinds, AC_BY_##server,        \
		(flags) | ((KINDS_##kinds & ~KINDS_READ) == 0 ? READS : 0)},
const struct ac_operation ac_operations[AC_OPERATIONS] = {
#include "actors/call/operations.def"
};
_Static_assert(AC_OPERATIONS <= UINT8_MAX + 1, "call->operation has one byte");

bool ac_type_is_internal(struct rt_bytes type)
{
	return type.size > 0 &&
	       (type.data[0] == '$' || rt_bytes_is(type, "cluster") ||
		       rt_bytes_is(type, "process") || memchr(type.data, '.', type.size) != NULL);
}

static bool operation_matches(struct rt_bytes wanted, struct rt_bytes found)
{
	return wanted.data == NULL || rt_bytes_equal(wanted, found);
}

enum ac_operation_id ac_operation_find(const struct pr_call *in)
{
	const bool is_to_application = in->kind <= AC_OP_STATE && !ac_type_is_internal(in->type);
	if (is_to_application && (in->name.size == 0 || in->name.data[0] != '$')) {
		return (enum ac_operation_id)in->kind;
	}
	const uint32_t kind = in->kind < 31 ? 1u << in->kind : 0;
	for (uint32_t id = AC_OP_STATE + 1; id < AC_OP_NONE; id++) {
		const struct ac_operation *row = &ac_operations[id];
		if ((row->kinds & kind) != 0 && operation_matches(row->type, in->type) &&
			operation_matches(row->name, in->name)) {
			/* A name that begins with '$' but matches only a catch-all row is no
			 * built-in operation, so it goes to the aggregate like any other name. */
			return is_to_application && row->name.data == NULL ? in->kind : id;
		}
	}
	return AC_OP_NONE;
}

void ac_operation_refuse(struct ac_call *call)
{
	const struct ac_operation *none = &ac_operations[call->operation];
	const struct rt_bytes name = rt_text_truncate(call->in.name, NAME_SHOWN);
	const uint32_t code = ac_call_has(call, AC_OP_IS_NOT_FOUND)
				      ? TROUPE__CODE__CODE_NOT_FOUND
				      : TROUPE__CODE__CODE_BAD_REQUEST;
	if (call->operation == AC_OP_NONE) {
		ac_call_fail(call, code, "field kind: no such kind of call");
	} else if (none->type.data != NULL) {
		ac_call_fail(call, code, "%.*s has no %s \"%.*s\"", RT_BYTES_ARG(none->type),
			call->in.kind == TROUPE__KIND__KIND_COMMAND ? "command" : "query",
			RT_BYTES_ARG(name));
	} else {
		struct pr_buffer known = {0};
		for (const struct ac_operation *row = ac_operations; row < none; row++) {
			if (row->kinds == none->kinds) {
				pr_buffer_printf(&known, "%s%.*s", known.size > 0 ? ", " : "",
					RT_BYTES_ARG(row->name));
			}
		}
		ac_call_fail(call, code, "field name: \"%.*s\" is not known; expected one of %.*s",
			RT_BYTES_ARG(name), RT_BYTES_ARG(rt_bytes_of(known.data, known.size)));
		pr_buffer_clear(&known);
	}
}

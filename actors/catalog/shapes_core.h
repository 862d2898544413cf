/* shapes_core.h - private declarations of the files that implement shapes.h. */
#ifndef ACTORS_CATALOG_SHAPES_CORE_H
#define ACTORS_CATALOG_SHAPES_CORE_H

#include "actors/catalog/schema_core.h"
#include "actors/catalog/shapes.h"
#include "proto/validate.h"

/* A struct ac_form with all names resolved. It lives in the arena of its type. */
struct ac_shape {
	uint8_t kind;   /* enum ac_form_kind; an enum is prepared as AC_FORM_CONSTANTS */
	uint8_t scalar; /* the ProtobufCType of a scalar */
	bool nullable;
	bool is_tuple;
	uint32_t count; /* of the parts, members or constants */
	union {
		/* The item of a list, the items of a tuple, the value and the key of a map, or the
		 * choices of a union. */
		const struct ac_shape *parts;
		const struct ac_member *members;
		const struct ac_constant *constants;
		const char *format; /* of a scalar */
	};
	/* Of a union: the required field whose value tells its objects apart, or NULL. */
	const struct ac_member *tag;
};

struct ac_member {
	struct rt_bytes name;
	bool optional;
	bool is_plain; /* the name has no backslash, so equal bytes are the same text */
	struct ac_shape shape;
};

struct ac_constant {
	bool is_text;
	struct rt_bytes bytes; /* the decoded text, or the JSON of any other value */
	double number;         /* NAN unless the constant is a number */
};

struct ac_shapes {
	/* By kind and index; AC_FORM_ANY for a message without a declared shape. */
	const struct ac_shape *messages[AC_MESSAGE_KINDS];
};

enum ac_mismatch_cause {
	AC_MISMATCH_TYPE,
	AC_MISMATCH_FORMAT,
	AC_MISMATCH_LENGTH, /* of a tuple */
	AC_MISMATCH_TAG,    /* `shape` is the union */
	AC_MISMATCH_KEY,
	AC_MISMATCH_MISSING,
	AC_MISMATCH_UNKNOWN, /* `shape` is the object */
	AC_MISMATCH_TWICE
};

/* Where a payload contradicts its shape. All bytes are borrowed from the payload or the type. */
struct ac_mismatch {
	enum ac_mismatch_cause cause;
	const struct ac_shape *shape;
	struct rt_bytes found; /* the JSON of the value */
	uint32_t length;       /* with AC_MISMATCH_LENGTH: the number of items found */
	uint32_t depth;        /* the number of steps in `path`, which begins at the innermost */
	struct ac_path_step {
		uint8_t in; /* AC_FORM_SHAPE, AC_FORM_LIST or AC_FORM_MAP */
		uint32_t index;
		struct rt_bytes name;
	} path[PR_DEPTH_MAX + 1];
};

static inline bool ac_scalar_is_unsigned(ProtobufCType type)
{
	return type == PROTOBUF_C_TYPE_UINT32 || type == PROTOBUF_C_TYPE_FIXED32 ||
	       type == PROTOBUF_C_TYPE_UINT64 || type == PROTOBUF_C_TYPE_FIXED64;
}

/* ---- shapes.c ---- */
/* Returns the member of an object's shape that has this name, or NULL. */
const struct ac_member *ac_shape_member(const struct ac_shape *shape, struct rt_bytes name);

/* ---- shapes_error.c ---- */
/* Sets `info`, and returns RT_E_INVAL. Unless `quotes` is set, the text has no data of users. */
rt_err ac_mismatch_describe(const struct ac_mismatch *why, bool quotes, struct rt_errinfo *info);

#endif

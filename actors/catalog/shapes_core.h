/* shapes_core.h - private declarations of the files that implement shapes.h. */
#ifndef ACTORS_CATALOG_SHAPES_CORE_H
#define ACTORS_CATALOG_SHAPES_CORE_H

#include "actors/catalog/schema_core.h"
#include "actors/catalog/shapes.h"
#include "proto/validate.h"

/* A struct ac_form with all names resolved. It lives in the arena of its type. */
struct ac_shape {
	uint8_t kind;   /* enum ac_form_kind; a declared enum type becomes AC_FORM_CONSTANTS */
	uint8_t scalar; /* the ProtobufCType of a scalar */
	bool nullable;
	bool is_tuple;
	/* number of nested shapes, object members or constants, depending on `kind` */
	uint32_t count;
	union {
		/* The item of a list, the items of a tuple, the value and the key of a map, or the
		 * choices of a union. */
		const struct ac_shape *parts;
		const struct ac_member *members;
		const struct ac_constant *constants;
		const char *format; /* the format of a scalar, such as "date" */
	};
	/* For a union: the required field whose value discriminates its objects, or NULL. */
	const struct ac_member *tag;
};

struct ac_member {
	struct rt_bytes name;
	bool optional;
	/* True if the name has no backslash, so that it can be compared with a JSON key byte by
	 * byte, without unescaping. */
	bool is_plain;
	struct ac_shape shape;
};

struct ac_constant {
	bool is_text;
	struct rt_bytes bytes; /* the decoded text, or the JSON of any other value */
	double number;         /* NAN unless the constant is a number */
};

struct ac_shapes {
	/* The shape of each message, by kind and index; AC_FORM_ANY if none is declared. */
	const struct ac_shape *messages[AC_MESSAGE_KINDS];
};

enum ac_mismatch_cause {
	AC_MISMATCH_TYPE,
	AC_MISMATCH_FORMAT,
	AC_MISMATCH_LENGTH, /* a tuple has the wrong number of items */
	AC_MISMATCH_TAG,    /* the tag matches no choice; `shape` is the union */
	AC_MISMATCH_KEY,
	AC_MISMATCH_MISSING,
	AC_MISMATCH_UNKNOWN, /* an undeclared field; `shape` is the enclosing object */
	AC_MISMATCH_TWICE
};

/* Says where a payload violates its shape. All bytes are borrowed from the payload or the type. */
struct ac_mismatch {
	enum ac_mismatch_cause cause;
	const struct ac_shape *shape;
	struct rt_bytes found; /* the JSON of the value */
	uint32_t length;       /* with AC_MISMATCH_LENGTH: the number of items found */
	uint32_t depth;        /* number of steps in `path`, which lists the innermost first */
	struct ac_path_step {
		/* the kind of container: AC_FORM_SHAPE (an object), AC_FORM_LIST or AC_FORM_MAP */
		uint8_t in;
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
/* Describes the mismatch in `info`, and returns RT_E_INVAL. Quotes user data only if `quotes`. */
rt_err ac_mismatch_describe(const struct ac_mismatch *why, bool quotes, struct rt_errinfo *info);

#endif

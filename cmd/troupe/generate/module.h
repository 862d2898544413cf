/*
 * module.h - what the generators of `troupe generate` share: declarations, names and literals.
 *
 * A declaration is a Type of proto/work.proto as JSON. A generated module has static types for the
 * messages, and a copy of the declaration for the SDK's codecs (contract.ts, _contract.py).
 *
 * Text from a declaration reaches a module only as a literal (tr_module_add_literal) or as a name
 * that was reduced to ASCII letters, digits and '_'. It is never put into a comment.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_GENERATE_MODULE_H
#define CMD_TROUPE_GENERATE_MODULE_H

#include <jansson.h>

#include "proto/json.h"

#define TR_MODULE_NAME 192u /* the size of an identifier, with its NUL */

/* One aggregate type of the module that is being written. */
struct tr_module {
	struct pr_buffer *out;
	json_t *taken; /* the set of the module's top-level names, shared by all its types */
	bool bigint;   /* --bigint */
	bool nests;    /* names are nested in a class, so they need not begin with the type's */
	json_t *type;  /* the declaration */
	/* The sets of the messages and enums that callers send, and that they receive. */
	json_t *sent, *received;
	json_t *names; /* the identifiers that tr_module_name has given out, by key */
};

/* Begins generating code for a type. Reduces the type's declaration to what a client needs,
 * describes protobuf fields as they appear in JSON, and fills in `sent`, `received` and `names`.
 * The declaration's JSON members that are empty, false or 0 are removed. */
void tr_module_begin(struct tr_module *module, json_t *type);
void tr_module_end(struct tr_module *module);

/* Returns the entry with this name in the declaration's "messages" or "enums", or NULL. */
json_t *tr_module_find(const struct tr_module *module, const char *list, const char *name);
/* Returns the identifier to use at the top level of the generated code, such as OrderLineInput for
 * the name "Line" and the suffix "Input" in the type `order`. Things that have the same name get
 * different identifiers if their `group` differs. The same arguments always give the same
 * identifier, and other arguments never do. The result is capitalized, and valid until
 * tr_module_end. */
const char *tr_module_name(
	struct tr_module *module, const char *group, const char *name, const char *suffix);
/* Makes `name` unique, and adds it to `set`. The name gets a suffix if it is already in `set`, or
 * is in `reserved`, a list of words with a space before and after each. */
void tr_module_claim(json_t *set, const char *reserved, char name[TR_MODULE_NAME]);
/* Appends the value as a literal of Python or, if `python` is false, of TypeScript. */
void tr_module_add_literal(struct pr_buffer *out, const json_t *value, bool python);
/* Appends the aggregate type's declaration as a Python or TypeScript literal, with one line for
 * each item of its lists. */
void tr_module_add_declaration(const struct tr_module *module, const char *indent, bool python);
/* Returns the field's constants as a new array. Returns NULL unless all are strings, integers or
 * booleans, the only values for which both languages have literal types. */
json_t *tr_module_constants(const json_t *field);

/* The *_head functions write the start of a module; the *_type functions, the code of one type. */
void tr_typescript_head(struct pr_buffer *out);
void tr_typescript_type(struct tr_module *module);
void tr_python_head(struct pr_buffer *out);
void tr_python_type(struct tr_module *module);
/* Writes a whole source file. Returns the name of its class, which is valid until tr_module_end. */
const char *tr_java_class(struct tr_module *module, const char *package);
/* Returns the start of the first part of a package's name that is a keyword, or NULL. */
const char *tr_java_find_keyword(const char *package);

#endif

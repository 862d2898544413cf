/*
 * declared.h - declared types: aggregates that run in workers. The node knows only the schema that
 * the workers declare for their messages.
 *
 * A declared type is a struct ac_type whose aggregate has a name, the tables of commands, queries
 * and events, and a snapshot_version, but no functions. If the type uses protobuf, the tables have
 * descriptors built from the declaration; with JSON the descriptors are NULL. ac_type_command,
 * ac_type_query, ac_type_event and ac_type_reads accept a declared type. ac_registry_find never
 * returns one, because compiled code would mistake its messages for its own structs.
 *
 * Threads: any thread, at any time.
 * Memory:  a type is immutable. It lives until the registry is freed, unless it was only obtained
 *          by ac_registry_hold.
 */
#ifndef ACTORS_CATALOG_DECLARED_H
#define ACTORS_CATALOG_DECLARED_H

#include "actors/catalog/registry.h"
#include "proto/work.pb-c.h"

#define AC_DECLARED_MAX    1024u /* most type names that have a release that is not dropped */
#define AC_PUBLISHED_MAX   4096u /* most published type names, counting dropped ones */
#define AC_DECLARATION_MAX (128u * 1024u) /* size limit of one packed Type message */

/* Builds the type for one worker's declaration. Equal declarations give the same pointer. Returns
 * RT_E_INVAL, with the reason in `info`, if the declaration is invalid, and RT_E_EXISTS if an
 * aggregate in the node has the same name. */
rt_err ac_registry_declare(const struct ac_registry *registry,
	const Troupe__Work__Type *declaration, const struct ac_type **out, struct rt_errinfo *info);
/* Like ac_registry_declare, but the type is reference-counted: for a declaration that a caller has
 * sent and that may never enter the catalog. The last ac_registry_release frees the type, unless
 * ac_registry_declare has returned it meanwhile. `by` is the name of the caller's token, or empty.
 * Returns RT_E_FULL if held types already use the token's share of memory (fair_share.h). */
rt_err ac_registry_hold(const struct ac_registry *registry, const Troupe__Work__Type *declaration,
	struct rt_bytes by, const struct ac_type **out, struct rt_errinfo *info);
/* Takes another reference to a type that the caller already holds. */
void ac_registry_retain(const struct ac_registry *registry, const struct ac_type *type);
/* Drops one reference to a type from ac_registry_hold; does nothing if `type` is NULL. */
void ac_registry_release(const struct ac_registry *registry, const struct ac_type *type);
/* Returns the memory, in bytes, of all declared types, including those that are not in the catalog
 * yet (ac_registry_hold) and those that an operator has dropped. */
uint64_t ac_registry_declared_bytes(const struct ac_registry *registry);
/* Publishes the type: from now on ac_registry_known returns it for its name. */
void ac_registry_publish(const struct ac_registry *registry, const struct ac_type *type);
/* Looks up a type by name among the aggregates in the node and the published types of workers.
 * Returns NULL if there is none. Takes no lock. */
const struct ac_type *ac_registry_known(const struct ac_registry *registry, struct rt_bytes name);
/* These three functions access the workers' types that were published (ac_registry_publish) by
 * index. A name's index never changes. ac_registry_published_index returns UINT32_MAX for a name
 * that is not published. */
uint32_t ac_registry_published_count(const struct ac_registry *registry);
const struct ac_type *ac_registry_published_at(const struct ac_registry *registry, uint32_t index);
uint32_t ac_registry_published_index(const struct ac_registry *registry, struct rt_bytes name);
/* Returns the type at `index`, counting first the aggregates in the node and then the published
 * types of workers. Returns NULL past the end. */
const struct ac_type *ac_registry_known_at(const struct ac_registry *registry, uint32_t index);

/* Returns the declaration that a worker sent for the type, or NULL if the aggregate runs in the
 * node. The declaration lists commands, queries and events in the same order as the type's struct
 * troupe_aggregate, and none of its `version` or `oldest` fields is 0. */
const Troupe__Work__Type *ac_type_declaration(const struct ac_type *type);
/* Return the index of the named message (shape) or enum in a declaration from ac_type_declaration,
 * or -1 if there is none of that name. */
int ac_declared_shape(const Troupe__Work__Type *type, const char *name);
int ac_declared_enum(const Troupe__Work__Type *type, const char *name);
/* The names of the scalar types, indexed by ProtobufCType. Enums and messages have NULL. */
extern const char *const ac_declared_scalars[PROTOBUF_C_TYPE_MESSAGE + 1];
/* Returns the ProtobufCType for the name of a scalar type such as "int64", or -1 for any other
 * name. */
int ac_declared_scalar(const char *name);

#endif

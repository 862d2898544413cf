/*
 * declared.h - aggregates that workers run: the node knows only what they say of their messages.
 *
 * A declared type is a struct ac_type whose aggregate has a name, the three tables and a
 * snapshot_version, and no function. With protobuf the tables have descriptors, made from the
 * declaration; with JSON these are NULL. ac_type_command, ac_type_query, ac_type_event and
 * ac_type_reads work on it. ac_registry_find never gives one: compiled code would take its messages
 * for structs of its own.
 *
 * Threads: any, at any time.
 * Memory:  a type never changes, and stays until the registry is freed.
 */
#ifndef ACTORS_CONTRACT_DECLARED_H
#define ACTORS_CONTRACT_DECLARED_H

#include "actors/contract/registry.h"
#include "proto/work.pb-c.h"

#define AC_DECLARED_MAX    1024u          /* names that are published */
#define AC_DECLARATION_MAX (128u * 1024u) /* one Type, packed */

/* The type as one program knows it; the same declaration gives the same type. RT_E_INVAL says what
 * is wrong with it; RT_E_EXISTS: an aggregate in the node has that name. */
RT_NODISCARD rt_err ac_registry_declare(const struct ac_registry *registry,
	const Troupe__Work__Type *declaration, const struct ac_type **out, struct rt_errinfo *info);
/* From now on ac_registry_known gives this one for its name. */
void ac_registry_publish(const struct ac_registry *registry, const struct ac_type *type);
/* An aggregate in the node, or a published one; NULL: neither. Takes no lock. */
const struct ac_type *ac_registry_known(const struct ac_registry *registry, struct rt_bytes name);
/* Published names keep their index. That of one which is not published is UINT32_MAX. */
uint32_t ac_registry_published_count(const struct ac_registry *registry);
const struct ac_type *ac_registry_published_at(const struct ac_registry *registry, uint32_t index);
uint32_t ac_registry_published_index(const struct ac_registry *registry, struct rt_bytes name);
/* The aggregates in the node, then the published ones; NULL: the end. */
const struct ac_type *ac_registry_known_at(const struct ac_registry *registry, uint32_t index);

/* NULL: the aggregate runs in the node. Commands, queries and events stand as in the tables, and
 * no `version` or `oldest` is 0. */
const Troupe__Work__Type *ac_type_declaration(const struct ac_type *type);
/* Index among the messages, or the enums, of such a declaration; -1: it has none of that name. */
int ac_declared_shape(const Troupe__Work__Type *type, const char *name);
int ac_declared_enum(const Troupe__Work__Type *type, const char *name);
/* The ProtobufCType of "int64" and its kin, or -1. */
int ac_declared_scalar(const char *name);

#endif

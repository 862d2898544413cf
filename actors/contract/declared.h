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
 * Memory:  a type never changes. It stays until the registry is freed, unless it is only held.
 */
#ifndef ACTORS_CONTRACT_DECLARED_H
#define ACTORS_CONTRACT_DECLARED_H

#include "actors/contract/registry.h"
#include "proto/work.pb-c.h"

#define AC_DECLARED_MAX    1024u          /* names with a release that is not dropped */
#define AC_PUBLISHED_MAX   4096u          /* names that are published, with dropped ones */
#define AC_DECLARATION_MAX (128u * 1024u) /* one Type, packed */

/* The type as one program knows it; the same declaration gives the same type. RT_E_INVAL says what
 * is wrong with it; RT_E_EXISTS: an aggregate in the node has that name. */
RT_NODISCARD rt_err ac_registry_declare(const struct ac_registry *registry,
	const Troupe__Work__Type *declaration, const struct ac_type **out, struct rt_errinfo *info);
/* The same for a declaration that a caller has only sent. The type is freed with the last
 * ac_registry_release, unless ac_registry_declare has returned it meanwhile. by: the caller's token,
 * or empty. RT_E_FULL: such types take the token's share of memory (fair_share.h). */
RT_NODISCARD rt_err ac_registry_hold(const struct ac_registry *registry,
	const Troupe__Work__Type *declaration, struct rt_bytes by, const struct ac_type **out,
	struct rt_errinfo *info);
/* Adds a hold on a type that the caller holds. */
void ac_registry_retain(const struct ac_registry *registry, const struct ac_type *type);
void ac_registry_release(
	const struct ac_registry *registry, const struct ac_type *type); /* NULL is a no-op */
/* Returns the bytes of all declared types in memory, held ones and dropped ones too. */
uint64_t ac_registry_declared_bytes(const struct ac_registry *registry);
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

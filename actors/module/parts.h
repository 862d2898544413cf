/*
 * parts.h - converts between the parts of a transaction, as C applications give them (struct
 * troupe_part), and the command "$Together" of proto/together.h.
 *
 * Threads: any.
 */
#ifndef ACTORS_MODULE_PARTS_H
#define ACTORS_MODULE_PARTS_H

#include "actors/catalog/registry.h"
#include "proto/together.h"

/* Returns NULL if the arguments are valid, or else a phrase such as "sends a part without ...". The
 * node validates the parts' content later. */
const char *ac_parts_defect(const struct troupe_part *parts, size_t count);
/* Packs valid parts as the payload of a "$Together". Free the result with rt_bytes_free. */
struct rt_bytes ac_parts_pack(const struct troupe_part *parts, size_t count);
/* Like ac_parts_pack, but the transaction's parts are given as struct pr_call. */
struct rt_bytes ac_parts_join(const struct pr_call *calls, size_t count);
/* Splits a "$Together" payload into its calls, in the order given, and returns their number. */
size_t ac_parts_unpack(struct rt_bytes payload, struct pr_call out[PR_PARTS_MAX]);
/* Returns the part that is locked first. The whole transaction is addressed to its entity. The
 * result borrows the payload. */
struct pr_call ac_parts_first(struct rt_bytes payload);
/* Like pr_parts_read, but also validates the parts' entity ids. Nodes of every version reject a
 * payload that fails this check. */
rt_err ac_parts_check(struct rt_bytes payload, struct pr_parts *out, struct rt_errinfo *info);
/* Returns the message type of the command's reply, or NULL if it has none or this node does not run
 * its aggregate. */
const ProtobufCMessageDescriptor *ac_parts_reply_of(
	const struct ac_registry *registry, const struct pr_call *command);

#endif

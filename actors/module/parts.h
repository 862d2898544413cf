/*
 * parts.h - converts between the parts that C applications send together (struct troupe_part) and the
 * command "$Together" of proto/together.h.
 *
 * Threads: any.
 */
#ifndef ACTORS_MODULE_PARTS_H
#define ACTORS_MODULE_PARTS_H

#include "actors/catalog/registry.h"
#include "proto/together.h"

/* Returns what is wrong with the arguments of an application's call, as the end of a sentence that
 * begins with "it", or NULL. The node checks the parts' content. */
const char *ac_parts_defect(const struct troupe_part *parts, size_t count);
/* Returns the payload of the "$Together" for parts without a defect. Free it with rt_bytes_free. */
struct rt_bytes ac_parts_pack(const struct troupe_part *parts, size_t count);
/* Likewise, from calls. */
struct rt_bytes ac_parts_join(const struct pr_call *calls, size_t count);
/* Splits such a payload into its calls, in the order given, and returns how many there are. */
size_t ac_parts_unpack(struct rt_bytes payload, struct pr_call out[PR_PARTS_MAX]);
/* Returns the call of the first part in the order of locking, to which the whole command is addressed.
 * The result borrows the payload. */
struct pr_call ac_parts_first(struct rt_bytes payload);
/* Like pr_parts_read, and checks the ids too. An error means that every release rejects the payload. */
RT_NODISCARD rt_err ac_parts_check(
	struct rt_bytes payload, struct pr_parts *out, struct rt_errinfo *info);
/* Returns the message type of the command's reply, or NULL if it has none or this node does not run
 * its aggregate. */
const ProtobufCMessageDescriptor *ac_parts_reply_of(
	const struct ac_registry *registry, const struct pr_call *command);

#endif

/*
 * entities.h - serves KIND_ENTITIES: one page of the entities of a type, in byte order of ids.
 *
 * The leader of every shard lists its part (SH_FIND_LIST in sharding/find/find.h), so the page has
 * every entity that was acknowledged before the call. If one shard fails, the call fails.
 *
 * Threads: any. The thread on which the last shard responds merges the page.
 */
#ifndef SHARDING_SERVICES_ENTITIES_H
#define SHARDING_SERVICES_ENTITIES_H

#include "sharding/node/node.h"

/* The payload of the call. Texts that were not given are empty. */
struct sh_entities_request {
	char after[PR_ID_MAX + 1], prefix[PR_ID_MAX + 1];
	uint32_t limit;
};

/* Parses the JSON payload. Returns RT_E_INVAL if it is invalid; info then names the field. */
rt_err sh_entities_read(
	struct rt_bytes payload, struct sh_entities_request *out, struct rt_errinfo *info);
/* Responds to an admitted call of KIND_ENTITIES. */
void sh_node_answer_entities(struct sh_node *node, struct ac_call *call);

#endif

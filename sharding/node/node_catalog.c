/* What workers say of their types. */
#include "actors/contract/declared.h"
#include "proto/troupe.pb-c.h"
#include "sharding/node/node_core.h"

void sh_catalog_declare(struct sh_node *node, const struct ac_type *const *types, size_t count,
	void (*done)(void *arg, uint32_t code, const char *why), void *arg)
{
	for (size_t i = 0; i < count; i++) {
		ac_registry_publish(node->registry, types[i]);
	}
	done(arg, TROUPE__CODE__CODE_OK, "");
}

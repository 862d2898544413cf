/*
 * module_wait.c - stores the time at which a C module's process manager began to wait for the
 * cluster to enable the feature `runs`.
 *
 * A node of an older version may have sent the process manager's commands for some events, and
 * stopped before it saved any position. The process manager then looks new, and will handle those
 * events again. If it has waited so long that the command ids are no longer deduplicated, those
 * commands would take effect twice. adoption.c uses the stored time to detect that.
 *
 * The time is a row of the consumers' registry: a Registration without releases, which does not
 * count as a consumer. All shard threads try to write the row, and the first write wins.
 */
#include <stdio.h>

#include "actors/consumer/runs/runs_core.h"
#include "proto/validate.h"

#define KEY_MAX    (AC_PROCESS_NAME_MAX + sizeof("module "))
#define RETRY_MS   500u
/* The stored time is this much earlier than the start of the wait for the feature `runs`, because a
 * node of an older version may have sent commands just before, without saving its position. A node
 * that had handled events for longer than this would have saved a position. */
#define EARLIER_MS 60000u

static char *wait_key(const struct ac_module *module, char key[KEY_MAX])
{
	snprintf(key, KEY_MAX, "module %s", module->jobs.process->name);
	return key;
}

uint64_t ac_module_wait_since_ms(
	const struct ac_module *module, const Troupe__Consumer__Table *registry)
{
	char key[KEY_MAX];
	uint64_t since_ms = 0;
	wait_key(module, key);
	for (size_t i = 0; i < registry->n_rows; i++) {
		if (strcmp(registry->rows[i]->key, key) == 0) {
			Troupe__Consumer__Registration *entry = pr_validate_unpack_large(
				&troupe__consumer__registration__descriptor, NULL,
				ac_bytes(registry->rows[i]->value));
			since_ms = entry != NULL ? entry->created_ms : 0;
			troupe__consumer__registration__free_unpacked(entry, NULL);
		}
	}
	return since_ms;
}

static void wait_stored(void *owner, const struct ac_call *call)
{
	(void)owner;
	/* The result is ignored: the next read of the registry shows whether the row was stored. */
	(void)call;
}

/* Writes the registry row that says since when the process manager has waited for the feature
 * `runs`, on condition that the registry's sequence number is still `seq`. */
static void wait_store(struct ac_module *module, uint64_t seq)
{
	char key[KEY_MAX];
	Troupe__Consumer__Registration entry = TROUPE__CONSUMER__REGISTRATION__INIT;
	Troupe__Consumer__Row row = TROUPE__CONSUMER__ROW__INIT;
	entry.name = (char *)(uintptr_t)module->jobs.process->name;
	entry.created_ms = module->waits_since_ms - EARLIER_MS;
	row.key = wait_key(module, key);
	row.value = ac_binary(pr_pack(&entry.base));
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND,
		.type = rt_bytes_str(AC_CONSUMER_TABLE_TYPE),
		.id = rt_bytes_str(AC_CONSUMER_REGISTRY_ID),
		.name = rt_bytes_str("Put"),
		.payload = pr_pack(&row.base),
		.expected = seq + 1};
	ac_request_send(&module->runs->requests, &module->request, &in, wait_stored, module);
	rt_bytes_free(in.payload);
	free(row.value.data);
}

static void wait_registry_read(void *owner, const struct ac_call *call)
{
	struct ac_module *module = owner;
	Troupe__Consumer__Table *registry =
		ac_request_state(call, &troupe__consumer__table__descriptor);
	if (registry != NULL && ac_module_wait_since_ms(module, registry) != 0) {
		module->retry_ms = UINT64_MAX;
	} else if (registry != NULL) {
		wait_store(module, call->out.seq);
	}
	troupe__consumer__table__free_unpacked(registry, NULL);
}

void ac_module_wait_note(struct ac_module *module)
{
	const uint64_t now_ms = ac_runs_now_ms(module->runs);
	if (module->waits_since_ms == 0) {
		module->waits_since_ms = ac_runs_time(module->runs)->wall_ms;
		/* Delay the first read of the registry. A single node turns the feature `runs` on
		 * within that delay, and then need not store since when it has waited. */
		module->retry_ms = now_ms + RETRY_MS;
	}
	if (module->request == NULL && now_ms >= module->retry_ms) {
		module->retry_ms = now_ms + RETRY_MS;
		ac_request_table(&module->runs->requests, &module->request, AC_CONSUMER_REGISTRY_ID,
			NULL, wait_registry_read, module);
	}
}

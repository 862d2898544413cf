/* first_worker.c - makes calls for unknown types retryable while a node awaits its first worker. */
#include "actors/catalog/first_worker.h"

#include <stdatomic.h>

#include "actors/call/call.h"
#include "actors/call/operations.h"
#include "actors/catalog/declared_core.h"
#include "proto/troupe.pb-c.h"

#define RETRY_MS 100u

void ac_first_worker_await(struct ac_registry *registry)
{
	registry->expects_worker = true;
}

void ac_first_worker_end_wait(const struct ac_registry *registry)
{
	atomic_store(&((struct ac_registry *)(uintptr_t)registry)->worker_wait_ended, true);
}

bool ac_first_worker_defer(const struct ac_registry *registry, struct ac_call *call)
{
	/* The worker may have declared the type since the caller looked it up, so look again after
	 * reading that the wait has ended. */
	if (!registry->expects_worker || ac_type_is_internal(call->in.type) ||
		(atomic_load(&registry->worker_wait_ended) &&
			ac_registry_known(registry, call->in.type) == NULL)) {
		return false;
	}
	ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, RETRY_MS,
		AC_NO_TYPE
		" \"%.*s\" here yet: the worker of troupe dev has not declared its types",
		RT_BYTES_ARG(call->in.type));
	return true;
}

/* calls.c - the blocking calls of the inlets' threads. */
#include <inttypes.h>

#include "cmd/trouped/inlets/inlets_core.h"
#include "proto/pack.h"
#include "proto/shard_offsets.h"
#include "proto/validate.h"

#define CAUSE_CHARS 32u

struct inlet_wait {
	_Atomic uint32_t left;
	uv_sem_t done;
};

static void inlet_call_done(struct ac_call *call)
{
	struct inlet_wait *wait = call->owner;
	if (--wait->left == 0) {
		uv_sem_post(&wait->done);
	}
}

void td_inlets_call(struct td_inlets *inlets, struct ac_calls *calls)
{
	struct inlet_wait wait = {.left = calls->count};
	const uint64_t deadline_ms = rt_clock_now_ms() + TD_INLET_CALL_MS;
	RT_ASSERT(uv_sem_init(&wait.done, 0) == 0);
	uv_rwlock_rdlock(&inlets->gate);
	const bool submits = calls->count > 0 && !inlets->thread.stopping;
	for (struct ac_call *call = calls->first; call != NULL; call = call->next) {
		call->in.timeout_ms = TD_INLET_CALL_MS;
		call->in.trace.maker = call->in.trace.given ? PR_TRACE_PROCESS : PR_TRACE_NODE;
		call->deadline_ms = deadline_ms;
		call->done = inlet_call_done;
		call->owner = &wait;
		if (!submits) {
			ac_call_fail(
				call, TROUPE__CODE__CODE_UNAVAILABLE, "the node is shutting down");
		}
	}
	if (submits) {
		inlets->options.submit(inlets->options.arg, calls->first);
	}
	uv_rwlock_rdunlock(&inlets->gate);
	if (submits) {
		uv_sem_wait(&wait.done);
	}
	uv_sem_destroy(&wait.done);
}

rt_err td_inlets_ask(struct td_inlets *inlets, struct pr_call in, const Troupe__Inlets__Ask *ask,
	Troupe__Inlets__Listing **out, struct rt_errinfo *info)
{
	struct ac_calls calls = {0};
	in.type = rt_bytes_str(AC_INLETS_TYPE);
	in.payload = pr_pack(&ask->base);
	struct ac_call call = {.in = in};
	ac_calls_add(&calls, &call);
	td_inlets_call(inlets, &calls);
	rt_err err = call.out.code == TROUPE__CODE__CODE_OK
			     ? RT_OK
			     : rt_errinfo_set(info, RT_E_UNAVAILABLE, "%.*s",
				       RT_BYTES_ARG(call.out.error));
	if (err == RT_OK && out != NULL) {
		*out = pr_validate_unpack_large(
			&troupe__inlets__listing__descriptor, NULL, call.out.payload);
		err = *out != NULL
			      ? RT_OK
			      : rt_errinfo_set(info, RT_E_PROTO, "the list of inlets is malformed");
	}
	ac_call_clear(&call);
	rt_bytes_free(in.payload);
	return err;
}

/* Causes that do not fit into the record go into empty records before it. */
rt_err td_inlet_save(struct td_inlet *inlet, Troupe__Inlets__Ask *ask, struct rt_errinfo *info)
{
	Troupe__Inlets__Ask empty = TROUPE__INLETS__ASK__INIT;
	char text[PR_SHARD_OFFSETS_BYTES];
	struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND,
		.id = rt_bytes_str(inlet->name),
		.name = rt_bytes_str("Save"),
		.depends_on = rt_bytes_of(text, 0)};
	empty.created_ms = ask->created_ms = inlet->settings->created_ms;
	for (uint32_t shard = 0, count = 0; shard < SH_SHARDS_MAX; shard++) {
		if (inlet->causes[shard] == 0) {
			continue;
		}
		if (count == PR_SHARD_OFFSETS_MAX ||
			in.depends_on.size + CAUSE_CHARS > sizeof(text)) {
			RT_TRY(td_inlets_ask(inlet->inlets, in, &empty, NULL, info));
			memset(inlet->causes, 0, shard * sizeof(*inlet->causes));
			in.depends_on.size = count = 0;
		}
		in.depends_on.size += (size_t)snprintf(text + in.depends_on.size, CAUSE_CHARS,
			"%s%u:%" PRIu64, count++ > 0 ? "," : "", shard, inlet->causes[shard]);
	}
	return td_inlets_ask(inlet->inlets, in, ask, NULL, info);
}

rt_err td_inlet_confirm(
	const struct td_inlet *inlet, Troupe__Inlets__Listing **out, struct rt_errinfo *info)
{
	const Troupe__Inlets__Ask ask = TROUPE__INLETS__ASK__INIT;
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_QUERY,
		.id = rt_bytes_str(inlet->name),
		.name = rt_bytes_str("List")};
	Troupe__Inlets__Listing *listing = NULL;
	RT_TRY(td_inlets_ask(inlet->inlets, in, &ask, &listing, info));
	const Troupe__Inlets__Inlet *now =
		listing != NULL && listing->n_inlets == 1 ? listing->inlets[0]->inlet : NULL;
	const bool is_same = now != NULL && now->created_ms == inlet->settings->created_ms &&
			     now->skips == inlet->settings->skips &&
			     strcmp(now->map, inlet->settings->map) == 0;
	if (is_same && out != NULL) {
		*out = listing;
		return RT_OK;
	}
	troupe__inlets__listing__free_unpacked(listing, NULL);
	return is_same ? RT_OK
		       : rt_errinfo_set(info, RT_E_UNAVAILABLE, "its settings are changing");
}

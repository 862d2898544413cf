/* inlets.c - serves the calls about inlets. */
#include <stdio.h>

#include "actors/call/operations.h"
#include "actors/call/sweep_calls.h"
#include "actors/entity/reply.h"
#include "actors/inlets/rules.h"
#include "actors/inlets/table.h"
#include "proto/pack.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/instant.h"

#define LEASE_MS     4000u
#define OBEYED_MS    1200u  /* by then each node has reported */
#define FAILING_MS   15000u /* an owner that fails for this long gives way to another node */
#define PARKED_MAX   10000u
#define PARKED_BYTES (16u << 20)
#define EARLIER_MAPS 3u
#define PAGE_COUNT   1000u
#define PAGE_BYTES   (512u << 10)

static char *inlets_text(const char *text)
{
	return (char *)(uintptr_t)text;
}

/* ---- status ---- */

static void inlets_take_report(
	struct ac_inlet *inlet, const Troupe__Inlets__Status *report, uint64_t now_ms)
{
	const bool is_webhook = ac_inlet_is_webhook(inlet->settings),
		   fails = report->error[0] != '\0';
	const bool is_stale = inlet->report == NULL || now_ms > inlet->reported_ms + LEASE_MS;
	if (inlet->owner[0] == '\0' || now_ms > inlet->renewed_ms + LEASE_MS ||
		(now_ms > inlet->owned_ms + FAILING_MS &&
			strcmp(inlet->owner, report->node) != 0)) {
		snprintf(inlet->owner, sizeof(inlet->owner), "%s", report->node);
		inlet->owned_ms = now_ms;
	}
	const bool owns = strcmp(inlet->owner, report->node) == 0;
	inlet->renewed_ms = owns ? now_ms : inlet->renewed_ms;
	inlet->owned_ms = owns && strcmp(report->state, "stalled") != 0 ? now_ms : inlet->owned_ms;
	inlet->done += report->done;
	inlet->rejected += report->rejected;
	inlet->refused += report->refused;
	/* Every node receives webhooks, so the error of any node is shown. The cause of a failure
	 * stays until the next owner has tried. */
	const bool hides = !is_stale && inlet->report->error[0] != '\0' &&
			   strcmp(inlet->report->node, report->node) != 0 &&
			   (is_webhook || strcmp(report->state, "starting") == 0);
	if ((is_webhook && fails) || ((owns || is_webhook) && !hides)) {
		troupe__inlets__status__free_unpacked(inlet->report, NULL);
		inlet->report = pr_copy(&report->base, NULL);
		inlet->reported_ms = now_ms;
	}
}

static Troupe__Inlets__Status inlets_status(struct ac_inlet *inlet, uint64_t now_ms)
{
	Troupe__Inlets__Status status = TROUPE__INLETS__STATUS__INIT;
	if (inlet->report != NULL && now_ms <= inlet->renewed_ms + LEASE_MS) {
		status = *inlet->report;
		status.node = inlet->owner;
	} else {
		status.state = inlets_text("no node");
	}
	status.state = inlet->settings->paused ? inlets_text("paused") : status.state;
	const bool is_well = inlet->settings->paused || strcmp(status.state, "running") == 0;
	inlet->since_ms =
		inlet->since_ms == 0 || is_well != inlet->is_well ? now_ms : inlet->since_ms;
	inlet->is_well = is_well;
	status.state_ms = now_ms - inlet->since_ms;
	status.changing = (inlet->changed_ms != 0 && now_ms < inlet->changed_ms + OBEYED_MS) ||
			  (status.node[0] != '\0' && status.revision != inlet->revision);
	status.revision = inlet->revision;
	status.name = inlet->name;
	status.inlet = inlet->settings;
	status.done = inlet->done;
	status.rejected = inlet->rejected;
	status.refused = inlet->refused;
	status.settled_ms = inlet->position != NULL ? inlet->position->settled_ms : 0;
	status.parked = inlet->parked_count;
	for (size_t i = 0; i < inlet->parked_count; i++) {
		status.redriving += inlet->parked[i].is_redriven;
	}
	return status;
}

static void inlets_list(struct ac_inlets *inlets, struct ac_call *call)
{
	Troupe__Inlets__Status all[AC_INLETS_MAX], *pointers[AC_INLETS_MAX];
	Troupe__Inlets__Listing listing = TROUPE__INLETS__LISTING__INIT;
	listing.inlets = pointers;
	for (uint32_t i = 0; i < AC_INLETS_MAX; i++) {
		struct ac_inlet *inlet = &inlets->all[i];
		const bool is_named = rt_bytes_is(call->in.id, inlet->name);
		if (inlet->settings != NULL && inlet->settings->removed_ms == 0 &&
			(is_named || rt_bytes_is(call->in.id, "all"))) {
			all[i] = inlets_status(inlet, rt_thread_now_ms(inlets->host->thread));
			all[i].position = is_named && call->operation == AC_OP_INLETS_LIST
						  ? inlet->position
						  : NULL;
			pointers[listing.n_inlets++] = &all[i];
		}
	}
	ac_reply_message(call, &listing.base);
}

static void inlets_list_parked(
	const struct ac_inlet *inlet, const Troupe__Inlets__Ask *ask, struct ac_call *call)
{
	Troupe__Inlets__Message *page[PAGE_COUNT];
	Troupe__Inlets__Listing listing = TROUPE__INLETS__LISTING__INIT;
	listing.parked = page;
	for (size_t i = 0, bytes = 0; i < inlet->parked_count && listing.next == 0; i++) {
		const struct ac_parked_message *parked = &inlet->parked[i];
		if (parked->number > ask->after && (parked->is_redriven || !ask->redriven)) {
			page[listing.n_parked++] = parked->message;
			bytes += parked->bytes;
			listing.next = listing.n_parked == PAGE_COUNT || bytes > PAGE_BYTES
					       ? parked->number
					       : 0;
		}
	}
	ac_reply_message(call, &listing.base);
}

/* ---- changes ---- */

static void inlets_set(struct ac_inlets *inlets, const Troupe__Inlets__Inlet *old,
	Troupe__Inlets__Inlet next, const struct ac_call *call)
{
	char *maps[EARLIER_MAPS] = {old->map};
	next.earlier_maps = maps;
	next.n_earlier_maps = old->map[0] != '\0' && !ac_inlet_same_entities(old->map, next.map);
	for (size_t i = 0; i < old->n_earlier_maps && next.n_earlier_maps < EARLIER_MAPS; i++) {
		maps[next.n_earlier_maps++] = old->earlier_maps[i];
	}
	next.start = old->start;
	next.created_ms = old->created_ms;
	next.paused = old->paused;
	next.removed_ms = 0;
	next.skips = old->skips;
	ac_inlet_table_change(inlets, call, &next.base, false);
}

/* Returns a free slot, or else that of the inlet that was removed first, or else NULL. */
static struct ac_inlet *inlets_spare_slot(struct ac_inlets *inlets)
{
	struct ac_inlet *oldest = NULL;
	for (struct ac_inlet *one = inlets->all; one < inlets->all + AC_INLETS_MAX; one++) {
		if (one->settings == NULL) {
			return one;
		}
		const uint64_t removed_ms = one->settings->removed_ms;
		if (removed_ms != 0 &&
			(oldest == NULL || removed_ms < oldest->settings->removed_ms)) {
			oldest = one;
		}
	}
	return oldest;
}

/* Makes a new inlet in the slot. It inherits only the earlier rules of one with the same name. */
static void inlets_begin(struct ac_inlets *inlets, struct ac_inlet *slot,
	const Troupe__Inlets__Inlet *settings, const struct ac_call *call)
{
	const Troupe__Inlets__Position position = TROUPE__INLETS__POSITION__INIT;
	Troupe__Inlets__Inlet fresh = TROUPE__INLETS__INLET__INIT;
	const struct ac_call former = {
		.in = {.type = call->in.type, .id = rt_bytes_str(slot->name)}};
	if (slot->settings != NULL) {
		ac_inlet_table_change(inlets, &former, &position.base, true);
		if (rt_bytes_equal(former.in.id, call->in.id)) {
			fresh = *slot->settings;
		} else {
			ac_inlet_table_change(inlets, &former, &slot->settings->base, true);
		}
	}
	fresh.start = settings->start[0] != '\0' ? settings->start : inlets_text("beginning");
	fresh.created_ms = ac_host_wall_ms(inlets->host);
	inlets_set(inlets, &fresh, *settings, call);
}

static void inlets_add_again(struct ac_inlets *inlets, struct ac_inlet *inlet,
	const Troupe__Inlets__Ask *ask, struct ac_call *call)
{
	const Troupe__Inlets__Inlet *old = inlet->settings, *settings = ask->inlet;
	const bool moves = strcmp(ac_inlet_topic(old), ac_inlet_topic(settings)) != 0,
		   has_start = settings->start[0] != '\0';
	if (old->removed_ms != 0 && (moves || has_start || ac_inlet_is_webhook(old))) {
		inlets_begin(inlets, inlet, settings, call);
	} else if (old->removed_ms != 0 && ask->expires && inlet->position != NULL &&
		   inlet->position->settled_ms + AC_INLET_RETRY_DAYS * (uint64_t)AC_DAY_MS <
			   ac_host_wall_ms(inlets->host)) {
		ac_call_fail(call, TROUPE__CODE__CODE_REFUSED,
			"the events of the last messages before its removal may have expired, "
			"so that these would take effect again; choose a --start, or accept "
			"that with --force");
	} else if (moves || (has_start && strcmp(old->start, settings->start) != 0)) {
		ac_call_fail(call, TROUPE__CODE__CODE_REFUSED,
			"the inlet %s exists with another source or start; remove it first",
			inlet->name);
	} else if (old->mapper[0] != '\0' && strcmp(old->mapper, settings->mapper) != 0) {
		ac_call_fail(call, TROUPE__CODE__CODE_REFUSED,
			"only the mapper %s knows which entities have got earlier messages; change "
			"its "
			"code instead, or remove the inlet and add it again%s",
			old->mapper,
			ac_inlet_is_webhook(old) ? " once no sender retries them"
						 : " with --start");
	} else {
		inlets_set(inlets, old, *settings, call);
	}
}

static void inlets_add(
	struct ac_inlets *inlets, const Troupe__Inlets__Ask *ask, struct ac_call *call)
{
	const Troupe__Inlets__Inlet *settings = ask->inlet;
	struct ac_inlet *old = ac_inlet_table_find(inlets, call->in.id),
			*slot = inlets_spare_slot(inlets);
	struct rt_errinfo info = {.text = "field inlet: is missing"};
	uint64_t start_ms;
	if (!ac_type_name_is_good(call->in.id) || rt_bytes_is(call->in.id, "all")) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"the name of an inlet must match [a-z][a-z0-9_-]{0,31}, and not be "
			"\"all\"");
	} else if (settings == NULL || ac_inlet_check(settings, &info) != RT_OK) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", info.text);
	} else if (rt_instant_parse(settings->start, &start_ms) &&
		   start_ms > ac_host_wall_ms(inlets->host)) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "--start: lies in the future");
	} else if (old != NULL) {
		inlets_add_again(inlets, old, ask, call);
	} else if (slot != NULL) {
		inlets_begin(inlets, slot, settings, call);
	} else {
		ac_call_fail(call, TROUPE__CODE__CODE_TOO_LARGE,
			"the cluster has %u inlets, which is the limit", AC_INLETS_MAX);
	}
}

static bool inlets_refuse_if_full(const struct ac_inlet *inlet, struct ac_call *call)
{
	const bool is_full =
		inlet->parked_count >= PARKED_MAX || inlet->parked_bytes >= PARKED_BYTES;
	if (is_full) {
		ac_call_fail(call, TROUPE__CODE__CODE_REFUSED,
			"no more messages can be parked; redrive or drop some");
	}
	return is_full;
}

static bool inlets_is_ahead(const Troupe__Inlets__Position *position, const char *id)
{
	char *colon;
	const uint64_t partition = strtoull(id, &colon, 10);
	return *colon == ':' &&
	       (partition >= position->n_partitions ||
		       strtoull(colon + 1, NULL, 10) >= position->partitions[partition]->next);
}

/* A topic's batch is parked whole, and the inlet stalls only once its position is stored. */
static void inlets_save(struct ac_inlets *inlets, const struct ac_inlet *inlet,
	const Troupe__Inlets__Ask *ask, struct ac_call *call)
{
	const bool is_webhook = ac_inlet_is_webhook(inlet->settings);
	for (size_t i = 0; i < ask->n_unparked; i++) {
		ac_inlet_table_change(inlets, call, &ask->unparked[i]->base, true);
	}
	for (size_t i = 0; i < ask->n_parked; i++) {
		const bool is_new = ac_inlet_table_find_parked(inlet, ask->parked[i]) == NULL;
		if (is_new && ask->redriven) {
			continue; /* It was dropped during its redrive. */
		}
		if (is_new && is_webhook && inlets_refuse_if_full(inlet, call)) {
			return;
		}
		ac_inlet_table_change(inlets, call, &ask->parked[i]->base, false);
		if (is_new && inlet->parked_count > 0) {
			inlet->parked[inlet->parked_count - 1].is_ahead = !is_webhook;
		}
	}
	if (ask->position != NULL) {
		ac_inlet_table_change(inlets, call, &ask->position->base, false);
		for (size_t i = 0; i < inlet->parked_count; i++) {
			struct ac_parked_message *parked = &inlet->parked[i];
			parked->is_ahead = parked->is_ahead &&
					   inlets_is_ahead(ask->position, parked->message->id);
		}
		(void)inlets_refuse_if_full(inlet, call);
	}
}

static void inlets_unpark(struct ac_inlets *inlets, const struct ac_inlet *inlet,
	const Troupe__Inlets__Ask *ask, struct ac_call *call)
{
	bool found = ask->all, is_early = false;
	for (size_t i = inlet->parked_count; i-- > 0;) {
		struct ac_parked_message *parked = &inlet->parked[i];
		if (!ask->all && strcmp(parked->message->id, ask->message) != 0) {
			continue;
		}
		found = true;
		if (call->operation == AC_OP_INLETS_REDRIVE) {
			parked->is_redriven =
				!parked->message->cut &&
				!(ask->all && strcmp(parked->message->error, AC_INLET_PINNED) == 0);
		} else if (parked->is_ahead) {
			is_early = true;
		} else {
			ac_inlet_table_change(inlets, call, &parked->message->base, true);
		}
	}
	if (is_early) {
		ac_call_fail(call, TROUPE__CODE__CODE_REFUSED,
			"a message stays, since the inlet would read it again; let it finish its "
			"batch");
	} else if (!found) {
		ac_call_fail(call, TROUPE__CODE__CODE_REFUSED,
			"no such message is parked; see troupe inlet parked %s", inlet->name);
	}
}

static void inlets_operate(struct ac_inlets *inlets, struct ac_inlet *inlet, struct ac_call *call)
{
	const bool removes = call->operation == AC_OP_INLETS_REMOVE,
		   skips = call->operation == AC_OP_INLETS_SKIP;
	if (removes && inlet->parked_count > 0) {
		ac_call_fail(call, TROUPE__CODE__CODE_REFUSED,
			"it has parked messages; redrive or drop them first");
	} else if (skips &&
		   (inlet->report == NULL || strcmp(inlet->report->state, "stopped") != 0)) {
		ac_call_fail(call, TROUPE__CODE__CODE_REFUSED,
			"it has not stopped at messages that its topic has lost");
	} else {
		inlet->settings->skips += skips;
		inlet->settings->paused =
			skips ? inlet->settings->paused : call->operation == AC_OP_INLETS_PAUSE;
		inlet->settings->removed_ms = removes ? ac_host_wall_ms(inlets->host) : 0;
		ac_inlet_table_change(inlets, call, &inlet->settings->base, false);
	}
}

static void inlets_serve(
	struct ac_inlets *inlets, const Troupe__Inlets__Ask *ask, struct ac_call *call)
{
	struct ac_inlet *inlet = ac_inlet_table_find(inlets, call->in.id);
	const uint32_t operation = call->operation;
	inlet = inlet != NULL && inlet->settings != NULL && inlet->settings->removed_ms == 0 ? inlet
											     : NULL;
	for (size_t i = 0; operation == AC_OP_INLETS_REPORT && i < ask->n_reports; i++) {
		struct ac_inlet *named =
			ac_inlet_table_find(inlets, rt_bytes_str(ask->reports[i]->name));
		if (named != NULL && named->settings != NULL) {
			inlets_take_report(
				named, ask->reports[i], rt_thread_now_ms(inlets->host->thread));
		}
	}
	if (operation == AC_OP_INLETS_ADD) {
		inlets_add(inlets, ask, call);
	} else if (operation == AC_OP_INLETS_REPORT ||
		   (operation == AC_OP_INLETS_LIST &&
			   (inlet != NULL || rt_bytes_is(call->in.id, "all")))) {
		/* The response is all that these need. */
	} else if (inlet == NULL || (operation == AC_OP_INLETS_SAVE &&
					    ask->created_ms != inlet->settings->created_ms)) {
		ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND,
			"there is no inlet \"%.*s\"; see troupe inlet list",
			RT_BYTES_ARG(call->in.id));
	} else if (operation == AC_OP_INLETS_PARKED) {
		inlets_list_parked(inlet, ask, call);
		return;
	} else if (operation == AC_OP_INLETS_SAVE) {
		inlets_save(inlets, inlet, ask, call);
	} else if (operation == AC_OP_INLETS_REDRIVE || operation == AC_OP_INLETS_DROP) {
		inlets_unpark(inlets, inlet, ask, call);
	} else {
		inlets_operate(inlets, inlet, call);
	}
	ac_inlet_table_write(inlets, call);
	if (inlets->term == 0) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNKNOWN, "no memory for the record");
	} else if (call->out.code == TROUPE__CODE__CODE_OK) {
		inlets_list(inlets, call);
	}
}

void ac_inlets_call(struct ac_inlets **inlets, struct ac_shard *shard, struct ac_call *call)
{
	struct ac_host *host = shard->host;
	if (*inlets == NULL) {
		*inlets = RT_MUST(calloc(1, sizeof(**inlets)));
		(*inlets)->shard = shard;
		(*inlets)->host = host;
	}
	Troupe__Inlets__Ask *ask = NULL;
	if (host->failed || !shard->leading || !ac_inlet_table_is_loaded(*inlets)) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, 20, AC_INLETS_LOADING);
	} else if (host->read_only && !ac_call_has(call, AC_OP_IS_READ) &&
		   !ac_reserve_take(&host->reserve, AC_RESERVE_CONSUMERS, call->in.payload.size)) {
		ac_reply_disk_full(call, host);
	} else {
		ask = ac_payload_unpack(call, &troupe__inlets__ask__descriptor);
	}
	if (ask == NULL) {
		ac_answer(host, call);
		return;
	}
	const uint64_t before = (*inlets)->written;
	inlets_serve(*inlets, ask, call);
	troupe__inlets__ask__free_unpacked(ask, NULL);
	if ((*inlets)->written > shard->committed) {
		ac_shard_hold(shard,
			(*inlets)->written > before ? AC_PENDING_RECORD : AC_PENDING_HELD,
			(*inlets)->written, NULL, call);
	} else {
		ac_shard_answer(shard, call);
	}
}

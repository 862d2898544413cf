/*
 * registry.c - loads and saves the consumers' entries in the registry, a table in the meta group.
 *
 * Each consumer is served by the leader of one shard, its "home shard". All these leaders share the
 * table, and each writes only the rows of its own consumers. Writes use optimistic concurrency on
 * the table's sequence number. So the cluster-wide limits on consumers hold although each leader
 * checks them alone, and a late write of an earlier leader overwrites nothing. After a conflict the
 * table is read again. If another writer has changed this shard's rows, its consumer service
 * restarts.
 */
#include <stdio.h>

#include "actors/call/sweep_calls.h"
#include "actors/consumer/consumers_core.h"
#include "proto/validate.h"
#include "runtime/base/hash.h"
#include "runtime/base/log.h"

#define KEY_MAX  320u
#define RETRY_MS 100u

/* The registry entries of the consumers that this shard's instance of the consumer service serves,
 * with the hashes of their rows. */
struct registry_own {
	Troupe__Consumer__Registration **entries;
	uint64_t *hashes;
	size_t count;
};

static uint64_t registry_hash_row(const Troupe__Consumer__Row *row)
{
	return row->value.len == 0 ? 0 : rt_hash(row->value.data, row->value.len) | 1;
}

static void registry_retry_later(struct ac_consumers *host)
{
	host->registry.retry_ms = ac_consumers_now_ms(host) + RETRY_MS;
}

/* ---- reading ---- */

Troupe__Consumer__Registration *ac_claims_unpack(const Troupe__Consumer__Row *row)
{
	Troupe__Consumer__Registration *entry =
		pr_validate_unpack_large(&troupe__consumer__registration__descriptor, NULL,
			rt_bytes_of(row->value.data, row->value.len));
	if (entry != NULL && entry->n_releases > 0 && entry->n_releases <= UINT8_MAX &&
		ac_id_is_good(rt_bytes_str(entry->name))) {
		return entry;
	}
	troupe__consumer__registration__free_unpacked(entry, NULL);
	return NULL;
}

static void registry_forget_others(struct ac_consumers *host)
{
	for (size_t i = 0; i < host->registry.other_count; i++) {
		troupe__consumer__registration__free_unpacked(host->registry.others[i], NULL);
	}
	free(host->registry.others);
	host->registry.others = NULL;
	host->registry.other_count = 0;
}

/* Splits the registry's entries. Returns those of the consumers that this instance of the service
 * serves, and stores in `host` those that other shards' leaders serve. */
static struct registry_own registry_split(
	struct ac_consumers *host, const Troupe__Consumer__Table *table)
{
	const size_t size = sizeof(Troupe__Consumer__Registration *);
	struct registry_own own = {.entries = RT_MUST(calloc(table->n_rows + 1, size)),
		.hashes = RT_MUST(calloc(table->n_rows + 1, sizeof(uint64_t)))};
	registry_forget_others(host);
	host->registry.others = RT_MUST(calloc(table->n_rows + 1, size));
	for (size_t i = 0; i < table->n_rows; i++) {
		Troupe__Consumer__Registration *entry = ac_claims_unpack(table->rows[i]);
		if (entry == NULL) {
			continue;
		}
		if (ac_consumers_is_home(host) &&
			ac_consumers_home_of(rt_bytes_str(entry->name),
				host->options.shard_count) != host->options.shard->index) {
			host->registry.others[host->registry.other_count++] = entry;
		} else {
			own.hashes[own.count] = registry_hash_row(table->rows[i]);
			own.entries[own.count++] = entry;
		}
	}
	return own;
}

/* Creates a consumer for each registry entry in `own`. The consumers take ownership of the entries,
 * which leaves `own` empty. */
static void registry_load(struct ac_consumers *host, struct registry_own *own)
{
	for (size_t i = 0; i < own->count; i++) {
		if (ac_handover_awaits(host, own->entries[i])) {
			registry_retry_later(host);
			return;
		}
	}
	for (size_t i = 0; i < own->count; i++) {
		struct ac_consumer *consumer = ac_consumer_new(host, own->entries[i]);
		consumer->stored_hash = own->hashes[i];
		if (consumer->entry->subscription != NULL) {
			ac_subscription_load(consumer);
		}
	}
	own->count = 0;
	ac_position_rows_prune(host);
	host->loaded = true;
}

static bool registry_has(const struct registry_own *own, uint64_t hash)
{
	size_t at = 0;
	while (at < own->count && own->hashes[at] != hash) {
		at++;
	}
	return at < own->count;
}

/* Returns false if the rows just read show that another writer has changed the consumer's row.
 * First accounts for this instance's last save, which may have taken effect although it got no
 * response. */
static bool registry_confirm(struct ac_consumer *consumer, const struct registry_own *own)
{
	if (registry_has(own, consumer->sent_hash)) {
		consumer->stored_hash = consumer->sent_hash;
	} else if (consumer->removed && !registry_has(own, consumer->stored_hash)) {
		consumer->stored_hash = 0;
	}
	return consumer->stored_hash == 0 || registry_has(own, consumer->stored_hash);
}

/* Compares the consumers in memory with the rows just read, and restarts the service if another
 * writer has changed them. Drops a consumer that is not saved yet and now exceeds the registry's
 * limits, so that the call which created it is checked again. */
static void registry_compare(struct ac_consumers *host, const struct registry_own *own)
{
	size_t confirmed = 0;
	bool changed = false;
	struct ac_consumer *consumer, *next;
	TAILQ_FOREACH_SAFE (consumer, &host->consumers, in_host, next) {
		if (!registry_confirm(consumer, own)) {
			changed = true;
			ac_consumer_free(consumer);
		} else if (consumer->stored_hash != 0) {
			confirmed++;
		} else if (!consumer->removed && consumer->session_count == 0 &&
			   !ac_claims_fits(consumer)) {
			ac_consumer_free(consumer);
		}
	}
	if ((changed || confirmed != own->count) && !ac_handover_has_begun(host)) {
		ac_consumers_save_positions(host);
		ac_consumers_leave(host);
		ac_consumers_lead(host);
	}
}

static void registry_was_read(void *owner, const struct ac_call *call)
{
	struct ac_consumers *host = owner;
	Troupe__Consumer__Table *table =
		ac_request_state(call, &troupe__consumer__table__descriptor);
	if (table == NULL) {
		host->registry.wanted = true;
		registry_retry_later(host);
		return;
	}
	struct registry_own own = registry_split(host, table);
	host->registry.seq = call->out.seq;
	host->registry.read = host->registry.reading;
	if (host->loaded) {
		registry_compare(host, &own);
	} else {
		registry_load(host, &own);
	}
	for (size_t i = 0; i < own.count; i++) {
		troupe__consumer__registration__free_unpacked(own.entries[i], NULL);
	}
	free(own.entries);
	free(own.hashes);
	troupe__consumer__table__free_unpacked(table, NULL);
	ac_consumers_wake(host);
}

static void registry_marks_were_read(void *owner, const struct ac_call *call)
{
	struct ac_consumers *host = owner;
	Troupe__Consumer__Table *table =
		ac_request_state(call, &troupe__consumer__table__descriptor);
	if (table == NULL) {
		registry_retry_later(host);
		return;
	}
	ac_stored_marks_take(&host->registry.marks, table);
	troupe__consumer__table__free_unpacked(table, NULL);
	ac_consumers_wake(host);
}

static void registry_read(struct ac_consumers *host)
{
	if (!host->loaded &&
		ac_stored_marks_are_missing(&host->registry.marks, host->options.registry)) {
		ac_request_table(&host->port, &host->registry.request, AC_MARKS_ID, NULL,
			registry_marks_were_read, host);
		return;
	}
	host->registry.wanted = false;
	host->registry.has_read = true;
	host->registry.reading = host->calls;
	ac_request_table(&host->port, &host->registry.request, AC_CONSUMER_REGISTRY_ID, NULL,
		registry_was_read, host);
}

/* A call also triggers a read of the registry if its `expected` is above the registry's sequence
 * number as last read here. Every node sends a List of all consumers once a second, with `expected`
 * set to the number that it has seen. So a write by another instance of this service is noticed
 * within a second, without polling. */
bool ac_claims_are_current(const struct ac_consumer_waiter *waiter, bool fresh)
{
	struct ac_consumers *host = waiter->host;
	const bool current = host->loaded && (!fresh || waiter->number <= host->registry.read);
	const bool is_covered = host->registry.request != NULL && host->saving == NULL &&
				(!fresh || waiter->number <= host->registry.reading);
	const bool is_news = waiter->number > host->registry.read &&
			     waiter->call->in.expected > host->registry.seq;
	if ((!current || is_news) && !is_covered && !host->registry.wanted) {
		host->registry.wanted = true;
		ac_consumers_wake(host);
	}
	return current;
}

const Troupe__Consumer__Registration *ac_claims_find_process(
	struct ac_consumers *host, const char *name)
{
	for (size_t i = 0; i < host->registry.other_count; i++) {
		const Troupe__Consumer__Registration *entry = host->registry.others[i];
		if (!entry->projection && strcmp(entry->name, name) == 0) {
			return entry;
		}
	}
	const struct ac_consumer *consumer = ac_consumers_find_process(host, name);
	return consumer != NULL ? consumer->entry : NULL;
}

/* ---- saving ---- */

static void registry_was_saved(void *owner, const struct ac_call *call)
{
	struct ac_consumers *host = owner;
	struct ac_consumer *consumer = host->saving;
	host->saving = NULL;
	if (call->out.code == TROUPE__CODE__CODE_OK) {
		host->registry.seq = call->out.seq;
		consumer->stored_hash = consumer->sent_hash;
	} else if (call->out.code == TROUPE__CODE__CODE_REFUSED) {
		rt_log(RT_LOG_ERROR, "consumer",
			"cannot register %s: the registry of consumers is full; remove unused ones",
			consumer->entry->name);
	} else if (call->out.code == TROUPE__CODE__CODE_CONFLICT) {
		consumer->dirty = host->registry.wanted = true;
	} else {
		consumer->dirty = true;
		registry_retry_later(host);
	}
	if (!consumer->dirty) {
		ac_subscription_note_saved(consumer);
	}
	if (consumer->removed && !consumer->dirty) {
		ac_consumer_free(consumer);
	}
	ac_consumers_wake(host);
}

static void registry_save(struct ac_consumer *consumer)
{
	struct ac_consumers *host = consumer->host;
	const Troupe__Consumer__Registration *entry = consumer->entry;
	char key[KEY_MAX];
	(void)snprintf(key, sizeof(key), "%s %s %u %s", ac_consumer_kind_name(consumer),
		entry->name, entry->generation, entry->database);
	struct rt_bytes value = pr_pack(&entry->base);
	Troupe__Consumer__Row row = TROUPE__CONSUMER__ROW__INIT;
	row.key = key;
	row.value = (ProtobufCBinaryData){
		consumer->removed ? 0 : value.size, (uint8_t *)(uintptr_t)value.data};
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND,
		.type = rt_bytes_str(AC_CONSUMER_TABLE_TYPE),
		.id = rt_bytes_str(AC_CONSUMER_REGISTRY_ID),
		.name = rt_bytes_str("Put"),
		.payload = pr_pack(&row.base),
		.expected = host->registry.seq + 1};
	consumer->dirty = false;
	consumer->sent_hash = registry_hash_row(&row);
	host->saving = consumer;
	host->registry.has_read = false;
	ac_request_send(&host->port, &host->registry.request, &in, registry_was_saved, host);
	rt_bytes_free(in.payload);
	rt_bytes_free(value);
}

/* Returns the oldest consumer with unsaved changes. Saving the oldest first ensures that a
 * consumer's removal is stored before a new consumer with the same key. */
static struct ac_consumer *registry_first_dirty(const struct ac_consumers *host)
{
	struct ac_consumer *consumer = TAILQ_FIRST(&host->consumers);
	while (consumer != NULL && !consumer->dirty) {
		consumer = TAILQ_NEXT(consumer, in_host);
	}
	return consumer;
}

bool ac_claims_are_saved(const struct ac_consumers *host)
{
	return host->saving == NULL && registry_first_dirty(host) == NULL &&
	       host->rows.offset <= host->options.shard->committed;
}

/* ---- life cycle ---- */

/* Alternates between reading the registry of consumers and saving changed entries, so that a save
 * that keeps failing does not block workers' Join calls, which wait for a read. */
void ac_claims_run(struct ac_consumers *host)
{
	if (host->registry.request != NULL || ac_consumers_now_ms(host) < host->registry.retry_ms) {
		return;
	}
	struct ac_consumer *dirty = registry_first_dirty(host);
	if (dirty != NULL && (host->registry.has_read || !host->registry.wanted)) {
		registry_save(dirty);
	} else if (host->registry.wanted && (host->loaded || ac_position_rows_read(host))) {
		registry_read(host);
	}
}

void ac_claims_unload(struct ac_consumers *host)
{
	ac_request_cancel(&host->registry.request);
	registry_forget_others(host);
	ac_stored_marks_clear(&host->registry.marks);
	host->registry.wanted = false;
	host->saving = NULL;
	host->loaded = false;
}

/*
 * finished.c - remembers which events a process manager has finished after an event that is stuck.
 *
 * The checkpoint cannot pass the stuck event, so the next leader would deliver all later events
 * again. After a long stall their targets no longer know the command ids, and would run the
 * commands twice. So each such shard has a row that says how far the shard was read and which
 * records are unfinished. A row has no effect once the checkpoint has passed it.
 */
#include <stdio.h>

#include "actors/consumer/consumers_core.h"
#include "proto/validate.h"
#include "runtime/base/array.h"

#define STUCK_MS 500u
#define SAVE_MS  1000u /* between two rows of a shard */
#define RETRY_MS 100u
#define ID_TEXT  24u

static void finished_entity_of(const struct ac_consumer *consumer, char id[ID_TEXT])
{
	(void)snprintf(id, ID_TEXT, "finished-%08x", ac_process_key(consumer->entry->name));
}

static void finished_keep(struct ac_consumer *consumer, struct rt_bytes packed)
{
	Troupe__Consumer__Finished *row =
		pr_validate_unpack_large(&troupe__consumer__finished__descriptor, NULL, packed);
	if (row != NULL && row->shard < ac_consumer_shard_count(consumer) &&
		strcmp(row->name, consumer->entry->name) == 0) {
		Troupe__Consumer__Finished *old = consumer->shards[row->shard].finished;
		consumer->shards[row->shard].finished = row;
		row = old;
	}
	troupe__consumer__finished__free_unpacked(row, NULL);
}

static void finished_loaded(void *owner, const struct ac_call *call)
{
	struct ac_consumer *consumer = owner;
	Troupe__Consumer__Table *table =
		ac_request_state(call, &troupe__consumer__table__descriptor);
	if (table == NULL) {
		consumer->process.read_ms = ac_consumers_now_ms(consumer->host) + RETRY_MS;
		return;
	}
	for (size_t i = 0; i < table->n_rows; i++) {
		finished_keep(consumer,
			rt_bytes_of(table->rows[i]->value.data, table->rows[i]->value.len));
	}
	troupe__consumer__table__free_unpacked(table, NULL);
	consumer->process.finished_loaded = true;
	ac_consumer_wake(consumer);
}

void ac_finished_load(struct ac_consumer *consumer)
{
	char id[ID_TEXT];
	finished_entity_of(consumer, id);
	ac_request_table(&consumer->host->port, &consumer->process.request, id, NULL,
		finished_loaded, consumer);
}

bool ac_finished_has(const struct ac_consumer *consumer, const struct pr_event *event)
{
	const Troupe__Consumer__Finished *row = consumer->shards[event->shard].finished;
	return row != NULL && event->offset <= row->upto && row->n_except > 0 &&
	       row->partings == consumer->process.progress->n_parted &&
	       bsearch(&event->offset, row->except, row->n_except, sizeof(uint64_t),
		       rt_compare_u64) == NULL;
}

static void finished_saved(void *owner, const struct ac_call *call)
{
	struct ac_consumer *consumer = owner;
	if (call->out.code != TROUPE__CODE__CODE_OK &&
		call->out.code != TROUPE__CODE__CODE_REFUSED) {
		consumer->shards[consumer->process.finished_shard].overtaken = true;
	}
	ac_consumer_wake(consumer);
}

static void finished_put(struct ac_consumer *consumer, uint32_t index)
{
	struct ac_consumer_shard *shard = &consumer->shards[index];
	const struct ac_queued_event *pending = TAILQ_FIRST(&shard->queue);
	Troupe__Consumer__Finished finished = TROUPE__CONSUMER__FINISHED__INIT;
	finished.name = consumer->entry->name;
	finished.shard = index;
	finished.upto = shard->read;
	finished.partings = (uint32_t)consumer->process.progress->n_parted;
	finished.except = RT_MUST(malloc((shard->serial - pending->serial) * sizeof(uint64_t)));
	for (; pending != NULL; pending = TAILQ_NEXT(pending, in_shard)) {
		finished.except[finished.n_except++] = pending->event.offset;
	}
	struct rt_bytes value = pr_pack(&finished.base);
	char id[ID_TEXT], key[ID_TEXT];
	finished_entity_of(consumer, id);
	(void)snprintf(key, sizeof(key), "%u", index);
	Troupe__Consumer__Row row = TROUPE__CONSUMER__ROW__INIT;
	row.key = key;
	row.value = (ProtobufCBinaryData){value.size, (uint8_t *)(uintptr_t)value.data};
	consumer->process.finished_shard = index;
	ac_request_table(&consumer->host->port, &consumer->process.request, id, &row.base,
		finished_saved, consumer);
	finished_keep(consumer, value);
	rt_bytes_free(value);
	free(finished.except);
}

/* Until the stream is past the old row, a new one would know less. */
static bool finished_has_changed(const struct ac_consumer_shard *shard)
{
	return shard->overtaken && !TAILQ_EMPTY(&shard->queue) &&
	       (shard->finished == NULL || shard->read >= shard->finished->upto);
}

void ac_finished_save(struct ac_consumer *consumer)
{
	uint64_t now = ac_consumers_now_ms(consumer->host);
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		struct ac_consumer_shard *shard = &consumer->shards[i];
		const struct ac_queued_event *first = TAILQ_FIRST(&shard->queue);
		if (finished_has_changed(shard) && first->since_ms != 0 &&
			now >= first->since_ms + STUCK_MS && now >= shard->finished_ms) {
			shard->overtaken = false;
			shard->finished_ms = now + SAVE_MS;
			finished_put(consumer, i);
			return;
		}
	}
}

void ac_finished_hand_over(struct ac_consumer *consumer)
{
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		if (finished_has_changed(&consumer->shards[i])) {
			finished_put(consumer, i);
			ac_request_cancel(&consumer->process.request);
		}
	}
}

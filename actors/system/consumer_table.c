/* consumer_table.c - the built-in aggregate "troupe.consumers": a small key-value table. */
#include "actors/system/consumer_table.h"

#include <string.h>

#include "actors/module/out.h"
#include "actors/system/consumer_table.pb-c.h"

struct consumer_table {
	Troupe__Consumer__Row **rows; /* each is one allocation, with its key and value */
	size_t count, bytes;
};

static size_t consumer_row_bytes(const Troupe__Consumer__Row *row)
{
	return row->value.len == 0 ? 0 : strlen(row->key) + row->value.len;
}

/* Returns table->count if no row has the key. */
static size_t consumer_table_find(const struct consumer_table *table, const char *key)
{
	size_t at = 0;
	while (at < table->count && strcmp(table->rows[at]->key, key) != 0) {
		at++;
	}
	return at;
}

static void consumer_table_put(struct consumer_table *table, const Troupe__Consumer__Row *row)
{
	size_t at = consumer_table_find(table, row->key);
	if (at < table->count) {
		table->bytes -= consumer_row_bytes(table->rows[at]);
		troupe_free(table->rows[at]);
		table->rows[at] = table->rows[--table->count];
	}
	if (row->value.len == 0) {
		return;
	}
	size_t key_size = strlen(row->key) + 1;
	Troupe__Consumer__Row *copy = troupe_alloc(sizeof(*copy) + key_size + row->value.len);
	troupe__consumer__row__init(copy);
	copy->key = memcpy(copy + 1, row->key, key_size);
	copy->value.data = memcpy(copy->key + key_size, row->value.data, row->value.len);
	copy->value.len = row->value.len;
	table->rows =
		troupe_realloc(table->rows, (table->count + 1) * sizeof(Troupe__Consumer__Row *));
	table->rows[table->count++] = copy;
	table->bytes += consumer_row_bytes(copy);
}

static void consumer_table_done(void *state)
{
	struct consumer_table *table = state;
	for (size_t i = 0; i < table->count; i++) {
		troupe_free(table->rows[i]);
	}
	troupe_free(table->rows);
}

/* Emits every row again, so that older events can be removed. An empty table emits the removal of
 * an absent row. Neither changes the state. */
static bool consumer_table_carry(const struct consumer_table *table, struct troupe_out *out)
{
	const Troupe__Consumer__Row nothing = TROUPE__CONSUMER__ROW__INIT;
	for (size_t i = 0; i < table->count; i++) {
		troupe_emit(out, &table->rows[i]->base);
	}
	if (table->count == 0) {
		troupe_emit(out, &nothing.base);
	}
	return true;
}

static bool consumer_table_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const struct consumer_table *table = state;
	const Troupe__Consumer__Row *row = (const void *)command->message;
	if (command->message->descriptor != &troupe__consumer__row__descriptor) {
		return consumer_table_carry(table, out);
	}
	size_t at = consumer_table_find(table, row->key);
	size_t replaced = at < table->count ? consumer_row_bytes(table->rows[at]) : 0;
	if (table->bytes - replaced + consumer_row_bytes(row) > AC_CONSUMER_TABLE_BYTES) {
		return troupe_refuse(out,
			"the table of consumer state is full: its limit is %u bytes",
			AC_CONSUMER_TABLE_BYTES);
	}
	if (at < table->count || row->value.len > 0) {
		troupe_emit(out, &row->base);
	}
	return true;
}

static bool consumer_table_evolve(void *state, const struct troupe_event *event)
{
	consumer_table_put(state, (const void *)event->message);
	return true;
}

static void consumer_table_save(const void *state, struct troupe_out *out)
{
	const struct consumer_table *table = state;
	Troupe__Consumer__Table saved = TROUPE__CONSUMER__TABLE__INIT;
	saved.n_rows = table->count;
	saved.rows = table->rows;
	troupe_reply(out, &saved.base);
}

static bool consumer_table_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	(void)query;
	(void)message;
	/* Raise the reply's size limit: the whole table may exceed the usual one. */
	out->message_limit = out->limit;
	consumer_table_save(state, out);
	return true;
}

static bool consumer_table_restore(void *state, const ProtobufCMessage *snapshot)
{
	const Troupe__Consumer__Table *saved = (const void *)snapshot;
	for (size_t i = 0; i < saved->n_rows; i++) {
		consumer_table_put(state, saved->rows[i]);
	}
	return true;
}

static const struct troupe_command_type commands[] = {
	{"Put", &troupe__consumer__row__descriptor, NULL},
	{"Carry", &troupe__consumer__rows__descriptor, NULL}, {0}};
static const struct troupe_event_type events[] = {
	{"Stored", 1, &troupe__consumer__row__descriptor, NULL}, {0}};
static const struct troupe_query_type queries[] = {
	{"Rows", &troupe__consumer__rows__descriptor, &troupe__consumer__table__descriptor}, {0}};

const struct troupe_aggregate ac_consumer_table_aggregate = {
	.name = AC_CONSUMER_TABLE_TYPE,
	.state_size = sizeof(struct consumer_table),
	.commands = commands,
	.queries = queries,
	.events = events,
	.done = consumer_table_done,
	.decide = consumer_table_decide,
	.evolve = consumer_table_evolve,
	.answer = consumer_table_answer,
	.snapshot = &troupe__consumer__table__descriptor,
	.snapshot_version = 1,
	.save = consumer_table_save,
	.restore = consumer_table_restore,
};

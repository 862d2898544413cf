/*
 * position_rows.c - stores the positions of subscriptions and outlets in their home shard.
 *
 * A position is a timer row in an inactive queue. Its persistence id is "$consumers|NAME", its name
 * is "DATABASE/GENERATION", and its field `what` is a Position of consumer_table.proto. Each save
 * replaces the row with a record that has no events, which a sweep removes after the next save.
 *
 * A new leader reads all rows once, on a reader thread, after the index has caught up with the log.
 */
#include <stdio.h>

#include "actors/consumer/consumers_core.h"
#include "persistence/index/timer_rows.h"
#include "proto/validate.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define QUEUE    "$positions"
/* Positions are stored as timer rows, which need a due time. Any value will do but 0, which deletes
 * the row. */
#define DUE_MS   1u
#define RETRY_MS 200u

struct position_key {
	char pid[PS_PID_MAX + 1], name[PS_TIMER_NAME_MAX + 1];
};

struct ac_position_row {
	struct ac_position_row *next;
	struct position_key key;
	/* the subscription's stored position; NULL if the row is malformed */
	Troupe__Consumer__Position *value;
	bool taken;
};

static struct position_key position_key_of(const Troupe__Consumer__Registration *entry)
{
	struct position_key key;
	(void)snprintf(key.pid, sizeof(key.pid), AC_CONSUMERS_TYPE "|%s", entry->name);
	(void)snprintf(key.name, sizeof(key.name), "%s/%u", entry->database, entry->generation);
	return key;
}

/* ---- writing ---- */

/* Appends a record that stores `what` as a subscription's position, or deletes the stored position
 * if `what` is empty. Returns the record's offset, or 0 if it cannot be written. */
static uint64_t position_rows_append(
	struct ac_consumers *host, const struct position_key *key, struct rt_bytes what)
{
	struct ac_shard *shard = host->options.shard;
	if (!shard->leading || !host->options.is_open(shard) ||
		(shard->host->read_only &&
			!ac_reserve_take(&shard->host->reserve, AC_RESERVE_CONSUMERS, what.size))) {
		return 0;
	}
	const struct ps_timer row = {.pid = rt_bytes_str(key->pid),
		.name = rt_bytes_str(key->name),
		.queue = rt_bytes_str(what.size > 0 ? QUEUE : ""),
		.due_ms = what.size > 0 ? DUE_MS : 0,
		.what = what};
	const size_t size = ps_timer_size(&row);
	uint8_t *packed = RT_MUST(malloc(size));
	(void)ps_timer_put(packed, &row);
	const struct ps_record record = {.term = shard->term,
		.kind = PS_KIND_COMMAND,
		.time_ms = ac_host_wall_ms(shard->host),
		.pid = row.pid,
		.first_seq = 1,
		.timers = rt_bytes_of(packed, size)};
	const uint64_t offset = ac_shard_append(shard, &record, NULL);
	host->rows.offset = offset != 0 ? offset : host->rows.offset;
	free(packed);
	return offset;
}

uint64_t ac_position_rows_write(const struct ac_consumer *consumer, const char *position)
{
	const struct position_key key = position_key_of(consumer->entry);
	if (position == NULL) {
		return position_rows_append(consumer->host, &key, (struct rt_bytes){0});
	}
	Troupe__Consumer__Position value = TROUPE__CONSUMER__POSITION__INIT;
	value.position = (char *)(uintptr_t)position;
	value.created_ms = consumer->entry->created_ms;
	const struct rt_bytes what = pr_pack(&value.base);
	const uint64_t offset = position_rows_append(consumer->host, &key, what);
	rt_bytes_free(what);
	return offset;
}

/* ---- reading ---- */

static void position_rows_free(struct ac_position_rows *rows)
{
	for (struct ac_position_row *row; (row = rows->list) != NULL;) {
		rows->list = row->next;
		troupe__consumer__position__free_unpacked(row->value, NULL);
		free(row);
	}
}

static bool position_rows_visit(void *arg, const struct ps_timer_row *stored)
{
	struct ac_position_rows *rows = arg;
	struct ac_position_row *row = RT_MUST(calloc(1, sizeof(*row)));
	rt_bytes_put(row->key.pid, stored->timer.pid);
	rt_bytes_put(row->key.name, stored->timer.name);
	row->value = pr_validate_unpack(
		&troupe__consumer__position__descriptor, NULL, stored->timer.what);
	row->next = rows->list;
	rows->list = row;
	return true;
}

/* Runs on a reader thread. */
static void position_rows_work(struct ps_job *job, struct ps_store *store)
{
	struct ac_position_rows *rows = (struct ac_position_rows *)job;
	const struct ps_timer_walk walk = {
		store, rows->shard, position_rows_visit, rows, &rows->info};
	rows->err = ps_timers_due(&walk, rt_bytes_str(QUEUE), (struct ps_due){0});
}

static void position_rows_were_read(struct ps_job *job)
{
	struct ac_consumers *host = RT_CONTAINER(job, struct ac_consumers, rows.job);
	struct ac_position_rows *rows = &host->rows;
	rows->busy = false;
	rows->are_read = rows->err == RT_OK && !rows->outdated;
	if (!rows->are_read) {
		position_rows_free(rows);
	}
	if (rows->err != RT_OK) {
		rows->retry_ms = ac_consumers_now_ms(host) + RETRY_MS;
	}
	if (rows->err != RT_OK && rows->err != RT_E_FULL && rows->err != RT_E_CLOSED) {
		rt_log(RT_LOG_ERROR, "consumer",
			"shard %u: cannot read the positions of subscriptions and outlets: %s",
			rows->shard, rows->info.text);
	}
	ac_consumers_wake(host);
}

static void position_rows_indexed(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_consumers *host = RT_CONTAINER(post, struct ac_consumers, rows.barrier.post);
	(void)thread;
	host->rows.job =
		(struct ps_job){.work = position_rows_work, .done = position_rows_were_read};
	ac_host_read_or_fail(host->options.shard->host, &host->rows.job, &host->rows.err);
}

bool ac_position_rows_read(struct ac_consumers *host)
{
	struct ac_position_rows *rows = &host->rows;
	if (!ac_consumers_is_home(host) || rows->are_read) {
		return true;
	}
	if (!rows->busy && ac_consumers_now_ms(host) >= rows->retry_ms) {
		rows->busy = true;
		rows->outdated = false;
		rows->shard = host->options.shard->index;
		rows->barrier = (struct ps_barrier){
			.post.run = position_rows_indexed, .thread = host->options.thread};
		ps_stage_barrier(host->options.shard->host->stage, &rows->barrier);
	}
	return false;
}

const char *ac_position_rows_take(const struct ac_consumer *consumer)
{
	const struct position_key key = position_key_of(consumer->entry);
	for (struct ac_position_row *row = consumer->host->rows.list; row != NULL;
		row = row->next) {
		if (strcmp(row->key.pid, key.pid) == 0 && strcmp(row->key.name, key.name) == 0 &&
			row->value != NULL &&
			row->value->created_ms == consumer->entry->created_ms) {
			row->taken = true;
			return row->value->position;
		}
	}
	return NULL;
}

/* Deletes the stored positions of subscriptions that no registered consumer has loaded. Such a row
 * remains if a consumer was removed, and the leader changed before it had deleted the row. */
void ac_position_rows_prune(struct ac_consumers *host)
{
	for (const struct ac_position_row *row = host->rows.list; row != NULL; row = row->next) {
		if (!row->taken) {
			(void)position_rows_append(host, &row->key, (struct rt_bytes){0});
		}
	}
	position_rows_free(&host->rows);
}

void ac_position_rows_unload(struct ac_consumers *host)
{
	host->rows.outdated = true;
	host->rows.are_read = false;
	host->rows.offset = 0;
	if (!host->rows.busy) {
		position_rows_free(&host->rows);
	}
}

/* find_ids.c - lists the entities of a shard whose ids have a given prefix. The index is sorted by
 * type and then by id, so there is one seek for each type and each TYPE/ID pattern (scope) of the
 * search. Records that are not indexed yet are read from the log. The search collects one entity
 * more than the limit, to tell whether more follow. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "persistence/index/ids.h"
#include "sharding/find/find_core.h"

/* Compares an entity with a search result (hit) by id and then by type, as sh_find_compare does. */
static int ids_compare(struct rt_bytes type, struct rt_bytes id, const Troupe__Find__Hit *hit)
{
	int order = rt_bytes_compare(id, rt_bytes_str(hit->id));
	return order != 0 ? order : rt_bytes_compare(type, rt_bytes_str(hit->type));
}

struct listing {
	struct sh_find_job *finding;
	Troupe__Find__Hit *after;
	bool with_seq;
	struct sh_find_deleted deleted;
};

/* Inserts the entity into the sorted hits. `seq` is 0 if it is not known yet. Returns false if the
 * list is full of entities that sort before this entity. */
static bool ids_add(struct listing *listing, struct rt_bytes type, struct rt_bytes id, uint64_t seq)
{
	struct sh_find_job *finding = listing->finding;
	size_t most = finding->search->limit + 1;
	size_t at = finding->found.n_hits;
	int order = 1;
	if (ids_compare(type, id, listing->after) <= 0) {
		return true;
	}
	while (at > 0 && (order = ids_compare(type, id, finding->hits[at - 1])) < 0) {
		at--;
	}
	if (order == 0) {
		finding->hits[at - 1]->seq = seq;
		return true;
	}
	if (at == most) {
		return false;
	}
	if (finding->found.n_hits == most) {
		free(finding->hits[--finding->found.n_hits]);
	}
	for (size_t i = finding->found.n_hits++; i > at; i--) {
		finding->hits[i] = finding->hits[i - 1];
	}
	finding->hits[at] = sh_find_hit_new((const struct rt_bytes[4]){type, id});
	finding->hits[at]->seq = seq;
	return true;
}

/* ---- the index ---- */
/* Adds the indexed entities of one type whose ids match the scope's id pattern. `pid` is a buffer
 * that holds "type|", and has space for an id after it. */
static void ids_of_scope(struct listing *listing, struct ps_ids *ids,
	const struct sh_find_scope *scope, uint8_t *pid, size_t type_size)
{
	struct rt_bytes after = rt_bytes_str(listing->after->id);
	struct rt_bytes from = rt_bytes_compare(after, scope->id.text) > 0 ? after : scope->id.text;
	struct rt_bytes type, id;
	rt_bytes_put(pid + type_size + 1, from);
	for (struct rt_bytes at = ps_ids_seek(ids, rt_bytes_of(pid, type_size + 1 + from.size));
		at.size > 0; at = ps_ids_next(ids)) {
		ac_pid_split(at, &type, &id);
		if (!rt_bytes_equal(type, rt_bytes_of(pid, type_size)) ||
			!ac_pattern_covers(&scope->id, id) ||
			(!sh_find_is_deleted(&listing->deleted, at) &&
				!ids_add(listing, type, id, 0))) {
			return;
		}
	}
}

static rt_err ids_of_index(struct listing *listing, struct ps_store *store)
{
	struct sh_find_job *finding = listing->finding;
	struct ps_ids *ids = ps_ids_open(store, finding->shard);
	uint8_t pid[PS_PID_MAX];
	struct rt_bytes type, id;
	for (struct rt_bytes at = ps_ids_seek(ids, (struct rt_bytes){0}); at.size > 0;) {
		ac_pid_split(at, &type, &id);
		if (type.size == at.size || type.size + 1 + PR_ID_MAX > PS_PID_MAX) {
			at = ps_ids_next(ids); /* skip an entity that no call can address */
			continue;
		}
		memcpy(pid, at.data, type.size + 1);
		type.data = pid;
		for (size_t i = 0;
			i < finding->scope_count && type.size > 0 && !ac_type_is_internal(type);
			i++) {
			if (ac_pattern_covers(&finding->scopes[i].type, type)) {
				ids_of_scope(listing, ids, &finding->scopes[i], pid, type.size);
			}
		}
		pid[type.size] = '|' + 1;
		at = ps_ids_seek(ids, rt_bytes_of(pid, type.size + 1));
	}
	return ps_ids_close(ids, &finding->info);
}

/* ---- the log ---- */
static bool ids_of_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct listing *listing = arg;
	struct ps_record record;
	struct ps_event event;
	struct rt_bytes type, id;
	(void)offset;
	if (ps_record_peek(bytes, &record) == RT_OK && record.kind == PS_KIND_COMMAND) {
		ac_pid_split(record.pid, &type, &id);
		/* The record of a refused command has no events, so it does not create an
		 * entity. */
		if (sh_find_covers(listing->finding, type, id) &&
			ps_pid_table_find(&listing->deleted.read, record.pid) == NULL &&
			ps_record_begin(bytes, &record) == RT_OK &&
			ps_record_step(&record.events, &event) == 1) {
			uint64_t seq = record.first_seq;
			while (ps_record_step(&record.events, &event) == 1) {
				seq++;
			}
			(void)ids_add(listing, type, id, listing->with_seq ? seq : 0);
		}
	}
	return true;
}

/* ---- sequence numbers ---- */
static bool ids_take_seq(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	Troupe__Find__Hit *hit = arg;
	struct ps_record record;
	struct ps_event event;
	(void)offset;
	if (ps_record_begin(bytes, &record) == RT_OK) {
		for (uint64_t seq = record.first_seq; ps_record_step(&record.events, &event) == 1;
			seq++) {
			hit->seq = seq;
		}
	}
	return true;
}

/* Sets hit->seq from the last record of the entity's last index row. */
static rt_err ids_read_seq(struct sh_find_job *finding, struct ps_store *store, struct ps_ids *ids,
	Troupe__Find__Hit *hit)
{
	char pid[PS_PID_MAX + 1];
	(void)snprintf(pid, sizeof(pid), "%s|%s", hit->type, hit->id);
	const struct ps_id entity = {.shard = finding->shard, .pid = rt_bytes_str(pid)};
	struct ps_offsets offsets = {.max = UINT32_MAX};
	/* Start with the row's first sequence number. It remains the result if the row is still
	 * above the index watermark, where the lookup below finds no offsets. */
	hit->seq = ps_ids_last_row(ids, entity.pid);
	rt_err err = ps_store_index(store, &entity, hit->seq, &offsets, &finding->info);
	if (err == RT_OK && offsets.count > 0) {
		uint64_t last = offsets.at[offsets.count - 1];
		err = ps_store_read(
			store, finding->shard, last, last, ids_take_seq, hit, &finding->info);
	}
	free(offsets.at);
	return err;
}

/* Reads from the index the sequence number of each search hit (an entity) whose `seq` is still 0.
 * Such an entity has all of its records in the index. */
static rt_err ids_read_seqs(struct sh_find_job *finding, struct ps_store *store)
{
	struct ps_ids *ids = ps_ids_open(store, finding->shard);
	rt_err err = RT_OK;
	for (size_t i = 0; err == RT_OK && i < finding->found.n_hits; i++) {
		if (finding->hits[i]->seq == 0) {
			err = ids_read_seq(finding, store, ids, finding->hits[i]);
		}
	}
	rt_err closed = ps_ids_close(ids, &finding->info);
	return err != RT_OK ? err : closed;
}

rt_err sh_find_ids(struct sh_find_job *finding, struct ps_store *store)
{
	const char *after = finding->search->after;
	size_t type_size = strcspn(after, "/");
	struct listing listing = {finding,
		sh_find_hit_new((const struct rt_bytes[4]){rt_bytes_of(after, type_size),
			rt_bytes_str(after + type_size + (after[type_size] == '/'))}),
		sh_find_is_list(finding->call), {0}};
	/* Read the watermark before opening the index, so that the index covers at least that
	 * much. */
	uint64_t indexed = ps_store_index_watermark(store, finding->shard);
	rt_err err = sh_find_deleted_open(&listing.deleted, finding, store);
	err = err == RT_OK ? ids_of_index(&listing, store) : err;
	if (err == RT_OK && indexed < finding->committed) {
		err = ps_store_read(store, finding->shard, indexed + 1, finding->committed,
			ids_of_record, &listing, &finding->info);
	}
	err = sh_find_deleted_close(&listing.deleted, err);
	free(listing.after);
	return err == RT_OK && listing.with_seq ? ids_read_seqs(finding, store) : err;
}

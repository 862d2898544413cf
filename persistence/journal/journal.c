/* journal.c - appends groups to the journal, reads records from it, and manages its segments. */
#include "persistence/journal/journal.h"

#include <errno.h>
#include <unistd.h>

#include "persistence/files.h"
#include "runtime/base/array.h"

#define DRAFT_BYTES   (1024u * 1024u)
#define POSITION_MASK (UINT64_MAX >> PS_PLACE_SIZE_BITS)
/* placeholder for ps_segment.span while the segment is still being written */
#define SPAN_OPEN     (POSITION_MASK / 2)
#define GAP_BYTES     1024u /* a smaller gap between records is read too, to save a call */
#define SPARES_WANTED 2u
#define SPARE_LEAST   (1024u * 1024u)

struct ps_journal *ps_journal_new(const struct ps_journal_dir *home)
{
	struct ps_journal *journal = RT_MUST(calloc(1, sizeof(*journal)));
	int failed = uv_mutex_init(&journal->gate) | uv_mutex_init(&journal->lock) |
		     uv_rwlock_init(&journal->files);
	RT_ASSERT(failed == 0);
	journal->home = *home;
	journal->at = PS_SEGMENT_HEAD;
	journal->draft.bytes = RT_MUST(malloc(DRAFT_BYTES + PS_PAGE));
	return journal;
}

void ps_journal_close(struct ps_journal *journal)
{
	if (journal == NULL) {
		return;
	}
	for (size_t i = 0; i < journal->count; i++) {
		ps_segment_close(journal->segments[i]);
	}
	ps_synced_close(&journal->synced);
	uv_rwlock_destroy(&journal->files);
	uv_mutex_destroy(&journal->lock);
	uv_mutex_destroy(&journal->gate);
	free(journal->segments);
	free(journal->draft.bytes);
	free(journal);
}

void ps_journal_lock(struct ps_journal *journal)
{
	uv_mutex_lock(&journal->gate);
	uv_mutex_lock(&journal->lock);
	uv_mutex_unlock(&journal->gate);
}

void ps_journal_unlock(struct ps_journal *journal)
{
	uv_mutex_unlock(&journal->lock);
}

void ps_journal_hold(struct ps_journal *journal)
{
	uv_rwlock_rdlock(&journal->files);
}

void ps_journal_release(struct ps_journal *journal)
{
	uv_rwlock_rdunlock(&journal->files);
}

/* ---- writing ---- */

rt_err ps_journal_sync(struct ps_journal *journal, struct rt_errinfo *info)
{
	if (journal->synced.number == journal->number) {
		return RT_OK;
	}
	RT_TRY(ps_segment_sync(journal->segments[journal->current], info));
	return ps_synced_set(&journal->synced, journal->number, info);
}

void ps_journal_advance(struct ps_journal *journal)
{
	RT_ASSERT(journal->current + 1 < journal->count);
	struct ps_segment *full = journal->segments[journal->current++];
	struct ps_segment *next = journal->segments[journal->current];
	next->base = full->base + journal->at;
	next->first_group = journal->number + 1;
	/* Release: a reader that sees this segment's final span also sees the next one's base. */
	atomic_store_explicit(&full->span, journal->at, memory_order_release);
	journal->at = PS_SEGMENT_HEAD;
	journal->spares--;
}

void ps_journal_begin(
	struct ps_journal *journal, uint64_t entries, uint64_t bytes, struct rt_errinfo *info)
{
	struct ps_draft *draft = &journal->draft;
	uint64_t most = bytes + entries * PS_ENTRY_HEAD;
	*draft = (struct ps_draft){.bytes = draft->bytes, .used = PS_GROUP_HEAD, .info = info};
	memset(draft->bytes, 0, PS_GROUP_HEAD);
	if (most > PS_GROUP_MAX) {
		draft->err = rt_errinfo_set(info, RT_E_INVAL,
			"a write of %llu bytes exceeds the journal's limit of %u bytes",
			(unsigned long long)most, PS_GROUP_MAX);
		return;
	}
	bool fits = journal->at + ps_group_bytes(most) <= journal->segments[journal->current]->size;
	if (!fits && journal->spares > 0) {
		/* Sync before moving on, so that a write found in a segment proves that all earlier
		 * segments are complete. */
		draft->err = ps_journal_sync(journal, info);
		ps_journal_advance(journal);
	}
}

static void journal_write_draft(struct ps_journal *journal)
{
	struct ps_draft *draft = &journal->draft;
	if (draft->err == RT_OK) {
		draft->err = ps_segment_write(journal->segments[journal->current],
			journal->at + draft->written, rt_bytes_of(draft->bytes, draft->used),
			draft->info);
	}
	draft->written += draft->used;
	draft->used = 0;
}

static void journal_put(struct ps_journal *journal, const uint8_t *bytes, size_t size)
{
	struct ps_draft *draft = &journal->draft;
	while (size > 0) {
		if (draft->used == DRAFT_BYTES) {
			journal_write_draft(journal);
		}
		size_t some = DRAFT_BYTES - draft->used < size ? DRAFT_BYTES - draft->used : size;
		memcpy(draft->bytes + draft->used, bytes, some);
		draft->used += some;
		bytes += some;
		size -= some;
	}
}

void ps_journal_add_run(struct ps_journal *journal, const struct ps_run *run)
{
	uint8_t head[PS_ENTRY_HEAD];
	journal_put(journal, head, ps_group_put_run(head, &journal->draft.sum, run));
}

uint64_t ps_journal_add_record(struct ps_journal *journal, const struct ps_log_row *row)
{
	struct ps_draft *draft = &journal->draft;
	uint8_t head[PS_ENTRY_HEAD];
	const struct rt_bytes record = row->record;
	journal_put(journal, head, ps_group_put_record(head, &draft->sum, row));
	uint64_t at = journal->at + draft->written + draft->used - PS_RECORD_CHECK;
	journal_put(journal, record.data, record.size);
	return ps_place_of(journal->segments[journal->current], at, record.size);
}

void ps_journal_add_meta(struct ps_journal *journal, const struct ps_meta_row *row)
{
	uint8_t head[PS_ENTRY_HEAD];
	journal_put(journal, head, ps_group_put_meta(head, &journal->draft.sum, row));
	journal_put(journal, row->key.data, row->key.size);
	journal_put(journal, row->value.data, row->value.size);
}

rt_err ps_journal_end(struct ps_journal *journal)
{
	struct ps_draft *draft = &journal->draft;
	struct ps_segment *segment = journal->segments[journal->current];
	uint64_t size = draft->written + draft->used;
	const struct ps_group_head head = {.number = journal->number + 1,
		.synced = journal->synced.number,
		.sum = draft->sum,
		.size = (uint32_t)(size - PS_GROUP_HEAD)};
	uint8_t apart[PS_GROUP_HEAD];
	bool large = draft->written > 0;
	ps_group_put_head(large ? apart : draft->bytes, segment->salt, journal->at, &head);
	/* Pad to the end of the page, because the kernel would have to read a partly written page
	 * from the disk first. */
	size_t zeros = (PS_PAGE - (journal->at + size) % PS_PAGE) % PS_PAGE;
	memset(draft->bytes + draft->used, 0, zeros);
	draft->used += zeros;
	journal_write_draft(journal);
	RT_TRY(draft->err);
	if (large) {
		RT_TRY(ps_segment_write(
			segment, journal->at, rt_bytes_of(apart, sizeof(apart)), draft->info));
	}
	uint64_t end = journal->at + draft->written;
	if (end > segment->size) {
		journal->bytes += end - segment->size;
		segment->size = end;
	}
	journal->at += ps_group_bytes(head.size);
	journal->number++;
	return RT_OK;
}

/* ---- reading ---- */

static uint64_t journal_at(const struct ps_segment *segment, uint64_t place)
{
	return ((place >> PS_PLACE_SIZE_BITS) - segment->base) & POSITION_MASK;
}

static bool journal_has(const struct ps_segment *segment, uint64_t place)
{
	/* This acquire load pairs with the release store of `span` in ps_journal_advance. */
	return journal_at(segment, place) <
	       atomic_load_explicit(&segment->span, memory_order_acquire);
}

const struct ps_segment *ps_journal_segment(const struct ps_journal *journal, uint64_t place)
{
	size_t i = 0;
	while (!journal_has(journal->segments[i], place)) {
		i++;
		RT_ASSERT(i < journal->count);
	}
	return journal->segments[i];
}

/* Reads record number *index of the fetch, and the next records that lie close behind it in the
 * segment, into fetch->memory + *used with a single read. Advances *index and *used past them. */
static rt_err journal_fetch_near(struct ps_journal *journal, struct ps_fetch *fetch, size_t *index,
	size_t *used, struct rt_errinfo *info)
{
	size_t first = *index;
	const struct ps_segment *segment = ps_journal_segment(journal, fetch->places[first]);
	uint64_t begin = journal_at(segment, fetch->places[first]);
	uint64_t end = begin;
	uint8_t *to = fetch->memory + *used;
	for (; *index < fetch->count && journal_has(segment, fetch->places[*index]); ++*index) {
		uint64_t at = journal_at(segment, fetch->places[*index]);
		if (at < end || at - end > GAP_BYTES) {
			break;
		}
		size_t size = ps_place_size(fetch->places[*index]);
		fetch->records[*index] = rt_bytes_of(to + (at - begin) + PS_RECORD_CHECK, size);
		end = at + PS_RECORD_CHECK + size;
	}
	*used += end - begin;
	RT_TRY(ps_segment_read(segment, begin, to, end - begin, info));
	for (size_t i = first; i < *index; i++) {
		if (!ps_group_record_is_good(fetch->shard, fetch->offsets[i], fetch->records[i])) {
			return rt_errinfo_set(info, RT_E_CORRUPT,
				"%s: byte %llu: the record of shard %u at offset %llu is damaged",
				segment->path,
				(unsigned long long)journal_at(segment, fetch->places[i]),
				fetch->shard, (unsigned long long)fetch->offsets[i]);
		}
	}
	return RT_OK;
}

rt_err ps_journal_fetch(struct ps_journal *journal, struct ps_fetch *fetch, struct rt_errinfo *info)
{
	size_t most = 0;
	for (size_t i = 0; i < fetch->count; i++) {
		most += (i > 0 ? GAP_BYTES : 0) + PS_RECORD_CHECK + ps_place_size(fetch->places[i]);
	}
	if (!RT_ARRAY_RESERVE(fetch->memory, fetch->memory_cap, most)) {
		return rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	}
	size_t used = 0;
	for (size_t index = 0; index < fetch->count;) {
		RT_TRY(journal_fetch_near(journal, fetch, &index, &used, info));
	}
	return RT_OK;
}

/* ---- segments ---- */

/* Takes both locks, `files` first, so that the writer is not blocked while readers finish. */
static void journal_lock_files(struct ps_journal *journal)
{
	uv_rwlock_wrlock(&journal->files);
	ps_journal_lock(journal);
}

static void journal_unlock_files(struct ps_journal *journal)
{
	journal->spares = journal->count - journal->current - 1;
	ps_journal_unlock(journal);
	uv_rwlock_wrunlock(&journal->files);
}

void ps_journal_push(struct ps_journal *journal, struct ps_segment *segment)
{
	segment->span = SPAN_OPEN;
	journal->bytes += segment->size;
	journal_lock_files(journal);
	RT_ARRAY_GROW(journal->segments, journal->cap, journal->count + 1);
	journal->segments[journal->count++] = segment;
	journal_unlock_files(journal);
}

const struct ps_segment *ps_journal_recent(const struct ps_journal *journal, uint64_t bytes)
{
	size_t i = journal->current;
	uint64_t end = journal->segments[i]->base + journal->at;
	while (i > 0 && end - journal->segments[i]->base < bytes) {
		i--;
	}
	return journal->segments[i];
}

/* Returns the total size of the spare segments, and sets *newest to the newest segment's size. */
static uint64_t journal_spare_bytes(struct ps_journal *journal, uint64_t *newest)
{
	uint64_t bytes = 0;
	ps_journal_lock(journal);
	for (size_t i = journal->current + 1; i < journal->count; i++) {
		bytes += journal->segments[i]->size;
	}
	*newest = journal->segments[journal->count - 1]->size;
	ps_journal_unlock(journal);
	return bytes;
}

static uint64_t journal_next_number(const struct ps_journal *journal)
{
	return journal->segments[journal->count - 1]->number + 1;
}

rt_err ps_journal_provide(struct ps_journal *journal, uint64_t size, struct rt_errinfo *info)
{
	while (journal->spares < SPARES_WANTED) {
		uint64_t newest;
		uint64_t spare = journal_spare_bytes(journal, &newest);
		if (spare > 0 && newest < size) {
			/* one spare segment is enough while segments are still smaller than
			 * `size` */
			break;
		}
		uint64_t half = journal->bytes / 2 / PS_PAGE * PS_PAGE;
		uint64_t grown = half > SPARE_LEAST ? half : SPARE_LEAST;
		struct ps_segment *segment;
		RT_TRY(ps_segment_make(&journal->home, journal_next_number(journal),
			grown < size ? grown : size, &segment, info));
		ps_journal_push(journal, segment);
	}
	return RT_OK;
}

static struct ps_segment *journal_pop(struct ps_journal *journal)
{
	journal_lock_files(journal);
	RT_ASSERT(journal->current > 0);
	struct ps_segment *oldest = journal->segments[0];
	journal->current--;
	journal->count--;
	memmove(journal->segments, journal->segments + 1,
		journal->count * sizeof(*journal->segments));
	journal_unlock_files(journal);
	journal->bytes -= oldest->size;
	return oldest;
}

rt_err ps_journal_drop(struct ps_journal *journal, uint64_t before, uint64_t size, uint64_t keep,
	struct rt_errinfo *info)
{
	while (journal->segments[0]->number < before) {
		struct ps_segment *segment = journal_pop(journal);
		uint64_t newest;
		bool again = segment->size >= size / 2 && segment->size <= size * 2 &&
			     journal_spare_bytes(journal, &newest) < keep;
		rt_err err = RT_OK;
		if (again) {
			err = ps_segment_recycle(
				segment, &journal->home, journal_next_number(journal), info);
		} else if (unlink(segment->path) != 0) {
			err = ps_file_failed(info, "remove", segment->path, -errno);
		}
		if (again && err == RT_OK) {
			ps_journal_push(journal, segment);
		} else {
			ps_segment_close(segment);
		}
		RT_TRY(err);
	}
	return RT_OK;
}

/* Deletes the newest spare first, and syncs each deletion, so that a crash leaves no gap in the
 * segment numbers. */
rt_err ps_journal_drop_spares(struct ps_journal *journal, struct rt_errinfo *info)
{
	for (;;) {
		journal_lock_files(journal);
		struct ps_segment *spare = journal->count > journal->current + 1
						   ? journal->segments[--journal->count]
						   : NULL;
		journal_unlock_files(journal);
		if (spare == NULL) {
			return RT_OK;
		}
		journal->bytes -= spare->size;
		const rt_err err = unlink(spare->path) == 0
					   ? ps_dir_sync(journal->home.dir, info)
					   : ps_file_failed(info, "remove", spare->path, -errno);
		ps_segment_close(spare);
		RT_TRY(err);
	}
}

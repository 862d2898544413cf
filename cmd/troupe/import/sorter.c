/* sorter.c - sorts runs in memory, spills them to a file, and merges them with a heap. */
#include "cmd/troupe/import/sorter.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define HEAD_BYTES 8u /* an entry's header: the sizes of its key and its value */
#define READ_BYTES (256u * 1024u)

struct sorter_run {
	uint64_t begin, next, end; /* file offsets; `next` is the first byte not yet buffered */
	uint8_t *buffer;
	size_t cap, at, filled; /* `at` is where the current entry begins */
};

struct tr_sorter {
	const char *directory;
	size_t run_bytes;
	/* The entries in memory, and where each begins. */
	uint8_t *bytes;
	size_t size, cap;
	size_t *entries, entry_count, entry_cap;
	size_t cursor; /* the next entry to read, if nothing was spilled to the file */

	FILE *file;
	uint64_t file_size;
	struct sorter_run *runs;
	size_t run_count, run_cap;
	struct sorter_run **heap; /* a min-heap, by current key, of the unfinished runs */
	size_t heap_count;
	bool is_taken; /* the current entry of heap[0] has been returned */
};

static struct rt_bytes sorter_key(const uint8_t *entry)
{
	return rt_bytes_of(entry + HEAD_BYTES, rt_get_le(entry, 4));
}

static size_t sorter_entry_size(const uint8_t *entry)
{
	return HEAD_BYTES + rt_get_le(entry, 4) + rt_get_le(entry + 4, 4);
}

static rt_err sorter_fail(const struct tr_sorter *sorter, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_IO,
		"cannot sort the events in a temporary file in %s: %m; set TMPDIR to another "
		"directory",
		sorter->directory);
}

struct tr_sorter *tr_sorter_new(const char *directory, size_t run_bytes)
{
	struct tr_sorter *sorter = RT_MUST(calloc(1, sizeof(*sorter)));
	sorter->directory = directory;
	sorter->run_bytes = run_bytes;
	return sorter;
}

void tr_sorter_free(struct tr_sorter *sorter)
{
	for (size_t i = 0; i < sorter->run_count; i++) {
		free(sorter->runs[i].buffer);
	}
	if (sorter->file != NULL) {
		(void)fclose(sorter->file);
	}
	free(sorter->runs);
	free(sorter->heap);
	free(sorter->entries);
	free(sorter->bytes);
	free(sorter);
}

/* ---- writing runs ---- */

static int sorter_compare(const void *left, const void *right, void *bytes)
{
	return rt_bytes_compare(sorter_key((const uint8_t *)bytes + *(const size_t *)left),
		sorter_key((const uint8_t *)bytes + *(const size_t *)right));
}

static void sorter_sort(struct tr_sorter *sorter)
{
	if (sorter->entry_count > 1) {
		qsort_r(sorter->entries, sorter->entry_count, sizeof(*sorter->entries),
			sorter_compare, sorter->bytes);
	}
}

static rt_err sorter_open(struct tr_sorter *sorter, struct rt_errinfo *info)
{
	char *path = rt_text_format("%s/troupe-import-XXXXXX", sorter->directory);
	const int descriptor = mkostemp(path, O_CLOEXEC);
	const rt_err err = descriptor >= 0 && unlink(path) == 0 ? RT_OK : sorter_fail(sorter, info);
	free(path);
	if (descriptor >= 0) {
		sorter->file = RT_MUST(fdopen(descriptor, "w"));
	}
	return err;
}

static rt_err sorter_spill(struct tr_sorter *sorter, struct rt_errinfo *info)
{
	if (sorter->file == NULL) {
		RT_TRY(sorter_open(sorter, info));
	}
	sorter_sort(sorter);
	for (size_t i = 0; i < sorter->entry_count; i++) {
		const uint8_t *entry = sorter->bytes + sorter->entries[i];
		if (fwrite_unlocked(entry, sorter_entry_size(entry), 1, sorter->file) != 1) {
			return sorter_fail(sorter, info);
		}
	}
	RT_ARRAY_GROW(sorter->runs, sorter->run_cap, sorter->run_count + 1);
	sorter->runs[sorter->run_count++] = (struct sorter_run){
		.begin = sorter->file_size, .end = sorter->file_size + sorter->size};
	sorter->file_size += sorter->size;
	sorter->size = sorter->entry_count = 0;
	return fflush(sorter->file) == 0 ? RT_OK : sorter_fail(sorter, info);
}

rt_err tr_sorter_add(struct tr_sorter *sorter, struct rt_bytes key, struct rt_bytes value,
	struct rt_errinfo *info)
{
	const size_t size = HEAD_BYTES + key.size + value.size;
	if (sorter->size > 0 && sorter->size + size > sorter->run_bytes) {
		RT_TRY(sorter_spill(sorter, info));
	}
	RT_ARRAY_GROW(sorter->bytes, sorter->cap, sorter->size + size);
	RT_ARRAY_GROW(sorter->entries, sorter->entry_cap, sorter->entry_count + 1);
	sorter->entries[sorter->entry_count++] = sorter->size;
	uint8_t *at =
		rt_put_le(rt_put_le(sorter->bytes + sorter->size, key.size, 4), value.size, 4);
	rt_bytes_put(rt_bytes_put(at, key), value);
	sorter->size += size;
	return RT_OK;
}

/* ---- merging ---- */

/* Buffers at least `wanted` bytes from run->at on. */
static rt_err sorter_fill(const struct tr_sorter *sorter, struct sorter_run *run, size_t wanted,
	struct rt_errinfo *info)
{
	if (run->filled - run->at >= wanted) {
		return RT_OK;
	}
	size_t share = sorter->run_bytes / 2 / sorter->run_count;
	share = share < READ_BYTES ? share : READ_BYTES;
	run->filled -= run->at;
	if (run->filled > 0) {
		memmove(run->buffer, run->buffer + run->at, run->filled);
	}
	run->at = 0;
	run->cap = wanted > share ? wanted : share;
	run->buffer = RT_MUST(realloc(run->buffer, run->cap));
	while (run->filled < wanted) {
		const uint64_t left = run->end - run->next;
		const size_t space = run->cap - run->filled;
		errno = EIO; /* reported if the file ends early */
		const ssize_t got = pread(fileno(sorter->file), run->buffer + run->filled,
			space < left ? space : left, (off_t)run->next);
		if (got <= 0) {
			return sorter_fail(sorter, info);
		}
		run->filled += (size_t)got;
		run->next += (uint64_t)got;
	}
	return RT_OK;
}

static rt_err sorter_load(
	const struct tr_sorter *sorter, struct sorter_run *run, struct rt_errinfo *info)
{
	RT_TRY(sorter_fill(sorter, run, HEAD_BYTES, info));
	return sorter_fill(sorter, run, sorter_entry_size(run->buffer + run->at), info);
}

static bool sorter_is_before(const struct sorter_run *one, const struct sorter_run *other)
{
	return rt_bytes_compare(sorter_key(one->buffer + one->at),
		       sorter_key(other->buffer + other->at)) < 0;
}

static void sorter_sift_down(struct tr_sorter *sorter, size_t at)
{
	struct sorter_run **heap = sorter->heap;
	for (size_t child; (child = 2 * at + 1) < sorter->heap_count; at = child) {
		child += child + 1 < sorter->heap_count &&
			 sorter_is_before(heap[child + 1], heap[child]);
		if (!sorter_is_before(heap[child], heap[at])) {
			return;
		}
		struct sorter_run *parent = heap[at];
		heap[at] = heap[child];
		heap[child] = parent;
	}
}

rt_err tr_sorter_rewind(struct tr_sorter *sorter, struct rt_errinfo *info)
{
	sorter->cursor = 0;
	sorter->is_taken = false;
	if (sorter->file == NULL) {
		sorter_sort(sorter);
		return RT_OK;
	}
	if (sorter->heap == NULL) {
		RT_TRY(sorter_spill(sorter, info));
		free(sorter->bytes);
		free(sorter->entries);
		sorter->bytes = NULL;
		sorter->entries = NULL;
		sorter->heap = RT_MUST(calloc(sorter->run_count, sizeof(*sorter->heap)));
	}
	for (size_t i = 0; i < sorter->run_count; i++) {
		struct sorter_run *run = sorter->heap[i] = &sorter->runs[i];
		run->next = run->begin;
		run->at = run->filled = 0;
		RT_TRY(sorter_load(sorter, run, info));
	}
	sorter->heap_count = sorter->run_count;
	for (size_t i = sorter->heap_count / 2; i-- > 0;) {
		sorter_sift_down(sorter, i);
	}
	return RT_OK;
}

static rt_err sorter_advance(struct tr_sorter *sorter, struct rt_errinfo *info)
{
	struct sorter_run *run = sorter->heap[0];
	run->at += sorter_entry_size(run->buffer + run->at);
	if (run->at == run->filled && run->next == run->end) {
		sorter->heap[0] = sorter->heap[--sorter->heap_count];
	} else {
		RT_TRY(sorter_load(sorter, run, info));
	}
	sorter_sift_down(sorter, 0);
	return RT_OK;
}

rt_err tr_sorter_next(struct tr_sorter *sorter, struct rt_bytes *out_key,
	struct rt_bytes *out_value, struct rt_errinfo *info)
{
	if (sorter->is_taken) {
		RT_TRY(sorter_advance(sorter, info));
	}
	sorter->is_taken = sorter->heap_count > 0;
	if (!sorter->is_taken && sorter->cursor == sorter->entry_count) {
		return RT_E_NOTFOUND;
	}
	const uint8_t *entry = sorter->is_taken ? sorter->heap[0]->buffer + sorter->heap[0]->at
						: sorter->bytes + sorter->entries[sorter->cursor++];
	*out_key = sorter_key(entry);
	*out_value = rt_bytes_of(out_key->data + out_key->size, rt_get_le(entry + 4, 4));
	return RT_OK;
}

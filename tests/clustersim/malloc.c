/*
 * malloc for `make campaign-build` only: one thread, a free list for each size, nothing given back.
 * The block that was freed last is used next, while it is still in the processor's cache. The usual
 * build keeps the C library's allocator, which `day` measures and sanitizers replace.
 */
#include <errno.h>
#include <malloc.h>
#include <stdckdint.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#define ALIGN       16u
#define SMALL_BYTES 1024u /* classes are ALIGN apart up to here, then four for each doubling */
#define CLASSES     192u
#define HEAP_BYTES  (UINT64_C(16) << 30) /* of address space */

/* In front of every block. */
struct header {
	uint32_t class;
	uint32_t in_use; /* a second free aborts */
	uint64_t size;
};

static void *free_lists[CLASSES];
static uint8_t *heap_at, *heap_end;

static struct header *header_of(void *block)
{
	return (struct header *)block - 1;
}

/* Rounds *size up to that of its class. */
static uint32_t class_of(size_t *size)
{
	if (*size <= SMALL_BYTES) {
		*size = *size == 0 ? ALIGN : (*size + ALIGN - 1) & ~(size_t)(ALIGN - 1);
		return (uint32_t)(*size / ALIGN);
	}
	uint32_t shift = 61 - (uint32_t)__builtin_clzll(*size - 1);
	size_t steps = ((*size - 1) >> shift) + 1; /* 5 to 8 */
	*size = steps << shift;
	return SMALL_BYTES / ALIGN + 4 * (shift - 8) + (uint32_t)steps - 4;
}

static void *block_new(uint32_t class, size_t size, size_t alignment)
{
	if (heap_at == NULL) {
		heap_at = mmap(NULL, HEAP_BYTES, PROT_READ | PROT_WRITE,
			MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
		if (heap_at == MAP_FAILED) {
			abort();
		}
		(void)madvise(heap_at, HEAP_BYTES, MADV_HUGEPAGE);
		heap_end = heap_at + HEAP_BYTES;
	}
	uint8_t *block = heap_at + sizeof(struct header);
	block += -(uintptr_t)block & (alignment - 1);
	if (block + size > heap_end) {
		abort();
	}
	heap_at = block + size;
	*header_of(block) = (struct header){.class = class, .size = size};
	return block;
}

static void *allocate(size_t size, size_t alignment)
{
	if (size > HEAP_BYTES) {
		errno = ENOMEM;
		return NULL;
	}
	uint32_t class = class_of(&size);
	void **link = &free_lists[class];
	while (((uintptr_t)*link & (alignment - 1)) != 0) {
		link = *link;
	}
	void *block = *link;
	if (block != NULL) {
		*link = *(void **)block;
	} else {
		block = block_new(class, size, alignment);
	}
	header_of(block)->in_use = 1;
	return block;
}

void *malloc(size_t size)
{
	return allocate(size, 1);
}

void *aligned_alloc(size_t alignment, size_t size)
{
	return allocate(size, alignment);
}

int posix_memalign(void **out, size_t alignment, size_t size)
{
	*out = allocate(size, alignment);
	return *out == NULL ? ENOMEM : 0;
}

void *calloc(size_t count, size_t size)
{
	size_t bytes;
	void *block = allocate(ckd_mul(&bytes, count, size) ? SIZE_MAX : bytes, 1);
	return block == NULL ? NULL : memset(block, 0, bytes);
}

void free(void *block)
{
	if (block == NULL) {
		return;
	}
	struct header *header = header_of(block);
	if (header->in_use != 1) {
		abort();
	}
	header->in_use = 0;
	*(void **)block = free_lists[header->class];
	free_lists[header->class] = block;
}

size_t malloc_usable_size(void *block)
{
	return block == NULL ? 0 : header_of(block)->size;
}

void *realloc(void *block, size_t size)
{
	size_t old_size = malloc_usable_size(block);
	if (block != NULL && size <= old_size) {
		return block;
	}
	void *larger = allocate(size, 1);
	if (larger != NULL && block != NULL) {
		memcpy(larger, block, old_size);
		free(block);
	}
	return larger;
}

/*
 * arena.h - a bump allocator for many small allocations that are all freed at once.
 *
 * Threads: one thread uses an arena at a time.
 * Memory:  an allocation stays valid until rt_arena_reset or rt_arena_done. It is aligned to 16
 *          bytes and not zeroed.
 * Limits:  limit_bytes bounds the sum of all allocations since the last reset. Beyond it
 *          rt_arena_alloc returns NULL, so a hostile message cannot make a decoder use more.
 */
#ifndef RUNTIME_BASE_ARENA_H
#define RUNTIME_BASE_ARENA_H

#include <stddef.h>

struct rt_arena_block;

struct rt_arena {
	struct rt_arena_block *block; /* the list of blocks, starting with the current one */
	char *at, *end;
	size_t used_bytes, limit_bytes;
	size_t block_bytes;
};

/* Initializes an arena without allocating. A block_bytes of 0 selects blocks of 16 KiB, and a
 * limit_bytes of 0 means no limit. */
void rt_arena_init(struct rt_arena *arena, size_t block_bytes, size_t limit_bytes);
void rt_arena_done(struct rt_arena *arena);
/* Frees all allocations, but keeps one block of the normal size for later allocations. */
void rt_arena_reset(struct rt_arena *arena);
/* Allocates `size` bytes. Returns NULL if that would exceed the limit or memory runs out. The
 * pointer that is returned for a size of 0 must not be read. */
[[nodiscard]] void *rt_arena_alloc(struct rt_arena *arena, size_t size);
/* Copies `size` bytes into the arena and appends a NUL byte, which `size` does not include. Returns
 * NULL like rt_arena_alloc. */
[[nodiscard]] void *rt_arena_copy(struct rt_arena *arena, const void *data, size_t size);

/* These two adapt an arena to ProtobufCAllocator: {rt_arena_alloc_for, rt_arena_free_for,
 * &arena}. */
void *rt_arena_alloc_for(void *arena, size_t size);
/* Does nothing, since an arena frees all of its allocations together. */
void rt_arena_free_for(void *arena, void *piece);

#endif

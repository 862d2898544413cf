/* Cache files in memory. They are never synced, so each start may find them cut short or damaged.
 * Reads miss the page cache, return wrong bytes and fail now and then, and so do writes. */
#include "persistence/cache/file.h"
#include "tests/clustersim/mem_inside.h"

struct ps_cache_file {
	struct mem_disk *disk;
	struct ps_cache_file *next;
	uint32_t shard, references;
	enum ps_cache_kind kind;
	uint8_t *bytes;
	size_t size, cap;
};

struct ps_cache_name ps_cache_name_of(
	struct ps_store *store, uint32_t shard, enum ps_cache_kind kind)
{
	return (struct ps_cache_name){store, shard, kind, store->shards[shard].cache_epoch};
}

static struct ps_cache_file **find(const struct ps_cache_name *name)
{
	struct ps_cache_file **at = &mem_store_of(name->store)->disk->caches;
	while (*at != NULL && ((*at)->shard != name->shard || (*at)->kind != name->kind)) {
		at = &(*at)->next;
	}
	return at;
}

static void unlink_at(struct ps_cache_file **at)
{
	struct ps_cache_file *file = *at;
	*at = file != NULL ? file->next : NULL;
	ps_cache_release(file);
}

void ps_cache_remove(const struct ps_cache_name *name)
{
	if (!mem_store_of(name->store)->crashed) {
		unlink_at(find(name));
	}
}

struct ps_cache_file *ps_cache_open(const struct ps_cache_name *name, bool replaces)
{
	const struct mem_store *store = mem_store_of(name->store);
	if (store->crashed || name->epoch != name->store->shards[name->shard].cache_epoch ||
		ps_store_space_low(name->store)) {
		return NULL;
	}
	if (replaces) {
		struct ps_cache_file *file = RT_MUST(malloc(sizeof(*file)));
		*file = (struct ps_cache_file){.disk = store->disk,
			.shard = name->shard,
			.references = 1,
			.kind = name->kind};
		ps_cache_remove(name);
		*find(name) = file;
	}
	return *find(name) != NULL ? ps_cache_retain(*find(name)) : NULL;
}

struct ps_cache_file *ps_cache_retain(struct ps_cache_file *file)
{
	file->references++;
	return file;
}

void ps_cache_release(struct ps_cache_file *file)
{
	if (file != NULL && --file->references == 0) {
		free(file->bytes);
		free(file);
	}
}

bool ps_cache_read(struct ps_cache_file *file, uint64_t at, void *to, size_t size, bool waits)
{
	if (at + size > file->size || mem_chance(file->disk, waits ? 1 : 30)) {
		return false;
	}
	memcpy(to, file->bytes + at, size);
	if (size > 0 && mem_chance(file->disk, 1)) {
		((uint8_t *)to)[mem_below(file->disk, (uint32_t)size)] ^= 1;
	}
	return true;
}

bool ps_cache_write(struct ps_cache_file *file, uint64_t at, struct rt_bytes bytes)
{
	RT_ASSERT(at == file->size); /* No byte is ever overwritten. */
	if (file->disk->store->crashed || mem_chance(file->disk, 1)) {
		return false;
	}
	file->size += bytes.size;
	RT_ARRAY_GROW(file->bytes, file->cap, file->size);
	rt_bytes_put(file->bytes + at, bytes);
	return true;
}

uint64_t ps_cache_size(const struct ps_cache_file *file)
{
	return file->size;
}

void mem_caches_drop(struct mem_store *store, uint32_t shard)
{
	store->base.shards[shard].cache_epoch++;
	for (enum ps_cache_kind kind = PS_CACHE_STATES; kind < PS_CACHE_KINDS; kind++) {
		unlink_at(find(&(struct ps_cache_name){&store->base, shard, kind, 0}));
	}
}

void mem_caches_erase(struct mem_disk *disk)
{
	while (disk->caches != NULL) {
		unlink_at(&disk->caches);
	}
}

void mem_caches_crash(struct mem_disk *disk)
{
	for (struct ps_cache_file *file = disk->caches; file != NULL; file = file->next) {
		if (file->size > 0 && mem_chance(disk, 25)) {
			file->size = mem_below(disk, (uint32_t)file->size);
		} else if (file->size > 0 && mem_chance(disk, 25)) {
			file->bytes[mem_below(disk, (uint32_t)file->size)] ^= 1;
		}
	}
}

size_t mem_caches_bytes(const struct mem_disk *disk)
{
	size_t bytes = 0;
	for (const struct ps_cache_file *file = disk->caches; file != NULL; file = file->next) {
		bytes += mem_block_bytes(file) + mem_block_bytes(file->bytes);
	}
	return bytes;
}

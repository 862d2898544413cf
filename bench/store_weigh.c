/*
 * store_weigh.c - measures how well records compress on their own, as the baseline for disk usage.
 *
 * The newest records of one shard are compressed in log order, in blocks of 128 KiB, at level 3 of
 * the zstd library that RocksDB uses.
 */
#include <dlfcn.h>

#include "bench/store.h"

#define SAMPLE 16384u
#define BLOCK  131072u

struct scale {
	size_t (*compress)(void *to, size_t cap, const void *from, size_t size, int level);
	uint8_t block[BLOCK + PS_RECORD_MAX], out[2 * (BLOCK + PS_RECORD_MAX)];
	size_t used;
	uint64_t count, plain, compressed;
};

static void weigh_block(struct scale *scale)
{
	scale->compressed +=
		scale->compress(scale->out, sizeof(scale->out), scale->block, scale->used, 3);
	scale->used = 0;
}

static bool weigh_record(void *arg, uint64_t offset, struct rt_bytes record)
{
	struct scale *scale = arg;
	(void)offset;
	if (scale->used + record.size > BLOCK) {
		weigh_block(scale);
	}
	memcpy(scale->block + scale->used, record.data, record.size);
	scale->used += record.size;
	scale->plain += record.size;
	scale->count++;
	return true;
}

struct bench_weight bench_weigh(const char *dir)
{
	static struct scale scale;
	struct rt_errinfo info = {0};
	struct ps_store *store = NULL;
	struct bench_weight weight = {0};
	void *library = dlopen("libzstd.so.1", RTLD_NOW);
	if (library == NULL) {
		bench_fail("weigh", "there is no libzstd");
	}
	*(void **)&scale.compress = dlsym(library, "ZSTD_compress");
	const struct ps_store_options options = {.dir = dir, .read_only = true};
	bench_check("open", ps_store_open(&options, &store, &info), &info);
	for (uint32_t shard = 0; shard < ps_store_shard_count(store); shard++) {
		weight.records += ps_store_last_offset(store, shard);
	}
	uint64_t last = ps_store_last_offset(store, 0);
	bench_check("read",
		ps_store_read(store, 0, last > SAMPLE ? last - SAMPLE : 1, last, weigh_record,
			&scale, &info),
		&info);
	ps_store_close(store);
	weigh_block(&scale);
	weight.plain = (double)scale.plain / (double)scale.count;
	weight.compressed = (double)scale.compressed / (double)scale.count;
	return weight;
}

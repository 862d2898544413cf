/* hashes.c - parses and compares the hashes of replicas. */
#include "cmd/troupe/cluster/hashes.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"

void tr_hashes_init(struct tr_hashes *hashes, uint64_t node, size_t count)
{
	*hashes = (struct tr_hashes){.node = node, .count = count};
	hashes->of = RT_MUST(calloc(count + 1, sizeof(*hashes->of)));
}

void tr_hashes_done(struct tr_hashes *hashes)
{
	free(hashes->of);
	*hashes = (struct tr_hashes){0};
}

/* Returns an integer member, or -1 if there is none. */
static json_int_t hashes_number_of(const json_t *object, const char *name)
{
	const json_t *value = json_object_get(object, name);
	return json_is_integer(value) ? json_integer_value(value) : -1;
}

static rt_err read_one(
	struct tr_hashes *hashes, const json_t *object, bool again, struct rt_errinfo *info)
{
	json_int_t shard = hashes_number_of(object, "shard");
	json_int_t first = hashes_number_of(object, "first");
	json_int_t upto = hashes_number_of(object, "upto");
	const char *hash = json_string_value(json_object_get(object, "hash"));
	if (shard < 0 || (size_t)shard >= hashes->count || first < 0 || upto < 0 || hash == NULL ||
		strlen(hash) > TR_HASH_MAX) {
		return rt_errinfo_set(info, RT_E_PROTO,
			"node %" PRIu64 " returned a malformed replica hash", hashes->node);
	}
	struct tr_hash *out = &hashes->of[shard];
	if (again && !out->asked) {
		/* The second request did not ask for this shard, whose log may have grown since the
		 * first request. Keep the hash from the first response. */
		return RT_OK;
	}
	out->there = true;
	out->first = (uint64_t)first;
	out->upto = (uint64_t)upto;
	out->sweep = (uint64_t)json_integer_value(json_object_get(object, "sweep"));
	out->sweeping = json_is_true(json_object_get(object, "sweeping"));
	memcpy(out->hash, hash, strlen(hash) + 1);
	return RT_OK;
}

/* Discards the hashes that were requested again, so that they count only if the new response has
 * them. Returns true if there were any. */
static bool forget_asked(struct tr_hashes *hashes)
{
	bool some = false;
	for (size_t i = 0; i < hashes->count; i++) {
		struct tr_hash *hash = &hashes->of[i];
		some = some || hash->asked;
		hash->there = hash->there && !hash->asked;
	}
	return some;
}

rt_err tr_hashes_read(struct tr_hashes *hashes, struct rt_bytes json, struct rt_errinfo *info)
{
	json_t *root = json_loadb((const char *)json.data, json.size, 0, NULL);
	const json_t *shards = json_object_get(root, "shards");
	rt_err err = RT_OK;
	if (!json_is_array(shards)) {
		err = rt_errinfo_set(info, RT_E_PROTO,
			"node %" PRIu64 " returned no list of replica hashes", hashes->node);
	}
	bool again = err == RT_OK && forget_asked(hashes);
	for (size_t i = 0; err == RT_OK && i < json_array_size(shards); i++) {
		err = read_one(hashes, json_array_get(shards, i), again, info);
	}
	json_decref(root);
	return err;
}

/* Returns the last offset of the shard's shortest replica, or 0 if no node has a replica. */
static uint64_t hashes_common(const struct tr_hashes *all, size_t count, size_t shard)
{
	uint64_t least = UINT64_MAX;
	for (size_t i = 0; i < count; i++) {
		const struct tr_hash *hash = &all[i].of[shard];
		least = hash->there && hash->upto < least ? hash->upto : least;
	}
	return least == UINT64_MAX ? 0 : least;
}

bool tr_hashes_question(const struct tr_hashes *all, size_t count, const struct tr_hashes *of,
	struct pr_buffer *out)
{
	size_t asked = 0;
	pr_buffer_str(out, "{\"upto\":[");
	for (size_t shard = 0; shard < of->count; shard++) {
		uint64_t common = hashes_common(all, count, shard);
		if (of->of[shard].there && of->of[shard].upto > common) {
			pr_buffer_printf(out, "%s{\"shard\":%zu,\"upto\":%" PRIu64 "}",
				asked > 0 ? "," : "", shard, common);
			of->of[shard].asked = true;
			asked++;
		}
	}
	pr_buffer_str(out, "]}");
	return asked > 0;
}

bool tr_hashes_are_sweeping(const struct tr_hashes *all, size_t count, size_t shard)
{
	const struct tr_hash *last = NULL;
	for (size_t i = 0; i < count; i++) {
		const struct tr_hash *hash = &all[i].of[shard];
		if (hash->there &&
			(hash->sweeping || (last != NULL && last->sweep != hash->sweep))) {
			return true;
		}
		last = hash->there ? hash : last;
	}
	return false;
}

static bool hashes_same(const struct tr_hash *a, const struct tr_hash *b)
{
	return a->first == b->first && a->upto == b->upto && strcmp(a->hash, b->hash) == 0;
}

bool tr_hashes_equal(const struct tr_hashes *all, size_t count, size_t shard)
{
	const struct tr_hash *first = NULL;
	for (size_t i = 0; i < count; i++) {
		const struct tr_hash *hash = &all[i].of[shard];
		if (!hash->there) {
			continue;
		}
		if (first != NULL && !hashes_same(first, hash)) {
			return false;
		}
		first = hash;
	}
	return true;
}

/* owners.c - reads and changes a record's field `owners`: hashed ids that tell an erasure whose
 * personal data the entity's history holds. */
#include "actors/call/owners.h"

#include "proto/token.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

#define FIELD_BYTES 4u
#define ID_BYTES    8u
#define ITEM_BYTES  (FIELD_BYTES + ID_BYTES)

uint64_t ac_id_hash(struct rt_bytes id)
{
	uint8_t hash[PR_TOKEN_HASH_BYTES] = {0};
	if (id.size > 0) {
		pr_sha256(id, hash);
	}
	return rt_get_le(hash, ID_BYTES);
}

static uint32_t owners_key_of(const char *field)
{
	return (uint32_t)rt_hash(field, strlen(field));
}

/* Returns the byte offset in `owners` of the item whose hashed field name is `key`. If there is
 * none, returns the end of the last item. */
static size_t owners_find(struct rt_bytes owners, uint64_t key)
{
	size_t at = 0;
	while (at + ITEM_BYTES <= owners.size && rt_get_le(owners.data + at, FIELD_BYTES) != key) {
		at += ITEM_BYTES;
	}
	return at;
}

bool ac_owners_get(struct rt_bytes owners, const char *field, uint64_t *out_id_hash)
{
	const size_t at = owners.size > 0 ? owners_find(owners, owners_key_of(field)) : 0;
	const bool has = at + ITEM_BYTES <= owners.size;
	*out_id_hash = has ? rt_get_le(owners.data + at + FIELD_BYTES, ID_BYTES) : 0;
	return has;
}

void ac_owners_set(struct rt_bytes *owners, const char *field, uint64_t id_hash)
{
	const uint32_t key = owners_key_of(field);
	const size_t at = owners_find(*owners, key);
	uint8_t *items = (uint8_t *)(uintptr_t)owners->data;
	if (at + ITEM_BYTES > owners->size) {
		items = RT_MUST(realloc(items, at + ITEM_BYTES));
		*owners = rt_bytes_of(items, at + ITEM_BYTES);
	}
	rt_put_le(rt_put_le(items + at, key, FIELD_BYTES), id_hash, ID_BYTES);
}

bool ac_owners_include(struct rt_bytes owners, struct rt_bytes wanted)
{
	bool has = true;
	for (size_t i = 0; has && i + ITEM_BYTES <= wanted.size; i += ITEM_BYTES) {
		const size_t at = owners_find(owners, rt_get_le(wanted.data + i, FIELD_BYTES));
		has = at + ITEM_BYTES <= owners.size &&
		      memcmp(owners.data + at, wanted.data + i, ITEM_BYTES) == 0;
	}
	return has;
}

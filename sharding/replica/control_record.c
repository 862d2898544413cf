/* control_record.c - encodes the no-op and membership records that a replica writes for Raft. */
#include "sharding/replica/control_record.h"

#include "persistence/record.h"
#include "runtime/base/assert.h"

#define SECRET_BYTES 16u
#define SALT_BYTES   8u

size_t sh_control_encode(const struct sh_control_record *own, uint8_t out[SH_CONTROL_BYTES])
{
	uint8_t set[SH_MEMBERS_BYTES];
	/* The random salt comes last, so that the record's hash, which clients see in feed
	 * positions (history.h), reveals nothing about the shard's secret. */
	uint8_t random[SECRET_BYTES + SALT_BYTES], *at = random;
	if (own->secret != NULL) {
		at = rt_put_le(rt_put_le(at, own->secret[0], 8), own->secret[1], 8);
	}
	at = rt_put_le(at, own->salt, SALT_BYTES);
	struct ps_record record = {.term = own->term,
		.kind = PS_KIND_NOOP,
		.time_ms = own->time_ms,
		.answer = rt_bytes_of(random, (size_t)(at - random))};
	if (own->members != NULL) {
		record.kind = PS_KIND_MEMBERS;
		record.answer = rt_bytes_of(set, sh_members_encode(own->members, set));
	}
	size_t size = ps_record_size(&record, NULL);
	RT_ASSERT(size <= SH_CONTROL_BYTES);
	ps_record_encode(out, &record, NULL);
	return size;
}

bool sh_control_secret(struct rt_bytes record, uint64_t out[2])
{
	struct ps_record first;
	if (ps_record_decode(record, &first) != RT_OK || first.kind != PS_KIND_NOOP ||
		first.answer.size != SECRET_BYTES + SALT_BYTES) {
		return false;
	}
	out[0] = rt_get_le(first.answer.data, 8);
	out[1] = rt_get_le(first.answer.data + 8, 8);
	return true;
}

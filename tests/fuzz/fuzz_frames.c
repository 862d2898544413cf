/* What a client sends. However it is cut into reads, the same requests come out and the same end;
 * each framed again as an answer gives the bytes it came from; memory follows what has come. What
 * the listener takes apart without the guard would pass the guard.
 * The first byte chooses ipc (1) and a good greeting in front (2); the second seeds the cuts. */
#include <stdlib.h>
#include <string.h>

#include "cmd/trouped/rpc/frames.h"
#include "proto/troupe.pb-c.h"
#include "proto/wire.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "runtime/base/random.h"

struct run {
	struct td_frames frames;
	struct rt_bytes stream;
	size_t used;
	uint64_t requests; /* a hash of all */
	bool broken;
};

static void check_batch(struct rt_bytes body)
{
	struct pr_call call;
	uint32_t counted = 0, calls = 0;
	int got;
	for (struct rt_bytes cursor = body; (got = pr_batch_next(&cursor, &call)) == 1;) {
		calls++;
	}
	RT_ASSERT(got < 0 ||
		  (pr_batch_count(body, &counted, &(struct rt_bytes){0}) && counted == calls));
	if (body.size <= 2 * PR_FIELDS_MAX) {
		RT_ASSERT((got == 0) ==
			  (pr_validate(&troupe__batch__descriptor, body, NULL) == RT_OK));
	}
}

static void check_request(
	struct run *run, size_t end, const struct td_reply_route *route, struct rt_bytes body)
{
	uint8_t head[9 + sizeof(route->hops)];
	size_t size = td_frames_head_size(&run->frames, route);
	RT_ASSERT(td_frames_head_put(&run->frames, head, route, body.size) == head + size);
	RT_ASSERT(end >= TD_GREETING_BYTES + size + body.size);
	RT_ASSERT(memcmp(run->stream.data + end - body.size - size, head, size) == 0);
	RT_ASSERT(memcmp(run->stream.data + end - body.size, body.data, body.size) == 0);
	RT_ASSERT(route->hops[route->size - 4] >= 0x80);
	run->requests = rt_hash_mix(run->requests + end);
	check_batch(body);
}

/* From memory of its own, so that a look beyond it or back at it is found. */
static void feed(struct run *run, size_t size)
{
	uint8_t *copy = RT_MUST(malloc(size));
	struct rt_bytes input = rt_bytes_of(memcpy(copy, run->stream.data + run->used, size), size);
	struct td_reply_route route;
	struct rt_bytes body;
	enum td_framed found;
	run->used += size;
	while ((found = td_frames_next(&run->frames, &input, &route, &body)) == TD_FRAMED_REQUEST) {
		check_request(run, run->used - input.size, &route, body);
	}
	free(copy);
	run->broken = found == TD_FRAMED_BROKEN;
	if (!run->broken) {
		RT_ASSERT(input.size == 0 && run->frames.kept_cap <= 2 * run->frames.kept_size);
		RT_ASSERT(td_frames_incomplete(&run->frames) || run->frames.kept == NULL);
		RT_ASSERT(!td_frames_route(&run->frames, &route) ||
			  route.size <= run->frames.kept_size);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size < 3) {
		return 0;
	}
	size_t front = (data[0] & 2) != 0 ? TD_GREETING_BYTES : 0;
	uint8_t *stream = RT_MUST(malloc(front + size - 2));
	memcpy(stream, "\0SP\0\0\x30\0\0", front);
	memcpy(stream + front, data + 2, size - 2);
	struct run whole = {
		.frames.ipc = (data[0] & 1) != 0, .stream = rt_bytes_of(stream, front + size - 2)};
	struct run cut = whole;
	feed(&whole, whole.stream.size);
	for (uint64_t seed = data[1]; !cut.broken && cut.used < cut.stream.size;) {
		size_t piece = 1 + rt_random_splitmix(&seed) % (1u + data[1]);
		feed(&cut, piece < cut.stream.size - cut.used ? piece : cut.stream.size - cut.used);
	}
	RT_ASSERT(whole.broken == cut.broken && whole.requests == cut.requests);
	RT_ASSERT(whole.broken ||
		  td_frames_incomplete(&whole.frames) == td_frames_incomplete(&cut.frames));
	td_frames_done(&whole.frames);
	td_frames_done(&cut.frames);
	free(stream);
	return 0;
}

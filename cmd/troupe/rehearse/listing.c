/* listing.c - pages through the entity ids of a type, and samples them. */
#include "cmd/troupe/rehearse/listing.h"

#include "proto/validate.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"
#include "sharding/find/find.h"

static void listing_answered(struct tr_request *request)
{
	struct tr_listing *listing = RT_CONTAINER(request, struct tr_listing, request);
	if (request->code == TROUPE_OK) {
		listing->found = pr_validate_unpack(
			&troupe__find__found__descriptor, NULL, tr_buffer_bytes(&request->answer));
		request->code = listing->found != NULL ? TROUPE_OK : TROUPE_E_PROTOCOL;
	}
	listing->ended = request->code != TROUPE_OK;
}

static void listing_ask(struct tr_listing *listing, const char *after_id)
{
	char scope[PR_TYPE_MAX + 3], after[PR_TYPE_MAX + PR_ID_MAX + 2] = "", shard[12];
	uint8_t payload[sizeof(scope) + sizeof(after) + 16];
	Troupe__Find__Search search = TROUPE__FIND__SEARCH__INIT;
	snprintf(scope, sizeof(scope), "%s/*", listing->type);
	snprintf(shard, sizeof(shard), "%u", listing->shard);
	if (after_id != NULL) {
		snprintf(after, sizeof(after), "%s/%s", listing->type, after_id);
	}
	search.scopes = (char *[]){scope};
	search.n_scopes = 1;
	search.after = after;
	search.limit = SH_FIND_HITS;
	const struct pr_call call = {.kind = TROUPE_QUERY,
		.type = rt_bytes_str(SH_FIND_TYPE),
		.id = rt_bytes_str(shard),
		.name = rt_bytes_str("Search"),
		.payload = rt_bytes_of(payload, troupe__find__search__pack(&search, payload))};
	troupe__find__found__free_unpacked(listing->found, NULL);
	listing->found = NULL;
	listing->taken = 0;
	tr_source_call(listing->source, &listing->request, &call);
}

void tr_listing_begin(struct tr_listing *listing, struct tr_source *source, const char *type)
{
	listing->source = source;
	listing->type = type;
	listing->shard = 0;
	listing->ended = false;
	listing->request.done = listing_answered;
	listing_ask(listing, NULL);
}

const char *tr_listing_next(struct tr_listing *listing)
{
	const Troupe__Find__Found *found = listing->found;
	if (listing->ended || found == NULL) {
		return NULL;
	}
	if (listing->taken < found->n_hits) {
		return found->hits[listing->taken++]->id;
	}
	if (found->n_hits >= SH_FIND_HITS) {
		listing_ask(listing, found->hits[found->n_hits - 1]->id);
	} else if (++listing->shard < listing->source->shard_count) {
		listing_ask(listing, NULL);
	} else {
		listing->ended = true;
	}
	return NULL;
}

void tr_listing_done(struct tr_listing *listing)
{
	troupe__find__found__free_unpacked(listing->found, NULL);
	free(listing->request.answer.data);
}

uint32_t tr_sample_bucket(const char *id)
{
	return (uint32_t)(rt_hash(id, strlen(id)) % TR_BUCKETS);
}

struct tr_sample tr_sample_of(const uint32_t counts[TR_BUCKETS], uint64_t wanted)
{
	struct tr_sample sample = {.left = wanted};
	while (sample.bucket < TR_BUCKETS && counts[sample.bucket] <= sample.left) {
		sample.left -= counts[sample.bucket++];
	}
	return sample;
}

bool tr_sample_takes(struct tr_sample *sample, const char *id)
{
	const uint32_t bucket = tr_sample_bucket(id);
	if (bucket == sample->bucket && sample->left > 0) {
		sample->left--;
		return true;
	}
	return bucket < sample->bucket;
}

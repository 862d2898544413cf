/* feed_source.c - sends ReadFeed requests through the client library, as long polls or blocking
 * reads, and keeps their responses. */
#include "actors/consumer/projection/feed_source.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/catalog/catalog.h"
#include "actors/catalog/example_names.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

#define CALL_MS        5000u /* timeout of a call, in addition to a long poll's wait */
#define MALFORMED_PAGE "the event feed returned a malformed page"

/* The current request of one kind (long poll, or immediate read), and its response. */
struct lane {
	uint64_t turn; /* number of the current request; responses to older ones are ignored */
	bool asked, answered;
	int code;
	uint8_t *bytes;
	size_t size;
	char error[256];
};

struct ac_projection_source {
	struct troupe_client *client;
	uv_mutex_t *lock;
	uv_cond_t *wakeup;
	struct lane lanes[AC_PROJECTION_LANES];
};

/* A request in flight. */
struct flight {
	struct ac_projection_source *source;
	struct lane *lane;
	uint64_t turn;
	struct rt_bytes request; /* malloc'd */
	uint32_t timeout_ms;
};

rt_err ac_projection_source_open(const char *url, uv_mutex_t *lock, uv_cond_t *wakeup,
	struct ac_projection_source **out, struct rt_errinfo *info)
{
	char error[128] = "";
	struct ac_projection_source *source = RT_MUST(calloc(1, sizeof(*source)));
	source->lock = lock;
	source->wakeup = wakeup;
	source->client = troupe_client_open(
		&(struct troupe_client_options){.url = url}, error, sizeof(error));
	if (source->client == NULL) {
		free(source);
		return rt_errinfo_set(info, RT_E_INVAL, "feed %s: %s", url, error);
	}
	*out = source;
	return RT_OK;
}

struct troupe_client *ac_projection_source_client(const struct ac_projection_source *source)
{
	return source->client;
}

void ac_projection_source_close(struct ac_projection_source *source)
{
	if (source != NULL) {
		troupe_client_close(source->client);
		for (int i = 0; i < AC_PROJECTION_LANES; i++) {
			free(source->lanes[i].bytes);
		}
		free(source);
	}
}

static struct troupe_call call_of(struct rt_bytes packed, uint32_t timeout_ms)
{
	return (struct troupe_call){.kind = TROUPE_FEED,
		.payload = packed.data,
		.payload_size = packed.size,
		.expected = -1,
		.timeout_ms = timeout_ms};
}

/* Removes the history marks from a packed request, for nodes too old to know them. Returns false if
 * the request had none. */
static bool without_marks(struct rt_bytes *packed)
{
	Troupe__ReadFeed *request =
		RT_MUST(troupe__read_feed__unpack(NULL, packed->size, packed->data));
	bool marked = pr_position_unmark(request->position);
	if (marked) {
		/* Repack into the same buffer; without the marks, the request is shorter. */
		uint8_t *bytes = (uint8_t *)(uintptr_t)packed->data;
		packed->size = troupe__read_feed__pack(request, bytes);
	}
	troupe__read_feed__free_unpacked(request, NULL);
	return marked;
}

static void source_answered(void *arg, const struct troupe_answer *answer);

static int send_off(struct flight *flight)
{
	const struct troupe_call call = call_of(flight->request, flight->timeout_ms);
	return troupe_client_submit(flight->source->client, &call, source_answered, flight);
}

/* Stores a copy of the response with its request's state. The caller holds the owner's lock. */
static void source_keep(struct lane *lane, const struct troupe_answer *answer)
{
	lane->answered = true;
	lane->code = answer->code;
	snprintf(lane->error, sizeof(lane->error), "%.255s", answer->error);
	if (answer->code != TROUPE_OK) {
		return;
	}
	lane->bytes = malloc(answer->payload_size + 1);
	if (lane->bytes == NULL) {
		lane->code = TROUPE_BUSY;
		return;
	}
	lane->size = answer->payload_size;
	memcpy(lane->bytes, answer->payload, answer->payload_size);
}

static void source_land(struct flight *flight)
{
	rt_bytes_free(flight->request);
	free(flight);
}

static void source_answered(void *arg, const struct troupe_answer *answer)
{
	struct flight *flight = arg;
	struct ac_projection_source *source = flight->source;
	struct lane *lane = flight->lane;
	if (answer->code == TROUPE_BAD_REQUEST && without_marks(&flight->request) &&
		send_off(flight) == TROUPE_OK) {
		return;
	}
	uv_mutex_lock(source->lock);
	if (flight->turn == lane->turn && lane->asked && !lane->answered) {
		source_keep(lane, answer);
		uv_cond_signal(source->wakeup);
	}
	uv_mutex_unlock(source->lock);
	source_land(flight);
}

static void source_drop(struct lane *lane)
{
	lane->turn++;
	lane->asked = lane->answered = false;
	free(lane->bytes);
	lane->bytes = NULL;
	lane->size = 0;
}

void ac_projection_source_drop(struct ac_projection_source *source)
{
	for (int i = 0; i < AC_PROJECTION_LANES; i++) {
		source_drop(&source->lanes[i]);
	}
}

void ac_projection_source_request(struct ac_projection_source *source,
	enum ac_projection_lane which, const struct ac_projection_feed_request *ask)
{
	struct lane *lane = &source->lanes[which];
	source_drop(lane);
	lane->asked = true;
	struct flight *flight = RT_MUST(malloc(sizeof(*flight)));
	*flight = (struct flight){.source = source,
		.lane = lane,
		.turn = lane->turn,
		.request = ac_projection_feed_request_pack(ask),
		.timeout_ms = ask->wait_ms + CALL_MS};
	/* The submit never runs the callback itself, so holding the lock here is safe. */
	int code = send_off(flight);
	if (code != TROUPE_OK) {
		const struct troupe_answer answer = {.code = code, .error = troupe_code_name(code)};
		source_keep(lane, &answer);
		source_land(flight);
	}
}

bool ac_projection_source_busy(
	const struct ac_projection_source *source, enum ac_projection_lane lane)
{
	return source->lanes[lane].asked;
}

bool ac_projection_source_answered(
	const struct ac_projection_source *source, enum ac_projection_lane lane)
{
	return source->lanes[lane].answered;
}

enum ac_projection_lane ac_projection_source_ready(const struct ac_projection_source *source)
{
	enum ac_projection_lane lane = AC_PROJECTION_POLL;
	while (lane < AC_PROJECTION_LANES && !source->lanes[lane].answered) {
		lane++;
	}
	return lane;
}

int ac_projection_source_take_code(
	struct ac_projection_source *source, enum ac_projection_lane lane)
{
	RT_ASSERT(source->lanes[lane].answered);
	source_drop(&source->lanes[lane]);
	return source->lanes[lane].code;
}

/* Fetches the catalog if the page has an event whose type has the name of a built-in example, and a
 * worker may have taken that name over (example_names.h). Returns a client code, such as TROUPE_OK.
 * A node that stores events of that type learns from the shards' logs whether its catalog is
 * outdated. Other nodes need only one fetch, because no worker can take over a name that has
 * events. */
static int source_check_examples(struct ac_projection_source *source,
	const struct ac_registry *registry, const struct ac_projection_page *page, char error[320])
{
	bool fetched = false;
	for (size_t i = 0; i < page->count; i++) {
		const struct rt_bytes type = rt_bytes_str(page->events[i].type);
		const enum ac_example_state state = ac_example_state(registry, type);
		if (state == AC_EXAMPLE_NONE || state == AC_EXAMPLE_TAKEN ||
			(state == AC_EXAMPLE_FREE && ac_example_has_events(registry, type))) {
			continue;
		}
		fetched = fetched || ac_catalog_fetch(registry, source->client);
		if (!fetched) {
			snprintf(error, 320, "the catalog of workers' types cannot be read");
			return TROUPE_UNAVAILABLE;
		}
		ac_example_note_events(registry, type);
	}
	return TROUPE_OK;
}

int ac_projection_source_take_page(struct ac_projection_source *source,
	const struct ac_registry *registry, enum ac_projection_lane lane, uint32_t shard_count,
	struct ac_projection_page *page, char error[320])
{
	uv_mutex_lock(source->lock);
	const struct lane taken = source->lanes[lane];
	source->lanes[lane].bytes = NULL; /* The page takes ownership of the bytes. */
	int code = ac_projection_source_take_code(source, lane);
	uv_mutex_unlock(source->lock);
	if (code != TROUPE_OK) {
		snprintf(error, 320, "%s: %s", troupe_code_name(code), taken.error);
		return code;
	}
	if (ac_projection_page_read(page, taken.bytes, taken.size) != RT_OK ||
		!ac_projection_page_fits(page, shard_count) ||
		!pr_position_parse_marked(page->position, page->upto, page->marks, shard_count)) {
		snprintf(error, 320,
			"a page of the feed is malformed, or comes from another cluster");
		return TROUPE_E_PROTOCOL;
	}
	return source_check_examples(source, registry, page, error);
}

int ac_projection_source_read(struct ac_projection_source *source,
	const struct ac_projection_feed_request *ask, struct troupe_answer *out)
{
	struct rt_bytes packed = ac_projection_feed_request_pack(ask);
	const uint32_t timeout_ms =
		ask->wait_ms + (ask->timeout_ms != 0 ? ask->timeout_ms : CALL_MS);
	struct troupe_call call = call_of(packed, timeout_ms);
	call.stale = ask->stale;
	int code = troupe_client_call(source->client, &call, out);
	if (code == TROUPE_BAD_REQUEST && without_marks(&packed)) {
		troupe_answer_free(out);
		call = call_of(packed, timeout_ms);
		code = troupe_client_call(source->client, &call, out);
	}
	rt_bytes_free(packed);
	return code;
}

static rt_err source_fail(const struct troupe_answer *answer, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_UNAVAILABLE, "feed: %s: %s",
		troupe_code_name(answer->code), answer->error);
}

rt_err ac_projection_source_has(struct ac_projection_source *source,
	const struct ac_projection_feed_request *position, bool *out, struct rt_errinfo *info)
{
	struct troupe_answer answer;
	struct ac_projection_feed_request ask = *position;
	ask.limit = 1;
	int code = ac_projection_source_read(source, &ask, &answer);
	rt_err err = code == TROUPE_OK || code == TROUPE_GONE ? RT_OK : source_fail(&answer, info);
	*out = code == TROUPE_OK;
	troupe_answer_free(&answer);
	return err;
}

rt_err ac_projection_source_fetch(struct ac_projection_source *source,
	const struct ac_projection_feed_request *ask, struct ac_projection_page *page,
	struct rt_errinfo *info)
{
	struct troupe_answer answer;
	uint8_t *bytes;
	rt_err err;
	if (ac_projection_source_read(source, ask, &answer) != TROUPE_OK) {
		err = source_fail(&answer, info);
	} else if ((bytes = malloc(answer.payload_size + 1)) == NULL) {
		err = rt_errinfo_set(info, RT_E_NOMEM, "no memory for a page of the feed");
	} else {
		memcpy(bytes, answer.payload, answer.payload_size);
		err = ac_projection_page_read(page, bytes, answer.payload_size);
	}
	troupe_answer_free(&answer);
	return err == RT_E_PROTO ? rt_errinfo_set(info, err, MALFORMED_PAGE) : err;
}

rt_err ac_projection_source_position(struct ac_projection_source *source,
	const struct ac_projection_feed_request *ask, uint64_t *offsets, uint32_t *marks,
	struct rt_errinfo *info)
{
	struct ac_projection_page page = {0};
	rt_err err = ac_projection_source_fetch(source, ask, &page, info);
	if (err == RT_OK &&
		!pr_position_parse_marked(page.position, offsets, marks, ask->shard_count)) {
		err = rt_errinfo_set(info, RT_E_PROTO, MALFORMED_PAGE);
	}
	ac_projection_page_done(&page);
	return err;
}

rt_err ac_projection_source_end(struct ac_projection_source *source, uint32_t shard_count,
	uint64_t *offsets, struct rt_errinfo *info)
{
	const struct ac_projection_feed_request ask = {
		.shard_count = shard_count, .limit = 1, .stale = true};
	return ac_projection_source_position(source, &ask, offsets, NULL, info);
}

uint64_t *ac_projection_source_head(
	struct ac_projection_source *source, uint32_t shard_count, struct rt_errinfo *info)
{
	uint64_t *head = RT_MUST(calloc(shard_count + 1, sizeof(*head)));
	if (shard_count == 0 ||
		ac_projection_source_end(source, shard_count, head, info) != RT_OK) {
		free(head);
		return NULL;
	}
	return head;
}

/* Reads the cluster's id and its number of shards from a node's status. */
static rt_err source_status(struct ac_projection_source *source, char id[AC_PROJECTION_ID_MAX],
	size_t *out_shards, struct rt_errinfo *info)
{
	const struct troupe_call call = {
		.kind = TROUPE_STATUS, .expected = -1, .timeout_ms = CALL_MS};
	struct troupe_answer answer;
	rt_err err = RT_OK;
	if (troupe_client_call(source->client, &call, &answer) != TROUPE_OK) {
		err = source_fail(&answer, info);
	} else {
		json_t *status = json_loadb(answer.payload, answer.payload_size, 0, NULL);
		const char *cluster = json_string_value(json_object_get(status, "cluster"));
		snprintf(id, AC_PROJECTION_ID_MAX, "%s", cluster != NULL ? cluster : "");
		*out_shards = json_array_size(json_object_get(status, "shards"));
		json_decref(status);
	}
	troupe_answer_free(&answer);
	return err;
}

rt_err ac_projection_source_cluster(struct ac_projection_source *source,
	char out[AC_PROJECTION_ID_MAX], struct rt_errinfo *info)
{
	size_t shards = 0;
	RT_TRY(source_status(source, out, &shards, info));
	return shards > 0 ? RT_OK
			  : rt_errinfo_set(info, RT_E_UNAVAILABLE, "feed: the node is starting");
}

rt_err ac_projection_source_shards(
	struct ac_projection_source *source, uint32_t *out, struct rt_errinfo *info)
{
	char id[AC_PROJECTION_ID_MAX];
	size_t shards = 0;
	RT_TRY(source_status(source, id, &shards, info));
	if (shards < 1 || shards > UINT16_MAX) {
		return rt_errinfo_set(
			info, RT_E_PROTO, "feed: the node's status lacks the number of shards");
	}
	*out = (uint32_t)shards;
	return RT_OK;
}

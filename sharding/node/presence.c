/* presence.c - sends the call "presence" to a list of URLs, and keeps the latest response from
 * each. */
#include "sharding/node/presence.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <troupe/client.h>
#include <uv.h>

#include "proto/validate.h"
#include "runtime/base/assert.h"

#define ASK_MS 1000u

struct asked {
	struct sh_presences *presences;
	char url[SH_PRESENCE_URL];
	struct troupe_client *client;
	/* Guarded by presences->lock: */
	bool asking;
	struct sh_presence last;
};

struct sh_presences {
	uv_mutex_t lock;
	uint32_t count;
	struct asked asked[SH_PRESENCE_URLS];
};

static bool read_answer(struct rt_bytes bytes, struct sh_presence *out)
{
	Troupe__Cluster__Presence *said =
		pr_validate_unpack(&troupe__cluster__presence__descriptor, NULL, bytes);
	if (said == NULL) {
		return false;
	}
	out->kind = said->cluster[0] == '\0' ? SH_PRESENCE_NEW : SH_PRESENCE_JOINED;
	out->node = said->node;
	snprintf(out->cluster, sizeof(out->cluster), "%s", said->cluster);
	snprintf(out->key, sizeof(out->key), "%s", said->key);
	snprintf(out->founder, sizeof(out->founder), "%s", said->founder);
	snprintf(out->peer, sizeof(out->peer), "%s", said->peer);
	troupe__cluster__presence__free_unpacked(said, NULL);
	return true;
}

static void presence_answered(void *arg, const struct troupe_answer *answer)
{
	struct asked *asked = arg;
	struct sh_presence heard = {.kind = SH_PRESENCE_NONE};
	if (answer->code == TROUPE_BAD_REQUEST) {
		heard.kind = SH_PRESENCE_OLD;
	} else if (answer->code != TROUPE_OK ||
		   !read_answer(rt_bytes_of(answer->payload, answer->payload_size), &heard)) {
		const char *why = answer->code == TROUPE_E_CONNECT || answer->error[0] == '\0'
					  ? "no response"
					  : answer->error;
		snprintf(heard.why, sizeof(heard.why), "%s", why);
	}
	uv_mutex_lock(&asked->presences->lock);
	asked->last = heard;
	asked->asking = false;
	uv_mutex_unlock(&asked->presences->lock);
}

static rt_err presence_add(
	struct sh_presences *presences, const char *url, const char *ca, struct rt_errinfo *info)
{
	struct asked *asked = &presences->asked[presences->count];
	char why[128] = "";
	if (presences->count == SH_PRESENCE_URLS || strlen(url) >= sizeof(asked->url)) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "join: give at most 16 URLs of at most 255 bytes each");
	}
	*asked = (struct asked){.presences = presences, .last.why = "no response yet"};
	snprintf(asked->url, sizeof(asked->url), "%s", url);
	const struct troupe_client_options options = {.url = asked->url, .timeout_ms = ASK_MS};
	const struct troupe_credentials credentials = {.token = "", .ca = ca};
	asked->client = troupe_client_open_with(&options, &credentials, why, sizeof(why));
	if (asked->client == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "join: %s", why);
	}
	presences->count++;
	return RT_OK;
}

rt_err sh_presences_open(
	const char *urls, const char *ca, struct sh_presences **out, struct rt_errinfo *info)
{
	struct sh_presences *presences = RT_MUST(calloc(1, sizeof(*presences)));
	char *copy = RT_MUST(strdup(urls));
	uv_mutex_init(&presences->lock);
	rt_err err = RT_OK;
	for (char *rest = copy; err == RT_OK && rest != NULL;) {
		err = presence_add(presences, strsep(&rest, ","), ca, info);
	}
	free(copy);
	if (err != RT_OK) {
		sh_presences_close(presences);
		return err;
	}
	*out = presences;
	return RT_OK;
}

void sh_presences_close(struct sh_presences *presences)
{
	if (presences == NULL) {
		return;
	}
	for (uint32_t i = 0; i < presences->count; i++) {
		troupe_client_close(presences->asked[i].client);
	}
	uv_mutex_destroy(&presences->lock);
	free(presences);
}

void sh_presences_ask(struct sh_presences *presences)
{
	static const struct troupe_call call = {
		.kind = TROUPE_CLUSTER, .name = "presence", .expected = -1};
	for (uint32_t i = 0; i < presences->count; i++) {
		struct asked *asked = &presences->asked[i];
		uv_mutex_lock(&presences->lock);
		bool free_now = !asked->asking;
		asked->asking = true;
		uv_mutex_unlock(&presences->lock);
		if (free_now &&
			troupe_client_submit(asked->client, &call, presence_answered, asked) != 0) {
			uv_mutex_lock(&presences->lock);
			asked->asking = false;
			uv_mutex_unlock(&presences->lock);
		}
	}
}

uint32_t sh_presences_count(const struct sh_presences *presences)
{
	return presences->count;
}

const char *sh_presences_get(
	struct sh_presences *presences, uint32_t index, struct sh_presence *out)
{
	uv_mutex_lock(&presences->lock);
	*out = presences->asked[index].last;
	uv_mutex_unlock(&presences->lock);
	return presences->asked[index].url;
}

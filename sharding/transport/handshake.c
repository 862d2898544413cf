/* handshake.c - encodes, decodes and validates the hello, welcome and refusal between nodes. */
#include "sharding/transport/handshake.h"

#include <string.h>

#include "proto/field.h"
#include "runtime/base/assert.h"
#include "runtime/base/printable.h"

enum {
	F_VERSION_MIN = 1,
	F_VERSION_MAX,
	F_LANE,
	F_TARGET,
	F_CLUSTER,
	F_NODE,
	F_KEY,
	F_INSTANCE,
	F_INCARNATION,
	F_RPC,
	F_PEER,
	F_TEXT,
	F_IDENTITY,
	F_PROOF,
	F_FEATURE_LEVEL,
	F_STAMP, /* the first field whose protobuf tag takes two bytes */
	FIELDS
};

/* The fields that are text; the others are numbers. */
static const bool is_text[FIELDS] = {[F_CLUSTER] = true,
	[F_KEY] = true,
	[F_RPC] = true,
	[F_PEER] = true,
	[F_TEXT] = true,
	[F_IDENTITY] = true,
	[F_PROOF] = true,
	[F_STAMP] = true};

#define NUMBER_MAX (UINT64_C(1) << 62)

static const uint8_t magic[4] = {'T', 'R', 'P', 'N'};

/* ---- validation ---- */

static bool handshake_is_name(const char *text, size_t size)
{
	return size > 0 && rt_is_printable_ascii(rt_bytes_of(text, size)) &&
	       memchr(text, ' ', size) == NULL;
}

static bool is_cluster(const char *text)
{
	return strlen(text) == 32 && strspn(text, "0123456789abcdef") == 32;
}

static bool is_url(const char *url)
{
	return url != NULL && strlen(url) <= SH_URL_MAX && handshake_is_name(url, strlen(url));
}

static bool handshake_ends(const char *text, size_t capacity)
{
	return memchr(text, '\0', capacity) != NULL;
}

bool sh_identity_valid(const struct sh_identity *who)
{
	return handshake_ends(who->cluster, sizeof(who->cluster)) && is_cluster(who->cluster) &&
	       handshake_ends(who->key, sizeof(who->key)) &&
	       handshake_is_name(who->key, strlen(who->key)) && who->node != 0 &&
	       who->node <= NUMBER_MAX && who->incarnation <= NUMBER_MAX && who->rpc != NULL &&
	       (who->rpc[0] == '\0' || is_url(who->rpc)) && is_url(who->peer);
}

/* ---- encoding ---- */

static uint8_t *put_who(uint8_t *at, const struct sh_identity *who)
{
	RT_ASSERT(sh_identity_valid(who));
	at = pr_bytes_put(at, F_CLUSTER, rt_bytes_str(who->cluster));
	at = pr_number_put(at, F_NODE, who->node);
	at = pr_bytes_put(at, F_KEY, rt_bytes_str(who->key));
	at = pr_number_put(at, F_INSTANCE, who->instance);
	at = pr_number_put(at, F_INCARNATION, who->incarnation);
	at = pr_bytes_put(at, F_RPC, rt_bytes_str(who->rpc));
	return pr_bytes_put(at, F_PEER, rt_bytes_str(who->peer));
}

size_t sh_handshake_encode(const struct sh_handshake *handshake, uint8_t out[SH_HANDSHAKE_MAX])
{
	uint8_t *at = out + SH_HANDSHAKE_HEAD;
	at = pr_number_put(at, F_VERSION_MIN, handshake->version_min);
	at = pr_number_put(at, F_VERSION_MAX, handshake->version_max);
	if (handshake->kind == SH_HELLO) {
		RT_ASSERT(handshake->lane < SH_LANES && handshake->target != 0);
		at = pr_number_put(at, F_LANE, handshake->lane);
		at = pr_number_put(at, F_TARGET, handshake->target);
	}
	if (handshake->kind == SH_REFUSAL) {
		at = pr_bytes_put(at, F_TEXT, rt_bytes_str(handshake->text));
	} else {
		at = put_who(at, &handshake->who);
	}
	if (handshake->proof[0] != '\0') {
		at = pr_bytes_put(at, F_IDENTITY, rt_bytes_str(handshake->who.identity));
		at = pr_bytes_put(at, F_PROOF, rt_bytes_str(handshake->proof));
	}
	if (handshake->kind != SH_REFUSAL) {
		at = pr_number_put(at, F_FEATURE_LEVEL, handshake->who.feature_level);
		at = pr_wide_bytes_put(at, F_STAMP, rt_bytes_str(handshake->who.stamp));
	}
	size_t body = (size_t)(at - out) - SH_HANDSHAKE_HEAD;
	memcpy(out, magic, sizeof(magic));
	out[4] = (uint8_t)handshake->kind;
	out[5] = 0;
	(void)rt_put_le(out + 6, body, 2);
	return SH_HANDSHAKE_HEAD + body;
}

/* ---- decoding ---- */

struct parts {
	uint64_t number[FIELDS];
	struct rt_bytes text[FIELDS];
};

/* Parses all fields. Field numbers must strictly ascend, so no field can repeat. */
static bool handshake_take_fields(struct rt_bytes body, struct parts *parts)
{
	struct pr_field field;
	uint32_t last = 0;
	int got;
	while ((got = pr_field_next(&body, &field)) > 0) {
		if (field.number <= last) {
			return false;
		}
		last = field.number;
		if (field.number >= FIELDS) {
			continue;
		}
		if (field.wire != (is_text[field.number] ? PR_WIRE_BYTES : PR_WIRE_VARINT)) {
			return false;
		}
		parts->number[field.number] = field.value;
		parts->text[field.number] = field.bytes;
	}
	return got == 0;
}

/* Copies a name into `out`. Returns false, with `out` empty, if the name is empty, too long, or not
 * printable ASCII without spaces. */
static bool handshake_text_of(struct rt_bytes bytes, char *out, size_t capacity)
{
	out[0] = '\0';
	if (bytes.size >= capacity || !handshake_is_name((const char *)bytes.data, bytes.size)) {
		return false;
	}
	memcpy(out, bytes.data, bytes.size);
	out[bytes.size] = '\0';
	return true;
}

static bool who_of(const struct parts *parts, struct sh_handshake *out)
{
	struct sh_identity *who = &out->who;
	bool cluster =
		handshake_text_of(parts->text[F_CLUSTER], who->cluster, sizeof(who->cluster));
	bool key = handshake_text_of(parts->text[F_KEY], who->key, sizeof(who->key));
	bool rpc = parts->text[F_RPC].size == 0 || /* a node that serves no clients yet */
		   handshake_text_of(parts->text[F_RPC], out->rpc, sizeof(out->rpc));
	bool peer = handshake_text_of(parts->text[F_PEER], out->peer, sizeof(out->peer));
	(void)handshake_text_of(parts->text[F_STAMP], who->stamp, sizeof(who->stamp));
	who->was_dialled = out->kind == SH_WELCOME;
	who->node = parts->number[F_NODE];
	who->instance = parts->number[F_INSTANCE];
	who->incarnation = parts->number[F_INCARNATION];
	who->feature_level = (uint32_t)parts->number[F_FEATURE_LEVEL];
	who->rpc = out->rpc;
	who->peer = out->peer;
	return cluster && key && rpc && peer && parts->number[F_FEATURE_LEVEL] <= UINT32_MAX &&
	       sh_identity_valid(who);
}

/* Copies the refusal's text. Code that shows it must escape control characters, as rt_log does. */
static bool refusal_of(struct rt_bytes text, struct sh_handshake *out)
{
	if (text.size == 0 || text.size > SH_REFUSAL_MAX || memchr(text.data, '\0', text.size)) {
		return false;
	}
	memcpy(out->text, text.data, text.size);
	out->text[text.size] = '\0';
	return true;
}

static bool proof_of(const struct parts *parts, struct sh_handshake *out)
{
	struct rt_bytes identity = parts->text[F_IDENTITY];
	struct rt_bytes proof = parts->text[F_PROOF];
	if (identity.size == 0 && proof.size == 0) {
		return true;
	}
	return identity.size == RT_IDENTITY_CHARS && proof.size == RT_SIGNATURE_CHARS &&
	       handshake_text_of(identity, out->who.identity, sizeof(out->who.identity)) &&
	       handshake_text_of(proof, out->proof, sizeof(out->proof));
}

static rt_err hello_of(const struct parts *parts, struct sh_handshake *out)
{
	bool who = who_of(parts, out);
	if (out->version_min > SH_VERSION_MAX || out->version_max < SH_VERSION_MIN) {
		return RT_E_VERSION;
	}
	out->target = parts->number[F_TARGET];
	if (!who || !proof_of(parts, out) || parts->number[F_LANE] >= SH_LANES ||
		out->target == 0 || out->target > NUMBER_MAX) {
		return RT_E_PROTO;
	}
	out->lane = (enum sh_lane)parts->number[F_LANE];
	return RT_OK;
}

rt_err sh_handshake_size(const uint8_t *head, size_t *out)
{
	size_t size = SH_HANDSHAKE_HEAD + rt_get_le(head + 6, 2);
	if (memcmp(head, magic, sizeof(magic)) != 0 || head[4] < SH_HELLO || head[4] > SH_REFUSAL ||
		head[5] != 0 || size > SH_HANDSHAKE_MAX) {
		return RT_E_PROTO;
	}
	*out = size;
	return RT_OK;
}

rt_err sh_handshake_decode(struct rt_bytes whole, struct sh_handshake *out)
{
	struct parts parts = {0};
	size_t size;
	if (whole.size < SH_HANDSHAKE_HEAD || sh_handshake_size(whole.data, &size) != RT_OK ||
		size != whole.size) {
		return RT_E_PROTO;
	}
	struct rt_bytes body =
		rt_bytes_of(whole.data + SH_HANDSHAKE_HEAD, size - SH_HANDSHAKE_HEAD);
	*out = (struct sh_handshake){.kind = (enum sh_handshake_kind)whole.data[4]};
	if (!handshake_take_fields(body, &parts) || parts.number[F_VERSION_MIN] == 0 ||
		parts.number[F_VERSION_MAX] > UINT32_MAX ||
		parts.number[F_VERSION_MIN] > parts.number[F_VERSION_MAX]) {
		return RT_E_PROTO;
	}
	out->version_min = (uint32_t)parts.number[F_VERSION_MIN];
	out->version_max = (uint32_t)parts.number[F_VERSION_MAX];
	if (out->kind == SH_HELLO) {
		return hello_of(&parts, out);
	}
	bool good =
		out->kind == SH_WELCOME ? who_of(&parts, out) : refusal_of(parts.text[F_TEXT], out);
	return good && proof_of(&parts, out) ? RT_OK : RT_E_PROTO;
}

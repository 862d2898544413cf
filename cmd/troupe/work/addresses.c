/* addresses.c - keeps a worker's list of node addresses in step with the cluster. */
#include "cmd/troupe/work/addresses.h"

#include "cmd/troupe/work/fields.h"
#include "proto/client/link.h"
#include "proto/field.h"
#include "proto/validate.h"
#include "proto/work.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"
#include "runtime/base/text.h"

static rt_err addresses_read_url(struct rt_bytes text, char *out, struct rt_errinfo *info)
{
	if (!pr_url_read(text, out, info->text, sizeof(info->text))) {
		return RT_E_INVAL;
	}
	return pr_link_can_reach(out) ? RT_OK
				      : rt_errinfo_set(info, RT_E_INVAL,
						"%s: a worker needs tcp, tls+tcp or ipc", out);
}

rt_err tr_addresses_init(struct tr_addresses *addresses, const char *urls, struct rt_errinfo *info)
{
	memset(addresses, 0, sizeof(*addresses));
	for (struct rt_bytes item; rt_text_next_item(&urls, &item);) {
		if (addresses->given == TR_GIVEN_MAX) {
			return rt_errinfo_set(
				info, RT_E_INVAL, "at most %u URLs are allowed", TR_GIVEN_MAX);
		}
		RT_TRY(addresses_read_url(item, addresses->at[addresses->given].url, info));
		addresses->tls =
			addresses->tls || pr_url_is_tls(addresses->at[addresses->given].url);
		addresses->count = ++addresses->given;
	}
	return RT_OK;
}

/* Returns true if the address at `index` reaches the node. An address from the user reaches the
 * node that responded there, even if the cluster reports another address for that node. */
static bool addresses_lead_to(
	const struct tr_addresses *addresses, uint32_t index, const struct tr_address *node)
{
	const struct tr_address *address = &addresses->at[index];
	return strcmp(address->url, node->url) == 0 ||
	       (index < addresses->given && address->node == node->node);
}

static bool addresses_add(struct tr_addresses *addresses, const struct tr_address *node)
{
	uint32_t place = addresses->count;
	for (uint32_t i = 0; i < addresses->count; i++) {
		if (addresses_lead_to(addresses, i, node)) {
			return false;
		}
		place = addresses->at[i].url[0] == '\0' ? i : place;
	}
	if (place == TR_ADDRESSES_MAX) {
		return false;
	}
	addresses->at[place] = *node;
	addresses->count += place == addresses->count;
	return true;
}

static rt_err addresses_follow(
	const struct tr_addresses *addresses, const char *url, char *out, struct rt_errinfo *info)
{
	RT_TRY(addresses_read_url(rt_bytes_str(url), out, info));
	if (addresses->tls) {
		pr_url_add_tls(out);
	}
	return pr_credentials_check_url(addresses->has_token ? "some" : "", NULL, out, info);
}

/* Notes the cluster's members, writes their usable addresses to `out`, and returns how many. */
static uint32_t addresses_named(
	struct tr_addresses *addresses, struct rt_bytes turns, struct tr_address *out)
{
	struct rt_bytes body;
	uint32_t count = 0;
	addresses->member_count = 0;
	while (addresses->member_count < TR_ADDRESSES_MAX &&
		pr_item_next(&turns, TURNS_NODE, &body) > 0) {
		struct rt_errinfo info = {.text = "its address is malformed"};
		Troupe__Work__Node *node =
			pr_validate_unpack(&troupe__work__node__descriptor, NULL, body);
		if (node != NULL) {
			addresses->members[addresses->member_count++] = node->node;
		}
		if (node != NULL &&
			addresses_follow(addresses, node->url, out[count].url, &info) == RT_OK) {
			out[count++].node = node->node;
		} else {
			rt_log(RT_LOG_WARN, "work",
				"ignoring the address that the cluster reports for a node, so it "
				"can be reached only through --url: %s",
				info.text);
		}
		troupe__work__node__free_unpacked(node, NULL);
	}
	return count;
}

bool tr_addresses_learn(struct tr_addresses *addresses, struct rt_bytes turns)
{
	struct tr_address *named = RT_MUST(calloc(TR_ADDRESSES_MAX, sizeof(*named)));
	uint32_t count = addresses_named(addresses, turns, named);
	bool changed = false;
	for (uint32_t i = addresses->given; i < addresses->count; i++) {
		bool stays = addresses->at[i].url[0] == '\0';
		for (uint32_t k = 0; !stays && k < count; k++) {
			stays = addresses_lead_to(addresses, i, &named[k]);
		}
		if (!stays) {
			addresses->at[i] = (struct tr_address){0};
			changed = true;
		}
	}
	for (uint32_t k = 0; k < count; k++) {
		changed = addresses_add(addresses, &named[k]) || changed;
	}
	free(named);
	return changed;
}

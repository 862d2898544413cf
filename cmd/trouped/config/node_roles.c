/* node_roles.c - turns --roles and the related options into the node's roles, and rejects
 * combinations that make no sense. */
#include "cmd/trouped/config/node_roles.h"

#include <string.h>

#include "cmd/settings/values.h"
#include "cmd/trouped/effects/effects.h"
#include "cmd/trouped/rpc/rpc_server.h"
#include "runtime/base/text.h"

/* Views cost resources, so without --roles the view role is on only if a view option is given. */
static rt_err take_roles(struct td_config *config, struct rt_errinfo *info)
{
	bool derive = config->roles.count == 0;
	config->writes = derive;
	config->views = derive && (config->view != NULL || config->feed.count > 0 ||
					  config->projections.count > 0);
	config->effects.on = derive && config->effects.allow.count > 0;
	for (size_t i = 0; i < config->roles.count; i++) {
		const char *role = config->roles.items[i];
		if (strcmp(role, "write") == 0) {
			config->writes = true;
		} else if (strcmp(role, "view") == 0) {
			config->views = true;
		} else if (strcmp(role, "effects") == 0) {
			config->effects.on = true;
		} else {
			return rt_errinfo_set(info, RT_E_INVAL,
				"roles: expected write, view or effects, found \"%.60s\"", role);
		}
	}
	return RT_OK;
}

rt_err td_role_derive(struct td_config *config, struct rt_errinfo *info)
{
	RT_TRY(take_roles(config, info));
	for (size_t i = 0; i < config->projections.count; i++) {
		if (strcmp(config->projections.items[i], "none") == 0) {
			config->no_projections = true;
		}
	}
	if (config->view == NULL) {
		config->view = rt_text_format("sqlite:%s/views", config->data);
	}
	return RT_OK;
}

/* Checks a node without the write role: it needs --feed, and takes no options of a member. */
static rt_err check_view_only(const struct td_config *config, struct rt_errinfo *info)
{
	const char *beside = config->join.count > 0      ? "join"
			     : config->no_projections    ? "projection none"
			     : config->advertise_cluster ? "advertise-cluster"
							 : NULL;
	if (!config->views && (beside != NULL || config->feed.count == 0)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s: a node with the role effects only is not a cluster member; it leases "
			"effects from the nodes given with --feed URL,...",
			beside != NULL ? beside : "feed");
	}
	if (beside != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s: cannot be used on a node with the view role only, which is not a "
			"cluster member and only runs projections",
			beside);
	}
	if (config->feed.count == 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"feed: a node with the view role only reads events from other nodes; name "
			"them with --feed URL,...");
	}
	return RT_OK;
}

static bool role_begins(const char *text, const char *with)
{
	size_t size = strlen(with);
	return strncmp(text, with, size) == 0 && text[size] != '\0';
}

static rt_err check_view(const struct td_config *config, struct rt_errinfo *info)
{
	const char *view = config->view;
	if (role_begins(view, "sqlite:") || role_begins(view, "postgresql://") ||
		role_begins(view, "postgres://")) {
		return RT_OK;
	}
	char shown[200];
	cmd_value_redact_view_url(view, shown, sizeof(shown));
	return rt_errinfo_set(info, RT_E_INVAL,
		"view: expected sqlite:DIR or postgresql://USER@HOST/DATABASE, found \"%s\"",
		shown);
}

static rt_err check_effects(const struct td_config_effects *effects, struct rt_errinfo *info)
{
	const char *said = effects->allow.count > 0       ? "effects-allow"
			   : effects->secrets != NULL     ? "effects-secrets"
			   : effects->authorities != NULL ? "effects-ca"
							  : NULL;
	if (effects->allow.count == 0 && (effects->on || said != NULL)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s: no effect is sent without --effects-allow HOST[:PORT],..., which "
			"lists the allowed hosts",
			effects->on ? "roles" : said);
	}
	if (!effects->on && said != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s: this node lacks the role effects; add effects to --roles", said);
	}
	for (size_t i = 0; i < effects->allow.count; i++) {
		RT_TRY(td_effects_check(effects->allow.items[i], info));
	}
	return RT_OK;
}

rt_err td_role_check(const struct td_config *config, struct rt_errinfo *info)
{
	bool loopback = false;
	RT_TRY(check_view(config, info));
	RT_TRY(check_effects(&config->effects, info));
	for (size_t i = 0; i < config->feed.count; i++) {
		rt_err err = td_url_check(config->feed.items[i], &loopback, info);
		if (err != RT_OK) {
			return rt_errinfo_wrap(info, err, "feed");
		}
	}
	if (config->no_projections && config->projections.count > 1) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"projection: none cannot be combined with names of projections");
	}
	if (!config->writes) {
		RT_TRY(check_view_only(config, info));
	}
	bool feed = config->writes && config->feed.count > 0;
	if (!config->views && (config->projections.count > 0 || feed)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s: this option is for projections, but this node lacks the view role",
			feed ? "feed" : "projection");
	}
	return RT_OK;
}

/* cluster_ca.c - certificates from the cluster's own CA (--tls auto). A member holds the CA's key
 * and signs its own certificate; a node without the write role asks a member to sign. */
#include <jansson.h>
#include <troupe/client.h>

#include "cmd/trouped/certs/certs_core.h"
#include "cmd/trouped/config/listen_addresses.h"
#include "cmd/trouped/internal_client.h"
#include "persistence/files.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define CERTIFY_MS 1000u

static uint64_t cluster_ca_lifetime_ms(const struct td_certs *certs)
{
	return certs->config->security.lifetime_s * 1000;
}

/* Installs the key and chain in `text`, and schedules renewal for the last third of their life. */
static rt_err cluster_ca_install(struct td_certs *certs, const char *text, const char *ca,
	uint64_t life_ms, struct rt_errinfo *info)
{
	const struct rt_tls_settings settings = {
		.chain = rt_bytes_str(text), .trust = rt_bytes_str(ca)};
	RT_TRY(td_certs_install(certs, &settings, life_ms / 8, info));
	certs->renew_ms = certs->active.until_ms - life_ms / 3;
	return RT_OK;
}

/* ---- a member signs its own certificate ---- */

/* Signs a new certificate. It is installed before it is saved, so that a full disk cannot make the
 * node's certificate expire. */
static rt_err cluster_ca_sign(struct td_certs *certs, const char *ca, struct rt_errinfo *info)
{
	char *key = rt_key_generate();
	char *public_key = rt_key_public(key);
	char *chain = NULL;
	char *text = NULL;
	const struct rt_certificate_request order = {.public_key = public_key,
		.names = &certs->names,
		.now_ms = rt_clock_wall_ms(),
		.lifetime_ms = cluster_ca_lifetime_ms(certs),
		.client_auth = true};
	rt_err err = rt_ca_sign(certs->authority, &order, &chain, info);
	if (err == RT_OK) {
		text = rt_secret_concat(key, chain);
		err = cluster_ca_install(certs, text, ca, order.lifetime_ms, info);
	}
	if (err == RT_OK && (td_certs_save(certs, TD_CERTS_CA, ca, info) != RT_OK ||
				    td_certs_save(certs, TD_CERTS_NODE, text, info) != RT_OK)) {
		rt_log(RT_LOG_WARN, "tls", "%s", info->text);
	}
	rt_secret_free(text);
	rt_secret_free(chain);
	rt_secret_free(public_key);
	rt_secret_free(key);
	return err;
}

/* Returns true if the node's certificate is due for renewal. That includes a certificate that stays
 * valid for longer than the configured lifetime, because the clock was set back or that lifetime
 * was shortened. */
static bool cluster_ca_is_due(const struct td_certs *certs)
{
	uint64_t now_ms = rt_clock_wall_ms();
	uint64_t life_ms = cluster_ca_lifetime_ms(certs);
	return now_ms >= certs->renew_ms ||
	       (certs->config->writes && certs->active.until_ms > now_ms + life_ms + life_ms / 100);
}

static rt_err cluster_ca_renew(struct td_certs *certs, struct rt_errinfo *info)
{
	char *ca = NULL;
	RT_TRY(rt_tls_clean(rt_bytes_str(certs->authority), &ca, info));
	rt_err err = cluster_ca_sign(certs, ca, info);
	free(ca);
	return err;
}

/* Reloads the CA from its file, which is how an operator replaces the CA. If the file is missing,
 * the CA in memory stays in use. */
static rt_err cluster_ca_read_authority(struct td_certs *certs, struct rt_errinfo *info)
{
	char *text = NULL;
	RT_TRY(td_certs_load(certs, TD_CERTS_AUTHORITY, &text, info));
	bool same =
		text == NULL || (certs->authority != NULL && strcmp(text, certs->authority) == 0);
	rt_err err = same ? RT_OK : rt_ca_check(text, info);
	if (!same && err == RT_OK) {
		uv_mutex_lock(&certs->thread.lock);
		char *old = certs->authority;
		certs->authority = text;
		uv_mutex_unlock(&certs->thread.lock);
		text = old;
		certs->renew_ms = 0;
	}
	rt_secret_free(text);
	return err == RT_OK ? err
			    : rt_errinfo_wrap(info, err,
				      "%s/" TD_CERTS_AUTHORITY
				      " is damaged; copy it from another member",
				      certs->dir);
}

/* Reuses the certificate from before the restart, which a browser may have been told to accept, and
 * which cannot be replaced without the CA's key. If it is unusable, a new one is issued later. */
static void cluster_ca_resume(struct td_certs *certs)
{
	char *text = NULL;
	char *ca = NULL;
	const char *authority = certs->authority;
	if (td_certs_load(certs, TD_CERTS_NODE, &text, NULL) == RT_OK &&
		td_certs_load(certs, TD_CERTS_CA, &ca, NULL) == RT_OK && text != NULL &&
		ca != NULL &&
		(authority == NULL || (ca[0] != '\0' && strstr(authority, ca) != NULL &&
					      rt_ca_has_signed(authority, text, &certs->names)))) {
		(void)cluster_ca_install(certs, text, ca, cluster_ca_lifetime_ms(certs), NULL);
	}
	rt_secret_free(text);
	rt_secret_free(ca);
}

rt_err td_cluster_ca_adopt(struct td_certs *certs, const char *authority, struct rt_errinfo *info)
{
	char *made = NULL;
	if (authority == NULL && certs->authority == NULL) {
		authority = made = rt_ca_generate(rt_clock_wall_ms());
		rt_log(RT_LOG_INFO, "tls", "created the CA of this cluster");
	} else if (authority != NULL && rt_ca_check(authority, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_PROTO, "the CA received from a cluster member");
	}
	rt_err err = authority == NULL ? RT_OK
				       : td_certs_save(certs, TD_CERTS_AUTHORITY, authority, info);
	rt_secret_free(made);
	return err == RT_OK ? td_cluster_ca_refresh(certs, info) : err;
}

/* ---- a node without the write role asks a member to sign ---- */

static char *cluster_ca_request(const struct td_certs *certs, const char *key)
{
	struct pr_buffer text = {0};
	char *public_key = rt_key_public(key);
	pr_buffer_str(&text, "{\"key\":");
	pr_buffer_json_string(&text, rt_bytes_str(public_key));
	for (uint32_t i = 0; i < certs->names.count; i++) {
		pr_buffer_str(&text, i == 0 ? ",\"names\":[" : ",");
		pr_buffer_json_string(&text, rt_bytes_str(certs->names.at[i]));
	}
	pr_buffer_add(&text, "]}", 3);
	rt_secret_free(public_key);
	RT_ASSERT(!text.failed);
	return text.data;
}

static rt_err cluster_ca_certified(struct td_certs *certs, const char *key,
	const struct troupe_answer *answer, struct rt_errinfo *info)
{
	if (answer->code != TROUPE_OK) {
		bool lasting = answer->code == TROUPE_REFUSED || answer->code == TROUPE_FORBIDDEN ||
			       answer->code == TROUPE_UNAUTHENTICATED ||
			       answer->code == TROUPE_BAD_REQUEST;
		return rt_errinfo_set(info, lasting ? RT_E_INVAL : RT_E_UNAVAILABLE, "%s: %s",
			troupe_code_name(answer->code), answer->error);
	}
	json_t *reported = json_loadb(answer->payload, answer->payload_size, 0, NULL);
	const char *chain = json_string_value(json_object_get(reported, "chain"));
	json_int_t life_ms = json_integer_value(json_object_get(reported, "lifetimeMs"));
	char *text = chain == NULL || life_ms <= 0 ? NULL : rt_secret_concat(key, chain);
	rt_err err = text == NULL ? rt_errinfo_set(info, RT_E_PROTO,
					    "the response has no valid chain and lifetime")
				  : cluster_ca_install(certs, text, "", (uint64_t)life_ms, info);
	rt_secret_free(text);
	json_decref(reported);
	return err;
}

static rt_err cluster_ca_certify(struct td_certs *certs, struct rt_errinfo *info)
{
	struct td_client client = {.urls = certs->feed};
	RT_TRY(td_client_open(&client, info));
	struct troupe_answer answer;
	char *key = rt_key_generate();
	char *request = cluster_ca_request(certs, key);
	const struct troupe_call call = {.kind = TROUPE_CLUSTER,
		.name = "certify",
		.payload = request,
		.payload_size = strlen(request),
		.json = true,
		.expected = -1,
		.timeout_ms = CERTIFY_MS};
	(void)troupe_client_call(client.remote, &call, &answer);
	rt_err err = cluster_ca_certified(certs, key, &answer, info);
	troupe_answer_free(&answer);
	td_client_close(&client);
	free(request);
	rt_secret_free(key);
	return err == RT_OK
		       ? err
		       : rt_errinfo_wrap(info, err, "asking %s for a certificate", certs->feed);
}

/* ---- both kinds of node ---- */

static void cluster_ca_update_names(struct td_certs *certs)
{
	struct rt_hostnames names = {0};
	td_address_names(certs->config, &names);
	if (memcmp(&names, &certs->names, sizeof(names)) != 0) {
		certs->names = names;
		certs->renew_ms = 0;
	}
}

rt_err td_cluster_ca_refresh(struct td_certs *certs, struct rt_errinfo *info)
{
	cluster_ca_update_names(certs);
	if (!certs->config->writes) {
		return cluster_ca_is_due(certs) ? cluster_ca_certify(certs, info) : RT_OK;
	}
	rt_err err = cluster_ca_read_authority(certs, info);
	if (certs->authority != NULL && cluster_ca_is_due(certs)) {
		RT_TRY(cluster_ca_renew(certs, info));
	}
	return err;
}

static bool cluster_ca_is_same(const char *one, const char *other)
{
	char *keys[] = {rt_key_public(one), rt_key_public(other)};
	const bool same = strcmp(keys[0], keys[1]) == 0;
	rt_secret_free(keys[0]);
	rt_secret_free(keys[1]);
	return same;
}

/* A new or restored node takes the CA of --bootstrap. A member must have that CA already. */
static rt_err cluster_ca_bootstrap(struct td_certs *certs, struct rt_errinfo *info)
{
	const char *dir = certs->config->security.bootstrap;
	char *key_path = ps_path(dir, "ca.key"), *ca_path = ps_path(dir, "ca.crt"), *both = NULL;
	struct rt_bytes key = {0}, ca = {0};
	rt_err err = td_certs_read(key_path, &key, info);
	err = err == RT_OK ? td_certs_read(ca_path, &ca, info) : err;
	if (err == RT_OK) {
		both = rt_secret_concat(rt_bytes_chars(key), rt_bytes_chars(ca));
		err = rt_ca_check(both, info);
	}
	err = err == RT_OK ? cluster_ca_read_authority(certs, info)
			   : rt_errinfo_wrap(info, RT_E_INVAL, "--bootstrap: ca.key and ca.crt");
	if (err == RT_OK && (certs->authority == NULL || !sh_node_has_data(certs->config->data))) {
		err = td_certs_save(certs, TD_CERTS_AUTHORITY, both, info);
	} else if (err == RT_OK && !cluster_ca_is_same(certs->authority, both)) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"--bootstrap: %s is not the CA of this node, which is in "
			"%s/" TD_CERTS_AUTHORITY "; was the secret generated anew?",
			ca_path, certs->dir);
	}
	rt_secret_free(both);
	td_certs_wipe(key);
	td_certs_wipe(ca);
	free(key_path);
	free(ca_path);
	return err;
}

rt_err td_cluster_ca_open(struct td_certs *certs, struct rt_errinfo *info)
{
	const struct td_config *config = certs->config;
	if (!config->writes) {
		return RT_OK;
	}
	bool fresh = !sh_node_has_data(config->data);
	if (config->security.bootstrap != NULL) {
		RT_TRY(cluster_ca_bootstrap(certs, info));
	} else if (fresh && config->join.count > 0) {
		if (config->security.token[0] == '\0' && !config->security.lenient) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"join: a new node with --tls auto needs an invitation: start the "
				"first node without --join, and the others with the line that "
				"`troupe cluster invite` prints");
		}
		/* Deletes any CA and certificate left by a cluster that was founded here by
		 * mistake. */
		return ps_file_remove(certs->dir, TD_CERTS_AUTHORITY, info) == RT_OK
			       ? ps_file_remove(certs->dir, TD_CERTS_NODE, info)
			       : info->code;
	}
	cluster_ca_update_names(certs);
	RT_TRY(cluster_ca_read_authority(certs, info));
	cluster_ca_resume(certs);
	return fresh ? td_cluster_ca_adopt(certs, NULL, info) : td_cluster_ca_refresh(certs, info);
}

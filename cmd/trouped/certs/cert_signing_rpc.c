/* cert_signing_rpc.c - serves the CLUSTER calls "authority" (get the CA certificate) and "certify"
 * (sign a certificate), and adds the field "tls" to the status. */
#include <jansson.h>

#include "actors/call/operations.h"
#include "cmd/trouped/certs/certs_core.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/clock.h"

#define RETRY_MS 500u

static void cert_rpc_respond(struct ac_call *call, struct pr_buffer *text)
{
	call->out.code = TROUPE__CODE__CODE_OK;
	ac_call_payload_take(call, (uint8_t *)text->data, text->size);
}

static void cert_rpc_not_yet(struct ac_call *call)
{
	ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, RETRY_MS,
		"this node has not received the cluster's CA yet; retry later");
}

/* The caller holds certs->thread.lock. */
static void cert_rpc_describe(const struct td_certs *certs, struct pr_buffer *text)
{
	pr_buffer_str(text, "{");
	pr_json_text(text, PR_FIELD(fingerprint), certs->active.fingerprint);
	pr_json_uint(text, PR_FIELD(expiresMs), td_certs_expires_ms(certs));
}

static void cert_rpc_authority(struct td_certs *certs, struct ac_call *call)
{
	struct pr_buffer text = {0};
	uv_mutex_lock(&certs->thread.lock);
	if (certs->active.ca == NULL) {
		cert_rpc_not_yet(call);
	} else {
		cert_rpc_describe(certs, &text);
		pr_json_text(&text, "pem", certs->active.ca);
		pr_buffer_str(&text, "}");
		cert_rpc_respond(call, &text);
	}
	uv_mutex_unlock(&certs->thread.lock);
}

static bool cert_rpc_names(const json_t *list, struct rt_hostnames *out)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *name = json_string_value(json_array_get(list, i));
		if (name == NULL || !rt_hostnames_add(out, rt_bytes_str(name))) {
			return false;
		}
	}
	return out->count > 0;
}

/* Signs the certificate that the call requests. It lacks the key usage clientAuth, so that its
 * holder cannot connect to the cluster port. */
static void cert_rpc_sign(const struct td_certs *certs, const char *authority, struct ac_call *call)
{
	struct rt_errinfo info = {0};
	struct rt_hostnames names = {0};
	char *chain = NULL;
	json_t *reported = json_loadb((const char *)call->in.payload.data, call->in.payload.size,
		JSON_REJECT_DUPLICATES, NULL);
	const struct rt_certificate_request order = {
		.public_key = json_string_value(json_object_get(reported, "key")),
		.names = &names,
		.now_ms = rt_clock_wall_ms(),
		.lifetime_ms = certs->config->security.lifetime_s * 1000};
	if (order.public_key == NULL ||
		!cert_rpc_names(json_object_get(reported, "names"), &names)) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field payload: must have \"key\", and \"names\" with 1 to %u hosts",
			RT_HOSTNAMES_MAX);
	} else if (rt_ca_sign(authority, &order, &chain, &info) != RT_OK) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", info.text);
	} else {
		struct pr_buffer text = {0};
		pr_buffer_str(&text, "{");
		pr_json_uint(&text, "lifetimeMs", order.lifetime_ms);
		pr_json_text(&text, "chain", chain);
		pr_buffer_str(&text, "}");
		cert_rpc_respond(call, &text);
	}
	rt_secret_free(chain);
	json_decref(reported);
}

static void cert_rpc_certify(struct td_certs *certs, struct ac_call *call)
{
	const struct sh_node_keys own = td_certs_for_node(certs);
	char *authority = own.authority(own.arg);
	if (!own.shares || !certs->config->writes) {
		ac_call_fail(call, TROUPE__CODE__CODE_REFUSED,
			"this node cannot sign certificates; only a cluster member with --tls auto "
			"can");
	} else if (authority == NULL) {
		cert_rpc_not_yet(call);
	} else {
		cert_rpc_sign(certs, authority, call);
	}
	rt_secret_free(authority);
}

bool td_certs_answer(struct td_certs *certs, struct ac_call *call)
{
	bool certify = call->operation == AC_OP_CLUSTER_CERTIFY;
	if (!certify && call->operation != AC_OP_CLUSTER_AUTHORITY) {
		return false;
	}
	if (certs == NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_REFUSED,
			"this node has no TLS: start it with --tls auto");
	} else if (certify) {
		cert_rpc_certify(certs, call);
	} else {
		cert_rpc_authority(certs, call);
	}
	return true;
}

/* The caller holds certs->thread.lock. */
static void cert_rpc_describe_expiry(const struct td_certs *certs, struct pr_buffer *fields)
{
	char name[160] = "the certificate of this node";
	if (certs->active.issuer.until_ms < certs->active.until_ms) {
		snprintf(name, sizeof(name), "the CA '%s'", certs->active.issuer.name);
	}
	pr_json_text(fields, PR_FIELD(expiring), certs->active.ca != NULL ? name : "");
	pr_json_text(fields, PR_FIELD(renewalError), certs->renewal_error);
}

void td_certs_status(struct td_certs *certs, struct pr_buffer *fields, struct pr_buffer *attention)
{
	char warning[TD_CERTS_WARNING];
	if (certs == NULL) {
		return;
	}
	uv_mutex_lock(&certs->thread.lock);
	pr_json_key(fields, PR_FIELD(tls));
	cert_rpc_describe(certs, fields);
	cert_rpc_describe_expiry(certs, fields);
	pr_json_bool(fields, PR_FIELD(lenient), certs->config->security.lenient);
	pr_buffer_str(fields, "},");
	if (td_certs_warning(certs, warning, sizeof(warning))) {
		pr_json_item(attention, rt_bytes_str(warning));
	}
	if (certs->renewal_error[0] != '\0') {
		snprintf(warning, sizeof(warning),
			"the certificate of this node was not renewed, so the old one stays in use "
			"(%s); renewal is retried automatically, and the log has details: "
			"journalctl -u trouped -g module=tls",
			certs->renewal_error);
		pr_json_item(attention, rt_bytes_str(warning));
	}
	uv_mutex_unlock(&certs->thread.lock);
}

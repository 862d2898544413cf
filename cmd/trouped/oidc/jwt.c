/* jwt.c - validates a signed JWT as RFC 7519, 7.2 and RFC 8725, 3 demand. cjose verifies the
 * signature. Keys come only from the issuer's key set: "jwk", "jku" and "x5u" are never read. */
#include <openssl/err.h>
#include <strings.h>

#include "cmd/jwt_parts.h"
#include "cmd/text.h"
#include "cmd/trouped/oidc/issuers_core.h"
#include "proto/token.h"
#include "runtime/base/clock.h"

#define SKEW_S   60.0 /* how far the provider's clock may be ahead */
#define LATEST_S 253402300799.0

/* The algorithms, with the curve that their key must have; none for RSA. */
static const char *const jwt_algorithms[][2] = {{"RS256", ""}, {"RS384", ""}, {"RS512", ""},
	{"PS256", ""}, {"PS384", ""}, {"PS512", ""}, {"ES256", "P-256"}, {"ES384", "P-384"},
	{"ES512", "P-521"}};

static const char *jwt_curve(const json_t *header)
{
	for (size_t i = 0; i < sizeof(jwt_algorithms) / sizeof(jwt_algorithms[0]); i++) {
		if (cmd_text_is(header, "alg", jwt_algorithms[i][0])) {
			return jwt_algorithms[i][1];
		}
	}
	return NULL;
}

static bool jwt_is_for(const json_t *claims, const struct td_issuer *issuer)
{
	const json_t *audience = json_object_get(claims, "aud");
	/* Amazon Cognito's access tokens name only their client. */
	audience = audience != NULL ? audience : json_object_get(claims, "client_id");
	bool is = td_issuer_has_audience(issuer, json_string_value(audience));
	for (size_t i = 0; !is && i < json_array_size(audience); i++) {
		is = td_issuer_has_audience(issuer, json_string_value(json_array_get(audience, i)));
	}
	return is;
}

/* Several issuers may share a provider, and differ by their audiences. */
static struct td_issuer *jwt_find_issuer(struct td_issuers *issuers, const json_t *claims)
{
	struct td_issuer *found = NULL;
	for (size_t i = 0; issuers != NULL && i < issuers->count; i++) {
		if (cmd_text_is(claims, "iss", issuers->at[i].url) &&
			(found == NULL || !jwt_is_for(claims, found))) {
			found = &issuers->at[i];
		}
	}
	return found;
}

bool td_jwt_names_issuer(struct td_issuers *issuers, struct rt_bytes jwt)
{
	json_t *claims = issuers != NULL ? cmd_jwt_part(jwt, CMD_JWT_CLAIMS) : NULL;
	const struct td_issuer *issuer = jwt_find_issuer(issuers, claims);
	const bool names = issuer != NULL && jwt_is_for(claims, issuer);
	json_decref(claims);
	return names;
}

/* Returns NULL, or why the JWT is invalid whoever has signed it. */
static const char *jwt_defect(
	const json_t *header, const json_t *claims, const struct td_issuer *issuer)
{
	const json_t *expiry = json_object_get(claims, "exp"),
		     *start = json_object_get(claims, "nbf");
	const double now_s = (double)rt_clock_wall_ms() / 1000;
	const char *type = cmd_text_of(header, "typ");
	type += strncasecmp(type, "application/", 12) == 0 ? 12 : 0;
	if (jwt_curve(header) == NULL) {
		return "the JWT's algorithm (alg) is not RS, PS or ES with 256, 384 or 512";
	}
	if (json_object_get(header, "crit") != NULL) {
		return "the JWT needs an extension (crit) that this node does not have";
	}
	/* A logout token has the audience of an ID token, and the claim "events". */
	if ((strchr(type, '+') != NULL && strcasecmp(type, "at+jwt") != 0) ||
		json_is_object(json_object_get(claims, "events"))) {
		return "the JWT is neither an access token nor an ID token";
	}
	if (json_object_get(claims, "cnf") != NULL) {
		return "the JWT is bound to a key (cnf), and this node takes only bearer tokens";
	}
	if (!jwt_is_for(claims, issuer)) {
		return "the JWT is for another audience (aud) than the node's --issuers names";
	}
	if (json_number_value(expiry) <= now_s) {
		return json_is_number(expiry) ? "the token has expired"
					      : "the JWT has no expiry (exp)";
	}
	return start != NULL &&
			       (!json_is_number(start) || json_number_value(start) > now_s + SKEW_S)
		       ? "the JWT is not valid yet (nbf)"
		       : NULL;
}

/* Returns true if both objects have the same value for a field, or one of them has none. */
static bool jwt_agree(const json_t *header, const json_t *key, const char *field)
{
	const json_t *one = json_object_get(header, field), *other = json_object_get(key, field);
	return one == NULL || other == NULL || json_equal(one, other);
}

static enum td_jwt_result jwt_check_signature(
	struct rt_bytes jwt, const json_t *header, struct td_grant *grant)
{
	struct td_issuer *issuer = grant->issuer;
	bool verified = false;
	uv_rwlock_rdlock(&issuer->lock);
	for (size_t i = 0; !verified && i < issuer->set.count; i++) {
		const struct td_signing_key *key = &issuer->set.keys[i];
		if (jwt_agree(header, key->fields, "kid") &&
			jwt_agree(header, key->fields, "alg") &&
			cmd_text_is(key->fields, "crv", jwt_curve(header))) {
			cjose_jws_t *jws = cjose_jws_import(rt_bytes_chars(jwt), jwt.size, NULL);
			verified = jws != NULL && cjose_jws_verify(jws, key->jwk, NULL);
			cjose_jws_release(jws);
			grant->key = key->hash;
		}
	}
	const bool is_current = issuer->fetched_ms != 0 && issuer->error.text[0] == '\0';
	uv_rwlock_rdunlock(&issuer->lock);
	/* This thread's TLS connections would take a leftover error for their own. */
	ERR_clear_error();
	return verified ? TD_JWT_VALID : is_current ? TD_JWT_UNVERIFIED : TD_JWT_UNAVAILABLE;
}

static enum td_jwt_result jwt_judge(struct rt_bytes jwt, const json_t *header, const json_t *claims,
	struct td_grant *grant, const char **out_why)
{
	if ((*out_why = jwt_defect(header, claims, grant->issuer)) != NULL) {
		return TD_JWT_INVALID;
	}
	const enum td_jwt_result signature = jwt_check_signature(jwt, header, grant);
	if (signature != TD_JWT_VALID) {
		*out_why = signature == TD_JWT_UNVERIFIED
				   ? "the JWT's signature fits none of the issuer's keys"
				   : "this node cannot get the issuer's keys; retry later";
		return signature;
	}
	if ((*out_why = td_claim_rules_apply(claims, grant)) != NULL) {
		return TD_JWT_INVALID;
	}
	const double expiry_s = json_number_value(json_object_get(claims, "exp"));
	grant->expires_ms = (uint64_t)((expiry_s < LATEST_S ? expiry_s : LATEST_S) * 1000);
	grant->rate = (uint32_t)grant->issuer->rate;
	grant->calls = (uint32_t)grant->issuer->calls;
	grant->readers = (uint32_t)grant->issuer->readers;
	*out_why = "the JWT is valid, but no rule of the node's --issuers gives it a permission";
	return grant->permission_count > 0 ? TD_JWT_VALID : TD_JWT_NO_RULE;
}

enum td_jwt_result td_jwt_verify(
	struct td_issuers *issuers, struct rt_bytes jwt, struct td_grant *out, const char **out_why)
{
	json_t *header = cmd_jwt_part(jwt, CMD_JWT_HEADER),
	       *claims = cmd_jwt_part(jwt, CMD_JWT_CLAIMS);
	*out = (struct td_grant){.issuer = jwt_find_issuer(issuers, claims)};
	*out_why = json_is_object(claims)
			   ? "the JWT's issuer (iss) is not in the node's --issuers"
			   : "the JWT is malformed, or has more than 8,000 characters";
	const enum td_jwt_result result =
		out->issuer != NULL ? jwt_judge(jwt, header, claims, out, out_why) : TD_JWT_FOREIGN;
	json_decref(header);
	json_decref(claims);
	return result;
}

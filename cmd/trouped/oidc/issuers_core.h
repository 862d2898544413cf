/*
 * issuers_core.h - the state that the sources of issuers.h share. Private to this directory.
 *
 *   issuer_file.c   reads the settings
 *   claim_rules.c   maps claims to a subject and to permissions
 *   key_set.c       discovers the provider, and keeps its keys current
 *   jwt.c           validates a JWT
 */
#ifndef CMD_TROUPED_OIDC_ISSUERS_CORE_H
#define CMD_TROUPED_OIDC_ISSUERS_CORE_H

#include <cjose/cjose.h>
#include <jansson.h>

#include "cmd/settings/values.h"
#include "cmd/trouped/oidc/issuers.h"
#include "runtime/base/background.h"

#define TD_ISSUERS_MAX    16u
#define TD_KEYS_MAX       64u
#define TD_CONDITIONS_MAX 8u

/* A line `allow = PERMISSION if CLAIM = VALUE and ...`. */
struct td_claim_rule {
	char *permission; /* owned; the conditions point into the same allocation */
	struct {
		struct rt_bytes claim, value;
	} conditions[TD_CONDITIONS_MAX];
	size_t condition_count;
};

struct td_key_set {
	json_t *discovery; /* the provider's metadata; NULL if the settings name the keys */
	json_t *document;
	struct td_signing_key {
		const json_t *fields; /* the JWK in `document` */
		cjose_jwk_t *jwk;
		uint64_t hash; /* of the public key alone */
	} keys[TD_KEYS_MAX];
	size_t count;
};

struct td_issuer {
	/* The settings. A text is NULL if it is not given. */
	char *name, *url, *subject, *keys, *ca, *bearer_file, *client, *scope, *parameters;
	struct cmd_list audiences;
	uint64_t rate, calls, readers;
	struct td_claim_rule *rules;
	size_t rule_count, rule_cap;

	uv_rwlock_t lock; /* guards the next three fields */
	struct td_key_set set;
	uint64_t fetched_ms;     /* Unix time of the last fetch that succeeded */
	struct rt_errinfo error; /* empty unless the last fetch has failed */

	struct rt_background thread; /* its lock guards the waiters */
	struct ac_call **waiters;
	size_t waiter_count, waiter_cap;
};

struct td_issuers {
	struct td_issuer at[TD_ISSUERS_MAX];
	const char *names[TD_ISSUERS_MAX + 1];
	size_t count;
};

/* The caller frees out->permission whatever the result. */
rt_err td_claim_rule_parse(const char *text, struct td_claim_rule *out, struct rt_errinfo *info);
rt_err td_claim_check_subject(const char *template, struct rt_errinfo *info);
/* Sets the grant's subject and permissions. Returns NULL, or why the JWT cannot be used. */
const char *td_claim_rules_apply(const json_t *claims, struct td_grant *grant);

void td_key_set_done(struct td_key_set *set);
bool td_issuer_has_audience(const struct td_issuer *issuer, const char *audience);

#endif

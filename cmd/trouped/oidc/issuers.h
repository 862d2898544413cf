/*
 * issuers.h - the OpenID providers whose JWTs the node accepts (docs/oidc.md): their settings and
 * keys, and what a JWT grants.
 *
 * Threads:  call load, start, stop and free from one thread. Any thread may call the rest. Each
 *           issuer has a thread that fetches its keys, so that a slow provider delays no other.
 * Blocking: td_issuers_stop waits for the fetches in flight.
 */
#ifndef CMD_TROUPED_OIDC_ISSUERS_H
#define CMD_TROUPED_OIDC_ISSUERS_H

#include "actors/call/call.h"
#include "proto/json.h"

#define TD_ISSUER_NAME_MAX       32u
#define TD_SUBJECT_TEXT          (TD_ISSUER_NAME_MAX + PR_ID_MAX + 2u)
#define TD_GRANT_PERMISSIONS_MAX 256u

struct td_issuers; /* NULL stands for none, in all functions */
struct td_issuer;

/* Reads the file of --issuers. The message of a failure names the line. */
rt_err td_issuers_load(const char *path, struct td_issuers **out, struct rt_errinfo *info);
void td_issuers_start(struct td_issuers *issuers);
void td_issuers_stop(struct td_issuers *issuers);
void td_issuers_free(struct td_issuers *issuers);
/* Returns the issuers' names in a NULL-terminated list, or NULL. */
const char *const *td_issuers_names(const struct td_issuers *issuers);

/* Appends a JSON list of what a client needs to log in, for each issuer that has a `client`. */
void td_issuers_print_logins(struct td_issuers *issuers, struct pr_buffer *out);
/* Appends the origins at which the web UI redeems a login, each after a space. */
void td_issuers_print_origins(struct td_issuers *issuers, struct pr_buffer *out);
/* Appends the status field "issuers", followed by a comma, if there are any. */
void td_issuers_status(struct td_issuers *issuers, struct pr_buffer *fields);

struct td_grant {
	struct td_issuer *issuer;
	uint64_t key; /* identifies the key that has signed the JWT */
	uint64_t expires_ms;
	char subject[TD_SUBJECT_TEXT]; /* ISSUER/ID, which needs no escapes in JSON */
	char *permissions[TD_GRANT_PERMISSIONS_MAX];
	size_t permission_count;
	uint32_t rate, calls, readers; /* the limits of each subject */
};

enum td_jwt_result {
	TD_JWT_VALID,
	TD_JWT_FOREIGN, /* The text is no JWT of a configured issuer. */
	TD_JWT_INVALID,
	TD_JWT_UNVERIFIED,  /* None of the keys of out->issuer fits, but it may have a new one. */
	TD_JWT_UNAVAILABLE, /* The same, and the last fetch of the keys has failed. */
	TD_JWT_NO_RULE      /* The JWT is valid, but grants nothing. */
};
/* Validates a JWT. Unless it is valid, *out_why is a static text. Call td_grant_done in any
 * case. */
enum td_jwt_result td_jwt_verify(struct td_issuers *issuers, struct rt_bytes jwt,
	struct td_grant *out, const char **out_why);
void td_grant_done(struct td_grant *grant);
/* Returns true if the text claims to come from a configured issuer. */
bool td_jwt_names_issuer(struct td_issuers *issuers, struct rt_bytes jwt);

/* Returns false if the issuer no longer publishes the key of a grant. */
bool td_issuer_has_key(struct td_issuer *issuer, uint64_t key);
/* Runs call->done, on any thread, after the next fetch of the issuer's keys. */
void td_issuer_await(struct td_issuer *issuer, struct ac_call *call);

#endif

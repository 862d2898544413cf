/*
 * preconditions.h - the conditional headers of a request. Idempotency-Key identifies a retry of an
 * earlier request. If-Match and If-None-Match give optimistic concurrency control on the entity of
 * the request's first command.
 *
 * Threads: td_idempotency_new and td_idempotency_free run on the thread that opens the server, and
 *          the rest on the thread of the request's connection.
 */
#ifndef CMD_TROUPED_HTTP_PRECONDITIONS_H
#define CMD_TROUPED_HTTP_PRECONDITIONS_H

#include <stdint.h>

#define TD_VERSIONS_MAX 16u

struct td_request;

struct td_preconditions {
	bool writes;  /* the method is neither GET nor HEAD */
	bool keyed;   /* the request is a write with an Idempotency-Key */
	bool differs; /* That key was used before with different content. */
	bool exists;  /* If-Match: * */
	bool is_new;  /* If-None-Match: * */
	/* The number of sequence numbers that If-Match lists; 0 if it lists none. */
	uint32_t count;
	uint64_t versions[TD_VERSIONS_MAX];
	bool asked;    /* the request's first command has been sent */
	uint32_t done; /* how many of the request's commands were accepted */
	/* How many of the accepted commands were duplicates of earlier commands. */
	uint32_t repeated;
};

/* Parses the conditional headers, and sets the request's UUID and command id. Responds with 400 if
 * a header is malformed. */
void td_preconditions_read(struct td_request *request, const char *method, const char *path);
/* Returns true, and responds with 400, if the request has If-Match or If-None-Match but the route
 * writes nothing that has a sequence number. */
bool td_preconditions_reject_unsupported(struct td_request *request);
/* Returns the `expected` field for the request's first command, from its conditional headers: the
 * sequence number that the entity must be at, plus 1, or 0 if any sequence number is allowed. */
uint64_t td_preconditions_expected(const struct td_preconditions *preconditions);
/* Call it when the first command failed because the entity is at sequence number `seq`. Returns
 * true if If-Match allows that number too; *expected is then the value to retry with. */
bool td_preconditions_allow(
	const struct td_preconditions *preconditions, uint64_t seq, uint64_t *expected);

/* An entity rejects a known command id that comes with different content. But different content may
 * address a different entity (such as the source account of a transfer), or be a file. So the node
 * that accepted a write remembers a hash of what each token sent with each recent Idempotency-Key,
 * until it restarts. All threads share this cache, under a mutex. */
struct td_idempotency_cache *td_idempotency_new(void);
void td_idempotency_free(struct td_idempotency_cache *keys);
/* Remembers the request's content under its token and key. */
void td_idempotency_put(const struct td_request *request);
/* Returns true if the cache shows that the request's token has used the same Idempotency-Key for a
 * request with different content. */
bool td_idempotency_differs(const struct td_request *request);

#endif

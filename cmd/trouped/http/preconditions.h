/*
 * preconditions.h - on which terms a request is to be carried out: what makes it the same as an earlier one
 * (Idempotency-Key), and how the entity of its first command has to stand (If-Match, If-None-Match).
 *
 * Threads: the gateway's.
 */
#ifndef CMD_TROUPED_HTTP_PRECONDITIONS_H
#define CMD_TROUPED_HTTP_PRECONDITIONS_H

#include <stdbool.h>
#include <stdint.h>

#define TD_VERSIONS_MAX 16u

struct td_request;

struct td_preconditions {
	bool writes;    /* the method is neither GET nor HEAD */
	bool keyed;     /* there is an Idempotency-Key */
	bool differs;   /* and it came with another content before */
	bool exists;    /* If-Match: * */
	bool is_new;    /* If-None-Match: * */
	uint32_t count; /* If-Match: one of these sequence numbers; 0: any */
	uint64_t versions[TD_VERSIONS_MAX];
	bool asked;        /* the first command was sent */
	uint32_t done;     /* commands that were accepted, */
	uint32_t repeated; /* and those of them that had been before */
};

/* Reads the headers, and makes the request's uuid and command id. What is malformed is answered. */
void td_preconditions_read(struct td_request *request, const char *method, const char *path);
/* True: answered with 400, since nothing that the route writes has a sequence number. */
bool td_preconditions_reject_unsupported(struct td_request *request);
/* What the first command expects: sequence number + 1; 0: nothing. */
uint64_t td_preconditions_expected(const struct td_preconditions *preconditions);
/* The first command met another sequence number. True: the terms allow that one too; then *expected
 * is what to try again with. */
bool td_preconditions_allow(
	const struct td_preconditions *preconditions, uint64_t seq, uint64_t *expected);

#endif

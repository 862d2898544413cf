/*
 * payers.h - the accounts that paid into this one, each with its newest transfer that arrived.
 *
 * Transfers of one account arrive in their order, so any other one up to there is a repeat.
 *
 * Limits: of the last ACCOUNT_PAYERS_KEPT accounts; the one that paid longest ago is forgotten.
 */
#ifndef ACTORS_APPS_ACCOUNT_PAYERS_H
#define ACTORS_APPS_ACCOUNT_PAYERS_H

#include <stdint.h>

struct account_payer {
	char *id;
	uint64_t seq;
};

struct account_payers {
	struct account_payer *list; /* in the order of their newest transfers */
	uint16_t count, cap;
};

/* NULL: not known. */
const struct account_payer *account_payers_find(
	const struct account_payers *payers, const char *id);
void account_payers_note(struct account_payers *payers, const char *id, uint64_t seq);
void account_payers_free(struct account_payers *payers);

#endif

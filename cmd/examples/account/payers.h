/*
 * payers.h - the accounts that recently paid into an account, kept to detect duplicate credits.
 *
 * For each payer, the list holds the debit sequence number of its newest credited transfer. The
 * transfers of one payer arrive in order, so a credit with the same or a lower number is a
 * duplicate.
 *
 * Limits: The list holds ACCOUNT_PAYERS_KEPT payers. When it is full, the least recent payer is
 *         evicted.
 */
#ifndef CMD_EXAMPLES_ACCOUNT_PAYERS_H
#define CMD_EXAMPLES_ACCOUNT_PAYERS_H

#include <stdint.h>

struct account_payer {
	char *id;
	uint64_t seq;
};

struct account_payers {
	struct account_payer *list; /* ordered by each payer's newest transfer, oldest first */
	uint16_t count, cap;
};

/* Returns the payer with this account id, or NULL if the list does not have it. */
const struct account_payer *account_payers_find(
	const struct account_payers *payers, const char *id);
/* Records seq as the newest credited transfer from account id, and makes that account the most
 * recent payer. Copies id. */
void account_payers_note(struct account_payers *payers, const char *id, uint64_t seq);
void account_payers_free(struct account_payers *payers);

#endif

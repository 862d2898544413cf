/*
 * payers.c - the list of an account's recent payers: a small array, ordered from the least to the
 * most recent payer.
 */
#include "cmd/examples/account/payers.h"

#include <string.h>
#include <troupe/aggregate.h>

#include "cmd/examples/account/account.h"

const struct account_payer *account_payers_find(const struct account_payers *payers, const char *id)
{
	uint32_t i = payers->count;
	while (i > 0 && strcmp(payers->list[i - 1].id, id) != 0) {
		i--;
	}
	return i == 0 ? NULL : &payers->list[i - 1];
}

static void forget_payer(struct account_payers *payers, size_t index)
{
	struct account_payer *payer = &payers->list[index];
	troupe_free(payer->id);
	payers->count--;
	memmove(payer, payer + 1, (payers->count - index) * sizeof(*payer));
}

void account_payers_note(struct account_payers *payers, const char *id, uint64_t seq)
{
	const struct account_payer *old = account_payers_find(payers, id);
	if (old != NULL) {
		forget_payer(payers, (size_t)(old - payers->list));
	} else if (payers->count == ACCOUNT_PAYERS_KEPT) {
		forget_payer(payers, 0);
	}
	if (payers->count == payers->cap) {
		payers->cap = payers->cap == 0 ? 2 : (uint16_t)(payers->cap * 2u);
		payers->list = troupe_realloc(payers->list, payers->cap * sizeof(*payers->list));
	}
	payers->list[payers->count++] = (struct account_payer){.id = troupe_strdup(id), .seq = seq};
}

void account_payers_free(struct account_payers *payers)
{
	for (uint32_t i = 0; i < payers->count; i++) {
		troupe_free(payers->list[i].id);
	}
	troupe_free(payers->list);
}

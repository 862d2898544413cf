/*
 * account.h - the account register: deposits, checks, cash withdrawals and transfers of one
 * account.
 *
 * Rules:  money is integer cents. An account is opened once, before anything else. Amounts are
 *         above 0; the balance never goes below 0 nor beyond int64. A refusal for insufficient
 *         funds replies the balance. A transfer has its effect once for each of its steps, even if
 *         a step comes again after the window of command ids: see docs/processes.md.
 * Memory: the state keeps counts and the newest ACCOUNT_LEDGER_KEPT ledger entries of 16 bytes; all
 *         older ones are in the entity's event stream. Accounts that paid in: payers.h.
 */
#ifndef ACTORS_APPS_ACCOUNT_ACCOUNT_H
#define ACTORS_APPS_ACCOUNT_ACCOUNT_H

#include <troupe/aggregate.h>

#define ACCOUNT_LEDGER_KEPT     128u
#define ACCOUNT_PAYERS_KEPT     64u
#define ACCOUNT_REF_MAX         1024u /* bytes of a deposit's reference */
#define ACCOUNT_ID_MAX          128u
#define ACCOUNT_TRANSFER_ID_MAX 200u
#define ACCOUNT_TRANSFER_TAG    "transfer" /* of every event that belongs to one */

extern const struct troupe_aggregate account_aggregate;

#endif

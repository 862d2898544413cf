/*
 * account.h - the aggregate "account": deposits, checks, cash withdrawals and transfers of one bank
 * account.
 *
 * Rules:  Money is counted in integer cents. An account must be opened, once, before any other
 *         command. Amounts must be positive. The balance never becomes negative or overflows int64.
 *         A refusal for insufficient funds carries the balance in its reply. The credit and the
 *         reversal of a transfer are idempotent, even if the command is repeated after its command
 *         id has left the deduplication window (see docs/running-sagas.md).
 * Memory: The state holds counters and the newest ACCOUNT_LEDGER_KEPT ledger entries, 16 bytes
 *         each. Older entries exist only in the entity's event stream. The state also remembers the
 *         accounts that most recently paid into this account (see payers.h).
 */
#ifndef CMD_EXAMPLES_ACCOUNT_ACCOUNT_H
#define CMD_EXAMPLES_ACCOUNT_ACCOUNT_H

#include <troupe/aggregate.h>

#define ACCOUNT_LEDGER_KEPT     128u
#define ACCOUNT_PAYERS_KEPT     64u
#define ACCOUNT_REF_MAX         1024u /* maximum length of a deposit's reference, in bytes */
#define ACCOUNT_ID_MAX          128u
#define ACCOUNT_TRANSFER_ID_MAX 200u
#define ACCOUNT_TRANSFER_TAG    "transfer" /* the tag on every event of a transfer */

extern const struct troupe_aggregate account_aggregate;

#endif

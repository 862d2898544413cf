/*
 * views.h - the SQL projections of the bank example.
 *
 * bank_totals     the number of accounts, the sum of their balances, the amount in transit between
 *                 accounts, and counts by kind of event. Only deposits, checks and cash withdrawals
 *                 change the sum of balances plus the amount in transit.
 * account_list    one row for each account: balance, last event, and when it was opened and last
 *                 changed
 * account_ledger  one row for each transaction of each account
 * transfers       one row for each transfer, with its state: pending, done or reverted
 */
#ifndef CMD_EXAMPLES_ACCOUNT_VIEWS_H
#define CMD_EXAMPLES_ACCOUNT_VIEWS_H

#include <troupe/projection.h>

extern const struct troupe_projection account_totals_projection;
extern const struct troupe_projection account_list_projection;
extern const struct troupe_projection account_ledger_projection;
extern const struct troupe_projection account_transfers_projection;

#endif

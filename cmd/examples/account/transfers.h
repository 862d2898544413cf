/*
 * transfers.h - the process manager (saga) that credits each transfer to the receiving account, or
 * reverts the debit if the credit is refused.
 */
#ifndef CMD_EXAMPLES_ACCOUNT_TRANSFERS_H
#define CMD_EXAMPLES_ACCOUNT_TRANSFERS_H

#include <troupe/process.h>

extern const struct troupe_process account_transfers_process;

#endif

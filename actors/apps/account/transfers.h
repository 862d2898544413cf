/*
 * transfers.h - the process manager (saga) that credits each transfer to the receiving account, or
 * reverts the debit if the credit is refused.
 */
#ifndef ACTORS_APPS_ACCOUNT_TRANSFERS_H
#define ACTORS_APPS_ACCOUNT_TRANSFERS_H

#include <troupe/process.h>

extern const struct troupe_process account_transfers_process;

#endif

/* application.h - the bank example, bundled for the daemon, and the parts of that bundle. */
#ifndef CMD_EXAMPLES_ACCOUNT_APPLICATION_H
#define CMD_EXAMPLES_ACCOUNT_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application account_application;
extern const struct troupe_personal account_personal[];

/* The process manager (saga) that credits each transfer to the receiving account, or reverts the
 * debit if the credit is refused. */
extern const struct troupe_process account_transfers_process;
extern const struct troupe_route account_routes[];

#endif

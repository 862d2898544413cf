/*
 * application.h - the bank account example, bundled as an application for the daemon to register.
 */
#ifndef CMD_EXAMPLES_ACCOUNT_APPLICATION_H
#define CMD_EXAMPLES_ACCOUNT_APPLICATION_H

#include <troupe/application.h>

extern const struct troupe_application account_application;
extern const struct troupe_personal account_personal[];

#endif

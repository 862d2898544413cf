/*
 * login.h - the login that `troupe login` saves for a context, in contexts/NAME.login.
 *
 * Failure: no message repeats a token.
 */
#ifndef CMD_TROUPE_ACCESS_LOGIN_H
#define CMD_TROUPE_ACCESS_LOGIN_H

#include "cmd/troupe/access/context.h"

/* Sets context->token to the saved JWT, if there is one. Renews a JWT that is about to expire. */
rt_err tr_login_token(struct tr_context *context, struct rt_errinfo *info);
rt_err tr_login_forget(const char *context, struct rt_errinfo *info);

#endif

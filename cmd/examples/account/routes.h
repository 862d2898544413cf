/*
 * routes.h - the HTTP routes of the bank example.
 *
 * POST /accounts responds with 201. POST /accounts/{id}/deposits|checks|withdrawals responds with
 * 200, or with 422, the reason and the balance if the account refuses. GET /accounts/{id} returns
 * the balance. The table in routes.c also has routes for transfers, ledgers and the bank's totals.
 */
#ifndef CMD_EXAMPLES_ACCOUNT_ROUTES_H
#define CMD_EXAMPLES_ACCOUNT_ROUTES_H

#include <troupe/route.h>

extern const struct troupe_route account_routes[];

#endif

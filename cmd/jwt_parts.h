/*
 * jwt_parts.h - decodes the parts of a JWT, without verifying anything.
 *
 * Threads: any.
 */
#ifndef CMD_JWT_PARTS_H
#define CMD_JWT_PARTS_H

#include <jansson.h>

#include "runtime/base/bytes.h"

enum cmd_jwt_part {
	CMD_JWT_HEADER,
	CMD_JWT_CLAIMS
};

/* Returns the part, which the caller releases, or NULL if the JWT is malformed. */
json_t *cmd_jwt_part(struct rt_bytes jwt, enum cmd_jwt_part part);

#endif

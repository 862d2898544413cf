/* jwt_parts.c - decodes the parts of a JWT. */
#include "cmd/jwt_parts.h"

#include <cjose/base64.h>

#include "proto/token.h"

json_t *cmd_jwt_part(struct rt_bytes jwt, enum cmd_jwt_part part)
{
	if (!pr_jwt_is_wellformed(jwt)) {
		return NULL;
	}
	const char *text = rt_bytes_chars(jwt), *dot = memchr(text, '.', jwt.size);
	const char *begin = part == CMD_JWT_HEADER ? text : dot + 1;
	const char *end = part == CMD_JWT_HEADER ? dot : memrchr(text, '.', jwt.size);
	uint8_t *json = NULL;
	size_t size = 0;
	if (!cjose_base64url_decode(begin, (size_t)(end - begin), &json, &size, NULL)) {
		return NULL;
	}
	json_t *value = json_loadb((const char *)json, size, JSON_REJECT_DUPLICATES, NULL);
	free(json);
	return value;
}

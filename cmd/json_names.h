/*
 * json_names.h - renames the members of JSON that was printed from protobuf, for users.
 */
#ifndef CMD_JSON_NAMES_H
#define CMD_JSON_NAMES_H

#include <jansson.h>

/* Returns a copy of the value in which all members, at any depth, are named in lowerCamelCase
 * instead of snake_case. The caller owns the copy. */
json_t *cmd_json_camel_case(json_t *value);

#endif

/* json_names.c - converts the names of JSON members from snake_case to lowerCamelCase. */
#include "cmd/json_names.h"

#include <ctype.h>

/* NOLINTNEXTLINE(misc-no-recursion): the JSON printer of protobuf limits the depth */
json_t *cmd_json_camel_case(json_t *value)
{
	if (!json_is_array(value) && !json_is_object(value)) {
		return json_incref(value);
	}
	json_t *copy = json_is_array(value) ? json_array() : json_object(), *item;
	const char *key;
	for (size_t i = 0; i < json_array_size(value); i++) {
		(void)json_array_append_new(copy, cmd_json_camel_case(json_array_get(value, i)));
	}
	json_object_foreach(value, key, item)
	{
		char name[64];
		size_t size = 0;
		for (const char *at = key; *at != '\0' && size + 1 < sizeof(name); at++) {
			bool joins = at[0] == '_' && at[1] != '\0';
			at += joins;
			name[size++] = (char)(joins ? toupper((unsigned char)*at) : *at);
		}
		name[size] = '\0';
		(void)json_object_set_new(copy, name, cmd_json_camel_case(item));
	}
	return copy;
}

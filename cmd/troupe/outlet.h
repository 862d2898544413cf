/* outlet.h - what `troupe inlet` shares with `troupe outlet`. */
#ifndef CMD_TROUPE_OUTLET_H
#define CMD_TROUPE_OUTLET_H

#include "cmd/troupe/client.h"

/* Append a line below a table's row, unless the text or the list is empty. */
void tr_outlet_add_detail(struct pr_buffer *out, const char *label, const char *text);
void tr_outlet_add_names(struct pr_buffer *out, const char *label, char **names, size_t count);
/* Appends a line of JSON, with lowerCamelCase keys like those of a node's status. */
void tr_outlet_add_json(struct pr_buffer *out, const ProtobufCMessage *message);
/* Appends the comma-separated names of an option that may be repeated. */
void tr_outlet_split(const struct tr_texts *texts, char ***names, size_t *count);
void tr_outlet_free_names(char **names, size_t count);

#endif

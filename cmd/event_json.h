/* event_json.h - an event as JSON for people and scripts: the same from the command line and over
 * HTTP. */
#ifndef CMD_EVENT_JSON_H
#define CMD_EVENT_JSON_H

#include "proto/event_page.h"
#include "proto/json.h"

/* {"type":...,"offset":n without the closing brace, for fields of the caller's. The payload is JSON
 * text. */
void cmd_event_add(struct pr_buffer *out, const struct pr_event *event);
/* Quoted; as text where it is printable, else in hexadecimal. */
void cmd_command_id_add(struct pr_buffer *out, const void *id, size_t size);

#endif

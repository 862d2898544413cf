/*
 * event_json.h - formats an event as JSON, in the same way for the command line and for HTTP.
 */
#ifndef CMD_EVENT_JSON_H
#define CMD_EVENT_JSON_H

#include "proto/event_page.h"
#include "proto/json.h"

/* Appends the event as a JSON object without the closing brace, so that the caller can add fields.
 * The event's payload must already be JSON text. */
void cmd_event_add(struct pr_buffer *out, const struct pr_event *event);
/* Appends a command id as a JSON string: as text if it is printable ASCII, otherwise in
 * hexadecimal. */
void cmd_command_id_add(struct pr_buffer *out, const void *id, size_t size);

#endif

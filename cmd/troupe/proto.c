/* proto.c - troupe proto: prints troupe.proto, so that a client can be generated from it wherever
 * and however the program is installed. */
#include <stdio.h>

#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"

enum tr_exit tr_proto(const struct tr_options *options)
{
	static const uint8_t text[] = {
#embed "proto/troupe.proto"
	};
	(void)options;
	/* main reports a failed write, unless the reader of a pipe has left. */
	(void)tr_terminal_control(stdout, rt_bytes_of(text, sizeof(text)));
	return TR_DONE;
}

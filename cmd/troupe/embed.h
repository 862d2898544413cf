/*
 * embed.h - compiles a text file into the program.
 */
#ifndef CMD_TROUPE_EMBED_H
#define CMD_TROUPE_EMBED_H

/* Defines the string `symbol` with the content of cmd/troupe/`path`. The compiler does not report
 * that dependency, so cmd/module.mk has to name it. */
#define TR_EMBED(symbol, path)                                               \
	__asm__(".section .rodata\n" #symbol ":\n.incbin \"cmd/troupe/" path \
		"\"\n.byte 0\n.previous\n");                                 \
	extern const char(symbol)[]

#endif

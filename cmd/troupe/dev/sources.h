/*
 * sources.h - notices changes to a project's source files, by their names, sizes and times.
 *
 * Polling sees every way in which editors save, and works on mounted and network file systems,
 * where inotify is silent.
 *
 * Blocking: reads the directory tree.
 */
#ifndef CMD_TROUPE_DEV_SOURCES_H
#define CMD_TROUPE_DEV_SOURCES_H

#include <stdint.h>

#define TR_SOURCES_MAX 20000u       /* the most directory entries that are scanned */
#define TR_SOURCES_JVM ".java .kt " /* the programs that Maven or Gradle builds */

/* Sets *hash to a hash of `program`, and of the Python, TypeScript and JavaScript files below the
 * current directory; for a JVM program, of src/main and the build file. Skips hidden directories, node_modules and virtual environments. Returns false
 * if there are more than TR_SOURCES_MAX entries; the hash then covers only `program`. */
bool tr_sources_hash(const char *program, uint64_t *hash);
/* Returns true if the file name has one of the extensions, which are written as ".js .mjs ". */
bool tr_sources_has_extension(const char *name, const char *extensions);

#endif

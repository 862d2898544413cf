/* sources.c - walks the project's directory and hashes the path, size and modification time of its
 * source files. */
#include "cmd/troupe/dev/sources.h"

#include <fts.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "runtime/base/hash.h"

bool tr_sources_has_extension(const char *name, const char *extensions)
{
	char extension[8];
	const char *dot = strrchr(name, '.');
	return dot != NULL &&
	       snprintf(extension, sizeof(extension), "%s ", dot) < (int)sizeof(extension) &&
	       strstr(extensions, extension) != NULL;
}

static uint64_t sources_hash_file(const char *path)
{
	char text[4200];
	struct stat status = {0};
	(void)stat(path, &status);
	(void)snprintf(text, sizeof(text), "%lld %lld %ld %.4096s", (long long)status.st_size,
		(long long)status.st_mtim.tv_sec, status.st_mtim.tv_nsec, path);
	return rt_hash(text, strlen(text));
}

static bool sources_skips_directory(const FTSENT *entry)
{
	char marker[4200];
	(void)snprintf(marker, sizeof(marker), "%.4096s/pyvenv.cfg", entry->fts_path);
	return entry->fts_name[0] == '.' || strcmp(entry->fts_name, "node_modules") == 0 ||
	       strcmp(entry->fts_name, "__pycache__") == 0 || access(marker, F_OK) == 0;
}

static bool sources_watches(const char *program, const FTSENT *entry)
{
	const char *path = entry->fts_path;
	if (!tr_sources_has_extension(program, TR_SOURCES_JVM)) {
		return tr_sources_has_extension(
			entry->fts_name, ".py .ts .mts .cts .tsx .js .mjs .cjs ");
	}
	/* The build writes sources too, but not there. */
	return entry->fts_info != FTS_D && entry->fts_info != FTS_DP &&
	       (strncmp(path, "./src/main/", 11) == 0 || strcmp(path, "./pom.xml") == 0 ||
		       strncmp(path, "./build.gradle", 14) == 0);
}

bool tr_sources_hash(const char *program, uint64_t *hash)
{
	char here[] = ".";
	uint64_t sum = 0;
	uint32_t count = 0;
	FTS *tree = fts_open((char *[]){here, NULL}, FTS_PHYSICAL | FTS_NOCHDIR | FTS_NOSTAT, NULL);
	for (FTSENT *entry = NULL;
		tree != NULL && ++count <= TR_SOURCES_MAX && (entry = fts_read(tree)) != NULL;) {
		if (entry->fts_info == FTS_D && entry->fts_level > 0 &&
			sources_skips_directory(entry)) {
			(void)fts_set(tree, entry, FTS_SKIP);
		} else if (entry->fts_name[0] != '.' && sources_watches(program, entry)) {
			sum += sources_hash_file(entry->fts_path);
		}
	}
	if (tree != NULL) {
		(void)fts_close(tree);
	}
	*hash = sources_hash_file(program) + (count <= TR_SOURCES_MAX ? sum : 0);
	return count <= TR_SOURCES_MAX;
}

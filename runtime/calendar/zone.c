/* zone.c - finds and reads a zone's file, ignoring the letter case of its name. */
#include "runtime/calendar/zone.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "runtime/base/scan.h"

#define FILE_MAX (1 << 20) /* real zone files have at most 4 KB */
#define LETTERS  "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

/* Validates a zone name. A name has no dot and no leading slash, so it cannot lead out of the zone
 * directory. */
static rt_err zone_check_name(const char *name, struct rt_errinfo *info)
{
	const struct rt_bytes all = rt_bytes_str(name);
	if (strspn(name, LETTERS) == 0 || strspn(name, LETTERS "0123456789/_+-") != all.size ||
		all.size > RT_ZONE_NAME_MAX || strstr(name, "//") != NULL ||
		name[all.size - 1] == '/') {
		return rt_scan_expected(
			"a name such as Europe/Berlin, America/New_York or UTC", all, info);
	}
	if (strncasecmp(name, "right/", strlen("right/")) == 0) {
		return rt_scan_expected(
			"a name without right/, where leap seconds are counted", all, info);
	}
	if (strcasecmp(name, "localtime") == 0 || strcasecmp(name, "posixrules") == 0) {
		return rt_scan_expected(
			"a name that means the same on all nodes, such as Europe/Berlin", all,
			info);
	}
	return RT_OK;
}

/* Changes `part` to the letter case of the directory's matching entry, if there is one. */
static void zone_spell(int dir, char *part)
{
	struct dirent **entries = NULL;
	const int count = scandirat(dir, ".", &entries, NULL, alphasort);
	for (int i = 0; i < count; i++) {
		if (strcasecmp(entries[i]->d_name, part) == 0) {
			memcpy(part, entries[i]->d_name, strlen(part));
		}
		free(entries[i]);
	}
	free(entries);
}

/* Opens the entry `part` and closes `dir`. Returns the new descriptor, or a negated errno. */
static int zone_descend(int dir, char *part)
{
	const int flags = O_RDONLY | O_CLOEXEC | O_NONBLOCK;
	int fd = openat(dir, part, flags);
	if (fd < 0 && errno == ENOENT) {
		zone_spell(dir, part);
		fd = openat(dir, part, flags);
	}
	fd = fd < 0 ? -errno : fd;
	close(dir);
	return fd;
}

/* Opens the zone's file and corrects the letter case of `name`. Returns the descriptor, or a
 * negated errno. */
static int zone_find(const char *dir, char *name)
{
	int fd = open(dir, O_RDONLY | O_CLOEXEC | O_DIRECTORY);
	fd = fd < 0 ? -errno : fd;
	char *part = name;
	for (char *slash; fd >= 0 && (slash = strchr(part, '/')) != NULL; part = slash + 1) {
		*slash = '\0';
		fd = zone_descend(fd, part);
		*slash = '/';
	}
	return fd < 0 ? fd : zone_descend(fd, part);
}

static rt_err zone_failed(int error, struct rt_errinfo *info)
{
	char text[128];
	if (error == ENOENT || error == ENOTDIR || error == EISDIR) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"no such zone; write a place such as Europe/Berlin or America/New_York, "
			"not an "
			"abbreviation or an offset (the names come with the package tzdata)");
	}
	return rt_errinfo_set(info, RT_E_IO, "%s", strerror_r(error, text, sizeof(text)));
}

static rt_err zone_load(struct rt_zone *zone, int fd, struct rt_errinfo *info)
{
	struct stat status;
	if (fstat(fd, &status) != 0) {
		return zone_failed(errno, info);
	}
	if (!S_ISREG(status.st_mode)) {
		return zone_failed(EISDIR, info);
	}
	if (status.st_size > FILE_MAX) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"the file has %lld bytes, the limit is %d", (long long)status.st_size,
			FILE_MAX);
	}
	const size_t size = (size_t)status.st_size;
	zone->file = malloc(size + 1);
	if (zone->file == NULL) {
		return rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	}
	size_t have = 0;
	for (ssize_t got = 1; got > 0 && have < size; have += (size_t)got) {
		got = TEMP_FAILURE_RETRY(read(fd, zone->file + have, size - have));
		if (got < 0) {
			return zone_failed(errno, info);
		}
	}
	return rt_tzif_read(rt_bytes_of(zone->file, have), &zone->tzif, info);
}

/* Returns $TZDIR, or else the first of the usual directories that exists. */
static const char *zone_directory(void)
{
	static const char *const usual[] = {
		"/usr/share/zoneinfo", "/usr/lib/zoneinfo", "/etc/zoneinfo"};
	const char *dir = getenv("TZDIR");
	if (dir != NULL && dir[0] != '\0') {
		return dir;
	}
	for (size_t i = 0; i < sizeof(usual) / sizeof(*usual); i++) {
		if (access(usual[i], X_OK) == 0) {
			return usual[i];
		}
	}
	return usual[0];
}

rt_err rt_zone_init(struct rt_zone *zone, const char *name, struct rt_errinfo *info)
{
	*zone = (struct rt_zone){.name = "UTC"};
	if (strcasecmp(name, "UTC") == 0) {
		return RT_OK;
	}
	RT_TRY(zone_check_name(name, info));
	snprintf(zone->name, sizeof(zone->name), "%s", name);
	const char *dir = zone_directory();
	const int fd = zone_find(dir, zone->name);
	const rt_err err = fd < 0 ? zone_failed(-fd, info) : zone_load(zone, fd, info);
	if (fd >= 0) {
		close(fd);
	}
	if (err != RT_OK) {
		rt_zone_done(zone);
		return rt_errinfo_wrap(info, err, "\"%s\" in %s", name, dir);
	}
	return RT_OK;
}

void rt_zone_done(struct rt_zone *zone)
{
	free(zone->file);
	zone->file = NULL;
}

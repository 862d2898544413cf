/* known_clusters.c - reads and appends to the file of accepted CAs. */
#include "cmd/troupe/access/known_clusters.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "runtime/base/text.h"

void tr_config_path(const char *file, char out[PATH_MAX])
{
	const char *config = rt_text_getenv("XDG_CONFIG_HOME");
	const char *home = rt_text_getenv("HOME");
	out[0] = '\0';
	if (config[0] == '/') { /* XDG says to ignore a relative path. */
		snprintf(out, PATH_MAX, "%s/troupe/%s", config, file);
	} else if (home[0] != '\0') {
		snprintf(out, PATH_MAX, "%s/.config/troupe/%s", home, file);
	}
}

rt_err tr_config_make_parents(char *path, struct rt_errinfo *info)
{
	if (path[0] == '\0') {
		return rt_errinfo_set(info, RT_E_IO, "neither HOME nor XDG_CONFIG_HOME is set");
	}
	for (char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
		*slash = '\0';
		(void)mkdir(path, 0700);
		*slash = '/';
	}
	return RT_OK;
}

void tr_known_init(struct tr_known *known)
{
	*known = (struct tr_known){0};
	tr_config_path("known_clusters", known->path);
}

static const char *known_address(const char *url)
{
	return strstr(url, "://") + 3;
}

/* Returns the rest of the line if it begins with the address, and otherwise NULL. */
static const char *known_rest_after(char *line, const char *address)
{
	const struct rt_bytes bare = rt_text_trim(rt_text_strip_bom(rt_bytes_str(line)));
	const size_t size = strlen(address);
	char *at = line + (bare.data - (const uint8_t *)line);
	at[bare.size] = '\0';
	at += strncasecmp(at, "tls+tcp://", 10) == 0 ? 10 : 0;
	if (strncasecmp(at, address, size) != 0 ||
		(at[size] != '\0' && rt_text_space_size(rt_bytes_str(at + size)) == 0)) {
		return NULL;
	}
	at[strcspn(at, "#")] = '\0';
	return at + size;
}

rt_err tr_known_find(struct tr_known *known, const char *url, struct rt_errinfo *info)
{
	FILE *file = fopen(known->path, "re");
	known->line = 0;
	if (file == NULL) {
		return errno == ENOENT || errno == ENOTDIR
			       ? RT_OK
			       : rt_errinfo_set(info, RT_E_INVAL, "%.400s: %m", known->path);
	}
	char *line = NULL;
	size_t capacity = 0;
	rt_err err = RT_OK;
	for (uint32_t number = 1; known->line == 0 && getline(&line, &capacity, file) > 0;
		number++) {
		const char *typed = known_rest_after(line, known_address(url));
		if (rt_text_encoding(rt_bytes_str(line)) != RT_TEXT_NOT_UTF16) {
			known->line = number;
			err = rt_errinfo_set(info, RT_E_INVAL,
				"the file must be UTF-8, but was saved as UTF-16");
		} else if (typed != NULL) {
			known->line = number;
			err = rt_tls_fingerprint_parse(typed, known->fingerprint, info);
		}
	}
	free(line);
	(void)fclose(file);
	return err == RT_OK ? err
			    : rt_errinfo_wrap(info, err, "%.300s:%u", known->path, known->line);
}

rt_err tr_known_add(
	struct tr_known *known, const char *url, const char *fingerprint, struct rt_errinfo *info)
{
	char *path = known->path, last = '\n';
	RT_TRY(tr_config_make_parents(path, info));
	int fd = open(path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
	off_t size = fd >= 0 ? lseek(fd, 0, SEEK_END) : -1;
	bool good = size == 0 || (size > 0 && pread(fd, &last, 1, size - 1) == 1);
	good = good && dprintf(fd, "%s%s %s\n", last == '\n' ? "" : "\n", known_address(url),
			       fingerprint) > 0;
	rt_err err = good ? RT_OK : rt_errinfo_set(info, RT_E_IO, "%.400s: %m", path);
	if (fd >= 0) {
		close(fd);
	}
	return err;
}

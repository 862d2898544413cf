#include "cmd/trouped/local_socket.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "persistence/files.h"
#include "runtime/base/assert.h"

#define CONNECTIONS 1024u

struct td_local {
	struct td_listener *listener;
	int folder;
	char url[64]; /* by the descriptor: the address of a socket has room for short paths only */
};

rt_err td_local_open(const struct td_config *config, const struct td_listener_options *like,
	const struct td_listener *beside, struct td_local **out, struct rt_errinfo *info)
{
	if (!config->safety.encrypts && !config->safety.required) {
		return RT_OK;
	}
	if (config->create) {
		RT_TRY(ps_dir_make(config->data, info));
	}
	int folder = open(config->data, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (folder < 0) {
		return rt_errinfo_set(
			info, RT_E_IO, "data: %s: %s", config->data, strerrordesc_np(errno));
	}
	struct td_local *local = RT_MUST(calloc(1, sizeof(*local)));
	local->folder = folder;
	(void)snprintf(
		local->url, sizeof(local->url), "ipc:///proc/self/fd/%d/" PR_LOCAL_SOCKET, folder);
	const char *url = local->url;
	const struct td_listener_options options = {.urls = &url,
		.url_count = 1,
		.node = like->node,
		.views = like->views,
		.guard = like->guard,
		.beside = beside,
		.connections_max = CONNECTIONS};
	rt_err err = td_listener_open(&options, &local->listener, info);
	if (err != RT_OK) {
		td_local_close(local);
		return rt_errinfo_wrap(info, err,
			"%s/" PR_LOCAL_SOCKET ": does another node use this folder?", config->data);
	}
	*out = local;
	return fchmodat(folder, PR_LOCAL_SOCKET, S_IRUSR | S_IWUSR, 0) == 0
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_IO, "%s/" PR_LOCAL_SOCKET ": %s", config->data,
				 strerrordesc_np(errno));
}

const char *td_local_url(const struct td_local *local)
{
	return local->url;
}

void td_local_stop(struct td_local *local)
{
	if (local != NULL) {
		td_listener_stop(local->listener);
	}
}

void td_local_close(struct td_local *local)
{
	if (local != NULL) {
		td_listener_close(local->listener);
		close(local->folder);
		free(local);
	}
}

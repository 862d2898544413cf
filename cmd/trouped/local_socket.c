/* local_socket.c - opens DATA/local.sock, a second RPC server that only the node's own user can
 * reach. */
#include "cmd/trouped/local_socket.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "persistence/files.h"
#include "runtime/base/assert.h"

#define CONNECTIONS 1024u

struct td_local_socket {
	struct td_rpc_server *listener;
	int dir_fd;
	char url[64]; /* goes through dir_fd, because a socket address can hold only a short path */
};

rt_err td_local_socket_open(const struct td_config *config,
	const struct td_rpc_server_options *like, const struct td_rpc_server *beside,
	struct td_local_socket **out, struct rt_errinfo *info)
{
	if (!config->security.encrypts && !config->security.required) {
		return RT_OK;
	}
	if (config->create) {
		RT_TRY(ps_dir_make(config->data, info));
	}
	int dir_fd = open(config->data, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (dir_fd < 0) {
		return rt_errinfo_set(
			info, RT_E_IO, "data: %s: %s", config->data, strerrordesc_np(errno));
	}
	struct td_local_socket *local = RT_MUST(calloc(1, sizeof(*local)));
	local->dir_fd = dir_fd;
	(void)snprintf(
		local->url, sizeof(local->url), "ipc:///proc/self/fd/%d/" PR_LOCAL_SOCKET, dir_fd);
	const char *url = local->url;
	const struct td_rpc_server_options options = {.urls = &url,
		.url_count = 1,
		.node = like->node,
		.views = like->views,
		.auth = like->auth,
		.beside = beside,
		.connections_max = CONNECTIONS};
	rt_err err = td_rpc_server_open(&options, &local->listener, info);
	if (err != RT_OK) {
		td_local_socket_close(local);
		return rt_errinfo_wrap(info, err,
			"%s/" PR_LOCAL_SOCKET
			": cannot listen; does another node use this data directory?",
			config->data);
	}
	*out = local;
	return fchmodat(dir_fd, PR_LOCAL_SOCKET, S_IRUSR | S_IWUSR, 0) == 0
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_IO, "%s/" PR_LOCAL_SOCKET ": %s", config->data,
				 strerrordesc_np(errno));
}

const char *td_local_socket_url(const struct td_local_socket *local)
{
	return local->url;
}

void td_local_socket_stop(struct td_local_socket *local)
{
	if (local != NULL) {
		td_rpc_server_stop(local->listener);
	}
}

void td_local_socket_close(struct td_local_socket *local)
{
	if (local != NULL) {
		td_rpc_server_close(local->listener);
		close(local->dir_fd);
		free(local);
	}
}

/* probes.c - answers the health probes of a group of workers (probes.h). */
#include "cmd/troupe/work/probes.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/text.h"
#include "runtime/base/log.h"
#include "sharding/transport/socket.h"

rt_err tr_probes_listen(struct tr_probes *probes, const char *address, struct rt_errinfo *info)
{
	char url[320], bound[320];
	const char *colon = strrchr(address, ':');
	uint64_t port;
	struct rt_errinfo cause = {0};
	snprintf(url, sizeof(url), "tcp://%s", address);
	if (colon == NULL || !cmd_text_number(colon + 1, &port) || port > UINT16_MAX ||
		strchr(address, '/') != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--health: expected HOST:PORT such as 0.0.0.0:8080, found \"%.60s\"",
			address);
	}
	if (sh_socket_listen(url, bound, sizeof(bound), &probes->fds[TR_PROBES_MAX].fd, &cause) !=
		RT_OK) {
		/* Keep only the reason, because the text before it speaks of nodes. */
		return rt_errinfo_set(info, RT_E_IO, "--health: cannot listen on %s%s", address,
			strrchr(cause.text, ':'));
	}
	rt_log(RT_LOG_INFO, "work", "serves health probes such as http%s/health/ready",
		strchr(bound, ':'));
	return RT_OK;
}

static void probes_respond(int fd, const char *request, const struct tr_health *health)
{
	const char *const names[] = {"started", "live", "ready"};
	const char *const problems[] = {health->started, health->live, health->ready};
	const char *status = "404 Not Found";
	char method[8] = "", name[16] = "";
	char body[256] = "{\"error\":\"use /health/started, /health/live or /health/ready\"}";
	if (health->metrics != NULL && strncmp(request, "GET /metrics", 12) == 0) {
		(void)dprintf(fd,
			"HTTP/1.1 200 OK\r\nContent-Type: text/plain; "
			"version=0.0.4\r\nContent-Length: %zu\r\nConnection: close\r\n\r\n%s",
			strlen(health->metrics), health->metrics);
		return;
	}
	(void)sscanf(request, "%7s /health/%15[^ ?]", method, name);
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		if (strcmp(name, names[i]) == 0) {
			const bool good = problems[i] == NULL;
			status = good ? "200 OK" : "503 Service Unavailable";
			snprintf(body, sizeof(body), good ? "{\"%s\":true}" : "{\"error\":\"%s\"}",
				good ? name : problems[i]);
		}
	}
	(void)dprintf(fd,
		"HTTP/1.1 %s\r\nContent-Type: application/json\r\nContent-Length: %zu\r\n"
		"Connection: close\r\n\r\n%s",
		status, strlen(body), strcmp(method, "HEAD") == 0 ? "" : body);
}

/* Reads more of a request, and responds once it is whole. Returns true if more has to be read. */
static bool probes_read(struct tr_probes *probes, uint32_t index, const struct tr_health *health)
{
	char *request = probes->requests[index];
	const size_t used = strlen(request);
	const int fd = probes->fds[index].fd;
	const ssize_t size = read(fd, request + used, sizeof(probes->requests[0]) - 1 - used);
	if (size <= 0) {
		return size < 0 && errno == EAGAIN;
	}
	request[used + (size_t)size] = '\0';
	if (strstr(request, "\n\r\n") == NULL && strstr(request, "\n\n") == NULL) {
		return true;
	}
	probes_respond(fd, request, health);
	return false;
}

void tr_probes_serve(struct tr_probes *probes, const struct tr_health *health)
{
	for (uint32_t i = 0; i < TR_PROBES_MAX; i++) {
		if (probes->fds[i].revents != 0 && !probes_read(probes, i, health)) {
			close(probes->fds[i].fd);
			probes->fds[i].fd = -1;
		}
	}
	const struct pollfd *listener = &probes->fds[TR_PROBES_MAX];
	const int fd = listener->revents != 0
			       ? accept4(listener->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)
			       : -1;
	if (fd >= 0) {
		const uint32_t index = probes->accepted++ % TR_PROBES_MAX;
		if (probes->fds[index].fd >= 0) {
			close(probes->fds[index].fd);
		}
		probes->fds[index].fd = fd;
		probes->requests[index][0] = '\0';
	}
}

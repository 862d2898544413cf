#include "cmd/troupe/work/link.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "persistence/key.h"
#include "proto/client/url.h"

#define GREETING_BYTES 8u
#define LAST_REQUEST   0x80000000u /* marks a request id */
#define READ_BYTES     (256u * 1024u)
#define MESSAGE_MAX    (64u * 1024u * 1024u)

struct tr_lookup {
	struct gaicb call;
	struct addrinfo hints;
	char text[PR_URL_MAX]; /* host and port */
};

static bool link_has_scheme(const char *url, const char *scheme)
{
	return strncmp(url, scheme, strlen(scheme)) == 0;
}

bool tr_link_can_reach(const char *url)
{
	return link_has_scheme(url, "ipc://") || link_has_scheme(url, "tcp://") ||
	       link_has_scheme(url, "tcp4://") || link_has_scheme(url, "tcp6://");
}

static void link_note_errno(struct tr_link *link)
{
	if (errno != EAGAIN && errno != EINTR && errno != EINPROGRESS && link->broken == NULL) {
		link->broken = strerrordesc_np(errno);
	}
}

static void link_connect_to(struct tr_link *link, const struct sockaddr *address, socklen_t size)
{
	const int on = 1;
	link->fd = socket(address->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (link->fd >= 0 && !link->ipc) {
		(void)setsockopt(link->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	}
	if (link->fd < 0 || connect(link->fd, address, size) != 0) {
		link_note_errno(link);
	}
}

static void link_end_lookup(struct tr_link *link)
{
	if (link->lookup->call.ar_result != NULL) {
		freeaddrinfo(link->lookup->call.ar_result);
	}
	free(link->lookup);
	link->lookup = NULL;
}

static void link_found(struct tr_link *link, int result)
{
	const struct addrinfo *first = link->lookup->call.ar_result, *at = first;
	if (result != 0 || first == NULL) {
		link->broken = gai_strerror(result);
	} else {
		for (uint32_t i = 0; i < link->tries && at->ai_next != NULL; i++) {
			at = at->ai_next;
		}
		link->tries = at->ai_next != NULL ? link->tries + 1 : 0;
		link_connect_to(link, at->ai_addr, at->ai_addrlen);
	}
	link_end_lookup(link);
}

/* A name is looked up by a thread of the C library, so that other links go on meanwhile. */
static void link_look_up(struct tr_link *link, const char *url)
{
	struct tr_lookup *lookup = link->lookup = RT_MUST(calloc(1, sizeof(*lookup)));
	struct gaicb *call = &lookup->call;
	char *host = lookup->text;
	snprintf(host, sizeof(lookup->text), "%s", strstr(url, "://") + 3);
	char *port = RT_MUST(strrchr(host, ':'));
	*port++ = '\0';
	if (host[0] == '[') {
		host++;
		host[strcspn(host, "]")] = '\0';
	}
	lookup->hints = (struct addrinfo){.ai_flags = AI_NUMERICSERV | AI_NUMERICHOST,
		.ai_family = url[3] == '4'   ? AF_INET
			     : url[3] == '6' ? AF_INET6
					     : AF_UNSPEC,
		.ai_socktype = SOCK_STREAM};
	*call = (struct gaicb){.ar_name = host, .ar_service = port, .ar_request = &lookup->hints};
	int result = getaddrinfo(host, port, &lookup->hints, &call->ar_result);
	lookup->hints.ai_flags = AI_NUMERICSERV;
	if (result == 0 || getaddrinfo_a(GAI_NOWAIT, &call, 1, NULL) != 0) {
		link_found(link, result);
	}
}

void tr_link_open(struct tr_link *link, const char *url)
{
	struct sockaddr_un path = {.sun_family = AF_UNIX};
	link->fd = -1;
	link->ipc = link_has_scheme(url, "ipc://");
	memcpy(tr_buffer_room(&link->out, READ_BYTES), "\0SP\0\0\x30\0\0", GREETING_BYTES);
	link->out.size = GREETING_BYTES;
	if (link->lookup != NULL) {
		return; /* That of the last try is still under way. */
	}
	if (!link->ipc) {
		link_look_up(link, url);
	} else if (strlen(url + 6) >= sizeof(path.sun_path)) {
		link->broken = "the path of a socket has 107 bytes at most";
	} else {
		memcpy(path.sun_path, url + 6, strlen(url + 6));
		link_connect_to(link, (struct sockaddr *)&path, sizeof(path));
	}
}

void tr_link_close(struct tr_link *link)
{
	if (link->fd >= 0) {
		close(link->fd);
	}
	free(link->in.data);
	free(link->out.data);
	*link = (struct tr_link){.fd = -1, .lookup = link->lookup, .tries = link->tries};
}

struct pollfd tr_link_wish(const struct tr_link *link)
{
	return (struct pollfd){
		.fd = link->fd, .events = link->out.size > 0 ? POLLIN | POLLOUT : POLLIN};
}

static void link_send_rest(struct tr_link *link)
{
	ssize_t size = send(
		link->fd, link->out.data + link->sent, link->out.size - link->sent, MSG_NOSIGNAL);
	if (size < 0) {
		link_note_errno(link);
		return;
	}
	link->sent += (size_t)size;
	if (link->sent == link->out.size) {
		link->sent = link->out.size = 0;
	}
}

static void link_receive_more(struct tr_link *link)
{
	struct tr_buffer *in = &link->in;
	if (link->taken > 0) {
		in->size -= link->taken;
		memmove(in->data, in->data + link->taken, in->size);
		link->taken = 0;
	}
	uint8_t *at = tr_buffer_room(in, READ_BYTES);
	ssize_t size = recv(link->fd, at, in->cap - in->size, 0);
	if (size > 0) {
		in->size += (size_t)size;
	} else if (size < 0) {
		link_note_errno(link);
	} else if (link->broken == NULL) {
		link->broken = "the connection was closed";
	}
}

void tr_link_move(struct tr_link *link, short allowed)
{
	if (link->lookup != NULL && gai_error(&link->lookup->call) != EAI_INPROGRESS) {
		link_found(link, gai_error(&link->lookup->call));
	}
	if ((allowed & POLLOUT) != 0) {
		link_send_rest(link);
	}
	if ((allowed & ~POLLOUT) != 0) {
		link_receive_more(link);
	}
}

void tr_link_send(struct tr_link *link, uint32_t request, const struct pr_call *call)
{
	size_t size = sizeof(request) + pr_call_size(call);
	uint8_t *at = tr_buffer_room(&link->out, 1 + sizeof(uint64_t) + size);
	if (link->ipc) {
		*at++ = 1;
	}
	at = pr_call_put(ps_put_u32(ps_put_u64(at, size), request | LAST_REQUEST), call);
	link->out.size = (size_t)(at - link->out.data);
	if (link->greeted) {
		link_send_rest(link);
	}
}

bool tr_link_next(struct tr_link *link, uint32_t *out_request, struct pr_answer *out)
{
	const size_t head = sizeof(uint64_t) + link->ipc;
	if (!link->greeted && link->in.size >= GREETING_BYTES) {
		link->greeted = true;
		link->taken = GREETING_BYTES;
		if (memcmp(link->in.data, "\0SP\0\0\x31\0\0", GREETING_BYTES) != 0) {
			link->broken = "no node takes clients at this address";
		}
	}
	if (link->broken != NULL || link->in.size - link->taken < head) {
		return false;
	}
	const uint8_t *at = link->in.data + link->taken + head;
	uint64_t size = ps_get_u64(at - sizeof(uint64_t));
	bool sane = size >= sizeof(uint32_t) && size <= MESSAGE_MAX;
	if (sane && link->in.size - link->taken - head < size) {
		return false;
	}
	struct rt_bytes answers = rt_bytes_of(at + sizeof(uint32_t), size - sizeof(uint32_t));
	if (!sane || pr_answers_next(&answers, out) != 1) {
		link->broken = "its answer cannot be read";
		return false;
	}
	*out_request = ps_get_u32(at) & ~LAST_REQUEST;
	link->taken += head + size;
	return true;
}

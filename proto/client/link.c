/* link.c - DNS lookup, connect, TLS handshake and message framing for one connection to a node. */
#include "proto/client/link.h"

#include <endian.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define GREETING_BYTES 8u
#define LAST_REQUEST   0x80000000u /* the bit that nng's protocol sets in a request id */
#define READ_BYTES     ((size_t)256 * 1024)
#define KEPT_BYTES     ((size_t)4 * 1024 * 1024) /* a larger buffer is freed once it is empty */
#define MESSAGE_MAX    (64u * 1024u * 1024u)

struct pr_lookup {
	struct gaicb call;
	struct addrinfo hints;
	char host[PR_HOST_MAX], port[8];
};

static bool link_has_scheme(const char *url, const char *scheme)
{
	return strncmp(url, scheme, strlen(scheme)) == 0;
}

bool pr_link_can_reach(const char *url)
{
	return link_has_scheme(url, "ipc://") || link_has_scheme(url, "tcp://") ||
	       link_has_scheme(url, "tcp4://") || link_has_scheme(url, "tcp6://") ||
	       pr_url_is_tls(url);
}

static rt_err link_set_trust(
	struct rt_tls *tls, const struct pr_trust *trust, struct rt_errinfo *info)
{
	const struct rt_tls_settings settings = {.trust = trust->pem,
		.fingerprint = trust->fingerprint[0] != '\0' ? trust->fingerprint : NULL};
	return rt_tls_set(tls, &settings, info);
}

bool pr_link_reload_trust(const struct pr_link *link, struct pr_trust_file *file)
{
	struct rt_errinfo info = {0};
	struct pr_trust trust;
	if (link->tls == NULL || !link->permanent || file->path[0] == '\0') {
		return false;
	}
	/* If the file is missing or half written, the link keeps trusting the old CA. */
	bool changed = pr_trust_init(&trust, file->path, "", &info) == RT_OK &&
		       trust.file.path[0] != '\0' && trust.file.hash != file->hash &&
		       link_set_trust(link->tls, &trust, &info) == RT_OK;
	file->hash = changed ? trust.file.hash : file->hash;
	pr_trust_done(&trust);
	return changed;
}

struct rt_tls *pr_link_trust(const struct pr_trust *trust, struct rt_errinfo *info)
{
	struct rt_tls *tls = rt_tls_new();
	rt_err err = tls != NULL ? link_set_trust(tls, trust, info)
				 : rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	if (err != RT_OK) {
		(void)rt_errinfo_wrap(info, err, "%s", trust->source);
		rt_tls_free(tls);
		return NULL;
	}
	return tls;
}

static void link_break(struct pr_link *link, const char *why, bool permanent)
{
	if (link->broken == NULL) {
		link->broken = why;
		link->permanent = permanent;
	}
}

static void link_note_errno(struct pr_link *link)
{
	if (errno != EAGAIN && errno != EINTR && errno != EINPROGRESS) {
		link_break(link, strerrordesc_np(errno), false);
	}
}

/* Makes space for `more` bytes at the end. Returns NULL, and breaks the link, if out of memory. */
static uint8_t *link_reserve(struct pr_link *link, struct pr_link_bytes *bytes, size_t more)
{
	if (bytes->size == 0 && bytes->cap > KEPT_BYTES) {
		free(bytes->data);
		*bytes = (struct pr_link_bytes){0};
	}
	if (bytes->data == NULL || bytes->cap - bytes->size < more) {
		size_t cap = 2 * bytes->size + more;
		uint8_t *data = realloc(bytes->data, cap);
		if (data == NULL) {
			link_break(link, "out of memory", false);
			return NULL;
		}
		bytes->data = data;
		bytes->cap = cap;
	}
	return bytes->data + bytes->size;
}

/* ---- connecting ---- */
static void link_connect_to(struct pr_link *link, const struct sockaddr *address, socklen_t size)
{
	const int on = 1;
	link->fd = socket(address->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (link->fd >= 0 && !link->ipc) {
		(void)setsockopt(link->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
		(void)setsockopt(link->fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
	}
	if (link->fd < 0 || connect(link->fd, address, size) != 0) {
		link_note_errno(link);
	}
}

static void link_end_lookup(struct pr_link *link)
{
	if (link->lookup->call.ar_result != NULL) {
		freeaddrinfo(link->lookup->call.ar_result);
	}
	free(link->lookup);
	link->lookup = NULL;
}

static void link_found(struct pr_link *link, int result)
{
	const struct addrinfo *first = link->lookup->call.ar_result, *at = first;
	if (result != 0 || first == NULL) {
		link_break(link, gai_strerror(result), false);
	} else {
		for (uint32_t i = 0; i < link->tries && at->ai_next != NULL; i++) {
			at = at->ai_next;
		}
		link->tries = at->ai_next != NULL ? link->tries + 1 : 0;
		link_connect_to(link, at->ai_addr, at->ai_addrlen);
	}
	link_end_lookup(link);
}

/* Resolves the URL's host. A DNS name is resolved on a thread of the C library, so that other links
 * are not blocked. */
static void link_look_up(struct pr_link *link, const char *url)
{
	struct pr_lookup *lookup = link->lookup = calloc(1, sizeof(*lookup));
	if (lookup == NULL) {
		link_break(link, "out of memory", false);
		return;
	}
	struct gaicb *call = &lookup->call;
	char version = url[strcspn(url, ":") - 1];
	pr_url_host(url, lookup->host);
	snprintf(lookup->port, sizeof(lookup->port), "%s", strrchr(url, ':') + 1);
	lookup->hints = (struct addrinfo){.ai_flags = AI_NUMERICSERV | AI_NUMERICHOST,
		.ai_family = version == '4'   ? AF_INET
			     : version == '6' ? AF_INET6
					      : AF_UNSPEC,
		.ai_socktype = SOCK_STREAM};
	*call = (struct gaicb){
		.ar_name = lookup->host, .ar_service = lookup->port, .ar_request = &lookup->hints};
	int result = getaddrinfo(lookup->host, lookup->port, &lookup->hints, &call->ar_result);
	lookup->hints.ai_flags = AI_NUMERICSERV;
	if (result == 0 || getaddrinfo_a(GAI_NOWAIT, &call, 1, NULL) != 0) {
		link_found(link, result);
	}
}

void pr_link_open(struct pr_link *link, const char *url, struct rt_tls *tls, const char *host)
{
	struct sockaddr_un path = {.sun_family = AF_UNIX};
	link->fd = -1;
	link->ipc = link_has_scheme(url, "ipc://");
	link->tls = pr_url_is_tls(url) ? tls : NULL;
	if (pr_url_is_tls(url) && tls == NULL) {
		link_break(link, "cannot verify the node: no CA is configured", true);
	} else if (host != NULL) {
		snprintf(link->host, sizeof(link->host), "%s", host);
	} else {
		pr_url_host(url, link->host);
	}
	uint8_t *at = link_reserve(link, &link->out, GREETING_BYTES);
	if (at != NULL) {
		memcpy(at, "\0SP\0\0\x30\0\0", GREETING_BYTES);
		link->out.size = GREETING_BYTES;
	}
	if (link->broken != NULL || link->lookup != NULL) {
		return; /* The link has failed, or continues the previous attempt's DNS lookup. */
	}
	if (!link->ipc) {
		link_look_up(link, url);
	} else if (strlen(url + 6) >= sizeof(path.sun_path)) {
		link_break(link, "the path of a socket must have at most 107 bytes", true);
	} else {
		memcpy(path.sun_path, url + 6, strlen(url + 6));
		link_connect_to(link, (struct sockaddr *)&path, sizeof(path));
	}
}

void pr_link_close(struct pr_link *link)
{
	rt_tls_close(link->stream);
	if (link->fd >= 0) {
		close(link->fd);
	}
	free(link->in.data);
	free(link->out.data);
	*link = (struct pr_link){.fd = -1, .lookup = link->lookup, .tries = link->tries};
}

void pr_link_done(struct pr_link *link)
{
	pr_link_close(link);
	/* A lookup that cannot be cancelled is leaked, because the C library still writes to it. */
	if (link->lookup != NULL && gai_cancel(&link->lookup->call) != EAI_NOTCANCELED) {
		link_end_lookup(link);
	}
	link->lookup = NULL;
}

/* ---- socket I/O ---- */
struct pollfd pr_link_pollfd(const struct pr_link *link)
{
	bool writes = link->out.size > 0;
	if (link->stream != NULL && !link->connected) {
		writes = rt_tls_wants_write(link->stream);
	}
	return (struct pollfd){.fd = link->fd, .events = writes ? POLLIN | POLLOUT : POLLIN};
}

static void link_note_tls(struct pr_link *link)
{
	const enum rt_tls_end end = rt_tls_end(link->stream);
	const char *why = rt_tls_end_reason(link->stream);
	/* A peer that closes silently may be a stopping node, or a proxy without a backend. */
	if (end == RT_TLS_NOT_TLS && strstr(why, "not yet") == NULL) {
		link_break(
			link, "the node does not use TLS on this port; connect with tcp://", true);
	}
	link_break(link, why,
		end == RT_TLS_UNTRUSTED || end == RT_TLS_BAD_CERTIFICATE || end == RT_TLS_REFUSED);
}

static void link_send_rest(struct pr_link *link)
{
	struct pr_link_bytes *out = &link->out;
	if (link->broken != NULL || out->size == 0) {
		return;
	}
	const struct rt_bytes rest = rt_bytes_of(out->data + out->done, out->size - out->done);
	ssize_t size = link->stream != NULL ? rt_tls_write(link->stream, rest)
					    : send(link->fd, rest.data, rest.size, MSG_NOSIGNAL);
	if (size < 0) {
		(link->stream != NULL ? link_note_tls : link_note_errno)(link);
		return;
	}
	out->done += (size_t)size;
	if (out->done == out->size) {
		out->done = out->size = 0;
	}
}

/* Reads once into link->in. Returns true if TLS has buffered more input, which poll cannot see. */
static bool link_receive_some(struct pr_link *link)
{
	struct pr_link_bytes *in = &link->in;
	uint8_t *at = link_reserve(link, in, READ_BYTES);
	if (at == NULL) {
		return false;
	}
	ssize_t size = link->stream != NULL ? rt_tls_read(link->stream, at, in->cap - in->size)
					    : recv(link->fd, at, in->cap - in->size, 0);
	if (size > 0) {
		in->size += (size_t)size;
	} else if (size < 0) {
		(link->stream != NULL ? link_note_tls : link_note_errno)(link);
	} else if (link->stream == NULL) {
		link_break(link, "the connection was closed", false);
	}
	return size > 0 && link->stream != NULL && rt_tls_has_input(link->stream);
}

static void link_receive_more(struct pr_link *link)
{
	struct pr_link_bytes *in = &link->in;
	if (in->done > 0) {
		in->size -= in->done;
		memmove(in->data, in->data + in->done, in->size);
		in->done = 0;
	}
	while (link_receive_some(link)) {
	}
}

/* Advances the TLS handshake after a poll event. Returns true once TLS is established. */
static bool link_shake_hands(struct pr_link *link)
{
	int error = 0;
	socklen_t size = sizeof(error);
	if (link->stream == NULL) {
		(void)getsockopt(link->fd, SOL_SOCKET, SO_ERROR, &error, &size);
		link->stream = error == 0 ? rt_tls_connect(link->tls, link->fd, link->host) : NULL;
	}
	if (link->stream == NULL) {
		link_break(link, strerrordesc_np(error != 0 ? error : ENOMEM), false);
		return false;
	}
	int done = rt_tls_handshake(link->stream);
	if (done < 0) {
		link_note_tls(link);
	}
	return done > 0;
}

void pr_link_process(struct pr_link *link, short allowed)
{
	if (link->lookup != NULL && gai_error(&link->lookup->call) != EAI_INPROGRESS) {
		link_found(link, gai_error(&link->lookup->call));
	}
	if (allowed == 0 || link->broken != NULL) {
		return;
	}
	if (link->tls != NULL && !link->connected) {
		link->connected = link_shake_hands(link);
		if (!link->connected) {
			return;
		}
		allowed = POLLIN | POLLOUT;
	}
	if ((allowed & POLLOUT) != 0) {
		link_send_rest(link);
	}
	if ((allowed & ~POLLOUT) != 0) {
		link_receive_more(link);
	}
}

/* ---- messages ---- */
uint8_t *pr_link_add(struct pr_link *link, uint32_t request_id, size_t size)
{
	const uint64_t length = htobe64(sizeof(request_id) + size);
	const size_t head = link->ipc + sizeof(length) + sizeof(request_id);
	uint8_t *at = link->broken == NULL ? link_reserve(link, &link->out, head + size) : NULL;
	if (at == NULL) {
		return NULL;
	}
	request_id = htobe32(request_id | LAST_REQUEST);
	/* Over ipc, a message-type byte comes first. Over tcp, the length overwrites this byte. */
	at[0] = 1;
	memcpy(at + link->ipc, &length, sizeof(length));
	memcpy(at + link->ipc + sizeof(length), &request_id, sizeof(request_id));
	link->out.size += head + size;
	return at + head;
}

void pr_link_flush(struct pr_link *link)
{
	if (link->greeted) {
		link_send_rest(link);
	}
}

bool pr_link_next(struct pr_link *link, uint32_t *out_request_id, struct rt_bytes *out)
{
	struct pr_link_bytes *in = &link->in;
	uint64_t size;
	uint32_t request_id;
	const size_t head = sizeof(size) + link->ipc;
	if (!link->greeted && in->size >= GREETING_BYTES) {
		link->greeted = memcmp(in->data, "\0SP\0\0\x31\0\0", GREETING_BYTES) == 0;
		in->done = link->greeted ? GREETING_BYTES : 0;
		if (!link->greeted) {
			link_break(link, "this is not the RPC port of a Troupe node", true);
		}
	}
	if (!link->greeted || in->size - in->done < head) {
		return false;
	}
	const uint8_t *at = in->data + in->done + head;
	memcpy(&size, at - sizeof(size), sizeof(size));
	size = be64toh(size);
	if (size < sizeof(request_id) || size > MESSAGE_MAX) {
		link_break(link, "the node sent a malformed response", false);
		return false;
	}
	if (in->size - in->done - head < size) {
		return false;
	}
	memcpy(&request_id, at, sizeof(request_id));
	*out_request_id = be32toh(request_id) & ~LAST_REQUEST;
	*out = rt_bytes_of(at + sizeof(request_id), size - sizeof(request_id));
	in->done += head + size;
	return true;
}

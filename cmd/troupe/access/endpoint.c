/* endpoint.c - resolves the node's URL, the token and the CA from options, environment,
 * context and defaults. */
#include "cmd/troupe/access/endpoint.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <termios.h>
#include <troupe/client.h>
#include <unistd.h>

#include "cmd/settings/values.h"
#include "cmd/troupe/access/context.h"
#include "cmd/troupe/access/login.h"
#include "cmd/troupe/access/trust.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define DEFAULT_DATA "./troupe-data"

/* NOLINTBEGIN(concurrency-mt-unsafe): the environment is written before there are threads */

static struct {
	/* The URL of the node's local socket, or "" if that socket is not used. */
	char own[sizeof("ipc://") + sizeof(((struct sockaddr_un *)NULL)->sun_path)];
	bool has_token, has_jwt;
	struct tr_context context;
	/* If the CA comes from `context`, a text that names the context in error messages;
	 * otherwise "". */
	char ca_source[96];
} endpoint;

void tr_endpoint_protect_secrets(void)
{
	/* RLIMIT_CORE alone does not stop core dumps that are piped to a program; see core(5). */
	(void)setrlimit(RLIMIT_CORE, &(struct rlimit){0});
	(void)prctl(PR_SET_DUMPABLE, 0);
}

/* ---- which node ---- */

/* Tries the local socket in `dir`, and returns 0 or an errno. If the path is too long for a socket
 * address, or has characters that a list of URLs cannot hold, the socket is reached through a
 * descriptor of the directory, which stays open. */
static int endpoint_own_socket(const char *dir)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	const size_t capacity = sizeof(address.sun_path);
	int dir_fd = -1;
	if (snprintf(address.sun_path, capacity, "%s/" PR_LOCAL_SOCKET, dir) >= (int)capacity ||
		strpbrk(dir, ",%?#") != NULL) {
		dir_fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
		if (dir_fd < 0) {
			return errno;
		}
		snprintf(address.sun_path, capacity, "/proc/self/fd/%d/" PR_LOCAL_SOCKET, dir_fd);
	}
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	bool there = fd >= 0 && (connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0 ||
					errno == EAGAIN);
	int error = there ? 0 : errno;
	if (fd >= 0) {
		close(fd);
	}
	if (there) {
		snprintf(endpoint.own, sizeof(endpoint.own), "ipc://%s", address.sun_path);
	} else if (dir_fd >= 0) {
		close(dir_fd);
	}
	return error;
}

static enum tr_exit endpoint_data(struct tr_options *options)
{
	char dir[PATH_MAX];
	struct rt_errinfo info = {0};
	if (cmd_value_path(options->endpoint.data, dir, sizeof(dir), &info) != RT_OK) {
		return TR_FAIL(TR_USAGE, "--data: %s", info.text);
	}
	int error = endpoint_own_socket(dir);
	if (error == 0) {
		options->url = endpoint.own;
		return TR_DONE;
	}
	tr_terminal_error("--data: %s/" PR_LOCAL_SOCKET ": %s; %s", dir, strerror(error),
		error == EACCES ? "run this as the user that trouped runs as"
				: "only a node that runs with TLS or --tokens required has this "
				  "socket; call other nodes with --url");
	return error == EACCES ? TR_DENIED : TR_UNAVAILABLE;
}

static const char *endpoint_default_url(void)
{
	const char *url = rt_text_getenv("TROUPE_URL");
	if (url[0] != '\0') {
		return url;
	}
	if (endpoint_own_socket(DEFAULT_DATA) == 0) {
		if (endpoint.has_token) {
			tr_terminal_error("TROUPE_URL is not set, so troupe calls the local "
					  "socket " DEFAULT_DATA "/" PR_LOCAL_SOCKET
					  ", which ignores your token");
		}
		return endpoint.own;
	}
	return strcmp(pr_url_loopback(), "[::1]") == 0 ? "tcp://[::1]:7470"
						       : "tcp://127.0.0.1:7470";
}

/* Takes the URL from the context, if one applies, and its token and CA unless they are overridden.
 * Options override the environment, so the environment does not override a context of --context. */
static rt_err endpoint_use_context(struct tr_options *options, struct rt_errinfo *info)
{
	struct tr_context *context = &endpoint.context;
	const bool by_option = options->endpoint.context != NULL;
	RT_TRY(tr_context_current(options, context, info));
	if (context->name[0] == '\0') {
		return RT_OK;
	}
	options->url = context->url;
	if (by_option && rt_text_getenv("TROUPE_URL")[0] != '\0') {
		/* The environment's token and CA belong to TROUPE_URL, not to the context. */
		unsetenv("TROUPE_TOKEN");
		unsetenv("TROUPE_TOKEN_FILE");
		unsetenv("TROUPE_CA");
	}
	const bool has_token = rt_text_getenv("TROUPE_TOKEN")[0] != '\0' ||
			       rt_text_getenv("TROUPE_TOKEN_FILE")[0] != '\0';
	if ((by_option || !has_token) && options->endpoint.token_file == NULL &&
		options->command->run != tr_login) {
		RT_TRY(tr_login_token(context, info));
	}
	if (context->token[0] != '\0' && (by_option || !has_token)) {
		RT_ASSERT(setenv("TROUPE_TOKEN", context->token, 1) == 0);
	}
	if (context->ca[0] != '\0' && (by_option || rt_text_getenv("TROUPE_CA")[0] == '\0')) {
		RT_ASSERT(setenv("TROUPE_CA", context->ca, 1) == 0);
		snprintf(endpoint.ca_source, sizeof(endpoint.ca_source),
			"the CA of the context \"%.48s\"", context->name);
	}
	return RT_OK;
}

/* ---- the token and the CA ---- */

/* Reads one line from a terminal without echo. Ctrl-C ends the line instead of the process, so that
 * the echo is restored first. */
static rt_err endpoint_ask_token(
	int fd, const struct termios *usual, char out[PR_SHOWN_TOKEN_MAX], struct rt_errinfo *info)
{
	char line[PATH_MAX] = "";
	struct termios quiet = *usual;
	quiet.c_lflag &= ~(tcflag_t)(ECHO | ISIG);
	quiet.c_cc[VEOL] = usual->c_cc[VINTR];
	(void)tcsetattr(fd, TCSANOW, &quiet);
	fputs("Token (not shown): ", stderr);
	const ssize_t size = read(fd, line, sizeof(line) - 1);
	(void)tcsetattr(fd, TCSAFLUSH, usual);
	fputs("\n", stderr);
	if (size > 0 && (cc_t)line[size - 1] == usual->c_cc[VINTR]) {
		(void)raise(SIGINT);
	}
	RT_TRY(pr_credentials_token(line, out, info));
	return out[0] != '\0' ? RT_OK : rt_errinfo_set(info, RT_E_INVAL, "no token was entered");
}

rt_err tr_endpoint_read_token_file(
	const char *path, char out[PR_SHOWN_TOKEN_MAX], struct rt_errinfo *info)
{
	struct stat file;
	struct termios usual;
	/* Open the path to test for a terminal only if it is a character device. A named pipe must
	 * be opened only once, when the token is read. */
	const bool may_ask =
		isatty(STDERR_FILENO) == 1 && stat(path, &file) == 0 && S_ISCHR(file.st_mode);
	const int fd = may_ask ? open(path, O_RDONLY | O_NOCTTY | O_CLOEXEC) : -1;
	const rt_err err = fd >= 0 && tcgetattr(fd, &usual) == 0
				   ? endpoint_ask_token(fd, &usual, out, info)
				   : pr_credentials_token_file(path, "--token-file", out, info);
	if (fd >= 0) {
		close(fd);
	}
	return err;
}

static rt_err endpoint_read_token(const struct tr_options *options, struct rt_errinfo *info)
{
	char token[PR_SHOWN_TOKEN_MAX];
	const char *file = options->endpoint.token_file;
	if (file != NULL || getenv("TROUPE_TOKEN") != NULL || getenv("TROUPE_TOKEN_FILE") != NULL) {
		tr_endpoint_protect_secrets();
	}
	RT_TRY(file != NULL ? tr_endpoint_read_token_file(file, token, info)
			    : pr_credentials_token(NULL, token, info));
	endpoint.has_token = token[0] != '\0';
	endpoint.has_jwt = pr_jwt_is_meant(rt_bytes_str(token));
	file = file != NULL || rt_text_getenv("TROUPE_TOKEN")[0] != '\0'
		       ? file
		       : getenv("TROUPE_TOKEN_FILE");
	if (file != NULL && pr_token_file_rotates(file, token)) {
		RT_ASSERT(
			setenv("TROUPE_TOKEN_FILE", file, 1) == 0 && unsetenv("TROUPE_TOKEN") == 0);
	} else if (endpoint.has_token) {
		RT_ASSERT(setenv("TROUPE_TOKEN", token, 1) == 0);
	}
	return RT_OK;
}

static void endpoint_export_trust(const struct pr_trust *trust)
{
	if (trust->file.path[0] != '\0') {
		/* Leave the CA as a path, so that clients can reread the file if a node's
		 * certificate fails verification. */
		return;
	}
	if (trust->pem.size > 0) {
		char *pem = RT_MUST(strndup((const char *)trust->pem.data, trust->pem.size));
		RT_ASSERT(setenv("TROUPE_CA", pem, 1) == 0);
		free(pem);
	} else if (trust->fingerprint[0] != '\0') {
		RT_ASSERT(setenv("TROUPE_CA", trust->fingerprint, 1) == 0);
	}
}

static bool endpoint_has_tls(const char *urls)
{
	return strcasestr(urls, "tls+tcp") != NULL;
}

/* Establishes trust in a child process, for a process that will fork later. The C library keeps the
 * thread of a name lookup alive for a while, and a forked child would wait for that thread for
 * ever. */
static enum tr_exit endpoint_resolve_apart(const struct tr_options *options, struct pr_trust *trust)
{
	struct {
		enum tr_exit code;
		char fingerprint[RT_TLS_FINGERPRINT];
	} *shared = mmap(
		NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	RT_ASSERT(shared != MAP_FAILED);
	shared->code = TR_UNAVAILABLE;
	pid_t pid = fork();
	if (pid == 0) {
		(void)prctl(PR_SET_PDEATHSIG, SIGKILL);
		enum tr_exit settled = tr_trust_establish(options, trust);
		memcpy(shared->fingerprint, trust->fingerprint, sizeof(shared->fingerprint));
		shared->code = settled;
		_exit(0);
	}
	if (pid < 0) {
		perror("troupe: cannot start a process to check the node's certificate");
	}
	while (pid > 0 && waitpid(pid, NULL, 0) < 0 && errno == EINTR) {
	}
	enum tr_exit code = shared->code;
	memcpy(trust->fingerprint, shared->fingerprint, sizeof(trust->fingerprint));
	munmap(shared, sizeof(*shared));
	return code;
}

static enum tr_exit endpoint_resolve_trust(const struct tr_options *options)
{
	struct rt_errinfo info = {0};
	struct pr_trust trust;
	if (options->endpoint.ca != NULL) {
		RT_ASSERT(setenv("TROUPE_CA", options->endpoint.ca, 1) == 0);
	}
	if (!endpoint_has_tls(options->url)) {
		return TR_DONE;
	}
	const bool saved = options->endpoint.ca == NULL && endpoint.ca_source[0] != '\0';
	if (pr_trust_init(&trust, saved ? endpoint.context.ca : options->endpoint.ca,
		    saved ? endpoint.ca_source : "--ca", &info) != RT_OK) {
		return TR_FAIL(TR_USAGE, "%s", info.text);
	}
	bool forks = (options->command->flags & TR_FLAG_WORK) != 0;
	enum tr_exit code = (forks ? endpoint_resolve_apart : tr_trust_establish)(options, &trust);
	endpoint_export_trust(&trust);
	pr_trust_done(&trust);
	return code;
}

static bool endpoint_calls_a_node(const struct tr_options *options)
{
	const uint64_t flags = options->command->flags;
	bool compares = (flags & TR_FLAG_BENCH) != 0 && options->word_count > 0;
	bool only_checks = (flags & TR_FLAG_LOAD) != 0 && options->dry_run;
	bool makes_data = (flags & TR_FLAG_RESTORE) != 0 && options->backup.only == NULL;
	return (flags & (TR_FLAG_CLIENT | TR_FLAG_WORK)) != 0 && !compares && !makes_data &&
	       !only_checks && options->rehearse.backup == NULL;
}

enum tr_exit tr_endpoint_resolve(struct tr_options *options)
{
	struct rt_errinfo info = {0};
	if (!endpoint_calls_a_node(options)) {
		return TR_DONE;
	}
	const char *rehearsal = rt_text_getenv("TROUPE_REHEARSAL");
	if ((options->command->flags & TR_FLAG_WORK) != 0 && rehearsal[0] != '\0') {
		options->url = rehearsal;
		return TR_DONE;
	}
	/* Without such options, a worker program reads the environment itself, as it does when it
	 * runs alone. It then rereads a token file that has changed. */
	if ((options->command->flags & TR_FLAG_WORK) != 0 && options->up.rest_count > 0 &&
		options->url == NULL && options->endpoint.context == NULL &&
		options->endpoint.data == NULL && options->endpoint.ca == NULL &&
		options->endpoint.token_file == NULL) {
		return TR_DONE;
	}
	if (endpoint_use_context(options, &info) != RT_OK ||
		endpoint_read_token(options, &info) != RT_OK) {
		return TR_FAIL(TR_USAGE, "%s", info.text);
	}
	if (options->endpoint.data == NULL && options->url == NULL) {
		options->url = endpoint_default_url();
	}
	enum tr_exit code = options->url == NULL ? endpoint_data(options) : TR_DONE;
	return code == TR_DONE ? endpoint_resolve_trust(options) : code;
}

void tr_endpoint_learn_ca(const char *pem)
{
	if (pem[0] != '\0' && rt_text_getenv("TROUPE_CA")[0] == '\0') {
		RT_ASSERT(setenv("TROUPE_CA", pem, 1) == 0);
	}
}
/* NOLINTEND(concurrency-mt-unsafe) */

bool tr_endpoint_is_local(const char *url)
{
	const char *slash = strrchr(url, '/');
	return slash != NULL && strcmp(slash + 1, PR_LOCAL_SOCKET) == 0;
}

bool tr_endpoint_needs_auth(const char *url)
{
	return endpoint.has_token || endpoint_has_tls(url) || tr_endpoint_is_local(url);
}

const char *tr_endpoint_advice(int code)
{
	if (endpoint.has_jwt) {
		return code == TROUPE_FORBIDDEN
			       ? "the nodes' --issuers file gives a JWT its permissions, and "
				 "troupe whoami shows them"
			       : "you need a new JWT, for example from troupe login";
	}
	if (code == TROUPE_FORBIDDEN) {
		return "troupe whoami shows this token's permissions; troupe token add creates a "
		       "token with more";
	}
	return endpoint.has_token
		       ? "you need a new token: troupe token list shows whether this token expired "
			 "or was revoked, and troupe token add creates another"
		       : "set TROUPE_TOKEN or --token-file. On a node's machine, troupe token add "
			 "NAME --preset PRESET --data DIR creates a token";
}

const char *tr_endpoint_peer_url(const char *url, const char *named, char out[PR_URL_MAX])
{
	snprintf(out, PR_URL_MAX, "%s", named);
	if (endpoint_has_tls(url)) {
		pr_url_add_tls(out);
	}
	return out;
}

const struct tr_context *tr_endpoint_context(void)
{
	return &endpoint.context;
}

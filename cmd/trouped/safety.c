#include "cmd/trouped/safety.h"

#include <errno.h>
#include <strings.h>

#include "runtime/base/assert.h"

#define PEM_BYTES ((size_t)1 << 20)

rt_err td_safety_derive(struct td_config *config, struct rt_errinfo *info)
{
	struct td_config_safety *safety = &config->safety;
	if (safety->tls != NULL && strcasecmp(safety->tls, "auto") != 0) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "tls: expected auto, found \"%.60s\"", safety->tls);
	}
	if (safety->tls != NULL && safety->certificate != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "tls: auto, or tls-cert; not both at once");
	}
	if (safety->certificate == NULL && (safety->key != NULL || safety->authorities != NULL)) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s: says nothing without tls-cert",
			safety->key != NULL ? "tls-key" : "tls-ca");
	}
	safety->automatic =
		safety->tls != NULL || (safety->invite != NULL && safety->certificate == NULL);
	safety->encrypts = safety->automatic || safety->certificate != NULL;
	safety->lenient = safety->encrypts && config->listen_anywhere;
	safety->required = safety->encrypts && !config->listen_anywhere;
	if (safety->tokens != NULL) {
		safety->required = strcasecmp(safety->tokens, "required") == 0;
		if (!safety->required && strcasecmp(safety->tokens, "optional") != 0) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"tokens: expected required or optional, found \"%.60s\"",
				safety->tokens);
		}
	}
	return RT_OK;
}

/* *out is malloc'd; a path of NULL gives nothing. */
static rt_err safety_read(const char *path, struct rt_bytes *out, struct rt_errinfo *info)
{
	FILE *file = path != NULL ? fopen(path, "re") : NULL;
	if (file == NULL) {
		return path == NULL ? RT_OK
				    : rt_errinfo_set(info, RT_E_IO, "%s: %s", path,
					      strerrordesc_np(errno));
	}
	uint8_t *text = RT_MUST(malloc(PEM_BYTES));
	*out = rt_bytes_of(text, fread(text, 1, PEM_BYTES, file));
	(void)fclose(file);
	return RT_OK;
}

rt_err td_safety_open(const struct td_config *config, struct rt_tls **out, struct rt_errinfo *info)
{
	const struct td_config_safety *safety = &config->safety;
	struct rt_tls_settings settings = {0};
	*out = safety->encrypts ? rt_tls_new() : NULL;
	if (safety->certificate == NULL) {
		return RT_OK;
	}
	rt_err err = safety_read(safety->certificate, &settings.chain, info);
	err = err != RT_OK ? err
			   : safety_read(safety->key != NULL ? safety->key : safety->certificate,
				     &settings.key, info);
	err = err != RT_OK ? err : safety_read(safety->authorities, &settings.trust, info);
	err = err != RT_OK ? err : rt_tls_set(*out, &settings, info);
	rt_bytes_free(settings.chain);
	rt_bytes_free(settings.key);
	rt_bytes_free(settings.trust);
	return err;
}

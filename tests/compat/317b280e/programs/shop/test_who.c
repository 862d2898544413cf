#include <troupe/given.h>

extern const struct troupe_application troupe_application;

int main(void)
{
	struct troupe_test *t = troupe_test_application(&troupe_application);
	troupe_when_request(t, "GET", "/is-shop", NULL);
	troupe_then_response(t, 200, "null");
	troupe_given_caller(t, "shop");
	troupe_when_request(t, "GET", "/is-shop", NULL);
	troupe_then_response(t, 200, "true");
	troupe_test_free(t);
}

#include <string.h>
#include <troupe/application.h>

#include "shop.pb-c.h"

extern const struct troupe_rules order, stock;
extern const struct troupe_application troupe_application;
char *status_after(const ProtobufCMessage *event);

all: module.so relayed.so
%.so: shop.c shop.pb-c.c
	$(CC) -std=c11 -Wall -Wextra -DKIND='"$*"' -s -shared -fPIC -o $@ $^ $$(pkg-config --cflags troupe)
shop.pb-c.c: shop.proto
	protoc-c --c_out=. $<

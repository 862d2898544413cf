CFLAGS = -std=c11 -Wall -Wextra -O2
SOURCES = order.c stock.c shop.c shop.pb-c.c

shop.so: $(SOURCES) shop.h
	$(CC) $(CFLAGS) -shared -fPIC -o $@ $(SOURCES) $$(pkg-config --cflags troupe)
test: test_shop.c $(SOURCES)
	$(CC) $(CFLAGS) -o test_shop $^ $$(pkg-config --cflags --libs troupe-given)
	./test_shop
shop.pb-c.c: shop.proto
	protoc-c --c_out=. $<

CFLAGS = -std=c11 -Wall -Wextra

all: shop.so who.so
%.o: %.c | shop.pb-c.c
	$(CC) $(CFLAGS) -fPIC -c $< $$(pkg-config --cflags troupe)
shop.so: order.o stock.o shop.o shop.pb-c.o
who.so: who.o
shop.so who.so:
	$(CC) -shared -o $@ $^
shop.pb-c.c: shop.proto
	protoc-c --c_out=. $<

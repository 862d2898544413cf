CFLAGS = -std=c11 -Wall -Wextra -Werror
SHOP = order.o stock.o shop.o shop.pb-c.o

all: shop.so who.so client test_shop test_who
%.o: %.c | shop.pb-c.c
	$(CC) $(CFLAGS) -fPIC -c $< $$(pkg-config --cflags troupe)
shop.so: $(SHOP)
who.so: who.o
shop.so who.so:
	$(CC) -shared -o $@ $^
client: client.o
	$(CC) -o $@ $^ $$(pkg-config --libs troupe) -lpthread
test_shop: test_shop.o $(SHOP)
test_who: test_who.o who.o
test_shop test_who:
	$(CC) -o $@ $^ $$(pkg-config --libs troupe-given)
shop.pb-c.c: shop.proto
	protoc-c --c_out=. $<

# shop.so, against the headers that pkg-config finds.
CFLAGS = -std=c11 -Wall -Wextra -fPIC $(shell pkg-config --cflags troupe)
OBJECTS = shop.o order.o stock.o process.o views.o model.o routes.o shop.pb-c.o

shop.so: $(OBJECTS)
	$(CC) -shared -o $@ $(OBJECTS)
$(OBJECTS): shop.h shop.pb-c.h
shop.pb-c.c shop.pb-c.h &: shop.proto
	protoc-c --c_out=. shop.proto

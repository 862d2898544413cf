package io.troupe.internal.consumers;

import io.troupe.Code;
import io.troupe.Stored;
import io.troupe.Subscription;
import io.troupe.TroupeException;
import io.troupe.internal.Arguments;
import io.troupe.internal.Failures;
import io.troupe.internal.model.ConsumerModel;
import io.troupe.internal.wire.Message;
import java.lang.reflect.Method;
import java.net.ConnectException;
import java.net.NoRouteToHostException;
import java.net.UnknownHostException;
import java.util.List;
import java.util.Optional;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/** Passes events to a subscription's methods, and finds the event at which they fail. */
public final class Batches {
    private final ConsumerModel model;
    private final int size;
    private BooleanSupplier mayWrite = () -> true;

    /** An exception, with the event that causes it or null if the store is unreachable. */
    public record Failure(Message event, Throwable error) {}

    public Batches(Object target) {
        Subscription options = ConsumerModel.options(target, Subscription.class);
        model = new ConsumerModel(target, options.value(), options.version(), null);
        size = options.batch();
        Arguments.check(size >= 1 && size <= 2000, "%s: batch: expected 1 to 2000, found %d", model.name(), size);
    }

    public ConsumerModel model() {
        return model;
    }

    /** Makes each further call of a method depend on a condition. */
    void onlyWhile(BooleanSupplier condition) {
        mayWrite = condition;
    }

    int size() {
        return size;
    }

    /** Applies StoredEvents in order. Neighbours with the same method share a call if that takes a list. */
    public Optional<Failure> apply(List<Message> events, Consumer<Throwable> onError) {
        List<Message> wanted =
                events.stream().filter(event -> model.handlerOf(event) != null).toList();
        int end = 0;
        while (end < wanted.size()) {
            int start = end;
            Method handler = model.handlerOf(wanted.get(start));
            int limit = Math.min(wanted.size(), start + (takesList(handler) ? size : 1));
            while (end < limit && model.handlerOf(wanted.get(end)) == handler) {
                end++;
            }
            Optional<Failure> failure = bisect(handler, wanted.subList(start, end), onError);
            if (failure.isPresent()) {
                return failure;
            }
        }
        return Optional.empty();
    }

    private Optional<Failure> bisect(Method handler, List<Message> batch, Consumer<Throwable> onError) {
        if (!mayWrite.getAsBoolean()) {
            return Optional.of(new Failure(null, new IllegalStateException("the worker has lost its session")));
        }
        try {
            List<Stored<Object>> events =
                    batch.stream().map(model.decoder()::decode).toList();
            model.invoke(handler, takesList(handler) ? events : events.get(0), null);
            return Optional.empty();
        } catch (Exception | Error e) {
            onError.accept(e);
            boolean isOutage = Failures.causes(e).anyMatch(Batches::isOutage);
            if (isOutage || batch.size() == 1) {
                return Optional.of(new Failure(isOutage ? null : batch.get(0), e));
            }
            int middle = batch.size() / 2;
            return bisect(handler, batch.subList(0, middle), onError)
                    .or(() -> bisect(handler, batch.subList(middle, batch.size()), onError));
        }
    }

    private static boolean takesList(Method handler) {
        return handler.getParameterTypes()[0] == List.class;
    }

    private static boolean isOutage(Throwable error) {
        return error instanceof ConnectException
                || error instanceof NoRouteToHostException
                || error instanceof UnknownHostException
                || error instanceof TroupeException known && known.code() == Code.UNAVAILABLE;
    }
}

package io.troupe.internal.runs;

import io.troupe.ProcessManager;
import io.troupe.Saga;
import io.troupe.internal.Arguments;
import io.troupe.internal.json.Codec;
import io.troupe.internal.json.Codecs;
import io.troupe.internal.model.ConsumerModel;
import io.troupe.internal.model.EventDecoder;
import io.troupe.internal.wire.Message;
import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.Map;

/** A process manager's methods, the codecs of their results, and its options. */
public record ProcessModel(ConsumerModel consumer, Map<Method, Codec> results, long keepMs, int threads) {
    public static ProcessModel of(Object target) {
        ProcessManager options = ConsumerModel.options(target, ProcessManager.class);
        ConsumerModel consumer = new ConsumerModel(target, options.value(), options.version(), Saga.class);
        Map<Method, Codec> results = new HashMap<>();
        for (Method handler : consumer.handlers()) {
            if (handler.getReturnType() != void.class) {
                results.put(handler, Codecs.MESSAGES.of(handler.getAnnotatedReturnType(), handler));
            }
        }
        long keepMs = options.keep().isEmpty()
                ? 0
                : Arguments.positiveMs("keep", Arguments.duration(options.value() + ": keep", options.keep()));
        return new ProcessModel(consumer, results, keepMs, (int) Arguments.atLeast("threads", options.threads(), 1));
    }

    /** Returns false also for an event that a restore has copied, since that has been handled before. */
    public boolean handles(Message event) {
        return consumer.handlerOf(event) != null
                && !EventDecoder.header(event).by().startsWith("copy:");
    }
}

package io.troupe.internal.model;

import io.troupe.CommandCall;
import io.troupe.QueryCall;
import io.troupe.internal.json.ObjectCodec;

/** Builds calls for generated code, with which it must stay compatible. */
public final class Calls {
    public static final Object OMITTED = ObjectCodec.OMITTED;

    private Calls() {}

    public static <R> CommandCall<R> command(Class<?> aggregate, String name, Object[] arguments) {
        AggregateModel model = AggregateModel.of(aggregate);
        Handler handler = model.handler(name, true);
        return new CommandCall<>(model.name(), name, handler.arguments.encode(arguments), handler.reply);
    }

    public static <R> QueryCall<R> query(Class<?> aggregate, String name, Object[] arguments) {
        AggregateModel model = AggregateModel.of(aggregate);
        Handler handler = model.handler(name, false);
        return new QueryCall<>(model.name(), name, handler.arguments.encode(arguments), handler.reply);
    }

    /** Returns the name of the class that is generated for an aggregate with this binary name. */
    public static String generatedName(String aggregate) {
        int packageEnd = aggregate.lastIndexOf('.') + 1;
        return aggregate.substring(0, packageEnd)
                + aggregate.substring(Math.max(packageEnd, aggregate.lastIndexOf('$') + 1)) + "Commands";
    }
}

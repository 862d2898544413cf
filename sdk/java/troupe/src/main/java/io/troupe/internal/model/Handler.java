package io.troupe.internal.model;

import io.troupe.Command;
import io.troupe.Context;
import io.troupe.Personal;
import io.troupe.Reply;
import io.troupe.internal.Arguments;
import io.troupe.internal.Kotlin;
import io.troupe.internal.Reflection;
import io.troupe.internal.json.Codec;
import io.troupe.internal.json.Codecs;
import io.troupe.internal.json.ObjectCodec;
import java.lang.reflect.AnnotatedType;
import java.lang.reflect.Method;
import java.lang.reflect.Parameter;
import java.util.Arrays;

/** A command or query method, with the codecs of its arguments and its reply. */
public final class Handler {
    final String name;
    final Method method;
    final ObjectCodec arguments;

    /** The codec of the reply, or null if there is none. */
    final Codec reply;

    final boolean isCommand;
    public final boolean isAlone;
    final Command.Entities entities;

    /** Counts calls roughly, without a lock, to sample them. */
    long calls;

    private int contextIndex = -1;

    Handler(Class<?> aggregate, Method method) {
        this.method = method;
        Arguments.check(
                !method.getName().contains("$"), "%s cannot be internal; Kotlin renames it", Reflection.label(method));
        name = Arguments.matching(
                "the name of a command or query",
                Codecs.nameOf(method, Codecs.capitalized(method.getName())),
                Arguments.MESSAGE_NAME);
        Command options = method.getAnnotation(Command.class);
        isCommand = options != null;
        isAlone = !isCommand || options.alone();
        entities = isCommand ? options.on() : Command.Entities.ANY;
        arguments = new ObjectCodec(name, values -> values);
        Parameter[] parameters = method.getParameters();
        for (int i = 0; i < parameters.length; i++) {
            Parameter parameter = parameters[i];
            Arguments.check(
                    !parameter.isAnnotationPresent(Personal.class), "%s: @Personal belongs on an event's field", name);
            int index = contextIndex < 0 ? i : i - 1;
            if (parameter.getType() == Context.class && contextIndex < 0) {
                contextIndex = i;
            } else {
                arguments.add(
                        parameter.isNamePresent() ? parameter.getName() : generatedName(aggregate, i),
                        parameter,
                        () -> Codecs.MESSAGES.of(parameter.getAnnotatedType(), parameter),
                        values -> ((Object[]) values)[index]);
            }
        }
        AnnotatedType result = method.getAnnotatedReturnType();
        if (isCommand) {
            reply = method.getReturnType() == Reply.class
                    ? Codecs.MESSAGES.of(Reflection.argument(result, 0), result, Kotlin.nulls(method).argument(0))
                    : null;
        } else {
            reply = Codecs.MESSAGES.of(result, method);
        }
    }

    private String generatedName(Class<?> aggregate, int index) {
        try {
            Class<?> generated =
                    Class.forName(Calls.generatedName(aggregate.getName()), false, aggregate.getClassLoader());
            for (String line : generated.getAnnotation(ParameterNames.class).value()) {
                String[] words = line.split(" ");
                if (words[0].equals(method.getName()) && words.length == method.getParameterCount() + 1) {
                    return words[index + 1];
                }
            }
            throw new IllegalArgumentException(
                    generated.getName() + " is out of date; compile again with troupe-processor");
        } catch (ClassNotFoundException e) {
            throw new IllegalArgumentException(
                    "the parameters of " + Reflection.label(method) + " have no names; compile with troupe-processor",
                    e);
        }
    }

    Object invoke(Object state, Object[] values, Context context) {
        if (contextIndex < 0) {
            return Reflection.invoke(method, state, values);
        }
        Object[] all = Arrays.copyOf(values, values.length + 1);
        System.arraycopy(values, contextIndex, all, contextIndex + 1, values.length - contextIndex);
        all[contextIndex] = context;
        return Reflection.invoke(method, state, all);
    }
}

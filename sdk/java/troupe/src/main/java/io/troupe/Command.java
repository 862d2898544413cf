package io.troupe;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Marks a method that decides on a command, and does not change the state. Its parameters are the payload's
 * fields, apart from a {@link Context}. It returns an event, an Optional or a List of events, a {@link Timer},
 * an {@link Effect}, {@link Delete}, a {@link Decision} or a {@link Reply}, or it throws {@link Refused}.
 */
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface Command {

    /** Returns the entities that accept the command. The others refuse it. */
    Entities on() default Entities.ANY;

    /** Returns false if the command may only be sent in a transaction with others. */
    boolean alone() default true;

    /** Selects entities by whether they have events. */
    enum Entities {
        ANY,
        NEW,
        EXISTING
    }
}

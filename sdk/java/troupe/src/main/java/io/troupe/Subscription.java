package io.troupe;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Marks a class that writes events into any store. Each {@link On} method takes a {@link Stored} event or a
 * List of them. Events arrive at least once, in each entity's order, and one call at a time.
 */
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
public @interface Subscription {

    /** Returns the name under which the cluster keeps the position. */
    String value();

    /** Returns a number to raise in order to get all events again. */
    int version() default 1;

    /** Returns the most events in one call, up to 2,000. */
    int batch() default 500;
}

package io.troupe;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Marks a void method that applies an event to the state. It takes a record, or a sealed interface of records,
 * and optionally a {@link Context}. It runs again at each replay, so it must depend on nothing else.
 */
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface Evolve {}

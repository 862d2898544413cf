package io.troupe.internal.model;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/** Keeps the names of parameters on a generated class, so that users need not compile with -parameters. */
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
public @interface ParameterNames {
    /** Returns each method's name and those of its parameters, separated by spaces. */
    String[] value();
}

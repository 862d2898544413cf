package io.troupe;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Marks a class as an aggregate. Its fields are an entity's state, its {@link Command} methods decide on
 * events, and its {@link Evolve} methods apply them. The annotation processor writes the typed calls of {@code
 * Order} into {@code OrderCommands}.
 */
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
public @interface Aggregate {

    /** Returns the name under which the events are stored, such as "order". */
    String value();

    /** Returns a number to raise when something other than the code, such as a resource, changes the state. */
    int snapshotVersion() default 1;

    /** Returns the keys of the metadata that are personal data, each in {@link Personal#field}. */
    Personal[] personalMetadata() default {};
}

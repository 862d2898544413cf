package io.troupe.internal;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Marks an aggregate that {@code troupe generate java} wrote, and that another program serves. Users commit
 * generated classes, so these annotations have to stay compatible.
 */
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
public @interface Contract {

    /** Returns the pieces of a Type of work.proto that declares the events. A protobuf type has none. */
    String[] value();

    /** Marks a field that may be missing. Null is not sent, unless the field is nullable too. */
    @Retention(RetentionPolicy.RUNTIME)
    @Target(ElementType.RECORD_COMPONENT)
    @interface Optional {

        /** Returns the default as JSON. Without one, a missing field is read as null. */
        String value() default "";
    }
}

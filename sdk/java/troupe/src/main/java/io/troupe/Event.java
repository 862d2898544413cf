package io.troupe;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/** Sets the options of an event's record. An event without options needs no annotation. */
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
public @interface Event {

    /** Returns the version of new events. {@link Upcast} methods convert the older ones. */
    int version() default 1;

    /** Returns the tags by which readers can select the event. {@link Tagged} adds tags that vary. */
    String[] tags() default {};
}

package io.troupe;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/** Says which events a process manager, projection or subscription gets. */
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
public @interface Follows {

    /** Returns the classes of the aggregates. */
    Class<?>[] value() default {};

    /** Returns the names of aggregates that have no class here. Their events arrive as JsonNode. */
    String[] types() default {};

    /** Returns the tag that an event must have, if any. */
    String tag() default "";

    /** Returns where a new consumer starts: "beginning", "now", or a time such as "2030-01-31T12:00:00Z". */
    String start() default "";

    /** Returns how long a projection or subscription waits for a cause that does not exist, instead of "PT5S". */
    String causeWait() default "";
}

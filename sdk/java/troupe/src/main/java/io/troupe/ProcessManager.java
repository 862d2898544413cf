package io.troupe;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Marks a class as a process manager (saga). Each {@link On} method takes an event and a {@link Saga}, and may
 * return the run's result. All runs share one instance, in many threads, so its fields hold only services.
 */
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
public @interface ProcessManager {

    /** Returns the name under which progress is stored. A new name is a new process manager. */
    String value();

    /** Returns a number to raise in order to follow other events under the same name. */
    int version() default 1;

    /** Returns how long results and failures are kept, such as "P30D". By default that is 1 and 7 days. */
    String keep() default "";

    /** Returns how many attempts of each step may run at once in each worker. */
    int threads() default 32;
}

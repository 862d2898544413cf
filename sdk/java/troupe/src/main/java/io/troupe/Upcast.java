package io.troupe;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/** Marks a static method of an event's record that converts an ObjectNode to that of the next version. */
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface Upcast {

    /** Returns the version that the method takes. */
    int from();

    /** Returns the personal fields of that version. An event with personal data must give them, even if none. */
    Personal[] personal() default @Personal("");
}

package io.troupe;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/** Lets a parameter or a record's component be missing in JSON, as in events from before it was added. */
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.PARAMETER, ElementType.RECORD_COMPONENT})
public @interface Default {
    /** Returns the value as JSON, but text without its quotes: "0", "[]", "null" or "EUR". */
    String value();
}

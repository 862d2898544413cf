package io.troupe;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/** Marks a component of an event as personal data, which {@code troupe erase SUBJECT/ID} replaces. */
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.RECORD_COMPONENT, ElementType.PARAMETER})
public @interface Personal {

    /** Returns the kind of person, such as "customer". */
    String value();

    /**
     * Returns the stored name of the field with the person's id. It is looked up beside the component, then at the top
     * of the entity's latest event that has it, then in the records around the component. "$.who" means only the
     * second, and "../who" one record up. By default the entity's id is the person's.
     */
    String by() default "";

    /** Returns the JSON that replaces the field, so a text or date has quotes. A plain text field needs none. */
    String standIn() default "";

    /** Returns the field's path within {@link Upcast}, or the key of the metadata within {@link Aggregate}. */
    String field() default "";
}

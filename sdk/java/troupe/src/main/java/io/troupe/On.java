package io.troupe;

import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Marks a method of a process manager, projection or subscription that handles events. The type argument of
 * its {@link Stored} parameter selects them: a record, an interface of records, or Object for all. Projections
 * and subscriptions may also handle {@link Deleted} and {@link Changed}.
 */
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface On {}

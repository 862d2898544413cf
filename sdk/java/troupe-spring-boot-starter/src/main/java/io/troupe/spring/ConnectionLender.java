package io.troupe.spring;

import io.troupe.internal.Reflection;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.config.BeanPostProcessor;

/**
 * Makes a DataSource return the projection's connection to a thread that is applying an event. So the writes of
 * any library commit with the position, and go to the shadow tables during a rebuild.
 */
final class ConnectionLender implements BeanPostProcessor {
    private static final ScopedValue<Loan> LOAN = ScopedValue.newInstance();

    /** A connection whose commit is left to the worker. */
    private static final class Loan implements InvocationHandler {
        String pool;
        Connection connection;
        boolean wasRolledBack;

        @Override
        public Object invoke(Object proxy, Method method, Object[] arguments) {
            if (method.getName().equals("rollback") && arguments == null) {
                wasRolledBack = true;
                return null;
            }
            return switch (method.getName()) {
                case "commit", "setAutoCommit", "setReadOnly" -> null;
                case "equals" -> proxy == arguments[0];
                default -> Reflection.invoke(method, connection, arguments);
            };
        }
    }

    static void lend(String pool, Connection connection, Runnable work) {
        Loan loan = new Loan();
        loan.pool = pool;
        loan.connection = connection;
        ScopedValue.where(LOAN, loan).run(work);
        if (loan.wasRolledBack) {
            throw new IllegalStateException("the method has rolled back a transaction and then returned; all its"
                    + " transactions are part of the projection's, so it must throw or succeed as a whole");
        }
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (!(bean instanceof DataSource)) {
            return bean;
        }
        ProxyFactory factory = new ProxyFactory(bean);
        factory.addInterface(Projections.Lending.class);
        int modifiers = bean.getClass().getModifiers();
        factory.setProxyTargetClass(Modifier.isPublic(modifiers) && !Modifier.isFinal(modifiers));
        factory.addAdvice((MethodInterceptor) call -> {
            Loan loan = LOAN.isBound() ? LOAN.get() : null;
            if (loan != null && loan.pool.equals(name) && call.getMethod().getName().equals("getConnection")) {
                return Proxy.newProxyInstance(Loan.class.getClassLoader(), new Class<?>[] {Connection.class}, loan);
            }
            return call.getMethod().getName().equals("troupeBeanName") ? name : call.proceed();
        });
        return factory.getProxy();
    }
}

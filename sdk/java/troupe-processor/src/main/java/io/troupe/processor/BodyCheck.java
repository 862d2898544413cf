package io.troupe.processor;

import com.sun.source.tree.AssignmentTree;
import com.sun.source.tree.ClassTree;
import com.sun.source.tree.CompoundAssignmentTree;
import com.sun.source.tree.ExpressionStatementTree;
import com.sun.source.tree.LambdaExpressionTree;
import com.sun.source.tree.MemberSelectTree;
import com.sun.source.tree.MethodInvocationTree;
import com.sun.source.tree.NewClassTree;
import com.sun.source.tree.Tree;
import com.sun.source.tree.UnaryTree;
import com.sun.source.tree.VariableTree;
import com.sun.source.util.TreePath;
import com.sun.source.util.TreeScanner;
import com.sun.source.util.Trees;
import io.troupe.Client;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import javax.lang.model.element.ExecutableElement;
import javax.lang.model.element.TypeElement;
import javax.lang.model.element.VariableElement;
import javax.lang.model.util.ElementFilter;
import javax.tools.Diagnostic;

/**
 * Finds the plain mistakes in a method's own statements. Bodies have no types yet while processors run, so it
 * goes by names, and leaves whatever is in doubt to the checks at run time. Only javac shows bodies.
 */
final class BodyCheck extends TreeScanner<Void, Void> {
    private static final Pattern VOLATILE =
            Pattern.compile("(java\\.[a-z.]+)?" + "((Instant|Local(Date|Time|DateTime)|(Offset|Zoned)DateTime)\\.now"
                    + "|System\\.currentTimeMillis|UUID\\.randomUUID|Math\\.random"
                    + "|ThreadLocalRandom\\.current|Thread\\.sleep)");
    private static final Pattern MUTATOR =
            Pattern.compile("(add|remove|put|retain|replace|compute|poll|offer)\\w*|clear|merge|set|sort|push|pop");
    private static final Pattern PLAN = Pattern.compile(
            "(Timer\\.(after|at|clear)|Effect\\.(post|request)|Decision\\.of|Reply\\.(of|after))\\(.*", Pattern.DOTALL);

    private final Role role;
    private final Trees trees;
    private final TreePath path;
    private final Map<String, VariableElement> fields = new HashMap<>();
    private final Set<String> locals = new HashSet<>();
    private final Set<String> results = new HashSet<>(Set.of("Refused"));

    enum Role {
        DECIDE,
        EVOLVE,
        SAGA
    }

    private BodyCheck(Role role, Trees trees, TreePath path) {
        this.role = role;
        this.trees = trees;
        this.path = path;
    }

    static void run(Source source, ExecutableElement method, Role role, List<TypeElement> events) {
        Trees trees;
        try {
            trees = Trees.instance(source.environment());
        } catch (IllegalArgumentException anotherCompiler) {
            return;
        }
        TreePath path = trees.getPath(method);
        if (path != null) {
            BodyCheck check = new BodyCheck(role, trees, path);
            ElementFilter.fieldsIn(Source.members((TypeElement) method.getEnclosingElement()))
                    .forEach(field -> check.fields.put(field.getSimpleName().toString(), field));
            events.forEach(event -> check.results.add(event.getSimpleName().toString()));
            check.scan(trees.getTree(method).getParameters(), null);
            check.scan(trees.getTree(method).getBody(), null);
        }
    }

    @Override
    public Void scan(Tree tree, Void unused) {
        // A saga's lambdas are mostly steps, which may do anything.
        if (tree instanceof ClassTree || role == Role.SAGA && tree instanceof LambdaExpressionTree) {
            return null;
        }
        if (tree instanceof VariableTree variable) {
            locals.add(variable.getName().toString());
        } else if (tree instanceof AssignmentTree assignment) {
            checkChange(assignment.getVariable());
        } else if (tree instanceof CompoundAssignmentTree assignment) {
            checkChange(assignment.getVariable());
        } else if (tree instanceof UnaryTree unary && unary.getKind().name().endsWith("CREMENT")) {
            checkChange(unary.getExpression());
        } else if (tree instanceof MethodInvocationTree call) {
            checkCall(call);
        } else if (tree instanceof ExpressionStatementTree statement) {
            checkDropped(statement.getExpression());
        } else if (tree instanceof NewClassTree creation
                && role == Role.EVOLVE
                && creation.getIdentifier().toString().equals("Refused")) {
            report(tree, "a stored event cannot be refused; check this in the command");
        }
        return super.scan(tree, null);
    }

    private void checkCall(MethodInvocationTree call) {
        String name = call.getMethodSelect().toString();
        for (Tree argument : call.getArguments()) {
            if (role == Role.SAGA && name.endsWith(".startBranch") && argument instanceof LambdaExpressionTree branch) {
                scan(branch.getBody(), null);
            }
        }
        if (role != Role.DECIDE && VOLATILE.matcher(name).matches()) {
            report(
                    call,
                    name + " would differ in a replay; use "
                            + (role == Role.SAGA
                                    ? "a step, saga.now() or saga.sleep()"
                                    : "a field of the event, or Context.time()"));
        }
        if (role == Role.SAGA
                && call.getMethodSelect() instanceof MemberSelectTree select
                && fieldOf(select.getExpression()) != null
                && Source.is(fieldOf(select.getExpression()).asType(), Client.class)) {
            report(call, "each replay would repeat " + name + "; use saga.send, or call it in a step");
        }
        if (role == Role.EVOLVE && name.matches("(Refused\\.)?require")) {
            report(call, "a stored event cannot be refused; check this in the command");
        }
        if (role != Role.SAGA
                && call.getMethodSelect() instanceof MemberSelectTree select
                && MUTATOR.matcher(select.getIdentifier()).matches()) {
            VariableElement field = fieldOf(select.getExpression());
            if (field != null && field.asType().toString().matches("java\\.util\\.\\w*(List|Set|Map|Queue|Deque)<.*")) {
                checkChange(select.getExpression());
            }
        }
    }

    private void checkChange(Tree target) {
        VariableElement field = fieldOf(target);
        if (field == null) {
            return;
        }
        if (role == Role.SAGA) {
            report(target, "all runs share the field " + field + "; use a local variable");
        } else if (Source.isStatic(field)) {
            report(target, "all entities share the static field " + field + ", and it is not stored");
        } else if (role == Role.DECIDE) {
            report(target, "only @Evolve may change " + field + "; return an event");
        }
    }

    private void checkDropped(Tree value) {
        if (value instanceof NewClassTree creation
                        && results.contains(creation.getIdentifier().toString().replaceAll(".*\\.", ""))
                || PLAN.matcher(value.toString()).matches()) {
            report(value, "this value is dropped, so it has no effect; is a return or throw missing?");
        } else if (value instanceof MethodInvocationTree call) {
            String name = call.getMethodSelect().toString();
            if (name.matches("[A-Z]\\w*Commands\\.\\w+")) {
                report(value, "this command is built but never sent");
            } else if (role == Role.SAGA && name.matches("\\w+\\.start(Sleep|Wait)")) {
                report(value, "nothing waits for this; write sleep or waitFor");
            }
        }
    }

    private VariableElement fieldOf(Tree tree) {
        String name = tree.toString();
        return locals.contains(name) ? null : fields.get(name.replaceFirst("^this\\.", ""));
    }

    private void report(Tree where, String message) {
        trees.printMessage(Diagnostic.Kind.ERROR, message, where, path.getCompilationUnit());
    }
}

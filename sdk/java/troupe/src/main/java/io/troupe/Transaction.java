package io.troupe;

import io.troupe.internal.Arguments;
import io.troupe.internal.json.Codec;
import io.troupe.internal.json.Mismatch;
import io.troupe.internal.wire.Answer;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Call;
import io.troupe.internal.wire.Message;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.IntStream;

/** Encodes commands as the built-in command "$Together", and decodes its response. One command goes alone. */
final class Transaction {
    private static final Comparator<Part<?>> ORDER = Comparator.<Part<?>, String>comparing(
                    part -> part.command().type())
            .thenComparing(part -> Buffer.utf8(part.id()), Arrays::compareUnsigned);

    final Part<?> first;
    private final List<Part<?>> parts;

    Transaction(List<? extends Part<?>> given) {
        parts = List.copyOf(given);
        if (!isSingle()) {
            Arguments.check(
                    !parts.isEmpty() && parts.size() <= 8, "together: expected 1 to 8 parts, found %d", parts.size());
            Set<String> entities = new HashSet<>();
            for (Part<?> part : parts) {
                Arguments.check(
                        entities.add(part.entity()), "together: two parts are for %s; merge them", part.entity());
                Arguments.check(!part.command().name().startsWith("$"), "together: an effect cannot be a part");
            }
        }
        first = isSingle() ? parts.get(0) : Collections.min(parts, ORDER);
    }

    boolean isSingle() {
        return parts.size() == 1;
    }

    boolean isJson() {
        return isSingle() && !name().equals("$Effect");
    }

    String name() {
        return isSingle() ? first.command().name() : "$Together";
    }

    byte[] payload() {
        if (isSingle()) {
            return first.command().payload();
        }
        Buffer batch = new Buffer();
        for (Part<?> part : parts) {
            CommandCall<?> command = part.command();
            Buffer call =
                    new Buffer().text(2, command.type()).text(3, part.id()).text(4, command.name());
            batch.message(
                    1,
                    call.bytes(5, command.payload()).number(7, expected(part)).flag(9, true));
        }
        return batch.toArray();
    }

    Call call() {
        Call call = new Call(Call.Kind.COMMAND, first.command().type(), first.id(), name(), payload());
        call.fields().flag(9, isJson()).number(7, isSingle() ? expected(first) : 0);
        return call.routed();
    }

    private static long expected(Part<?> part) {
        return part.expected() == null ? 0 : part.expected() + 1;
    }

    List<Sent<?>> results(Answer answer, String commandId) {
        if (answer.code() != Code.OK) {
            throw failure(answer, commandId);
        }
        if (isSingle()) {
            return List.of(sent(first, answer, commandId));
        }
        List<Message> answers = answer.message().messages(1);
        return IntStream.range(0, parts.size())
                .<Sent<?>>mapToObj(i -> sent(parts.get(i), new Answer(answers.get(i)), commandId))
                .toList();
    }

    private TroupeException failure(Answer answer, String commandId) {
        boolean namesPart = !isSingle() && answer.message().has(1);
        Answer own = namesPart ? new Answer(answer.message().message(1)) : answer;
        TroupeException error =
                answer.code() == Code.REFUSED ? Refused.parse(answer.error(), own.payload()) : answer.exception();
        error.seq = own.seq();
        error.commandId = commandId;
        error.failedPart = namesPart ? parts.get(own.fields().integer(1)) : isSingle() ? first : null;
        return error;
    }

    private static Sent<?> sent(Part<?> part, Answer answer, String commandId) {
        Codec codec = part.command().replyCodec();
        byte[] reply = answer.payload();
        try {
            return new Sent<>(
                    codec == null || reply.length == 0 ? null : codec.decode(reply, false),
                    answer.seq(),
                    answer.fields().integer(9),
                    answer.position(),
                    answer.fields().has(11),
                    commandId);
        } catch (Mismatch e) {
            throw new IllegalStateException(
                    part.command().name() + " has taken effect, but its reply cannot be read: " + e.getMessage(), e);
        }
    }
}

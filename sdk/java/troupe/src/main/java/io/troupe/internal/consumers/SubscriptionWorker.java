package io.troupe.internal.consumers;

import io.troupe.Code;
import io.troupe.TroupeException;
import io.troupe.internal.Failures;
import io.troupe.internal.model.EventDecoder;
import io.troupe.internal.wire.Buffer;
import io.troupe.internal.wire.Message;
import io.troupe.internal.worker.Settings;
import java.util.ArrayList;
import java.util.List;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Runs a subscription, whose position the cluster keeps. */
public final class SubscriptionWorker extends DeliverySession {
    private static final Logger LOG = LoggerFactory.getLogger(SubscriptionWorker.class);

    private final Batches batches;
    private final Failures failures = new Failures(LOG);

    public SubscriptionWorker(Batches batches, Settings settings) {
        super(batches.model(), settings);
        this.batches = batches;
        batches.onlyWhile(this::holdsDelivery);
    }

    @Override
    protected Message enter(Buffer fields) {
        Message joined = join(fields.flag(27, true).number(28, batches.size()));
        if (!joined.has(2)) {
            throw new TroupeException(Code.BAD_REQUEST, "subscriptions need nodes of version 0.14.0 or later");
        }
        return joined;
    }

    @Override
    protected void polled(boolean caughtUp, String gone) {
        warn(gone.isEmpty() ? "" : gone + "; empty its store, and run troupe projection rebuild");
    }

    @Override
    protected Buffer deliver(Message delivery) {
        List<Message> all = delivery.message(2).messages(1);
        List<Message> events = new ArrayList<>(all);
        for (Message park : delivery.messages(6)) {
            Message skipped = all.get(park.integer(1));
            events.remove(skipped);
            warn("skips " + EventDecoder.header(skipped) + ", as an operator asked");
        }
        Batches.Failure failure = batches.apply(events, error -> failures.log(name() + " will retry", error))
                .orElse(null);
        if (failure == null) {
            return new Buffer();
        }
        String why = Failures.describe(failure.error());
        return failure.event() == null
                ? failed("cannot reach its store: " + why, -1)
                : failed("fails at " + EventDecoder.header(failure.event()) + ": " + why, all.indexOf(failure.event()));
    }
}

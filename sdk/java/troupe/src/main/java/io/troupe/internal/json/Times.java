package io.troupe.internal.json;

import java.time.Duration;
import java.time.LocalDate;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.util.Locale;
import java.util.regex.Pattern;

/** The ISO 8601 texts of times and durations. They end at microseconds, which every package can read. */
final class Times {
    static final String DATE = "(?!0000)\\d{4}-\\d\\d-\\d\\d";
    static final String CLOCK = "\\d\\d:\\d\\d(:\\d\\d([.,]\\d{1,6}0*)?)?";
    static final String MOMENT = DATE + "[T ]" + CLOCK + "(Z|[+-]\\d\\d(\\d\\d|:\\d\\d(:\\d\\d)?)?)";
    static final String SPAN = "-?P(?=.)(\\d{1,9}D)?(T(?=.)(\\d{1,9}H)?(\\d{1,9}M)?(\\d{1,12}(\\.\\d{1,6}0*)?S)?)?";
    private static final Pattern NANOSECONDS = Pattern.compile("(?<=[.,]\\d{6})\\d+");

    private Times() {}

    /** Cuts off the digits that .NET and Go add, because a stored event must be read. */
    static String withoutNanoseconds(String text) {
        return NANOSECONDS.matcher(text).replaceFirst("");
    }

    static OffsetDateTime parse(String given) {
        String text = given.toUpperCase(Locale.ROOT).replace(',', '.');
        int zone = Math.max(text.indexOf('Z'), Math.max(text.indexOf('+'), text.lastIndexOf('-')));
        return OffsetDateTime.of(
                LocalDate.parse(text.substring(0, 10)),
                LocalTime.parse(text.substring(11, zone)),
                ZoneOffset.of(text.substring(zone)));
    }

    static String moment(OffsetDateTime time) {
        return time.toLocalDate() + "T" + clock(time.toLocalTime())
                + time.getOffset().getId().replace("Z", "+00:00");
    }

    static String clock(LocalTime time) {
        int micros = micros(time.getNano());
        return time.withNano(0)
                + (time.getSecond() == 0 ? ":00" : "")
                + (micros == 0 ? "" : "." + Integer.toString(1_000_000 + micros).substring(1));
    }

    static String span(Duration value) {
        micros(value.getNano());
        long days = value.abs().toDays();
        Duration rest = value.abs().minusDays(days);
        return (value.isNegative() ? "-P" : "P")
                + (days > 0 ? days + "D" : "")
                + (days > 0 && rest.isZero() ? "" : rest.toString().substring(1));
    }

    private static int micros(int nanos) {
        if (nanos % 1000 != 0) {
            throw new Mismatch("has nanoseconds, which would be lost; write truncatedTo(ChronoUnit.MICROS)");
        }
        return nanos / 1000;
    }
}

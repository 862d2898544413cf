package io.troupe.internal.json;

import java.math.BigDecimal;
import java.math.MathContext;
import java.net.URI;
import java.time.DateTimeException;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.util.Base64;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.Map;
import java.util.UUID;
import java.util.function.BiConsumer;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonToken;
import tools.jackson.databind.node.ObjectNode;

/** The codecs of numbers, booleans, and the values that are written as text. */
final class Scalars {
    static final Codec TEXT = new Scalar("string", "", Scalars::readText, (value, out) -> out.quoted((String) value));
    static final Codec LONG = new Scalar("int64", "", Scalars::readLong, Scalars::writeInteger);
    static final Codec INT = new Scalar("int32", "", Scalars::readInt, Scalars::writeInteger);
    static final Map<Class<?>, Codec> BY_CLASS = new HashMap<>();
    private static final long SAFE = 1L << 53;
    private static final Pattern DIGITS = Pattern.compile("-?\\d{1,19}");

    static {
        Codec bool = new Scalar("bool", "", Scalars::readBoolean, (value, out) -> out.literal(value.toString()));
        Codec real = new Scalar(
                "double",
                "",
                Scalars::readDouble,
                (value, out) -> out.literal(Double.toString(checkFinite((Double) value))));
        BY_CLASS.putAll(Map.of(long.class, LONG, Long.class, LONG, int.class, INT, Integer.class, INT));
        BY_CLASS.putAll(Map.of(boolean.class, bool, Boolean.class, bool, double.class, real, Double.class, real));
        BY_CLASS.put(String.class, TEXT);
        add(
                byte[].class,
                "",
                "base64",
                "[\\w+/-]*={0,2}",
                text -> Base64.getDecoder().decode(text.replace('-', '+').replace('_', '/')),
                Base64.getEncoder()::encodeToString);
        add(
                BigDecimal.class,
                "decimal",
                "a decimal such as \"12.50\"",
                "[+-]?(\\d+(\\.\\d*)?|\\.\\d+)(E[+-]?\\d{1,4})?",
                BigDecimal::new,
                BigDecimal::toString);
        add(UUID.class, "uuid", "a UUID", "[\\dA-F]{8}(-?[\\dA-F]{4}){3}-?[\\dA-F]{12}", Scalars::uuid, UUID::toString);
        add(URI.class, "uri", "an absolute URI", "[a-z][a-z\\d+.-]*:\\S+", URI::create, URI::toString);
        add(
                LocalDate.class,
                "date",
                "a date such as \"2030-01-31\"",
                Times.DATE,
                LocalDate::parse,
                LocalDate::toString);
        add(LocalTime.class, "time", "a time of day such as \"09:30:00\"", Times.CLOCK, LocalTime::parse, Times::clock);
        add(Duration.class, "duration", "a duration such as \"P1DT2H30M\"", Times.SPAN, Duration::parse, Times::span);
        String moment = "a time with its offset, to microseconds at most, such as \"2030-01-31T12:00:00Z\"";
        add(OffsetDateTime.class, "date-time", moment, Times.MOMENT, Times::parse, Times::moment);
        add(
                Instant.class,
                "date-time",
                moment,
                Times.MOMENT,
                text -> Times.parse(text).toInstant(),
                time -> Times.moment(time.atOffset(ZoneOffset.UTC)));
    }

    private Scalars() {}

    private interface Reader {
        Object read(Input in);
    }

    private static final class Scalar extends Codec {
        private final String type;
        private final String format;
        private final Reader reader;
        private final BiConsumer<Object, Output> writer;

        Scalar(String type, String format, Reader reader, BiConsumer<Object, Output> writer) {
            this.type = type;
            this.format = format;
            this.reader = reader;
            this.writer = writer;
        }

        @Override
        Object read(Input in) {
            return reader.read(in);
        }

        @Override
        void write(Object value, Output out) {
            writer.accept(value, out);
        }

        @Override
        boolean isText() {
            return type.equals("string") || type.equals("bytes");
        }

        @Override
        public ObjectNode declare(Schema schema) {
            return format.isEmpty() ? field(type) : field(type).put("format", format);
        }
    }

    private static <T> void add(
            Class<T> type,
            String format,
            String what,
            String regex,
            Function<String, T> parse,
            Function<T, String> print) {
        Predicate<String> fits =
                Pattern.compile(regex, Pattern.CASE_INSENSITIVE).asMatchPredicate();
        Reader reader = in -> {
            if (type != BigDecimal.class || !in.token().isNumeric()) {
                in.expect(JsonToken.VALUE_STRING, what);
            }
            String given = in.parser().getString().strip();
            String text = !in.strict() && format.equals("date-time") ? Times.withoutNanoseconds(given) : given;
            if (!fits.test(text)) {
                throw in.expected(what);
            }
            try {
                return parse.apply(text);
            } catch (IllegalArgumentException | DateTimeException e) {
                throw in.expected(what);
            }
        };
        BY_CLASS.put(type, new Scalar(type == byte[].class ? "bytes" : "string", format, reader, (value, out) -> {
            String text = print.apply(type.cast(value));
            if (!fits.test(text)) {
                throw new Mismatch("expected " + what + ", found " + text);
            }
            out.quoted(text);
        }));
    }

    private static UUID uuid(String text) {
        String digits = text.replace("-", "");
        return new UUID(HexFormat.fromHexDigitsToLong(digits, 0, 16), HexFormat.fromHexDigitsToLong(digits, 16, 32));
    }

    private static String readText(Input in) {
        in.expect(JsonToken.VALUE_STRING, "text");
        return in.parser().getString();
    }

    private static boolean readBoolean(Input in) {
        if (!in.token().isBoolean()) {
            throw in.expected("true or false");
        }
        return in.token() == JsonToken.VALUE_TRUE;
    }

    private static long readLong(Input in) {
        JsonParser parser = in.parser();
        if (in.token() == JsonToken.VALUE_NUMBER_INT && parser.getNumberType() != JsonParser.NumberType.BIG_INTEGER) {
            return parser.getLongValue();
        }
        // From 2^53 on, a number with a point or an exponent may be a rounded float.
        boolean isExact = in.token() == JsonToken.VALUE_NUMBER_FLOAT
                ? Math.abs(Double.parseDouble(parser.getString())) < SAFE
                : DIGITS.matcher(parser.getString()).matches();
        if (!isExact) {
            throw in.expected("an integer of 64 bits, in plain digits from 2^53 on");
        }
        try {
            return new BigDecimal(parser.getString()).longValueExact();
        } catch (ArithmeticException | NumberFormatException e) {
            throw in.expected("an integer of 64 bits");
        }
    }

    private static int readInt(Input in) {
        long value = readLong(in);
        if (value != (int) value) {
            throw in.expected("an integer of 32 bits");
        }
        return (int) value;
    }

    private static void writeInteger(Object value, Output out) {
        long number = ((Number) value).longValue();
        if (number >= -SAFE && number <= SAFE) {
            out.literal(Long.toString(number));
        } else {
            out.quoted(Long.toString(number));
        }
    }

    private static double readDouble(Input in) {
        String text = in.parser().getString();
        double value = in.token().isNumeric() ? Double.parseDouble(text) : Double.NaN;
        boolean fits = Double.isFinite(value) && (value != 0 || !text.matches("[-0.]*[1-9].*"));
        if (fits && in.token() == JsonToken.VALUE_NUMBER_INT && Math.abs(value) >= SAFE) {
            // JavaScript pads the shortest digits of a large float with zeros.
            BigDecimal given = new BigDecimal(text).stripTrailingZeros();
            fits = new BigDecimal(value)
                            .round(new MathContext(given.precision()))
                            .compareTo(given)
                    == 0;
        }
        if (!fits) {
            throw in.expected("a finite number that a double can hold");
        }
        return value;
    }

    static double checkFinite(double value) {
        if (!Double.isFinite(value)) {
            throw new Mismatch("expected a finite number, found " + value);
        }
        return value;
    }
}

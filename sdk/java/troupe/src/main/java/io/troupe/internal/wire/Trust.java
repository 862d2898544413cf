package io.troupe.internal.wire;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.troupe.internal.Arguments;
import io.troupe.internal.Environment;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.MessageDigest;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509ExtendedTrustManager;

/**
 * Verifies a node's chain and host name against the JVM's CAs, CAs in PEM, or the CA with a given fingerprint.
 */
final class Trust extends X509ExtendedTrustManager {
    private final String fingerprint;
    private final List<Certificate> authorities = new ArrayList<>();

    Trust(String given) {
        try {
            boolean isInline = given.isEmpty()
                    || given.contains("-----BEGIN")
                    || !fingerprintIn(given).isEmpty();
            String text = isInline ? given : Environment.trim(Files.readString(Path.of(given)));
            fingerprint = fingerprintIn(text);
            if (!given.isEmpty() && fingerprint.isEmpty()) {
                authorities.addAll(CertificateFactory.getInstance("X.509")
                        .generateCertificates(new ByteArrayInputStream(text.getBytes(UTF_8))));
                Arguments.check(!authorities.isEmpty(), "the CA file %s has no certificate", given);
            }
        } catch (IOException | CertificateException e) {
            throw new IllegalArgumentException("expected a PEM file or a SHA-256 fingerprint as the CA: " + e, e);
        }
    }

    private static String fingerprintIn(String text) {
        String digits = text.toLowerCase(Locale.ROOT).replaceAll("^sha-?256( fingerprint=)?|[: ]", "");
        return digits.matches("[0-9a-f]{64}") ? digits : "";
    }

    Socket secure(Socket plain, Address node) throws IOException {
        try {
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(null, new TrustManager[] {this}, null);
            SSLSocket socket =
                    (SSLSocket) context.getSocketFactory().createSocket(plain, node.host(), node.port(), true);
            SSLParameters parameters = socket.getSSLParameters();
            parameters.setEndpointIdentificationAlgorithm("HTTPS");
            socket.setSSLParameters(parameters);
            socket.startHandshake();
            return socket;
        } catch (GeneralSecurityException e) {
            throw new SSLException(e);
        }
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String authType, Socket socket)
            throws CertificateException {
        try {
            KeyStore anchors = KeyStore.getInstance(KeyStore.getDefaultType());
            anchors.load(null, null);
            for (Certificate authority : authorities) {
                anchors.setCertificateEntry("ca" + anchors.size(), authority);
            }
            for (Certificate shown : chain) {
                byte[] hash = MessageDigest.getInstance("SHA-256").digest(shown.getEncoded());
                if (HexFormat.of().formatHex(hash).equals(fingerprint)) {
                    anchors.setCertificateEntry("pinned", shown);
                }
            }
            if (!fingerprint.isEmpty() && anchors.size() == 0) {
                throw new CertificateException("the node's CA does not have the fingerprint sha256:" + fingerprint);
            }
            TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
            factory.init(anchors.size() == 0 ? null : anchors);
            ((X509ExtendedTrustManager) factory.getTrustManagers()[0]).checkServerTrusted(chain, authType, socket);
        } catch (GeneralSecurityException | IOException e) {
            throw new CertificateException(
                    "not trusted: " + e.getMessage() + "; TROUPE_CA must name the cluster's CA", e);
        }
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String authType, SSLEngine engine) {
        throw new UnsupportedOperationException();
    }

    @Override
    public void checkServerTrusted(X509Certificate[] chain, String authType) {
        throw new UnsupportedOperationException();
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String authType, Socket socket) {
        throw new UnsupportedOperationException();
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String authType, SSLEngine engine) {
        throw new UnsupportedOperationException();
    }

    @Override
    public void checkClientTrusted(X509Certificate[] chain, String authType) {
        throw new UnsupportedOperationException();
    }

    @Override
    public X509Certificate[] getAcceptedIssuers() {
        return new X509Certificate[0];
    }
}

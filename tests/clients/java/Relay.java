// Makes the requests of relay_session.py with java.net.http.
//
// usage: java Relay.java

import java.io.BufferedReader;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

final class Relay {
  static Certificate certificate(Path path) throws Exception {
    try (InputStream file = Files.newInputStream(path)) {
      return CertificateFactory.getInstance("X.509").generateCertificate(file);
    }
  }

  /** Loads the certificates of run_session.py --secure. */
  static SSLContext tls(Path directory) throws Exception {
    byte[] key =
        Base64.getMimeDecoder().decode(Files.readString(directory.resolve("guest.key")).replaceAll("-----.*-----", ""));
    char[] password = "unused".toCharArray();
    KeyStore store = KeyStore.getInstance("PKCS12");
    store.load(null, null);
    store.setCertificateEntry("members", certificate(directory.resolve("members.pem")));
    store.setKeyEntry("guest", KeyFactory.getInstance("EC").generatePrivate(new PKCS8EncodedKeySpec(key)), password,
        new Certificate[] {certificate(directory.resolve("guest.pem"))});
    KeyManagerFactory own = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
    own.init(store, password);
    TrustManagerFactory trusted = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    trusted.init(store);
    SSLContext context = SSLContext.getInstance("TLS");
    context.init(own.getKeyManagers(), trusted.getTrustManagers(), null);
    return context;
  }

  /** Returns the HTTP status, or an error. */
  static Object post(HttpClient client, String id, String url, String token, String body) {
    HttpRequest.Builder request =
        HttpRequest.newBuilder(URI.create(url)).POST(HttpRequest.BodyPublishers.ofString(body));
    if (!token.isEmpty()) {
      request.header("Authorization", token);
    }
    try {
      var response = client.send(request.build(), HttpResponse.BodyHandlers.ofLines());
      System.out.println(id + " version " + (response.version() == HttpClient.Version.HTTP_2 ? 2 : 1));
      response.body().forEach(line -> System.out.println(id + " line " + line));
      return response.statusCode();
    } catch (Exception error) {
      return error;
    }
  }

  public static void main(String[] arguments) throws Exception {
    String secure = System.getenv().getOrDefault("SESSION_CERTIFICATES", "");
    SSLContext context = secure.isEmpty() ? SSLContext.getDefault() : tls(Path.of(secure));
    HttpClient client = HttpClient.newBuilder().sslContext(context).build();
    System.out.println("ready");
    new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8)).lines().forEach(line -> {
      String[] words = line.split(" ", 4);
      new Thread(() -> System.out.println(words[0] + " end " + post(client, words[0], words[1], words[2], words[3])))
          .start();
    });
    System.exit(0);
  }

  private Relay() {}
}

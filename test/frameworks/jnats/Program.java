import io.nats.client.Connection;
import io.nats.client.ConnectionListener;
import io.nats.client.ConsumeOptions;
import io.nats.client.ConsumerContext;
import io.nats.client.JetStreamApiException;
import io.nats.client.JetStreamStatusCheckedException;
import io.nats.client.Message;
import io.nats.client.Nats;
import io.nats.client.Options;
import io.nats.client.OrderedConsumerContext;
import io.nats.client.StreamContext;
import io.nats.client.api.AckPolicy;
import io.nats.client.api.ConsumerConfiguration;
import io.nats.client.api.OrderedConsumerConfiguration;
import io.nats.client.api.StreamConfiguration;
import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** Applications that use jnats with its default settings. See ../doc.go. */
public class Program {
  public static void main(String[] args) throws Exception {
    String scenario = args[0];
    Options options = Options.builder().server(args[1]).sslContext(tls(Path.of(args[2]))).build();
    // On a busy machine, a JVM's first TLS handshake can take longer than the connection timeout of 2 s.
    Connection connection = Nats.connectReconnectOnConnect(options);
    connection.addConnectionListener((ignored, event) -> {
      if (event == ConnectionListener.Events.RECONNECTED) {
        System.out.println("reconnected");
      }
    });
    StreamContext orders = connection.getStreamContext("orders");
    switch (scenario) {
      case "jnats-durable" -> {
        ConsumerContext consumer = orders.createOrUpdateConsumer(ConsumerConfiguration.builder().durable(scenario).build());
        consumer.consume(message -> {
          print(message);
          message.ack();
        });
      }
      case "jnats-ordered" -> orders.createOrderedConsumer(new OrderedConsumerConfiguration()).consume(Program::print);
      case "jnats-next" -> nextForever(orders.createOrderedConsumer(new OrderedConsumerConfiguration()));
      case "jnats-explicit" -> consumeSlowly(orders, scenario, AckPolicy.Explicit, 1);
      case "jnats-all" -> consumeSlowly(orders, scenario, AckPolicy.All, 5);
      case "jnats-local" -> {
        connection.jetStreamManagement().addStream(StreamConfiguration.builder().name(scenario).build());
        consumeSlowly(orders, scenario, AckPolicy.Explicit, 1);
      }
      default -> throw new IllegalArgumentException("unknown scenario " + scenario);
    }
    Thread.currentThread().join();
  }

  /** Acknowledges every nth message after 3 s. With a small batch, several pull requests are soon waiting. */
  static void consumeSlowly(StreamContext stream, String name, AckPolicy policy, int nth) throws IOException, JetStreamApiException {
    ConsumerConfiguration config = ConsumerConfiguration.builder().durable(name).ackPolicy(policy).ackWait(10_000).build();
    Executor later = CompletableFuture.delayedExecutor(3, TimeUnit.SECONDS);
    AtomicInteger count = new AtomicInteger();
    stream.createOrUpdateConsumer(config).consume(ConsumeOptions.builder().batchSize(20).build(), message -> {
      print(message);
      if (count.incrementAndGet() % nth == 0) {
        later.execute(message::ack);
      }
    });
  }

  /** Each call of next creates a consumer that starts after the highest stream sequence so far. */
  static void nextForever(OrderedConsumerContext consumer) throws InterruptedException {
    while (true) {
      try {
        Message message = consumer.next();
        if (message != null) {
          print(message);
        }
      } catch (IOException | IllegalStateException | JetStreamApiException | JetStreamStatusCheckedException e) {
        System.err.println("next: " + e);
        Thread.sleep(250);
      }
    }
  }

  static void print(Message message) {
    System.out.println("received " + new String(message.getData(), StandardCharsets.UTF_8));
  }

  /** Loads the PEM files of a client's directory. */
  static SSLContext tls(Path directory) throws Exception {
    String encoded = Files.readString(directory.resolve("client.key")).replaceAll("-----.*-----", "");
    PrivateKey key = KeyFactory.getInstance("EC").generatePrivate(new PKCS8EncodedKeySpec(Base64.getMimeDecoder().decode(encoded)));
    char[] password = new char[0];
    KeyStore store = KeyStore.getInstance("JKS");
    store.load(null, null);
    store.setKeyEntry("client", key, password, new Certificate[] {certificate(directory.resolve("client.crt"))});
    store.setCertificateEntry("ca", certificate(directory.resolve("ca.crt")));

    KeyManagerFactory keys = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
    keys.init(store, password);
    TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    trust.init(store);
    SSLContext context = SSLContext.getInstance("TLS");
    context.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
    return context;
  }

  static Certificate certificate(Path file) throws Exception {
    try (InputStream in = Files.newInputStream(file)) {
      return CertificateFactory.getInstance("X.509").generateCertificate(in);
    }
  }
}

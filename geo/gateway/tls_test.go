package gateway_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo/gateway"
	"geomq/internal/testkit/must"
)

// identity is a self-signed certificate for 127.0.0.1.
type identity struct {
	cert, key string // files
	pair      tls.Certificate
	pool      *x509.CertPool
}

func newIdentity(t *testing.T) identity {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "gateway test"}, NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, DNSNames: []string{"localhost"}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	i := identity{cert: filepath.Join(t.TempDir(), "cert.pem"), key: filepath.Join(t.TempDir(), "key.pem"), pool: x509.NewCertPool()}
	write := func(file, kind string, bytes []byte) {
		if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: bytes}), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(i.cert, "CERTIFICATE", der)
	write(i.key, "EC PRIVATE KEY", secret)
	if i.pair, err = tls.LoadX509KeyPair(i.cert, i.key); err != nil {
		t.Fatal(err)
	}
	i.pool.AddCert(i.pair.Leaf)
	return i
}

// block returns the tls block of a server configuration.
func (i identity) block(more string) string {
	return fmt.Sprintf("tls {cert_file: %q, key_file: %q, ca_file: %q, timeout: 5, %s}\n", i.cert, i.key, i.cert, more)
}

func (i identity) trusted() nats.Option { return nats.Secure(&tls.Config{RootCAs: i.pool}) }

// works checks that nc receives its own message.
func works(t *testing.T, nc *nats.Conn) {
	t.Helper()
	sub, err := nc.SubscribeSync("echo")
	if err != nil {
		t.Fatal(err)
	}
	if err := nc.Publish("echo", []byte("hello")); err != nil {
		t.Fatal(err)
	}
	if _, err := sub.NextMsg(10 * time.Second); err != nil {
		t.Fatal(err)
	}
}

func TestTLSPassesThrough(t *testing.T) {
	t.Parallel()
	i := newIdentity(t)
	g := startGateway(t, gateway.Config{}, backendOf("a", startServer(t, i.block(""))))
	works(t, connect(t, g.Addr(), i.trusted()))
	if _, err := nats.Connect("nats://"+g.Addr(), nats.Secure(&tls.Config{RootCAs: x509.NewCertPool()})); err == nil {
		t.Error("a client that trusts no CA connected")
	}
}

func TestMutualTLSPassesThrough(t *testing.T) {
	t.Parallel()
	i := newIdentity(t)
	g := startGateway(t, gateway.Config{}, backendOf("a", startServer(t, i.block("verify: true"))))
	works(t, connect(t, g.Addr(), i.trusted(), nats.ClientCert(i.cert, i.key)))
	if _, err := nats.Connect("nats://"+g.Addr(), i.trusted()); err == nil {
		t.Error("a client without a certificate was accepted")
	}
}

func TestTLSHandshakeFirstPassesThrough(t *testing.T) {
	t.Parallel()
	i := newIdentity(t)
	s := startServer(t, i.block("handshake_first: true"))
	g := startGateway(t, gateway.Config{TLS: gateway.TLS{HandshakeFirst: true}}, backendOf("a", s))
	works(t, connect(t, g.Addr(), i.trusted(), nats.TLSHandshakeFirst()))
	s.Shutdown()
	must.Eventually(t, 5*time.Second, func() error { return g.are(gateway.StateDead, "a") })
}

func TestTLSTermination(t *testing.T) {
	t.Parallel()
	for name, first := range map[string]bool{"after the greeting": false, "from the first byte on": true} {
		t.Run(name, func(t *testing.T) {
			i := newIdentity(t)
			s := startServer(t, "")
			g := startGateway(t, gateway.Config{
				HandshakeTimeout: must.Bound(500 * time.Millisecond),
				TLS:              gateway.TLS{Server: &tls.Config{Certificates: []tls.Certificate{i.pair}}, HandshakeFirst: first},
			}, backendOf("a", s))
			options := []nats.Option{i.trusted()}
			if first {
				options = append(options, nats.TLSHandshakeFirst())
			}
			nc := connect(t, g.Addr(), options...)
			works(t, nc)
			if found := nc.DiscoveredServers(); len(found) > 1 {
				t.Errorf("the client discovered %v", found)
			}
			conn, r := dialRaw(t, g.Addr())
			_, _ = io.WriteString(conn, "CONNECT {}\r\nPING\r\n") // the gateway may close the connection first
			ended(t, r)
			must.Eventually(t, 5*time.Second, func() error {
				if n := g.row("a").Closed[gateway.CauseHandshake] + g.Status().Closed[gateway.CauseHandshake]; n != 1 {
					return fmt.Errorf("a plaintext client: %d rejections", n)
				}
				return nil
			})
		})
	}
}

func TestTLSTerminationWithBackendTLS(t *testing.T) {
	t.Parallel()
	front, back := newIdentity(t), newIdentity(t)
	s := startServer(t, back.block("verify: true"))
	g := startGateway(t, gateway.Config{TLS: gateway.TLS{
		Server:  &tls.Config{Certificates: []tls.Certificate{front.pair}},
		Backend: &tls.Config{RootCAs: back.pool, Certificates: []tls.Certificate{back.pair}},
	}}, backendOf("a", s))
	works(t, connect(t, g.Addr(), front.trusted()))
}

// With optional TLS, the gateway accepts both kinds of clients, and uses TLS with backends that require it.
func TestOptionalTLS(t *testing.T) {
	t.Parallel()
	i := newIdentity(t)
	for name, conf := range map[string]string{"a plaintext backend": "", "a backend that wants TLS": i.block("verify: true")} {
		t.Run(name, func(t *testing.T) {
			g := startGateway(t, gateway.Config{TLS: gateway.TLS{
				Server:   &tls.Config{Certificates: []tls.Certificate{i.pair}},
				Backend:  &tls.Config{RootCAs: i.pool, Certificates: []tls.Certificate{i.pair}},
				Optional: true,
			}}, backendOf("a", startServer(t, conf)))
			works(t, connect(t, g.Addr()))
			secure := connect(t, g.Addr(), i.trusted())
			works(t, secure)
			if _, err := secure.TLSConnectionState(); err != nil {
				t.Errorf("a client that requested TLS has a plaintext connection: %v", err)
			}
		})
	}
}

// nats.go ignores the addresses in an INFO that precedes TLS. It waits for the INFO that follows the first PONG, for
// as long as its connect timeout.
func TestGreetingIsRepeatedInsideTLS(t *testing.T) {
	t.Parallel()
	const timeout = 20 * time.Second
	i := newIdentity(t)
	g := startGateway(t, gateway.Config{
		Advertise: []string{"gateway.test:4222"},
		TLS:       gateway.TLS{Server: &tls.Config{Certificates: []tls.Certificate{i.pair}}},
	}, backendOf("a", startServer(t, "")))

	began := time.Now()
	nc := connect(t, g.Addr(), i.trusted(), nats.Timeout(timeout))
	if took := time.Since(began); took >= timeout {
		t.Errorf("connecting took %s", took)
	}
	if found := fmt.Sprint(nc.DiscoveredServers()); !strings.Contains(found, "gateway.test:4222") {
		t.Errorf("the client discovered %s", found)
	}
	works(t, nc)
}

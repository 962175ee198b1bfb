package certs

import (
	"crypto/tls"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// create returns an identity for hosts, signed by the CA in dir.
func create(t *testing.T, dir, name string, hosts ...string) (*Identity, Files) {
	t.Helper()
	files, err := Create(dir, name, hosts)
	if err != nil {
		t.Fatal(err)
	}
	id, err := Load(files)
	if err != nil {
		t.Fatal(err)
	}
	return id, files
}

// connect performs a TLS handshake on loopback. denied is the server's error.
func connect(t *testing.T, server, client *tls.Config) (state tls.ConnectionState, err, denied error) {
	t.Helper()
	listener, err := tls.Listen("tcp", "127.0.0.1:0", server)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	serverErr := make(chan error, 1)
	go func() {
		conn, err := listener.Accept()
		if err == nil {
			defer conn.Close()
			err = conn.(*tls.Conn).Handshake()
		}
		serverErr <- err
	}()
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "tcp", listener.Addr().String(), client)
	if err != nil {
		return state, err, <-serverErr
	}
	defer conn.Close()
	return conn.ConnectionState(), nil, <-serverErr
}

// Windows editors add a byte order mark.
func TestLoadAcceptsBOMAndCRLF(t *testing.T) {
	_, files := create(t, t.TempDir(), "node", "127.0.0.1")
	for _, file := range []string{files.Cert, files.Key, files.CA} {
		text, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(file, []byte("\ufeff"+strings.ReplaceAll(string(text), "\n", "\r\n")), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	id, err := Load(files)
	if err != nil {
		t.Fatal(err)
	}
	if faults := id.Faults("127.0.0.1"); len(faults) > 0 {
		t.Error(faults)
	}
}

func TestClientAuthPolicies(t *testing.T) {
	dir := t.TempDir()
	node, files := create(t, dir, "node", "127.0.0.1")
	app, _ := create(t, dir, "app")
	untrusted, _ := create(t, t.TempDir(), "app", "127.0.0.1")
	nobody, err := Load(Files{CA: files.CA})
	if err != nil {
		t.Fatal(err)
	}
	elsewhere, _ := create(t, dir, "elsewhere", "elsewhere.example.com")
	for _, one := range []struct {
		name          string
		server        *tls.Config
		client        *tls.Config
		fails, denied bool
	}{
		{"a known client", node.Server(RequireClientCert), app.Client(), false, false},
		{"a client without a certificate", node.Server(RequireClientCert), nobody.Client(), false, true},
		{"no certificate, none requested", node.Server(NoClientCert), nobody.Client(), false, false},
		{"no certificate, optional", node.Server(Known), nobody.Client(), false, false},
		{"a server with another CA", untrusted.Server(NoClientCert), app.Client(), true, true},
		{"a server at another host", elsewhere.Server(RequireClientCert), app.Client(), true, true},
		{"itself, at any address", elsewhere.Server(RequireClientCert), elsewhere.Self(), false, false},
	} {
		_, err, denied := connect(t, one.server, one.client)
		if (err != nil) != one.fails || (denied != nil) != one.denied {
			t.Errorf("%s: client error %v, server error %v", one.name, err, denied)
		}
	}
}

// During a rotation, the certificate and key briefly do not match.
func TestCertificateIsReloaded(t *testing.T) {
	dir := t.TempDir()
	node, files := create(t, dir, "node", "127.0.0.1")
	_, next := create(t, dir, "next", "127.0.0.1")
	serial := func() string {
		state, err, denied := connect(t, node.Server(RequireClientCert), node.Client())
		if err != nil || denied != nil {
			t.Fatal(err, denied)
		}
		return state.PeerCertificates[0].SerialNumber.String()
	}
	before := serial()
	replace := func(with, file string) {
		if err := os.Rename(with, file); err != nil {
			t.Fatal(err)
		}
	}
	later := time.Now().Add(time.Hour) // mtime may have one-second resolution
	if err := os.Chtimes(next.Cert, later, later); err != nil {
		t.Fatal(err)
	}
	replace(next.Cert, files.Cert)
	if serial() != before {
		t.Error("a certificate is presented without its key")
	}
	replace(next.Key, files.Key)
	if serial() == before {
		t.Error("the new certificate is not presented")
	}
}

func TestCreateDoesNotOverwrite(t *testing.T) {
	dir := t.TempDir()
	create(t, dir, "node", "127.0.0.1")
	if _, err := Create(dir, "node", nil); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a second certificate of one name: %v", err)
	}
	for _, files := range []Files{
		{CA: filepath.Join(dir, "node.key")}, {CA: filepath.Join(dir, "none")},
		{Cert: filepath.Join(dir, "node.crt"), Key: filepath.Join(dir, "ca.key")},
	} {
		if _, err := Load(files); !errors.Is(err, ErrFiles) {
			t.Errorf("%+v: %v", files, err)
		}
	}
}

package certs

import (
	"crypto/tls"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

// replace overwrites a certificate and key with another pair.
func replace(t *testing.T, with, files Files) {
	t.Helper()
	later := time.Now().Add(time.Hour) // mtime may have one-second resolution
	for from, to := range map[string]string{with.Key: files.Key, with.Cert: files.Cert} {
		text, err := os.ReadFile(from)
		if err == nil {
			err = os.WriteFile(to, text, 0o600)
		}
		if err == nil {
			err = os.Chtimes(to, later, later)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// The current certificate stays in use until a valid replacement appears.
func TestInvalidReplacementIsRejected(t *testing.T) {
	dir := t.TempDir()
	node, files := create(t, dir, "node", "127.0.0.1", "node.example.com")
	in := node.certificate()
	expired, err := CreateFor(dir, "expired", []string{"127.0.0.1", "node.example.com"}, -time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	_, elsewhere := create(t, dir, "elsewhere", "127.0.0.1", "elsewhere.example.com")
	_, foreign := create(t, t.TempDir(), "node", "127.0.0.1", "node.example.com")
	_, better := create(t, dir, "better", "127.0.0.1", "node.example.com", "more.example.com")
	torn := Files{Cert: better.Cert, Key: elsewhere.Key}
	for name, one := range map[string]struct {
		files Files
		why   string
	}{
		"expired":          {expired, "it expired on"},
		"for another host": {elsewhere, "it is not valid for node.example.com"},
		"another CA":       {foreign, "it is not signed by any CA in ca.crt"},
		"mismatched key":   {torn, "private key does not match"},
	} {
		replace(t, one.files, files)
		if node.certificate() != in {
			t.Errorf("%s: it is presented", name)
		}
		if state := node.State(); state.Refused == nil || !strings.Contains(state.Refused.Error(), one.why) || !state.Until.Equal(in.Leaf.NotAfter) {
			t.Errorf("%s: %+v", name, state)
		}
	}
	replace(t, better, files)
	if node.certificate() == in || node.State().Refused != nil {
		t.Errorf("a valid replacement is not loaded: %+v", node.State())
	}
}

func TestFaults(t *testing.T) {
	dir := t.TempDir()
	files, err := CreateFor(dir, "old", []string{"127.0.0.1"}, -time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	untrusted, _ := create(t, t.TempDir(), "untrusted", "127.0.0.1")
	untrusted.files.CA = files.CA
	foreign, err := Load(untrusted.files)
	if err != nil {
		t.Fatal(err)
	}
	old, err := Load(files)
	if err != nil {
		t.Fatal(err)
	}
	good, _ := create(t, dir, "good", "127.0.0.1", "*.example.com")
	for _, one := range []struct {
		id    *Identity
		hosts []string
		want  int
	}{
		{good, []string{"127.0.0.1", "a.example.com"}, 0}, {good, []string{"127.0.0.2", "example.com"}, 2},
		{old, []string{"127.0.0.1"}, 1}, {old, []string{"b"}, 2}, {foreign, nil, 1},
	} {
		if faults := one.id.Faults(one.hosts...); len(faults) != one.want {
			t.Errorf("%s for %v: %v", one.id.files.Cert, one.hosts, faults)
		}
	}
}

// The listener serves TLS and plaintext clients, even while another client is idle.
func TestListenerAcceptsTLSAndPlaintext(t *testing.T) {
	node, _ := create(t, t.TempDir(), "node", "127.0.0.1")
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	both := NewDualListener(plain, node.Server(RequireClientCert))
	served := make(chan struct{})
	go func() {
		defer close(served)
		for {
			conn, err := both.Accept()
			if err != nil {
				return
			}
			_, _ = io.CopyN(conn, conn, 5) // a rejected client fails in the handshake
			conn.Close()
		}
	}()
	silent, err := net.Dial("tcp", plain.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	for name, dial := range map[string]func() (net.Conn, error){
		"plaintext": func() (net.Conn, error) { return net.Dial("tcp", plain.Addr().String()) },
		"over TLS":  func() (net.Conn, error) { return tls.Dial("tcp", plain.Addr().String(), node.Client()) },
	} {
		conn, err := dial()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write([]byte("hello")); err != nil {
			t.Fatal(err)
		}
		if answer, err := io.ReadAll(conn); string(answer) != "hello" {
			t.Errorf("%s: %q, %v", name, answer, err)
		}
		conn.Close()
	}
	both.Close()
	<-served
}

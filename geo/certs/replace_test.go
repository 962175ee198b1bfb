package certs

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit/must"
)

// site is a CA's directory, and a node and a client with their own copies of the CA file.
type site struct {
	t            *testing.T
	ca           string
	node, client Files
}

func newSite(t *testing.T) *site {
	s := &site{t: t, ca: t.TempDir(), node: In(t.TempDir(), "node"), client: In(t.TempDir(), "client")}
	must.NoError(s.t, Issue(s.ca, s.node, Bearer{Name: "node", Hosts: []string{"127.0.0.1"}, Region: "us", Life: time.Hour}))
	must.NoError(s.t, Issue(s.ca, s.client, Bearer{Name: "client", Life: time.Hour}))
	return s
}

func (s *site) load(files Files) *Identity {
	s.t.Helper()
	id, err := Load(files)
	must.NoError(s.t, err)
	return id
}

func (s *site) read(file string) []byte {
	s.t.Helper()
	text, err := os.ReadFile(file)
	must.NoError(s.t, err)
	return text
}

func (s *site) files() []string {
	return []string{s.node.Cert, s.node.CA, s.client.Cert, s.client.CA}
}

// step runs a step on the given files, as a new process would. It returns the phase before it.
func (s *site) step(n int, files []string) Phase {
	s.t.Helper()
	r, err := OpenReplacement(s.ca, files)
	must.NoError(s.t, err)
	phase := r.Phase()
	switch n {
	case 0:
		_, err = r.Trust()
	case 1:
		_, err = r.Issue(time.Hour)
	case 2:
		_, err = r.Finish()
	}
	must.NoError(s.t, err)
	return phase
}

// checkConnects checks a handshake in which both sides verify each other.
func (s *site) checkConnects(when string, server, client *tls.Config) {
	s.t.Helper()
	if _, err, denied := connect(s.t, server, Current(client)); err != nil || denied != nil {
		s.t.Fatalf("%s: the client reports %v, and the server %v", when, err, denied)
	}
}

// The files of a step reach the node and the client one at a time.
func TestRunningPeersConnectThroughoutCAReplacement(t *testing.T) {
	s := newSite(t)
	node, client := s.load(s.node), s.load(s.client)
	server, dialer := node.Server(RequireClientCert), ForRegion(client.Client(), "us")
	oldClient := &tls.Config{Certificates: []tls.Certificate{*client.certificate()}}
	for range 2 {
		before := node.Authorities()
		for n := range 3 {
			for end := 1; end <= len(s.files()); end++ {
				if n == 2 && end < len(s.files()) {
					continue // Finish would record its completion
				}
				s.step(n, s.files()[:end])
				s.checkConnects("during the replacement", server, dialer)
			}
		}
		after := node.Authorities()
		if after.Trusts(before.Issuer) || after.Trusted != after.Issuer || after != client.Authorities() || node.State().Refused != nil {
			t.Errorf("the node had %+v and has %+v, %+v", before, after, node.State())
		}
	}
	if node.CheckRegion("eu") == nil {
		t.Error("the certificate has lost its region")
	}

	oldClient.RootCAs = Current(dialer).RootCAs
	oldClient.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &oldClient.Certificates[0], nil }
	if _, _, denied := connect(t, server, oldClient); denied == nil {
		t.Error("the node still accepts a certificate from the old CA")
	}
	wrongHost := Current(dialer)
	wrongHost.ServerName = "127.0.0.2"
	if _, err, _ := connect(t, server, wrongHost); err == nil {
		t.Error("the client accepts a certificate for another address")
	}
}

// A process that opens no connection during a replacement sees all steps at once.
func TestIdleDialersLoadTheNewCA(t *testing.T) {
	s := newSite(t)
	client := s.load(s.client)
	transport := &http.Transport{DialTLSContext: DialTLS(client.Client(), time.Minute)}
	defer transport.CloseIdleConnections()
	natsCAs := CurrentCAs(client.Client())
	for n := range 3 {
		s.step(n, s.files())
	}

	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Listener = tls.NewListener(server.Listener, s.load(s.node).Server(RequireClientCert))
	server.Start()
	defer server.Close()
	request, err := http.NewRequestWithContext(context.Background(), http.MethodGet, "https://"+server.Listener.Addr().(*net.TCPAddr).String(), nil)
	must.NoError(s.t, err)
	response, err := transport.RoundTrip(request)
	must.NoError(s.t, err)
	response.Body.Close()

	if roots, err := natsCAs(); err != nil || !roots.Equal(s.load(s.node).current().roots) {
		t.Errorf("nats.go would reconnect with the old CA: %v", err)
	}
}

func TestUnusableCAFileIsNotLoaded(t *testing.T) {
	s := newSite(t)
	node, client := s.load(s.node), s.load(s.client)
	server := node.Server(RequireClientCert)
	good := s.read(s.node.CA)
	for why, text := range map[string][]byte{
		"holds no certificate":             good[:len(good)/2],
		"no longer has the CA of node.crt": s.read(newSite(t).node.CA),
	} {
		must.NoError(s.t, rewrite(s.node.CA, text))
		s.checkConnects(why, server, client.Client())
		if refused := node.State().Refused; refused == nil || !strings.Contains(refused.Error(), why) {
			t.Errorf("the node reports %v, want %q", refused, why)
		}
	}
	must.NoError(s.t, rewrite(s.node.CA, good))
	must.NoError(s.t, node.State().Refused)
}

// Steps are repeated, also after the following one.
func TestReplacementRecordsItsPhase(t *testing.T) {
	s := newSite(t)
	// Trust was killed between its two files.
	must.NoError(s.t, os.WriteFile(filepath.Join(s.ca, oldCAFile), s.read(s.node.CA), 0o600))
	var phases []Phase
	for _, n := range []int{0, 0, 1, 0, 1, 2, 2, 1, 0, 0} {
		phases = append(phases, s.step(n, s.files()))
	}
	want := []Phase{NotStarted, Trusting, Trusting, Issuing, Issuing, Issuing, Finished, Finished, Finished, Trusting}
	if !slices.Equal(phases, want) {
		t.Errorf("the phases were %v, want %v", phases, want)
	}
	if cas, err := readCertificates(s.node.CA); err != nil || len(cas) != 2 {
		t.Errorf("the CA file has %d CAs: %v", len(cas), err)
	}
	if info, err := os.Stat(filepath.Join(s.ca, newCAFile)); err != nil || info.Mode() != 0o600 {
		t.Errorf("the new CA's key is not private: %v, %v", info, err)
	}
}

func TestReplacementKeepsOtherContent(t *testing.T) {
	s := newSite(t)
	old := s.read(s.node.CA)
	partner := append([]byte("# a partner\n"), s.read(newSite(t).node.CA)...)
	must.NoError(s.t, rewrite(s.node.CA, slices.Concat(partner, old)))
	must.NoError(s.t, rewrite(s.node.Cert, slices.Concat(s.read(s.node.Cert), old)))
	elsewhere, err := Create(s.ca, "elsewhere", nil)
	must.NoError(s.t, err)

	s.step(0, s.files())
	s.step(1, s.files())
	_, err = Renew(s.ca, elsewhere.Cert, nil, time.Hour)
	must.NoError(s.t, err)
	late, err := Create(s.ca, "late", nil)
	must.NoError(s.t, err)
	s.step(2, s.files())

	next := s.read(In(s.ca, caName).Cert)
	if !bytes.Equal(s.read(s.node.CA), slices.Concat(partner, next)) || !bytes.HasSuffix(s.read(s.node.Cert), next) || bytes.Equal(old, next) {
		t.Errorf("the node has these files:\n%s\n%s", s.read(s.node.CA), s.read(s.node.Cert))
	}
	for _, files := range []Files{elsewhere, late} {
		s.checkConnects(files.Cert, s.load(s.node).Server(RequireClientCert), s.load(files).Client())
	}
}

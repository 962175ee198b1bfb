package apiserver

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/serving"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit/must"
)

// Besides the common name of a verified certificate, a test's request can have one of these transports.
const (
	plaintext     = "plaintext"
	noCertificate = "TLS without a certificate"
)

// requestOver returns a request as the server receives it.
func requestOver(transport, path string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "http://127.0.0.1"+path, nil)
	if transport == plaintext {
		return r
	}
	r.TLS = &tls.ConnectionState{}
	if transport != noCertificate {
		r.TLS.VerifiedChains = [][]*x509.Certificate{{{Subject: pkix.Name{CommonName: transport}}}}
	}
	return r
}

func responseOf(s *Server, r *http.Request) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	s.http.Handler.ServeHTTP(response, r)
	return response
}

func TestOnlyPlaintextLoopbackAndInsecureAreOpen(t *testing.T) {
	for _, c := range []struct {
		transport                          string
		remote, insecure, verify, wantOpen bool
	}{
		{transport: plaintext, wantOpen: true},
		{transport: plaintext, remote: true},
		{transport: plaintext, remote: true, insecure: true, wantOpen: true},
		{transport: noCertificate},
		{transport: noCertificate, remote: true, insecure: true, wantOpen: true},
		{transport: noCertificate, insecure: true, verify: true},
		{transport: "billing"},
		{transport: "billing", verify: true},
		{transport: "billing", remote: true, insecure: true},
	} {
		for _, policy := range []string{"no file", "allow", "refuse"} {
			cfg := configOf(orders("us-east", 5))
			cfg.Insecure, cfg.Verify = c.insecure, c.verify
			if policy != "no file" {
				newTestUsers(t, policy == "refuse", allRoles).configure(&cfg)
			}
			s := must.Get(New(cfg))(t)
			if c.remote {
				s.listener = remoteListener{s.listener}
			}
			for _, path := range []string{api.Prefix + "status", "/metrics", "/debug/pprof/heap"} {
				response := responseOf(s, requestOver(c.transport, path))
				if open := response.Code == http.StatusOK; open != (c.wantOpen && policy != "refuse") {
					t.Errorf("%+v, users: %s: %s returned %d", c, policy, path, response.Code)
				}
			}
			s.Close()
		}
	}
}

// talkative is a node that names a log wherever a readiness response has room for it.
type talkative struct{ *node }

func (talkative) Brakes() []gateway.Throttle {
	return []gateway.Throttle{{Topic: "ORDERS.>", Hold: time.Second}}
}

func (talkative) Report(bool) *serving.Report {
	return &serving.Report{Logs: map[geo.LogName]serving.Log{"ORDERS": {}}}
}

func TestNamesRequireARole(t *testing.T) {
	file := newTestUsers(t, false, allRoles)
	ready, closed := orders("us-east", 5), orders("us-east", 5)
	closed.ready = errors.New("ORDERS@us-east is recovering")
	cfg := configOf(closed)
	file.configure(&cfg)
	monitor := must.Get(NewMonitor(cfg, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "the stream ORDERS@us-east is not current", http.StatusServiceUnavailable)
	})))(t)
	defer monitor.Close()
	readyServer, closedServer := serve(t, talkative{ready}, file.configure), serve(t, talkative{closed}, file.configure)
	for _, c := range []struct {
		server *Server
		path   string
		status int // for a caller without a role, or 0 if it is refused
	}{
		{readyServer, "/metrics", 0},
		{readyServer, "/readyz?logs=true", 0},
		{readyServer, "/readyz", http.StatusOK},
		{closedServer, "/readyz", http.StatusServiceUnavailable},
		{closedServer, "/readyz?gateway=true", http.StatusServiceUnavailable},
		{monitor, "/healthz", http.StatusServiceUnavailable},
	} {
		for _, who := range []string{noCertificate, "billing", "app", "viewer"} {
			response := responseOf(c.server, requestOver(who, c.path))
			text := fmt.Sprint(response.Header(), response.Body)
			if strings.Contains(text, "ORDERS") != (who == "viewer") {
				t.Errorf("%s for %s: %d %.200s", c.path, who, response.Code, text)
			}
			if c.status != 0 && response.Code != c.status {
				t.Errorf("%s for %s: got %d, want %d", c.path, who, response.Code, c.status)
			}
		}
	}
}

// While users_file is added node by node, a node that has none forwards the subject of its caller's certificate.
func TestForwardedSubjectHasTheRoleOfItsUser(t *testing.T) {
	file := newTestUsers(t, false, allRoles)
	s := serve(t, orders("us-east", 5), file.configure, func(cfg *Config) { cfg.Verify = true })
	for by, want := range map[string]bool{"CN=root": true, "CN=viewer": false, "CN=billing": false, "anonymous at 10.0.0.9": false} {
		r := httptest.NewRequest(http.MethodPost, api.PathOf(purge.Verb()), nil)
		r.Header.Set(api.UserHeader, by)
		must.NoError(t, apiclient.Login{Secret: s.cfg.secrets()[0]}.Authorize(r))
		a, err := s.authenticate(httptest.NewRecorder(), r)
		if purges := err == nil && a.role == allRoles["root"]; purges != want {
			t.Errorf("%s is %+v: %v", by, a, err)
		}
	}
}

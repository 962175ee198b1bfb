package apiclient

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"geomq/internal/testkit/must"
)

// The request is large, so the client is still writing it when the server rejects the connection.
func TestRejectedCertificateIsReportedIfTheWriteFails(t *testing.T) {
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	roots := x509.NewCertPool()
	roots.AddCert(s.Certificate())
	c := must.Get(NewSecureClient(s.URL, &tls.Config{RootCAs: roots}))(t)
	defer c.Close()

	body := strings.Repeat("x", 1<<20)
	for range 20 {
		request := must.Get(http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL, strings.NewReader(body)))(t)
		_, err := c.send(request)
		if err == nil || !strings.Contains(err.Error(), "rejected the client certificate") {
			t.Fatalf("got %v, want a rejected certificate", err)
		}
	}
}

package certs

import (
	"errors"
	"slices"
	"testing"
)

// Each certificate error in a server's log is recorded once. Other lines are ignored.
func TestRejectionsAreParsedFromServerLogs(t *testing.T) {
	const unknown = "TLS handshake error: tls: failed to verify certificate: x509: certificate signed by unknown authority (CN=app SHA-256: 00ff)"
	var id Identity
	for line, matches := range map[string]bool{
		"127.0.0.1:4222 - cid:5 - " + unknown:     true,
		"[2001:db8::1]:4222 - cid:6 - " + unknown: true,
		"http: TLS handshake error from 10.0.0.7:51234: tls: failed to verify certificate: x509: certificate has expired or is not yet valid: current time 2026-01-02T00:00:00Z is after 2026-01-01T00:00:00Z":  true,
		"http: TLS handshake error from 10.0.0.8:51234: tls: failed to verify certificate: x509: certificate has expired or is not yet valid: current time 2026-01-02T00:00:00Z is before 2026-01-03T00:00:00Z": true,
		"10.0.0.9:4222 - cid:5 - TLS handshake error: tls: client didn't provide a certificate":                                                                                                                 true,
		"http: TLS handshake error from 10.0.0.7:51234: EOF":                                false,
		"10.0.0.7:4222 - cid:5 - TLS handshake error: remote error: tls: bad certificate":   false,
		"http: panic serving 10.0.0.7:51234: x509: certificate signed by unknown authority": false,
	} {
		for range 2 {
			if id.ObserveLogLine(line) != matches {
				t.Errorf("ObserveLogLine returned %v: %s", !matches, line)
			}
		}
	}
	if id.Refused("10.0.0.7:4222", errors.New("dial tcp: connection refused")) {
		t.Error("a network error is recorded as a rejected certificate")
	}
	rejected := id.Rejections()
	for _, s := range []Rejection{
		{"127.0.0.1", "its certificate is not signed by a CA in tls.ca (CN=app)"},
		{"2001:db8::1", "its certificate is not signed by a CA in tls.ca (CN=app)"},
		{"10.0.0.7", "its certificate has expired"},
		{"10.0.0.8", "its certificate is not valid yet, or the clock of one side is wrong"},
		{"10.0.0.9", "it presented no certificate"},
	} {
		if !slices.Contains(rejected, s) {
			t.Errorf("%+v is missing in %+v", s, rejected)
		}
	}
	if len(rejected) != 5 || len(id.Rejections()) != 0 {
		t.Errorf("%+v, and more", rejected)
	}
	if (*Identity)(nil).ObserveLogLine("127.0.0.1:1 - " + unknown) {
		t.Error("a server without TLS refuses certificates")
	}
}

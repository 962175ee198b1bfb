package api

import (
	"fmt"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/certs"
)

// certificateNotice is how long before expiry a warning is reported.
const certificateNotice = 30 * 24 * time.Hour

// Certificate describes a node's TLS certificate.
type Certificate struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	File   string     `json:"file"`
	// Until is the earliest expiry of the certificate and the CAs it depends on.
	Until time.Time `json:"until"`
	// Refused explains why a newer certificate in File, or a newer CA file, was not loaded.
	Refused string `json:"refused,omitempty"`
	// Authorities are the CAs that the node has loaded.
	Authorities certs.Authorities `json:"authorities,omitzero"`
	// Optional means that the node also accepts plaintext connections. Clear lists the brokers that its links reach in
	// plaintext, with the reasons.
	Optional bool     `json:"optional,omitempty"`
	Clear    []string `json:"clear,omitempty"`
}

// Problem describes a problem with the certificate itself, or returns "".
func (c *Certificate) Problem(now time.Time) string {
	const remedy = "replace it with a new one for the same hosts; no restart is needed"
	who := fmt.Sprintf("the certificate of %s/%s", c.Region, c.Node)
	date := c.Until.UTC().Format(time.DateOnly)
	var parts []string
	switch {
	case CertificateExpired(c, now):
		parts = append(parts, fmt.Sprintf("%s expired on %s, so other nodes reject the node; %s", who, date, remedy))
	case c.Until.Sub(now) < certificateNotice:
		parts = append(parts, fmt.Sprintf("%s expires on %s, after which other nodes will reject the node; %s", who, date, remedy))
	}
	if c.Refused != "" {
		parts = append(parts, fmt.Sprintf("%s was not reloaded: %s", who, c.Refused))
	}
	return strings.Join(parts, "; ")
}

// CertificateExpired reports whether c is no longer valid at the given time.
func CertificateExpired(c *Certificate, now time.Time) bool { return !c.Until.After(now) }

package users

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
)

// Forwarded is a gateway's statement about a client whose TLS connection it terminated. The gateway sends it in the
// field proxy_sig of the client's CONNECT, so that the broker does not mistake the gateway's certificate for the client's.
type Forwarded struct {
	// Subject is that of the client's verified certificate, or empty if the client presented none.
	Subject string
	// Trusted reports that a node of the deployment signed the statement for this connection. Any client can send an
	// unsigned statement, so it must add no rights unless its sender is a user with ForwardsLogins.
	Trusted bool
}

// Forward encodes the statement for the connection whose INFO has the given nonce. It is unsigned if secret is nil.
func Forward(subject, nonce string, secret []byte) string {
	text := base64.RawURLEncoding.EncodeToString([]byte(subject)) + "."
	if secret == nil {
		return text
	}
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "geomq gateway 1: %q %q", subject, nonce)
	return text + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// ParseForwarded decodes the result of Forward, and checks its signature against each secret. Malformed text is untrusted.
func ParseForwarded(text, nonce string, secrets [][]byte) Forwarded {
	encoded, _, _ := strings.Cut(text, ".")
	subject, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		return Forwarded{}
	}
	signedWith := func(secret []byte) bool {
		return len(secret) > 0 && hmac.Equal([]byte(text), []byte(Forward(string(subject), nonce, secret)))
	}
	return Forwarded{Subject: string(subject), Trusted: nonce != "" && slices.ContainsFunc(secrets, signedWith)}
}

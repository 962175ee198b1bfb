package certs

import (
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Rejection is a peer that was rejected because of its certificate.
type Rejection struct {
	// Host is the peer's address.
	Host string
	// Why is the reason, as a clause. It is stable across repeated rejections.
	Why string
}

// maxRejections limits the rejections recorded between two calls of Rejections.
const maxRejections = 100

// rejections holds the rejected peers that have not been reported yet. The zero value is ready to use.
type rejections struct {
	mu    sync.Mutex // guards peers
	peers []Rejection
}

// Refused records that the peer at address was rejected with err. If err is not a certificate error, it records nothing
// and returns false.
func (id *Identity) Refused(address string, err error) bool {
	why := reason(err.Error())
	if why == "" {
		return false
	}
	host, _, failed := net.SplitHostPort(strings.TrimPrefix(address, "nats://"))
	if failed != nil {
		host = address
	}
	id.rejections.mu.Lock()
	defer id.rejections.mu.Unlock()
	if s := (Rejection{Host: host, Why: why}); len(id.rejections.peers) < maxRejections && !slices.Contains(id.rejections.peers, s) {
		id.rejections.peers = append(id.rejections.peers, s)
	}
	return true
}

// Rejections returns the peers rejected since the last call.
func (id *Identity) Rejections() []Rejection {
	id.rejections.mu.Lock()
	defer id.rejections.mu.Unlock()
	peers := id.rejections.peers
	id.rejections.peers = nil
	return peers
}

// peerAddress matches the peer's address in a server log line.
var peerAddress = regexp.MustCompile(`(\[[0-9a-fA-F:.%\w]+\]|\d+\.\d+\.\d+\.\d+):\d+`)

// ObserveLogLine records a rejected peer from a server log line, and reports whether the line was about one. Servers expose
// handshake failures only in their logs.
func (id *Identity) ObserveLogLine(line string) bool {
	_, text, found := strings.Cut(line, "handshake error")
	return found && id != nil && id.Refused(peerAddress.FindString(line), refusal(text))
}

type refusal string

func (r refusal) Error() string { return string(r) }

// reasons maps substrings of crypto/tls errors to explanations.
var reasons = []struct{ part, why string }{
	{ErrRegion.Error(), ""}, // self-explanatory
	{ErrNotBroker.Error(), ""},
	{"signed by unknown authority", "its certificate is not signed by a CA in tls.ca"},
	{"is before ", "its certificate is not valid yet, or the clock of one side is wrong"},
	{"certificate has expired", "its certificate has expired"},
	{"didn't provide a certificate", "it presented no certificate"},
	{"certificate is valid for ", "its certificate is not for this host"},
	{"doesn't contain any IP SANs", "its certificate is not for this host"},
	{"is not valid for any names", "its certificate is not for this host"},
}

// reason explains the certificate error in text. It returns "" for other errors, and for the peer's rejection of our
// certificate.
func reason(text string) string {
	if strings.Contains(text, "remote error: ") {
		return ""
	}
	for _, r := range reasons {
		if i := strings.Index(text, r.part); i >= 0 {
			if r.why == "" {
				return text[i:]
			}
			return r.why + subject(text)
		}
	}
	return ""
}

// subject returns the certificate subject at the end of a server log line, if present.
func subject(text string) string {
	_, rest, found := strings.Cut(text, " (")
	name, _, whole := strings.Cut(rest, " SHA-256: ")
	if !found || !whole {
		return ""
	}
	return " (" + name + ")"
}

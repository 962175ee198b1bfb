package certs

import (
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Stranger is somebody who was refused on account of a certificate.
type Stranger struct {
	// Host is where it came from, or was reached.
	Host string
	// Why is a sentence part about it, the same each time.
	Why string
}

// mostStrangers bounds how many are noted between two calls of Strangers.
const mostStrangers = 100

// strangers are those whom nobody has asked for yet. The zero strangers is ready.
type strangers struct {
	mu   sync.Mutex // guards what follows
	came []Stranger
}

// Refused notes somebody at an address, who was refused for err. It tells whether that is about a
// certificate: else nothing is noted.
func (id *Identity) Refused(address string, err error) bool {
	why := reason(err.Error())
	if why == "" {
		return false
	}
	host, _, failed := net.SplitHostPort(strings.TrimPrefix(address, "nats://"))
	if failed != nil {
		host = address
	}
	id.strangers.mu.Lock()
	defer id.strangers.mu.Unlock()
	if s := (Stranger{Host: host, Why: why}); len(id.strangers.came) < mostStrangers && !slices.Contains(id.strangers.came, s) {
		id.strangers.came = append(id.strangers.came, s)
	}
	return true
}

// Strangers are those who were refused since the last call.
func (id *Identity) Strangers() []Stranger {
	id.strangers.mu.Lock()
	defer id.strangers.mu.Unlock()
	came := id.strangers.came
	id.strangers.came = nil
	return came
}

// peer finds who was refused in a line of a server's log.
var peer = regexp.MustCompile(`(\[[0-9a-fA-F:.%\w]+\]|\d+\.\d+\.\d+\.\d+):\d+`)

// Hears takes a line of the log of a server that id is for: servers tell by no other way whom they refused.
// It tells whether the line was about that.
func (id *Identity) Hears(line string) bool {
	_, text, found := strings.Cut(line, "handshake error")
	return found && id != nil && id.Refused(peer.FindString(line), refusal(text))
}

type refusal string

func (r refusal) Error() string { return string(r) }

// reasons are what is wrong with a certificate, by a part of what crypto/tls says.
var reasons = []struct{ part, why string }{
	{ErrRegion.Error(), ""}, // which says it all
	{"signed by unknown authority", "its certificate is of another authority than those in tls.ca"},
	{"is before ", "its certificate is not valid yet, or the clock of one side is wrong"},
	{"certificate has expired", "its certificate has expired"},
	{"didn't provide a certificate", "it shows no certificate"},
	{"certificate is valid for ", "its certificate is not for this host"},
	{"doesn't contain any IP SANs", "its certificate is not for this host"},
	{"is not valid for any names", "its certificate is not for this host"},
}

// reason is what text says of a certificate, empty where it is about something else, or what the other side
// says of ours.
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

// subject is whose certificate it was, where the server's line ends with that.
func subject(text string) string {
	_, rest, found := strings.Cut(text, " (")
	name, _, whole := strings.Cut(rest, " SHA-256: ")
	if !found || !whole {
		return ""
	}
	return " (" + name + ")"
}

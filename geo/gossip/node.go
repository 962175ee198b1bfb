package gossip

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"geomq/geo"
)

// maxNameLength limits node names and boot IDs.
const maxNameLength = 64

// Node is the metadata that a geomq node announces.
type Node struct {
	Region geo.Region
	// Name is unique within the region and stable across restarts, e.g. "us-east-1". It has at most 64 letters, digits,
	// '.', '_' and '-'.
	Name string
	// Boot identifies this run of the node's process, e.g. a UUID. It has the same syntax as Name.
	Boot string
	// Started is when the process started, by the node's own clock.
	Started time.Time
	// NATS is the address to which links connect, as a NATS URL or host:port.
	NATS string
	// Admin is the URL of the admin API.
	Admin string
	// RocketMQ is the host:port that RocketMQ clients dial, or empty if the node has no such listener.
	RocketMQ string
	// Protocol is the link protocol's version. Nodes of 0.5.0 choose the form of their replicas' entries by it.
	Protocol int
	// Version is the software version.
	Version string
	// Epoch is the highest epoch in which the node has opened one of its region's logs, or 0 if none is open.
	Epoch uint64
	// Changes is the number of additions and removals of regions that were in force when the node started.
	Changes uint64
}

// key identifies a node across restarts.
type key struct {
	region geo.Region
	name   string
}

func (n Node) key() key { return key{n.Region, n.Name} }

// member returns the node's memberlist name, which differs for each incarnation.
func (n Node) member() string { return Member(n.Region, n.Name, n.Boot) }

// Member returns the gossip name of one incarnation of a node, for use with Ping.
func Member(region geo.Region, name, boot string) string {
	return string(region) + "/" + name + "/" + boot
}

// olderThan reports whether n is an earlier incarnation than other. Both times come from the node's own clock. The boot
// ID breaks ties, so that exactly one considers itself newer.
func (n Node) olderThan(other Node) bool {
	if n.Started.Equal(other.Started) {
		return n.Boot < other.Boot
	}
	return n.Started.Before(other.Started)
}

func byRegionAndName(a, b Node) int {
	return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Name, b.Name))
}

// parseMember splits a memberlist name into region, name and boot.
func parseMember(member string) (Node, error) {
	parts := strings.Split(member, "/")
	if len(parts) != 3 {
		return Node{}, fmt.Errorf("%w: the name is not region/name/boot", errMeta)
	}
	region, err := geo.ParseRegion(parts[0])
	if err != nil {
		return Node{}, fmt.Errorf("%w: %w", errMeta, err)
	}
	for _, word := range parts[1:] {
		if err := checkName(word); err != nil {
			return Node{}, fmt.Errorf("%w: %w", errMeta, err)
		}
	}
	return Node{Region: region, Name: parts[1], Boot: parts[2]}, nil
}

// checkName validates a node name or boot ID.
func checkName(text string) error {
	if text == "" {
		return fmt.Errorf("it is empty")
	}
	if len(text) > maxNameLength {
		return fmt.Errorf("it has %d characters, at most %d are allowed", len(text), maxNameLength)
	}
	for i := range len(text) {
		if !isNameByte(text[i]) {
			return fmt.Errorf("%q contains %q; use letters, digits, '.', '_' and '-'", text, text[i])
		}
	}
	return nil
}

func isNameByte(c byte) bool {
	letter := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
	digit := c >= '0' && c <= '9'
	return letter || digit || c == '.' || c == '_' || c == '-'
}

// checkText verifies that untrusted text is safe to print to terminals and logs.
func checkText(text string) error {
	if !utf8.ValidString(text) {
		return fmt.Errorf("%q is not UTF-8", text)
	}
	if i := strings.IndexFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }); i >= 0 {
		return fmt.Errorf("%q contains an unprintable character at %d", text, i)
	}
	return nil
}

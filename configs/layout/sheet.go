package layout

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"geomq/configs"
	"geomq/geo"
)

// ErrSheet goes to who wants what can't be had: the text says why, and what to write instead.
var ErrSheet = errors.New("this makes no deployment")

// refusal is one thing that is wrong with a Sheet. It matches ErrSheet, and says nothing of it: there may
// be many.
type refusal string

func refused(format string, args ...any) error { return refusal(fmt.Sprintf(format, args...)) }

func (r refusal) Error() string { return string(r) }

// Is matches ErrSheet.
func (r refusal) Is(target error) bool { return target == ErrSheet }

// Sheet is what somebody wants.
type Sheet struct {
	Regions []Place
	// Witnesses are places of one node that only votes.
	Witnesses []Place
	// Logs have a name and topics. None are those that are there, or else Default.
	Logs []configs.Log
}

// Place is a region or a witness with its machines.
type Place struct {
	Name geo.Region
	// Hosts are names or addresses, with the port for NATS where it isn't the usual one.
	Hosts []string
}

// Default is the log that a deployment has if nobody names one.
var Default = configs.Log{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}

// ParseRegion reads us-east=host1,host2.
func ParseRegion(text string) (Place, error) {
	name, hosts, found := strings.Cut(text, "=")
	if !found || strings.TrimSpace(hosts) == "" {
		return Place{}, refused("%q names no hosts; write e.g. us-east=host1,host2", text)
	}
	return placeOf(name, hosts)
}

// ParseWitness reads office=host, or just host: the place is called witness then.
func ParseWitness(text string) (Place, error) {
	name, host, found := strings.Cut(text, "=")
	if !found {
		name, host = "witness", text
	}
	p, err := placeOf(name, host)
	if err == nil && len(p.Hosts) != 1 {
		err = refused("%q: a witness is one node on one host; write e.g. office=host", text)
	}
	return p, err
}

func placeOf(name, hosts string) (Place, error) {
	name = strings.TrimSpace(name)
	region, err := geo.ParseRegion(name)
	if err != nil {
		if like, failed := geo.ParseRegion(strings.ToLower(strings.NewReplacer("_", "-", " ", "-", ".", "-").Replace(name))); failed == nil {
			err = fmt.Errorf("%w; write %s", err, like)
		}
		return Place{}, refused("%v", err)
	}
	p := Place{Name: region}
	for host := range strings.SplitSeq(hosts, ",") {
		if host = strings.TrimSpace(host); host != "" {
			p.Hosts = append(p.Hosts, host)
		}
	}
	return p, nil
}

// ParseLog reads ORDERS=orders.>,returns.>.
func ParseLog(text string) (configs.Log, error) {
	name, topics, found := strings.Cut(text, "=")
	log, err := geo.ParseLogName(strings.TrimSpace(name))
	if !found || err != nil {
		return configs.Log{}, refused("%q: a log has a name and topics, e.g. ORDERS=orders.>%s", text, because(err))
	}
	l := configs.Log{Name: log}
	for one := range strings.SplitSeq(topics, ",") {
		topic, err := geo.ParseTopic(strings.TrimSpace(one))
		if err != nil {
			return l, refused("log %s: %v", log, err)
		}
		l.Topics = append(l.Topics, topic)
	}
	return l, nil
}

func because(err error) string {
	if err == nil {
		return ""
	}
	return ": " + err.Error()
}

// machine is where a node runs.
type machine struct {
	host string
	port int // for NATS; 0: the next free one
}

// parseMachine reads host, host:port, ::1, [::1] or [::1]:port.
func parseMachine(text string) (machine, error) {
	refuse := func(why string) (machine, error) { return machine{}, refused("%q %s", text, why) }
	bare := strings.TrimSuffix(strings.TrimPrefix(text, "["), "]")
	_, err := netip.ParseAddr(bare)
	address, given := text, err != nil && strings.Contains(text, ":")
	if !given {
		address = net.JoinHostPort(bare, strconv.Itoa(usual.nats))
	}
	if strings.Contains(text, "/") {
		return refuse("is no host; write its name or address alone, e.g. us-east-1.example.com")
	}
	host, port, err := configs.ParseAddress(address)
	ip, _ := netip.ParseAddr(host)
	switch {
	case err != nil:
		return machine{}, refused("%v", err)
	case port == 0:
		return refuse("has port 0, which nobody can dial; write the port for NATS, or none")
	case ip.Zone() != "":
		return refuse("is an address on one link, which certificates can't name; use another one of that machine")
	case ip.IsValid() && ip.IsUnspecified():
		return refuse("stands for all addresses of a machine; write the one that others dial")
	}
	m := machine{host: strings.TrimSuffix(host, ".")}
	if given {
		m.port = port
	}
	return m, nil
}

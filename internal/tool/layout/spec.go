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

// ErrSpec means that a Spec is invalid. The message says what to change.
var ErrSpec = errors.New("invalid deployment")

// specError is one error in a Spec. It matches ErrSpec but omits its text, because there may be many.
type specError string

func invalid(format string, args ...any) error { return specError(fmt.Sprintf(format, args...)) }

func (e specError) Error() string { return string(e) }

// Is matches ErrSpec.
func (e specError) Is(target error) bool { return target == ErrSpec }

// Spec is the requested deployment.
type Spec struct {
	Regions []Site
	// Witnesses are sites with one node that only votes.
	Witnesses []Site
	// Logs need only a name and topics. If empty, the existing logs or Default are used.
	Logs []configs.Log
	// Confirm is logs[].confirm.regions for all logs of a new deployment. Zero leaves the option out.
	Confirm int
	// RocketMQ gives a new deployment RocketMQ listeners, an access key and the RMQ log.
	RocketMQ bool
	// RocketMQUser is the user in UsersFile whose rights the access key has. If empty, it has the name of the key.
	RocketMQUser string
	// Gateways are the machines of standalone gateways, by the region that they prefer.
	Gateways []Site
	// GatewayTLS is what new standalone gateways do with their clients' TLS. If empty, they terminate it unless the
	// deployment was given a users file.
	GatewayTLS GatewayTLS
	// GatewaysAdmitUnlisted is the result of the function of that name for the existing nodes.
	GatewaysAdmitUnlisted bool
	// ExistingGateways reports whether earlier runs have written standalone gateways; see GatewayHosts.
	ExistingGateways bool
	// NodeGateways gives each new node with logs a gateway listener.
	NodeGateways bool
	// Data is the data directory of new nodes. If empty, it is that of geomq's packages.
	Data string
	// UsersFile is the path of a users file to copy to new nodes. A new deployment adds the users that it needs to it.
	// If empty, a new deployment gets a file that lists these users, and admits other clients as applications.
	UsersFile string
	// Webhook receives the alerts of new nodes. If empty, they get the alert settings of existing nodes.
	Webhook configs.Secret
}

// Site is a region or a witness with its machines.
type Site struct {
	Name geo.Region
	// Hosts are names or addresses, with an optional NATS port.
	Hosts []string
}

// Default is the log that is created if none is specified.
var Default = configs.Log{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}

// ParseRegion parses us-east=host1,host2.
func ParseRegion(text string) (Site, error) {
	name, hosts, found := strings.Cut(text, "=")
	if !found || strings.TrimSpace(hosts) == "" {
		return Site{}, invalid("%q names no hosts; write e.g. us-east=host1,host2", text)
	}
	return parseSite(name, hosts)
}

// ParseWitness parses office=host, or a bare host for a site named witness.
func ParseWitness(text string) (Site, error) {
	name, host, found := strings.Cut(text, "=")
	if !found {
		name, host = "witness", text
	}
	p, err := parseSite(name, host)
	if err == nil && len(p.Hosts) != 1 {
		err = invalid("%q: a witness is one node on one host; write e.g. office=host", text)
	}
	return p, err
}

func parseSite(name, hosts string) (Site, error) {
	name = strings.TrimSpace(name)
	region, err := geo.ParseRegion(name)
	if err != nil {
		if like, failed := geo.ParseRegion(strings.ToLower(strings.NewReplacer("_", "-", " ", "-", ".", "-").Replace(name))); failed == nil {
			err = fmt.Errorf("%w; write %s", err, like)
		}
		return Site{}, invalid("%v", err)
	}
	p := Site{Name: region}
	for host := range strings.SplitSeq(hosts, ",") {
		if host = strings.TrimSpace(host); host != "" {
			p.Hosts = append(p.Hosts, host)
		}
	}
	return p, nil
}

// ParseLog parses ORDERS=orders.>,returns.>.
func ParseLog(text string) (configs.Log, error) {
	name, topics, found := strings.Cut(text, "=")
	log, err := geo.ParseLogName(strings.TrimSpace(name))
	if !found || err != nil {
		return configs.Log{}, invalid("%q: a log has a name and topics, e.g. ORDERS=orders.>%s", text, because(err))
	}
	l := configs.Log{Name: log}
	for one := range strings.SplitSeq(topics, ",") {
		topic, err := geo.ParseTopic(strings.TrimSpace(one))
		if err != nil {
			return l, invalid("log %s: %v", log, err)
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
	port int // NATS port; 0 picks the next free one
}

// parseMachine parses host, host:port, ::1, [::1] or [::1]:port.
func parseMachine(text string) (machine, error) {
	refuse := func(why string) (machine, error) { return machine{}, invalid("%q %s", text, why) }
	bare := strings.TrimSuffix(strings.TrimPrefix(text, "["), "]")
	_, err := netip.ParseAddr(bare)
	address, given := text, err != nil && strings.Contains(text, ":")
	if !given {
		address = net.JoinHostPort(bare, strconv.Itoa(defaultPorts.nats))
	}
	if strings.Contains(text, "/") {
		return refuse("is not a host; write only its name or address, e.g. us-east-1.example.com")
	}
	host, port, err := configs.ParseAddress(address)
	ip, _ := netip.ParseAddr(host)
	switch {
	case err != nil:
		return machine{}, invalid("%v", err)
	case port == 0:
		return refuse("has port 0, which cannot be dialed; write the NATS port, or none")
	case ip.Zone() != "":
		return refuse("is a link-local address, which certificates can't name; use another address of that machine")
	case ip.IsValid() && ip.IsUnspecified():
		return refuse("is a wildcard address; write the one that others dial")
	}
	m := machine{host: strings.TrimSuffix(host, ".")}
	if given {
		m.port = port
	}
	return m, nil
}

package drill

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"geomq/client"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

// The names by which Options.Skip selects kinds of paths.
const (
	SkipConsumers = "consumers"
	SkipRocketMQ  = "rocketmq"
)

// DefaultRocketMQTopic is the topic of the RocketMQ probes unless the operator names another one.
const DefaultRocketMQTopic = "geomq-drill"

// defaultRocketMQSubjects are the subjects under which a log can store DefaultRocketMQTopic.
var defaultRocketMQSubjects = []geo.Topic{DefaultRocketMQTopic + ".>", "rmq." + DefaultRocketMQTopic + ".>"}

// Options selects the paths of a drill.
type Options struct {
	// Region is the region to drain.
	Region geo.Region
	// Subjects are the subjects at which probes may be stored. A replicated log of Region must store each.
	Subjects []string
	// RocketMQTopic is the topic of the RocketMQ probes.
	RocketMQTopic string
	// Gateways are the addresses of gateways that the deployment does not know.
	Gateways []string
	// Skip has patterns, as for path.Match, of the paths to leave out: the address or host of a known gateway, the name
	// of a log, SkipConsumers or SkipRocketMQ.
	Skip []string
}

func (o Options) skips(name string) bool {
	return slices.ContainsFunc(o.Skip, func(pattern string) bool {
		matches, _ := path.Match(pattern, name) // an invalid pattern, such as an IPv6 address, is compared as text
		return matches || pattern == name
	})
}

// Plan lists the paths of a drill.
type Plan struct {
	// Warnings describes what the drill does not cover, and what cannot fail over.
	Warnings []string

	region      geo.Region
	regions     []geo.Region
	logs        []log
	gateways    []string
	consumers   bool
	nameServers []string
	brokers     []string // host:port of each node's broker

	rocketMQSubjects string // matches the subjects of the RocketMQ probes
}

// log is a log that is probed.
type log struct {
	name    geo.LogName
	regions []geo.Region
	topics  geo.Topics
	subject string
	stored  bool // the operator has named the subject
}

// NewPlan returns the paths that applications use in the deployment that st describes.
func NewPlan(ctx context.Context, st *api.Status, o Options) (*Plan, error) {
	if slices.ContainsFunc(st.Witnesses, func(w api.Witness) bool { return w.Name == o.Region }) {
		return nil, fmt.Errorf("%s is a witness, and has no clients to fail over; name a region", o.Region)
	}
	p := &Plan{region: o.Region, consumers: !o.skips(SkipConsumers), rocketMQSubjects: rocketMQSubjects(st, o.RocketMQTopic)}
	if err := p.addLogs(st, o); err != nil {
		return nil, err
	}
	if err := p.addGateways(ctx, st, o); err != nil {
		return nil, err
	}
	for _, region := range st.Regions {
		if region.Configured {
			p.regions = append(p.regions, region.Name)
		}
		for _, n := range region.Nodes {
			p.brokers = append(p.brokers, strings.TrimPrefix(n.NATS, "nats://"))
			if n.RocketMQ != "" {
				p.nameServers = append(p.nameServers, n.RocketMQ)
			}
		}
	}
	switch {
	case len(p.nameServers) == 0:
	case o.skips(SkipRocketMQ):
		p.nameServers = nil
		p.warn("the RocketMQ listeners are not probed")
	case o.RocketMQTopic == DefaultRocketMQTopic && !storesAny(st, defaultRocketMQSubjects):
		p.nameServers = nil
		p.warn("the RocketMQ listeners are not probed, because no log stores the topic %s; name another one with --rocketmq-topic", o.RocketMQTopic)
	}
	if len(p.gateways) > 0 && !p.consumers {
		p.warn("consumers are not probed")
	}
	if limit := st.FailoverLimit(o.Region); limit != "" {
		p.warn("%s", limit)
	}
	return p, nil
}

// rocketMQSubjects returns the pattern of the subjects at which listeners store a topic's messages without a tag. They
// begin with the topic's name if a log stores those, and otherwise with rmq.
func rocketMQSubjects(st *api.Status, topic string) string {
	prefix := client.Token(topic) + "."
	if !slices.ContainsFunc(st.Logs, func(l api.Log) bool { return geo.Topics(l.Topics).Covers(geo.Topic(prefix + "*.*")) }) {
		prefix = "rmq." + prefix
	}
	return prefix + client.Token("") + ".*"
}

// withoutStoring returns a copy of p in which no log stores probes.
func (p *Plan) withoutStoring() *Plan {
	dry := *p
	dry.logs = slices.Clone(p.logs)
	for i := range dry.logs {
		dry.logs[i].stored = false
	}
	return &dry
}

// storesAny reports whether a log stores messages of any of these topics.
func storesAny(st *api.Status, topics []geo.Topic) bool {
	for _, l := range st.Logs {
		for _, topic := range topics {
			if slices.ContainsFunc(l.Topics, topic.Overlaps) {
				return true
			}
		}
	}
	return false
}

// String lists what is probed.
func (p *Plan) String() string {
	var names []string
	for _, l := range p.logs {
		names = append(names, "the log "+string(l.name))
	}
	for _, address := range p.gateways {
		names = append(names, "the gateway at "+address)
	}
	if len(p.nameServers) > 0 {
		names = append(names, "the RocketMQ listeners")
	}
	return strings.Join(names, ", ")
}

func (p *Plan) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

// addLogs adds the logs to which applications publish.
func (p *Plan) addLogs(st *api.Status, o Options) error {
	seen := map[geo.LogName]bool{}
	for _, l := range st.Logs {
		writable := l.Origin == l.Region && l.State == api.LogOpen && len(l.Topics) > 0
		if !writable || !l.ForProducers() || seen[l.Log] {
			continue
		}
		seen[l.Log] = true
		at := slices.IndexFunc(o.Subjects, geo.Topics(l.Topics).Matches)
		switch {
		case slices.Equal(l.Regions, []geo.Region{o.Region}):
			p.warn("only %s holds %s, so it cannot fail over, and is not probed", o.Region, l.Log)
		case at >= 0:
			p.logs = append(p.logs, log{name: l.Log, regions: l.Regions, topics: l.Topics, subject: o.Subjects[at], stored: true})
		case o.skips(string(l.Log)):
			p.warn("the log %s is not probed", l.Log)
		default:
			subject := strings.NewReplacer("*", "drill", ">", "drill").Replace(string(l.Topics[0]))
			p.logs = append(p.logs, log{name: l.Log, regions: l.Regions, topics: l.Topics, subject: subject})
		}
	}
	for _, subject := range o.Subjects {
		if !slices.ContainsFunc(p.logsOf(o.Region), func(l log) bool { return l.topics.Matches(subject) }) {
			return fmt.Errorf("no replicated log of %s stores the subject %s; see geomq log ls", o.Region, subject)
		}
		if !slices.ContainsFunc(p.logs, func(l log) bool { return l.subject == subject }) {
			return fmt.Errorf("an earlier subject is in the same log as %s; name one subject for each log", subject)
		}
	}
	return nil
}

// logsOf returns the probed logs that a region holds.
func (p *Plan) logsOf(region geo.Region) []log {
	return slices.DeleteFunc(slices.Clone(p.logs), func(l log) bool { return !slices.Contains(l.regions, region) })
}

func (p *Plan) addGateways(ctx context.Context, st *api.Status, o Options) error {
	p.gateways = slices.DeleteFunc(slices.Clone(o.Gateways), o.skips)
	for _, g := range st.Gateways {
		switch {
		case o.skips(g.Address) || o.skips(g.Host):
			p.warn("the gateway at %s on %s is not probed", g.Address, g.Host)
		case g.Loopback() && !sys.IsLocalHost(ctx, g.Host):
			// Here the same address would reach another server, or none.
			return fmt.Errorf("cannot probe the gateway on %s, which listens only at %s; run the drill on that machine, or add --skip %[1]s", g.Host, g.Address)
		default:
			p.gateways = append(p.gateways, g.Address)
		}
	}
	slices.Sort(p.gateways)
	p.gateways = slices.Compact(p.gateways)
	return nil
}

package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"geomq/admin"
	"geomq/broker/datafolder"
	"geomq/geo/certs"
	"geomq/geo/gossip"
	"geomq/node/reach"
)

const (
	// askPatience is how long one node may take to say how all are, and triedPatience how long to try our
	// ports. The second is less than what a node that starts waits for its folder.
	askPatience   = 5 * time.Second
	triedPatience = reach.Patience + 800*time.Millisecond

	// Clocks that are this far apart show in figures and ages; from the second on, copies of a message may
	// not be recognised, see docs/guarantees.md.
	apartNotice, apartProblem = time.Second, 20 * time.Second
)

// other is another node, and what came of asking it.
type other struct {
	admin.Node

	there admin.Reached // what it says of itself
	err   error         // why it doesn't
	tried []admin.Attempt
	back  []admin.Attempt // what it says of our ports
	asked error           // why it doesn't
	// ahead is how far its clock is before ours, give or take unsure.
	ahead, unsure time.Duration
}

func (o *other) name() string { return string(o.Region) + "/" + o.Name }

// others examines the paths to all other nodes, both ways, their clocks and versions, and what they know
// of this one.
func (e *exam) others(ctx context.Context) {
	st, err := e.anybody(ctx)
	if err != nil {
		e.add("others", Untried, "%v", err)
		return
	}
	var all []*other
	for _, r := range st.Regions {
		for _, n := range r.Nodes {
			if n.Admin != "" && (n.Region != e.Node.Region || n.Name != e.Node.Node) {
				all = append(all, &other{Node: n})
			}
		}
	}
	each(all, func(o *other) { e.visit(ctx, o) })
	whyNot := e.tryBack(ctx, all)
	for _, o := range all {
		e.found = append(e.found, o.judge(whyNot)...)
	}
	for _, r := range st.Regions {
		if len(r.Nodes) == 0 && r.Name != e.Node.Region {
			e.add("others", Notice, "no node of %s is heard: start one; if one runs, check gossip.join, gossip.key, and UDP between the regions", r.Name)
		}
	}
	for _, route := range e.Node.Broker.Routes {
		if err := e.prober.Route(ctx, route); err != nil {
			e.add("others", Problem, "the broker at %s can't be reached from here (%s): open the port of listen.cluster there, or correct broker.routes", route, reach.Problem(err))
		}
	}
	e.versions(all)
	e.deployment(st)
}

func each(all []*other, do func(*other)) {
	var doing sync.WaitGroup
	for _, o := range all {
		doing.Go(func() { do(o) })
	}
	doing.Wait()
}

// anybody is how all nodes are, as the first one tells that can be found.
func (e *exam) anybody(ctx context.Context) (admin.Status, error) {
	if e.runs {
		client, err := e.self()
		if err != nil {
			return admin.Status{}, err
		}
		defer client.Close()
		return client.Status(ctx, admin.ScopeAll)
	}
	members := distinct(append(slices.Clone(e.Node.Gossip.Join), e.remembered()...))
	urls := slices.Clone(e.Ask)
	for _, member := range members {
		if url := e.adminBeside(member); url != "" {
			urls = append(urls, url)
		}
	}
	if len(urls) == 0 {
		return admin.Status{}, errors.New("no other node is known: gossip.join names none")
	}
	var last error
	for _, url := range distinct(urls) {
		client, err := e.ask(url, e.prober.TLS)
		if err != nil {
			return admin.Status{}, err
		}
		ctx, cancel := context.WithTimeout(ctx, askPatience)
		st, err := client.Status(ctx, admin.ScopeAll)
		cancel()
		client.Close()
		if err == nil {
			return st, nil
		}
		last = errors.Join(last, fmt.Errorf("%s: %s", url, reach.Problem(err)))
	}
	e.pingMembers(ctx, members)
	return admin.Status{}, fmt.Errorf("no other node tells how all are (%s): run this again when one has started, or name the admin address of one that runs with --admin", strings.ReplaceAll(last.Error(), "\n", "; "))
}

// remembered are the gossip addresses that the node knew when it ran last.
func (e *exam) remembered() []string {
	known, _ := gossip.Remembered(filepath.Join(e.Node.Data, "peers.json")) // gossip.join is there, too
	return known
}

// adminBeside guesses the admin API of a member: it is as far from its gossip port as our own is from ours.
func (e *exam) adminBeside(member string) string {
	host, _, err := net.SplitHostPort(member)
	if err != nil || member == e.Node.Advertise.Gossip || member == e.Node.Listen.Gossip {
		return ""
	}
	port := func(address string) int {
		_, text, _ := net.SplitHostPort(address)
		n, _ := strconv.Atoi(text)
		return n
	}
	gossips := port(member)
	guess := gossips + port(cmp.Or(e.Node.Advertise.Admin, e.Node.Listen.Admin)) - port(cmp.Or(e.Node.Advertise.Gossip, e.Node.Listen.Gossip))
	if gossips == 0 || guess <= 0 || guess > 65535 {
		return ""
	}
	return e.scheme() + net.JoinHostPort(host, strconv.Itoa(guess))
}

// pingMembers says at least whether gossip gets through.
func (e *exam) pingMembers(ctx context.Context, members []string) {
	for _, member := range members {
		if member == e.Node.Advertise.Gossip || member == e.Node.Listen.Gossip {
			continue
		}
		silent := 0
		tried := e.prober.Try(ctx, admin.Ports{Gossip: member})
		for _, a := range tried {
			if a.Problem != "" {
				silent++
			}
		}
		switch {
		case strings.HasPrefix(tried[0].Problem, gossip.ErrOtherKey.Error()):
			e.add("others", Problem, "%s: %s; give all nodes of all regions the same gossip.key", member, tried[0].Problem)
		case silent == 0:
			e.add("others", OK, "somebody gossips at %s with the same key", member)
		case silent < len(tried):
			e.found = append(e.found, judgeAttempts("from here "+member, tried)...)
		default: // nobody there yet, or a wall: that can't be told apart from here
			e.add("others", Untried, "nobody gossips at %s (%s)", member, tried[0].Problem)
		}
	}
}

// visit asks a node who it is, what its clock says, and tries its ports.
func (e *exam) visit(ctx context.Context, o *other) {
	client, err := e.ask(o.Admin, certs.Towards(e.prober.TLS, o.Region))
	if err != nil {
		o.err = err
		return
	}
	defer client.Close()
	for range 2 { // the second answer comes over a connection that is there
		asking, cancel := context.WithTimeout(ctx, reach.Patience)
		began := time.Now()
		there, err := client.Reach(asking, admin.Ports{})
		took := time.Since(began)
		cancel()
		if o.err = err; err != nil {
			break
		}
		o.there, o.unsure = there, took/2
		o.ahead = there.At.Sub(began.Add(took / 2).Round(0))
	}
	ports := o.there.Ports
	if o.err != nil { // what others know of it
		ports = admin.Ports{Region: o.Region, Node: o.Name, Boot: o.Boot, NATS: o.NATS, Admin: o.Admin}
	}
	o.tried = e.prober.Try(ctx, ports)
}

// tryBack has the others try our ports. While the node doesn't run, somebody answers there in its place. The
// text says why they can't be tried.
func (e *exam) tryBack(ctx context.Context, all []*other) (whyNot string) {
	if !slices.ContainsFunc(all, func(o *other) bool { return o.err == nil }) {
		return ""
	}
	if !e.runs {
		if e.held {
			return fmt.Sprintf("%s has the node's data folder, and does not answer", e.holder())
		}
		if lock, err := datafolder.Hold(e.Node.Data); err == nil { // a node that starts now waits for us
			defer lock.Close()
		}
		e.prober.Own.Boot = uuid.NewString()
		instead, err := e.prober.Stand(e.place(), e.id)
		if err != nil {
			return err.Error()
		}
		defer instead.Close()
	}
	ctx, cancel := context.WithTimeout(ctx, triedPatience)
	defer cancel()
	each(all, func(o *other) {
		if o.err != nil {
			return
		}
		client, err := e.ask(o.Admin, certs.Towards(e.prober.TLS, o.Region))
		if err != nil {
			o.asked = err
			return
		}
		defer client.Close()
		answer, err := client.Reach(ctx, e.prober.Own)
		o.back, o.asked = answer.Tried, err
	})
	return ""
}

// judge says what came of asking the node.
func (o *other) judge(whyNot string) (found []Finding) {
	add := func(check string, state State, format string, args ...any) {
		found = append(found, Finding{check, state, fmt.Sprintf(format, args...)})
	}
	found = judgeAttempts("from here "+o.name(), o.tried)
	switch {
	case o.err != nil && !o.Answering && len(found) > 0:
		return []Finding{{"others", Notice, fmt.Sprintf("%s answers nobody: start it, or mend the path to it", o.name())}}
	case errors.Is(o.err, admin.ErrForbidden): // which its admin port has said, too
		return []Finding{{"others", Problem, fmt.Sprintf("%s takes this node for a stranger: give all nodes of all regions the same gossip.key", o.name())}}
	case errors.Is(o.err, admin.ErrNotFound):
		add("others", Untried, "%s runs geomq %s, which can't say whether it reaches this node: ask again when it is upgraded", o.name(), o.Version)
	case o.err != nil: // its admin port has been told of
	case whyNot != "":
		add("others", Untried, "whether %s reaches this node: %s", o.name(), whyNot)
	case o.asked != nil:
		add("others", Untried, "whether %s reaches this node: %s", o.name(), reach.Problem(o.asked))
	default:
		found = append(found, judgeAttempts("from "+o.name()+" this node", o.back)...)
	}
	if len(found) == 0 {
		add("others", OK, "%s and this node reach each other at all ports", o.name())
	}
	if o.err == nil {
		found = append(found, judgeApart(o.name(), o.ahead, o.unsure)...)
	}
	return found
}

// judgeAttempts has one finding for all ports that failed; path is e.g. "from here eu-west/eu-west-1".
func judgeAttempts(path string, tried []admin.Attempt) []Finding {
	var failed []string
	for _, a := range tried {
		if a.Problem != "" {
			failed = append(failed, fmt.Sprintf("%s at %s (%s)", a.Port, a.Address, a.Problem))
		}
	}
	if len(failed) == 0 {
		return nil
	}
	return []Finding{{"others", Problem, fmt.Sprintf("%s can't be reached: %s; open these ports in firewalls, and look whether advertise has the right addresses there", path, strings.Join(failed, ", "))}}
}

// judgeApart compares the clocks of two machines.
func judgeApart(name string, ahead, unsure time.Duration) []Finding {
	apart := ahead.Abs() - unsure
	state := Notice
	switch {
	case apart < apartNotice:
		return nil
	case apart >= apartProblem:
		state = Problem
	}
	which := "behind that of"
	if ahead < 0 {
		which = "ahead of that of"
	}
	return []Finding{{"clock", state, fmt.Sprintf("this machine's clock is %s %s %s: synchronise both, by chrony or systemd-timesyncd", ahead.Abs().Round(100*time.Millisecond), which, name)}}
}

// versions compares those of all nodes with this program's.
func (e *exam) versions(all []*other) {
	by := map[string][]string{e.Version: {"here"}}
	for _, o := range all {
		by[o.Version] = append(by[o.Version], o.name())
	}
	if len(by) == 1 {
		e.add("versions", OK, "all nodes run geomq %s", e.Version)
		return
	}
	var parts []string
	for version, names := range by {
		parts = append(parts, fmt.Sprintf("%s %s", version, strings.Join(names, ", ")))
	}
	slices.Sort(parts)
	e.add("versions", Notice, "nodes run different versions: %s; that is normal during an upgrade: finish it", strings.Join(parts, "; "))
}

// deployment says what nodes know of this one and of their files, by the same code as "geomq status". This
// node's file counts as it is now.
func (e *exam) deployment(st admin.Status) {
	own := admin.Configuration{Region: e.Node.Region, Node: e.Node.Node, Settings: e.Settings, AgeSeconds: time.Since(e.Changed).Seconds()}
	st.Configurations = slices.DeleteFunc(st.Configurations, func(c admin.Configuration) bool { return c.Region == own.Region && c.Node == own.Node })
	st.Configurations = append(st.Configurations, own)
	before := len(e.found)
	for _, t := range admin.Judge(st).Troubles {
		ours := e.runs && t.Region == e.Node.Region && (t.Node == "" || t.Node == e.Node.Node)
		if t.Kind != admin.TroubleConfiguration && !ours {
			continue
		}
		state := Notice
		if t.Grave {
			state = Problem
		}
		e.add("status", state, "%s", t.Text)
	}
	if len(e.found) == before {
		e.add("status", OK, "the files of all nodes that answer agree, and nothing is wrong with this one")
	}
}

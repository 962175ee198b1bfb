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

	"geomq/broker/server/datadir"
	"geomq/geo/certs"
	"geomq/geo/gossip"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
	"geomq/internal/node/service/peers"
)

const (
	// statusTimeout limits a status request, and probeTimeout another node's probe of our ports. The latter is shorter
	// than a starting node's wait for its data directory.
	statusTimeout = 5 * time.Second
	probeTimeout  = peers.ProbeTimeout + 800*time.Millisecond

	// Skew above skewNotice distorts reported ages. Above skewProblem, duplicates may go undetected; see
	// docs/guarantees.md.
	skewNotice, skewProblem = time.Second, 20 * time.Second
)

// peer is another node and the results of probing it.
type peer struct {
	api.Node

	there     api.Connectivity // its own report
	err       error            // why that request failed
	tried     []api.Attempt
	back      []api.Attempt // its probes of our ports
	backErr   error         // why that request failed
	blackHole []Finding
	// receiver is a node that receives heartbeats from its region, although no node of that region has answered the status.
	receiver string
	// ahead is how far its clock is ahead of ours, plus or minus margin.
	ahead, margin time.Duration
}

func (p *peer) name() string { return string(p.Region) + "/" + p.Name }

// others checks connectivity to and from all other nodes, their clocks and versions, and their view of this node.
func (chk *checker) others(ctx context.Context) {
	st, err := chk.fetchStatus(ctx)
	if err != nil {
		chk.add("others", Untried, "%v", err)
		return
	}
	var all []*peer
	for _, r := range st.Regions {
		var receiver string
		if r.State != api.RegionUp {
			receiver = receiverOf(&st, r.Name)
		}
		for _, n := range r.Nodes {
			if n.Admin != "" && (n.Region != chk.Node.Region || n.Name != chk.Node.Node) {
				all = append(all, &peer{Node: n, receiver: receiver})
			}
		}
	}
	each(all, func(o *peer) { chk.probe(ctx, o) })
	whyNot := chk.probeBack(ctx, all)
	for _, o := range all {
		chk.found = append(chk.found, o.assess(whyNot)...)
	}
	unseen := false
	for _, r := range st.Regions {
		if len(r.Nodes) == 0 && r.Name != chk.Node.Region {
			unseen = true
			chk.add("others", Notice, "no node of %s is reachable: start one; if one is running, check gossip.join, gossip.key, and UDP between the regions", r.Name)
		}
	}
	if unseen {
		chk.probeMembersMTU(ctx, chk.Node.Gossip.Join)
	}
	for _, route := range chk.Node.Broker.Routes {
		if err := chk.prober.Route(ctx, route); err != nil {
			chk.add("others", Problem, "cannot reach the broker at %s (%s): open its listen.cluster port, or correct broker.routes", route, peers.ProbeProblem(err))
		}
	}
	chk.versions(all)
	chk.deployment(st)
}

func each(all []*peer, do func(*peer)) {
	var doing sync.WaitGroup
	for _, o := range all {
		doing.Go(func() { do(o) })
	}
	doing.Wait()
}

// fetchStatus returns the deployment's status from the first node that responds.
func (chk *checker) fetchStatus(ctx context.Context) (api.Status, error) {
	if chk.runs {
		client, err := chk.self()
		if err != nil {
			return api.Status{}, err
		}
		defer client.Close()
		return client.Status(ctx, api.ScopeAll)
	}
	members := distinct(append(slices.Clone(chk.Node.Gossip.Join), chk.savedPeers()...))
	urls := slices.Clone(chk.Ask)
	for _, member := range members {
		if address := chk.guessAddress(member, cmp.Or(chk.Node.Advertise.Admin, chk.Node.Listen.Admin)); address != "" {
			urls = append(urls, chk.scheme()+address)
		}
	}
	if len(urls) == 0 {
		return api.Status{}, errors.New("no other node is known: gossip.join names none")
	}
	var last error
	for _, url := range distinct(urls) {
		client, err := chk.adminClient(url, chk.prober.TLS)
		if err != nil {
			return api.Status{}, err
		}
		ctx, cancel := context.WithTimeout(ctx, statusTimeout)
		st, err := client.Status(ctx, api.ScopeAll)
		cancel()
		client.Close()
		if err == nil {
			return st, nil
		}
		last = errors.Join(last, fmt.Errorf("%s: %s", url, peers.ProbeProblem(err)))
	}
	chk.pingMembers(ctx, members)
	chk.probeMembersMTU(ctx, members)
	return api.Status{}, fmt.Errorf("no other node returned a status (%s): run this again when one has started, or pass the admin address of a running node with --admin", strings.ReplaceAll(last.Error(), "\n", "; "))
}

// savedPeers returns the gossip addresses saved by the node's last run.
func (chk *checker) savedPeers() []string {
	known, _ := gossip.Remembered(filepath.Join(chk.Node.Data, "peers.json")) // gossip.join is the fallback
	return known
}

// guessAddress guesses a member's counterpart of one of this node's addresses, assuming the same offset from the gossip port.
func (chk *checker) guessAddress(member, own string) string {
	host, _, err := net.SplitHostPort(member)
	if err != nil || member == chk.Node.Advertise.Gossip || member == chk.Node.Listen.Gossip {
		return ""
	}
	port := func(address string) int {
		_, text, _ := net.SplitHostPort(address)
		n, _ := strconv.Atoi(text)
		return n
	}
	gossips := port(member)
	guess := gossips + port(own) - port(cmp.Or(chk.Node.Advertise.Gossip, chk.Node.Listen.Gossip))
	if gossips == 0 || guess <= 0 || guess > 65535 {
		return ""
	}
	return net.JoinHostPort(host, strconv.Itoa(guess))
}

// probeMembersMTU tests the paths to gossip members that no status lists, because a black hole can also keep them from joining.
func (chk *checker) probeMembersMTU(ctx context.Context, members []string) {
	found := make([][]Finding, len(members))
	var probes sync.WaitGroup
	for i, member := range members {
		address := chk.guessAddress(member, cmp.Or(chk.Node.Advertise.NATS, chk.Node.Listen.NATS))
		probes.Go(func() { found[i] = probeMTU(ctx, &chk.prober, member, "", address) })
	}
	probes.Wait()
	chk.found = append(chk.found, slices.Concat(found...)...)
}

// pingMembers checks whether gossip reaches the members.
func (chk *checker) pingMembers(ctx context.Context, members []string) {
	for _, member := range members {
		if member == chk.Node.Advertise.Gossip || member == chk.Node.Listen.Gossip {
			continue
		}
		failures := 0
		tried := chk.prober.Try(ctx, api.Ports{Gossip: member})
		for _, a := range tried {
			if a.Problem != "" {
				failures++
			}
		}
		switch {
		case strings.HasPrefix(tried[0].Problem, gossip.ErrOtherKey.Error()):
			chk.add("others", Problem, "%s: %s; give all nodes of all regions the same gossip.key", member, tried[0].Problem)
		case failures == 0:
			chk.add("others", OK, "gossip at %s responds, with the same key", member)
		case failures < len(tried):
			chk.found = append(chk.found, assessAttempts("from here to "+member, tried)...)
		default: // a stopped node and a firewall look the same
			chk.add("others", Untried, "no gossip response from %s (%s)", member, tried[0].Problem)
		}
	}
}

// probe requests a node's identity and time, and probes its ports.
func (chk *checker) probe(ctx context.Context, o *peer) {
	client, err := chk.adminClient(o.Admin, certs.ForRegion(chk.prober.TLS, o.Region))
	if err != nil {
		o.err = err
		return
	}
	defer client.Close()
	for range 2 { // the second request reuses the connection
		probeCtx, cancel := context.WithTimeout(ctx, peers.ProbeTimeout)
		began := time.Now()
		there, err := client.Reach(probeCtx, api.Ports{})
		took := time.Since(began)
		cancel()
		o.err = err
		if err != nil {
			break
		}
		o.there, o.margin = there, took/2
		o.ahead = there.At.Sub(began.Add(took / 2).Round(0))
	}
	ports := o.there.Ports
	if o.err != nil { // fall back to the addresses that other nodes report
		ports = api.Ports{Region: o.Region, Node: o.Name, Boot: o.Boot, NATS: o.NATS, Admin: o.Admin}
	}
	o.tried = chk.prober.Try(ctx, ports)
	if o.Region != chk.Node.Region {
		o.blackHole = probeMTU(ctx, &chk.prober, o.name(), o.Region, ports.NATS)
	}
}

// probeBack asks the other nodes to probe our ports. If the node is not running, a temporary listener responds. whyNot
// explains a probe that was not possible.
func (chk *checker) probeBack(ctx context.Context, all []*peer) (whyNot string) {
	if !slices.ContainsFunc(all, func(o *peer) bool { return o.err == nil }) {
		return ""
	}
	if !chk.runs {
		if chk.held {
			return fmt.Sprintf("%s has locked the node's data directory, but does not respond", chk.holder())
		}
		if lock, err := datadir.Hold(chk.Node.Data); err == nil { // a node that starts now waits for the lock
			defer lock.Close()
		}
		chk.prober.Own.Boot = uuid.NewString()
		instead, err := chk.prober.Listen(chk.place(), chk.id)
		if err != nil {
			return err.Error()
		}
		defer instead.Close()
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	each(all, func(o *peer) {
		if o.err != nil {
			return
		}
		client, err := chk.adminClient(o.Admin, certs.ForRegion(chk.prober.TLS, o.Region))
		if err != nil {
			o.backErr = err
			return
		}
		defer client.Close()
		answer, err := client.Reach(ctx, chk.prober.Own)
		o.back, o.backErr = answer.Tried, err
	})
	return ""
}

// assess returns the findings for the peer.
func (p *peer) assess(whyNot string) (found []Finding) {
	add := func(check string, state State, format string, args ...any) {
		found = append(found, Finding{check, state, fmt.Sprintf(format, args...)})
	}
	found = assessAttempts("from here to "+p.name(), p.tried)
	switch {
	case len(p.blackHole) > 0: // it explains the probes that have failed
		return p.blackHole
	case p.err != nil && p.receiver != "" && len(found) > 0:
		add("others", Notice, "%s is running, since %s receives its heartbeats: the path from this node is cut or congested", p.Region, p.receiver)
	case p.err != nil && !p.Answering && len(found) > 0:
		return []Finding{{"others", Notice, fmt.Sprintf("%s does not respond: start it, or check the network", p.name())}}
	case errors.Is(p.err, api.ErrForbidden): // the probe of its admin port failed for the same reason
		return []Finding{{"others", Problem, fmt.Sprintf("%s rejects this node's credentials: give all nodes of all regions the same gossip.key", p.name())}}
	case p.err != nil: // already reported for its admin port
	case whyNot != "":
		add("others", Untried, "could not check whether %s reaches this node: %s", p.name(), whyNot)
	case p.backErr != nil:
		add("others", Untried, "could not check whether %s reaches this node: %s", p.name(), peers.ProbeProblem(p.backErr))
	default:
		found = append(found, assessAttempts("from "+p.name()+" to this node", p.back)...)
	}
	if len(found) == 0 {
		add("others", OK, "%s and this node reach each other on all ports", p.name())
	}
	if p.err == nil {
		found = append(found, assessSkew(p.name(), p.ahead, p.margin)...)
	}
	return found
}

// assessAttempts returns one finding for all failed ports. path is, for example, "from here to eu-west/eu-west-1".
func assessAttempts(path string, tried []api.Attempt) []Finding {
	var failed []string
	for _, a := range tried {
		if a.Problem != "" {
			failed = append(failed, fmt.Sprintf("%s at %s (%s)", a.Port, a.Address, a.Problem))
		}
	}
	if len(failed) == 0 {
		return nil
	}
	return []Finding{{"others", Problem, fmt.Sprintf("no connection %s: %s; open these ports in the firewalls, and check the target's advertise addresses", path, strings.Join(failed, ", "))}}
}

// assessSkew evaluates the clock skew to another machine.
func assessSkew(name string, ahead, margin time.Duration) []Finding {
	skew := ahead.Abs() - margin
	state := Notice
	switch {
	case skew < skewNotice:
		return nil
	case skew >= skewProblem:
		state = Problem
	}
	which := "behind that of"
	if ahead < 0 {
		which = "ahead of that of"
	}
	return []Finding{{"clock", state, fmt.Sprintf("this machine's clock is %s %s %s: synchronise both, by chrony or systemd-timesyncd", ahead.Abs().Round(100*time.Millisecond), which, name)}}
}

// versions compares the versions of all nodes with this program's.
func (chk *checker) versions(all []*peer) {
	by := map[string][]string{chk.Version: {"here"}}
	for _, o := range all {
		by[o.Version] = append(by[o.Version], o.name())
	}
	if len(by) == 1 {
		chk.add("versions", OK, "all nodes run geomq %s", chk.Version)
		return
	}
	var parts []string
	for version, names := range by {
		parts = append(parts, fmt.Sprintf("%s %s", version, strings.Join(names, ", ")))
	}
	slices.Sort(parts)
	chk.add("versions", Notice, "nodes run different versions: %s; that is normal during an upgrade: finish it", strings.Join(parts, "; "))
}

// deployment reports configuration mismatches and this node's problems, as "geomq status" does. It uses the current
// content of this node's file.
func (chk *checker) deployment(st api.Status) {
	own := api.Configuration{Region: chk.Node.Region, Node: chk.Node.Node, Settings: chk.Settings, AgeSeconds: time.Since(chk.Changed).Seconds()}
	st.Configurations = slices.DeleteFunc(st.Configurations, func(c api.Configuration) bool { return c.Region == own.Region && c.Node == own.Node })
	st.Configurations = append(st.Configurations, own)
	before := len(chk.found)
	for _, t := range assess.Assess(st).Troubles {
		ours := chk.runs && t.Region == chk.Node.Region && (t.Node == "" || t.Node == chk.Node.Node)
		if t.Kind != api.ProblemConfiguration && !ours {
			continue
		}
		state := Notice
		if t.Grave {
			state = Problem
		}
		chk.add("status", state, "%s", t.Text)
	}
	if len(chk.found) == before {
		chk.add("status", OK, "the configurations of all reachable nodes agree, and this node has no problems")
	}
}

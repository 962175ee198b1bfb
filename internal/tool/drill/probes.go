package drill

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"

	"geomq/client"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// RecoveryTimeout is how long a path may take to recover from the drain, and again from the failback.
	RecoveryTimeout = 45 * time.Second
	// ReplicationTimeout is how long a stored probe may take to reach every region.
	ReplicationTimeout = 30 * time.Second

	// startTimeout is how long each path may take for its first probe.
	startTimeout = 20 * time.Second
	// returnTimeout is how long the drill waits for gateways to move their clients back. A gateway with manual failback
	// never does, so this is not a failure.
	returnTimeout = 10 * time.Second
	// minInterval is the pause between the probes of a path. It is longer if all paths together would exceed maxRate
	// probes per second.
	minInterval = 50 * time.Millisecond
	maxRate     = 500
)

// Access has the addresses and credentials of the clients.
type Access struct {
	// Brokers returns the URLs of a region's brokers, and the options for connecting to them or to a gateway.
	Brokers func(geo.Region) (url string, options client.Options, err error)
	// Since is a time before the first probe, by the clocks of all nodes.
	Since    time.Time
	RocketMQ RocketMQAccess
}

// RocketMQAccess configures the probes of the RocketMQ listeners.
type RocketMQAccess struct {
	// Topic stores the probes.
	Topic string
	// AccessKey and Secret are empty if the listeners require no key.
	AccessKey, Secret string
	// TLS is nil if the listeners do not use it.
	TLS *tls.Config
}

// Result is what the probes of a drill have measured.
type Result struct {
	// Acknowledged counts the probes that logs have stored for NATS clients. FailedOver counts those among them that
	// another region stored instead of the drained one.
	Acknowledged int `json:"probes_acknowledged"`
	FailedOver   int `json:"probes_failed_over"`
	// Failed counts the probes that never succeeded.
	Failed int `json:"probes_failed"`
	// RTOSeconds is the longest wait of a producer on any path.
	RTOSeconds float64 `json:"rto_seconds"`
	// Lost counts the acknowledged probes that are missing in any region.
	Lost int `json:"rpo_messages"`
	// LagSeconds is the longest time from a probe's acknowledgement until all regions had it.
	LagSeconds float64 `json:"replication_lag_seconds"`
	Paths      []Path  `json:"paths"`
}

// OK reports whether every path has recovered and no probe was lost.
func (r *Result) OK() bool {
	failed := slices.ContainsFunc(r.Paths, func(p Path) bool { return p.Problem != "" })
	return !failed && r.Failed == 0 && r.Lost == 0
}

// Probes sends probes through the paths of a plan.
type Probes struct {
	plan     *Plan
	access   Access
	id       string // begins the ID of each probe
	probers  []*prober
	gateways []*gatewayClient
	replicas *replicas

	cancel      context.CancelFunc // ends all goroutines
	stopSending context.CancelFunc
	senders     sync.WaitGroup
	closers     []func() // run by Close, last first
}

// Start connects the clients, and returns once a probe has passed through every path and reached every region. The
// caller must call Close unless Start returns an error.
func Start(ctx context.Context, plan *Plan, access Access) (*Probes, error) {
	p := &Probes{plan: plan, access: access, id: "drill-" + uuid.NewString()}
	p.replicas = newReplicas(p.id)
	ctx, p.cancel = context.WithCancel(ctx)
	if err := p.start(ctx); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// Check returns an error if a producer cannot connect or may not publish. It stores nothing, because it sends only
// probes that the logs reject.
func Check(ctx context.Context, plan *Plan, access Access) error {
	p := &Probes{plan: plan.withoutStoring(), access: access, replicas: newReplicas("")}
	ctx, p.cancel = context.WithCancel(ctx)
	defer p.Close()
	if err := p.addGateways(); err != nil {
		return err
	}
	if len(plan.nameServers) > 0 {
		if err := p.newRocketMQProducer().check(ctx, plan.rocketMQSubjects); err != nil {
			return fmt.Errorf("cannot probe the RocketMQ listeners: %w; fix that, or add --skip %s", err, SkipRocketMQ)
		}
	}
	if err := p.addDirect(ctx); err != nil {
		return err
	}
	return p.startSending(ctx)
}

func (p *Probes) addGateways() error {
	for _, address := range p.plan.gateways {
		if err := p.addGateway(address); err != nil {
			return fmt.Errorf("cannot probe the gateway at %s: %w; %s, or add --skip %[1]s", address, err, gatewayRemedy(err))
		}
	}
	return nil
}

// gatewayRemedy returns advice for an error of a connection to a gateway.
func gatewayRemedy(err error) string {
	// If the broker gives a reason, nats.go returns its text instead of nats.ErrAuthorization.
	if strings.Contains(strings.ToLower(err.Error()), nats.ErrAuthorization.Error()) {
		return "set GEOMQ_USER and GEOMQ_PASSWORD if it terminates TLS"
	}
	return "start it"
}

func (p *Probes) start(ctx context.Context) error {
	if err := p.addGateways(); err != nil {
		return err
	}
	if err := p.addDirect(ctx); err != nil {
		return err
	}
	if len(p.plan.nameServers) > 0 {
		p.addRocketMQ()
	}
	if err := p.startSending(ctx); err != nil {
		return err
	}
	switch lost, err := p.replicas.await(ctx); {
	case lost > 0 && err != nil:
		return fmt.Errorf("cannot check that the probes are replicated: %w", err)
	case lost > 0:
		return fmt.Errorf("a probe has not reached all regions within %s; see geomq link ls", ReplicationTimeout)
	}

	// Clients had to connect and readers had to catch up, which is not part of a failover.
	p.replicas.reset()
	for _, prober := range p.probers {
		prober.reset()
	}
	return nil
}

// startSending starts all probers, and returns once a probe has passed through every path.
func (p *Probes) startSending(ctx context.Context) error {
	var stop context.Context
	stop, p.stopSending = context.WithCancel(ctx)
	interval := max(minInterval, time.Duration(len(p.probers))*time.Second/maxRate)
	for i, prober := range p.probers {
		p.senders.Go(func() { prober.run(ctx, stop, fmt.Sprintf("%s-%d", p.id, i), interval) })
	}
	failures := p.awaitSuccess(ctx, startTimeout)
	for _, prober := range p.probers {
		if err := failures[prober]; err != nil {
			path, _ := prober.result()
			return fmt.Errorf("cannot probe %s: %w; fix that, or add --skip %s", path, err, prober.skip)
		}
	}
	return nil
}

// await waits until condition holds, for at most timeout.
func (p *Probes) await(ctx context.Context, timeout time.Duration, condition func() bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for !condition() && sys.Sleep(ctx, minInterval) {
	}
}

// awaitSuccess waits until all paths work at the same time. After timeout it returns the errors of those that do not.
func (p *Probes) awaitSuccess(ctx context.Context, timeout time.Duration) map[*prober]error {
	since := time.Now()
	failures := map[*prober]error{}
	p.await(ctx, timeout, func() bool {
		clear(failures)
		for _, prober := range p.probers {
			if err := prober.check(since); err != nil {
				failures[prober] = err
			}
		}
		return len(failures) == 0
	})
	return failures
}

// awaitRecovery fails the paths that do not work within RecoveryTimeout.
func (p *Probes) awaitRecovery(ctx context.Context, when string) {
	for prober, err := range p.awaitSuccess(ctx, RecoveryTimeout) {
		prober.fail("it did not recover %s: %v", when, err)
	}
}

// awaitFailover waits up to RecoveryTimeout until every path works. The region must stay drained meanwhile.
func (p *Probes) awaitFailover(ctx context.Context) {
	p.awaitRecovery(ctx, fmt.Sprintf("while %s was drained", p.plan.region))
}

// Finish waits until every path works after the failback, stops the probes, and returns the result. The error reports
// that the probes could not be read in some region.
func (p *Probes) Finish(ctx context.Context) (Result, error) {
	p.await(ctx, returnTimeout, func() bool {
		return !slices.ContainsFunc(p.gateways, func(g *gatewayClient) bool { return !g.atHome() })
	})
	p.awaitRecovery(ctx, "after the failback")
	p.stopSending()
	p.senders.Wait()
	for _, g := range p.gateways {
		g.checkBypass(p.plan.brokers)
	}

	_, err := p.replicas.await(ctx)
	result := p.replicas.measure()
	for _, prober := range p.probers {
		path, pending := prober.result()
		if pending && path.Problem != "" {
			result.Failed++
		}
		if path.Client != ClientConsumer {
			result.RTOSeconds = max(result.RTOSeconds, path.RTOSeconds)
		}
		result.Paths = append(result.Paths, path)
	}
	return result, err
}

// Close stops the probes, deletes the drill's consumers, and closes the clients.
func (p *Probes) Close() {
	p.cancel()
	p.senders.Wait()
	p.replicas.readers.Wait()
	for _, closer := range slices.Backward(p.closers) {
		closer()
	}
}

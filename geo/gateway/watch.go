package gateway

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// watch follows the Directory and runs a prober for each backend.
func (g *Gateway) watch(ctx context.Context) {
	probes := probes{gateway: g, running: map[Backend]context.CancelFunc{}}
	for ctx.Err() == nil {
		watching, directory := g.directory(ctx)
		err := directory.Watch(watching, func(entries []Entry) {
			g.step(Listed{Entries: entries})
			probes.follow(ctx, entries)
		})
		if err != nil && watching.Err() == nil {
			g.cfg.Log.Error("backend discovery failed, keeping the last list: fix the cause and restart the gateway", "error", err)
			<-watching.Done()
		}
	}
	probes.group.Wait()
}

// directory returns the current Directory, and a context that is also cancelled when it is replaced.
func (g *Gateway) directory(ctx context.Context) (context.Context, Directory) {
	g.mu.Lock()
	defer g.mu.Unlock()
	ctx, g.unwatch = context.WithCancel(ctx)
	return ctx, g.cfg.Directory
}

// Follow replaces the Directory and the options, except Region and Beat. Connections to backends that remain listed are
// not affected.
func (g *Gateway) Follow(directory Directory, opts Options) {
	g.mu.Lock()
	defer g.mu.Unlock()
	opts.Region, opts.Beat = g.cfg.Terms.Region, g.cfg.Terms.Beat
	g.machine.opts, g.cfg.Directory = opts.withDefaults(), directory
	if g.unwatch != nil {
		g.unwatch()
	}
}

// SetWarning sets the operator warning in Status. An empty text clears it.
func (g *Gateway) SetWarning(text string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.warning = text
}

// probes holds the probers of the listed backends.
type probes struct {
	gateway *Gateway
	running map[Backend]context.CancelFunc
	group   sync.WaitGroup
}

// follow starts probers for new backends, and stops those of removed ones.
func (p *probes) follow(ctx context.Context, entries []Entry) {
	listed := map[Backend]bool{}
	for _, e := range entries {
		listed[e.Backend] = true
	}
	for b, stop := range p.running {
		if !listed[b] {
			stop()
			delete(p.running, b)
		}
	}
	for b := range listed {
		if p.running[b] == nil {
			probing, stop := context.WithCancel(ctx)
			p.running[b] = stop
			p.start(probing, b)
		}
	}
}

func (p *probes) start(ctx context.Context, b Backend) {
	g := p.gateway
	report := func(e Event) {
		if ctx.Err() == nil { // ignore results of a stopped prober
			g.step(e)
		}
	}
	dialer := dialer{timeout: g.cfg.DialTimeout, tls: g.cfg.TLS, probing: true, skipVerify: b.anonymous()}
	prober := &prober{backend: b, dialer: dialer, interval: g.cfg.ProbeEvery, report: report}
	p.group.Go(func() { prober.run(ctx) })
	if b.Admin != "" {
		p.group.Go(func() { g.watchReady(ctx, b, report) })
	}
}

// step applies an event to the machine and executes its actions.
func (g *Gateway) step(event Event) {
	g.mu.Lock()
	after := g.stepLocked(event)
	g.mu.Unlock()
	after()
}

// stepLocked is like step, but the caller holds g.mu and must call after once it has unlocked.
func (g *Gateway) stepLocked(event Event) (after func()) {
	actions := g.machine.Step(time.Now(), event)
	if len(actions) == 0 {
		return func() {}
	}
	var todo []func()
	for _, action := range actions {
		switch a := action.(type) {
		case Close:
			todo = append(todo, g.closeSessions(a)...)
		case Changed:
			g.count(a.Backend).became[a.To]++
			if a.To == StateFenced || a.To == StateLapsed {
				todo = append(todo, g.abortDraining(a.Backend, Cause(a.To))...)
			}
			todo = append(todo, func() { g.logChange(a) })
			g.changed.Notify()
		}
	}
	todo = append(todo, g.logAvailability())
	return func() {
		for _, do := range todo {
			do()
		}
	}
}

// closeSessions selects the sessions to close. For a session that is still dialing, only the dial is cancelled: its
// client has received nothing and is routed elsewhere.
func (g *Gateway) closeSessions(c Close) []func() {
	var todo []func()
	left := c.Count
	for p := range g.sessions {
		if left == 0 {
			break
		}
		if p.backend != c.Backend || p.ending {
			continue
		}
		if c.Cause.optional() && (p.counted == nil || *p.counted != c.logs) {
			continue
		}
		left--
		p.ending = true
		if p.cancelDial != nil {
			p.cancelDial()
			continue
		}
		if !c.Cause.urgent() {
			g.group.Go(func() { p.leave(c.Cause, c.Trip) })
			continue
		}
		todo = append(todo, func() { p.end(c.Cause) })
	}
	if count := c.Count - left; count > 0 {
		todo = append(todo, func() {
			g.cfg.Log.Debug("closing connections, clients will reconnect", "backend", c.Backend, "cause", c.Cause, "connections", count)
		})
	}
	return todo
}

// abortDraining immediately ends the sessions that are closing gracefully on a backend that must not be used any more.
func (g *Gateway) abortDraining(backend string, cause Cause) (todo []func()) {
	for p := range g.sessions {
		if p.backend == backend && p.ending && p.cancelDial == nil {
			todo = append(todo, func() { p.end(cause) })
		}
	}
	return todo
}

// logChange logs a backend's state change.
func (g *Gateway) logChange(c Changed) {
	level, text := slog.LevelInfo, ""
	switch c.To {
	case StateUp:
		text = "backend is up"
		if c.From == StateSuspect {
			level = slog.LevelDebug
		}
	case StateSuspect, StateUnknown:
		level, text = slog.LevelDebug, "backend is suspect; new clients prefer other backends"
	case StateRecovering:
		text = "backend is responding again; it gets clients once it has been stable for a while"
	case StateUnready:
		level, text = slog.LevelWarn, "backend is not serving all its logs; moving the clients that another backend serves better: run geomq status on that node"
	case StateReturning:
		text = "backend's region must catch up before it gets new clients"
	case StateRefusing:
		level, text = slog.LevelWarn, "backend refuses connections; moving clients: start it, or check why it stopped"
	case StateDead:
		level, text = slog.LevelWarn, "backend is dead; moving its clients: check the node and the network"
	case StateDraining:
		text = "backend is draining; moving its clients gradually"
	case StateLapsed, StateFenced:
		level, text = slog.LevelWarn, "backend must not accept writes; closing all its connections"
	}
	g.cfg.Log.Log(context.Background(), level, text, "backend", c.Backend, "from", c.From, "to", c.To, "why", c.Why)
}

// logAvailability logs once when the last backend becomes unavailable, and once when one is available again.
func (g *Gateway) logAvailability() func() {
	unavailable := !g.machine.Serves()
	if unavailable == g.unavailable {
		return func() {}
	}
	g.unavailable = unavailable
	return func() {
		if unavailable {
			g.cfg.Log.Error("no backend is available: clients wait or are rejected until one is", "listen", g.Addr())
			return
		}
		g.cfg.Log.Info("a backend is available again", "listen", g.Addr())
	}
}

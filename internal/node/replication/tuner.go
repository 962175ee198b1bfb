package replication

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/wan"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// tuned holds the effective overrides of a log's link. The newest unexpired override for the log takes precedence,
// then that for its origin, then the configuration.
type tuned struct {
	rate, first, credit, frame, compression override // a zero At means no override
}

// Tuner tunes a log's link.
type Tuner struct {
	*logs.Log
	controller *Tuning
}

// Tuner returns the Tuner of a log's link.
func (tn *Tuning) Tuner(log *logs.Log) Tuner { return Tuner{log, tn} }

func (tuner Tuner) now() (t tuned) {
	overrides, _ := tuner.controller.overrides.about(tuner.Log, control.LinkSet)
	for _, o := range slices.Backward(effective(overrides)) { // the first one is applied last and wins
		if o.MaxRate > 0 {
			t.rate = o
		}
		if len(o.First) > 0 {
			t.first = o
		}
		if o.Credit > 0 {
			t.credit = o
		}
		if o.Frame > 0 {
			t.frame = o
		}
		if o.Compression != "" {
			t.compression = o
		}
	}
	return t
}

// next returns the earliest expiry of the overrides, or zero if none expires.
func (t *tuned) next() (next time.Time) {
	for _, o := range []*override{&t.rate, &t.first, &t.credit, &t.frame, &t.compression} {
		if !o.Until.IsZero() && (next.IsZero() || o.Until.Before(next)) {
			next = o.Until
		}
	}
	return next
}

// Tune applies the current settings to the link. It returns when the next override expires, or zero.
func (tuner Tuner) Tune() (next time.Time) {
	if tuner.IsOwn() {
		return time.Time{}
	}
	t := tuner.now()
	link := &tuner.controller.Settings.Current().Link
	codec, _ := mirror.ParseCodec(cmp.Or(t.compression.Compression, string(link.Compression))) // both were validated
	pool := tuner.controller.pool
	if t.credit.Credit > 0 || link.Credit != configs.Defaults().Link.Credit { // explicitly set
		pool = nil
	}
	// The producers of a confirmed log wait for its link, so another log's priority must not starve it.
	implied := len(t.first.First) > 0 && tuner.Current().Confirm.Enabled()
	credit := tuner.controller.Memory.LinkCredit(tuner.controller.Settings.Current())
	tuner.Link.Tune(mirror.Tuning{
		Credit: cmp.Or(t.credit.Credit, uint64(credit)), Frame: cmp.Or(int(t.frame.Frame), int(link.Frame)), Codec: codec, Bank: pool,
		Purse: tuner.controller.limiters.of(tuner.limiterKey(&t)), First: implied || slices.Contains(t.first.First, tuner.ID.Log),
		Adaptive: t.compression.Compression == "" && !link.AlwaysZstd,
	})
	return t.next()
}

// limiterKey identifies the link's rate limiter. A log with its own rate limit has its own limiter.
func (tuner Tuner) limiterKey(t *tuned) string {
	return cmp.Or(t.rate.key, overrideKey(control.LinkSet, tuner.ID.Origin, ""))
}

// limiterSet holds the rate limiters by record key.
type limiterSet struct {
	mu   sync.Mutex // guards all
	all  map[string]*mirror.RateLimiter
	busy sync.Mutex // serialises UpdateLimits
}

func (s *limiterSet) of(key string) *mirror.RateLimiter {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[string]*mirror.RateLimiter{}
	}
	if s.all[key] == nil {
		s.all[key] = new(mirror.RateLimiter)
	}
	return s.all[key]
}

// UpdateLimits sets each rate limiter to this node's share of the limit. The node runs only some of the region's links;
// if the region's nodes have separate brokers, each pulls everything.
func (tn *Tuning) UpdateLimits() {
	tn.limiters.busy.Lock()
	defer tn.limiters.busy.Unlock()
	type part struct{ rate, links, ours uint64 }
	parts := map[string]*part{}
	for _, c := range tn.Workers.Logs() {
		if c.ID.Control() || c.IsOwn() {
			continue
		}
		t := tn.Tuner(c).now()
		key := tn.Tuner(c).limiterKey(&t)
		if parts[key] == nil {
			parts[key] = &part{rate: t.rate.MaxRate}
		}
		parts[key].links++
		if c.Leads.Load() {
			parts[key].ours++
		}
	}
	for _, region := range tn.Settings.Current().Regions { // a path without links may still carry detours and repairs
		key := overrideKey(control.LinkSet, region, "")
		if parts[key] == nil {
			parts[key] = &part{rate: tn.overrides.limitOf(region, "").rate, links: 1}
		}
	}
	for key, p := range parts {
		ours := max(p.ours, 1) // also limits a link that this node is about to take over
		tn.limiters.of(key).Set(p.rate*ours/p.links/tn.pullers(), int(ours))
	}
}

// pullers returns how many nodes of the region pull the same logs.
func (tn *Tuning) pullers() uint64 {
	if !tn.Role.HasStandbys() {
		return 1
	}
	n := 0
	for _, node := range tn.Gossip.Nodes() {
		if node.Region == tn.Config.Region {
			n++
		}
	}
	return uint64(max(n, 1))
}

// Settings returns the link's effective settings and their sources.
func (tuner Tuner) Settings() []api.LinkSetting {
	if tuner.ID.Control() || tuner.IsOwn() {
		return nil
	}
	t := tuner.now()
	link, defaults := tuner.controller.Settings.Current().Link, configs.Defaults().Link
	setting := func(name, value string, o *override, file bool) api.LinkSetting {
		s := api.LinkSetting{Name: name, Value: value, Source: "default", At: o.At, Until: o.Until, Reason: o.Reason}
		if file {
			s.Source = "file"
		}
		if !o.At.IsZero() {
			s.Source, s.Value = "order", o.values()[name]
		}
		if o.key == overrideKey(control.LinkSet, tuner.ID.Origin, tuner.ID.Log) {
			s.Log = tuner.ID.Log
		}
		return s
	}
	all := []api.LinkSetting{
		setting("max-rate", "none", &t.rate, false),
		setting("first", "none", &t.first, false),
		setting("credit", tuner.controller.Memory.LinkCredit(tuner.controller.Settings.Current()).String(), &t.credit, link.Credit != defaults.Credit),
		setting("frame", link.Frame.String(), &t.frame, link.Frame != defaults.Frame),
		setting("compression", string(link.Compression), &t.compression, link.Compression != defaults.Compression || link.AlwaysZstd),
	}
	if o, _ := tuner.pausedNow(); !o.Until.IsZero() {
		pause := api.LinkSetting{Name: "pause", Value: "yes", Source: "order", At: o.At, Until: o.Until, Reason: o.Reason}
		if o.key == overrideKey(control.LinkPaused, tuner.ID.Origin, tuner.ID.Log) {
			pause.Log = tuner.ID.Log
		}
		all = append(all, pause)
	}
	return all
}

// values returns the override's settings in flag syntax.
func (o *override) values() map[string]string {
	values := map[string]string{}
	if o.MaxRate > 0 {
		values["max-rate"] = configs.Bytes(o.MaxRate).String() + "/s"
	}
	if len(o.First) > 0 {
		values["first"] = strings.ReplaceAll(joined(o.First), " ", "")
	}
	if o.Credit > 0 {
		values["credit"] = configs.Bytes(o.Credit).String()
	}
	if o.Frame > 0 {
		values["frame"] = configs.Bytes(o.Frame).String()
	}
	if o.Compression != "" {
		values["compression"] = o.Compression
	}
	return values
}

// Show adds the link's settings, rates and bottleneck to its description.
func (tuner Tuner) Show(link *api.Link, f mirror.Flow) {
	link.Settings, link.MaxRate = tuner.Settings(), tuner.MaxRate()
	if limit := tuner.controller.overrides.limitFor(tuner.ID, link.From); limit.from == link.From && link.From != link.Origin {
		link.MaxRate = limit.rate
		link.RelayLimited = true
	}
	link.Flow = &api.LinkFlow{AppliedRate: f.Applied, WrittenRate: f.Written, WireRate: f.Wire, Capped: f.Unpaid, Unapplied: f.Full}
	if f.Starved >= 0 {
		link.Flow.Starved = &f.Starved
	}
	now := time.Now()
	if link.Silent(now) {
		link.Flow.WrittenRate = 0 // unknown while the origin is unreachable
	}
	link.Path = api.DescribePath(link, link.From, tuner.path(link.From), now)
	if link.From != link.Origin {
		link.OriginPath = api.DescribePath(link, link.Origin, tuner.path(link.Origin), now)
	}
	link.HeldBack = link.Bottleneck(now)
}

// path returns the measurements of the path from a region.
func (tuner Tuner) path(from geo.Region) wan.Path {
	p := wan.PathOf(tuner.Querier, from)
	// A rate limit releases data in bursts, which wait in the socket although the path has spare capacity.
	limited := tuner.controller.overrides.limitOf(from, "").rate > 0
	if limited && p.Condition == wan.Full && p.RoundTrip < p.MinRoundTrip*5/4 {
		p.Condition = wan.Clear
	}
	return p
}

// MaxRate returns the rate limit in bytes per second that the link shares with others, or 0 if there is none.
func (tuner Tuner) MaxRate() uint64 {
	t := tuner.now()
	return t.rate.MaxRate
}

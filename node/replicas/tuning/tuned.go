package tuning

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo/control"
	"geomq/mirror"
	"geomq/node/logs"
)

// tuned is what a log's link goes by: for each setting the newest order about its log that is not
// over, else about all of its origin's, else the configuration.
type tuned struct {
	rate, first, credit, frame, compression standingOrder // without At: no order
}

// Tuner tunes a log's link.
type Tuner struct {
	*logs.Log
	keeper *Keeper
}

// Tuner is that of a log's link.
func (k *Keeper) Tuner(log *logs.Log) Tuner { return Tuner{log, k} }

func (c Tuner) now() (t tuned) {
	orders, _ := c.keeper.standing.about(c.Log, control.LinkSet)
	for _, o := range slices.Backward(inForce(orders)) { // the first one comes last, and stays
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

// next is when one of the orders is over, zero if none ends.
func (t *tuned) next() (next time.Time) {
	for _, o := range []*standingOrder{&t.rate, &t.first, &t.credit, &t.frame, &t.compression} {
		if !o.Until.IsZero() && (next.IsZero() || o.Until.Before(next)) {
			next = o.Until
		}
	}
	return next
}

// Tune has the link go by what holds now, and returns when that may change by itself, zero if it
// doesn't.
func (c Tuner) Tune() (next time.Time) {
	if c.IsOwn() {
		return time.Time{}
	}
	t := c.now()
	link := &c.keeper.Now().Link
	codec, _ := mirror.ParseCodec(cmp.Or(t.compression.Compression, string(link.Compression))) // both were checked
	bank := c.keeper.bank
	if t.credit.Credit > 0 || link.Credit != configs.Defaults().Link.Credit { // somebody has set it
		bank = nil
	}
	c.Link.Tune(mirror.Tuning{
		Credit: cmp.Or(t.credit.Credit, uint64(link.Credit)), Frame: cmp.Or(int(t.frame.Frame), int(link.Frame)), Codec: codec, Bank: bank,
		Purse: c.keeper.purses.of(c.purseKey(&t)), First: slices.Contains(t.first.First, c.ID.Log),
	})
	return t.next()
}

// purseKey names the purse from which the link pays: a log with a rate of its own has its own.
func (c Tuner) purseKey(t *tuned) string {
	return cmp.Or(t.rate.key, standingKey(control.LinkSet, c.ID.Origin, ""))
}

// purses are what links may carry together, by the record that says so.
type purses struct {
	mu   sync.Mutex // guards what follows
	all  map[string]*mirror.Purse
	busy sync.Mutex // one fund at a time
}

func (p *purses) of(key string) *mirror.Purse {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.all == nil {
		p.all = map[string]*mirror.Purse{}
	}
	if p.all[key] == nil {
		p.all[key] = new(mirror.Purse)
	}
	return p.all[key]
}

// Fund gives each purse what orders leave to this node now: of the region's links it runs some. Where
// its nodes have brokers of their own, each pulls everything.
func (k *Keeper) Fund() {
	k.purses.busy.Lock()
	defer k.purses.busy.Unlock()
	type part struct{ rate, links, ours uint64 }
	parts := map[string]*part{}
	for _, c := range k.Logs() {
		if c.ID.Control() || c.IsOwn() {
			continue
		}
		t := k.Tuner(c).now()
		key := k.Tuner(c).purseKey(&t)
		if parts[key] == nil {
			parts[key] = &part{rate: t.rate.MaxRate}
		}
		parts[key].links++
		if c.Leads.Load() {
			parts[key].ours++
		}
	}
	for key, p := range parts {
		ours := max(p.ours, 1) // one that is taken over in a moment is capped, too
		k.purses.of(key).Set(p.rate*ours/p.links/k.pullers(), int(ours))
	}
}

// pullers is how many nodes of the region pull the same logs.
func (k *Keeper) pullers() uint64 {
	if len(k.Config.Broker.Nodes) == 0 {
		return 1
	}
	n := 0
	for _, node := range k.Members() {
		if node.Region == k.Config.Region {
			n++
		}
	}
	return uint64(max(n, 1))
}

// Settings are what the link goes by, and who says so.
func (c Tuner) Settings() []admin.LinkSetting {
	if c.ID.Control() || c.IsOwn() {
		return nil
	}
	t := c.now()
	link, usual := c.keeper.Now().Link, configs.Defaults().Link
	setting := func(name, value string, o *standingOrder, file bool) admin.LinkSetting {
		s := admin.LinkSetting{Name: name, Value: value, Source: "default", At: o.At, Until: o.Until, Reason: o.Reason}
		if file {
			s.Source = "file"
		}
		if !o.At.IsZero() {
			s.Source, s.Value = "order", o.values()[name]
		}
		if o.key == standingKey(control.LinkSet, c.ID.Origin, c.ID.Log) {
			s.Log = c.ID.Log
		}
		return s
	}
	all := []admin.LinkSetting{
		setting("max-rate", "none", &t.rate, false),
		setting("first", "none", &t.first, false),
		setting("credit", link.Credit.String(), &t.credit, link.Credit != usual.Credit),
		setting("frame", link.Frame.String(), &t.frame, link.Frame != usual.Frame),
		setting("compression", string(link.Compression), &t.compression, link.Compression != usual.Compression),
	}
	if o, _ := c.pausedNow(); !o.Until.IsZero() {
		pause := admin.LinkSetting{Name: "pause", Value: "yes", Source: "order", At: o.At, Until: o.Until, Reason: o.Reason}
		if o.key == standingKey(control.LinkPaused, c.ID.Origin, c.ID.Log) {
			pause.Log = c.ID.Log
		}
		all = append(all, pause)
	}
	return all
}

// values are what an order sets, each as its flag takes it.
func (o *standingOrder) values() map[string]string {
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

// Show adds to a link's description how it is tuned, how it goes, and what holds it back.
func (c Tuner) Show(link *admin.Link, f mirror.Flow) {
	link.Settings, link.MaxRate = c.Settings(), c.MaxRate()
	link.Flow = &admin.LinkFlow{AppliedRate: f.Applied, WrittenRate: f.Written, WireRate: f.Wire, Capped: f.Unpaid, Unapplied: f.Full}
	if f.Starved >= 0 {
		link.Flow.Starved = &f.Starved
	}
	now := time.Now()
	if link.Silent(now) {
		link.Flow.WrittenRate = 0 // nothing is heard of more
	}
	link.HeldBack = link.Holding(now)
}

// MaxRate is how many bytes a second the link may carry with those that share its purse here, 0
// where no order says so.
func (c Tuner) MaxRate() uint64 {
	t := c.now()
	return t.rate.MaxRate
}
